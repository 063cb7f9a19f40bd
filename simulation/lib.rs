//! Many nodes in one process, in virtual time, on a simulated network.
//!
//! Every simulated node runs the real actors. Only its transport differs: messages go through the simulated network.
//! The clock is tokio's paused clock, which jumps to the next timer when no task can run, so an idle hour of virtual
//! time costs nothing. A simulation runs on one thread and draws every random number from its seed, so the same seed
//! repeats a run message for message.
//!
//! An application is tested by [`Simulation::test`], which runs what the test says, and by [`Swarm::test`], which draws failures and
//! traffic from many seeds. Its actors, offers and services get the same handles as on real nodes. `docs/simulation.md` teaches both.
//!
//! An experiment gets a result from [`Simulation::run`]. This one shows a failure and its effect:
//!
//! ```
//! use std::time::Duration;
//! use chinwag_simulation::{Latency, Overlay, Simulation};
//!
//! let simulation = Simulation::new(7).nodes(20).overlay(Overlay::Clique).latency(Latency::Constant(10)).loss(0.1);
//! let heard = simulation.run(|net| async move {
//!     net.partition([0..10]);                                     // 0 to 9 on one side, the others on another
//!     net.crash(3);
//!     net.tell(0, "the bridge is out");
//!     net.advance(Duration::from_secs(1)).await;
//!     let sum = net.node(15).group("town").status().counts().await;  // ask any node anything
//!     assert!(!sum.unwrap().errors.is_empty(), "half of the group is out of reach");
//!     net.heal();
//!     net.reach("the bridge is out").nodes
//! })?;
//! assert!((1..10).contains(&heard));
//! # Ok::<(), chinwag_simulation::SimulationError>(())
//! ```
//!
//! A test can also be data ([`scenario`]) or drawn from a seed and checked ([`swarm`]). Two experiments take
//! measurements: the spread of one rumor ([`spread`]), and failure detection while nodes are killed ([`membership`]).
//! The command `chinwag simulate` runs all four.
//!
//! A [`Testbed`] is the same network without nodes. A test starts them one by one, at addresses and with settings of its choice.
//!
//! A node with a disk ([`Simulation::disk`]) remembers its state after a restart, as a node with a folder for it does.
//!
//! Each node has a task set of its own. The simulator pauses a node by not polling the set, and kills it by never polling it again. All messages
//! under way are on one agenda, so a message costs an entry and not a task. Nodes with the same view share it in memory.
//!
//! The simulation has limits. A message that takes no link is as fast when it is large as when it is small, and can be lost, repeated or
//! overtaken. There is no HTTP and no TLS, and handlers take no virtual time unless they sleep. Disks are slow, but never full.

#![forbid(unsafe_code)]

pub mod checks;
pub mod disk;
mod edits;
mod error;
#[cfg(test)]
#[path = "../tests/support/form.rs"]
mod form;
pub mod kinds;
pub mod latency;
mod line;
mod machine;
pub mod membership;
mod net;
mod network;
#[doc(hidden)]
pub mod parallel;
mod percentiles;
pub mod protocols;
mod records;
pub mod run;
pub mod scenario;
mod seeds;
pub mod skew;
pub mod spread;
pub mod swarm;
mod testbed;
mod testing;
pub mod theory;
mod workloads;

use std::{cell::RefCell, collections::BTreeMap, fmt, future::Future, rc::Rc, sync::Arc, time::Duration};

use chinwag_actors::{
    environment::GroupServices, handle::NodeHandle, local::membership::Settings as Membership,
    node::blueprint::Describe, service::AnyService, settings::Settings,
};
use chinwag_protocol::{
    Chance,
    group::{Group, GroupConfig, Sharing},
    identity::{Gid, NodeAddr},
    overlay::Neighbours,
};
use futures_util::future::LocalBoxFuture;

pub use chinwag_protocol::overlay::Overlay;
pub use disk::{Disk, DiskWrites};
pub use error::{MAX_NODES, SimulationError};
pub use latency::{Latency, LatencyError};
pub use machine::moment::Moment;
pub use net::Net;
pub use network::zones::Zones;
pub use records::recorder::{Counts, Delivery, Reach};
pub use records::recording::page;
pub use records::trace::Tracing;
pub use skew::Skew;
pub use swarm::Swarm;
pub use testbed::Testbed;

use self::{
    checks::timeline::Timeline,
    error::check_share,
    machine::{remains, runtime::Runtime, shuffle::Shuffle},
    net::{Inner, Overrides, Setup, StartViews},
    network::{Conditions, Network, address::address},
    records::recorder::Recorder,
    seeds::{NETWORK, OVERLAY, SHUFFLE, generator, seed_of},
};

/// The default name of the group that every node of a simulation is in.
pub const GROUP: &str = "town";

/// The bytes that a link of realistic nodes carries each second by default: a gigabit.
const BANDWIDTH: u64 = 125_000_000;

/// How many of the first nodes are the seeds of realistic nodes by default.
const SEEDS: usize = 3;

/// How long a simulation waits at most for nodes with seeds to become one cluster.
const MAX_FORMING_TIME: Duration = Duration::from_mins(1);

/// The settings of a simulation that has not started.
///
/// ```
/// use chinwag_simulation::{Latency, Overlay, Simulation};
///
/// let town = Simulation::new(7).nodes(6).overlay(Overlay::Ring).latency(Latency::Uniform(1, 20)).loss(0.1);
/// let [first, second] = [town.clone(), town].map(|town| town.run(|net| async move {
///     net.tell(0, "the same seed");
///     net.until_all_heard("the same seed", std::time::Duration::from_mins(1)).await;
///     net.now()
/// }));
/// assert_eq!(first?, second?);
/// # Ok::<(), chinwag_simulation::SimulationError>(())
/// ```
#[derive(Clone)]
pub struct Simulation {
    seed: u64,
    nodes: usize,
    /// The sizes of the cliques that exist [beside](Simulation::beside) the overlay.
    beside: Vec<usize>,
    overlay: Overlay,
    conditions: Conditions,
    zones: Option<Zones>,
    group: Arc<GroupConfig>,
    settings: Settings,
    overrides: Overrides,
    setup: Setup,
    is_shuffled: bool,
    clocks: BTreeMap<usize, Skew>,
    disks: BTreeMap<usize, Disk>,
    acquainted: bool,
    /// The nodes through which those of the overlay join, or `None` for the default.
    seeds: Option<Vec<usize>>,
    absent_seeds: u16,
    /// The nodes that start only when they arrive.
    latecomers: Vec<usize>,
    /// Whether the test begins before nodes with seeds are one cluster.
    is_early: bool,
    /// Whether the nodes have the handlers that a swarm draws.
    has_handlers: bool,
    /// Whether the actors of the swarm run on a simulated second thread (`machine/thread.rs`).
    has_threads: bool,
    /// Whether a node can spawn another one. The child is one of the nodes that know nobody else.
    has_edits: bool,
    observed: Vec<Gid>,
    tracing: Tracing,
}

impl fmt::Debug for Simulation {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Simulation")
            .field("seed", &self.seed)
            .field("nodes", &self.nodes)
            .field("overlay", &self.overlay)
            .field("conditions", &self.conditions)
            .finish_non_exhaustive()
    }
}

impl Simulation {
    /// Two nodes that know each other, on a network with a latency of 1 ms and without loss. They have no membership, links or
    /// encodings, so that a hundred thousand fit in memory. An application needs [`realistic`](Simulation::realistic) ones.
    pub fn new(seed: u64) -> Simulation {
        Simulation {
            seed,
            nodes: 2,
            beside: Vec::new(),
            overlay: Overlay::Clique,
            conditions: Conditions::IDEAL,
            zones: None,
            group: Arc::new(GroupConfig::new(gid(GROUP))),
            // off by default, because every node would keep the status of every other node
            settings: Membership::off().into(),
            overrides: Overrides::default(),
            setup: Setup::default(),
            is_shuffled: false,
            clocks: BTreeMap::new(),
            disks: BTreeMap::new(),
            acquainted: false,
            seeds: Some(Vec::new()),
            absent_seeds: 0,
            latecomers: Vec::new(),
            is_early: false,
            has_handlers: false,
            has_threads: false,
            has_edits: false,
            observed: Vec::new(),
            tracing: Tracing::Off,
        }
    }

    /// Two nodes that behave as real ones do, on a network with a latency of 1 ms and without loss.
    ///
    /// - They have the default settings, with membership. They join through the first three nodes, also after a restart, and enter the
    ///   [`GROUP`]. The test begins once they are ready and list each other, or after a minute.
    /// - Every message is encoded, has the real limits of size, and takes a link where it would between real nodes.
    /// - A node that has drained or was told to stop ends.
    ///
    /// ```
    /// use std::time::Duration;
    /// use chinwag_simulation::{GROUP, Simulation};
    ///
    /// let count = Simulation::realistic(1).nodes(3).run(|net| async move {
    ///     assert!(net.roll([2], Duration::ZERO, Duration::ZERO).await);
    ///     net.node(2).group(GROUP).members().await.map(|members| members.len())
    /// })?;
    /// assert_eq!(count, Ok(3));
    /// # Ok::<(), chinwag_simulation::SimulationError>(())
    /// ```
    pub fn realistic(seed: u64) -> Simulation {
        Simulation { seeds: None, settings: Settings::default(), ..Simulation::new(seed) }.with_real_messages()
    }

    fn with_real_messages(mut self) -> Simulation {
        self.conditions.is_realistic = true;
        self.conditions.bandwidth.get_or_insert(BANDWIDTH);
        self
    }

    /// Sends all messages over links. All links of a node together carry this many bytes a second.
    fn with_lines(mut self, bytes_per_second: u64) -> Simulation {
        self.conditions.has_lines = true;
        self.bandwidth(bytes_per_second).with_real_messages()
    }

    /// Sets the nodes through which all nodes of the overlay join, at the start and after each restart. They need membership, and the
    /// overlay has to be a clique. Without seeds, each node starts with the members that the overlay gives it.
    #[must_use]
    pub fn seeds(mut self, seeds: impl IntoIterator<Item = usize>) -> Simulation {
        self.seeds = Some(seeds.into_iter().collect());
        self
    }

    /// Puts the seeds of each node into one list, as in a file, behind `count` addresses at which nobody listens.
    #[must_use]
    pub fn absent_seeds(mut self, count: u16) -> Simulation {
        self.absent_seeds = count;
        self
    }

    fn chosen_seeds(&self) -> Vec<usize> {
        self.seeds.clone().unwrap_or_else(|| (0..SEEDS.min(self.nodes)).collect())
    }

    /// Sets the number of nodes, from 1.
    #[must_use]
    pub fn nodes(mut self, nodes: usize) -> Simulation {
        self.nodes = nodes;
        self
    }

    /// Adds further nodes, numbered after those of the overlay: one clique of each of these sizes, from 1. The nodes of
    /// a clique know each other and nobody else. A clique of one is a single node, which [`Net::join`] can bring in.
    ///
    /// ```
    /// use std::time::Duration;
    /// use chinwag_simulation::Simulation;
    /// # use chinwag_actors::{local::membership::Settings as Membership, settings::Settings};
    ///
    /// // nodes 0 to 2 know each other, and node 3 knows nobody
    /// let town = Simulation::new(1).nodes(3).beside([1]).settings(Settings::from(Membership::default()));
    /// let members = town.run(|net| async move {
    ///     net.join(3, &[0], &[]);
    ///     net.advance(Duration::from_secs(10)).await;
    ///     net.node(3).group("all").members().await.map(|members| members.len())
    /// })?;
    /// assert_eq!(members, Ok(4));
    /// # Ok::<(), chinwag_simulation::SimulationError>(())
    /// ```
    #[must_use]
    pub fn beside(mut self, sizes: impl IntoIterator<Item = usize>) -> Simulation {
        self.beside = sizes.into_iter().collect();
        self
    }

    /// Sets which nodes know each other at the start.
    #[must_use]
    pub fn overlay(mut self, overlay: Overlay) -> Simulation {
        self.overlay = overlay;
        self
    }

    /// Sets the latency of messages.
    #[must_use]
    pub fn latency(mut self, latency: Latency) -> Simulation {
        self.conditions.latency = latency;
        self
    }

    /// Deals the nodes to zones. The [latency](Simulation::latency) is then that within a zone. Default: none.
    #[must_use]
    pub fn zones(mut self, zones: Zones) -> Simulation {
        self.zones = Some(zones);
        self
    }

    /// Sets the share of transmissions that are lost, from 0 to less than 1. Calls and answers are lost
    /// independently.
    #[must_use]
    pub fn loss(mut self, share: f64) -> Simulation {
        self.conditions.loss = share;
        self
    }

    /// Sets the share of calls that arrive and are run twice, from 0 to less than 1. The transports of this
    /// project run a call at most once; a network with a proxy that repeats requests does not.
    #[must_use]
    pub fn duplication(mut self, share: f64) -> Simulation {
        self.conditions.duplication = share;
        self
    }

    /// Sends typed messages over links, as real nodes do, each of which carries this many bytes a second. A link keeps the order, sends
    /// again what the network loses, and can [break](Net::break_links). Default: a typed message is a call like any other, which takes
    /// one latency and can be lost, repeated or overtaken. [Realistic](Simulation::realistic) nodes have links of a gigabit.
    #[must_use]
    pub fn bandwidth(mut self, bytes_per_second: u64) -> Simulation {
        self.conditions.bandwidth = Some(bytes_per_second.max(1));
        self
    }

    /// Gives a node a wrong clock.
    ///
    /// ```
    /// use chinwag_simulation::{Simulation, Skew};
    ///
    /// let town = Simulation::new(1).clock(Skew::none(1).rate(1.25).offset(-60_000));
    /// assert!(town.check().is_ok());
    /// assert!(town.clock(Skew::none(2)).check().is_err(), "there are two nodes");
    /// ```
    #[must_use]
    pub fn clock(mut self, skew: Skew) -> Simulation {
        self.clocks.insert(skew.node, skew);
        self
    }

    /// Gives a node a disk, on which it keeps its state over restarts.
    ///
    /// ```
    /// use std::time::Duration;
    /// use chinwag_simulation::{Disk, Latency, Simulation};
    ///
    /// let heard = Simulation::new(1).disk(Disk::new(1, Latency::Constant(5))).run(|net| async move {
    ///     net.stop(1);
    ///     net.advance(Duration::from_secs(2)).await;
    ///     net.tell(0, "node 1 is down");
    ///     net.advance(Duration::from_secs(2)).await;
    ///     net.restart(1);
    ///     net.until_all_heard("node 1 is down", Duration::from_mins(1)).await
    /// })?;
    /// assert!(heard);
    /// # Ok::<(), chinwag_simulation::SimulationError>(())
    /// ```
    #[must_use]
    pub fn disk(mut self, disk: Disk) -> Simulation {
        self.disks.insert(disk.node, disk);
        self
    }

    /// Sets the name and options of the group that all nodes are in. The default is [`GROUP`] without options.
    #[must_use]
    pub fn group(mut self, group: GroupConfig) -> Simulation {
        self.group = Arc::new(group);
        self
    }

    /// Sets the limits and intervals of every node. Shipped code runs on the simulation's thread in any case, bounded
    /// by steps and not by processor time.
    ///
    /// ```
    /// use std::time::Duration;
    /// use chinwag_actors::{local::membership::Settings as Membership, settings::Settings};
    /// use chinwag_simulation::Simulation;
    ///
    /// // nodes that watch each other, and have known each other for a while
    /// let town = Simulation::new(1).nodes(5).settings(Settings::from(Membership::default())).acquainted();
    /// let members = town.run(|net| async move {
    ///     net.crash(4);
    ///     net.advance(Duration::from_secs(10)).await;
    ///     net.node(0).group("all").members().await.map(|members| members.len())
    /// })?;
    /// assert_eq!(members, Ok(4));
    /// # Ok::<(), chinwag_simulation::SimulationError>(())
    /// ```
    #[must_use]
    pub fn settings(mut self, settings: Settings) -> Simulation {
        self.settings = settings;
        self
    }

    /// Makes the nodes take part in membership, as real nodes do. They need it to learn which actors other members offer, to run
    /// singletons, and to notice failures. It is off by default, because each node then keeps the status of every other one. The nodes
    /// start [acquainted](Simulation::acquainted), and hear of an offer within about half a second.
    #[must_use]
    pub fn with_membership(mut self) -> Simulation {
        if !self.settings.membership.on {
            self.settings.membership = Membership::default();
        }
        self.acquainted()
    }

    /// Disables shipped code on all nodes. Each node then needs some kilobytes less.
    #[must_use]
    pub fn without_scripts(mut self) -> Simulation {
        self.settings.scripts.enabled = false;
        self
    }

    /// With membership, starts nodes that have already heard from all nodes they know. By default, nodes know only the
    /// addresses of others, as if an operator had put them, and ask each other first.
    #[must_use]
    pub fn acquainted(mut self) -> Simulation {
        self.acquainted = true;
        self
    }

    /// Adds a service to every node, beside `record`.
    ///
    /// ```
    /// use chinwag_actors::service::Service;
    /// use chinwag_protocol::identity::Gid;
    /// use chinwag_simulation::Simulation;
    ///
    /// let counter = Service::new("counter", |_| 0_u32).method("count", |n: &mut u32, ()| { *n += 1; *n });
    /// let count = Simulation::new(1).service(counter).run(|net| async move {
    ///     net.node(1).call(Gid::local(), "counter", "count", ()).await.map(|count| count.into_value())
    /// })?;
    /// assert_eq!(count, Ok(1.into()));
    /// # Ok::<(), chinwag_simulation::SimulationError>(())
    /// ```
    #[must_use]
    pub fn service(mut self, service: impl Into<AnyService>) -> Simulation {
        self.setup.services.push(service.into());
        self
    }

    /// Adds a service to every group of every node.
    #[must_use]
    pub fn distributed(mut self, service: impl Into<AnyService>) -> Simulation {
        self.setup.distributed.push(service.into());
        self
    }

    /// Sets what to do when a node has started, also when it starts again: an application starts its actors here, and offers
    /// them. Its actors and the tasks of `actix::spawn` end with the node. A task of `tokio::spawn` does not.
    ///
    /// ```
    /// use chinwag_simulation::Simulation;
    ///
    /// let town = Simulation::new(1).on_start(|node| async move {
    ///     // an application offers its actors here
    ///     let _ = node.tags().set("zone", "b").await;
    /// });
    /// let zone = town.run(|net| async move {
    ///     net.advance(std::time::Duration::from_millis(1)).await;
    ///     net.node(0).tags().get::<String>("zone")
    /// })?;
    /// assert_eq!(zone, Ok(Some("b".to_owned())));
    /// # Ok::<(), chinwag_simulation::SimulationError>(())
    /// ```
    #[must_use]
    pub fn on_start<F: Future<Output = ()> + 'static>(self, start: impl Fn(NodeHandle) -> F + 'static) -> Simulation {
        self.on_node_start(move |net, node| start(net.node(node)))
    }

    /// Sets what runs [when a node starts](Simulation::on_start). `start` gets the node's number and the network, which has the node's
    /// [handle](Net::node), and the [state](Net::state) of the run.
    #[must_use]
    pub fn on_node_start<F: Future<Output = ()> + 'static>(
        mut self,
        start: impl Fn(Net, usize) -> F + 'static,
    ) -> Simulation {
        self.setup.on_start(start);
        self
    }

    /// Builds each node as a real one is built, at each of its starts. `build` gets the number of the node, and returns a
    /// `chinwag::Builder` or a `Result` of one. The actors that it starts belong to the node.
    ///
    /// The node takes the builder's groups, tags, zone, services, offers, parts and entities. Its settings and limits replace
    /// [`settings`](Simulation::settings), and a data directory gives it a simulated disk. Addresses, seeds, secrets and all else that
    /// concerns HTTP or files are ignored. The node is in [`GROUP`], too.
    #[must_use]
    pub fn build_nodes<B: Describe>(mut self, build: impl Fn(Net, usize) -> B + 'static) -> Simulation {
        self.setup.build(build);
        self
    }

    /// Sets how long a [test](Simulation::test) waits for [`on_node_start`](Simulation::on_node_start) before it begins. Default: 10 s.
    #[must_use]
    pub fn start_time(mut self, time: Duration) -> Simulation {
        self.setup.start_time = time;
        self
    }

    /// Sets the virtual time after which a [test](Simulation::test) that has not ended fails. Default: an hour.
    #[must_use]
    pub fn time_limit(mut self, limit: Duration) -> Simulation {
        self.setup.time_limit = Some(limit);
        self
    }

    /// Lets a [test](Simulation::test) pass with panics whose messages contain this text. One has to happen in some seed.
    #[must_use]
    pub fn expect_panic(mut self, text: impl Into<String>) -> Simulation {
        self.setup.expected_panics.push(text.into());
        self
    }

    /// Sets whether the seed decides the order of the messages and timers that are due at the same instant. By default it does in a
    /// [test](Simulation::test) only. The timers of one node keep tokio's order, as on a real node.
    #[must_use]
    pub fn shuffle(mut self, is_shuffled: bool) -> Simulation {
        self.is_shuffled = is_shuffled;
        self
    }

    /// Records a line for every message, for [`Net::trace`].
    ///
    /// ```
    /// use chinwag_simulation::Simulation;
    ///
    /// let trace = Simulation::new(1).traced().run(|net| async move {
    ///     net.crash(1);
    ///     net.trace()
    /// })?;
    /// assert!(trace.contains("crash 1"));
    /// # Ok::<(), chinwag_simulation::SimulationError>(())
    /// ```
    #[must_use]
    pub fn traced(self) -> Simulation {
        self.tracing(Tracing::Lines)
    }

    /// Sets what is written down of the run, for [`Net::written`].
    #[must_use]
    pub fn tracing(mut self, tracing: Tracing) -> Simulation {
        self.tracing = tracing;
        self
    }

    /// Checks the settings, and returns which nodes will know each other.
    ///
    /// # Errors
    /// A [`SimulationError`] if no such network exists.
    pub fn check(&self) -> Result<Neighbours, SimulationError> {
        let total = self.beside.iter().fold(self.nodes, |total, size| total.saturating_add(*size));
        if self.nodes == 0 || total > MAX_NODES {
            return Err(SimulationError::Nodes(total));
        }
        if self.beside.contains(&0) {
            return Err(SimulationError::Argument("a further clique needs at least one node".to_owned()));
        }
        let seeds = self.chosen_seeds();
        if let Some(seed) = seeds.iter().find(|seed| **seed >= self.nodes) {
            return Err(SimulationError::Argument(format!(
                "a seed is node {seed}; the last node is {}",
                self.nodes - 1
            )));
        }
        if !seeds.is_empty() && (!self.settings.membership.on || self.overlay != Overlay::Clique) {
            return Err(SimulationError::Argument(
                "nodes with seeds need membership, and the overlay clique".to_owned(),
            ));
        }
        check_share("loss", self.conditions.loss)?;
        check_share("duplication", self.conditions.duplication)?;
        self.conditions.latency.checked()?;
        if let Some(zones) = &self.zones {
            zones.check()?;
        }
        self.clocks.values().try_for_each(|skew| skew.checked(total).map(drop))?;
        self.disks.values().try_for_each(|disk| disk.checked(total).map(drop))?;
        let mut chance = Chance::from_seed(seed_of(self.seed, OVERLAY, 0));
        Ok(beside(self.overlay.neighbours(self.nodes as u32, &mut chance)?, &self.beside))
    }

    /// Starts the nodes and runs `test`, for a program that measures or shows something. Everything that is still under way ends with it.
    /// The call blocks this thread.
    ///
    /// The result does not say whether a node has panicked, and a deadlock never ends. In a `#[test]`, use [`test`](Simulation::test).
    ///
    /// # Errors
    /// A [`SimulationError`] if no such network exists. Nothing has run then.
    ///
    /// # Panics
    /// If `test` panics, or if this thread already runs a runtime.
    pub fn run<F, T>(self, test: impl FnOnce(Net) -> F) -> Result<T, SimulationError>
    where
        F: Future<Output = T>,
    {
        self.run_main(async |net| net.unblocking(remains::IDLE_TIME_OF_TEST, test(net.clone())).await)
    }

    /// Runs a test as the main future of the runtime.
    fn run_main<T>(self, test: impl AsyncFnOnce(Net) -> T) -> Result<T, SimulationError> {
        let neighbours = self.check()?;
        let runtime = Runtime::new(self.seed)?;
        Ok(runtime.block_on(async {
            let net = self.start(neighbours, &runtime).await;
            let result = test(net.clone()).await;
            net.0.network.shut_down();
            net.0.states.take();
            result
        }))
    }

    /// Starts the nodes. The future is boxed, so that it is not compiled again with each test.
    fn start(self, neighbours: Neighbours, runtime: &Runtime) -> LocalBoxFuture<'_, Net> {
        let views = views(&neighbours);
        let seeds = self.chosen_seeds();
        let mut settings = self.settings;
        self.overrides.apply(&mut settings);
        let disks =
            self.disks.into_values().map(|Disk { node, write }| (node, disk::Contents::new(self.seed, node, write)));
        let disks = RefCell::new(disks.collect());
        Box::pin(async move {
            let recorder = Arc::new(Recorder::new(neighbours.len()));
            let shuffle = self.is_shuffled.then(|| Shuffle::new(generator(self.seed, SHUFFLE, 0)));
            let rng = generator(self.seed, NETWORK, 0);
            let network = Network::new(
                recorder.clone(),
                self.conditions,
                self.zones,
                rng,
                shuffle,
                self.tracing,
                runtime.tasks(),
            );
            let zones = if settings.membership.on {
                None
            } else {
                self.zones.map(|zones| Arc::new(zones.table(neighbours.len())))
            };
            let net = Net::start(Inner {
                zones,
                network: Rc::new(network),
                recorder: recorder.clone(),
                neighbours,
                group: self.group,
                views,
                acquainted: self.acquainted,
                has_handlers: self.has_handlers,
                has_threads: self.has_threads,
                has_edits: self.has_edits,
                observed: self.observed,
                sharing: Sharing::default(),
                members: Default::default(),
                settings,
                overrides: self.overrides,
                activities: Rc::default(),
                group_services: GroupServices::with(self.setup.distributed.clone()),
                setup: self.setup,
                record: recorder.service(0),
                clocks: RefCell::new(self.clocks),
                disks,
                seeded: if seeds.is_empty() { 0 } else { self.nodes },
                absent_seeds: self.absent_seeds,
                missing: RefCell::new(self.latecomers.into_iter().collect()),
                timeline: RefCell::new(Timeline::new(seeds)),
                states: RefCell::default(),
                building: Default::default(),
                seed: self.seed,
            });
            if !self.is_early {
                net.until_formed(MAX_FORMING_TIME).await;
            }
            net
        })
    }
}

/// Adds cliques of these sizes to a network.
fn beside(network: Neighbours, sizes: &[usize]) -> Neighbours {
    if sizes.is_empty() {
        return network;
    }
    let mut lists: Vec<Vec<u32>> = (0..network.len() as u32).map(|node| network.of(node).collect()).collect();
    for size in sizes {
        // `check` has limited the number of nodes to a million
        let clique = lists.len() as u32..(lists.len() + size) as u32;
        lists.extend(clique.clone().map(|node| clique.clone().filter(|other| *other != node).collect()));
    }
    Neighbours::Lists(lists)
}

/// The nodes that each node knows, itself included.
fn views(neighbours: &Neighbours) -> StartViews {
    match neighbours {
        Neighbours::Everyone(count) => StartViews::Shared(Arc::new((0..*count as usize).map(address).collect())),
        Neighbours::Lists(lists) => {
            let addresses: Vec<NodeAddr> = (0..lists.len()).map(address).collect();
            let view = |(node, others): (usize, &Vec<u32>)| -> Arc<Group> {
                let numbers = [node].into_iter().chain(others.iter().map(|&other| other as usize));
                Arc::new(numbers.filter_map(|number| addresses.get(number).cloned()).collect())
            };
            StartViews::Own(lists.iter().enumerate().map(view).collect())
        }
    }
}

/// The GID of a name that is known to be valid.
fn gid(name: &str) -> Gid {
    Gid::new(name).unwrap_or_else(|_| Gid::all())
}
