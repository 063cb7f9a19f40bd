//! [`Swarm`]: an application on networks that are drawn from seeds.

use std::{collections::BTreeSet, fmt, future::Future, rc::Rc, time::Instant};

use chinwag_actors::{handle::NodeHandle, service::AnyService};
use rand::RngExt as _;
use rand::{SeedableRng as _, rngs::ChaCha8Rng};

use super::{Failure, Report, run_with};
use crate::{
    Net, SCENARIO, SimulationError, Tracing,
    application::Application,
    kinds::{Kind, WITHIN, usual},
    net::seed_of,
    run::Outcome,
    scenario::{Action, Scenario, ScenarioEvent},
    start::on_start,
};

/// The protocol period of membership in milliseconds, if the seed draws none: members learn through it what others offer.
const PERIOD: u64 = 200;

/// The most times that each action of the application happens.
const MOST_ACTIONS: usize = 12;

/// The most nodes by default. Shrinking a failure of an application takes many runs.
const MOST_NODES: usize = 8;

/// An application on networks that are drawn from seeds, with failures, and with the application's own actions and checks.
///
/// The nodes run the application's own code: its actors, offers and services get the same [`NodeHandle`] as on a real node. They
/// live on the thread of the simulation, in virtual time. The code must take time from tokio, and all randomness from a generator
/// with a seed, so that a seed repeats its run.
///
/// ```
/// use chinwag_protocol::{call::CallError, identity::Gid};
/// use chinwag_simulation::Swarm;
/// use chinwag_actors::service::Service;
///
/// let counter = Service::new("counter", |_| 0_u32)
///     .method("count", |n: &mut u32, ()| { *n += 1; *n })
///     .method("read", |n: &mut u32, ()| *n);
/// let report = Swarm::new()
///     .nodes(2)
///     .service(counter)
///     .action("count", |net, node| async move {
///         // a node that is up may end before it answers
///         let _ = net.node(node).call(Gid::local(), "counter", "count", ()).await;
///     })
///     // an action happens twelve times at the most
///     .always("no counter exceeds 12", |net| async move {
///         for node in (0..net.len()).filter(|node| net.is_up(*node)) {
///             let count = net.node(node).call(Gid::local(), "counter", "read", ()).await;
///             let count: u32 = count.and_then(|count| Ok(count.into_value().deserialize()?)).unwrap_or_default();
///             if count > 12 {
///                 return Err(format!("node {node} counted to {count}"));
///             }
///         }
///         Ok(())
///     })
///     .run([1])?;
/// assert_eq!(report.failed, 0);
/// # Ok::<(), chinwag_simulation::SimulationError>(())
/// ```
#[derive(Clone)]
#[must_use = "a swarm does nothing until it runs"]
pub struct Swarm {
    application: Application,
    kinds: BTreeSet<Kind>,
    nodes: usize,
    is_realistic: bool,
    adjust: Rc<dyn Fn(&mut Scenario)>,
    command: String,
}

impl fmt::Debug for Swarm {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Swarm")
            .field("application", &self.application)
            .field("kinds", &self.kinds)
            .finish_non_exhaustive()
    }
}

impl Default for Swarm {
    fn default() -> Swarm {
        Swarm::new()
    }
}

impl Swarm {
    /// Networks of at most eight nodes, with the usual failures other than those of an operator's day, and no application yet. The nodes
    /// have no encodings, and restart without seeds. An application needs [`realistic`](Swarm::realistic) ones.
    pub fn new() -> Swarm {
        Swarm {
            application: Application::default(),
            // the application takes the place of the built-in one
            kinds: usual().into_iter().filter(|kind| *kind != Kind::Applications && kind.episode().is_none()).collect(),
            nodes: MOST_NODES,
            is_realistic: false,
            adjust: Rc::new(|_| {}),
            command: String::new(),
        }
    }

    /// Clusters of three to five nodes that behave as [real ones](crate::Simulation::realistic) do, and no application yet. Each seed
    /// draws an operator's day: rolling restarts, drains, outages, leaving, wrong clocks, cut links and partitions.
    pub fn realistic() -> Swarm {
        let kinds = usual().into_iter().filter(|kind| kind.episode().is_some()).collect();
        Swarm { kinds, is_realistic: true, ..Swarm::new() }
    }

    /// Sets the largest number of nodes. Shrinking a failure takes many runs, and more of them with more nodes.
    pub fn nodes(mut self, most: usize) -> Swarm {
        self.nodes = most.max(1);
        self
    }

    /// Sets which kinds of failures are drawn.
    pub fn kinds(mut self, kinds: impl IntoIterator<Item = Kind>) -> Swarm {
        self.kinds = kinds.into_iter().collect();
        self
    }

    /// Changes each scenario after it was drawn, for example to leave out what the application's own network cannot do.
    ///
    /// ```
    /// use chinwag_simulation::Swarm;
    /// // no proxy repeats requests
    /// let swarm = Swarm::new().adjust(|scenario| scenario.duplication = 0.0);
    /// assert_eq!(swarm.scenario(9).duplication, 0.0);
    /// ```
    pub fn adjust(mut self, adjust: impl Fn(&mut Scenario) + 'static) -> Swarm {
        self.adjust = Rc::new(adjust);
        self
    }

    /// Adds a service to every node.
    pub fn service(mut self, service: impl Into<AnyService>) -> Swarm {
        self.application.services.push(service.into());
        self
    }

    /// Adds a service to every group of every node.
    pub fn distributed(mut self, service: impl Into<AnyService>) -> Swarm {
        self.application.distributed.push(service.into());
        self
    }

    /// Sets what the application does when a node has started, also when it starts again: it starts its actors and offers them.
    /// They end with the node, as the tasks of `actix::spawn` do. A task of `tokio::spawn` does not.
    pub fn on_start<F: Future<Output = ()> + 'static>(self, start: impl Fn(NodeHandle) -> F + 'static) -> Swarm {
        self.on_node_start(move |net, node| start(net.node(node)))
    }

    /// Does what [`on_start`](Swarm::on_start) does, with the number of the node and the network. That has the node's
    /// [handle](Net::node), and the [state](Net::state) of the run.
    pub fn on_node_start<F: Future<Output = ()> + 'static>(
        mut self,
        start: impl Fn(Net, usize) -> F + 'static,
    ) -> Swarm {
        self.application.on_start.push(on_start(start));
        self
    }

    /// Adds an action of the application: an event that happens at random times on random nodes, which are up. In a scenario it is
    /// `{"at": 100, "do": "act", "name": NAME, "node": 0}`. Like a client, an action goes on when its node ends.
    pub fn action<F: Future<Output = ()> + 'static>(
        mut self,
        name: impl Into<String>,
        act: impl Fn(Net, usize) -> F + 'static,
    ) -> Swarm {
        self.application.act(name.into(), act);
        self
    }

    /// Adds a check that must hold within a time limit once the network has healed. Its error says what was found.
    pub fn check<F: Future<Output = Result<(), String>> + 'static>(
        mut self,
        name: &'static str,
        check: impl Fn(Net) -> F + 'static,
    ) -> Swarm {
        self.application.check(name, false, check);
        self
    }

    /// Adds a check that must hold at any time. It runs after each event and at the end.
    pub fn always<F: Future<Output = Result<(), String>> + 'static>(
        mut self,
        name: &'static str,
        check: impl Fn(Net) -> F + 'static,
    ) -> Swarm {
        self.application.check(name, true, check);
        self
    }

    /// Sets the command that runs this swarm, to which a failure adds `--seed SEED`.
    pub fn command(mut self, command: impl Into<String>) -> Swarm {
        self.command = command.into();
        self
    }

    /// The scenario of a seed.
    pub fn scenario(&self, seed: u64) -> Scenario {
        let mut scenario = Scenario::drawn_with(seed, &self.kinds);
        scenario.limit_nodes(self.nodes);
        scenario.watch.get_or_insert(PERIOD);
        scenario.realistic = self.is_realistic || !scenario.seeds.is_empty();
        let last = scenario.events.last().filter(|_| !scenario.seeds.is_empty()).map_or(0, |event| event.at);
        if !self.application.actions.is_empty() {
            // the application takes the place of the built-in clients
            scenario.events.retain(|event| !matches!(event.what, Action::Client { .. }));
        }
        let mut rng = ChaCha8Rng::from_seed(seed_of(seed, SCENARIO, 2));
        for name in self.application.actions.keys() {
            for _ in 0..rng.random_range(1..=MOST_ACTIONS) {
                let what = Action::Act { name: name.clone(), node: rng.random_range(0..scenario.nodes) };
                scenario.events.push(ScenarioEvent { at: rng.random_range(0..last + WITHIN), what });
            }
        }
        scenario.events.sort_by_key(|event| event.at);
        (self.adjust)(&mut scenario);
        scenario
    }

    /// Runs one scenario with the application.
    ///
    /// # Errors
    /// A [`SimulationError`] if the scenario is invalid, or names an action that the application does not have.
    pub fn replay(&self, scenario: &Scenario, traced: impl Into<Tracing>) -> Result<Outcome, SimulationError> {
        run_with(scenario, &self.application, traced.into())
    }

    /// Runs the scenarios of these seeds, and shrinks the first failures.
    ///
    /// # Errors
    /// A [`SimulationError`] if a scenario is invalid.
    pub fn run(&self, seeds: impl IntoIterator<Item = u64>) -> Result<Report, SimulationError> {
        let began = Instant::now();
        let mut tried = Vec::new();
        for seed in seeds {
            let scenario = self.scenario(seed);
            let outcome = self.replay(&scenario, false)?;
            tried.push((scenario, outcome));
        }
        let first = tried.first().map_or(0, |(scenario, _)| scenario.seed);
        Report::summary(first, tried, began.elapsed(), |scenario, violations| {
            let replay = format!("{} --seed {}", self.command, scenario.seed);
            Failure::shrunk_by(scenario, violations, replay.trim_start().to_owned(), |smaller| {
                self.replay(smaller, false)
            })
        })
    }
}
