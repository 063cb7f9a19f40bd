//! The handle with which a test controls the network and its nodes.

pub(super) mod booting;
mod faults;
mod operating;
mod rotating;
mod spawning;
mod threads;
mod waiting;

use std::{
    any::Any,
    cell::{Cell, Ref, RefCell},
    collections::{BTreeMap, BTreeSet},
    fmt,
    rc::Rc,
    sync::Arc,
    time::Duration,
};

use chinwag_actors::{
    environment::GroupServices,
    handle::NodeHandle,
    node::blueprint::{Blueprint, Describe},
    service::AnyService,
    settings::Settings,
    transport::Transport,
};
use chinwag_protocol::{
    assumptions::Record,
    bounds::{Bounded, Bounds},
    call::{CallError, ErrorKind, GroupReply, IntoArguments, Remote},
    group::{Group, GroupConfig, Sharing},
    identity::{Gid, NodeAddr},
    overlay::Neighbours,
    roster::MemberTable,
    wire::Limits,
};
use futures_util::{FutureExt as _, future::LocalBoxFuture};
use tokio::time::{sleep, timeout};

use super::{
    checks::timeline::{Fault, Losses, Timeline},
    disk::{Contents, DiskWrites},
    edits::chronicle::{Chronicle, Occurrence},
    machine::{
        process::Process,
        remains::IDLE_TIME,
        runtime,
        slot::{NodeSlot, NodeState},
    },
    network::{Network, NodeTransport, Watched, address::address, transport::RealisticTransport},
    records::{
        assumptions::Assumptions,
        recorder::{Counts, Delivery, Reach, Recorder},
        recording::Recording,
    },
    skew::Skew,
    testing::activities::Activities,
};

/// The longest pause between two questions whether a node is ready.
const LONGEST_PAUSE: Duration = Duration::from_millis(200);

/// How long tests and actions wait by default for what an application does at the start of a node. A guess.
const START_TIME: Duration = Duration::from_secs(10);

/// What an application does when one of its nodes has started.
type OnStart = Rc<dyn Fn(Net, usize) -> LocalBoxFuture<'static, ()>>;

/// Returns how an application describes one of its nodes.
type Build = Rc<dyn Fn(Net, usize) -> Result<Blueprint, String>>;

/// What an application puts on each node, and what its test allows.
#[derive(Clone)]
pub(super) struct Setup {
    pub build: Option<Build>,
    pub services: Vec<AnyService>,
    pub distributed: Vec<AnyService>,
    pub on_start: Vec<OnStart>,
    pub start_time: Duration,
    /// `None` stands for the default, which differs between a simulation and a swarm.
    pub time_limit: Option<Duration>,
    pub expected_panics: Vec<String>,
}

impl Default for Setup {
    fn default() -> Setup {
        Setup {
            build: None,
            services: Default::default(),
            distributed: Default::default(),
            on_start: Default::default(),
            start_time: START_TIME,
            time_limit: None,
            expected_panics: Default::default(),
        }
    }
}

impl Setup {
    pub(super) fn build<B: Describe>(&mut self, build: impl Fn(Net, usize) -> B + 'static) {
        self.build = Some(Rc::new(move |net, node| build(net, node).describe()));
    }

    pub(super) fn on_start<F: Future<Output = ()> + 'static>(&mut self, start: impl Fn(Net, usize) -> F + 'static) {
        self.on_start.push(Rc::new(move |net, node| start(net, node).boxed_local()));
    }
}

/// The limits that a scenario puts in place of those of its nodes.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Overrides {
    pub retained_rumors: Option<usize>,
    pub max_members: Option<u32>,
    /// The most members that a node calls itself, and the most relays.
    pub tree_width: Option<usize>,
    pub bounds: Bounds,
}

/// The messages that a node has refused to gossip, because it was still joining.
#[derive(Default)]
pub(crate) struct RefusedTells(pub RefCell<BTreeSet<String>>);

/// The messages whose `gossip.send` has run out of time.
#[derive(Default)]
pub(crate) struct TimedOutTells(pub RefCell<BTreeSet<String>>);

impl Overrides {
    pub(super) fn apply(self, settings: &mut Settings) {
        if let Some(width) = self.tree_width {
            settings.most_direct = width;
            settings.tree_width = width;
        }
        if self.bounds != Bounds::default() {
            settings.bounds = self.bounds;
        }
        if let Some(gone) = self.bounds.get(Bounded::GoneMembers) {
            settings.membership.detection.remembered = gone.into();
        }
        if let Some(seconds) = self.bounds.get(Bounded::GoneSeconds) {
            settings.membership.detection.forget_after = Duration::from_secs(seconds.into());
        }
        if let Some(seconds) = self.bounds.get(Bounded::RetainedSeconds) {
            settings.retained_age = Duration::from_secs(seconds.into());
        }
        settings.retained_rumors = self.retained_rumors.unwrap_or(settings.retained_rumors);
        settings.membership.detection.members = self.max_members.unwrap_or(settings.membership.detection.members);
    }
}

/// A running simulation. A clone is cheap and controls the same simulation. It lives on the simulation's thread.
///
/// Nodes are numbered from 0.
///
/// # Panics
/// Every method that takes a node's number panics if there is no such node.
///
/// ```
/// use std::time::Duration;
/// use chinwag_simulation::Simulation;
///
/// Simulation::new(3).nodes(6).run(|net| async move {
///     net.tell(0, "it rains");
///     assert!(net.until_all_heard("it rains", Duration::from_secs(10)).await);
///     assert_eq!(net.heard(5)[0].message.as_ref(), "it rains");
///     assert!(net.counts().requests >= 5);
/// })?;
/// # Ok::<(), chinwag_simulation::SimulationError>(())
/// ```
#[derive(Clone)]
pub struct Net(pub(super) Rc<Inner>);

pub(super) struct Inner {
    pub network: Rc<Network>,
    pub recorder: Arc<Recorder>,
    pub neighbours: Neighbours,
    pub group: Arc<GroupConfig>,
    pub views: StartViews,
    /// Whether nodes that know each other have heard from each other at the start.
    pub acquainted: bool,
    pub has_handlers: bool,
    /// Whether those and the swarm's other plain actors run on pretended threads.
    pub has_threads: bool,
    pub has_edits: bool,
    /// The groups whose views the checks follow over time.
    pub observed: Vec<Gid>,
    /// What the views share after they change.
    pub sharing: Sharing,
    /// The records of members, to which all nodes point.
    pub members: MemberTable,
    /// The zones of nodes that take no part in membership.
    pub zones: Option<Arc<chinwag_protocol::zone::Zones>>,
    pub settings: Settings,
    pub overrides: Overrides,
    pub setup: Setup,
    pub activities: Rc<Activities>,
    /// The services of every group. All nodes share one definition.
    pub group_services: GroupServices,
    /// The service `record` of all nodes in their first life.
    pub record: AnyService,
    /// The clocks that are wrong, by node.
    pub clocks: RefCell<BTreeMap<usize, Skew>>,
    /// The disks of the nodes that keep their state.
    pub disks: RefCell<BTreeMap<usize, Contents>>,
    /// How many nodes, from node 0 on, join through the seeds of the timeline.
    pub seeded: usize,
    /// How many addresses without a node are in a list with the seeds.
    pub absent_seeds: u16,
    /// The nodes that have yet to arrive, or have departed. Nothing restarts them.
    pub missing: RefCell<BTreeSet<usize>>,
    pub timeline: RefCell<Timeline>,
    /// What the application keeps during this run, one value of each type.
    pub states: RefCell<Vec<Rc<dyn Any>>>,
    /// The node whose builder runs, and its life.
    pub building: Cell<Option<(usize, u32)>>,
    pub seed: u64,
}

/// The nodes that each node knows.
pub(super) enum StartViews {
    /// All nodes know the same set.
    Shared(Arc<Group>),
    /// The set of each node, itself included.
    Own(Vec<Arc<Group>>),
}

impl fmt::Debug for Net {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Net of {} nodes at {:?}", self.len(), self.now())
    }
}

impl Net {
    pub(super) fn start(inner: Inner) -> Net {
        let net = Net(Rc::new(inner));
        runtime::spawn(net.0.network.clone().run());
        for index in 0..net.len() {
            let slot = net.boot(index, 0, &[], &[]);
            net.0.network.slots.borrow_mut().push(slot);
            if net.is_missing(index) {
                net.0.network.end(index, NodeState::Crashed);
            } else {
                net.attend(index);
            }
        }
        net
    }

    /// Reads which records of a node have overflowed, if it runs.
    pub(crate) fn read_overflows(&self, node: usize) {
        if !self.lives(node) {
            return;
        }
        let mut records = Vec::new();
        self.node(node).visit_load(&mut |name, _| {
            records.extend(Record::ALL.into_iter().find(|record| record.load_entry() == name));
        });
        self.state::<Assumptions>().note_look(self.now(), (node, self.life(node)), records);
    }

    /// Does that for all nodes, unless it was just done.
    pub(crate) fn read_overflows_at_times(&self) {
        if self.state::<Assumptions>().begins_look(self.now()) {
            for node in 0..self.len() {
                self.read_overflows(node);
            }
        }
    }

    fn end(&self, index: usize, state: NodeState) {
        let (life, has_stopped) = self.slot(index, |slot| (slot.life, slot.has_stopped));
        self.read_overflows(index);
        self.0.timeline.borrow_mut().end(self.now(), (index, life), !has_stopped);
        if index >= self.0.seeded || self.is_missing(index) {
            self.0.timeline.borrow_mut().retire(self.now(), index, !has_stopped);
        }
        self.chronicle(Occurrence::End { node: index, is_clean: has_stopped });
        if self.lives(index) && (self.0.seeded > 0 || self.0.has_handlers || self.has_disk(index)) {
            let had_disk = self.has_disk(index);
            let losses = Losses { was_killed: !has_stopped, had_disk, ..Losses::of(&self.node(index), self.now()) };
            self.0.timeline.borrow_mut().losses.insert((index, life), losses);
        }
        self.0.network.end(index, state);
    }

    pub(crate) fn chronicle(&self, occurrence: Occurrence) {
        self.state::<Chronicle>().add(self.now(), occurrence);
    }

    /// Runs a task that pauses and ends with a node.
    pub(crate) fn spawn_on<T: 'static>(
        &self,
        index: usize,
        task: impl Future<Output = T> + 'static,
    ) -> Option<tokio::task::JoinHandle<T>> {
        self.process(index).spawn(task)
    }

    pub(crate) fn process(&self, index: usize) -> Rc<Process> {
        self.slot(index, |slot| slot.process.clone())
    }

    pub(crate) fn is_missing(&self, index: usize) -> bool {
        self.0.missing.borrow().contains(&index)
    }

    /// Iterates over the nodes that have arrived, and have not departed. Healing does not start a newcomer that has ended.
    pub(crate) fn present(&self) -> impl Iterator<Item = usize> {
        (0..self.len()).filter(|index| !self.is_missing(*index) && (*index < self.0.seeded || self.lives(*index)))
    }

    pub(crate) fn timeline(&self) -> Ref<'_, Timeline> {
        self.0.timeline.borrow()
    }

    /// Notes whether a fault lasts from now on.
    fn note(&self, fault: Fault, lasts: bool) {
        self.chronicle(Occurrence::Fault { fault, lasts });
        self.0.timeline.borrow_mut().set(self.now(), fault, lasts);
    }

    fn note_clock(&self, index: usize) {
        let skew = self.skew(index);
        self.note(Fault::Clock(index), !skew.is_right());
    }

    fn begin_fault(&self, fault: Fault) {
        let lasts = true;
        self.note(fault, lasts);
    }

    fn end_fault(&self, fault: Fault) {
        let lasts = false;
        self.note(fault, lasts);
    }

    fn node_transport(&self, index: usize, life: u32, limits: &Limits) -> Rc<dyn Transport> {
        let network = &self.0.network;
        let clock = self.skew(index).clock();
        let transport =
            |links| NodeTransport { network: network.clone(), index, life, clock, limits: limits.clone(), links };
        let conditions = self.0.network.conditions.get();
        if conditions.is_realistic {
            return Rc::new(RealisticTransport::new(transport(None)));
        }
        Rc::new(transport(conditions.bandwidth.map(|_| transport(None).into_links())))
    }

    /// Returns by how many milliseconds the clock of a node's present life was set ahead.
    pub(crate) fn clock_offset(&self, index: usize) -> i64 {
        self.slot(index, |slot| slot.clock.offset())
    }

    pub(crate) fn skew(&self, index: usize) -> Skew {
        self.0.clocks.borrow().get(&index).copied().unwrap_or_else(|| Skew::none(index))
    }

    #[allow(clippy::panic)] // a history that names a node that is not there is a wrong test
    fn slot<T>(&self, index: usize, at: impl FnOnce(&mut NodeSlot) -> T) -> T {
        let mut slots = self.0.network.slots.borrow_mut();
        let count = self.len();
        match slots.get_mut(index) {
            Some(slot) => at(slot),
            None if index < count => panic!("node {index} is still being built; use its handle in `on_node_start`"),
            None => panic!("there is no node {index}: they are numbered from 0 to {}", count - 1),
        }
    }

    /// The number of nodes, up or not.
    pub fn len(&self) -> usize {
        self.0.neighbours.len()
    }

    /// Always false, because a simulation has at least one node.
    pub fn is_empty(&self) -> bool {
        self.len() == 0
    }

    /// The handle of the present life of a node. Once that has ended, the handle refuses calls with `Stopping`.
    ///
    /// A call on this handle does not use the network. On a paused node, it waits until the node resumes.
    pub fn node(&self, index: usize) -> NodeHandle {
        self.slot(index, |slot| slot.node.clone())
    }

    /// The address of a node.
    pub fn addr(&self, index: usize) -> NodeAddr {
        // a node that is being built has its address already
        if index < self.len() { address(index) } else { self.slot(index, |_| address(index)) }
    }

    /// The transport of a node, for calls that its actors do not make.
    pub fn transport(&self, index: usize) -> Rc<dyn Transport> {
        self.node_transport(index, self.life(index), &self.slot(index, |slot| slot.server.limits.clone()))
    }

    /// The name of the group that all nodes are in.
    pub fn group(&self) -> &str {
        self.0.group.gid.as_str()
    }

    /// Which nodes know each other at the start.
    pub fn neighbours(&self) -> &Neighbours {
        &self.0.neighbours
    }

    /// Makes a node gossip a message to the service `record` of all nodes, without waiting for their answers.
    pub fn tell(&self, from: usize, message: &str) {
        self.spread(from, message.to_owned(), Remote::new("record", "hear"));
    }

    /// Makes the node `from` gossip a message to the method `remote` of all nodes, without waiting for their answers.
    pub(super) fn spread(&self, from: usize, message: String, remote: Remote) {
        let node = self.node(from);
        let gid = self.group().to_owned();
        self.0.network.event(format_args!("tell {from}"));
        let refused = self.state::<RefusedTells>();
        let timed_out = self.state::<TimedOutTells>();
        self.0.network.spawn(async move {
            let was_ready = node.phase() == chinwag_protocol::lifecycle::Phase::Ready;
            let told = node.group(&gid).gossip().send((message.clone(),), &remote).await;
            if let Err(why) = told {
                if !was_ready && why.kind == ErrorKind::Busy {
                    refused.0.borrow_mut().insert(message);
                } else if matches!(why.kind, ErrorKind::Busy | ErrorKind::DeadlineExceeded) {
                    timed_out.0.borrow_mut().insert(message);
                }
                log::debug!(target: "chinwag::simulation", "{node:?} could not send the message: {why}");
            }
        });
    }

    /// Makes a node gossip a call to all nodes, and waits for the answers of its first peers.
    ///
    /// # Errors
    /// As [`gossip.send`](chinwag_actors::handle::GroupGossip::send).
    ///
    /// ```
    /// use chinwag_protocol::call::Remote;
    /// use chinwag_simulation::Simulation;
    ///
    /// let told = Simulation::new(3).nodes(6).run(|net| async move {
    ///     net.gossip(0, ("it rains",), &Remote::new("record", "hear")).await.map(|told| told.errors.len())
    /// })?;
    /// assert_eq!(told, Ok(0));
    /// # Ok::<(), chinwag_simulation::SimulationError>(())
    /// ```
    pub async fn gossip(
        &self,
        from: usize,
        arguments: impl IntoArguments,
        remote: &Remote,
    ) -> Result<GroupReply, CallError> {
        self.node(from).group(self.group()).gossip().send(arguments, remote).await
    }

    /// The calls of `record.hear` on a node, in order, in all of its lives.
    pub fn heard(&self, index: usize) -> Vec<Delivery> {
        self.0.recorder.heard(index)
    }

    /// The nodes that a message to `record.hear` has reached.
    ///
    /// ```
    /// use std::time::Duration;
    /// use chinwag_simulation::Simulation;
    ///
    /// let reach = Simulation::new(3).nodes(4).run(|net| async move {
    ///     net.partition([[0, 1]]);
    ///     net.tell(0, "it rains");
    ///     net.advance(Duration::from_secs(1)).await;
    ///     net.reach("it rains")
    /// })?;
    /// assert_eq!((reach.nodes, reach.complete), (2, None));
    /// # Ok::<(), chinwag_simulation::SimulationError>(())
    /// ```
    pub fn reach(&self, message: &str) -> Reach {
        self.0.recorder.reach(message)
    }

    /// Whether every node has heard a message.
    pub fn all_heard(&self, message: &str) -> bool {
        self.0.recorder.is_complete(message)
    }

    /// Lets virtual time pass until every node has heard a message, at most `most`. Returns whether they have.
    pub async fn until_all_heard(&self, message: &str, most: Duration) -> bool {
        let completed = async {
            loop {
                let next = self.0.recorder.completed.notified();
                if self.all_heard(message) {
                    break;
                }
                next.await;
            }
        };
        timeout(most, completed).await.is_ok()
    }

    /// The number of messages so far.
    pub fn counts(&self) -> Counts {
        self.0.recorder.counts()
    }

    /// Returns what a node has written to its disk.
    pub fn disk_writes(&self, index: usize) -> DiskWrites {
        self.0.disks.borrow().get(&index).map(|disk| disk.written()).unwrap_or_default()
    }

    /// Counts the messages that carry this payload from now on, and the hops that it takes from the node `from`.
    pub fn watch(&self, payload: &str, from: usize) {
        let watched = Watched { payload: payload.to_owned(), hops: [(from, 0)].into() };
        *self.0.network.watched.borrow_mut() = Some(watched);
    }

    /// The largest number of hops that the watched payload took to a node: the last delivery hop.
    pub fn last_hop(&self) -> u32 {
        let watched = self.0.network.watched.borrow();
        watched.as_ref().and_then(|watched| watched.hops.values().max().copied()).unwrap_or(0)
    }

    /// The virtual time since the start.
    pub fn now(&self) -> Duration {
        self.0.network.now()
    }

    /// Lets virtual time pass, in whole milliseconds.
    pub async fn advance(&self, time: Duration) {
        // a wait in steps never looks like one for a killed process
        let step = IDLE_TIME / 2;
        let mut left = time;
        while left > step {
            sleep(step).await;
            left -= step;
        }
        sleep(left).await;
    }

    /// Lets virtual time pass until a condition holds, at most `most`. It checks the condition each millisecond, and
    /// returns whether it held.
    ///
    /// ```
    /// use std::time::Duration;
    /// use chinwag_simulation::Simulation;
    ///
    /// Simulation::new(3).run(|net| async move {
    ///     net.tell(0, "it rains");
    ///     assert!(net.until(Duration::from_secs(5), |net| !net.heard(1).is_empty()).await);
    /// })?;
    /// # Ok::<(), chinwag_simulation::SimulationError>(())
    /// ```
    pub async fn until(&self, most: Duration, holds: impl Fn(&Net) -> bool) -> bool {
        let last = self.now() + most;
        loop {
            if holds(self) {
                return true;
            }
            if self.now() >= last {
                return false;
            }
            sleep(Duration::from_millis(1)).await;
        }
    }

    /// Lets virtual time pass until the present process of a node is [ready](chinwag_actors::handle::Health::is_ready), at most
    /// `most`. Returns whether it is.
    pub async fn until_ready(&self, index: usize, most: Duration) -> bool {
        let (node, life, entered) = self.slot(index, |slot| (slot.node.clone(), slot.life, slot.entered.clone()));
        let ready = async {
            let mut pause = Duration::from_millis(5);
            while self.life(index) == life && self.lives(index) {
                if node.health().await.is_ready() {
                    self.0.timeline.borrow_mut().ready(self.now(), (index, life));
                    entered.set(entered.get().or((index < self.0.seeded).then(|| self.now())));
                    return true;
                }
                sleep(pause).await;
                pause = (2 * pause).min(LONGEST_PAUSE);
            }
            false
        };
        timeout(most, ready).await.unwrap_or(false)
    }

    /// Lets virtual time pass until the nodes with seeds are ready and have each other in their group, at most `most`.
    pub(crate) async fn until_formed(&self, most: Duration) {
        let formed = async {
            for index in 0..self.0.seeded {
                self.until_ready(index, most).await;
                let group = self.node(index).group(self.group());
                while group
                    .members()
                    .await
                    .is_ok_and(|members| members.len() + self.0.missing.borrow().len() < self.0.seeded)
                {
                    sleep(LONGEST_PAUSE).await;
                }
            }
        };
        if timeout(most, formed).await.is_ok() {
            self.0.timeline.borrow_mut().note_formed(self.now());
        }
    }

    /// Returns the value of this type that belongs to this run, and begins as the default. It outlives the nodes, so the nodes, actions
    /// and checks of an application can write down what has happened. Each run of a [`Swarm`](crate::Swarm) has values of its own.
    ///
    /// ```
    /// use std::cell::Cell;
    /// use chinwag_simulation::Simulation;
    ///
    /// #[derive(Default)]
    /// struct Starts(Cell<u32>);
    ///
    /// let cluster = Simulation::realistic(1).nodes(3).on_node_start(async |net, _| {
    ///     net.state::<Starts>().0.update(|starts| starts + 1);
    /// });
    /// assert_eq!(cluster.run(async |net| net.state::<Starts>().0.get())?, 3);
    /// # Ok::<(), chinwag_simulation::SimulationError>(())
    /// ```
    pub fn state<T: Default + 'static>(&self) -> Rc<T> {
        let found = self.0.states.borrow().iter().find_map(|state| state.clone().downcast().ok());
        found.unwrap_or_else(|| {
            let state = Rc::new(T::default());
            self.0.states.borrow_mut().push(state.clone());
            state
        })
    }

    /// The nodes to which a node has an open connection, which are notified when it crashes: those that it sent a
    /// membership `ping` with `"kept": true` in its argument in the last ten seconds.
    pub fn closed_connections(&self, victim: usize) -> Vec<usize> {
        self.slot(victim, |_| ());
        self.0.network.closed_connections(victim)
    }

    /// Whether a node is up and not paused.
    pub fn is_up(&self, index: usize) -> bool {
        self.slot(index, |slot| slot.state == NodeState::Up)
    }

    /// Whether a node has a process, running or paused.
    pub fn lives(&self, index: usize) -> bool {
        self.slot(index, |slot| slot.state.lives())
    }

    /// The incarnation of a node's present or last life, as the node states it to others.
    pub fn incarnation(&self, index: usize) -> u64 {
        self.slot(index, |slot| slot.incarnation)
    }

    /// When a node entered the gossip of its group, or `None` if it has not yet. It hears every message that is sent later. A
    /// node in its first life is in the group from the start, and a node that remembers an earlier life has been in it since
    /// then. For a node with seeds, this is when it was first ready.
    pub fn entered_at(&self, index: usize) -> Option<Duration> {
        self.slot(index, |slot| slot.entered.get())
    }

    /// The first life of a node that it remembers: the present one, unless it has a disk. It runs no message twice since
    /// then.
    pub fn remembers(&self, index: usize) -> u32 {
        self.slot(index, |slot| slot.past.first_life)
    }

    /// When that life began.
    pub(crate) fn remembers_since(&self, index: usize) -> Duration {
        self.slot(index, |slot| slot.past.since)
    }

    pub(crate) fn has_disk(&self, index: usize) -> bool {
        self.0.disks.borrow().contains_key(&index)
    }

    /// How many messages a node may never run, because it ended while it ran them and remembers them as seen.
    pub fn skipped(&self, index: usize) -> u64 {
        self.slot(index, |slot| slot.past.skipped)
    }

    /// Those of them that it was running when it was killed. A clean stop may lose none.
    pub(crate) fn skipped_in_crashes(&self, index: usize) -> u64 {
        self.slot(index, |slot| slot.past.skipped_in_crashes)
    }

    /// How often a node has been restarted.
    pub fn life(&self, index: usize) -> u32 {
        match self.0.building.get() {
            Some((built, life)) if built == index => life,
            _ => self.slot(index, |slot| slot.life),
        }
    }

    /// What was written down so far: the lines of [`trace`](Net::trace), or the recording as JSON, which also has what the nodes
    /// know now.
    pub async fn written(&self) -> String {
        self.recording().await.map_or_else(|| self.trace(), |recording| recording.to_json())
    }

    /// Returns the recording so far, if the run is recorded.
    pub(crate) async fn recording(&self) -> Option<Recording> {
        let mut recording = self.0.network.recording.as_ref()?.borrow().labelled();
        for index in 0..self.len() {
            // a node that is down or paused says nothing
            let said = if self.is_up(index) { self.node(index).status().get("rumors").await.ok() } else { None };
            let mut said: Vec<serde_json::Value> = said.and_then(|said| said.deserialize().ok()).unwrap_or_default();
            let epoch = self.skew(index).time_of_day(Duration::ZERO) as f64;
            for message in &mut said {
                let at = message["at"].as_f64().unwrap_or_default();
                message["at"] = (at - epoch).into();
            }
            recording.heard.push(said);
        }
        recording.names = (0..self.len()).map(|index| address(index).sid().to_string()).collect();
        Some(recording)
    }

    /// A line for every event so far, or nothing unless [`Simulation::traced`](super::Simulation::traced) was set.
    pub fn trace(&self) -> String {
        self.0.network.trace.text()
    }
}
