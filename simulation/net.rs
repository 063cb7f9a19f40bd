//! The handle with which a test controls the network and its nodes.

mod faults;
mod operating;
mod rotating;

use std::{
    any::Any,
    cell::{Cell, Ref, RefCell},
    collections::BTreeMap,
    fmt,
    rc::Rc,
    sync::Arc,
    time::Duration,
};

use chinwag_actors::{
    environment::{Environment, GroupServices},
    handle::NodeHandle,
    local::membership::Seed,
    node,
    prelude::Event,
    service::AnyService,
    settings::Settings,
    transport::Transport,
};
use chinwag_protocol::{
    call::{CallError, GroupReply, IntoArguments, Remote},
    group::{Group, GroupConfig, Sharing},
    identity::{Gid, NodeAddr},
    overlay::Neighbours,
};
use futures_util::future::LocalBoxFuture;
use rand::{RngExt as _, SeedableRng as _, rngs::ChaCha8Rng};
use tokio::time::{sleep, timeout};

use super::{
    address::address,
    disk::Contents,
    handlers,
    network::{Network, NodeTransport, Watched},
    process::Process,
    recorder::{Counts, Delivery, Reach, Recorder},
    runtime,
    server::Server,
    skew::{Skew, WallClock},
    slot::{NodeSlot, NodeState, Past},
    timeline::{Fault, Timeline},
    transport::RealisticTransport,
};

/// From this number on, no network has nodes.
const NO_NODE: usize = 0xff_0000;

/// The longest pause between two questions whether a node is ready.
const LONGEST_PAUSE: Duration = Duration::from_millis(200);

/// How long a program waits for its node to create the group that it starts in.
const ENTRY: Duration = Duration::from_secs(1);

/// What an application does when one of its nodes has started.
pub(super) type OnStart = Rc<dyn Fn(Net, usize) -> LocalBoxFuture<'static, ()>>;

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
    pub views: Views,
    /// Whether nodes that know each other have heard from each other at the start.
    pub acquainted: bool,
    pub has_handlers: bool,
    /// What the views share after they change.
    pub sharing: Sharing,
    /// The zones of nodes that take no part in membership.
    pub zones: Option<Arc<chinwag_protocol::zone::Zones>>,
    pub settings: Settings,
    pub services: Vec<AnyService>,
    /// The services of every group. All nodes share one definition.
    pub group_services: GroupServices,
    /// What the application does when a node has started.
    pub on_start: Vec<OnStart>,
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
    pub timeline: RefCell<Timeline>,
    /// What the application keeps during this run, one value of each type.
    pub states: RefCell<Vec<Rc<dyn Any>>>,
    pub seed: u64,
}

/// The nodes that each node knows.
pub(super) enum Views {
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
            net.attend(index);
        }
        net
    }

    /// Starts a node in a new life: with its first view, or with the nodes that it joins through, which by default are the seeds.
    fn boot(&self, index: usize, life: u32, through: &[usize], groups: &[Gid]) -> NodeSlot {
        let skew = self.skew(index);
        let transport = self.node_transport(index, life, skew);
        let (seeds, own_group) = (self.timeline().seeds.clone(), [self.0.group.gid.clone()]);
        let is_seeded = through.is_empty() && index < self.0.seeded;
        let (through, groups) = if is_seeded { (&seeds[..], &own_group[..]) } else { (through, groups) };
        let view = match &self.0.views {
            Views::Shared(view) => Some(view),
            Views::Own(views) => views.get(index),
        };
        let mut settings = self.0.settings.clone();
        settings.membership.zone = self.0.network.places.start(index).or(settings.membership.zone);
        if !through.is_empty() {
            settings.membership.seeds = through.iter().map(|seed| Seed::from(&address(*seed))).collect();
            if self.0.absent_seeds > 0 {
                let absent = (0..usize::from(self.0.absent_seeds)).map(|number| NO_NODE + number);
                let list = Vec::from_iter(absent.chain(through.iter().copied()).map(|seed| address(seed).to_string()));
                let find = move || std::future::ready(Ok::<_, std::convert::Infallible>(list.clone()));
                settings.membership.seeds = vec![Seed::from_fn("list", find)];
            }
            settings.membership.groups = groups.to_vec();
        }
        // no two lives have the same incarnation, even if they begin within a millisecond
        let incarnation = skew.time_of_day(self.now()) + u64::from(life);
        let disk = self.0.disks.borrow().get(&index).cloned();
        let found = disk.map(|disk| disk.start(&address(index), &self.0.group.gid, incarnation));
        let incarnation = found.as_ref().map_or(incarnation, |found| found.life);
        let mut past = Past { first_life: life, since: self.now(), ..Past::default() };
        let mut entered = (life == 0 && !is_seeded).then_some(Duration::ZERO);
        if let Some(found) = found.as_ref().filter(|found| found.is_returning) {
            let has_stopped;
            (past, entered, has_stopped) = self.slot(index, |slot| (slot.past, slot.entered.get(), slot.has_stopped));
            past.skipped += found.skipped;
            past.skipped_in_crashes += if has_stopped { 0 } else { found.skipped };
            entered = entered.filter(|_| found.has_entered);
        }
        let knows_group = found.as_ref().is_some_and(|found| found.knows_group);
        let view = view.filter(|_| through.is_empty() && !knows_group);
        if found.as_ref().is_some_and(|found| found.is_returning) && view.is_some() {
            // The former process ended before it had saved its group. The node is started in the group again, as by its configuration.
            settings.membership.groups = vec![self.0.group.gid.clone()];
        }
        // nearly all nodes have one life, and share one definition
        let record = if life == 0 { self.0.record.clone() } else { self.0.recorder.service(life) };
        let seed = seed_of(self.0.seed, index as u64, life);
        let mut environment = Environment::new(address(index), transport, seed);
        #[cfg(feature = "scripts")]
        environment.interpreter.replace(chinwag_scripts::interpreter);
        environment.incarnation = incarnation;
        // a restarted node is new in the group
        environment.founding = life == 0 && !is_seeded;
        environment.clock = skew.clock();
        environment.threads = false;
        environment.zones.clone_from(&self.0.zones);
        environment.settings = settings;
        environment.services = self.0.services.iter().cloned().chain([record]).collect();
        environment.group_services = self.0.group_services.clone();
        environment.groups = view.map(|view| (self.0.group.clone(), view.clone())).into_iter().collect();
        if is_seeded && !knows_group && *self.0.group != GroupConfig::new(self.0.group.gid.clone()) {
            // a group that a node enters by its name would have no options
            environment.groups.push((self.0.group.clone(), Arc::new([address(index)].into_iter().collect())));
        }
        // all nodes began at the same moment
        environment.acquainted = (environment.founding && self.0.acquainted).then_some(incarnation);
        let server = Rc::new(Server::default());
        let clock = Arc::new(WallClock::new(skew, self.0.network.started));
        let (told, shown) = (server.clone(), clock.clone());
        environment.on_stop = Box::new(move || told.told_to_stop.notify_one());
        environment.time_of_day = Some(Arc::new(move || shown.microseconds()));
        // nodes with seeds have no set in common, and sharing would copy theirs at each change
        environment.sharing = (self.0.seeded == 0).then(|| self.0.sharing.clone());
        environment.durable = found.map(|found| found.durable);
        let (process, node) = Process::run(|| {
            let node = node::start(environment);
            for start in &self.0.on_start {
                let (net, node, start) = (self.clone(), node.with_deadline(ENTRY), start.clone());
                runtime::spawn(async move {
                    if is_seeded {
                        // the node has logged why it does not create the group
                        let _ = node.group(net.group()).known().await;
                    }
                    start(net, index).await;
                });
            }
            if self.0.has_handlers {
                let late = handlers::LATEST_OFFER
                    * u32::from(
                        ChaCha8Rng::from_seed(seed_of(self.0.seed, handlers::HANDLERS + index as u64, life))
                            .random::<u8>(),
                    )
                    / 255;
                let record = handlers::Record { recorder: self.0.recorder.clone(), node: index, life };
                runtime::spawn(handlers::start(node.clone(), record, late));
            }
            node
        });
        let entered = Rc::new(Cell::new(entered));
        if entered.get().is_none() && !is_seeded {
            let (net, node, noted) = (self.clone(), node.clone(), entered.clone());
            runtime::spawn(async move {
                // a node that ends before has not entered
                if node.group(net.group()).gossip().entered().await.is_ok() {
                    noted.set(Some(net.now()));
                }
            });
        }
        let (state, has_stopped) = (NodeState::Up, false);
        NodeSlot { node, process, server, clock, state, has_stopped, life, incarnation, entered, past }
    }

    /// Begins what surrounds a node that has started: its program, and an operator who looks when it is ready.
    fn attend(&self, index: usize) {
        if self.0.network.conditions.get().is_realistic {
            self.end_when_stopped(index);
        }
        if index < self.0.seeded {
            self.0.timeline.borrow_mut().start(self.now(), (index, self.life(index)));
            self.note(Fault::Clock(index), !self.skew(index).is_right());
            let net = self.clone();
            self.spawn_on(index, async move { net.until_ready(index, Duration::MAX).await });
            self.spawn_on(index, self.clone().count_gaps(index));
        }
    }

    /// Counts the gaps of a life, whose own count ends with it.
    async fn count_gaps(self, index: usize) -> Option<()> {
        let (process, mut events) = ((index, self.life(index)), self.node(index).events().await.ok()?);
        loop {
            if let Event::Gap { missed, .. } = events.next().await? {
                self.0.timeline.borrow_mut().lives.get_mut(&process)?.gaps += missed;
            }
        }
    }

    /// Makes the process of a node end once the node has been told to stop.
    fn end_when_stopped(&self, index: usize) {
        let (node, server, life) = self.slot(index, |slot| (slot.node.clone(), slot.server.clone(), slot.life));
        if server.is_awaited.replace(true) {
            return;
        }
        let net = self.clone();
        self.spawn_on(index, async move {
            server.told_to_stop.notified().await;
            let is_drain = net.timeline().has(Fault::Drain(index));
            net.0.timeline.borrow_mut().stop(net.now(), (index, life), is_drain);
            node.wind_down(&*server).await;
            // a process cannot drop the task that runs
            net.clone().0.network.spawn(async move {
                if net.life(index) == life && net.lives(index) {
                    net.0.network.event(format_args!("stopped {index}"));
                    net.slot(index, |slot| slot.has_stopped = true);
                    net.end(index, NodeState::Crashed);
                    net.0.network.close_connections(index);
                }
            });
        });
    }

    fn end(&self, index: usize, state: NodeState) {
        let (life, has_stopped) = self.slot(index, |slot| (slot.life, slot.has_stopped));
        self.0.timeline.borrow_mut().end(self.now(), (index, life), !has_stopped);
        self.0.network.end(index, state);
    }

    /// Runs a task that pauses and ends with a node.
    pub(crate) fn spawn_on<T: 'static>(
        &self,
        index: usize,
        task: impl Future<Output = T> + 'static,
    ) -> Option<tokio::task::JoinHandle<T>> {
        self.slot(index, |slot| slot.process.clone()).spawn(task)
    }

    pub(crate) fn timeline(&self) -> Ref<'_, Timeline> {
        self.0.timeline.borrow()
    }

    /// Notes whether a fault lasts from now on.
    fn note(&self, fault: Fault, lasts: bool) {
        self.0.timeline.borrow_mut().set(self.now(), fault, lasts);
    }

    fn node_transport(&self, index: usize, life: u32, skew: Skew) -> Rc<dyn Transport> {
        let transport =
            |links| NodeTransport { network: self.0.network.clone(), index, life, clock: skew.clock(), links };
        let conditions = self.0.network.conditions.get();
        if conditions.is_realistic {
            return Rc::new(RealisticTransport::new(transport(None)));
        }
        Rc::new(transport(conditions.bandwidth.map(|_| transport(None).into_links())))
    }

    pub(crate) fn skew(&self, index: usize) -> Skew {
        self.0.clocks.borrow().get(&index).copied().unwrap_or_else(|| Skew::none(index))
    }

    #[allow(clippy::panic)] // a history that names a node that is not there is a wrong test
    fn slot<T>(&self, index: usize, at: impl FnOnce(&mut NodeSlot) -> T) -> T {
        let mut slots = self.0.network.slots.borrow_mut();
        let count = slots.len();
        match slots.get_mut(index) {
            Some(slot) => at(slot),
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

    /// The handle of a node. Every call on a crashed node fails.
    ///
    /// A call on this handle does not use the network. On a paused node, it waits until the node resumes.
    pub fn node(&self, index: usize) -> NodeHandle {
        self.slot(index, |slot| slot.node.clone())
    }

    /// The address of a node.
    pub fn addr(&self, index: usize) -> NodeAddr {
        self.slot(index, |_| address(index))
    }

    /// The transport of a node, for calls that its actors do not make.
    pub fn transport(&self, index: usize) -> Rc<dyn Transport> {
        self.node_transport(index, self.life(index), self.skew(index))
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

    /// The same, for any method.
    pub(super) fn spread(&self, from: usize, message: String, remote: Remote) {
        let (node, gid) = (self.node(from), self.group().to_owned());
        self.0.network.event(format_args!("tell {from}"));
        runtime::spawn(async move {
            let told = node.group(&gid).gossip().send((message,), &remote).await;
            if let Err(why) = told {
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
        sleep(time).await;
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
                while group.members().await.is_ok_and(|members| members.len() < self.0.seeded) {
                    sleep(LONGEST_PAUSE).await;
                }
            }
        };
        if timeout(most, formed).await.is_ok() {
            self.0.timeline.borrow_mut().forget_past();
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

    /// The first life of a node that it remembers: the present one, unless it has a disk. It performs no message twice since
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

    /// How many messages a node may never perform, because it ended while it performed them and remembers them as seen.
    pub fn skipped(&self, index: usize) -> u64 {
        self.slot(index, |slot| slot.past.skipped)
    }

    /// Those of them that it was performing when it was killed. A clean stop may lose none.
    pub(crate) fn skipped_in_crashes(&self, index: usize) -> u64 {
        self.slot(index, |slot| slot.past.skipped_in_crashes)
    }

    /// How often a node has been restarted.
    pub fn life(&self, index: usize) -> u32 {
        self.slot(index, |slot| slot.life)
    }

    /// What was written down so far: the lines of [`trace`](Net::trace), or the recording as JSON, which also has what the nodes
    /// know now.
    pub async fn written(&self) -> String {
        let network = &self.0.network;
        let Some(recording) = &network.recording else { return self.trace() };
        let mut heard = Vec::new();
        for index in 0..self.len() {
            // a node that is down says nothing
            let said = self.node(index).status().get("rumors").await.ok();
            let mut said: Vec<serde_json::Value> = said.and_then(|said| said.deserialize().ok()).unwrap_or_default();
            let epoch = self.skew(index).time_of_day(Duration::ZERO) as f64;
            for message in &mut said {
                let at = message["at"].as_f64().unwrap_or_default();
                message["at"] = (at - epoch).into();
            }
            heard.push(said);
        }
        let mut recording = recording.borrow_mut();
        recording.names = (0..self.len()).map(|index| address(index).sid().to_string()).collect();
        recording.heard = heard;
        recording.to_json()
    }

    /// A line for every event so far, or nothing unless [`Simulation::traced`](super::Simulation::traced) was set.
    pub fn trace(&self) -> String {
        self.0.network.trace.text()
    }
}

/// The seed of the random generator for a purpose and a life. The generator is based on a block cipher, so that seeds
/// that differ in one byte give unrelated sequences.
pub(super) fn seed_of(seed: u64, purpose: u64, life: u32) -> [u8; 32] {
    let mut bytes = [0; 32];
    bytes[..8].copy_from_slice(&seed.to_le_bytes());
    bytes[8..16].copy_from_slice(&purpose.to_le_bytes());
    bytes[16..20].copy_from_slice(&life.to_le_bytes());
    bytes
}
