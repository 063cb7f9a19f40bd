//! [`Candidate`]: a node that can run a singleton.
//!
//! ```text
//! shop.singleton("scheduler", …).start()   states that this node could run the actor, and adds `scheduler@shop@`, which has
//!                                          no methods and stands for that
//! this node is chosen                      starts the actor in a new term, and offers it as `scheduler@shop`
//! another one is chosen                    ends the actor here, at once
//! shop.resign("scheduler")                 the same, and another member starts one
//! the node drains                          once the members hold their messages back, the actor works off its mailbox, and ends
//! ```
//!
//! With `moves_state`, the instance also works off its mailbox when the node resigns or leaves the group, and `state_transfer.rs` passes
//! its state on.
//!
//! [`chinwag_protocol::singleton`] decides. A node is no candidate until it knows who the members are, however long that takes.

use std::{
    collections::BTreeMap,
    pin::pin,
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering},
    },
    time::Duration,
};

use chinwag_protocol::{
    call::CallError,
    identity::{Gid, Nid},
    keys::KeyName,
    lifecycle::Phase,
    singleton::{self, Incumbency, PRESENT, Rival, RollCall, Step, Term},
    sync::Mutex,
    value::{Text, Value},
};
use futures_util::{
    StreamExt as _,
    future::{BoxFuture, OptionFuture},
    stream::FuturesUnordered,
};
use tokio::sync::oneshot;

use super::{
    draining::{extend_drain, retire, until_worked_off, work_off},
    part::{Departures, SingletonsPart},
    stand_in::stand_in,
    state_transfer::{StateSlots, StateTransfer},
};
use crate::{
    cluster::{facts::MemberFacts, offered::Offered, providers::candidate_key},
    offer::{definition::AnyOffer, keeper::withdraw},
    placement::{parting::until_heard, roll_call::is_present, state::Asked},
    runtime::{task::spawn, watch, work::WorkToken},
    wiring::{
        messages::{Members, RemoveOffer, ShareFacts},
        node_wiring::NodeWiring,
    },
};

/// How often a node looks whether the instance still runs.
const POLL_INTERVAL: Duration = Duration::from_millis(500);

/// The term of the next instance, for its constructor.
pub(super) type TermSlot = Arc<Mutex<Term<Nid>>>;

/// The highest term that the program has reported for each singleton of a node.
#[derive(Default)]
pub(super) struct ReportedTerms(Mutex<BTreeMap<Text, watch::Sender<Option<Term<Nid>>>>>);

impl ReportedTerms {
    pub(super) fn of(wiring: &NodeWiring) -> Arc<ReportedTerms> {
        wiring.extensions.find_or_add(ReportedTerms::default)
    }

    fn subscribe(&self, service: Text) -> watch::Receiver<Option<Term<Nid>>> {
        let mut terms = self.0.lock();
        terms.retain(|_, term| !term.is_closed());
        terms.entry(service).or_default().subscribe()
    }

    /// Returns false if the node is no candidate.
    pub(super) fn report(&self, service: &str, term: Term<Nid>) -> bool {
        let terms = self.0.lock();
        let Some(highest) = terms.get(service).filter(|highest| !highest.is_closed()) else { return false };
        highest.send_modify(|highest| *highest = Some(term).max(*highest));
        true
    }
}

/// A node that can run a singleton.
pub(super) struct Candidate {
    wiring: Arc<NodeWiring>,
    gid: Gid,
    /// The key of its fact.
    key: String,
    offer: AnyOffer,
    term: TermSlot,
    reported: watch::Receiver<Option<Term<Nid>>>,
    machine: singleton::Singleton<Nid>,
    roll_call: RollCall<Nid>,
    began: Duration,
    transfer: StateTransfer,
    /// The instance, which counts as unfinished until it has run `stopped`.
    instance: Option<(Arc<Offered>, WorkToken)>,
    /// Makes the end of the node wait while it has a state that no instance has started with.
    holds_state: Option<WorkToken>,
    /// Whether an operator has given up a state that cannot be read.
    is_state_dropped: Arc<AtomicBool>,
}

/// The questions of the roll call that are under way. An answer gives the member, and when it was asked.
type Questions = FuturesUnordered<BoxFuture<'static, Option<(Nid, Duration)>>>;

/// The requests that tell other candidates of a claim. Each ends with its candidate and that claim.
type Notices = FuturesUnordered<BoxFuture<'static, (Nid, Term<Nid>)>>;

impl Candidate {
    pub(super) fn new(
        wiring: Arc<NodeWiring>,
        gid: Gid,
        offer: AnyOffer,
        term: TermSlot,
        slots: Option<Arc<StateSlots>>,
        min_members: usize,
    ) -> Candidate {
        Candidate {
            key: candidate_key(&gid, offer.name()),
            reported: ReportedTerms::of(&wiring).subscribe(offer.service()),
            machine: singleton::Singleton::new(wiring.me.key()),
            roll_call: RollCall::new(min_members),
            began: wiring.time.now(),
            transfer: StateTransfer::new(wiring.clone(), gid.clone(), offer.name(), slots),
            instance: None,
            holds_state: None,
            is_state_dropped: Arc::default(),
            wiring,
            gid,
            offer,
            term,
        }
    }

    /// Runs until the node resigns or ends. Drops `stated` once the node's facts say whether it is a candidate.
    pub(super) async fn keep(mut self, candidacy: Arc<Offered>, stated: oneshot::Sender<()>) {
        let mut stated = Some(stated);
        let mut facts = self.wiring.cluster.facts.changes();
        let mut groups = self.wiring.cluster.group_changes.subscribe();
        let mut phases = self.wiring.stage.subscribe();
        let mut questions = Questions::new();
        let mut notices = Notices::new();
        let mut retirement = pin!(retire(self.wiring.clone(), self.gid.clone(), self.offer.clone()));
        let _extension = self.transfer.moves_state().then(|| extend_drain(&self.wiring, &self.gid, &self.offer));
        while self.is_candidate() || !matches!(self.wiring.stage.phase(), Phase::Draining | Phase::Ended) {
            let pause = self.follow(&mut questions).await.unwrap_or_else(|why| {
                log::warn!(target: "chinwag::offers", "the singleton {}: {why}", self.key);
                POLL_INTERVAL
            });
            drop(stated.take());
            self.tell_rivals(&mut notices);
            let backlog = self.backlog().filter(|_| self.wiring.stage.phase() == Phase::Draining);
            let backlog_ends = OptionFuture::from(backlog.map(|instance| until_worked_off(&self.wiring, instance)));
            tokio::select! {
                biased;
                () = candidacy.withdrawn() => break,
                () = &mut retirement => break,
                Ok(()) = self.reported.changed() => {}
                asked = self.transfer.next_offer() => self.answer(asked),
                Some(()) = backlog_ends => {}
                Some((rival, claim)) = notices.next() => self.machine.note_told(rival, claim),
                // the node has these as long as this task
                _ = facts.changed() => {}
                _ = groups.changed() => {}
                _ = phases.changed() => {}
                () = self.wiring.time.clock.sleep(pause) => {}
                () = take_answers(&mut questions, &mut self.roll_call) => {}
            }
        }
        self.wiring.reports.note_idle(&self.offer.service(), None);
        self.pass_on().await;
        // errors mean that the node has ended
        let _ = self.stand_down().await;
        let _ = self.wiring.set_fact(&self.key, None).await;
        let _ = self.wiring.actors.routes.deliver(RemoveOffer(candidacy.name.clone())).await;
    }

    /// Whether the lifecycle lets this node run the actor. A node that drains keeps its instance, and starts none.
    fn is_candidate(&self) -> bool {
        let stage = self.wiring.stage.borrow();
        let is_active = stage.is_active(SingletonsPart::NAME);
        if stage.phase() != Phase::Draining {
            return is_active;
        }
        // once the node has departed, another one starts an instance
        self.machine.running().is_some() && (is_active || !stage.has_departed() && self.backlog().is_some())
    }

    /// Returns the instance if one-way messages wait for it. Its end would drop them while the drain still has time, and hide them from its
    /// report.
    fn backlog(&self) -> Option<Arc<Offered>> {
        let instance = self.wiring.offers.find(&self.offer.service())?;
        // rumors that are left to the data directory stay in the inbox, and are not waited for
        let has_backlog = self.wiring.budgets.has_messages_in_inbox() && instance.in_inbox.get()?.unfinished() > 0;
        if has_backlog { Some(instance) } else { None }
    }

    /// Takes the next step in deciding whether this node runs the instance. Returns when to look again.
    async fn follow(&mut self, questions: &mut Questions) -> Result<Duration, CallError> {
        let service = self.offer.service();
        if self.is_state_dropped.swap(false, Ordering::Relaxed) && self.transfer.unreadable().is_some() {
            self.transfer.take_waiting();
            self.holds_state = None;
            self.report_loss("no candidate could read it, and an operator has dropped it");
            self.end_instance().await?;
            self.machine.stopped();
        }
        if self.machine.running().is_some() && self.wiring.offers.find(&service).is_none() {
            log::warn!(target: "chinwag::offers", "{service} has stopped; another instance is started");
            self.machine.stopped();
            self.instance = None;
        }
        let members = self.wiring.actors.groups.deliver(Members(self.gid.clone())).await?.unwrap_or_default();
        let now = self.wiring.time.now() - self.began;
        if let Some(term) = *self.reported.borrow_and_update() {
            self.machine.note_higher(now, term);
        }
        let rivals = rivals_of(&self.wiring, &self.key);
        let least = self.roll_call.least();
        let may_run = self.is_candidate() && members.contains(&self.wiring.nid) && members.len() >= least;
        if !self.is_candidate() || !members.contains(&self.wiring.nid) {
            self.pass_on().await;
        }
        let is_chosen = may_run && self.machine.is_chosen(&rivals);
        if !is_chosen {
            self.roll_call = RollCall::new(least);
        } else if self.roll_call.begin_round(now) {
            let asked = members.iter().map(|(_, member)| member).filter(|member| member.nid != self.wiring.nid);
            for member in asked {
                let nid = member.nid;
                let answer = is_present(self.wiring.clone(), member.node.clone());
                questions.push(Box::pin(async move { if answer.await { Some((nid, now)) } else { None } }));
            }
        }
        let is_complete = if is_chosen { self.roll_call.is_complete(now) } else { Some(may_run) };
        // nodes that start together have met by then
        let is_idle = is_complete == Some(false) && (now >= PRESENT || self.machine.running().is_some());
        let lack = match members.len() {
            _ if !is_idle || !self.is_candidate() || !members.contains(&self.wiring.nid) => None,
            size if size < least => Some(format!("it needs {least} members, and {} has {size}", self.gid)),
            _ => Some(format!("it needs {least} members, and fewer answer this node")),
        };
        let unreadable = self.transfer.unreadable().map(|why| format!("no candidate can use its state: {why}"));
        self.wiring.reports.note_idle(&service, lack.or(unreadable));
        match is_complete {
            Some(true) => {}
            None => return Ok(POLL_INTERVAL),
            Some(false) => {
                self.stand_down().await?;
                let is_coming = self.wiring.stage.phase() == Phase::Starting;
                self.wiring.set_fact(&self.key, is_coming.then_some(Value::Null)).await?;
                return Ok(POLL_INTERVAL);
            }
        }
        let step = self.machine.step(now, self.wiring.cluster.facts.life(), &rivals);
        if !matches!(step, Step::Start(_)) {
            self.drop_outdated_state();
        }
        self.wiring.set_fact(&self.key, Some(Value::from_serialize(&self.machine.statement())?)).await?;
        match step {
            Step::Stay => {}
            Step::Wait(until) => return Ok(until.saturating_sub(now).min(POLL_INTERVAL)),
            Step::Start(term) => {
                *self.term.lock() = term;
                if let Err(why) = self.offer_for(term).begin(&self.wiring).await {
                    self.machine.stand_down();
                    return Err(why);
                }
                let unfinished = Departures::of(&self.wiring).unfinished.begin();
                self.instance = self.wiring.offers.find(&service).map(|instance| (instance, unfinished));
            }
            Step::Stop => {
                log::info!(target: "chinwag::offers", "this node no longer runs {service}");
                self.give_way().await?;
                return Ok(Duration::ZERO);
            }
        }
        Ok(POLL_INTERVAL)
    }

    /// Returns what the node offers in a new term.
    fn offer_for(&mut self, term: Term<Nid>) -> AnyOffer {
        let service = self.offer.service();
        let Some(why) = self.transfer.unreadable() else {
            self.transfer.note_start();
            self.holds_state = None;
            log::info!(target: "chinwag::offers", "this node runs {service} in term {}", term.number);
            return self.offer.clone();
        };
        log::warn!(target: "chinwag::offers", "no candidate can use the state of {service}, so this one keeps it: {why}");
        Departures::of(&self.wiring).unreadable.fetch_add(1, Ordering::Relaxed);
        let offer = stand_in(&self.offer, &self.gid, why, self.is_state_dropped.clone());
        self.transfer.keep_in(term);
        offer
    }

    /// Ends an instance that has lost to another one.
    async fn give_way(&mut self) -> Result<(), CallError> {
        let service = self.offer.service();
        if self.transfer.moves_state() {
            log::warn!(target: "chinwag::offers", "{service} has also run in a higher term, so its instance here stops, and its state ends");
            Departures::of(&self.wiring).outranked.fetch_add(1, Ordering::Relaxed);
        }
        let Some((instance, _)) = self.instance.as_ref().filter(|_| self.transfer.has_rival_hook()) else {
            return self.end_instance().await;
        };
        work_off(&self.wiring, instance).await;
        self.end_instance().await?;
        if let Err(why) = self.transfer.offer_to_winner() {
            log::warn!(target: "chinwag::offers", "the state of {service} does not reach the instance that stays: {why}");
        }
        Ok(())
    }

    /// Tells the candidates that have to hear of a new claim.
    fn tell_rivals(&mut self, notices: &mut Notices) {
        while let Some((rival, claim)) = self.machine.next_to_tell() {
            let wiring = self.wiring.clone();
            notices.push(Box::pin(async move {
                // without membership, there are no rivals
                let _ = wiring.actors.ask_membership(ShareFacts(rival)).await;
                (rival, claim)
            }));
        }
    }

    /// Ends the instance if it runs here, and gives up the incumbency.
    async fn stand_down(&mut self) -> Result<(), CallError> {
        let runs = self.machine.running().is_some();
        self.machine.stand_down();
        if runs {
            self.end_instance().await?;
        }
        Ok(())
    }

    /// Ends the instance at once. One on its own thread runs `stopped` a moment later.
    async fn end_instance(&mut self) -> Result<(), CallError> {
        let instance = self.instance.take();
        withdraw(&self.wiring, self.offer.service()).await?;
        if let Some((instance, unfinished)) = instance {
            spawn(async move {
                instance.finish().await;
                drop(unfinished);
            });
        }
        Ok(())
    }

    /// Answers a rival that offers its state.
    fn answer(&mut self, Asked { from, request, answer }: Asked) {
        // only a candidate that says so can be chosen
        let known = self.wiring.cluster.facts.known();
        let stated = known.members.get(&self.wiring.me.key()).and_then(|own| read_rival(&self.wiring, &self.key, own));
        let may_run = self.is_candidate() && stated.is_some();
        let latest = self.wiring.cluster.facts.latest_life();
        let inherit = |term: Term<Nid>| may_run && term.number <= latest && self.machine.inherit(term);
        // an error means that the rival no longer waits
        let _ = answer.send(self.transfer.answer(from, request.question, inherit));
        self.holds_state = self.transfer.waiting_term().map(|_| Departures::of(&self.wiring).unfinished.begin());
    }

    /// Drops a state that waits although a later instance has started elsewhere.
    fn drop_outdated_state(&mut self) {
        if self.transfer.waiting_term().is_some_and(|term| Some(term) < self.machine.statement().incumbency.started) {
            self.transfer.take_waiting();
            self.holds_state = None;
            self.report_loss("another member has started an instance without it");
        }
    }

    /// Gives the state to a rival, if this node has one that moves. The instance finishes its mailbox first.
    async fn pass_on(&mut self) {
        let _unfinished = Departures::of(&self.wiring).unfinished.begin();
        self.holds_state = None;
        let (term, state) = match (self.transfer.take_waiting(), self.machine.running(), &self.instance) {
            (Some((term, state)), _, _) => (term, Ok(state)),
            (None, Some(term), Some((instance, _))) if self.transfer.moves_state() => {
                work_off(&self.wiring, instance).await;
                until_heard(&self.wiring, KeyName::may_start).await;
                self.instance = None;
                (term, self.transfer.take_saved())
            }
            (None, _, _) => return,
        };
        let moved = match state {
            Ok(state) => {
                let Candidate { wiring, key, transfer, .. } = self;
                transfer.pass_on(term, state, || rivals_of(wiring, key).into_keys().collect()).await
            }
            Err(why) => Err(why),
        };
        if let Err(why) = moved {
            self.report_loss(&why);
        }
    }

    fn report_loss(&self, why: &str) {
        let loss = format!("the state of the singleton {} of {} is lost: {why}", self.offer.name(), self.gid);
        log::warn!(target: "chinwag::offers", "{loss}");
        Departures::of(&self.wiring).lost.fetch_add(1, Ordering::Relaxed);
        if self.wiring.stage.phase() != Phase::Ready {
            Departures::of(&self.wiring).first_loss.lock().get_or_insert(loss);
        }
    }
}

/// Returns the other members that can run an actor, by the key of their fact.
fn rivals_of(wiring: &NodeWiring, key: &str) -> BTreeMap<Nid, Rival<Nid>> {
    let known = wiring.cluster.facts.known();
    let me = wiring.me.key();
    let others = known.members.iter().filter(|(nid, _)| **nid != me);
    others.filter_map(|(nid, facts)| Some((*nid, read_rival(wiring, key, facts)?))).collect()
}

fn read_rival(wiring: &NodeWiring, key: &str, facts: &MemberFacts) -> Option<Rival<Nid>> {
    let Rival { highest, incumbency } = facts.entries.get(key)?.clone().deserialize().ok()?;
    // Terms begin at lives, so a later one is made up. Otherwise one number could leave no room for the next term.
    let latest = wiring.cluster.facts.latest_life();
    let is_plausible = |term: &Term<Nid>| term.number <= latest;
    Some(Rival {
        highest: highest.filter(is_plausible),
        incumbency: Incumbency {
            seat: incumbency.seat,
            started: incumbency.started.filter(is_plausible),
            follows: incumbency.follows.filter(|seat| *seat <= latest),
        },
    })
}

/// Notes the answers to the roll call as they come. Never ends.
async fn take_answers(questions: &mut Questions, roll_call: &mut RollCall<Nid>) {
    while let Some(answer) = questions.next().await {
        if let Some((member, asked)) = answer {
            roll_call.answered(member, asked);
        }
    }
    std::future::pending().await
}
