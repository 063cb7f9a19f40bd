//! [`Swarm`]: an application on networks that are drawn from seeds.

use std::{
    collections::BTreeSet,
    fmt,
    future::Future,
    ops::Range,
    rc::Rc,
    time::{Duration, Instant},
};

use chinwag_actors::{handle::NodeHandle, node::blueprint::Describe, service::AnyService};
use futures_util::FutureExt as _;
use rand::{RngExt as _, rngs::ChaCha8Rng};

use super::{
    bouts,
    report::{Failure, Report, is_same_failure},
    selection,
    shrink::{shrink, shrink_in_parallel},
};
use crate::{
    Net, SimulationError, Tracing,
    checks::Violation,
    kinds::{Kind, WITHIN, usual},
    run::Outcome,
    scenario::{Action, Scenario, ScenarioEvent},
    seeds::{SCENARIO, generator},
    swarm::traffic,
    testing::{
        self, Case,
        application::{Application, When},
        trial::Trial,
        witness::Verbosity,
    },
};

/// The protocol period of membership in milliseconds, if the seed draws none: members learn through it what others offer.
const PERIOD: u64 = 200;

/// The most times that each action of the application happens outside of a test.
const MAX_ACTIONS: usize = 12;

/// The most nodes by default. Shrinking a failure of an application takes many runs.
const MAX_NODES: usize = 6;
const MAX_REALISTIC: usize = 5;

/// An application on networks that are drawn from seeds, with failures, and with the application's own actions and checks.
///
/// The nodes run the application's own code: its actors, offers and services get the same [`NodeHandle`] as on a real node. They
/// live on the thread of the simulation, in virtual time. The code must take time from tokio, and all randomness from a generator
/// with a seed, so that a seed repeats its run.
///
/// [`Swarm::test`] runs one as a `#[test]`. The other constructors are for programs that want a [`Report`].
#[derive(Clone)]
#[must_use = "a swarm does nothing until it runs"]
pub struct Swarm {
    application: Application,
    kinds: BTreeSet<Kind>,
    /// The kinds whose faults no other kind may bring either.
    excluded: BTreeSet<Kind>,
    nodes: usize,
    min_nodes: usize,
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
    /// Tests an application on the days of some seeds, on all cores. `describe` adds the application to a
    /// [realistic](Swarm::realistic) swarm, once for each seed and for each run that shrinks a failure. The variable `CHINWAG_SEEDS`
    /// replaces the seeds, as in `17` or `0..1000`. The progress goes to standard error, also without `--nocapture`.
    ///
    /// The actions run as steady traffic and in bursts, often just before and during a fault. Only the application is judged: of the
    /// [built-in checks](crate::checks), the test has to pass just that every node becomes ready.
    ///
    /// # Panics
    /// With a report, if a check fails, anything panics unexpectedly, an action or a check does not end, a seed does not replay, or
    /// something that has to happen [sometimes](Swarm::sometimes) never does. The failure is shrunk, and written as a page into the folder
    /// `chinwag` of Cargo's target folder.
    ///
    /// ```
    /// use std::cell::Cell;
    /// use chinwag_simulation::{GROUP, Swarm};
    ///
    /// Swarm::test(0..1, |swarm| {
    ///     swarm
    ///         .nodes(2)
    ///         .action("visit", async |net, node| {
    ///             net.state::<Cell<i64>>().update(|attempts| attempts + 1);
    ///             let _ = net.node(node).group(GROUP).counter("visits").add(1).await;
    ///         })
    ///         .always("no visit counts twice", async |net| match net.node(0).group(GROUP).counter("visits").get() {
    ///             count if count > net.state::<Cell<i64>>().get() => Err(format!("{count} visits")),
    ///             _ => Ok(()),
    ///         })
    /// });
    /// ```
    #[track_caller]
    pub fn test(seeds: Range<u64>, describe: impl Fn(Swarm) -> Swarm + Sync) {
        testing::test(seeds, &|seed, saved| {
            let swarm = Swarm::described(&describe)?;
            let scenario = saved.cloned().unwrap_or_else(|| swarm.scenario(seed));
            Ok(Box::new(TestDay { describe: &describe, swarm, scenario }))
        });
    }

    /// Returns the swarm of a test.
    fn described(describe: &dyn Fn(Swarm) -> Swarm) -> Result<Swarm, SimulationError> {
        let mut swarm = Swarm::realistic().with(Kind::Zones);
        swarm.application.is_tested = true;
        let swarm = describe(swarm);
        if !swarm.application.is_tested {
            return Err(SimulationError::Argument("the test has to return the swarm that it was given".to_owned()));
        }
        if let Some(name) = &swarm.application.repeated {
            return Err(SimulationError::Argument(format!("two actions or conditions have the name {name:?}")));
        }
        if let Some(kind) = swarm.kinds.iter().find(|kind| !selection::suits_application(**kind)) {
            return Err(SimulationError::Argument(format!(
                "the day of an application cannot have the kind {kind}, which tests chinwag itself"
            )));
        }
        Ok(swarm)
    }

    /// Networks of at most six nodes, with the usual failures other than those of an operator's day, and no application yet. The nodes
    /// have no encodings, and restart without seeds. An application needs [`realistic`](Swarm::realistic) ones.
    pub fn new() -> Swarm {
        Swarm {
            application: Application::default(),
            // the application takes the place of the built-in one
            kinds: usual()
                .into_iter()
                .filter(|kind| {
                    ![Kind::Applications, Kind::Churn].contains(kind)
                        && !kind.tests_chinwag()
                        && !kind.is_limit()
                        && kind.episode().is_none()
                })
                .collect(),
            excluded: BTreeSet::new(),
            nodes: MAX_NODES,
            min_nodes: 1,
            is_realistic: false,
            adjust: Rc::new(|_| {}),
            command: String::new(),
        }
    }

    /// Clusters of three to five nodes that behave as [real ones](crate::Simulation::realistic) do, and no application yet. Each seed
    /// draws an operator's day: rolling restarts, drains, outages, leaving, wrong clocks, partitions, loss, and links that are cut or slow.
    /// Half of the days are [storms](Kind::Storms).
    pub fn realistic() -> Swarm {
        let kinds = Kind::ALL.iter().copied().filter(|kind| kind.episode().is_some()).collect();
        Swarm { kinds, nodes: MAX_REALISTIC, is_realistic: true, ..Swarm::new() }
    }

    /// Sets the largest number of nodes. Two days in three still have three to five, because small clusters show most bugs sooner.
    pub fn nodes(mut self, most: usize) -> Swarm {
        self.nodes = most.max(1);
        self
    }

    /// Sets the fewest nodes with which the application works. No day has fewer, and neither has a failure that was
    /// shrunk. Without this, a shrunk failure or a day with [`Kind::Departures`] can have fewer than three.
    pub fn min_nodes(mut self, least: usize) -> Swarm {
        self.min_nodes = least;
        self
    }

    /// Draws a further kind of failure, such as [`Kind::Retention`].
    pub fn with(mut self, kind: Kind) -> Swarm {
        self.kinds.insert(kind);
        self.excluded.remove(&kind);
        self
    }

    /// Leaves out a kind of failure that the application need not survive. Its faults are then in no day, not even in a storm. Without
    /// [`Kind::Restarts`], no node restarts.
    pub fn without(mut self, kind: Kind) -> Swarm {
        self.kinds.remove(&kind);
        self.excluded.insert(kind);
        self
    }

    /// Sets which kinds of failures are drawn.
    pub fn kinds(mut self, kinds: impl IntoIterator<Item = Kind>) -> Swarm {
        self.kinds = kinds.into_iter().collect();
        self.excluded.clear();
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
        self.application.setup.services.push(service.into());
        self
    }

    /// Adds a service to every group of every node.
    pub fn distributed(mut self, service: impl Into<AnyService>) -> Swarm {
        self.application.setup.distributed.push(service.into());
        self
    }

    /// Sets what the application does when a node has started, also when it starts again: it starts its actors and offers them.
    /// They end with the node, as the tasks of `actix::spawn` do. A task of `tokio::spawn` does not.
    pub fn on_start<F: Future<Output = ()> + 'static>(self, start: impl Fn(NodeHandle) -> F + 'static) -> Swarm {
        self.on_node_start(move |net, node| start(net.node(node)))
    }

    /// Sets what runs [when a node starts](Swarm::on_start). `start` gets the node's number and the network, which has the node's
    /// [handle](Net::node), and the [state](Net::state) of the run.
    pub fn on_node_start<F: Future<Output = ()> + 'static>(
        mut self,
        start: impl Fn(Net, usize) -> F + 'static,
    ) -> Swarm {
        self.application.setup.on_start(start);
        self
    }

    /// Builds each node as a real one is built. See [`Simulation::build_nodes`](crate::Simulation::build_nodes). Only the nodes whose
    /// builders have a data directory then have disks.
    pub fn build_nodes<B: Describe>(mut self, build: impl Fn(Net, usize) -> B + 'static) -> Swarm {
        self.application.setup.build(build);
        self
    }

    /// Sets how long actions wait for [`on_node_start`](Swarm::on_node_start) to end on their node, from its start. Default: 10 s.
    pub fn start_time(mut self, time: Duration) -> Swarm {
        self.application.setup.start_time = time;
        self
    }

    /// Sets the virtual time within which the actions have to end once the network has healed, and a run of a check. Default: 5 minutes.
    pub fn time_limit(mut self, limit: Duration) -> Swarm {
        self.application.setup.time_limit = Some(limit);
        self
    }

    /// Lets a seed pass with panics whose messages contain this text. In a [test](Swarm::test), one has to happen in some seed.
    pub fn expect_panic(mut self, text: impl Into<String>) -> Swarm {
        self.application.setup.expected_panics.push(text.into());
        self
    }

    /// Adds an action of the application: an event that happens at random times on random nodes, which are up. In a scenario it is
    /// `{"at": 100, "do": "act", "name": NAME, "node": 0}`. Like a client, an action goes on when its node ends. The swarm
    /// waits for it. The tasks and actors that it starts belong to the node.
    pub fn action<F: Future<Output = ()> + 'static>(
        mut self,
        name: impl Into<String>,
        act: impl Fn(Net, usize) -> F + 'static,
    ) -> Swarm {
        self.application.act(name.into(), act);
        self
    }

    /// Adds a check that must hold within about a minute once the network has healed and the actions have ended. Its
    /// error says what was found. In a [test](Swarm::test), it must also hold after each bout, which is a single fault
    /// that precedes a day. A day without bouts ends with a few short bursts of actions, and the check must hold after
    /// each burst.
    pub fn check<F: Future<Output = Result<(), String>> + 'static>(
        mut self,
        name: &'static str,
        check: impl Fn(Net) -> F + 'static,
    ) -> Swarm {
        self.application.check(name, When::Eventually, check);
        self
    }

    /// Adds a check that must hold at any time. It runs four times in each virtual second, after each fault, and at the end.
    pub fn always<F: Future<Output = Result<(), String>> + 'static>(
        mut self,
        name: &'static str,
        check: impl Fn(Net) -> F + 'static,
    ) -> Swarm {
        self.application.check(name, When::Always, check);
        self
    }

    /// Adds a condition that must hold at some time in some seed of a [test](Swarm::test), so that a swarm fails if it never reaches the
    /// case that matters. It runs as often as [`always`](Swarm::always).
    pub fn sometimes<F: Future<Output = bool> + 'static>(
        mut self,
        name: &'static str,
        holds: impl Fn(Net) -> F + 'static,
    ) -> Swarm {
        self.application.check(name, When::Sometimes, move |net| holds(net).map(|holds| holds.ok_or_else(String::new)));
        self
    }

    /// Sets the command of a program that [runs](Swarm::run) this swarm, to which a failure adds `--seed SEED`.
    pub fn command(mut self, command: impl Into<String>) -> Swarm {
        self.command = command.into();
        self
    }

    /// The scenario of a seed.
    pub fn scenario(&self, seed: u64) -> Scenario {
        let application = &self.application;
        let sizes = self.min_nodes..=self.nodes.max(self.min_nodes);
        let mut kinds = self.kinds.clone();
        if application.has_code() {
            // an application relies on its group, which edits would take away
            kinds.remove(&Kind::Edits);
            kinds.remove(&Kind::Churn);
        }
        let mut scenario = if application.is_tested {
            Scenario::day(seed, &self.kinds, sizes.clone(), generator(seed, SCENARIO, 3))
        } else {
            Scenario::drawn_among(seed, &kinds, sizes.clone())
        };
        scenario.limit_nodes(*sizes.end());
        scenario.watch.get_or_insert(PERIOD);
        scenario.realistic = self.is_realistic || !scenario.seeds.is_empty();
        if application.setup.build.is_some() && !scenario.seeds.is_empty() {
            scenario.disks.clear();
        }
        if application.is_tested {
            selection::add(&mut scenario, &self.kinds, generator(seed, SCENARIO, 5));
        }
        if !scenario.seeds.is_empty() {
            selection::remove(&mut scenario, &self.excluded);
            selection::keep_enough_nodes(&mut scenario, self.min_nodes);
        }
        let last = if scenario.seeds.is_empty() { 0 } else { scenario.events.last().map_or(0, |event| event.at) };
        if application.is_tested || !application.actions.is_empty() {
            // the application takes the place of the built-in clients
            scenario.events.retain(|event| !matches!(event.what, Action::Client { .. }));
        }
        let mut rng = generator(seed, SCENARIO, 2);
        if application.is_tested {
            self.add_traffic(&mut scenario, rng);
        } else {
            for name in application.actions.keys() {
                for _ in 0..rng.random_range(1..=MAX_ACTIONS) {
                    let what = Action::Act { name: name.clone(), node: rng.random_range(0..scenario.nodes) };
                    scenario.events.push(ScenarioEvent { at: rng.random_range(0..last + WITHIN), what });
                }
            }
        }
        scenario.events.sort_by_key(|event| event.at);
        (self.adjust)(&mut scenario);
        scenario
    }

    /// Adds the actions of a test to its day, with bouts before the day or races after it.
    fn add_traffic(&self, day: &mut Scenario, mut rng: ChaCha8Rng) {
        let actions = Vec::from_iter(self.application.actions.keys());
        let bouts = bouts::draw(day, self.min_nodes, &self.kinds, &actions, generator(day.seed, SCENARIO, 6));
        traffic::draw(day, &actions, &mut rng);
        if !bouts.is_empty() {
            bouts::prepend(bouts, day);
            selection::remove(day, &self.excluded);
        } else if self.application.has_eventual_checks() && !actions.is_empty() {
            traffic::add_races(day, &actions, self.kinds.contains(&Kind::Lags), &mut rng);
        }
    }

    /// Runs one scenario with the application.
    ///
    /// # Errors
    /// A [`SimulationError`] if the scenario is invalid, or names an action that the application does not have.
    pub fn replay(&self, scenario: &Scenario, traced: impl Into<Tracing>) -> Result<Outcome, SimulationError> {
        scenario.run_with(&self.application, traced.into())
    }

    /// Runs the scenarios of these seeds, and shrinks the first failures. The result is `Ok` if seeds fail, too: the report has them. In a
    /// `#[test]`, use [`test`](Swarm::test).
    ///
    /// # Errors
    /// A [`SimulationError`] if a scenario is invalid.
    pub fn run(&self, seeds: impl IntoIterator<Item = u64>) -> Result<Report, SimulationError> {
        let began = Instant::now();
        let mut tried = Vec::new();
        for seed in seeds {
            let scenario = self.scenario(seed);
            let outcome = self.replay(&scenario, Tracing::Off)?;
            tried.push((scenario, outcome));
        }
        let first = tried.first().map_or(0, |(scenario, _)| scenario.seed);
        Report::summary(first, tried, began.elapsed(), |scenario, violations| {
            let seed = scenario.seed;
            let replay = format!("{} --seed {seed}", self.command).trim_start().to_owned();
            let (shrunk, runs) = shrink(scenario.clone(), |smaller| self.fails_like(smaller, &scenario, &violations))?;
            Ok(Failure { seed, replay, violations, shrunk, runs })
        })
    }

    /// Returns whether a smaller scenario has enough nodes, and fails as the original one has.
    fn fails_like(
        &self,
        smaller: &Scenario,
        original: &Scenario,
        violations: &[Violation],
    ) -> Result<bool, SimulationError> {
        let least = self.min_nodes.min(original.nodes);
        let mut fair = smaller.clone();
        selection::keep_enough_nodes(&mut fair, least);
        if smaller.nodes < least || fair != *smaller {
            return Ok(false);
        }
        Ok(is_same_failure(violations, &smaller.trial(&self.application, Verbosity::default())?.findings.violations))
    }
}

/// One day of the test of a swarm.
struct TestDay<'a> {
    /// Makes the swarm again for other threads, because it cannot leave its own.
    describe: &'a (dyn Fn(Swarm) -> Swarm + Sync),
    swarm: Swarm,
    scenario: Scenario,
}

impl Case for TestDay<'_> {
    fn run(&self, verbosity: Verbosity) -> Result<Trial, SimulationError> {
        self.scenario.trial(&self.swarm.application, verbosity)
    }

    fn wanted(&self) -> Vec<String> {
        self.swarm.application.wanted()
    }

    fn scenario(&self) -> Option<&Scenario> {
        Some(&self.scenario)
    }

    fn shrink(&mut self, violations: &[Violation], on_run: &(dyn Fn() + Sync)) -> Result<(), SimulationError> {
        let (shrunk, _) = shrink_in_parallel(self.scenario.clone(), |smaller| {
            on_run();
            Swarm::described(self.describe)?.fails_like(smaller, &self.scenario, violations)
        })?;
        self.scenario = shrunk;
        Ok(())
    }
}
