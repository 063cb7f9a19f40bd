//! Draws the events and settings that each [kind](super::Kind) adds to a scenario.
//!
//! The order of the random draws in a function decides which scenario a seed gives.

use std::ops::RangeInclusive;

use chinwag_protocol::{overlay::Overlay, rumor::GossipConfig};
use rand::{
    RngExt as _,
    rngs::ChaCha8Rng,
    seq::{IndexedRandom as _, SliceRandom as _, index},
};

use crate::{
    Disk, Latency, Skew, Zones,
    scenario::{Action, Bounded, Damage, Demand, Link, SETTLED, SMALL, Scenario, ScenarioEvent},
    seeds::pick,
    swarm::day::MEGABIT,
    workloads::{
        clients::Operation,
        handlers::{Handler, Sending},
        sharing::Share,
    },
};

/// Events happen within this many milliseconds.
pub(crate) const WITHIN: u64 = 5_000;

fn moment(rng: &mut ChaCha8Rng) -> u64 {
    rng.random_range(0..WITHIN)
}

/// Draws how many nodes to add, such that a small network stays small. Returns `None` if that has no room for them.
fn further(nodes: usize, wanted: RangeInclusive<usize>, rng: &mut ChaCha8Rng) -> Option<usize> {
    let room = SMALL.checked_sub(nodes).unwrap_or(usize::MAX);
    (*wanted.start() <= room).then(|| rng.random_range(*wanted.start()..=room.min(*wanted.end())))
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

pub(super) fn early_puts(scenario: &mut Scenario, rng: &mut ChaCha8Rng) {
    let first = scenario.events.first().map_or(WITHIN, |event| event.at);
    match (scenario.watch, scenario.overlay) {
        (None, _) => puts(scenario, WITHIN, rng),
        (Some(_), Overlay::Clique) => puts(scenario, first, rng),
        (Some(_), _) => {}
    }
}

pub(super) fn retention(scenario: &mut Scenario, rng: &mut ChaCha8Rng) {
    scenario.retained = Some(rng.random_range(if scenario.seeds.is_empty() { 1..=4 } else { 4..=16 }));
}

/// Makes some of the bounds tiny.
pub(super) fn bounds(scenario: &mut Scenario, rng: &mut ChaCha8Rng) {
    for &bounded in Bounded::ALL {
        // a node needs room for the groups that exist at one time: `all`, two lasting ones and three of jobs
        let least = match bounded {
            Bounded::Groups => 6,
            Bounded::Rosters => 7,
            _ => 2,
        };
        if rng.random_ratio(1, 3) {
            scenario.bounds.insert(bounded, rng.random_range(least..=8));
        }
    }
    // only the roster of a group without a view can be forgotten
    if let Some(&rosters) = scenario.bounds.get(&Bounded::Rosters) {
        let most = rosters - 1;
        scenario.bounds.entry(Bounded::Groups).and_modify(|groups| *groups = most.min(*groups)).or_insert(most);
    }
}

pub(super) fn deaths(scenario: &mut Scenario, _: &mut ChaCha8Rng) {
    scenario.demands.insert(Demand::Forgetting);
}

/// Clients of actors work through one event of the day, and through a deploy after it. A node may arrive during the day.
pub(super) fn sessions(scenario: &mut Scenario, rng: &mut ChaCha8Rng) {
    use Operation::{Broadcast, Converse, Lead, Post, Provoke, Visit};
    /// The quiet time before the deploy, in milliseconds.
    const DEPLOY: u64 = 8_000;
    scenario.demands.insert(Demand::Succession);
    scenario.bandwidth = scenario.bandwidth.map(|_| 100 * MEGABIT);
    if rng.random_ratio(1, 3) {
        arrivals(scenario, rng);
    }
    let nodes = scenario.nodes;
    let client = |rng: &mut ChaCha8Rng| {
        let what = pick(&[Lead, Lead, Post, Post, Post, Converse, Converse, Converse, Visit], rng);
        Action::Client {
            node: rng.random_range(0..nodes),
            what,
            every: if what == Post { 700 } else { 250 },
            lasts: 5_000,
        }
    };
    let is_turnover = |what: &Action| {
        matches!(
            what,
            Action::Roll { .. }
                | Action::Arrive { .. }
                | Action::Restart { .. }
                | Action::Strike { damage: Damage::Drain, .. }
        )
    };
    let times = Vec::from_iter(scenario.events.iter().filter(|event| is_turnover(&event.what)).map(|event| event.at));
    let at = times.choose(rng).map_or(0, |at| at.saturating_sub(300));
    scenario.events.push(ScenarioEvent { at, what: client(rng) });
    let mut rolled = some(&Vec::from_iter(0..nodes), rng);
    rolled.truncate(3);
    let roll = Action::Roll { nodes: rolled, down: pick(&[0, 2_000], rng), rest: 500 };
    let mut events = vec![(DEPLOY, client(rng)), (DEPLOY, client(rng)), (DEPLOY + rng.random_range(200..1_500), roll)];
    if rng.random_ratio(1, 3) {
        let what = pick(&[Provoke, Provoke, Broadcast], rng);
        events.push((
            pick(&[0, DEPLOY], rng),
            Action::Client { node: rng.random_range(0..nodes), what, every: 1, lasts: 0 },
        ));
    }
    after_the_day(scenario, events);
}

/// A client talks to a crowd of sessions through one event of the day, mostly from or to the node that the event concerns.
pub(super) fn crowds(scenario: &mut Scenario, rng: &mut ChaCha8Rng) {
    let nodes = scenario.nodes;
    scenario.bandwidth = scenario.bandwidth.map(|_| 100 * MEGABIT);
    let is_fault = |event: &&ScenarioEvent| !matches!(event.what, Action::Client { .. } | Action::Check {});
    let Some(event) = Vec::from_iter(scenario.events.iter().filter(is_fault)).choose(rng).copied() else { return };
    let concerned = event.what.nodes().first().copied().filter(|node| *node < nodes);
    // the sessions are on the node after that of their client
    let node = match concerned {
        Some(node) => (node + pick(&[0, nodes - 1, nodes - 1], rng)) % nodes,
        None => rng.random_range(0..nodes),
    };
    let at = event.at.saturating_sub(rng.random_range(0..3_000));
    scenario
        .events
        .push(ScenarioEvent { at, what: Action::Client { node, what: Operation::Mingle, every: 1, lasts: 0 } });
    for _ in 0..rng.random_range(0..4) {
        let node = (node + rng.random_range(0..2)) % nodes;
        scenario.events.push(ScenarioEvent { at: at + rng.random_range(0..3_000), what: Action::Disconnect { node } });
    }
}

/// Clients talk in rooms through some events of the day.
pub(super) fn rooms(scenario: &mut Scenario, rng: &mut ChaCha8Rng) {
    scenario.bandwidth = scenario.bandwidth.map(|_| 100 * MEGABIT);
    let is_fault = |event: &&ScenarioEvent| !matches!(event.what, Action::Client { .. } | Action::Check {});
    let times = Vec::from_iter(scenario.events.iter().filter(is_fault).map(|event| event.at));
    for _ in 0..rng.random_range(1..=3) {
        let Some(at) = times.choose(rng).map(|at| at.saturating_sub(rng.random_range(0..3_000))) else { return };
        let what =
            Action::Client { node: rng.random_range(0..scenario.nodes), what: Operation::Chat, every: 1, lasts: 0 };
        scenario.events.push(ScenarioEvent { at, what });
    }
}

/// Threads stall around other events, for less and for more than the time after which the node's thread stands in for them.
pub(super) fn threads(scenario: &mut Scenario, rng: &mut ChaCha8Rng) {
    let has_actors = |event: &ScenarioEvent| matches!(event.what, Action::Client { .. } | Action::Work { .. });
    if !scenario.events.iter().any(has_actors) {
        return;
    }
    let times = Vec::from_iter(scenario.events.iter().map(|event| event.at));
    for _ in 0..rng.random_range(2..=12) {
        let node = rng.random_range(0..scenario.nodes);
        let what = Action::Stall { node, lasts: pick(&[0, 10, 30, 100, 300], rng), lag: pick(&[0, 0, 1], rng) };
        scenario
            .events
            .push(ScenarioEvent { at: (pick(&times, rng) + rng.random_range(0..400)).saturating_sub(200), what });
    }
}

pub(super) fn lists(scenario: &mut Scenario, rng: &mut ChaCha8Rng) {
    if !scenario.seeds.is_empty() || scenario.has_joins() {
        scenario.absent_seeds = rng.random_range(20..=60);
    }
}

pub(super) fn arrivals(scenario: &mut Scenario, rng: &mut ChaCha8Rng) {
    turnover(scenario, |node| Action::Arrive { node }, rng);
}

pub(super) fn departures(scenario: &mut Scenario, rng: &mut ChaCha8Rng) {
    turnover(scenario, |node| Action::Depart { node }, rng);
}

pub(super) fn silent(scenario: &mut Scenario, rng: &mut ChaCha8Rng) {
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

pub(super) fn slow(scenario: &mut Scenario, rng: &mut ChaCha8Rng) {
    let all = Vec::from_iter(0..scenario.nodes);
    let nodes = if rng.random() { some(&all, rng) } else { all };
    scenario
        .events
        .push(ScenarioEvent { at: moment(rng), what: Action::Slow { nodes, each: rng.random_range(1..=4) } });
}

/// In a quarter of the networks, the nodes of some zones state none. The way between zones is one that the protocol period can follow.
pub(super) fn zones(scenario: &mut Scenario, rng: &mut ChaCha8Rng) {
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
pub(super) fn uneven_links(scenario: &mut Scenario, rng: &mut ChaCha8Rng) {
    let latency = [20, 60, 150].choose(rng).copied().map(Latency::Constant);
    for from in index::sample(rng, scenario.nodes, scenario.nodes / 2) {
        let to = (from + rng.random_range(1..scenario.nodes)) % scenario.nodes;
        scenario.links.push(Link { from, to, latency, loss: None });
    }
}

/// One or two clients send a few streams, of which the first begins shortly before a fault. The node of that fault often sends.
pub(super) fn streams(scenario: &mut Scenario, rng: &mut ChaCha8Rng) {
    // the streams would take minutes on a thin line
    scenario.bandwidth = scenario.bandwidth.map(|_| 100 * MEGABIT);
    let faults =
        Vec::from_iter(scenario.events.iter().filter(|event| !matches!(event.what, Action::Client { .. })).cloned());
    for _ in 0..rng.random_range(1..=2) {
        let Some(fault) = faults.choose(rng) else { return };
        let affected = match fault.what.nodes().first().copied() {
            Some(node) if rng.random::<bool>() => Some(node),
            _ => None,
        };
        let node = affected.unwrap_or(rng.random_range(0..scenario.nodes));
        let what = if rng.random_ratio(2, 3) { Operation::Spread } else { Operation::Tell };
        let every = rng.random_range(50..=2_000);
        let what = Action::Client { node, what, every, lasts: every * rng.random_range(0..=3) };
        scenario.events.push(ScenarioEvent { at: fault.at.saturating_sub(rng.random_range(0..100)), what });
    }
}

pub(super) fn backlogs(scenario: &mut Scenario, rng: &mut ChaCha8Rng) {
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

pub(super) fn absences(scenario: &mut Scenario, rng: &mut ChaCha8Rng) {
    /// Each node is idle for minutes, which takes the simulator too long in a large cluster.
    const MAX_NODES: usize = 4;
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

pub(super) fn restarts(scenario: &mut Scenario, rng: &mut ChaCha8Rng) {
    for _ in 0..rng.random_range(1..=2) {
        let node = rng.random_range(0..scenario.nodes);
        scenario.events.push(ScenarioEvent { at: moment(rng), what: Action::Restart { node } });
    }
}

pub(super) fn clocks(scenario: &mut Scenario, rng: &mut ChaCha8Rng) {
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
pub(super) fn puts(scenario: &mut Scenario, until: u64, rng: &mut ChaCha8Rng) {
    let network: Vec<usize> = (0..scenario.nodes).collect();
    let second = second_cluster(scenario);
    for _ in 0..rng.random_range(1..=3) {
        let second = if second.is_some() && rng.random_range(0..3) == 0 { second.as_ref() } else { None };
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
pub(super) fn early(scenario: &mut Scenario, rng: &mut ChaCha8Rng) {
    scenario.early = true;
    scenario.demands.insert(Demand::Liveness);
    let first = scenario.total();
    let Some(count) = further(scenario.total(), 3..=8, rng) else { return };
    scenario.beside.extend(std::iter::repeat_n(1, count));
    let young: Vec<usize> = (first..first + count).collect();
    let at = moment(rng);
    let victim = any(&young, rng);
    let what = Action::Put { group: "young".to_owned(), on: young.clone(), members: young };
    scenario.events.push(ScenarioEvent { at, what });
    let at = at + rng.random_range(0..3_000);
    scenario.events.push(ScenarioEvent { at, what: Action::Crash { node: victim } });
}

/// Whether a newcomer joins with a group.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Entrance {
    Grouped,
    Ungrouped,
}

/// Adds newcomers, which are numbered last.
fn newcomers(scenario: &mut Scenario, count: usize, entrance: Entrance, rng: &mut ChaCha8Rng) {
    let first = scenario.total();
    scenario.beside.extend(std::iter::repeat_n(1, count));
    for node in first..first + count {
        let through = rng.random_range(0..scenario.nodes);
        let what = Action::Join { node, through: vec![through], ungrouped: entrance == Entrance::Ungrouped };
        scenario.events.push(ScenarioEvent { at: moment(rng), what });
    }
}

pub(super) fn joins(scenario: &mut Scenario, rng: &mut ChaCha8Rng) {
    if scenario.watch.is_none() {
        return;
    }
    let Some(count) = further(scenario.total(), 1..=4, rng) else { return };
    // a newcomer learns all members, whatever the overlay was
    scenario.overlay = Overlay::Clique;
    let first = scenario.events.len();
    newcomers(scenario, count, Entrance::Grouped, rng);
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
pub(super) fn limits(scenario: &mut Scenario, rng: &mut ChaCha8Rng) {
    let is_touched = |node: &usize| scenario.events.iter().any(|event| event.what.nodes().contains(node));
    // the seed is a further node if something happens to each
    let seed = (0..scenario.nodes).find(|node| !is_touched(node)).unwrap_or(scenario.nodes);
    if scenario.watch.is_none()
        || scenario.overlay != Overlay::Clique
        || !scenario.beside.is_empty()
        || scenario.has_lies()
    {
        return;
    }
    let first = scenario.nodes.max(seed + 1);
    let Some(count) = further(first, 3..=6, rng) else { return };
    scenario.nodes = first;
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
pub(super) fn large_joins(scenario: &mut Scenario, rng: &mut ChaCha8Rng) {
    let large = Scenario::new(scenario.seed, rng.random_range(257..320));
    let latency = Latency::Constant(rng.random_range(1..=20));
    *scenario = Scenario { latency, realistic: scenario.realistic, watch: Some(1_000), early: true, ..large };
    // without a group, because its members would be listed to the newcomer
    newcomers(scenario, rng.random_range(1..=3), Entrance::Ungrouped, rng);
}

pub(super) fn clusters(scenario: &mut Scenario, rng: &mut ChaCha8Rng) {
    let first = scenario.total();
    let Some(size) = further(scenario.total(), 2..=8, rng) else { return };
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

pub(super) fn takeovers(scenario: &mut Scenario, rng: &mut ChaCha8Rng) {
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

pub(super) fn merges(scenario: &mut Scenario, rng: &mut ChaCha8Rng) {
    let Some(second) = second_cluster(scenario) else { return };
    let one = rng.random_range(0..scenario.nodes);
    let members = [&[one], &some(&second, rng)[..]].concat();
    let group = "both".to_owned();
    scenario.events.push(ScenarioEvent { at: moment(rng), what: Action::Put { group, on: vec![one], members } });
}

/// Without membership, nothing limits the lives of others. And a node that is in no cluster yet joins the one of the first member that
/// greets it, even if that member should not have done so.
pub(super) fn lies(scenario: &mut Scenario, rng: &mut ChaCha8Rng) {
    if scenario.watch.is_none() || !scenario.beside.is_empty() {
        return;
    }
    let node = rng.random_range(0..scenario.nodes);
    for _ in 0..rng.random_range(1..=3) {
        scenario.events.push(ScenarioEvent { at: moment(rng), what: Action::Lie { node, seed: rng.random() } });
    }
}

/// Gives some nodes disks, and restarts a few of them soon after they have ended. The others forget their state.
pub(super) fn disks(scenario: &mut Scenario, rng: &mut ChaCha8Rng) {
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
pub(super) fn secrets(scenario: &mut Scenario, rng: &mut ChaCha8Rng) {
    for _ in 0..rng.random_range(1..=2) {
        scenario.events.push(ScenarioEvent { at: moment(rng), what: Action::Rotate {} });
    }
}

/// Nodes send messages to the built-in handlers. A network that repeats requests also repeats calls, so it carries rumors only.
pub(super) fn applications(scenario: &mut Scenario, rng: &mut ChaCha8Rng) {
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
pub(super) fn seeds(scenario: &mut Scenario, rng: &mut ChaCha8Rng) {
    if scenario.watch.is_none() || scenario.events.iter().any(|event| matches!(event.what, Action::Lie { .. })) {
        return;
    }
    let first = scenario.total();
    let Some(size) = further(scenario.total(), 3..=7, rng) else { return };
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
    if rng.random_range(0..4) == 0
        && let Some(count) = further(scenario.total(), 10..=40, rng)
    {
        let first = scenario.total();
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
pub(super) fn sharing(scenario: &mut Scenario, rng: &mut ChaCha8Rng) {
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
