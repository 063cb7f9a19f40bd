//! Runs a scenario: its events happen, the network heals, and the [`CHECKS`](checks::CHECKS) must then hold.

#[cfg(test)]
mod tests;

use std::{collections::BTreeMap, rc::Rc, time::Duration};

use chinwag_protocol::{
    call::{Call, Performed, Remote},
    group::Group,
    identity::Gid,
};
use futures_util::FutureExt as _;
use serde::Serialize;
use tokio::task::{JoinHandle, yield_now};

use super::{
    Net, Simulation, SimulationError, Tracing,
    checks::{
        self, CLIENTS, CheckResults, PADDING, Property, READY, SEEDED, SEEDED_WITHIN, TRUE_GAPS, Violation,
        awaiting::time_for_gaps,
        exemptions::Exemption,
        history::{History, Sent, Told},
        timeline::Fault,
    },
    edits::{
        calls,
        chronicle::{Chronicle, Occurrence},
    },
    gid,
    machine::runtime,
    scenario::{Action, Audience, Demand, Edit, GroupChange, Link, SETTLED, Scenario, TICK, strike::strike},
    testing::{
        activities::Activity,
        application::Application,
        trial::Trial,
        witness::{Verbosity, Witness},
    },
    workloads::{
        chains,
        clients::{Client, Operation},
        crowds,
        handlers::{self, BURST, Handler, Sending, Work},
        lies::lie,
        rooms, sessions, sharing, singletons,
        streams::{self, Streams},
    },
};

/// The number of ticks after healing within which every check must hold, and the further ticks for each node of a line
/// that a message may have to pass. They are guesses, several times what was observed.
const TICKS: u64 = 100;
const TICKS_PER_NODE: u64 = 10;

/// The further time with membership, in periods. A removed node is retried every five periods, one node at a time. It
/// is a guess.
const PERIODS: u64 = 500;

/// The further time in the slowest latencies, of which each node of a line may take several. They are guesses.
const LATENCIES: f64 = 40.0;
const LATENCIES_PER_NODE: f64 = 8.0;

/// The further time in writes to the slowest disk, on which a node saves what it has seen before it runs it. A guess.
const WRITES: f64 = 20.0;

/// The further time for topics and values, whose pauses do not depend on the period: several of the longest between comparisons.
const SHARING_TIME: Duration = Duration::from_mins(2);

/// The time within which a cluster with seeds is whole again, twice over.
const REJOIN_TIME: Duration = Duration::from_mins(1);

/// How long the test of an application waits after healing for chinwag to come to rest. An application with work of its own never lets it.
const REST_TIMEOUT: Duration = Duration::from_secs(30);

/// The time between two checks while a run waits for a gap.
const LONG_STEP: Duration = Duration::from_secs(5);

/// The number of nodes above which the checks run only at every tenth tick, because they cost the square of the number.
const LARGE_CLUSTER: usize = 64;

/// The result of a scenario.
#[derive(Clone, Debug, PartialEq, Serialize)]
#[non_exhaustive]
pub struct Outcome {
    /// The checks that failed.
    pub violations: Vec<Violation>,
    /// The times that were longer than usual, and that the manual does not promise. They are no failures.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub delays: Vec<Violation>,
    /// The number of checks made.
    pub checked: u64,
    /// The number of messages that were started.
    pub told: u64,
    /// The number of messages that were not started, because their node was not up.
    pub untold: u64,
    /// The names of the exemptions that the checks have applied.
    pub exemptions: Vec<String>,
    /// The copies of rumors that were sent from one zone to another, or `None` in a network without zones.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub crossings: Option<u64>,
    /// The virtual time from healing until all checks held, or `None` if they did not. It is serialized in
    /// milliseconds.
    #[serde(serialize_with = "milliseconds", rename = "healed_after_ms")]
    pub healed_after: Option<Duration>,
    /// Every message, if the run was traced. It is not serialized.
    #[serde(skip)]
    pub trace: String,
}

fn milliseconds<S: serde::Serializer>(time: &Option<Duration>, serializer: S) -> Result<S::Ok, S::Error> {
    time.map(|time| time.as_millis() as u64).serialize(serializer)
}

/// How far a run has got. It outlives a run that ends at a violation.
#[derive(Default)]
struct RunProgress {
    history: History,
    results: CheckResults,
    healed_after: Option<Duration>,
}

/// Whether the links of a scenario lose their share of messages, or nothing.
#[derive(Clone, Copy, PartialEq, Eq)]
enum LinkQuality {
    Lossy,
    Healed,
}

impl Scenario {
    /// Sets the links that differ from the network.
    fn set_links(&self, net: &Net, quality: LinkQuality) {
        let lossy = quality == LinkQuality::Lossy;
        for Link { from, to, latency, loss } in &self.links {
            if let Some(latency) = latency {
                net.set_link_latency(*from, *to, *latency);
            }
            let broken = Action::Break { from: *from, to: *to };
            if let Some(share) = *loss
                && (lossy || !self.events.iter().any(|event| event.what == broken))
            {
                // the share was checked
                let _ = net.set_link_loss(*from, *to, if lossy { share } else { 0.0 });
            }
        }
    }

    /// Runs the events, heals the network, and makes the checks.
    ///
    /// # Errors
    /// As [`check`](Scenario::check). Nothing has run then.
    pub fn run(&self, traced: impl Into<Tracing>) -> Result<Outcome, SimulationError> {
        self.run_with(&Application::default(), traced.into())
    }

    /// Runs the scenario with `application` on its nodes.
    pub(super) fn run_with(&self, application: &Application, tracing: Tracing) -> Result<Outcome, SimulationError> {
        let mut progress = RunProgress::default();
        let trial =
            self.run_from(&mut progress, application, Verbosity { tracing, prints_panics: true, first_of_seed: None })?;
        let RunProgress { history, results, healed_after } = progress;
        let of_clients = history.journal.borrow().entries.iter().filter(|entry| entry.what.is_rumor()).count();
        let violations = trial.findings.violations;
        Ok(Outcome {
            delays: results.delays,
            checked: results.checked,
            told: (history.told.len() + of_clients) as u64,
            untold: history.untold,
            exemptions: Vec::from_iter(results.exemptions.iter().map(Exemption::name)),
            crossings: self.zones.map(|_| trial.counts.crossings),
            healed_after: if violations.is_empty() { healed_after } else { None },
            trace: trial.recording.map_or(trial.lines, |recording| recording.to_json()),
            violations,
        })
    }

    /// Runs the scenario for a test of `application`.
    pub(super) fn trial(&self, application: &Application, verbosity: Verbosity) -> Result<Trial, SimulationError> {
        self.run_from(&mut RunProgress::default(), application, verbosity)
    }

    fn run_from(
        &self,
        progress: &mut RunProgress,
        application: &Application,
        verbosity: Verbosity,
    ) -> Result<Trial, SimulationError> {
        self.check()?;
        let mut acts = self.events.iter().filter_map(|event| match &event.what {
            Action::Act { name, .. } | Action::Aim { name } => Some(name),
            _ => None,
        });
        if let Some(name) = acts.find(|name| !application.actions.contains_key(*name)) {
            return Err(SimulationError::Argument(format!("no application is simulated that has the action {name:?}")));
        }
        progress.history = self.history();
        self.simulation_with(application).trial(verbosity, |net, witness| {
            Box::pin(async move {
                let mut looks = 0;
                tokio::select! {
                    biased;
                    () = self.happen(&net, &witness, progress, application) => {}
                    () = application.keep_looking(&net, &witness, &mut looks) => {}
                }
                progress.results.checked += looks + application.look(&net, &witness);
                for Violation { check, what, .. } in std::mem::take(&mut progress.results.violations) {
                    witness.report(check, what);
                }
                application.finish(&net, &witness, |activity| matches!(activity, Activity::Check(_))).await;
            })
        })
    }

    /// Returns the simulation, whose nodes have an application and the actors that the clients need.
    fn simulation_with(&self, application: &Application) -> Simulation {
        let mut simulation = self.simulation();
        simulation.setup = application.setup.clone();
        if self.has_client(Operation::is_stream) {
            simulation.setup.on_start(streams::start);
        }
        if self.has_client(|what| what == Operation::Chain) {
            simulation.setup.on_start(chains::start);
        }
        if self.has_client(Operation::needs_singleton) {
            let has_fence = self.demands(Demand::Succession);
            simulation.setup.on_start(move |net, node| singletons::start(net, node, has_fence));
        }
        if self.has_client(Operation::needs_desk) {
            simulation.setup.on_start(sessions::start);
        }
        if self.has_client(|what| what == Operation::Mingle) {
            simulation.setup.on_start(crowds::start);
        }
        if self.has_client(|what| what == Operation::Chat) {
            simulation.setup.on_start(rooms::start);
        }
        simulation
    }

    fn history(&self) -> History {
        let mut history = History::new(self.nodes, &self.beside, self.watch.is_some(), self.demands.clone());
        history.edited = self.edited();
        history.changes_group = !self.keeps_group();
        history.retained = self.retained;
        history.settled = Duration::from_millis(SETTLED * self.watch.unwrap_or_default());
        history.latency = Duration::from_secs_f64(self.slowest() / 1_000.0);
        let later = self
            .events
            .iter()
            .filter_map(|event| if let Action::Clock(skew) = &event.what { Some(skew) } else { None });
        let rates = self.clocks.iter().chain(later).map(|skew| skew.rate);
        history.drift = rates.clone().fold(1.0, f64::max) / rates.fold(1.0, f64::min) - 1.0;
        history
    }

    /// Returns the built-in checks that apply. The test of an application keeps only those that say when the cluster has recovered.
    fn checks(&self, application: &Application) -> Vec<&'static dyn Property> {
        checks::all()
            .filter(|check| (check.applies)(self))
            .filter(|check| {
                !(check.is_final && application.is_tested || check.name == TRUE_GAPS && application.has_code())
            })
            .map(|check| -> &dyn Property { check })
            .collect()
    }

    /// Lets the events happen on a network that has started, heals it, and makes the checks.
    async fn happen(&self, net: &Net, witness: &Rc<Witness>, progress: &mut RunProgress, application: &Application) {
        let mut always = self.checks(application);
        always.retain(|check| check.is_final() && CLIENTS.iter().all(|of| of.name != check.name()));
        net.0
            .network
            .targets
            .is_wanted
            .set(self.events.iter().any(|event| matches!(event.what, Action::Strike { .. } | Action::Aim { .. })));
        if application.is_tested {
            net.until_all_started().await;
        }
        net.advance(self.warm_up()).await;
        if self.loss > 0.0 {
            // the share was checked
            let _ = net.set_loss(self.loss);
        }
        self.set_links(net, LinkQuality::Lossy);
        let mut begun = net.now();
        // the page of a test has the times of its report
        if let Some(recording) = net.0.network.recording.as_ref()
            && !application.is_tested
        {
            recording.borrow_mut().begin(begun);
        }
        let mut events = Vec::from_iter(&self.events);
        let mut tasks = Vec::new();
        events.sort_by_key(|event| event.at);
        for event in events {
            net.advance((begun + Duration::from_millis(event.at)).saturating_sub(net.now())).await;
            if event.what == (Action::Check {}) {
                let interrupted = net.now();
                self.settle(net, witness, std::mem::take(&mut tasks), progress, application).await;
                begun += net.now() - interrupted;
            }
            let RunProgress { history, results, .. } = progress;
            if let Action::Restart { node } | Action::Join { node, .. } = event.what {
                history.will_restart(net, node).await;
            }
            if let Action::Join { node, .. } = event.what {
                history.will_join(net, node).await;
            }
            if let Action::Pause { node } = event.what {
                history.note_unanswered(net, node).await;
            }
            net.read_overflows_at_times();
            tasks.extend(perform(&event.what, net, history, application));
            // a test has hundreds of actions
            if !application.is_tested || !matches!(event.what, Action::Act { .. }) {
                results.checked += application.look(net, witness);
            }
            // what an event has begun leaves its node before the next event of the same instant
            if !application.is_tested {
                yield_now().await;
            }
            results.all(always.iter(), net, history).await;
            if !results.violations.is_empty() {
                return;
            }
        }
        self.settle(net, witness, tasks, progress, application).await;
        progress.results.note_delays(self, net, &progress.history).await;
    }

    /// Waits for these tasks, heals the network, and waits until the checks hold or their time is over.
    async fn settle(
        &self,
        net: &Net,
        witness: &Rc<Witness>,
        tasks: Vec<JoinHandle<()>>,
        RunProgress { history, results, healed_after }: &mut RunProgress,
        application: &Application,
    ) {
        for task in tasks {
            // a panic is reported as such
            let _ = task.await;
        }
        self.heal(net).await;
        let healed = net.now();
        history.healed = healed;
        application.finish(net, witness, |activity| matches!(activity, Activity::Action(..))).await;
        let own = application.eventual(witness);
        let idle = net.now();
        let is_own = |check: &&dyn Property| own.iter().any(|own| own.name() == check.name());
        let mut checks: Vec<&dyn Property> = self.checks(application);
        checks.extend(own.iter().map(|check| -> &dyn Property { check }));
        let mut step =
            Duration::from_millis(if net.len() > LARGE_CLUSTER || !self.seeds.is_empty() { 10 * TICK } else { TICK });
        // messages under way arrive, and the last rumors are sent
        net.advance(Duration::from_millis(2 * TICK)).await;
        while !results.holds(&checks, net, history).await {
            if application.is_tested && net.now() - idle >= REST_TIMEOUT {
                checks.retain(|check| is_own(check) || check.name() == READY);
            }
            if let Some(overtime) = (net.now() - idle).checked_sub(self.time_limit(history)) {
                if overtime >= time_for_gaps(net, history, self.overlay) {
                    results.all(checks.iter(), net, history).await;
                    break;
                }
                results.exemptions.insert(Exemption::GapIsAwaited);
                step = LONG_STEP;
            }
            if net.now() - healed >= SEEDED_WITHIN {
                results.all(checks.iter().filter(|check| check.name() == SEEDED.name), net, history).await;
                // most other checks assume one cluster
                if results.violations.iter().any(|violation| violation.check == SEEDED.name) {
                    break;
                }
            }
            net.advance(step).await;
        }
        *healed_after = Some(net.now() - healed);
    }

    async fn heal(&self, net: &Net) {
        net.heal();
        if net.0.network.conditions.get().loss > 0.0 {
            // 0 is a valid share
            let _ = net.set_loss(0.0);
        }
        self.set_links(net, LinkQuality::Healed);
        for node in (0..net.len()).filter(|node| net.lives(*node) && !net.is_up(*node)) {
            net.resume(node);
        }
        if !self.seeds.is_empty() {
            restore(net).await;
        }
    }

    /// The time for nodes with membership to hear from each other.
    fn warm_up(&self) -> Duration {
        // nodes with seeds are one cluster already
        let periods = if self.early {
            0
        } else if self.seeds.is_empty() {
            10 + self.nodes as u64 / 2
        } else {
            2
        };
        Duration::from_millis(self.watch.map_or(0, |period| period * periods))
    }

    /// The time after healing within which everything must hold.
    fn time_limit(&self, history: &History) -> Duration {
        let mut watched = self.watch.map_or(0, |period| period * PERIODS);
        if !self.seeds.is_empty() {
            watched = REJOIN_TIME.as_millis() as u64;
        }
        let slow = self.slowest() * (LATENCIES + LATENCIES_PER_NODE * self.nodes as f64) + self.slowest_disk() * WRITES;
        Duration::from_millis(TICK * (TICKS + TICKS_PER_NODE * self.total() as u64) + watched + slow as u64)
            + self.handling_time(history)
            + if self.has_shares() { SHARING_TIME } else { Duration::ZERO }
    }

    /// The time that the built-in handlers may take: for their bursts, or until a rumor for a missing method is reported.
    fn handling_time(&self, history: &History) -> Duration {
        let backlog = history.journal.borrow().entries.iter().filter(|entry| entry.what == Operation::Backlog).count();
        if self.works() == 0 && !self.has_client(|what| what.handler().is_some()) {
            Duration::ZERO
        } else {
            2 * handlers::LATEST_OFFER + handlers::SLOW * (BURST * self.works() + backlog as u32)
        }
    }
}

/// Restores a cluster with seeds in the end, as its operator would: all clocks are right, and the first nodes run and take part.
async fn restore(net: &Net) {
    for node in (0..net.len()).filter(|node| net.skew(*node).offset != 0) {
        // 0 is a valid offset
        let _ = net.jump_clock(node, 0);
    }
    for node in 0..net.len() {
        let is_ending =
            net.timeline().lives.get(&(node, net.life(node))).is_some_and(|life| life.stopping <= net.now());
        if node < net.0.seeded && (is_ending || !net.lives(node)) {
            net.until_ended(node, REJOIN_TIME).await;
            net.restart(node);
        }
        if net.timeline().has(Fault::Left(node)) {
            net.rejoin(node);
        }
    }
}

/// Runs an action. Returns its task if the network must not heal before that has ended.
fn perform(action: &Action, net: &Net, history: &mut History, application: &Application) -> Option<JoinHandle<()>> {
    // a node that has just joined does not know the group yet
    let is_member =
        |history: &History, node| net.is_up(node) && history.joined(net, node).is_none() && net.timeline().serves(node);
    if let Action::Vanish { node }
    | Action::Join { node, .. }
    | Action::Start { node, .. }
    | Action::Crash { node }
    | Action::Stop { node }
    | Action::Drain { node }
    | Action::Restart { node } = action
    {
        history.end(net, *node);
    }
    if let Action::Edit { .. } | Action::Groups { .. } | Action::Start { .. } = action {
        history.introduce(net, &action.nodes());
    }
    match action {
        Action::Tell { node, bytes } if is_member(history, *node) => {
            let mut message = format!("message {}", history.told.len());
            message.extend(std::iter::repeat_n(PADDING, bytes.saturating_sub(message.len())));
            net.tell(*node, &message);
            history.told.push(Told { message, service: "record", node: *node, life: net.life(*node), at: net.now() });
        }
        Action::Work { node, send, handler } if is_member(history, *node) => work(net, history, *node, *send, *handler),
        Action::Tell { .. } | Action::Work { .. } => history.untold += 1,
        Action::Act { name, node } => application.begin(net, name, *node),
        Action::Aim { name } => application.begin(net, name, net.0.network.targets.busiest().unwrap_or(0)),
        Action::Lie { node, seed } if net.is_up(*node) => {
            net.0.network.event(format_args!("lie {node}"));
            lie(net, *node, *seed);
        }
        Action::Lie { .. } | Action::Check {} => {}
        Action::Vanish { node } => net.vanish(*node),
        Action::Join { node, through, ungrouped } => {
            let groups = if *ungrouped { Vec::new() } else { vec![gid(net.group())] };
            net.join(*node, through, &groups);
            history.join(net, *node, through, *ungrouped);
        }
        Action::Put { group, on, members } => put(net, history, group, on, members),
        Action::Edit { group, .. } if !history.edited.contains(group) => {}
        &Action::Edit { ref group, node, how, member } => match how {
            Edit::Spawn => calls::spawn(net, node, group, member),
            Edit::Add => calls::edit(net, node, Audience::Group, group, GroupChange::Add { member }),
            Edit::Rem => calls::edit(net, node, Audience::Group, group, GroupChange::Rem { member, by_key: false }),
        },
        Action::Groups { node, on, group, change } => calls::edit(net, *node, *on, group, change.clone()),
        Action::Start { node, through, groups, blank } => {
            net.start_with(*node, through, &Vec::from_iter(groups.iter().map(|group| gid(group))), *blank)
        }
        Action::Crash { node } => net.crash(*node),
        Action::Stop { node } => net.stop(*node),
        Action::Restart { node } => net.restart(*node),
        Action::Pause { node } => {
            net.pause(*node);
        }
        Action::Sleep { node } => net.sleep(*node),
        Action::Arrive { node } => net.arrive(*node),
        Action::Depart { node } => net.depart(*node),
        &Action::Strike { target, damage, lasts } => {
            return Some(runtime::spawn(strike(net.clone(), target, damage, Duration::from_millis(lasts))));
        }
        Action::Resume { node } => net.resume(*node),
        Action::Slow { nodes, each } => {
            for node in nodes {
                net.slow(*node, Duration::from_millis(*each));
            }
        }
        Action::Partition { sides } => {
            history.begin_partition(net);
            net.partition(sides.iter().map(|side| side.iter().copied()));
        }
        Action::Cut { from, to } => net.cut(*from, *to),
        Action::Lag { from, to, by } => {
            for (from, to) in pairs(from, to) {
                net.lag(from, to, Duration::from_millis(*by));
            }
        }
        Action::Sever { sides: [one, other] } => {
            for (from, to) in pairs(one, other).chain(pairs(other, one)) {
                net.cut(from, to);
            }
        }
        // a link may lose everything
        Action::Break { from, to } => drop(net.set_link_loss(*from, *to, 1.0)),
        Action::Heal {} => {
            history.end_partition(net);
            net.heal();
        }
        // the share was checked
        Action::Loss { share } => drop(net.set_loss(*share)),
        Action::Latency { latency } => net.set_latency(*latency),
        // the clock was checked
        Action::Clock(skew) => drop(net.set_clock(*skew)),
        Action::Share { node, what, name } if net.is_up(*node) => {
            sharing::perform(net, &history.ledger, *node, *what, name)
        }
        Action::Share { .. } => {}
        // the zone was checked
        Action::Move { node, zone } => drop(net.set_zone(*node, *zone)),
        Action::Rotate {} => net.rotate_secret(),
        Action::Disconnect { node } => net.break_links(*node),
        Action::Stall { node, lasts, lag } => {
            net.stall_thread(*node, Duration::from_millis(*lasts));
            net.lag_thread(*node, Duration::from_millis(*lag));
        }
        Action::Drain { node } => net.drain(*node),
        Action::Leave { node } => net.leave(*node),
        Action::Rejoin { node } => net.rejoin(*node),
        // the offset was checked
        Action::Jump { node, offset } => drop(net.jump_clock(*node, *offset)),
        Action::Roll { nodes, down, rest } => {
            let net = net.clone();
            let nodes = nodes.clone();
            let [down, rest] = [*down, *rest].map(Duration::from_millis);
            // other checks find a node that is not ready
            return Some(runtime::spawn(async move { net.roll(nodes, down, rest).map(drop).await }));
        }
        Action::Throttle { node, each, lasts } => {
            let [each, lasts] = [*each, *lasts].map(|time| Duration::from_millis(time.into()));
            Streams::of(net).throttled.borrow_mut().insert((*node, net.life(*node)), (each, net.now() + lasts));
        }
        Action::Quit { node } => _ = Streams::of(net).quitting.borrow_mut().insert((*node, net.life(*node))),
        Action::Client { node, what, every, lasts } | Action::Use { node, what, every, lasts, .. } => {
            let group = gid(if let Action::Use { group, .. } = action { group } else { net.group() });
            let journal = history.journal.clone();
            let ledger = history.ledger.clone();
            let client = Client { net: net.clone(), journal, ledger, node: *node, group, what: *what };
            let [every, lasts] = [*every, *lasts].map(Duration::from_millis);
            return Some(runtime::spawn(client.run(every, lasts)));
        }
    }
    None
}

/// Iterates over the links from some nodes to others.
fn pairs<'a>(from: &'a [usize], to: &'a [usize]) -> impl Iterator<Item = (usize, usize)> + 'a {
    from.iter().flat_map(|from| to.iter().map(|to| (*from, *to))).filter(|(from, to)| from != to)
}

/// Makes a node send a burst of messages to a built-in handler.
fn work(net: &Net, history: &mut History, node: usize, how: Sending, handler: Handler) {
    net.0.network.event(format_args!("work {node} {how:?} {handler:?}"));
    let next = (node + 1) % net.len();
    let receivers = if how == Sending::Post { vec![node, next] } else { vec![next] };
    for to in receivers.into_iter().flat_map(|to| [to; BURST as usize]) {
        let mut message = format!("work {}", history.told.len() + history.sent.len());
        // on a link, the first message of a burst takes several frames
        if how == Sending::Post
            && net.0.network.conditions.get().bandwidth.is_some()
            && history.sent.len().is_multiple_of(BURST as usize)
        {
            message.extend(std::iter::repeat_n(PADDING, 150_000));
        }
        let told =
            Told { message: message.clone(), service: handler.names().0, node, life: net.life(node), at: net.now() };
        if send_work(net, node, to, how, handler, message) {
            if how == Sending::Gossip && handler != Handler::Missing {
                history.told.push(told)
            } else {
                history.sent.push(Sent { told, to: (to, net.life(to)), how, handler })
            }
        } else {
            history.untold += 1;
        }
    }
}

/// Puts a group of those members that have a process, on those nodes that are up.
fn put(net: &Net, history: &mut History, group: &str, on: &[usize], members: &[usize]) {
    let members: Vec<usize> = members.iter().copied().filter(|member| net.lives(*member)).collect();
    let on = on.iter().copied().filter(|on| net.is_up(*on));
    let puts = Occurrence::Puts {
        group: group.to_owned(),
        on: on.clone().collect(),
        members: members.clone(),
        answered: BTreeMap::new(),
    };
    let place = net.state::<Chronicle>().add(net.now(), puts);
    for on in on {
        history.put(net, group, on, &members);
        let named: Vec<String> = members.iter().map(usize::to_string).collect();
        net.0.network.event(format_args!("put {group} on {on}: {}", named.join(",")));
        let set: Group = members.iter().map(|member| net.addr(*member)).collect();
        let node = net.node(on);
        let group = group.to_owned();
        let net = net.clone();
        runtime::spawn(async move {
            match node.groups().put(group.as_str(), set).await {
                Ok(_) => net.state::<Chronicle>().finish_put(place, net.now(), on),
                // the node may have ended meanwhile
                Err(why) => log::debug!(target: "chinwag::simulation", "{node:?} could not put {group}: {why}"),
            }
        });
    }
}

/// Sends a message from one node to another, or to all if it is a rumor. Returns whether the node has accepted it.
fn send_work(net: &Net, from: usize, to: usize, how: Sending, handler: Handler, message: String) -> bool {
    let node = net.node(from);
    let to = net.addr(to);
    let (service, method) = handler.names();
    match how {
        Sending::Gossip => net.spread(from, message, Remote::new(service, method)),
        Sending::Post => return node.recipient::<Work>(&to, service, method).do_send(Work(message)).is_ok(),
        Sending::Call => drop(runtime::spawn(async move {
            for _ in 0..BURST {
                let reply =
                    node.call_on(&to, Call::new(Gid::local(), service, method, vec![message.as_str().into()])).await;
                if !reply.is_err_and(|why| why.performed() == Performed::No) {
                    return;
                }
            }
        })),
    }
    true
}
