//! The kinds of failures and operations that a swarm draws beyond the network, partitions and single failures.
//!
//! Each kind has a random generator of its own, so that adding or removing one kind changes nothing else in the
//! scenario of a seed. The exception are the episodes of an operator's day, which take the place of all other kinds in half of the seeds.
//! Edits do so in an eighth. The kind whose scenarios take minutes is drawn only on request.

mod recipe;

use std::{collections::BTreeSet, fmt, str::FromStr};

use chinwag_protocol::{overlay::Overlay, rumor::GossipConfig};
use rand::{
    RngExt as _,
    rngs::ChaCha8Rng,
    seq::{IndexedRandom as _, SliceRandom as _, index},
};

use self::recipe::Recipe;
use super::{
    Disk, Latency, SimulationError, Skew, Zones,
    scenario::{Action, Demand, Link, SETTLED, Scenario, ScenarioEvent},
    seeds::{SCENARIO, generator},
    swarm::day::{Day, Episode, MEGABIT},
    workloads::{
        clients::Operation,
        handlers::{Handler, Sending},
        sharing::Share,
    },
};

/// Events happen within this many milliseconds.
pub(super) const WITHIN: u64 = 5_000;

/// A kind of failure or operation that a swarm draws in some of its scenarios.
///
/// ```
/// use chinwag_simulation::{Swarm, kinds::Kind};
///
/// let report = Swarm::new().nodes(3).kinds([Kind::Restarts]).run([1])?;
/// assert_eq!(report.failed, 0);
/// # Ok::<(), chinwag_simulation::SimulationError>(())
/// ```
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
#[non_exhaustive]
pub enum Kind {
    /// Hosts that disappear without refusing connections.
    Silent,
    /// Nodes that restart at once on their addresses.
    Restarts,
    /// Restarts with a clock that is set back by up to ten years, or ahead by less than an hour.
    Clocks,
    /// Groups that operators put on nodes, some with a member that dies soon after. With membership, the groups are put
    /// before anything else happens, and only where all nodes know each other.
    Puts,
    /// Groups that operators put at any moment and on any overlay, also with members that a verdict has removed, and
    /// with strangers.
    LatePuts,
    /// Events from the first moment on, before nodes have heard of each other, among them a group of strangers that an
    /// operator puts.
    Early,
    /// Checks that restarted nodes learn the groups that list them, and that newcomers learn all members of their
    /// group.
    Returns,
    /// Newcomers that join through a random node.
    Joins,
    /// Newcomers to a cluster with more members than any limit inside a node.
    LargeJoins,
    /// A second cluster, which does not know the first.
    Clusters,
    /// A node of the second cluster at the address of a dead member of the first.
    Takeovers,
    /// An operator that puts nodes of both clusters into one group.
    Merges,
    /// A member that lies about the others.
    Lies,
    /// Nodes that keep their state on disks, some of which are slow, and that are stopped or crash and then restart.
    Disks,
    /// An operator who replaces the secret of all nodes.
    Secrets,
    /// Rumors, one-way messages and calls for handlers that are slow, fail, pass on errors, or are offered late.
    Applications,
    /// A cluster whose nodes have the same seeds and start in any order. Its seeds stop, restart and move, and many short-lived nodes
    /// come and go.
    Seeds,
    /// Subscriptions, messages of topics, presence, and writes to a map and a counter.
    Sharing,
    /// A rolling restart that waits for each node to be ready. Like the following kinds, it is an episode of an operator's day: a
    /// scenario of its own, with a small cluster that has seeds and clients.
    Rolls,
    /// Nodes that drain while they are called, or while they have rumors to perform.
    Drains,
    /// Several nodes that end and start together, while another one may hang.
    Outages,
    /// A node that leaves, and takes part again.
    Leaves,
    /// A clock that is wrong by up to a day, mostly from the start of a process, and is corrected later.
    Jumps,
    /// Two members that cannot reach each other, while all others reach both.
    Cuts,
    /// Partitions, loss, broken links and pauses during such a day.
    Splits,
    /// Nodes on an overloaded machine, which stay slow after the network has healed.
    Slow,
    /// Zones, also during an operator's day. One of them is lost, and a node restarts in another.
    Zones,
    /// Seeds that are a few of a long list, also during an operator's day.
    Lists,
    /// A limit on members that the nodes which come and go exceed together, and never at once.
    Limits,
    /// Nodes that retain only a few rumors, whatever their own settings say. Members then miss some, and report gaps.
    Retention,
    /// Links that are slow in one direction, as an episode of a day or for all of it.
    Lags,
    /// Loss of messages, as an episode of a day.
    Losses,
    /// Three zones, of which two cannot reach each other during an episode of a day.
    Borders,
    /// Clients that send streams at full rate during a day.
    Streams,
    /// A stream at the end of a day that meets an actor which stops, a drain beside a slow member, or a cut between zones.
    Backlogs,
    /// A scenario of its own, in which a group is put, changed and deleted among joins, spawns, cuts and restarts.
    Edits,
    /// A member that sleeps, is stopped or is cut off at the end of a day, mostly for longer than rumors are retained. It misses the last
    /// rumors of an origin.
    Absences,
    /// Days of crashes, drains, pauses, partitions, cuts and lags that overlap, and last from a millisecond to minutes. They often hit
    /// the node that sends the most, or one that has just answered.
    Storms,
    /// A node that starts only during a day. It is drawn on request.
    Arrivals,
    /// A node that vanishes during a day, and never returns. It is drawn on request.
    Departures,
}

/// Every kind up to [`Kind::Secrets`].
#[deprecated(note = "use `Kind::ALL`, which can grow")]
pub const KINDS: [Kind; 15] = match Kind::ALL.first_chunk() {
    Some(kinds) => *kinds,
    None => unreachable!(),
};

/// The kinds that are drawn by default: all but [`Kind::LargeJoins`], [`Kind::Arrivals`] and [`Kind::Departures`].
pub fn usual() -> BTreeSet<Kind> {
    Kind::ALL.iter().copied().filter(|kind| kind.recipe().is_usual).collect()
}

impl Kind {
    /// Every kind, in the order in which they are drawn.
    pub const ALL: &[Kind] = &[
        Kind::Silent,
        Kind::Restarts,
        Kind::Clocks,
        Kind::LargeJoins,
        Kind::Clusters,
        Kind::Joins,
        Kind::Puts,
        Kind::LatePuts,
        Kind::Early,
        Kind::Returns,
        Kind::Takeovers,
        Kind::Merges,
        Kind::Lies,
        Kind::Disks,
        Kind::Secrets,
        Kind::Applications,
        Kind::Seeds,
        Kind::Sharing,
        Kind::Rolls,
        Kind::Drains,
        Kind::Outages,
        Kind::Leaves,
        Kind::Jumps,
        Kind::Cuts,
        Kind::Splits,
        Kind::Slow,
        Kind::Zones,
        Kind::Lists,
        Kind::Limits,
        Kind::Retention,
        Kind::Lags,
        Kind::Losses,
        Kind::Borders,
        Kind::Streams,
        Kind::Backlogs,
        Kind::Edits,
        Kind::Absences,
        Kind::Storms,
        Kind::Arrivals,
        Kind::Departures,
    ];

    fn recipe(self) -> Recipe {
        let named = Recipe::named;
        let has_seeds = |scenario: &Scenario| !scenario.seeds.is_empty();
        match self {
            Kind::Silent => named("silent").one_in(3, silent),
            Kind::Restarts => named("restarts").one_in(3, restarts),
            Kind::Clocks => named("clocks").one_in(3, clocks),
            Kind::Puts => named("puts").one_in(3, early_puts),
            Kind::LatePuts => named("late-puts").one_in(3, |scenario, rng| puts(scenario, WITHIN, rng)),
            Kind::Early => named("early").one_in(3, early),
            Kind::Returns => named("returns").one_in(1, |scenario, _| scenario.demands.extend([Demand::Groups])),
            Kind::Joins => named("joins").one_in(4, joins),
            // a hundred times as much work as any other kind
            Kind::LargeJoins => named("large-joins").one_in(100, large_joins).on_request(),
            Kind::Clusters => named("clusters").one_in(4, clusters),
            Kind::Takeovers => named("takeovers").one_in(2, takeovers),
            Kind::Merges => named("merges").one_in(2, merges),
            Kind::Lies => named("lies").one_in(3, lies),
            Kind::Disks => named("disks").one_in(3, disks),
            Kind::Secrets => named("secrets").one_in(4, secrets),
            Kind::Applications => named("applications").one_in(4, applications),
            Kind::Seeds => named("seeds").one_in(4, seeds),
            Kind::Sharing => named("sharing").one_in(3, sharing),
            Kind::Rolls => named("rolls").episode(Day::roll),
            Kind::Drains => named("drains").episode(Day::drain),
            Kind::Outages => named("outages").episode(Day::outage),
            Kind::Leaves => named("leaves").episode(Day::leave),
            Kind::Jumps => named("jumps").episode(Day::wrong_clock),
            Kind::Cuts => named("cuts").episode(Day::cut),
            Kind::Splits => named("splits").episode(Day::split),
            Kind::Slow => named("slow").one_in(4, slow),
            Kind::Zones => named("zones").one_in(3, zones).only_if(|scenario| scenario.zones.is_none()).also_in_days(),
            Kind::Lists => named("lists").one_in(5, lists).also_in_days(),
            Kind::Limits => named("limits").one_in(2, limits).replacing_a_limit(),
            Kind::Retention => named("retention").one_in(8, retention).also_in_days().replacing_a_limit(),
            Kind::Lags => named("lags").episode(Day::lag).one_in(2, uneven_links).only_if(has_seeds),
            Kind::Losses => named("losses").episode(Day::lose),
            Kind::Borders => named("borders").episode(Day::sever),
            Kind::Streams => named("streams").one_in(3, streams).only_if(has_seeds).with_streams(),
            Kind::Backlogs => named("backlogs").one_in(5, backlogs).only_if(has_seeds).with_streams(),
            // a scenario of its own
            Kind::Edits => named("edits"),
            Kind::Absences => named("absences").one_in(5, absences).only_if(has_seeds).with_streams(),
            Kind::Storms => named("storms").episode(Day::storm),
            Kind::Arrivals => named("arrivals").one_in(2, arrivals).also_in_days().on_request(),
            Kind::Departures => named("departures").one_in(2, departures).also_in_days().on_request(),
        }
    }

    fn name(self) -> &'static str {
        self.recipe().name
    }

    /// Returns how the kind is drawn, if it belongs to an operator's day.
    pub(super) fn episode(self) -> Option<Episode> {
        self.recipe().episode
    }

    /// Whether a day can have the kind.
    pub(super) fn fits_day(self) -> bool {
        self.recipe().fits_day
    }

    /// Whether the kind has clients of its own, which test chinwag and no application.
    pub(super) fn has_streams(self) -> bool {
        self.recipe().has_streams
    }

    /// Whether the kind replaces a limit of the nodes.
    pub(super) fn is_limit(self) -> bool {
        self.recipe().is_limit
    }

    /// Adds the kind to a scenario if the scenario's seed draws it.
    pub(super) fn draw(self, scenario: &mut Scenario) {
        let mut rng = generator(scenario.seed, SCENARIO, 16 + self as u32);
        self.recipe().draw(scenario, &mut rng);
    }
}

impl fmt::Display for Kind {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.name())
    }
}

impl FromStr for Kind {
    type Err = SimulationError;

    /// Parses the form that [`Display`](fmt::Display) writes.
    ///
    /// # Errors
    /// [`SimulationError::Argument`] with the names of all kinds.
    fn from_str(text: &str) -> Result<Kind, SimulationError> {
        Kind::ALL.iter().copied().find(|kind| kind.name() == text).ok_or_else(|| {
            let shown = text.chars().take(64).collect::<String>();
            let names = Kind::ALL.iter().copied().map(Kind::name).collect::<Vec<_>>().join(", ");
            SimulationError::Argument(format!("unknown kind {shown:?}: expected one of {names}"))
        })
    }
}

fn moment(rng: &mut ChaCha8Rng) -> u64 {
    rng.random_range(0..WITHIN)
}

/// The nodes of the second cluster, or `None` if there is none.
fn second_cluster(scenario: &Scenario) -> Option<Vec<usize>> {
    let mut first = scenario.nodes;
    for size in &scenario.beside {
        if *size > 1 {
            return Some((first..first + size).collect());
        }
        first += size;
    }
    None
}

fn any(of: &[usize], rng: &mut ChaCha8Rng) -> usize {
    of.get(rng.random_range(0..of.len().max(1))).copied().unwrap_or_default()
}

fn some(of: &[usize], rng: &mut ChaCha8Rng) -> Vec<usize> {
    let count = rng.random_range(1..=of.len().max(1)).min(of.len());
    let mut drawn: Vec<usize> =
        index::sample(rng, of.len(), count).into_iter().filter_map(|at| of.get(at).copied()).collect();
    drawn.sort_unstable();
    drawn
}

fn early_puts(scenario: &mut Scenario, rng: &mut ChaCha8Rng) {
    let first = scenario.events.first().map_or(WITHIN, |event| event.at);
    match (scenario.watch, scenario.overlay) {
        (None, _) => puts(scenario, WITHIN, rng),
        (Some(_), Overlay::Clique) => puts(scenario, first, rng),
        (Some(_), _) => {}
    }
}

fn retention(scenario: &mut Scenario, rng: &mut ChaCha8Rng) {
    scenario.retained = Some(rng.random_range(if scenario.seeds.is_empty() { 1..=4 } else { 4..=16 }));
}

fn lists(scenario: &mut Scenario, rng: &mut ChaCha8Rng) {
    if !scenario.seeds.is_empty() || scenario.has_joins() {
        scenario.absent_seeds = rng.random_range(20..=60);
    }
}

fn arrivals(scenario: &mut Scenario, rng: &mut ChaCha8Rng) {
    turnover(scenario, |node| Action::Arrive { node }, rng);
}

fn departures(scenario: &mut Scenario, rng: &mut ChaCha8Rng) {
    turnover(scenario, |node| Action::Depart { node }, rng);
}

fn silent(scenario: &mut Scenario, rng: &mut ChaCha8Rng) {
    for event in &mut scenario.events {
        if let Action::Crash { node } = event.what
            && rng.random()
        {
            event.what = Action::Vanish { node };
        }
    }
    let node = rng.random_range(0..scenario.nodes);
    scenario.events.push(ScenarioEvent { at: moment(rng), what: Action::Vanish { node } });
}

fn slow(scenario: &mut Scenario, rng: &mut ChaCha8Rng) {
    let all = Vec::from_iter(0..scenario.nodes);
    let nodes = if rng.random() { some(&all, rng) } else { all };
    scenario
        .events
        .push(ScenarioEvent { at: moment(rng), what: Action::Slow { nodes, each: rng.random_range(1..=4) } });
}

/// In a quarter of the networks, the nodes of some zones state none. The way between zones is one that the protocol period can follow.
fn zones(scenario: &mut Scenario, rng: &mut ChaCha8Rng) {
    let count = rng.random_range(2..=6);
    let is_day = !scenario.seeds.is_empty();
    let farthest = if is_day { 150 } else { scenario.watch.map_or(40, |period| period as u32 / 20) };
    let stated = rng.random_ratio(1, 4).then(|| rng.random_range(1..count));
    scenario.zones = Some(Zones { count, latency: Latency::Constant(rng.random_range(1..=farthest)), stated });
    // the zone of a day is lost while its last clients still work
    let last = scenario.events.last().map_or(0, |event| event.at);
    let at = if is_day { last + rng.random_range(0..WITHIN) } else { moment(rng) };
    let lost = Vec::from_iter((rng.random_range(0..count)..scenario.nodes).step_by(count));
    let mut events = Vec::new();
    match rng.random_range(0..3) {
        0 if !lost.is_empty() => events.push((at, Action::Partition { sides: vec![lost] })),
        1 => events.extend(lost.into_iter().map(|node| (at, Action::Vanish { node }))),
        _ => {}
    }
    if scenario.watch.is_some() && rng.random() {
        let node = rng.random_range(0..scenario.nodes);
        let at = if is_day { WITHIN } else { moment(rng) };
        events.push((at, Action::Move { node, zone: rng.random_range(0..count) }));
        events.push((
            at,
            if is_day { Action::Roll { nodes: vec![node], down: 0, rest: 0 } } else { Action::Restart { node } },
        ));
    }
    scenario.events.extend(events.into_iter().map(|(at, what)| ScenarioEvent { at, what }));
}

/// Half of the nodes have a slow link to another one, so that a message can be overtaken by its own consequences.
fn uneven_links(scenario: &mut Scenario, rng: &mut ChaCha8Rng) {
    let latency = [20, 60, 150].choose(rng).copied().map(Latency::Constant);
    for from in index::sample(rng, scenario.nodes, scenario.nodes / 2) {
        let to = (from + rng.random_range(1..scenario.nodes)) % scenario.nodes;
        scenario.links.push(Link { from, to, latency, loss: None });
    }
}

/// One or two clients send a few streams, of which the first begins shortly before a fault. The node of that fault often sends.
fn streams(scenario: &mut Scenario, rng: &mut ChaCha8Rng) {
    // the streams would take minutes on a thin line
    scenario.bandwidth = scenario.bandwidth.map(|_| 100 * MEGABIT);
    let faults =
        Vec::from_iter(scenario.events.iter().filter(|event| !matches!(event.what, Action::Client { .. })).cloned());
    for _ in 0..rng.random_range(1..=2) {
        let Some(fault) = faults.choose(rng) else { return };
        let node =
            fault.what.nodes().first().copied().filter(|_| rng.random()).unwrap_or(rng.random_range(0..scenario.nodes));
        let what = if rng.random_ratio(2, 3) { Operation::Spread } else { Operation::Tell };
        let every = rng.random_range(50..=2_000);
        let what = Action::Client { node, what, every, lasts: every * rng.random_range(0..=3) };
        scenario.events.push(ScenarioEvent { at: fault.at.saturating_sub(rng.random_range(0..100)), what });
    }
}

fn backlogs(scenario: &mut Scenario, rng: &mut ChaCha8Rng) {
    /// A flood is 80 rumors, so its origin has to wait for the members.
    const RETAINED: u32 = 64;
    scenario.bandwidth = scenario.bandwidth.map(|_| 100 * MEGABIT);
    let node = rng.random_range(0..scenario.nodes);
    let next = (node + 1) % scenario.nodes;
    let stream = |what| (0, Action::Client { node, what, every: 1, lasts: 0 });
    let slow = (0, Action::Throttle { node: next, each: rng.random_range(5..=20), lasts: 15_000 });
    let events = match rng.random_range(0..3) {
        0 => {
            let what = if rng.random() { Operation::Tell } else { Operation::Spread };
            vec![slow, stream(what), (rng.random_range(0..3_000), Action::Quit { node: next })]
        }
        1 => {
            scenario.retained = Some(RETAINED);
            vec![slow, stream(Operation::Flood), (rng.random_range(0..5_000), Action::Drain { node })]
        }
        _ => {
            scenario.retained = Some(RETAINED);
            let zones = *scenario.zones.get_or_insert(Zones::new(3, Latency::Constant(rng.random_range(1..=40))));
            let side = |node| Vec::from_iter((0..scenario.nodes).filter(|other| zones.of(*other) == zones.of(node)));
            let sides = [side(node), side(next)];
            if sides[0] == sides[1] || sides[0].len() + sides[1].len() == scenario.nodes {
                return;
            }
            vec![(0, Action::Sever { sides }), stream(Operation::Flood), (30_000, Action::Heal {})]
        }
    };
    after_the_day(scenario, events);
}

fn absences(scenario: &mut Scenario, rng: &mut ChaCha8Rng) {
    /// Each node is idle for minutes, which takes the simulator too long in a large cluster.
    const MAX_NODES: usize = 8;
    if scenario.nodes > MAX_NODES {
        return;
    }
    let node = rng.random_range(0..scenario.nodes);
    let mut origin = (node + rng.random_range(1..scenario.nodes)) % scenario.nodes;
    let retained = GossipConfig::default().retained_age.as_millis() as u64;
    let lasts = if rng.random_ratio(1, 4) { retained / 3 } else { retained + rng.random_range(10_000..60_000) };
    let mut events = match rng.random_range(0..4) {
        0 => vec![(0, Action::Sleep { node }), (lasts, Action::Resume { node })],
        1 => vec![(0, Action::Stop { node }), (lasts, Action::Restart { node })],
        way => {
            origin = if way == 2 { origin } else { node };
            vec![(0, Action::Partition { sides: vec![vec![node]] }), (lasts, Action::Heal {})]
        }
    };
    let gossip = |lasts| Action::Client { node: origin, what: Operation::Gossip, every: 1_000, lasts };
    events.push((rng.random_range(1..20_000), gossip(rng.random_range(0..3_000))));
    match rng.random_range(0..4) {
        0 => events.push((lasts - 1_000, gossip(0))),
        1 if origin != node => events.push((30_000, Action::Roll { nodes: vec![origin], down: 0, rest: 0 })),
        2 if origin != node => events.push((30_000, Action::Vanish { node: origin })),
        _ => {}
    }
    after_the_day(scenario, events);
}

/// Adds events that begin once the cluster has recovered from its day, so that the checks have nothing to excuse.
fn after_the_day(scenario: &mut Scenario, events: Vec<(u64, Action)>) {
    let end = |event: &ScenarioEvent| {
        event.at + if let Action::Client { lasts, .. } | Action::Strike { lasts, .. } = event.what { lasts } else { 0 }
    };
    let healed = scenario.events.iter().map(end).max().unwrap_or(0);
    scenario.events.push(ScenarioEvent { at: healed, what: Action::Check {} });
    let begin = healed + 20_000;
    scenario.events.extend(events.into_iter().map(|(after, what)| ScenarioEvent { at: begin + after, what }));
}

/// Lets a node come or go during a day. It is no seed then.
fn turnover(scenario: &mut Scenario, action: fn(usize) -> Action, rng: &mut ChaCha8Rng) {
    let node = rng.random_range(0..scenario.nodes);
    if scenario.seeds.iter().all(|seed| *seed == node) || scenario.latecomers().any(|late| late == node) {
        return;
    }
    scenario.seeds.retain(|seed| *seed != node);
    let last = scenario.events.last().map_or(0, |event| event.at);
    scenario.events.push(ScenarioEvent { at: rng.random_range(0..=last.max(WITHIN)), what: action(node) });
}

fn restarts(scenario: &mut Scenario, rng: &mut ChaCha8Rng) {
    for _ in 0..rng.random_range(1..=2) {
        let node = rng.random_range(0..scenario.nodes);
        scenario.events.push(ScenarioEvent { at: moment(rng), what: Action::Restart { node } });
    }
}

fn clocks(scenario: &mut Scenario, rng: &mut ChaCha8Rng) {
    for _ in 0..rng.random_range(1..=2) {
        let node = rng.random_range(0..scenario.nodes);
        let at = moment(rng);
        let offset = match rng.random_range(0..3) {
            0 => rng.random_range(0..3_600_000),
            1 => -rng.random_range(0..3_600_000),
            _ => -rng.random_range(0..315_360_000_000),
        };
        scenario.events.push(ScenarioEvent { at, what: Action::Clock(Skew { node, rate: 1.0, offset }) });
        scenario.events.push(ScenarioEvent { at, what: Action::Restart { node } });
        let after = at + rng.random_range(1..2_000);
        scenario.events.push(ScenarioEvent { at: after, what: Action::Tell { node, bytes: 0 } });
    }
}

/// Adds groups that are put up to this moment, inclusive.
fn puts(scenario: &mut Scenario, until: u64, rng: &mut ChaCha8Rng) {
    let network: Vec<usize> = (0..scenario.nodes).collect();
    let second = second_cluster(scenario);
    for _ in 0..rng.random_range(1..=3) {
        let second = second.as_ref().filter(|_| rng.random_range(0..3) == 0);
        let among = second.unwrap_or(&network);
        let members = some(among, rng);
        let on = if rng.random_range(0..3) == 0 { some(among, rng) } else { members.clone() };
        let at = rng.random_range(0..=until);
        let victim = any(&members, rng);
        let group = format!("hand{}", rng.random_range(0..3));
        // inserted before the other events of that moment
        scenario.events.insert(0, ScenarioEvent { at, what: Action::Put { group, on, members } });
        if rng.random() {
            let at = at + rng.random_range(0..2_000);
            scenario.events.push(ScenarioEvent { at, what: Action::Crash { node: victim } });
        }
    }
}

/// Lets events happen from the start. It also puts nodes that have never heard of each other into one group, of which
/// one dies soon after.
fn early(scenario: &mut Scenario, rng: &mut ChaCha8Rng) {
    scenario.early = true;
    scenario.demands.insert(Demand::Liveness);
    let first = scenario.total();
    let count = rng.random_range(3..=8);
    scenario.beside.extend(std::iter::repeat_n(1, count));
    let young: Vec<usize> = (first..first + count).collect();
    let at = moment(rng);
    let victim = any(&young, rng);
    let what = Action::Put { group: "young".to_owned(), on: young.clone(), members: young };
    scenario.events.push(ScenarioEvent { at, what });
    let at = at + rng.random_range(0..3_000);
    scenario.events.push(ScenarioEvent { at, what: Action::Crash { node: victim } });
}

/// Adds newcomers, which are numbered last.
fn newcomers(scenario: &mut Scenario, count: usize, ungrouped: bool, rng: &mut ChaCha8Rng) {
    let first = scenario.total();
    scenario.beside.extend(std::iter::repeat_n(1, count));
    for node in first..first + count {
        let through = rng.random_range(0..scenario.nodes);
        let what = Action::Join { node, through: vec![through], ungrouped };
        scenario.events.push(ScenarioEvent { at: moment(rng), what });
    }
}

fn joins(scenario: &mut Scenario, rng: &mut ChaCha8Rng) {
    if scenario.watch.is_none() {
        return;
    }
    // a newcomer learns all members, whatever the overlay was
    scenario.overlay = Overlay::Clique;
    let first = scenario.events.len();
    newcomers(scenario, rng.random_range(1..=4), false, rng);
    // a seed stands still in the middle of a join, for longer than the newcomer waits
    if let ScenarioEvent { at, what: Action::Join { through, .. } } = scenario.events[first].clone()
        && rng.random()
    {
        let node = through[0];
        let trip = (2.0 * scenario.latency.mean()) as u64;
        let at = at + rng.random_range(trip..=4 * trip + 1);
        scenario.events.push(ScenarioEvent { at, what: Action::Pause { node } });
        scenario.events.push(ScenarioEvent { at: at + rng.random_range(2_000..3_000), what: Action::Resume { node } });
    }
}

/// Newcomers follow each other after all else has happened, and the last one stays. Each is gone before the next but one comes.
fn limits(scenario: &mut Scenario, rng: &mut ChaCha8Rng) {
    let is_touched = |node: &usize| scenario.events.iter().any(|event| event.what.nodes().contains(node));
    let Some(seed) = (0..scenario.nodes).find(|node| !is_touched(node)) else { return };
    if scenario.watch.is_none()
        || scenario.overlay != Overlay::Clique
        || !scenario.beside.is_empty()
        || scenario.has_lies()
    {
        return;
    }
    let first = scenario.nodes;
    let count = rng.random_range(4..=6);
    let start = scenario.events.iter().map(|event| event.at).max().unwrap_or(0).max(WITHIN);
    scenario.max_members = Some(scenario.nodes as u32 + 1);
    scenario.beside.extend(std::iter::repeat_n(1, count));
    for (node, at) in (first..first + count).zip((start..).step_by(WITHIN as usize)) {
        scenario.events.push(ScenarioEvent { at, what: Action::Join { node, through: vec![seed], ungrouped: false } });
        let stop = ScenarioEvent { at: at + WITHIN / 2, what: Action::Stop { node } };
        scenario.events.extend((node + 1 < first + count).then_some(stop));
    }
}

/// The cluster exceeds the limits of a node: 256 addresses beyond twice the known members, 128 news items in a message,
/// and 64 strangers.
fn large_joins(scenario: &mut Scenario, rng: &mut ChaCha8Rng) {
    let large = Scenario::new(scenario.seed, rng.random_range(257..320));
    let latency = Latency::Constant(rng.random_range(1..=20));
    *scenario = Scenario { latency, realistic: scenario.realistic, watch: Some(1_000), early: true, ..large };
    // without a group, because its members would be listed to the newcomer
    newcomers(scenario, rng.random_range(1..=3), true, rng);
}

fn clusters(scenario: &mut Scenario, rng: &mut ChaCha8Rng) {
    let first = scenario.total();
    let size = rng.random_range(2..=8);
    scenario.beside.push(size);
    for _ in 0..rng.random_range(1..=4) {
        let node = first + rng.random_range(0..size);
        let what = match rng.random_range(0..4) {
            0 => Action::Crash { node },
            1 => Action::Restart { node },
            _ => Action::Tell { node, bytes: 0 },
        };
        scenario.events.push(ScenarioEvent { at: moment(rng), what });
    }
}

fn takeovers(scenario: &mut Scenario, rng: &mut ChaCha8Rng) {
    let (Some(second), Some(period)) = (second_cluster(scenario), scenario.watch) else { return };
    let node = rng.random_range(0..scenario.nodes);
    // a takeover waits until both clusters have an id
    let at = period * SETTLED + moment(rng);
    scenario.events.push(ScenarioEvent { at, what: Action::Crash { node } });
    let later = at + rng.random_range(0..2 * WITHIN);
    let through = vec![any(&second, rng)];
    scenario.events.push(ScenarioEvent { at: later, what: Action::Join { node, through, ungrouped: false } });
    // one member survives alone
    if scenario.nodes <= 8 && rng.random() {
        let others = (2..scenario.nodes).map(|after| Action::Crash { node: (node + after) % scenario.nodes });
        scenario.events.extend(others.map(|what| ScenarioEvent { at, what }).collect::<Vec<_>>());
    }
}

fn merges(scenario: &mut Scenario, rng: &mut ChaCha8Rng) {
    let Some(second) = second_cluster(scenario) else { return };
    let one = rng.random_range(0..scenario.nodes);
    let members = [&[one], &some(&second, rng)[..]].concat();
    let group = "both".to_owned();
    scenario.events.push(ScenarioEvent { at: moment(rng), what: Action::Put { group, on: vec![one], members } });
}

/// Without membership, nothing limits the lives of others. And a node that is in no cluster yet joins the one of the first member that
/// greets it, even if that member should not have done so.
fn lies(scenario: &mut Scenario, rng: &mut ChaCha8Rng) {
    if scenario.watch.is_none() || !scenario.beside.is_empty() {
        return;
    }
    let node = rng.random_range(0..scenario.nodes);
    for _ in 0..rng.random_range(1..=3) {
        scenario.events.push(ScenarioEvent { at: moment(rng), what: Action::Lie { node, seed: rng.random() } });
    }
}

/// Gives some nodes disks, and restarts a few of them soon after they have ended. The others forget their state.
fn disks(scenario: &mut Scenario, rng: &mut ChaCha8Rng) {
    let network: Vec<usize> = (0..scenario.nodes).collect();
    let with_disks = some(&network, rng);
    let write = |rng: &mut ChaCha8Rng| match rng.random_range(0..3) {
        0 => Latency::Constant(rng.random_range(1..=5)),
        1 => Latency::Uniform(1, rng.random_range(2..=50)),
        _ => Latency::Uniform(20, rng.random_range(100..=1_000)),
    };
    scenario.disks = with_disks.iter().map(|node| Disk::new(*node, write(rng))).collect();
    for _ in 0..rng.random_range(1..=4) {
        let node = any(&with_disks, rng);
        let at = moment(rng);
        let what = match rng.random_range(0..4) {
            0 => Action::Vanish { node },
            1 => Action::Crash { node },
            _ => Action::Stop { node },
        };
        scenario.events.push(ScenarioEvent { at, what });
        // some of the nodes that are stopped have not ended by then
        let at = at + rng.random_range(1..3_000);
        scenario.events.push(ScenarioEvent { at, what: Action::Restart { node } });
    }
}

/// The second change can begin while the first one is under way, and then follows it.
fn secrets(scenario: &mut Scenario, rng: &mut ChaCha8Rng) {
    for _ in 0..rng.random_range(1..=2) {
        scenario.events.push(ScenarioEvent { at: moment(rng), what: Action::Rotate {} });
    }
}

/// Nodes send messages to the built-in handlers. A network that repeats requests also repeats calls, so it carries rumors only.
fn applications(scenario: &mut Scenario, rng: &mut ChaCha8Rng) {
    let ways = if scenario.duplication > 0.0 { 1 } else { 3 };
    for _ in 0..rng.random_range(1..=4) {
        let send = [Sending::Gossip, Sending::Post, Sending::Call][rng.random_range(0..ways)];
        let node = rng.random_range(0..scenario.nodes);
        let handler = Handler::ALL[rng.random_range(0..Handler::ALL.len())];
        scenario.events.push(ScenarioEvent { at: moment(rng), what: Action::Work { node, send, handler } });
    }
    if rng.random() {
        // a large message takes 150 ms or over a second then, and some links break meanwhile
        scenario.bandwidth = Some(if scenario.seed.is_multiple_of(3) { MEGABIT } else { 1_000_000 });
        let post = |event: &ScenarioEvent| match event.what {
            Action::Work { node, send: Sending::Post, .. } => Some((event.at, node)),
            _ => None,
        };
        for (at, node) in scenario.events.iter().filter_map(post).collect::<Vec<_>>() {
            scenario
                .events
                .push(ScenarioEvent { at: at + rng.random_range(0..300), what: Action::Disconnect { node } });
        }
    }
}

/// Adds a cluster whose nodes are all down at first, and are then started with the same seeds, each in an order of its own. A seed
/// runs in the end. A liar would greet nodes that are in no cluster yet, see [`lies`].
fn seeds(scenario: &mut Scenario, rng: &mut ChaCha8Rng) {
    if scenario.watch.is_none() || scenario.events.iter().any(|event| matches!(event.what, Action::Lie { .. })) {
        return;
    }
    let first = scenario.total();
    let size = rng.random_range(3..=7);
    scenario.beside.push(size);
    // the last address is that of a seed that moves there
    let spare = first + size - 1;
    let nodes = (first..first + size - 1).collect::<Vec<_>>();
    let running = some(&nodes, rng);
    let moves = rng.random_range(0..3) == 0;
    let seeds: Vec<usize> = running.iter().copied().chain(moves.then_some(spare)).collect();
    let start = |node: usize, rng: &mut ChaCha8Rng| {
        let mut through = seeds.clone();
        through.shuffle(rng);
        Action::Join { node, through, ungrouped: false }
    };
    let end = |node: usize, rng: &mut ChaCha8Rng| match rng.random_range(0..3) {
        0 => Action::Stop { node },
        1 => Action::Crash { node },
        _ => Action::Vanish { node },
    };
    let mut events: Vec<(u64, Action)> = (first..=spare).map(|node| (0, Action::Crash { node })).collect();
    let spread = if rng.random() { 1 } else { WITHIN };
    events.extend(nodes.iter().map(|node| (rng.random_range(1..=spread), start(*node, rng))));
    for seed in &running {
        let ended = WITHIN + moment(rng);
        let back = 2 * WITHIN + moment(rng);
        if moves || rng.random() {
            events.push((ended, end(*seed, rng)));
            events.extend((!moves).then(|| (back, start(*seed, rng))));
        }
    }
    events.extend(moves.then(|| (WITHIN + 2 * moment(rng), start(spare, rng))));
    if rng.random_range(0..4) == 0 {
        let first = scenario.total();
        let count = rng.random_range(10..=40);
        scenario.beside.extend(std::iter::repeat_n(1, count));
        for node in first..first + count {
            let at = 3 * moment(rng);
            events.extend([(at, start(node, rng)), (at + rng.random_range(1..1_000), end(node, rng))]);
        }
        events.push((3 * WITHIN + 1_000, Action::Partition { sides: vec![some(&nodes, rng)] }));
        events.push((4 * WITHIN + moment(rng), Action::Heal {}));
    }
    scenario.events.extend(events.into_iter().map(|(at, what)| ScenarioEvent { at, what }));
}

/// A few nodes use two topics and two keys, also those that join later. There is more subscribing and publishing than ending.
fn sharing(scenario: &mut Scenario, rng: &mut ChaCha8Rng) {
    use Share::{Add, Publish, Remove, Set, Subscribe, Track, Unsubscribe, Untrack};
    let users: Vec<usize> = (0..rng.random_range(2..=6)).map(|_| rng.random_range(0..scenario.total())).collect();
    // the nodes to which something happens are the interesting ones
    let users =
        [users, scenario.events.iter().filter_map(|event| event.what.nodes().first().copied()).take(6).collect()]
            .concat();
    let last = scenario.events.iter().map(|event| event.at).max().unwrap_or(0).max(WITHIN);
    for _ in 0..rng.random_range(8..=48) {
        let shares = [
            Subscribe,
            Subscribe,
            Publish,
            Publish,
            Publish,
            Unsubscribe,
            Track,
            Track,
            Untrack,
            Set,
            Set,
            Remove,
            Add,
        ];
        let what = shares[rng.random_range(0..shares.len())];
        let name = if rng.random_range(0..4) == 0 { "b" } else { "a" };
        let what = Action::Share { node: any(&users, rng), what, name: name.to_owned() };
        scenario.events.push(ScenarioEvent { at: rng.random_range(0..=last), what });
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::form::sized;

    #[test]
    fn every_kind_is_drawn_and_gives_valid_scenarios() {
        for kind in Kind::ALL.iter().copied() {
            assert_eq!(kind.to_string().parse::<Kind>().unwrap(), kind);
            // some kinds need a second cluster, or a day
            let kinds = [Kind::Clusters, Kind::Joins, Kind::Cuts, kind].into();
            let without =
                [Kind::Clusters, Kind::Joins, Kind::Cuts].into_iter().filter(|other| *other != kind).collect();
            let drawn = (0..400).filter(|seed| {
                let scenario = Scenario::drawn_with(*seed, &kinds);
                scenario.check().unwrap();
                scenario != Scenario::drawn_with(*seed, &without)
            });
            assert!(drawn.take(sized(3, usize::MAX)).count() > 0, "{kind}");
        }
        assert!("late".parse::<Kind>().unwrap_err().to_string().contains("silent"));
    }
}
