//! The simulated network: the transport between the nodes of one process, and its failures.
//!
//! ```text
//! call ──latency──> arrives? ──no──> the caller waits until its deadline
//!                      │ yes         (lost, or cut by a partition, at departure or on arrival)
//!                      │
//!      process ended ──┤──> the caller receives `Unreachable`
//!      host gone ──────┤──> the caller waits until its deadline
//!      paused ─────────┤──> the call waits until the node resumes
//!      up ─────────────┴──> run in a task of its own, which continues if the caller gives up
//!                             │
//!                           answer ──latency──> arrives? ──no──> the caller waits until its deadline
//!                                                  └──yes──> the caller receives it, unless it has given up
//! ```
//!
//! One generator makes all draws, in the order in which messages leave. There is no other source of randomness: the
//! only clock is tokio's paused one, and every map is sorted.
//!
//! One schedule holds everything that is under way, in the order of time, and one task works through it. A message
//! costs one entry in the schedule instead of a task and a timer, because there can be a million messages at once.
//! Events of one moment are sorted by node, and by departure for each node: the memory of all nodes together exceeds
//! every cache, and is then loaded once per node.
//!
//! A paused node does nothing until it resumes ([`Process`]), and calls to it wait.
//!
//! Among realistic nodes, every message is encoded, and takes a link (`transport.rs`). Among others, requests of gossip and
//! membership pass from node to node unchanged, and only typed messages take links, if the network has a bandwidth.
//!
//! Connections other than links (`links.rs`) are not simulated, but their end is. A membership ping that asks for it
//! ([`Request::keeps_connection`](peer::Request::keeps_connection)) leaves a connection open. When the sender is
//! killed, the network notifies the receiver one latency later ([`Network::closed_connections`]). A host that is gone
//! closes no connection.

pub(crate) mod address;
pub(crate) mod connections;
pub(crate) mod encoding;
pub(crate) mod lines;
pub(crate) mod links;
pub(crate) mod noting;
pub(crate) mod outbound;
pub(crate) mod payloads;
pub(crate) mod pending_calls;
pub(crate) mod pipe;
pub(crate) mod schedule;
pub(crate) mod targets;
pub(crate) mod transport;
pub(crate) mod zones;

use std::{
    cell::{Cell, RefCell},
    collections::BTreeMap,
    fmt::Display,
    rc::{Rc, Weak},
    sync::Arc,
    time::Duration,
};

use chinwag_actors::{
    clock::Clock,
    link::{KEPT_LINKS, Links},
    transport::{Replier, Transport, Typed},
};
use chinwag_protocol::{
    call::{Call, CallError, ErrorKind, MAX_DEADLINE, Reply},
    identity::NodeAddr,
    link::Lane,
    peer::{self, Outgoing},
    value::Value,
    wire::Limits,
};
use futures_util::{
    FutureExt as _,
    future::{LocalBoxFuture, OptionFuture},
};
use rand::{RngExt as _, rngs::ChaCha8Rng};
use tokio::{
    sync::Notify,
    task::LocalSet,
    time::{Instant, timeout_at},
};

use self::{
    address::{address, index},
    connections::Connections,
    outbound::{Outbound, answer_of_call, answer_payloads, contains, is_same, rumors_in},
    payloads::Payloads,
    pending_calls::{CallInfo, Key, PendingCalls},
    pipe::Pipes,
    schedule::{EventKind, NetworkEvent, Schedule},
    targets::Targets,
    zones::{Places, Zones},
};
use super::{
    latency::Latency,
    line::Uplink,
    machine::{
        keys::Keys,
        process::{Ending, Process},
        remains::Remains,
        shuffle::Shuffle,
        slot::{NodeSlot, NodeState},
    },
    records::{
        contents,
        recorder::Recorder,
        recording::Recording,
        trace::{Direction, MessageFate, Trace, Tracing},
    },
};

/// What the network does to every message.
#[derive(Clone, Copy, Debug)]
pub(super) struct Conditions {
    pub latency: Latency,
    /// The share of transmissions that are lost.
    pub loss: f64,
    /// The share of calls that arrive twice.
    pub duplication: f64,
    /// The bytes that a link carries each second, or `None` if typed messages are calls like any other.
    pub bandwidth: Option<u64>,
    /// Whether all messages have the encodings and take the paths that they have between real nodes.
    pub is_realistic: bool,
    /// Whether the links of a node share the bandwidth (`lines.rs`).
    pub has_lines: bool,
}

impl Conditions {
    /// Each message takes 1 ms, and nothing else happens to it.
    pub(super) const IDEAL: Conditions = Conditions {
        latency: Latency::Constant(1),
        loss: 0.0,
        duplication: 0.0,
        bandwidth: None,
        is_realistic: false,
        has_lines: false,
    };
}

pub(super) struct Network {
    pub started: Instant,
    pub recorder: Arc<Recorder>,
    pub trace: Trace,
    pub recording: Option<RefCell<Recording>>,
    pub conditions: Cell<Conditions>,
    pub places: Places,
    pub slots: RefCell<Vec<NodeSlot>>,
    /// The links that differ from the others, by sender and receiver.
    pub links: RefCell<BTreeMap<(usize, usize), LinkSettings>>,
    /// The side of the partition that each node is on. It is empty if there is no partition.
    pub sides: RefCell<Vec<u32>>,
    /// The receivers and methods of the calls that are lost.
    pub lost_calls: RefCell<Vec<(usize, String)>>,
    /// The address of each node if the test chooses them. It is empty if they follow from the nodes' numbers.
    pub addresses: RefCell<Vec<NodeAddr>>,
    /// Notified when a node ends, pauses or resumes.
    pub changed: Notify,
    pub watched: RefCell<Option<Watched>>,
    pub keys: Keys,
    pub pipes: Pipes,
    /// The line of each node that has sent something, if nodes have lines.
    pub lines: RefCell<BTreeMap<usize, Uplink>>,
    /// Notified when a way or a node may have begun to take bytes again.
    pub mended: Notify,
    pub payloads: Payloads,
    pub remains: Rc<Remains>,
    pub targets: Targets,
    pub shuffle: Option<Rc<Shuffle>>,
    /// The connections that nodes keep open after a membership ping.
    kept: Connections,
    calls: Rc<PendingCalls>,
    schedule: Schedule,
    rng: RefCell<ChaCha8Rng>,
    /// The task set of the network's own tasks, which continue when nodes end.
    pub tasks: Weak<LocalSet>,
}

/// The number of events after which the tasks of the nodes get a turn. It bounds the memory for messages that have
/// arrived and are not processed.
const EVENTS_AT_A_TIME: usize = 512;

/// How many messages take as much processor time as a new connection. A guess from profiles of real nodes.
pub(super) const OPENING: u32 = 4;

/// The settings of one link that differ from those of the network.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct LinkSettings {
    pub latency: Option<Latency>,
    pub loss: Option<f64>,
    pub cut: bool,
    /// What each message takes beyond the latency.
    pub lag: Duration,
}

/// A payload, and the number of hops that it took to each node.
pub(super) struct Watched {
    pub payload: String,
    pub hops: BTreeMap<usize, u32>,
}

impl Network {
    pub(super) fn new(
        recorder: Arc<Recorder>,
        conditions: Conditions,
        zones: Option<Zones>,
        rng: ChaCha8Rng,
        shuffle: Option<Shuffle>,
        tracing: Tracing,
        tasks: Weak<LocalSet>,
    ) -> Network {
        Network {
            started: Instant::now(),
            recorder,
            trace: Trace::new(tracing == Tracing::Lines),
            recording: (tracing == Tracing::Recording).then(RefCell::default),
            conditions: Cell::new(conditions),
            places: Places::new(zones),
            slots: RefCell::default(),
            links: RefCell::default(),
            sides: RefCell::default(),
            lost_calls: RefCell::default(),
            addresses: RefCell::default(),
            changed: Notify::new(),
            watched: RefCell::default(),
            keys: Keys::default(),
            pipes: Pipes::default(),
            lines: RefCell::default(),
            mended: Notify::new(),
            payloads: Payloads::default(),
            remains: Rc::default(),
            targets: Targets::default(),
            shuffle: shuffle.map(Rc::new),
            kept: Connections::default(),
            calls: Rc::default(),
            schedule: Schedule::default(),
            rng: RefCell::new(rng),
            tasks,
        }
    }

    pub(super) fn now(&self) -> Duration {
        self.started.elapsed()
    }

    pub(super) fn event(&self, event: impl Display) {
        self.trace.event(self.now(), &event);
        if let Some(recording) = &self.recording {
            recording.borrow_mut().event(self.now(), event.to_string());
        }
    }

    pub(super) fn spawn(&self, task: impl Future<Output = ()> + 'static) {
        if let Some(tasks) = self.tasks.upgrade() {
            tasks.spawn_local(task);
        }
    }

    pub(super) fn state(&self, index: usize) -> NodeState {
        self.slots.borrow().get(index).map_or(NodeState::Crashed, |slot| slot.state)
    }

    /// Makes a node spend the time of `messages` messages, if it is slow.
    pub(super) fn work(&self, index: usize, messages: u32) {
        if let Some(slot) = self.slots.borrow().get(index) {
            slot.process.work(messages);
        }
    }

    /// Starts a process, whose first code is `begin`.
    pub(super) fn start_process<T>(&self, index: usize, begin: impl FnOnce() -> T) -> (Rc<Process>, T) {
        let process = Process::new(index, self.shuffle.clone(), self.remains.clone());
        let begun = process.enter(begin);
        self.spawn(process.clone().drive());
        (process, begun)
    }

    /// Ends the process of a node.
    pub(super) fn end(&self, index: usize, state: NodeState) {
        let ended = self.slots.borrow_mut().get_mut(index).map(|slot| {
            slot.state = state;
            (slot.process.clone(), if slot.has_stopped { Ending::Exit } else { Ending::Kill })
        });
        if let Some((process, ending)) = ended {
            process.end(ending);
        }
        self.changed.notify_waiters();
        self.mended.notify_waiters();
    }

    /// Drops all nodes after a run. Their destructors can still use the network.
    pub(super) fn shut_down(&self) {
        let processes = Vec::from_iter(self.slots.borrow().iter().map(|slot| slot.process.clone()));
        for process in processes {
            process.end(Ending::Exit);
        }
        self.remains.clear();
        // breaks the reference cycle between the nodes and the network
        drop(self.slots.take());
    }

    /// Whether the node is in this life.
    fn lives(&self, index: usize, life: u32) -> bool {
        self.slots.borrow().get(index).is_some_and(|slot| slot.life == life && slot.state.lives())
    }

    /// Waits until the node is not paused.
    async fn running(&self, index: usize) {
        while self.state(index) == NodeState::Paused {
            self.changed.notified().await;
        }
    }

    /// Waits until this life of the node has ended.
    pub(super) async fn died(&self, index: usize, life: u32) {
        while self.lives(index, life) {
            self.changed.notified().await;
        }
    }

    pub(super) fn link(&self, from: usize, to: usize) -> LinkSettings {
        let links = self.links.borrow();
        if links.is_empty() { LinkSettings::default() } else { links.get(&(from, to)).copied().unwrap_or_default() }
    }

    fn latency(&self, from: usize, to: usize) -> Latency {
        self.link(from, to).latency.or_else(|| self.places.across(from, to)).unwrap_or(self.conditions.get().latency)
    }

    /// Counts the rumors of a message between two nodes, if they are in different zones.
    pub(super) fn count_crossings(&self, one: usize, other: usize, rumors: impl FnOnce() -> u64) {
        if self.places.across(one, other).is_some() {
            self.recorder.count(|counts| counts.crossings += rumors());
        }
    }

    /// Whether a message can pass now.
    pub(super) fn connected(&self, from: usize, to: usize) -> bool {
        let sides = self.sides.borrow();
        (sides.is_empty() || sides.get(from) == sides.get(to)) && !self.link(from, to).cut
    }

    /// Draws the latency of a message that leaves now, or the reason why it is lost.
    pub(super) fn depart(&self, from: usize, to: usize) -> Result<Duration, MessageFate> {
        let conditions = self.conditions.get();
        let link = self.link(from, to);
        let loss = link.loss.unwrap_or(conditions.loss);
        let mut rng = self.rng.borrow_mut();
        let lost = loss > 0.0 && rng.random::<f64>() < loss;
        let latency = self.latency(from, to).draw(&mut rng) + link.lag;
        drop(rng);
        if self.connected(from, to) {
            if lost { Err(MessageFate::Lost) } else { Ok(latency) }
        } else {
            Err(MessageFate::Cut)
        }
    }

    fn is_duplicated(&self) -> bool {
        let duplication = self.conditions.get().duplication;
        duplication > 0.0 && self.rng.borrow_mut().random::<f64>() < duplication
    }

    fn note(&self, key: Key, direction: Direction, outcome: MessageFate) {
        if self.trace.wanted()
            && let Some(CallInfo { from, to, .. }) = self.calls.info(key)
        {
            self.trace.message(self.now(), (from, to), direction, &self.calls.name(key), &outcome);
        }
        if let Some(recording) = &self.recording
            && let Some(number) = self.calls.info(key).and_then(|info| info.recorded)
        {
            recording.borrow_mut().outcome(self.now(), number, direction, &outcome);
        }
    }

    /// Counts a message that leaves if it carries the watched payload.
    fn carries(&self, from: usize, has_payload: bool) {
        if has_payload {
            self.recorder.count(|counts| counts.payloads += 1);
            self.recorder.count_sent(from, |sent| sent.payloads += 1);
        }
    }

    /// Whether the watched payload is in one of these values.
    fn holds<'a>(&self, mut values: impl Iterator<Item = &'a Value>) -> bool {
        let watched = self.watched.borrow();
        watched.as_ref().is_some_and(|watched| values.any(|value| contains(value, &watched.payload)))
    }

    /// Records that the payload has arrived at `to`.
    fn hop(&self, from: usize, to: usize) {
        if let Some(watched) = self.watched.borrow_mut().as_mut() {
            let hop = watched.hops.get(&from).map_or(1, |hop| hop + 1);
            watched.hops.entry(to).or_insert(hop);
        }
    }
}

/// The transport of one node.
pub(super) struct NodeTransport {
    pub network: Rc<Network>,
    pub index: usize,
    pub life: u32,
    /// The clock of the node, which measures the deadlines of its calls.
    pub clock: Clock,
    pub limits: Limits,
    /// The links of the node, if the network has a bandwidth.
    pub links: Option<Links<NodeTransport>>,
}

impl Transport for NodeTransport {
    fn call(&self, to: &NodeAddr, call: Call) -> LocalBoxFuture<'static, Reply> {
        self.request(to, Outbound::Call(Box::new(call))).map(answer_of_call).boxed_local()
    }

    fn ask(&self, to: &NodeAddr, request: Outgoing, time_left: Duration) -> LocalBoxFuture<'static, peer::Reply> {
        self.request(to, Outbound::Request(request, time_left))
    }

    fn send(&self, to: &NodeAddr, typed: Typed, mut replier: Replier) {
        match &self.links {
            Some(links) => {
                self.note_typed(to, &typed, &mut replier);
                links.send(to, typed, replier);
            }
            None => {
                let (transport, to) = (self.without_links(), to.clone());
                typed.send_unlinked(replier, move |call| transport.call(&to, call));
            }
        }
    }

    fn note_unnamed(&self, service: &str, address_type: &'static str) {
        if let Some(recording) = &self.network.recording {
            recording.borrow_mut().labels.add(service, address_type);
        }
    }

    fn stalled_for(&self, to: &NodeAddr) -> Option<Duration> {
        self.links.as_ref()?.stalled_for(to)
    }

    fn is_congested(&self, to: &NodeAddr, lane: Lane) -> bool {
        self.links.as_ref().is_some_and(|links| links.is_congested(to, lane))
    }

    fn is_linked(&self, to: &NodeAddr) -> bool {
        self.links.as_ref().is_some_and(|links| links.has(to))
    }
}

impl NodeTransport {
    /// Returns the links of a node that makes its plain requests with this.
    pub(super) fn into_links(self) -> Links<NodeTransport> {
        let id = (self.index as u64) << 32 | u64::from(self.life);
        let longest = self.limits.for_transfers().bytes;
        Links::new(self, longest, id, (KEPT_LINKS, Duration::MAX))
    }

    /// Returns a transport of the same node that makes only plain requests.
    fn without_links(&self) -> NodeTransport {
        NodeTransport { network: self.network.clone(), limits: self.limits.clone(), links: None, ..*self }
    }

    /// Runs `act`, whose tasks then belong to the node.
    pub(super) fn within_process<T>(&self, act: impl FnOnce() -> T) -> T {
        let slots = self.network.slots.borrow();
        let process = slots.get(self.index).filter(|slot| slot.life == self.life).map(|slot| slot.process.clone());
        drop(slots);
        match process {
            Some(process) => process.enter(act),
            None => act(),
        }
    }

    /// Whether this life of the node lasts.
    pub(super) fn lives(&self) -> bool {
        self.network.lives(self.index, self.life)
    }

    /// Notes that the node keeps its link to a peer open, so that the peer notices its end.
    pub(super) fn note_kept(&self, to: &NodeAddr) {
        if let Some(to) = index(to) {
            self.network.kept.keep(self.index, to);
        }
    }

    pub(super) fn request(&self, to: &NodeAddr, outbound: Outbound) -> LocalBoxFuture<'static, peer::Reply> {
        let network = self.network.clone();
        let from = self.index;
        let life = self.life;
        let to = index(to).unwrap_or(usize::MAX);
        let deadline = Instant::now() + self.clock.to_real(outbound.time_left().min(MAX_DEADLINE));
        if network.state(from) != NodeState::Paused {
            return network.send(from, life, to, outbound, deadline);
        }
        // the call of a paused node leaves when the node resumes
        let held = async move {
            match timeout_at(deadline, network.running(from)).await {
                Ok(()) => network.send(from, life, to, outbound, deadline).await,
                Err(_) => Err(network.late(to)),
            }
        };
        held.boxed_local()
    }
}

impl Network {
    pub(super) fn late(&self, to: usize) -> CallError {
        CallError::new(ErrorKind::DeadlineExceeded, format!("{} did not answer in time", self.shown(to)))
    }

    fn shown(&self, index: usize) -> String {
        match self.addresses.borrow().get(index) {
            Some(chosen) => chosen.to_string(),
            None if index == usize::MAX => "an address outside the network".to_owned(),
            None => address(index).to_string(),
        }
    }

    /// Sends a call.
    fn send(
        self: Rc<Self>,
        from: usize,
        life: u32,
        to: usize,
        outbound: Outbound,
        deadline: Instant,
    ) -> LocalBoxFuture<'static, peer::Reply> {
        if !self.lives(from, life) {
            let stopped = Err(CallError::new(ErrorKind::Stopping, "the node has stopped"));
            return std::future::ready(stopped).boxed_local();
        }
        if outbound.keeps_connection() && self.connected(from, to) {
            self.kept.keep(from, to);
        }
        self.count_crossings(from, to, || outbound.rumors());
        let name = self.trace.wanted().then(|| outbound.name().into());
        let is_comparison = outbound.is_comparison();
        let has_payload = self.holds(outbound.payloads());
        self.recorder.count(|counts| {
            counts.requests += 1;
            counts.comparisons += u64::from(is_comparison);
        });
        self.recorder.count_sent(from, |sent| sent.requests += u64::from(!is_comparison));
        let recorded = self
            .recording
            .as_ref()
            .map(|recording| recording.borrow_mut().sent(self.now(), from, to, contents::of(&outbound)));
        let secret = self.keys.signing(from);
        let info = CallInfo { from, to, is_comparison, has_payload, secret, recorded };
        let (key, waiting) = self.calls.open(info, name, outbound);
        // The deadline is scheduled first, so that it comes first among the events of the same moment.
        self.schedule.add(deadline, EventKind::Expires, from, key);
        self.send_message(EventKind::Arrives, key);
        waiting.boxed_local()
    }

    /// Sends one message of a call: it arrives after its latency, or is lost.
    fn send_message(&self, kind: EventKind, key: Key) {
        let Some(info) = self.calls.info(key) else { return };
        let (direction, from, to) = endpoints(kind, info);
        self.recorder.count(|counts| counts.frames += 1);
        self.carries(from, info.has_payload);
        match self.depart(from, to) {
            Ok(latency) => self.schedule.add(Instant::now() + latency, kind, to, key),
            Err(outcome) => self.lose(key, direction, outcome),
        }
    }

    /// Loses a message. The caller learns nothing of it before its deadline.
    fn lose(&self, key: Key, direction: Direction, outcome: MessageFate) {
        self.recorder.count(|counts| counts.lost += 1);
        self.note(key, direction, outcome);
        self.calls.end(key);
    }

    /// Works through the schedule as long as the network exists.
    pub(super) async fn run(self: Rc<Self>) {
        let mut done = 0;
        loop {
            while let Some(event) = self.schedule.take_due(self.shuffle.as_deref()) {
                self.clone().handle(event);
                done += 1;
                if done % EVENTS_AT_A_TIME == 0 {
                    tokio::task::yield_now().await;
                }
            }
            self.schedule.wait().await;
        }
    }

    fn handle(self: Rc<Self>, NetworkEvent { kind, key, node }: NetworkEvent) {
        if let EventKind::Closes { by } = kind {
            return self.connection_closed(node as usize, by as usize);
        }
        // the call is over
        let Some(info) = self.calls.info(key) else { return };
        let (direction, from, to) = endpoints(kind, info);
        match kind {
            EventKind::Expires => {
                if self.calls.awaited(key) {
                    self.calls.settle(key, Box::new(Err(self.late(to))));
                }
            }
            _ if !self.connected(from, to) => self.lose(key, direction, MessageFate::Cut),
            // a paused node reads the answer when it resumes
            EventKind::Returns => self.deliver(key, info),
            EventKind::Arrives => self.arrive(key, info),
            // handled above
            EventKind::Closes { .. } => {}
        }
    }
}

/// The direction of the message of an event, its sender and its receiver.
fn endpoints(kind: EventKind, info: CallInfo) -> (Direction, usize, usize) {
    match kind {
        EventKind::Arrives | EventKind::Expires | EventKind::Closes { .. } => (Direction::Request, info.from, info.to),
        EventKind::Returns => (Direction::Answer, info.to, info.from),
    }
}

impl Network {
    /// A call arrives at its node, which may be paused. It then waits in a socket of that process, which no later process reads.
    fn arrive(self: Rc<Self>, key: Key, info: CallInfo) {
        if self.state(info.to) != NodeState::Paused {
            return self.enter(key, info);
        }
        let life = self.slots.borrow()[info.to].life;
        tokio::task::spawn_local(async move {
            self.running(info.to).await;
            let has_restarted = self.slots.borrow().get(info.to).is_some_and(|slot| slot.life != life);
            if has_restarted {
                self.break_off(key, info.to);
            } else {
                self.enter(key, info);
            }
        });
    }

    /// A node that is not paused receives a call.
    fn enter(self: Rc<Self>, key: Key, info: CallInfo) {
        let Some(outbound) = self.calls.enter(key) else { return };
        if self.state(info.to) == NodeState::Vanished {
            return self.lose(key, Direction::Request, MessageFate::Unheard);
        }
        if let Outbound::Call(call) = &outbound
            && self.lost_calls.borrow().iter().any(|(to, method)| *to == info.to && call.method == method.as_str())
        {
            return self.lose(key, Direction::Request, MessageFate::Lost);
        }
        let there = match self.slots.borrow().get(info.to) {
            Some(NodeSlot { node, state: NodeState::Up, life, process, server, .. }) => {
                let server = self.conditions.get().is_realistic.then(|| (process.clone(), server.clone()));
                Some((node.clone(), *life, server))
            }
            _ => None,
        };
        let Some((node, life, server)) = there else {
            self.note(key, Direction::Request, MessageFate::Refused);
            let nobody = format!("nobody listens at {}", self.shown(info.to));
            return self.reply(key, Err(CallError::refused(nobody)));
        };
        self.note(key, Direction::Request, MessageFate::Arrived);
        // a realistic node makes a plain request over a connection of its own
        self.work(info.to, if server.is_some() { OPENING } else { 1 });
        if !self.keys.accepts(info.to, info.secret) {
            let why = format!("{} does not have the key of the request", self.shown(info.to));
            return self.reply(key, Err(CallError::new(ErrorKind::Unauthorized, why)));
        }
        if info.has_payload {
            self.hop(info.from, info.to);
        }
        let recorder = self.recorder.clone();
        let perform = async move |outbound: Outbound| match server {
            None => outbound.performed(&node).await,
            Some((process, server)) => {
                match OptionFuture::from(process.spawn(outbound.served(server, node, recorder))).await {
                    Some(Ok(reply)) => reply,
                    // the node has ended
                    _ => std::future::pending().await,
                }
            }
        };
        if self.is_duplicated() {
            self.note(key, Direction::Request, MessageFate::Again);
            // nobody waits for the second answer
            tokio::task::spawn_local(perform.clone()(outbound.clone()));
        }
        let network = self.clone();
        let to = info.to;
        // not a task of the node, which may be paused
        self.spawn(async move {
            let performed = async {
                let reply = perform(outbound).await;
                network.running(to).await;
                reply
            };
            tokio::select! {
                biased;
                () = network.died(to, life) => network.break_off(key, to),
                reply = performed => network.reply(key, reply),
            }
        });
    }

    /// The answer leaves the node.
    fn reply(&self, key: Key, reply: peer::Reply) {
        let Some(info) = self.calls.info(key) else { return };
        self.count_crossings(info.to, info.from, || reply.as_ref().map_or(0, rumors_in));
        let has_payload = self.holds(reply.iter().flat_map(answer_payloads));
        if info.is_comparison && reply.as_ref().is_ok_and(|answer| !is_same(answer)) {
            self.recorder.count(|counts| counts.differences += 1);
            self.recorder.count_sent(info.from, |sent| sent.requests += 1);
        }
        if let (Some(recording), Some(number)) = (&self.recording, info.recorded) {
            recording.borrow_mut().answered(number, |gid| contents::of_reply(&reply, gid, info.to));
        }
        self.calls.answer(key, reply, has_payload);
        self.send_message(EventKind::Returns, key);
    }

    /// The answer arrives at the caller.
    fn deliver(&self, key: Key, info: CallInfo) {
        let Some(reply) = self.calls.arrived(key) else { return };
        if info.has_payload {
            self.hop(info.to, info.from);
        }
        self.work(info.from, 1);
        let outcome = if self.calls.awaited(key) {
            MessageFate::Answered((*reply).as_ref().err().map(|error| error.kind.clone()))
        } else {
            MessageFate::TimedOut
        };
        self.note(key, Direction::Answer, outcome);
        self.calls.settle(key, reply);
        self.calls.end(key);
    }
}

impl Network {
    /// Ends a call whose node has ended.
    fn break_off(&self, key: Key, to: usize) {
        if self.state(to) == NodeState::Vanished {
            return self.lose(key, Direction::Request, MessageFate::Unheard);
        }
        self.note(key, Direction::Request, MessageFate::Died);
        let why = format!("{} broke off", self.shown(to));
        self.reply(key, Err(CallError::new(ErrorKind::Interrupted, why)));
    }
}

impl Network {
    /// The nodes to which `victim` has an open connection: those that it sent a membership ping with `kept` in the last
    /// ten seconds. They are in ascending order.
    pub(super) fn closed_connections(&self, victim: usize) -> Vec<usize> {
        self.kept.open_from(victim)
    }

    /// Closes the connections of a process that has ended, and notifies each peer one latency later. The notification
    /// is never lost, because the operating system repeats it, but it does not pass a partition.
    pub(super) fn close_connections(&self, victim: usize) {
        let peers = self.closed_connections(victim);
        self.kept.remove(victim);
        for peer in peers {
            let latency = self.latency(victim, peer);
            let latency = latency.draw(&mut self.rng.borrow_mut());
            // a simulation has fewer nodes than `u32::MAX`
            let by = u32::try_from(victim).unwrap_or(u32::MAX);
            self.schedule.add(Instant::now() + latency, EventKind::Closes { by }, peer, Key::default());
        }
    }

    /// Removes the connections of a node whose host is gone. Nobody is notified.
    pub(super) fn drop_connections(&self, victim: usize) {
        self.kept.remove(victim);
    }

    /// The connection that `by` had opened to the node `at` closes.
    fn connection_closed(&self, at: usize, by: usize) {
        if !self.state(at).lives() || !self.connected(by, at) {
            return;
        }
        self.event(format_args!("closed {by}>{at}"));
        let node = match self.slots.borrow().get(at) {
            Some(NodeSlot { node, state: NodeState::Up, .. }) => node.clone(),
            // a paused process would read of it when it resumes, and then it probes anyway
            _ => return,
        };
        node.connection_closed(address(by));
    }
}
