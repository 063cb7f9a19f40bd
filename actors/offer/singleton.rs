//! Actors of which a group has one instance.
//!
//! ```text
//! shop.singleton("scheduler", …).start()   states that this node could run the actor, and adds `scheduler@shop@`, which has
//!                                          no methods and stands for that
//! this node is chosen                      starts the actor in a new term, and offers it as `scheduler@shop`
//! another one is chosen                    ends the actor here
//! shop.resign("scheduler")                 ends the actor here, and another member starts one
//! the node hands over for the last time    the same
//! ```
//!
//! [`chinwag_protocol::singleton`] decides. A node is no candidate until it knows who the members are, however long that takes.

use std::{
    collections::BTreeMap,
    fmt,
    sync::{Arc, Mutex, PoisonError},
    time::Duration,
};

use actix::Actor;
use chinwag_protocol::{
    call::{Call, CallContext, CallError, ErrorKind},
    identity::{Gid, Nid},
    lifecycle::Phase,
    singleton::{self, PRESENT, RollCall, Step},
    value::{Text, Value},
};
use futures_util::{FutureExt as _, StreamExt as _, future::BoxFuture, stream::FuturesUnordered};

use super::{
    definition::{AnyOffer, Offer},
    each_group::withdraw_all,
    keeper::withdraw,
    receiver::{Accepts, Created, RemoteMessage},
    whole_actor::RemoteActor,
};
use crate::{
    cluster::{
        offered::{Offered, Offers},
        providers::name_in,
    },
    handle::Group,
    lifecycle::{Part, PartReport, Progress},
    telemetry::reports::Reports,
    wiring::{
        caller::Caller,
        messages::{AddOffer, Members, RemoveOffer},
        node_wiring::NodeWiring,
    },
};

/// The term of an instance of a singleton. Later instances have greater terms, as far as the members can know.
///
/// ```
/// # use chinwag_actors::prelude as chinwag;
/// use chinwag::Term;
/// # use chinwag_actors::example::*;
/// # run(async |node, shop| {
/// // a table that refuses what an instance of an earlier term writes
/// let mut latest: Option<Term> = None;
/// let mut write = |term: Term| {
///     let is_latest = latest <= Some(term);
///     latest = latest.max(Some(term));
///     is_latest
/// };
/// let by = node.addr().key();
/// assert_eq!([1, 2, 1].map(|number| write(Term { number, by })), [true, true, false]);
/// # Ok(()) });
/// ```
pub type Term = singleton::Term<Nid>;

/// How often a node looks whether the instance still runs.
const POLL_INTERVAL: Duration = Duration::from_millis(500);

/// The singletons of a node as a [`Part`] of its lifecycle. Their candidates follow [`is_active`](chinwag_protocol::lifecycle::Lifecycle::is_active).
pub(crate) struct SingletonsPart {
    pub offers: Arc<Offers>,
    pub reports: Arc<Reports>,
}

impl SingletonsPart {
    /// It has two words, so that the part of no application has it already.
    pub(crate) const NAME: &str = "singleton actors";
}

impl Part for SingletonsPart {
    /// Ends once no instance runs here. An instance takes the last calls of a drain, so it ends only after them.
    async fn hand_over(&self, progress: &Progress) -> Result<(), CallError> {
        let names = if progress.is_last() { self.offers.names() } else { Vec::new() };
        for instance in names.iter().filter_map(|name| self.offers.find(name.strip_suffix('@')?)) {
            progress.waits_for(format!("{} to end", instance.name));
            instance.withdrawn().await;
        }
        Ok(())
    }

    fn report(&self, report: &mut PartReport) {
        if let Some(why) = self.reports.idle() {
            report.trouble(why);
        }
    }
}

/// An actor of which a group has one instance. Returned by [`Group::singleton`].
///
/// ```
/// # use chinwag_actors::example::*;
/// # run(async |node, shop| {
/// let scheduler = shop.singleton("scheduler", Scheduler).handles::<Plan>("plan");
/// scheduler.start().await?;
/// # Ok(()) });
/// ```
#[must_use = "a singleton runs only after `start`"]
pub struct Singleton<A: Actor<Context = actix::Context<A>>> {
    group: Group,
    term: Arc<Mutex<Option<Term>>>,
    offer: Offer<Created<A>>,
    min_members: usize,
}

impl<A: Actor<Context = actix::Context<A>>> fmt::Debug for Singleton<A> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Singleton({:?})", self.offer)
    }
}

impl Group {
    /// An actor of which the group has one instance, on one of the members that call [`start`](Singleton::start). `make` creates
    /// the actor in a term.
    ///
    /// The instance runs on the member with the lowest key among those that are seen alive. When that member fails, leaves or
    /// [resigns](Group::resign), the next one starts another instance, a second after it knows. The actor is created anew when it
    /// panics, then in the same term.
    ///
    /// # During a partition, each side runs an instance
    ///
    /// Members that cannot reach each other cannot agree, so each side of a partition runs one instance until the partition heals.
    /// A member that is cut off, or was suspended, also runs its instance until it notices. If the actor changes something that
    /// may not be changed twice, such as a row of a database, pass it the [`Term`] with each change. Let the database keep the
    /// greatest term that it has seen and refuse every lower one. Then only the latest instance has an effect. When the
    /// partition heals, one instance remains, in a term above those of both sides.
    ///
    /// ```
    /// # use chinwag_actors::prelude as chinwag;
    /// use actix::{Actor, Context, Handler, Message};
    /// use chinwag::Term;
    /// use serde::{Deserialize, Serialize};
    ///
    /// #[derive(Message, Serialize, Deserialize)]
    /// #[rtype(result = "u64")]
    /// struct Plan;
    ///
    /// struct Scheduler(Term);
    /// impl Actor for Scheduler { type Context = Context<Scheduler>; }
    /// impl Handler<Plan> for Scheduler {
    ///     type Result = u64;
    ///     fn handle(&mut self, _: Plan, _: &mut Context<Scheduler>) -> u64 { self.0.number }
    /// }
    /// # use chinwag_actors::{environment::Environment, node};
    /// # actix::System::new().block_on(async {
    /// # let node = node::start(Environment::isolated("127.0.0.1:8080".parse()?));
    /// node.groups().put("shop", [node.addr().clone()]).await?;
    /// let shop = node.group("shop");
    /// shop.singleton("scheduler", Scheduler).handles::<Plan>("plan").start().await?;
    /// // every member can call the instance, wherever it runs
    /// let plan = shop.actor::<Plan>("scheduler", "plan");
    /// plan.offered().await?;
    /// assert!(plan.any().send(Plan).await? > 0);
    /// # Ok::<(), Box<dyn std::error::Error>>(()) }).unwrap();
    /// ```
    pub fn singleton<A: Actor<Context = actix::Context<A>>>(
        &self,
        name: impl Into<Text>,
        make: impl Fn(Term) -> A + Send + Sync + 'static,
    ) -> Singleton<A> {
        let term = Arc::new(Mutex::new(None));
        let present = term.clone();
        let own = self.caller().wiring().me.key();
        let make = move |_: &_| {
            // the term is set before the actor is started
            let term = *present.lock().unwrap_or_else(PoisonError::into_inner);
            make(term.unwrap_or(Term { number: 1, by: own }))
        };
        Singleton { group: self.clone(), term, offer: Offer::supervised(name, make).ending_at_once(), min_members: 1 }
    }

    /// Makes this node run no instance of a singleton any more. Returns once its instance has ended. Another member that can run
    /// the actor starts one.
    ///
    /// # Errors
    /// [`ErrorKind::NoOffer`] if this node has not called [`Singleton::start`].
    ///
    /// ```
    /// # use chinwag_actors::example::*;
    /// # run(async |node, shop| {
    /// shop.singleton("scheduler", Scheduler).handles::<Plan>("plan").start().await?;
    /// // before maintenance, for example
    /// shop.resign("scheduler").await?;
    /// assert!(shop.offers("scheduler").await?.is_empty());
    /// # Ok(()) });
    /// ```
    pub async fn resign(&self, name: &str) -> Result<(), CallError> {
        let gid = self.gid()?;
        let wiring = self.caller().wiring();
        let Some(candidacy) = wiring.offers.find(&candidacy(gid, name)) else {
            return Err(CallError::new(
                ErrorKind::NoOffer,
                format!("this node does not run the singleton {name} of {gid}"),
            ));
        };
        withdraw_all(&wiring.offers, &candidacy).await;
        Ok(())
    }
}

/// The name that stands for a node that can run a singleton.
fn candidacy(gid: &Gid, name: &str) -> Text {
    name_in(gid, name) + "@"
}

impl<A: Actor<Context = actix::Context<A>>> Singleton<A> {
    /// Adds a type of message, which the members can send to the instance by this name. See [`Group::actor`].
    ///
    /// ```
    /// # use chinwag_actors::example::*;
    /// # run(async |node, shop| {
    /// shop.singleton("scheduler", Scheduler).handles::<Plan>("plan").start().await?;
    /// let plan = shop.actor::<Plan>("scheduler", "plan");
    /// plan.offered().await?;
    /// println!("the present term is {}", plan.any().send(Plan).await?);
    /// # Ok(()) });
    /// ```
    pub fn handles<M: RemoteMessage>(mut self, method: impl Into<Text>) -> Singleton<A>
    where
        Created<A>: Accepts<M>,
    {
        self.offer = self.offer.handles::<M>(method);
        self
    }

    /// Adds a type of message that states its own name. See [`Named`](super::Named).
    pub fn takes<M: super::Named>(self) -> Singleton<A>
    where
        Created<A>: Accepts<M>,
    {
        self.handles::<M>(M::NAME)
    }

    /// Adds all messages that [`takes!`](crate::takes) lists for the actor, also those whose errors travel as text.
    pub fn takes_all(mut self) -> Singleton<A>
    where
        A: RemoteActor<Created<A>>,
    {
        self.offer = self.offer.takes_all();
        self
    }

    /// Runs the actor on a thread of its own. See [`Offer::on_own_thread`]. A handler that runs when the instance ends is not interrupted.
    ///
    /// ```
    /// # use chinwag_actors::example::*;
    /// # run(async |node, shop| {
    /// let stock = shop.singleton("stock", |_| Inventory(5)).handles::<Total>("total");
    /// stock.on_own_thread().start().await?;
    /// # Ok(()) });
    /// ```
    pub fn on_own_thread(mut self) -> Singleton<A> {
        self.offer = self.offer.on_own_thread();
        self
    }

    /// Lets the actor run here only while at least `members` nodes of the group, this node included, have answered it within the last
    /// five seconds. With more than half of the members, only one side of a partition runs it. Two can still overlap for a moment, so the
    /// [`Term`] is needed all the same.
    ///
    /// ```
    /// # use chinwag_actors::example::*;
    /// # run(async |node, shop| {
    /// // the group usually has five members
    /// shop.singleton("scheduler", Scheduler).min_members(3).handles::<Plan>("plan").start().await?;
    /// # Ok(()) });
    /// ```
    pub fn min_members(mut self, members: usize) -> Singleton<A> {
        self.min_members = members;
        self
    }

    /// Makes this node one of those that can run the actor. It starts the actor when it is its turn.
    ///
    /// # Errors
    /// [`ErrorKind::UnknownGroup`], [`ErrorKind::BadArgument`] if this node is not in the group or a name is not valid,
    /// [`ErrorKind::Reserved`] if the node has called this before for the same name, and [`ErrorKind::Unsupported`] if it takes no
    /// part in membership.
    ///
    /// ```
    /// # use chinwag_actors::prelude as chinwag;
    /// use chinwag::ErrorKind;
    /// # use chinwag_actors::example::*;
    /// # run(async |node, shop| {
    /// let scheduler = || shop.singleton("scheduler", Scheduler).handles::<Plan>("plan");
    /// scheduler().start().await?;
    /// assert_eq!(scheduler().start().await.unwrap_err().kind, ErrorKind::Reserved);
    /// # Ok(()) });
    /// ```
    pub async fn start(self) -> Result<(), CallError> {
        let Singleton { group, term, offer, min_members } = self;
        let gid = group.gid()?.clone();
        let caller = group.caller();
        let wiring = caller.wiring();
        let offer = AnyOffer::from(offer.only_in(gid.clone()));
        caller.refuse_new_offer()?;
        offer.check_names()?;
        if wiring.actors.membership.is_none() {
            let why = "a node that takes no part in membership cannot run a singleton";
            return Err(CallError::new(ErrorKind::Unsupported, why));
        }
        if !group.members().await?.contains(&wiring.me.key()) {
            let why = format!("this node is not in {gid}, and cannot run its singleton {}", offer.name());
            return Err(CallError::new(ErrorKind::BadArgument, why));
        }
        let name = candidacy(&gid, offer.name());
        if wiring.offers.find(&name).is_some() {
            let why = format!("this node can run the singleton {} of {gid} already", offer.name());
            return Err(CallError::new(ErrorKind::Reserved, why));
        }
        let key = format!("singleton/{gid}/{}", offer.name());
        let machine = singleton::Singleton::new(wiring.me.key());
        let roll_call = RollCall::new(min_members);
        let began = wiring.time.now();
        let candidate = Candidate { wiring: wiring.clone(), gid, key, offer, term, machine, roll_call, began };
        let start = move || -> (Arc<Offered>, Box<dyn Fn()>) {
            let candidacy = Arc::new(Offered::new(name, Vec::new(), Box::new(|| true)));
            crate::runtime::task::spawn(candidate.keep(candidacy.clone()));
            (candidacy, Box::new(|| {}))
        };
        wiring.actors.routes.deliver(AddOffer(Box::new(start))).await?
    }
}

/// A node that can run a singleton.
struct Candidate {
    wiring: Arc<NodeWiring>,
    gid: Gid,
    /// The key of the fact that says so.
    key: String,
    offer: AnyOffer,
    term: Arc<Mutex<Option<Term>>>,
    machine: singleton::Singleton<Nid>,
    roll_call: RollCall<Nid>,
    began: Duration,
}

/// The questions of the roll call that are under way. An answer gives the member, and when it was asked.
type Questions = FuturesUnordered<BoxFuture<'static, Option<(Nid, Duration)>>>;

impl Candidate {
    /// Runs until the node resigns or ends.
    async fn keep(mut self, candidacy: Arc<Offered>) {
        let mut facts = self.wiring.cluster.facts.changes();
        let mut groups = self.wiring.cluster.group_changes.subscribe();
        let mut phases = self.wiring.stage.subscribe();
        let mut questions = Questions::new();
        while self.is_candidate() || !matches!(self.wiring.stage.phase(), Phase::Draining | Phase::Ended) {
            let pause = self.follow(&mut questions).await.unwrap_or_else(|why| {
                log::warn!(target: "chinwag::offers", "the singleton {}: {why}", self.key);
                POLL_INTERVAL
            });
            tokio::select! {
                biased;
                () = candidacy.withdrawn() => break,
                // the node has these as long as this task
                _ = facts.changed() => {}
                _ = groups.changed() => {}
                _ = phases.changed() => {}
                () = self.wiring.time.clock.sleep(pause) => {}
                () = take_answers(&mut questions, &mut self.roll_call) => {}
            }
        }
        self.wiring.reports.note_idle(&self.offer.service(), None);
        // errors mean that the node has ended
        let _ = self.end().await;
        let _ = self.wiring.set_fact(&self.key, None).await;
        let _ = self.wiring.actors.routes.deliver(RemoveOffer(candidacy.name.clone())).await;
    }

    /// Whether the lifecycle lets this node run the actor. A node that drains keeps its instance, and starts none.
    fn is_candidate(&self) -> bool {
        let stage = self.wiring.stage.borrow();
        stage.is_active(SingletonsPart::NAME) && (stage.phase() != Phase::Draining || self.machine.running().is_some())
    }

    /// Takes the next step in deciding whether this node runs the instance. Returns when to look again.
    async fn follow(&mut self, questions: &mut Questions) -> Result<Duration, CallError> {
        let service = self.offer.service();
        if self.machine.running().is_some() && self.wiring.offers.find(&service).is_none() {
            log::warn!(target: "chinwag::offers", "{service} has stopped; another instance is started");
            self.machine.stopped();
        }
        let members = self.wiring.actors.groups.deliver(Members(self.gid.clone())).await?.unwrap_or_default();
        let now = self.wiring.time.now() - self.began;
        let others = self.others();
        let least = self.roll_call.least();
        let may_run = self.is_candidate() && members.contains(&self.wiring.nid) && members.len() >= least;
        let is_chosen = may_run && others.keys().all(|other| *other > self.wiring.nid);
        if !is_chosen {
            self.roll_call = RollCall::new(least);
        } else if self.roll_call.begin_round(now) {
            let asked = members.iter().map(|(_, member)| member).filter(|member| member.nid != self.wiring.nid);
            questions.extend(asked.map(|member| {
                let caller = Caller::new(self.wiring.clone());
                let node = member.node.clone();
                let nid = member.nid;
                let call =
                    Call::new(Gid::local(), "status", "get", vec!["sid".into()]).within(CallContext::new(PRESENT));
                async move { caller.send(&node, call).await.ok().map(|_| (nid, now)) }.boxed()
            }));
        }
        let is_complete = if is_chosen { self.roll_call.is_complete(now) } else { Some(may_run) };
        // nodes that start together have met by then
        let is_idle = is_complete == Some(false) && (now >= PRESENT || self.machine.running().is_some());
        let lack = match members.len() {
            _ if !is_idle || !self.is_candidate() || !members.contains(&self.wiring.nid) => None,
            size if size < least => Some(format!("it needs {least} members, and {} has {size}", self.gid)),
            _ => Some(format!("it needs {least} members, and fewer answer this node")),
        };
        self.wiring.reports.note_idle(&service, lack);
        match is_complete {
            Some(true) => {}
            None => return Ok(POLL_INTERVAL),
            Some(false) => {
                self.end().await?;
                self.wiring.set_fact(&self.key, None).await?;
                return Ok(POLL_INTERVAL);
            }
        }
        let step = self.machine.step(now, self.wiring.cluster.facts.life(), &others);
        let highest = Value::from_serialize(&self.machine.highest())?;
        self.wiring.set_fact(&self.key, Some(highest)).await?;
        match step {
            Step::Stay => {}
            Step::Wait(until) => return Ok(until.saturating_sub(now)),
            Step::Start(term) => {
                *self.term.lock().unwrap_or_else(PoisonError::into_inner) = Some(term);
                log::info!(target: "chinwag::offers", "this node runs {service} in term {}", term.number);
                if let Err(why) = self.offer.clone().begin(&self.wiring).await {
                    self.machine.stopped();
                    return Err(why);
                }
            }
            Step::Stop => {
                log::info!(target: "chinwag::offers", "this node no longer runs {service}");
                withdraw(&self.wiring, service).await?;
                return Ok(Duration::ZERO);
            }
        }
        Ok(POLL_INTERVAL)
    }

    /// Returns the other members that can run the actor, and the highest term that each has heard of.
    fn others(&self) -> BTreeMap<Nid, Option<Term>> {
        let known = self.wiring.cluster.facts.known();
        let me = self.wiring.me.key();
        let stated = known.members.iter().filter(|(nid, _)| **nid != me);
        let stated = stated.filter_map(|(nid, facts)| Some((*nid, facts.entries.get(self.key.as_str())?.clone())));
        // Terms begin at lives, so a later one is made up. Otherwise one number could leave no room for the next term.
        let latest = self.wiring.cluster.facts.latest_life();
        let term = |value: Value| value.deserialize::<Term>().ok().filter(|term| term.number <= latest);
        stated.map(|(nid, value)| (nid, term(value))).collect()
    }

    /// Gives up the claim, and ends the instance if it runs here.
    async fn end(&mut self) -> Result<(), CallError> {
        let runs = self.machine.running().is_some();
        self.machine.stopped();
        if runs {
            withdraw(&self.wiring, self.offer.service()).await?;
        }
        Ok(())
    }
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
