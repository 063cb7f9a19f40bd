//! The membership state of one node, which outlives the actor: the state machine, the member list, the timers and the
//! subscribers.

use std::{
    cell::{Cell, RefCell},
    collections::{BTreeMap, BTreeSet},
    net::IpAddr,
    rc::Rc,
    sync::Arc,
    time::Duration,
};

use chinwag_protocol::{
    assumptions::{Overflows, Record},
    call::{CallError, Client, ErrorKind},
    durable::Recorder,
    group::{Group, Groups},
    host,
    identity::{Gid, Nid, NodeAddr, Sid},
    join::{self, Joining, Lead, SeedRow, Start},
    member_list::{AddressBook, Collecting, Handoff, Known},
    peer::Entry,
    roster::{Comparisons, Rosters, Stamp},
    swim::{self, Bulletin, ClusterId, Evidence, Incarnation, Input, Relation, Statement, Status, Swim, Timer},
};
use tokio::{
    sync::{Notify, broadcast, oneshot},
    task::AbortHandle,
    time::timeout_at,
};

use super::bursts::Bursts;
use crate::{
    cluster::{
        events::{Event, Events, Peer},
        facts::Facts,
    },
    limits::{limiter::Limiter, load::Fill},
    local::groups::map::GroupMap,
    runtime::owner::{Owner, Published},
    settings::defaults,
    telemetry::metrics::Change,
    wiring::{
        standing::OwnStanding,
        state::{NodeState, Returning},
    },
};

/// The most subscribers of one node, functions and streams together.
pub const MAX_SUBSCRIBERS: usize = defaults::SUBSCRIBERS;

/// What happens to members, each with its causes. All are reported from the start, because a monitoring system only notices that a count
/// grows if it has seen the count before.
const CHANGES: [(&str, &str); 9] = [
    ("joined", ""),
    ("unreachable", ""),
    ("suspected", ""),
    ("refuted", ""),
    ("failed", "refused"),
    ("failed", "silent"),
    ("failed", "reported"),
    ("left", ""),
    ("rejoined", ""),
];

/// The membership state, shared by all instances of the actor.
pub(crate) type SharedMembership = Rc<Owner<Published<MembershipState>>>;

/// A read-only view of the membership state, for the other actors.
pub(crate) type PublishedMembership = Arc<Published<MembershipState>>;

/// Waits until `holds` returns true. It is checked again after each [`MembershipState::advance`].
pub(super) async fn until(membership: &SharedMembership, mut holds: impl FnMut(&MembershipState) -> bool) {
    let advanced = membership.borrow().advanced.clone();
    while !holds(&membership.borrow()) {
        advanced.notified().await;
    }
}

/// Waits for a time, or until the node is to [hurry](Joining::hurry).
pub(super) async fn pause(state: &NodeState, membership: &SharedMembership, time: Duration) {
    let hurries = membership.borrow().joining.hurries();
    let hurried = until(membership, |membership| membership.joining.hurries() != hurries);
    let _ = timeout_at(state.clock.after(time), hurried).await;
}

/// A task that is aborted when this is dropped.
pub(crate) struct Task(pub AbortHandle);

impl Task {
    pub(super) fn spawn(work: impl Future<Output = ()> + 'static) -> Option<Task> {
        Some(Task(crate::runtime::task::spawn(work).abort_handle()))
    }
}

impl Drop for Task {
    fn drop(&mut self) {
        self.0.abort();
    }
}

/// The tasks that carry out what [`Joining`] decides.
#[derive(Default)]
pub(super) struct JoinTasks {
    pub steps: Option<Task>,
    pub rounds: Option<Task>,
    pub watch: Option<Task>,
    /// Waits until a node with a sponsor is ready.
    pub readiness: Option<Task>,
}

/// What the membership actor remembers about facts.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct FactsState {
    /// The members whose facts are shown, as the hash of the view.
    pub shown: u64,
    /// Whether the members have been sent this node's facts since there are any.
    pub announced: bool,
    /// When the next changes are to be sent.
    pub due: Option<Duration>,
}

/// What the membership changes beside its own state.
pub(crate) struct Owned {
    pub standing: Owner<OwnStanding>,
    pub facts: Owner<Facts>,
    /// Takes the verdicts.
    pub groups: Rc<GroupMap>,
}

/// The membership state of one node.
pub(crate) struct MembershipState {
    pub(super) owned: Owned,
    pub(super) swim: Swim<Nid>,
    /// Whether the state machine has been started.
    pub(super) started: bool,
    /// Updates that gossip has to bring to every node.
    pub(super) news: Bulletin<Entry>,
    pub(super) collecting: Collecting,
    pub(super) facts: FactsState,
    /// The joins and farewells that wait to be logged.
    pub(super) bursts: RefCell<Bursts>,
    me: Nid,
    pub(super) addresses: AddressBook,
    /// What operators have done to `all`, and the machine has yet to hear.
    operator_inputs: Vec<Input<Nid>>,
    /// Whether the subscribers have yet to hear that an operator has changed `all`.
    is_all_changed: bool,
    pub(super) comparisons: Comparisons,
    /// The failed peers that this node has made the passive members remove.
    pub(super) told: BTreeSet<Nid>,
    /// The stamp with which this node marks itself out of its groups, once it ends without a data directory.
    pub(super) self_removal: Option<Stamp>,
    /// Whether a warning was logged that the member list is full.
    pub(super) warned_full: bool,
    /// Whether the log has said that no member reaches this node.
    pub(super) is_out_of_reach: bool,
    /// Whether gossip was told to enter `all`.
    pub(super) entered_all: bool,
    /// The hash of the view and the cluster when this node last looked whether they have to be saved.
    pub(super) saved: (u64, Option<ClusterId>),
    pub(super) joining: Joining,
    pub(super) tasks: JoinTasks,
    advanced: Rc<Notify>,
    is_reprobing: bool,
    /// Why this node has just declared a peer dead, until the event follows.
    pub(super) verdict: Cell<Option<(Nid, Evidence<Nid>)>>,
    /// How often each event happened to members, by its name and its cause.
    changes: RefCell<BTreeMap<(&'static str, &'static str), u64>>,
    /// The timers, by the time since the node's start. A number distinguishes timers that are due at the same time.
    due: BTreeMap<(Duration, u64), Timer<Nid>>,
    last_timer_number: u64,
    /// `None` before the first subscription, and after the end.
    events: Option<broadcast::Sender<Arc<Event>>>,
    subscribers: Limiter,
    event_capacity: usize,
    /// Whether the node has stopped.
    pub(super) ended: bool,
    /// The tasks that call subscribed functions, by the id of the subscription.
    pub(super) subscriptions: BTreeMap<String, Task>,
    /// The changes of groups that wait for members that are away, and the task that delivers them.
    pub(super) handoff: Handoff,
    pub(super) delivering: Option<Task>,
    /// Bounds the probes for other nodes that run at once.
    pub(super) relays: Limiter,
    /// Resolves when the farewell has reached the first peers.
    pub(super) farewell: Option<oneshot::Receiver<()>>,
}

impl MembershipState {
    pub(crate) fn new(mut swim: Swim<Nid>, state: &NodeState, owned: Owned) -> MembershipState {
        let settings = &state.settings.membership;
        // Gossip compares clusters with the sender of each request, even before the membership actor has started.
        swim.expect_to_join(!settings.seeds.is_empty());
        let remembers = state.returning.as_ref().is_some_and(|returning| {
            if settings.seeds.is_empty() {
                // one that has stopped last learns of a wrong secret only from the members that have left before it
                !returning.members.is_empty() || returning.departures.left_lately().next().is_some()
            } else {
                !returning.members.is_empty() && !returning.is_new
            }
        });
        let mut addresses = AddressBook::default();
        if let Some(returning) = &state.returning {
            returning.departures.restore(&mut swim, &mut addresses);
        }
        MembershipState {
            owned,
            swim,
            started: false,
            news: Bulletin::new(settings.detection.news_interval),
            collecting: Collecting::new(settings.detection.news_interval),
            facts: FactsState::default(),
            bursts: RefCell::default(),
            me: state.nid,
            addresses,
            operator_inputs: Vec::new(),
            comparisons: Comparisons::default(),
            told: BTreeSet::new(),
            is_all_changed: false,
            self_removal: None,
            warned_full: false,
            is_out_of_reach: false,
            entered_all: false,
            saved: (0, None),
            joining: Joining::new(start_of(state), remembers),
            tasks: JoinTasks::default(),
            advanced: Rc::default(),
            is_reprobing: state.returning.is_some(),
            verdict: Cell::default(),
            changes: RefCell::default(),
            due: BTreeMap::new(),
            last_timer_number: 0,
            events: None,
            subscribers: Limiter::new(MAX_SUBSCRIBERS),
            event_capacity: settings.events.clamp(1, 65_536),
            ended: false,
            subscriptions: BTreeMap::new(),
            handoff: Handoff::within(state.settings.bounds),
            delivering: None,
            relays: Limiter::new(defaults::RELAYS),
            farewell: None,
        }
    }

    pub(crate) fn swim(&self) -> &Swim<Nid> {
        &self.swim
    }

    /// Iterates over the peers as operators see them: one that they have removed from `all` is expelled, whether or not it runs.
    pub(crate) fn peers(&self) -> impl Iterator<Item = (Nid, Status, Incarnation)> {
        let rosters = self.owned.groups.rosters();
        self.swim.peers().map(move |(nid, status, incarnation)| {
            (nid, if rosters.is_expelled(&nid) { Status::Expelled } else { status }, incarnation)
        })
    }

    /// Records the members, and those that have failed or left.
    pub(crate) fn record(&self, recorder: &mut Recorder, state: &NodeState) {
        recorder.newness(self.joining.is_new());
        recorder.members(&self.swim);
        recorder.departures(&self.swim, &self.addresses, state.now(), state.time_of_day());
    }

    /// Records what can still change while the node stops: whether it is new, and verdicts.
    pub(crate) fn record_at_stop(&self, recorder: &mut Recorder, state: &NodeState) {
        recorder.newness(self.joining.is_new());
        recorder.failures(&self.swim, &self.addresses, state.now(), state.time_of_day());
    }

    /// Wakes the tasks that wait until this node has heard from the members on its disk.
    pub(super) fn notice_reprobing(&mut self) {
        if std::mem::replace(&mut self.is_reprobing, self.swim.is_reprobing()) {
            self.advanced.notify_waiters();
        }
    }

    /// Gives the machine of joining an input, and wakes the tasks that [wait](until) for it.
    pub(super) fn advance<T>(&mut self, input: impl FnOnce(&mut Joining) -> T) -> T {
        let output = input(&mut self.joining);
        self.advanced.notify_waiters();
        output
    }

    /// Notes that this node is settled.
    pub(super) fn settle(&mut self, state: &NodeState) {
        self.tasks.rounds = None;
        self.advance(|joining| joining.settle(state.now()));
        state.touch();
    }

    /// Notes that this node is ready, and so needs no sponsor.
    pub(super) fn note_ready(&mut self, state: &NodeState) {
        self.tasks.rounds = None;
        self.tasks.readiness = None;
        self.advance(|joining| joining.note_ready(state.now()));
        state.touch();
    }

    /// Notes whether this node has lost its seeds.
    pub(super) fn notice_lost_seeds(&mut self, state: &NodeState) {
        if self.joining.note_lost_seeds(state.now(), self.swim.has_lost_seeds(&state.seeds.keys())) {
            self.advanced.notify_waiters();
        }
    }

    /// Notes what a seed has answered outside of a round, and logs it if it has gone bad.
    pub(super) fn observe<T>(&mut self, now: Duration, lead: &Lead, outcome: &Result<T, CallError>) {
        if let Some(SeedRow { text, .. }) = self.joining.observe(now, lead, outcome.as_ref().map(drop)) {
            log::warn!(target: "chinwag::membership", "this node cannot use {text}");
        }
    }

    /// Returns the table of seeds.
    pub(crate) fn seeds(&self, now: Duration) -> Vec<SeedRow> {
        self.joining.seeds_except_members(now, |node| self.swim.status(&node.key()) == Some(Status::Alive))
    }

    /// Checks that the sender of a request is a member of this cluster, or a node that may become one.
    ///
    /// # Errors
    /// The error for the sender if it belongs to another cluster.
    pub(crate) fn check_cluster(
        &self,
        state: &NodeState,
        stated: &Statement,
        name: &str,
        merge: bool,
    ) -> Result<(), CallError> {
        let own_cluster = &state.settings.membership.cluster;
        if !stated.is_passive() && name != own_cluster {
            return Err(join::other_name(&state.me, own_cluster, name));
        }
        match self.swim.relation(stated, merge) {
            Relation::Member => Ok(()),
            Relation::Stranger => Err(join::other_cluster(&state.me)),
        }
    }

    /// Checks the sender as [`Self::check_cluster`] does, and adopts what the sender knows of the cluster's id.
    pub(super) fn check_sender(
        &mut self,
        state: &NodeState,
        stated: &Statement,
        name: &str,
        merge: bool,
    ) -> Result<(), CallError> {
        self.check_cluster(state, stated, name, merge)?;
        self.swim.relate(stated, merge);
        Ok(())
    }

    /// Returns the address of a peer.
    pub(crate) fn address(&self, nid: &Nid) -> Option<&NodeAddr> {
        self.addresses.address(nid)
    }

    /// Returns whether this node knows which groups a peer was started in, in its present life.
    pub(crate) fn knows_groups(&self, peer: &Nid) -> bool {
        let life = self.swim.incarnation_of(peer).map(|incarnation| incarnation.life);
        life.is_some_and(|life| self.owned.groups.rosters().has_declared(peer, life))
    }

    /// Returns the changes that operators have made to `all` since the last call, as inputs of the state machine.
    pub(super) fn operator_changes(&mut self, state: &NodeState) -> Vec<Input<Nid>> {
        let me = &state.nid;
        let Ok(all) = state.groups.borrow().get(&Gid::all()) else { return Vec::new() };
        if !self.addresses.has_begun()
            && let Some(life) = state.acquainted
        {
            let mut peers: Vec<Nid> = all.iter().map(|(_, member)| member.nid).filter(|nid| nid != me).collect();
            peers.sort_unstable();
            self.swim.acquaint(peers.into_iter(), Incarnation::of_life(life));
            self.addresses.begin_with(all);
            return Vec::new();
        }
        if !self.addresses.has_begun()
            && let Some(Returning { lives, .. }) = &state.returning
        {
            let known = |nid: Nid| match lives.get(&nid) {
                Some(life) => Input::Know(nid, Incarnation::of_life(*life)),
                None => Input::Add(nid),
            };
            let mut peers: BTreeSet<Nid> = all.iter().map(|(_, member)| member.nid).filter(|nid| nid != me).collect();
            peers.extend(self.owned.groups.rosters().hidden().map(NodeAddr::key));
            self.addresses.begin_with(all);
            return peers.into_iter().map(known).collect();
        }
        self.look_at_all(&all);
        std::mem::take(&mut self.operator_inputs)
    }

    /// Notes what operators have done to `all`. A node that gets its first peers from an edit takes the cluster of its caller.
    fn look_at_all(&mut self, all: &Arc<Group>) {
        let inputs = self.addresses.differences(&self.me, all);
        if let Some(cluster) = self.owned.groups.offered_cluster.take()
            && all.len() > 1
        {
            self.swim.take_cluster(cluster);
        }
        self.is_all_changed |= !inputs.is_empty();
        // a node that was removed from `all` is still watched, for its other groups
        self.operator_inputs.extend(inputs.into_iter().filter(|input| !matches!(input, Input::Remove(_))));
    }

    /// Gives the rosters an input of the membership's own.
    pub(super) fn change_groups<T>(&mut self, input: impl FnOnce(&mut Rosters, &mut Groups, &mut Swim<Nid>) -> T) -> T {
        self.owned.groups.clone().change(|rosters, views| {
            self.look_at_all(&views.get(&Gid::all()).unwrap_or_default());
            self.addresses.change(views, |views| input(rosters, views, &mut self.swim))
        })
    }

    /// Notes what a message says of peers beside their status. Returns whether it declares anything new.
    pub(super) fn note(&mut self, peers: Vec<Known>) -> bool {
        let mut is_news = false;
        for peer in peers.into_iter().filter(|peer| peer.nid != self.me) {
            is_news = is_news || self.owned.groups.rosters().is_news(&peer);
            self.addresses.note(peer);
        }
        is_news
    }

    /// Ends a message: passes what it declares to the rosters, and follows what has changed in them. Subscribers get one event for each
    /// group. Returns whether the machine has to run again.
    pub(super) fn settle_groups(&mut self, now: Duration) -> bool {
        let noted = self.addresses.settle(&self.swim);
        if !noted.is_empty() {
            self.change_groups(|rosters, views, swim| {
                for peer in noted {
                    rosters.declare(peer, swim, views);
                }
            });
        }
        if self.owned.groups.rosters().outlasts(&self.swim) {
            self.change_groups(|rosters, views, swim| rosters.prune(swim, views));
        }
        if self.owned.groups.rosters().may_have_strays() {
            self.drop_strays();
        }
        let mut news = self.owned.groups.change(|rosters, _| rosters.take_news());
        let has_expulsions = !news.hidden.is_empty() || !news.readmitted.is_empty();
        for node in news.hidden {
            self.watch_hidden(now, node);
        }
        for node in news.readmitted {
            if self.swim.expect(now, node.key(), true) {
                self.change_groups(|rosters, views, _| rosters.arrive(&node, views));
            }
        }
        for peer in news.behind {
            self.comparisons.note_behind(peer);
        }
        for peer in news.lacking_sets {
            self.comparisons.request(peer);
        }
        for peer in news.unwelcomed {
            self.swim.welcome_again(&peer);
        }
        // a change of membership begins in `all`, and an edit in its own group
        let is_all_edited = std::mem::take(&mut self.is_all_changed);
        let is_all_in_news = news.changed.remove("all");
        let mut changed = Vec::from_iter(news.changed);
        if is_all_in_news {
            changed.insert(0, Gid::all());
        } else if is_all_edited {
            changed.push(Gid::all());
        }
        for gid in changed {
            self.notify(Event::GroupChanged { gid });
        }
        has_expulsions || !self.operator_inputs.is_empty()
    }

    /// Takes the addresses out of `all` that have never answered and are in no group, once the machine has heard of all additions.
    fn drop_strays(&mut self) {
        self.look_at_all(&self.owned.groups.change(|_, views| views.get(&Gid::all()).unwrap_or_default()));
        if !self.operator_inputs.is_empty() {
            return;
        }
        for node in self.change_groups(|rosters, views, swim| rosters.drop_strays(swim, views)) {
            // it may still be asked once
            self.addresses.keep(node);
        }
    }

    /// Watches a peer that `all` does not list, unless it has never answered and is in no group.
    fn watch_hidden(&mut self, now: Duration, node: NodeAddr) {
        let peer = node.key();
        self.addresses.keep(node.clone());
        self.change_groups(|rosters, views, swim| {
            if views.listing(&peer).next().is_some() {
                swim.expect(now, peer, true);
            } else {
                swim.stop_asking(&peer);
            }
            match swim.status(&peer) {
                Some(Status::Failed | Status::Left) => drop(rosters.depart(&node, views)),
                Some(_) => {}
                None => rosters.drop_hidden(&peer),
            }
        });
    }

    /// Takes a peer that has failed or left out of all views. Returns those that had it, with its SIDs.
    pub(super) fn dismiss(&mut self, nid: &Nid) -> Vec<(Gid, Sid)> {
        let Some(node) = self.address(nid).cloned() else { return Vec::new() };
        let views = self.change_groups(|rosters, views, _| rosters.depart(&node, views));
        self.addresses.keep(node);
        views
    }

    /// Sets a timer of the state machine.
    pub(super) fn set_timer(&mut self, at: Duration, timer: Timer<Nid>) {
        self.last_timer_number += 1;
        self.due.insert((at, self.last_timer_number), timer);
    }

    pub(super) fn cancel_timer(&mut self, at: Duration, timer: Timer<Nid>) {
        let place = self.due.range((at, 0)..=(at, u64::MAX)).find(|(_, due)| **due == timer).map(|(place, _)| *place);
        if let Some(place) = place {
            self.due.remove(&place);
        }
    }

    /// Returns when the next timer of the state machine is due.
    pub(crate) fn next_timer(&self) -> Option<Duration> {
        self.due.first_key_value().map(|((at, _), _)| *at)
    }

    /// Returns when the next timer or the next broadcast is due.
    pub(crate) fn next_due(&self) -> Option<Duration> {
        [self.next_timer(), self.news.due(), self.collecting.due(), self.facts.due, self.bursts.borrow().due()]
            .into_iter()
            .flatten()
            .min()
    }

    /// Removes and returns a timer that is due.
    pub(super) fn take_due(&mut self, now: Duration) -> Option<Timer<Nid>> {
        let first = self.due.first_entry()?;
        (first.key().0 <= now).then(|| first.remove())
    }

    /// Logs an event and sends it to all subscribers.
    pub(super) fn notify(&self, event: Event) {
        log::debug!(target: "chinwag::members", "{event:?}");
        self.bursts.borrow_mut().add(&event);
        self.send(event, "");
    }

    /// Logs that a peer failed, and why, and sends the event to all subscribers. Without evidence, `by` has decided it.
    pub(super) fn notify_of_failure(&self, peer: Peer, by: Nid, evidence: Option<Evidence<Nid>>) {
        let (cause, why) = match evidence {
            None => ("reported", format!(", says {}", by.sid())),
            Some(Evidence::Refused { time }) => match self.owned.standing.refusal_of_foreigner(&peer.nid) {
                Some(refusal) => ("refused", format!(": {}", refusal.message)),
                None => ("refused", format!(": its host has refused connections for {:.1} s", time.as_secs_f64())),
            },
            Some(Evidence::Silent { time, probes, confirmed_by }) => {
                let name = |nid: &Nid| self.address(nid).map_or_else(|| nid.sid(), |node| node.nid().sid()).to_string();
                let others = match &confirmed_by.iter().map(name).collect::<Vec<_>>()[..] {
                    [] => String::new(),
                    names => format!(", and {} could not reach it either", names.join(", ")),
                };
                let time = time.as_secs_f64();
                ("silent", format!(": {probes} probes had no answer in {time:.1} s{others}"))
            }
        };
        // the lines about one node keep their order
        self.bursts.borrow_mut().log();
        let sid = peer.nid.sid();
        let node = &peer.node;
        log::warn!(target: "chinwag::members", peer:% = node, sid:% = sid, cause = cause; "{sid} at {node} failed{why}");
        self.send(Event::Failed { peer, by }, cause);
    }

    /// Counts an event and sends it to all subscribers.
    fn send(&self, event: Event, cause: &'static str) {
        if event.peer().is_some() {
            *self.changes.borrow_mut().entry((event.name(), cause)).or_default() += 1;
        }
        if let Some(events) = &self.events {
            // Sending fails if the last subscriber has gone.
            let _ = events.send(Arc::new(event));
        }
    }

    /// Returns how often each event happened to members.
    pub(crate) fn changes(&self) -> Vec<Change> {
        let counts = self.changes.borrow();
        let change = |(event, cause): (&'static str, &'static str)| {
            let count = counts.get(&(event, cause)).copied().unwrap_or(0);
            Change { event: event.to_owned(), cause: cause.to_owned(), count }
        };
        CHANGES.into_iter().map(change).collect()
    }

    /// Returns the peer of an event, or `None` if its address is not known.
    pub(crate) fn peer(&self, nid: Nid, incarnation: Incarnation) -> Option<Peer> {
        let node = self.address(&nid)?.clone();
        Some(Peer { nid: node.nid(), node, incarnation })
    }

    /// Adds a subscriber.
    ///
    /// # Errors
    /// [`ErrorKind::Busy`] past [`MAX_SUBSCRIBERS`], and [`ErrorKind::Stopping`] once the node stops.
    pub(super) fn subscribe(&mut self, client: Client) -> Result<Events, CallError> {
        let full = |why| CallError::new(ErrorKind::Busy, format!("the node has too many subscribers: {why}"));
        let subscriber = self.subscribers.take(client, 1).map_err(full)?;
        if self.ended {
            return Err(CallError::new(ErrorKind::Stopping, "the node is stopping"));
        }
        let kept = self.event_capacity;
        let events = self.events.get_or_insert_with(|| broadcast::channel(kept).0);
        Ok(Events::new(events.subscribe(), subscriber))
    }

    /// Returns how full each bounded collection is.
    pub(crate) fn load(&self, config: &swim::SwimConfig) -> [(&'static str, Fill); 7] {
        let (edits, most_edits) = self.handoff.fill();
        let (addresses, most_addresses) = self.addresses.fill(&self.swim);
        let gone = self.swim.size() - self.swim.present();
        [
            ("membership.members", Fill::new(self.swim.present(), config.members as usize)),
            ("membership.gone", Fill::new(gone, self.swim.most_remembered())),
            ("membership.addresses", Fill::new(addresses, most_addresses)),
            ("membership.missedEdits", Fill::new(edits, most_edits)),
            ("membership.missedEditBytes", Fill::new(self.handoff.bytes().held(), self.handoff.bytes().most())),
            ("membership.relays", Fill::new(self.relays.held(), defaults::RELAYS)),
            ("membership.subscribers", self.subscribers.fill()),
        ]
    }

    /// Adds how often the records of the membership have overflowed.
    pub(crate) fn count_overflows(&self, overflows: &mut Overflows) {
        overflows.add(Record::Members, self.swim.overflows());
        overflows.add(Record::MissedEdits, self.handoff.overflows());
    }

    /// Ends the tasks that call other nodes.
    pub(super) fn end_tasks(&mut self) {
        self.tasks = JoinTasks::default();
        self.delivering = None;
    }

    /// Ends all activity: the timers, the tasks and the subscriptions.
    pub(crate) fn end(&mut self) {
        self.ended = true;
        self.advanced.notify_waiters();
        self.bursts.get_mut().log();
        self.events = None;
        self.subscriptions.clear();
        self.end_tasks();
        self.due.clear();
        self.news = Bulletin::new(Duration::ZERO);
        self.collecting = Collecting::new(Duration::ZERO);
        self.facts.due = None;
    }
}

/// Returns whom a node can join through when it starts.
fn start_of(state: &NodeState) -> Start<NodeAddr> {
    let seeds = &state.settings.membership.seeds;
    if seeds.is_empty() {
        return Start::Members(state.returning.as_ref().map(|returning| returning.members.clone()).unwrap_or_default());
    }
    let has_names =
        seeds.iter().any(|seed| seed.is_function() || host::canonical(seed.host()).parse::<IpAddr>().is_err());
    Start::Seeds { count: seeds.len(), has_names }
}
