//! The gossip of one group on this node: its state machine, its options, and the senders that wait for replies.

use std::{
    cell::OnceCell,
    collections::{BTreeMap, BTreeSet},
    rc::Rc,
    sync::Arc,
    time::Duration,
};

use chinwag_protocol::{
    assumptions::Record,
    bounds::{Bounded, Bounds},
    call::{CallError, ErrorKind},
    durable::Recorder,
    fanout::Fanout,
    group::{Entry, Group, GroupConfig, MAX_MEMBERS},
    identity::{Gid, Nid, NodeAddr},
    life::LifeLimits,
    lifecycle::Phase,
    peer::{Message, Method, Shared},
    rumor::{
        self, Answer, BroadcastError, Context, Handover, Input, Manner, Output, Place, Request, Ring, RingView, View,
        flow,
    },
    tenure::Tenure,
};
use tokio::sync::oneshot;

use super::{
    host::{Flow, FlowHost, NewRumor, can_ask, client_of},
    liveness::{KnownLives, LivenessObserver},
    options::{FanoutOption, GossipOptions},
    pending::{BroadcastReplies, OwnPush, PendingBroadcast},
    timers::Deadlines,
    zones::GroupZones,
};
use crate::{
    dispatch::inbox::Inbox, limits::load::Fill, settings::Settings, telemetry::metrics::WaitingLine,
    wiring::state::NodeState,
};

type RumorId = rumor::Id<Nid>;

/// The links that one group needs.
#[derive(Debug, Default)]
pub(super) struct LinkPlan {
    /// The digest of the members at the last look.
    pub view: u64,
    /// The looks for which that view has yet to last.
    pub looks: usize,
    /// The members that have yet to get their link, the most useful one last. `None` until those looks are over.
    pub rest: Option<Vec<Nid>>,
}

/// The most senders outside the group whose addresses are kept.
const MAX_EXTERNAL_SENDERS: usize = 64;

/// The gossip of one group on this node.
pub(crate) struct GroupMachines {
    machine: rumor::Gossip<Nid, Shared>,
    /// Tells which lives the members state.
    lives: KnownLives,
    options: GossipOptions,
    /// The configuration that `options` was read from.
    config: Arc<GroupConfig>,
    /// The fan-out that the group's function computed last.
    computed_fanout: Option<usize>,
    /// The number of members that the function was last called for.
    computed_for: Option<usize>,
    /// Peers that do not know offers.
    reference_nodes: BTreeSet<Nid>,
    /// Whether the own rumors of earlier lives are in the file for the next process.
    has_left_rumors: bool,
    /// The life of the node when the machine last took it.
    life: u64,
    /// The addresses of senders that are not members.
    external_senders: BTreeMap<Nid, NodeAddr>,
    max_external_senders: usize,
    /// The broadcasts whose senders wait, by the life and the sequence of the rumor.
    broadcasts: BTreeMap<(u64, u64), PendingBroadcast>,
    pub(super) flow: Flow,
    /// The place up to which the own rumors are with a member that stays, or in this node's file.
    pub(super) confirmed: Place,
    /// Whether the sender of the push that is being answered waits for its result.
    pub(super) is_outcome_awaited: bool,
    /// How long that push was under way, at least.
    pub(super) push_delay: Duration,
    pub(super) links: LinkPlan,
    pub(super) zones: GroupZones,
    /// Resolved when this node has entered the group.
    entry_waiters: Vec<oneshot::Sender<()>>,
    /// Distinguishes this state machine from all others that the node has created.
    pub instance: u64,
    pub(super) deadlines: Deadlines,
    /// Whether the machine's timers have stopped because the group was gone. It is started again if the group is back.
    pub stopped: bool,
    /// Whether the group has had another member, or another node has taken part in its gossip.
    has_had_peers: bool,
    /// Whether a stay has begun or ended since the group was last recorded.
    has_unrecorded_stay: bool,
}

/// A group as the state machine sees it.
struct GroupView<'a> {
    group: &'a Group,
    reference_nodes: &'a BTreeSet<Nid>,
    silent: &'a BTreeSet<Nid>,
    has_arcs: bool,
    zones: &'a GroupZones,
    /// Both are read when the machine first needs them.
    linked: OnceCell<Option<Rc<Ring<Nid>>>>,
    zoned: OnceCell<Option<Arc<Ring<Nid>>>>,
    lives: &'a KnownLives,
    limits: LifeLimits,
    state: &'a NodeState,
    flow: &'a Flow,
    config: &'a rumor::GossipConfig,
    push_delay: Duration,
}

impl View<Nid> for GroupView<'_> {
    fn len(&self) -> usize {
        self.group.len()
    }

    fn peer(&self, place: usize) -> Nid {
        // `place` is always less than the length. The machine never draws this node, so it is a safe fallback.
        self.group.member(place).map_or(self.state.nid, |(_, member)| member.nid)
    }

    fn around(&self, peer: Nid) -> Option<[Nid; 2]> {
        self.group.around(&peer)
    }

    fn ring(&self) -> Option<RingView<'_, Nid>> {
        let linked = || self.linked.get_or_init(|| self.state.transport.linked()).as_deref();
        let zoned = || self.zoned.get_or_init(|| self.zones.ring(self.state, self.group)).as_deref();
        self.has_arcs.then(|| RingView {
            members: zoned().unwrap_or_else(|| self.group.ring()),
            linked: linked(),
            silent: self.silent,
        })
    }

    fn is_reference(&self, peer: Nid) -> bool {
        self.reference_nodes.contains(&peer)
    }

    fn is_silent(&self, peer: Nid) -> bool {
        self.silent.contains(&peer)
    }

    fn stalled_for(&self, peer: Nid) -> Option<Duration> {
        self.state.transport.stalled_for(&self.group.by_nid(&peer)?.node)
    }

    fn is_joining(&self) -> bool {
        self.lives.is_joining()
    }

    fn is_ready(&self) -> bool {
        self.lives.stage.phase() == Phase::Ready
    }

    fn push_delay(&self) -> Duration {
        self.push_delay
    }

    fn can_hold_back(&self) -> bool {
        self.flow.order().can_hold_back(self.config)
    }

    fn can_ask(&self, origin: Nid) -> bool {
        can_ask(origin, self.group, self.state)
    }

    fn life(&self, peer: Nid) -> Option<u64> {
        self.lives.of(&peer)
    }

    fn limits(&self) -> LifeLimits {
        self.limits
    }

    fn is_over_share(&self, id: &RumorId) -> bool {
        self.flow.order().refuses(id, self.config)
            || !self.state.budgets.has_room_in_inbox(client_of(id.origin(), self.group, self.state.nid))
    }
}

impl GroupMachines {
    pub(super) fn new(
        instance: u64,
        machine: rumor::Gossip<Nid, Shared>,
        options: GossipOptions,
        lives: KnownLives,
        bounds: Bounds,
    ) -> GroupMachines {
        GroupMachines {
            life: machine.incarnation(),
            has_left_rumors: false,
            machine,
            lives,
            options,
            config: Arc::new(GroupConfig::new(Gid::local())),
            computed_fanout: None,
            computed_for: None,
            reference_nodes: BTreeSet::new(),
            external_senders: BTreeMap::new(),
            max_external_senders: bounds.or(Bounded::Senders, MAX_EXTERNAL_SENDERS),
            broadcasts: BTreeMap::new(),
            flow: Flow::within(bounds),
            confirmed: Place::default(),
            is_outcome_awaited: false,
            push_delay: Duration::ZERO,
            links: LinkPlan::default(),
            zones: GroupZones::default(),
            entry_waiters: Vec::new(),
            instance,
            deadlines: Deadlines::default(),
            stopped: false,
            has_had_peers: false,
            has_unrecorded_stay: false,
        }
    }

    /// Takes the state machine of a group that was deleted.
    pub(super) fn into_machine(self) -> rumor::Gossip<Nid, Shared> {
        self.machine
    }

    /// Records what this node has seen in the group.
    pub(super) fn record(&mut self, gid: &Gid, recorder: &mut Recorder) {
        self.has_unrecorded_stay = false;
        recorder.gossip(gid, &mut self.machine);
    }

    pub(super) fn has_unrecorded_stay(&self) -> bool {
        self.has_unrecorded_stay
    }

    /// Begins or ends the stay of this node as its tenure says. Returns whether it has done either.
    pub(super) fn follow(&mut self, tenure: Tenure, state: &NodeState) -> bool {
        let has_changed = self.machine.follow(state.now(), tenure, || state.time_of_day().cast_signed());
        self.has_unrecorded_stay |= has_changed;
        has_changed
    }

    /// Returns what becomes of the next rumor that waits, because the group is gone.
    pub(super) fn next_step_after_stay(&mut self, now: Duration) -> Option<(Nid, rumor::Step<NewRumor>)> {
        self.flow.next_step_after_stay(now, &self.machine)
    }

    /// Returns how often the records of origins and of positions have overflowed since the last call.
    pub(super) fn take_overflows(&mut self) -> [(Record, u64); 2] {
        [(Record::Origins, self.machine.take_overflows()), (Record::Positions, self.flow.take_overflows())]
    }

    /// Gives the flow what it needs of a deleted group with the same name.
    pub(super) fn recall_deleted(&mut self, overtakers: &[RumorId], last_own: Option<flow::Milestone>) {
        self.flow.recall_overtakers(overtakers, &self.options.config);
        if let Some(last) = last_own {
            self.flow.continue_stream(last, &self.machine);
        }
    }

    pub(super) fn postpone(&mut self, id: &RumorId) {
        self.machine.postpone(id);
    }

    pub(super) fn reserve(&mut self, id: &RumorId) {
        self.machine.reserve(id);
    }

    /// Reserves the rumor `id`, which begins, and records the group if saving is frozen. A node that stops records nothing by itself.
    pub(super) fn reserve_for_batch(&mut self, gid: &Gid, id: &RumorId, state: &NodeState) {
        self.reserve(id);
        if let Some(saving) = state.saving.as_ref().filter(|saving| saving.is_frozen()) {
            saving.record(|recorder| self.record(gid, recorder));
        }
    }

    pub(super) fn reserve_all(&mut self) {
        self.machine.reserve_all();
    }

    /// Returns whether the node has seen rumors, or its clock was set, since [`record`](Self::record).
    pub(super) fn has_changes(&self) -> bool {
        self.machine.has_changes()
    }

    pub(super) fn hash(&self, now: Duration) -> u64 {
        self.machine.hash_at(now)
    }

    pub(super) fn note_equal_hash(&mut self) {
        self.machine.same();
    }

    /// Returns how long a peer may take to answer. An `enter` request has a shorter timeout, because its answer is useless
    /// once this node has entered, and the machine repeats the request itself.
    pub(super) fn request_timeout(&self, method: Method, state: &NodeState) -> Duration {
        match method {
            Method::Enter => self.options.config.entry_time.max(state.paths.patience(None).timeout()),
            _ => self.options.request_timeout,
        }
    }

    /// Makes the machine and the node both continue in the later of their two lives. Returns whether the node's is later than
    /// before. If the node has given up a life that was far ahead, the machine follows it.
    pub(super) fn adopt_later_life(&mut self, state: &NodeState) -> bool {
        if state.standing.life() == self.life && self.machine.incarnation() == self.life {
            return false;
        }
        if state.standing.life() < self.life {
            self.machine.lower(state.now(), state.standing.life());
        }
        self.machine.raise(state.now(), state.standing.life());
        let life = self.machine.incarnation();
        self.life = life;
        if life > state.standing.life() {
            log::warn!(
                target: "chinwag::gossip",
                "peers know this life of the node or a later one, perhaps because its clock was set back: it continues as life {life}"
            );
            state.standing.hear_of_life(life);
            return true;
        }
        false
    }

    /// Notes whether this node accepts no further messages to run.
    pub(super) fn set_full(&mut self, is_full: bool) {
        self.machine.set_full(is_full);
    }

    /// Returns how many bytes the rumors take that this node holds for others.
    pub(super) fn retained_bytes(&self) -> usize {
        self.machine.retained_bytes()
    }

    /// Drops old rumors until the others take at most `bytes`.
    pub(super) fn release(&mut self, bytes: usize) {
        self.machine.release(bytes);
    }

    /// Gives the next rumor of this node its place, unless the group limits how far rumors travel, so that members miss some.
    pub(super) fn placed(&self, message: Message, now: Duration) -> Message {
        let config = &self.options.config;
        let (place, pause) = self.flow.next_place(now, self.machine.incarnation(), config);
        message
            .at(config.hop_limit.is_none().then_some(place))
            .after(pause)
            .after_replayed(self.flow.last_replayed(now, &self.machine))
    }

    pub(super) fn with_flow<T>(
        &mut self,
        entry: &Entry,
        inbox: &Inbox,
        liveness: &LivenessObserver,
        act: impl FnOnce(&mut Flow, &mut flow::Context<'_, Nid, Shared, FlowHost<'_>>) -> T,
    ) -> T {
        let state = &inbox.pipeline.state;
        let host =
            FlowHost { entry, state, inbox, liveness, lives: &self.lives, reference_nodes: &self.reference_nodes };
        act(&mut self.flow, &mut flow::Context { now: state.now(), gossip: &mut self.machine, host: &host })
    }

    pub(super) fn is_notice(&self, token: rumor::Token) -> bool {
        self.machine.is_notice(token)
    }

    pub(super) fn awaits_receipt(&self, token: rumor::Token) -> bool {
        self.machine.awaits_receipt(token)
    }

    pub(super) fn handover(&self, token: rumor::Token) -> Option<Handover> {
        self.machine.handover(token).cloned()
    }

    /// Reports that a peer has taken the arc of a request.
    pub(super) fn receipt(
        &mut self,
        entry: &Entry,
        state: &NodeState,
        token: rumor::Token,
        out: &mut Vec<Output<Nid, Shared>>,
    ) {
        self.with_machine(entry, state, |machine, context| machine.receipt(context, token, out));
    }

    pub(super) fn forget_offerer(&mut self, peer: Nid) {
        self.machine.forget_offerer(peer);
    }

    /// Asks the origin of a rumor for it. Returns whether this node lacks the rumor.
    pub(super) fn seek(
        &mut self,
        entry: &Entry,
        state: &NodeState,
        id: &RumorId,
        out: &mut Vec<Output<Nid, Shared>>,
    ) -> bool {
        self.with_machine(entry, state, |machine, context| machine.seek(context, id, out))
    }

    pub(super) fn seek_among_members(
        &mut self,
        entry: &Entry,
        state: &NodeState,
        id: &RumorId,
        out: &mut Vec<Output<Nid, Shared>>,
    ) {
        self.with_machine(entry, state, |machine, context| machine.seek_among_members(context, id, out));
    }

    /// Returns the place after the last own rumor, unless that rumor is confirmed or too old.
    pub(super) fn unconfirmed(&self, now: Duration) -> Option<Place> {
        self.flow.mark(now, &self.options.config).filter(|mark| *mark != self.confirmed && mark.life == self.life)
    }

    /// Returns whether the group has had other members, and none of them has answered since the last own rumor.
    pub(super) fn is_unheard(&self, now: Duration) -> bool {
        self.has_had_peers && self.unconfirmed(now).is_some() && !self.flow.is_taken()
    }

    /// Returns the own rumors that no other member is known to have, each of them once.
    pub(super) fn take_unconfirmed(&mut self, now: Duration) -> Vec<rumor::Rumor<Nid, Shared>> {
        let confirmed = self.confirmed;
        let is_first = !std::mem::replace(&mut self.has_left_rumors, true);
        let own = self.machine.own_after(now, if confirmed.life == self.life { confirmed.previous } else { 0 });
        let is_present =
            |id: &RumorId| matches!(id, RumorId::Numbered { incarnation, .. } if *incarnation == self.life);
        let own = own.filter(|rumor| rumor.message.place().is_some() && (is_first || is_present(&rumor.id))).collect();
        self.confirmed = self.unconfirmed(now).unwrap_or(confirmed);
        own
    }

    pub(super) fn hold_again(&mut self, now: Duration, rumor: rumor::Rumor<Nid, Shared>) {
        self.machine.hold_again(now, rumor);
    }

    pub(super) fn promise(&mut self, now: Duration) {
        self.machine.promise(now);
    }

    pub(super) fn is_in_group(&self) -> bool {
        self.machine.is_in_group()
    }

    pub(super) fn has_entered(&self) -> bool {
        self.machine.has_entered()
    }

    /// Returns a receiver that resolves when this node has entered the group, and fails if the group is deleted first.
    pub(super) fn wait_for_entry(&mut self) -> oneshot::Receiver<()> {
        let (sender, receiver) = oneshot::channel();
        self.entry_waiters.retain(|waiter| !waiter.is_closed());
        self.entry_waiters.push(sender);
        receiver
    }

    /// Notifies everyone that waits for this node to enter the group.
    pub(super) fn notify_entered(&mut self) {
        for waiter in self.entry_waiters.drain(..) {
            // The receiver may have been dropped.
            let _ = waiter.send(());
        }
    }

    /// Applies the group's configuration if it has changed.
    pub(super) fn configure(&mut self, entry: &Entry, settings: &Settings) -> Result<(), CallError> {
        if !Arc::ptr_eq(&self.config, &entry.config) {
            self.options = GossipOptions::of_node(&entry.config, settings)?;
            self.machine.configure(self.options.config.clone());
            self.config = entry.config.clone();
            self.computed_fanout = None;
            self.computed_for = None;
        }
        Ok(())
    }

    /// Whether the group's fan-out function has to be called for this number of members. Returns true once per change of
    /// that number. A node that only relays needs the fan-out too.
    pub(super) fn needs_fanout(&mut self, members: usize) -> bool {
        let needed = matches!(self.options.fanout, FanoutOption::Computed(_)) && self.computed_for != Some(members);
        if needed {
            self.computed_for = Some(members);
        }
        needed
    }

    /// Sets the fan-out that the group's function computed for this number of members.
    pub(super) fn set_fanout(&mut self, members: usize, peers: usize) {
        self.computed_fanout = Some(peers);
        self.computed_for = Some(members);
    }

    /// Returns whether rumors can spread by arcs. A reference node would get each rumor from several nodes, and may run it twice.
    pub(super) fn has_arcs(&self, members: &Group) -> bool {
        self.options.has_arcs && !self.reference_nodes.iter().any(|nid| members.contains(nid))
    }

    pub(super) fn fanout(&self, members: usize) -> usize {
        // A node never sends to itself, but it may be outside the group, so the fan-out can be as large as the group.
        let most = members.max(1);
        match &self.options.fanout {
            FanoutOption::Fixed(Fanout::Fixed(peers)) => (peers.get() as usize).min(most),
            FanoutOption::Fixed(Fanout::All) => most,
            FanoutOption::Fixed(fanout) => fanout.count(members),
            // The last result applies until the function has returned one for the changed group.
            FanoutOption::Computed(_) => match self.computed_fanout {
                Some(peers) => peers.clamp(1, most),
                None => Fanout::Log.count(members),
            },
        }
    }

    fn with_machine<T>(
        &mut self,
        entry: &Entry,
        state: &NodeState,
        act: impl FnOnce(&mut rumor::Gossip<Nid, Shared>, &mut Context<'_, GroupView<'_>>) -> T,
    ) -> T {
        let members = entry.members.len();
        self.has_had_peers |= members > 1;
        let fanout = self.fanout(members);
        let reference_nodes = &self.reference_nodes;
        let lives = &self.lives;
        let now = state.now();
        let limits = lives.limits(now);
        let stalled = state.paths.stalled();
        let none = BTreeSet::new();
        let view = GroupView {
            group: &entry.members,
            reference_nodes,
            silent: stalled.as_deref().unwrap_or(&none),
            has_arcs: self.has_arcs(&entry.members),
            zones: &self.zones,
            linked: OnceCell::new(),
            zoned: OnceCell::new(),
            lives,
            limits,
            state,
            flow: &self.flow,
            config: &self.options.config,
            push_delay: self.push_delay,
        };
        state.chance(|chance| {
            let mut context = Context { now, view: &view, fanout, chance };
            act(&mut self.machine, &mut context)
        })
    }

    pub(super) fn input(
        &mut self,
        entry: &Entry,
        state: &NodeState,
        input: Input<Nid, Shared>,
        out: &mut Vec<Output<Nid, Shared>>,
    ) {
        self.with_machine(entry, state, |machine, context| machine.handle(context, input, out));
    }

    /// Answers a request of a peer, and returns whether this node has taken its arc.
    pub(super) fn respond(
        &mut self,
        entry: &Entry,
        state: &NodeState,
        from: Option<Nid>,
        request: Request<Nid, Shared>,
        arc: Option<Handover>,
        out: &mut Vec<Output<Nid, Shared>>,
    ) -> (Answer<Nid, Shared>, bool) {
        // a pull only responds to an offer of this node
        self.has_had_peers |= !matches!(request, Request::Pull(_));
        self.with_machine(entry, state, |machine, context| match arc {
            Some(arc) => machine.take_over(context, from, (request, arc), out),
            None => (machine.respond(context, from, request, out), false),
        })
    }

    /// Starts a rumor. Returns its id, and the replies of the peers that it is sent to first.
    pub(super) fn broadcast(
        &mut self,
        entry: &Entry,
        state: &NodeState,
        message: Shared,
        manner: Manner,
        out: &mut Vec<Output<Nid, Shared>>,
    ) -> Result<(RumorId, BroadcastReplies), CallError> {
        let size = message.size_within(state.settings.transfer_bytes)?;
        let (broadcast, replies) = PendingBroadcast::new(message.is_bundle());
        let started = self
            .with_machine(entry, state, |machine, context| machine.broadcast_as(manner, context, message, size, out));
        let busy = |why: BroadcastError| CallError::new(ErrorKind::Busy, why.to_string());
        let id = started.map_err(busy)?;
        if let RumorId::Numbered { incarnation, sequence, .. } = id {
            self.broadcasts.insert((incarnation, sequence), broadcast);
        }
        Ok((id, replies))
    }

    /// Returns a recorder for the reply if the request pushes one of this node's own rumors whose sender still waits.
    pub(super) fn own_push(
        &self,
        me: Nid,
        token: rumor::Token,
        to: &Nid,
        request: &Request<Nid, Shared>,
        members: &Group,
    ) -> Option<OwnPush> {
        // a push that makes up for a receipt is no first one
        let Request::Push(rumor) = request else { return None };
        match &rumor.id {
            _ if self.machine.awaits_receipt(token) => None,
            RumorId::Numbered { origin, incarnation, sequence } if *origin == me => {
                Some(self.broadcasts.get(&(*incarnation, *sequence))?.push_to(members.sid_of(to).cloned(), *sequence))
            }
            _ => None,
        }
    }

    /// Notifies the sender of a rumor that the peers it was sent to first have answered or failed.
    pub(super) fn settle(&mut self, id: &RumorId) {
        if let RumorId::Numbered { incarnation, sequence, .. } = id
            && let Some(broadcast) = self.broadcasts.remove(&(*incarnation, *sequence))
        {
            broadcast.settle();
        }
    }

    /// Makes the sender of a rumor wait for the replies under the rumor's new id.
    pub(super) fn reissue(&mut self, from: &RumorId, to: &RumorId) {
        if let RumorId::Numbered { incarnation, sequence, .. } = from
            && let RumorId::Numbered { incarnation: new_incarnation, sequence: new_sequence, .. } = to
            && let Some(broadcast) = self.broadcasts.get(&(*incarnation, *sequence))
        {
            let reissued = broadcast.reissue();
            self.broadcasts.insert((*new_incarnation, *new_sequence), reissued);
        }
    }

    /// Takes note of a request's sender. A sender of anything but `recv` is not a reference node.
    pub(super) fn note_sender(&mut self, nid: Nid, from: NodeAddr, method: Method, group: &Group) {
        if method != Method::Recv {
            self.reference_nodes.remove(&nid);
        }
        self.note_external_sender(nid, from, group);
    }

    /// Keeps the address of a node that is not a member.
    pub(super) fn note_external_sender(&mut self, nid: Nid, from: NodeAddr, group: &Group) {
        if !group.contains(&nid) {
            if self.external_senders.len() >= self.max_external_senders && !self.external_senders.contains_key(&nid) {
                self.external_senders.pop_first();
            }
            self.external_senders.insert(nid, from);
        }
    }

    /// Returns the address of a member, or of another node that has sent to the group.
    pub(super) fn address_of(&self, nid: &Nid, members: &Group) -> Option<NodeAddr> {
        members.by_nid(nid).map(|member| &member.node).or_else(|| self.external_senders.get(nid)).cloned()
    }

    /// Notes that a peer does not know offers.
    pub(super) fn note_reference_node(&mut self, peer: Nid, members: &Group) {
        if self.reference_nodes.len() >= members.len() {
            self.reference_nodes.retain(|nid| members.contains(nid));
        }
        self.reference_nodes.insert(peer);
    }

    /// Describes the own rumors that wait for a member, and those of others that wait for an earlier one.
    pub(crate) fn waiting(&self, gid: &Gid, now: Duration) -> Vec<WaitingLine> {
        let own = self.flow.awaited().map(|(member, since)| {
            WaitingLine::new(format!("the own rumors in {gid}"), format!("{} to catch up", member.sid()), now - since)
        });
        let held_back = self.flow.order().origins().into_iter().filter_map(|origin| {
            let (_, since) = self.flow.order().missing(origin).filter(|(id, _)| !self.machine.knows(id))?;
            Some(WaitingLine::new(format!("the rumors of {} in {gid}", origin.sid()), "an earlier one", now - since))
        });
        own.into_iter().chain(held_back).collect()
    }

    /// Returns how full each bounded collection is.
    pub(crate) fn load(&self, members: usize) -> [(&'static str, Fill); 17] {
        let load = self.machine.load();
        let config = &*self.options.config;
        // The machine sends a rumor to all of its peers at once, which can exceed the bound on requests.
        // An origin makes two requests to each.
        let peers = self.fanout(members).max(config.offers.max(config.pushes).saturating_add(2)).saturating_mul(2) + 1;
        let requests = config.requests_in_all().saturating_add(peers).saturating_sub(1);
        let largest = config.queue_bytes.max(rumor::GossipConfig::default().queue_bytes);
        [
            // A rumor that still has to be sent is not dropped, and one rumor is held whatever its size.
            ("gossip.retained", Fill::new(load.retained, config.retained_count.max(load.queued).max(1))),
            // Rumors that still have to be sent are held beyond the bound, and a queue takes one of any size.
            ("gossip.retainedBytes", Fill::new(load.retained_bytes, config.retained_bytes.max(2 * largest))),
            ("gossip.lives", Fill::new(load.lives, config.origins.max(1))),
            ("gossip.stretches", Fill::new(load.stretches, load.lives.max(1).saturating_mul(config.gaps.max(1)))),
            ("gossip.opaqueIds", Fill::new(load.opaque_ids, config.opaque_ids.max(1))),
            ("gossip.earlierLives", Fill::new(load.earlier_lives, config.origins.max(1))),
            ("gossip.earlierOpaqueIds", Fill::new(load.earlier_opaque, config.opaque_ids.max(1))),
            ("gossip.wanted", Fill::new(load.wanted, config.wanted.max(1))),
            ("gossip.doubted", Fill::new(load.doubted, config.wanted.max(1))),
            ("gossip.queued", Fill::new(load.queued, config.queue_count.max(1))),
            ("gossip.heldBack", Fill::new(self.flow.order().waiting(), 2 * config.queue_count.max(1) + config.origins)),
            ("gossip.queuedBytes", Fill::new(load.queued_bytes, 2 * largest)),
            ("gossip.requests", Fill::new(load.requests, requests)),
            ("gossip.ownInFlight", Fill::new(load.own_in_flight, config.own_in_flight.max(1))),
            // A reissued rumor counts twice until its former pushes are answered.
            ("gossip.waiting", Fill::new(self.broadcasts.len(), 2 * config.own_in_flight.max(1))),
            ("gossip.strangers", Fill::new(self.external_senders.len(), self.max_external_senders)),
            ("gossip.referenceNodes", Fill::new(self.reference_nodes.len(), MAX_MEMBERS)),
        ]
    }
}
