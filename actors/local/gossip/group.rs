//! The gossip of one group on this node: its state machine, its options, and the senders that wait for replies.

use std::{
    cell::OnceCell,
    collections::{BTreeMap, BTreeSet},
    rc::Rc,
    sync::Arc,
    time::Duration,
};

use chinwag_protocol::{
    bounds::{Bounded, Bounds},
    call::{CallError, Client, ErrorKind, Reply},
    clock::HybridTime,
    durable::Recorder,
    fanout::Fanout,
    group::{Entry, Group, GroupConfig, MAX_MEMBERS},
    identity::{Gid, Nid, NodeAddr},
    own_membership::{Interruption, OwnMembership},
    peer::{Method, Shared},
    rumor::{
        self, Answer, BroadcastError, Context, Handover, Input, Manner, Output, Request, Ring, RingView, View, flow,
    },
};
use tokio::sync::oneshot;

use super::{
    host::{Flow, FlowHost, can_ask, client_of},
    liveness::LivenessObserver,
    options::{FanoutOption, GossipOptions},
    pending::{BroadcastReplies, OwnPush, PendingBroadcast},
    timers::Deadlines,
    zones::GroupZones,
};
use crate::{
    dispatch::inbox::Inbox,
    limits::{limiter::Permit, load::Fill},
    settings::Settings,
    telemetry::metrics::WaitingLine,
    wiring::{stage::Stage, state::NodeState},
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
    pub(super) machine: rumor::Gossip<Nid, Shared>,
    stage: Arc<Stage>,
    options: GossipOptions,
    /// The configuration that `options` was read from.
    config: Arc<GroupConfig>,
    /// The fan-out that the group's function computed last.
    computed_fanout: Option<usize>,
    /// The number of members that the function was last called for.
    computed_for: Option<usize>,
    /// Peers that do not know offers.
    reference_nodes: BTreeSet<Nid>,
    /// The addresses of senders that are not members.
    external_senders: BTreeMap<Nid, NodeAddr>,
    max_external_senders: usize,
    /// The broadcasts whose senders wait, by the id of the rumor.
    broadcasts: BTreeMap<RumorId, PendingBroadcast>,
    pub(super) flow: Flow,
    /// The senders of pushes that wait for the results of rumors which wait for their turn.
    pub(super) outcomes: BTreeMap<RumorId, oneshot::Sender<Reply>>,
    /// Held for the rumors that wait for their turn. A node without a data directory runs them before it ends.
    held_back: Option<(usize, Permit)>,
    /// The version of the rosters when their edits were last read, and the stamp of the last private one.
    edits: (Option<u64>, HybridTime),
    pub(super) links: LinkPlan,
    pub(super) zones: GroupZones,
    /// Whether a stay has begun, and this node has yet to compare with a member.
    pub(super) is_entering: bool,
    /// Distinguishes this state machine from all others that the node has created.
    pub instance: u64,
    pub(super) deadlines: Deadlines,
    /// Whether the machine's timers have stopped because the group was gone. It is started again if the group is back.
    pub stopped: bool,
    /// Whether the group has had another member, or another node has taken part in its gossip.
    has_had_peers: bool,
}

/// A group as the state machine sees it.
pub(super) struct GroupView<'a> {
    gid: &'a Gid,
    group: &'a Group,
    reference_nodes: &'a BTreeSet<Nid>,
    silent: &'a BTreeSet<Nid>,
    has_arcs: bool,
    zones: &'a GroupZones,
    /// Both are read when the machine first needs them.
    linked: OnceCell<Option<Rc<Ring<Nid>>>>,
    zoned: OnceCell<Option<Arc<Ring<Nid>>>>,
    state: &'a NodeState,
    stage: &'a Stage,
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

    fn can_ask(&self, origin: Nid) -> bool {
        can_ask(origin, self.group, self.state)
    }

    fn clock(&self, _: Duration) -> HybridTime {
        self.state.hybrid_clock.read()
    }

    fn believes(&self, stamp: HybridTime) -> bool {
        self.state.hybrid_clock.believes(stamp)
    }

    fn has_room_for(&self, origin: Option<Nid>) -> bool {
        self.state.budgets.has_room_in_inbox(client_of(origin, self.group, self.state.nid))
    }

    fn interruption(&self, peer: Nid) -> Option<Interruption> {
        self.state.rosters.borrow().interruption(self.gid, &peer)
    }

    fn is_stopping(&self) -> bool {
        self.stage.is_stopping()
    }
}

impl GroupMachines {
    pub(super) fn new(
        instance: u64,
        machine: rumor::Gossip<Nid, Shared>,
        options: GossipOptions,
        stage: Arc<Stage>,
        bounds: Bounds,
    ) -> GroupMachines {
        GroupMachines {
            is_entering: machine.stay() > Some(HybridTime::ZERO) || !machine.ledger().is_empty(),
            machine,
            stage,
            options,
            config: Arc::new(GroupConfig::new(Gid::local())),
            computed_fanout: None,
            computed_for: None,
            reference_nodes: BTreeSet::new(),
            external_senders: BTreeMap::new(),
            max_external_senders: bounds.or(Bounded::Senders, MAX_EXTERNAL_SENDERS),
            broadcasts: BTreeMap::new(),
            flow: Flow::default(),
            outcomes: BTreeMap::new(),
            held_back: None,
            edits: (None, HybridTime::ZERO),
            links: LinkPlan::default(),
            zones: GroupZones::default(),
            instance,
            deadlines: Deadlines::default(),
            stopped: false,
            has_had_peers: false,
        }
    }

    /// Records this node's stay in the group, and its ledger.
    pub(super) fn record(&mut self, gid: &Gid, recorder: &mut Recorder) {
        recorder.gossip(gid, self.machine.stay(), self.machine.ledger_mut());
    }

    /// Begins or ends the stay of this node as the group's roster says. Returns whether it has done either.
    pub(super) fn follow_roster(&mut self, gid: &Gid, state: &NodeState) -> bool {
        let rosters = state.rosters.borrow();
        let mut has_changed =
            self.machine.follow(rosters.own_membership(gid), state.hybrid_clock.birth(), self.stage.phase());
        if let Some(interruption) = rosters.interruption(gid, &state.nid) {
            has_changed |= self.machine.note_interruption(interruption);
        }
        if has_changed {
            self.is_entering = self.machine.is_in_group();
            state.touch();
        }
        has_changed
    }

    /// Ends the stay of this node, because the group is deleted.
    pub(super) fn end_stay(&mut self, state: &NodeState) {
        if self.machine.follow(OwnMembership::NONE, state.hybrid_clock.birth(), self.stage.phase()) {
            state.touch();
        }
    }

    /// Raises the node's clock above all that it has heard of in this group.
    pub(super) fn raise_clock(&self, state: &NodeState) {
        state.hybrid_clock.raise(self.machine.ledger().end().max(self.machine.stay().unwrap_or_default()));
    }

    /// Reads the edits of the group before an own rumor starts. The stays that they have begun are owed that rumor.
    pub(super) fn read_edits(&mut self, gid: &Gid, state: &NodeState) {
        let rosters = state.rosters.borrow();
        if self.edits.0 != Some(rosters.version()) {
            self.edits = (Some(rosters.version()), rosters.last_private_listing(gid));
            state.hybrid_clock.raise(rosters.last_edit(gid));
        }
    }

    /// Charges the node for the rumors that wait for their turn, unless its next process can fetch them.
    pub(super) fn charge_held_back(&mut self, state: &NodeState) {
        let count = if state.saving.is_none() { self.machine.held_back() } else { 0 };
        if self.held_back.as_ref().map_or(0, |(charged, _)| *charged) != count {
            self.held_back = (count > 0).then(|| (count, state.budgets.held_back.charge(Client::NODE, count)));
        }
    }

    pub(super) fn hash(&self, now: Duration) -> u64 {
        self.machine.hash_at(now)
    }

    pub(super) fn note_equal_hash(&mut self) {
        self.machine.same();
    }

    /// Returns how long a peer may take to answer.
    pub(super) const fn request_timeout(&self) -> Duration {
        self.options.request_timeout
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

    pub(super) fn with_flow<T>(
        &mut self,
        entry: &Entry,
        inbox: &Inbox,
        liveness: &LivenessObserver,
        act: impl FnOnce(&mut Flow, &mut flow::Context<'_, Nid, Shared, FlowHost<'_>>) -> T,
    ) -> T {
        let state = &inbox.pipeline.state;
        let reference_nodes = &self.reference_nodes;
        let host = FlowHost { entry, state, inbox, liveness, private_edit: self.edits.1, reference_nodes };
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

    /// Returns whether the group has had other members, and none of them has answered since the last own rumor.
    pub(super) fn is_unheard(&self, now: Duration) -> bool {
        self.has_had_peers && self.machine.has_untaken(now)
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

    /// Returns whether the own rumors are in streams, so that members are owed them.
    pub(super) fn has_streams(&self) -> bool {
        self.options.config.hop_limit.is_none()
    }

    /// Returns for how long the group retains a rumor.
    pub(super) fn retained_age(&self) -> Duration {
        self.options.config.retained_age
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

    pub(super) fn with_machine<T>(
        &mut self,
        entry: &Entry,
        state: &NodeState,
        act: impl FnOnce(&mut rumor::Gossip<Nid, Shared>, &mut Context<'_, GroupView<'_>>) -> T,
    ) -> T {
        let members = entry.members.len();
        self.has_had_peers |= members > 1;
        let fanout = self.fanout(members);
        let reference_nodes = &self.reference_nodes;
        let now = state.now();
        let stalled = state.paths.stalled();
        let none = BTreeSet::new();
        let view = GroupView {
            gid: &entry.config.gid,
            group: &entry.members,
            reference_nodes,
            silent: stalled.as_deref().unwrap_or(&none),
            has_arcs: self.has_arcs(&entry.members),
            zones: &self.zones,
            linked: OnceCell::new(),
            zoned: OnceCell::new(),
            state,
            stage: &self.stage,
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
        self.broadcasts.insert(id.clone(), broadcast);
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
        if rumor.id.origin() != Some(me) || self.machine.awaits_receipt(token) {
            return None;
        }
        Some(self.broadcasts.get(&rumor.id)?.push_to(members.sid_of(to).cloned(), rumor.id.clone()))
    }

    /// Notifies the sender of a rumor that the peers it was sent to first have answered or failed.
    pub(super) fn settle(&mut self, id: &RumorId) {
        if let Some(broadcast) = self.broadcasts.remove(id) {
            broadcast.settle();
        }
    }

    /// Returns the receiver of the result of a rumor that is new here. It fails if this node does not run the rumor.
    pub(super) fn await_outcome(&mut self, id: &RumorId) -> oneshot::Receiver<Reply> {
        let (sender, receiver) = oneshot::channel();
        self.outcomes.insert(id.clone(), sender);
        receiver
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
        let held_back = self.flow.searches().map(|(stream, since)| {
            WaitingLine::new(format!("the rumors of {} in {gid}", stream.origin.sid()), "an earlier one", now - since)
        });
        own.into_iter().chain(held_back).collect()
    }

    /// Returns how full each bounded collection is.
    pub(crate) fn load(&self, members: usize) -> [(&'static str, Fill); 14] {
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
            // A stream stays while its rumors wait or run.
            ("gossip.streams", Fill::new(load.streams, config.streams.max(load.streams))),
            ("gossip.opaqueIds", Fill::new(load.streamless_ids, config.streamless_ids.max(1))),
            ("gossip.wanted", Fill::new(load.wanted, config.wanted.max(1))),
            ("gossip.doubted", Fill::new(load.doubted, config.wanted.max(1))),
            ("gossip.queued", Fill::new(load.queued, config.queue_count.max(1))),
            ("gossip.heldBack", Fill::new(load.held_back, 2 * config.queue_count.max(1) + config.streams)),
            ("gossip.queuedBytes", Fill::new(load.queued_bytes, 2 * largest)),
            ("gossip.requests", Fill::new(load.requests, requests)),
            ("gossip.ownInFlight", Fill::new(load.own_in_flight, config.own_in_flight.max(1))),
            ("gossip.waiting", Fill::new(self.broadcasts.len(), config.own_in_flight.max(1))),
            ("gossip.strangers", Fill::new(self.external_senders.len(), self.max_external_senders)),
            ("gossip.referenceNodes", Fill::new(self.reference_nodes.len(), MAX_MEMBERS)),
        ]
    }
}
