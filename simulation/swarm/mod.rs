//! Scenarios that are drawn from seeds, and small scenarios that are made from those that fail.
//!
//! A seed draws an overlay, a network and some failures. Many seeds find combinations that nobody has thought of. A
//! scenario that fails can be replayed by its seed, and is shrunk: events, nodes and faults are removed as long as it
//! still fails.

mod application;
mod bouts;
pub(crate) mod day;
mod report;
mod selection;
mod shrink;
pub(crate) mod storm;
pub(crate) mod traffic;

use std::{collections::BTreeSet, ops::RangeInclusive};

use chinwag_protocol::overlay::Overlay;
use rand::rngs::ChaCha8Rng;
use rand::{RngExt as _, seq::index};

pub use self::{
    application::Swarm,
    report::{Failure, Report},
    shrink::shrink,
};
use super::{
    Latency, SimulationError, Skew, Tracing, edits,
    kinds::{Kind, WITHIN, usual},
    run::Outcome,
    scenario::{Action, Link, SMALL, Scenario, ScenarioEvent},
    seeds::{SCENARIO, generator, pick},
};

/// The largest number of nodes: enough for every code path, and few enough for thousands of seeds in minutes.
const MAX_NODES: usize = 40;

/// The largest number of nodes with membership, whose cost grows with the square of the number.
const MAX_WATCHED: usize = 24;

/// The largest number of nodes of a day.
const MAX_OF_DAY: usize = 30;

/// One in this many days and networks may have more than [`SMALL`] nodes.
const LARGE_ONE_IN: u32 = 32;

/// The largest number of events.
const MAX_EVENTS: usize = 64;

/// The longest message in bytes: several times the size up to which messages are pushed to nodes that may have them.
const MAX_MESSAGE_BYTES: usize = 8_192;

impl Scenario {
    /// The scenario of a seed, with the [`usual`] kinds.
    pub fn drawn(seed: u64) -> Scenario {
        Scenario::drawn_with(seed, &usual())
    }

    /// The scenario of a seed, with these kinds. Its nodes are [realistic](Scenario::realistic).
    pub fn drawn_with(seed: u64, kinds: &BTreeSet<Kind>) -> Scenario {
        let mut rng = generator(seed, SCENARIO, 9);
        let nodes = if rng.random_ratio(1, LARGE_ONE_IN) {
            large(MAX_OF_DAY, &mut rng)
        } else {
            pick(&[3, 3, 3, 3, 3, 3, 3, 3, 4, 4, 5, SMALL], &mut rng)
        };
        Scenario::drawn_among(seed, kinds, nodes..=nodes)
    }

    /// Draws the scenario of `seed` with `kinds`. The number of nodes of a day is within `sizes`.
    fn drawn_among(seed: u64, kinds: &BTreeSet<Kind>, sizes: RangeInclusive<usize>) -> Scenario {
        let mut rng = generator(seed, SCENARIO, 3);
        // the seed has the same day with and without other kinds
        let is_day = rng.random_range(0..4_u32) == 0 || kinds.iter().all(|kind| kind.fits_day());
        if is_day && kinds.iter().any(|kind| kind.episode().is_some()) {
            return Scenario::day(seed, kinds, sizes, rng);
        }
        let with_churn = [Kind::Churn, Kind::Retention, Kind::Lags, Kind::Lists, Kind::Bounds, Kind::Deaths];
        if kinds.contains(&Kind::Churn)
            && (generator(seed, SCENARIO, 11).random_ratio(1, 3) || kinds.iter().all(|kind| with_churn.contains(kind)))
        {
            let churn = edits::churn::draw(seed, generator(seed, SCENARIO, 10));
            return churn.with_kinds(with_churn.into_iter().filter(|kind| kinds.contains(kind)));
        }
        if kinds.contains(&Kind::Edits) && (rng.random_ratio(1, 4) || kinds.len() == 1) {
            return edits::draw::draw(seed, rng);
        }
        Scenario::plain(seed).with_kinds(kinds.iter().copied())
    }

    /// An operator's day, with those of the kinds that a day can have.
    fn day(seed: u64, kinds: &BTreeSet<Kind>, mut sizes: RangeInclusive<usize>, rng: ChaCha8Rng) -> Scenario {
        // splits count twice, because they are of several sorts
        let calm = kinds.iter().chain(kinds.get(&Kind::Splits)).filter(|kind| **kind != Kind::Storms);
        let mut episodes = Vec::from_iter(calm.filter_map(|kind| kind.episode()));
        let mut weather = generator(seed, SCENARIO, 4);
        if kinds.contains(&Kind::Storms) && (episodes.is_empty() || weather.random()) {
            episodes = Vec::from_iter(Kind::Storms.episode());
            // in the smallest cluster, each strike changes the majority
            if weather.random() {
                sizes = *sizes.start()..=*sizes.start();
            }
        }
        day::draw(seed, &episodes, sizes, rng).with_kinds(kinds.iter().copied().filter(|kind| kind.fits_day()))
    }

    fn with_kinds(mut self, kinds: impl Iterator<Item = Kind> + Clone) -> Scenario {
        for kind in Kind::ALL.iter().filter(|kind| kinds.clone().any(|own| own == **kind)) {
            kind.draw(&mut self);
        }
        Scenario { shuffle: true, ..self }
    }

    /// A scenario with a network, partitions and single failures.
    fn plain(seed: u64) -> Scenario {
        let mut rng = generator(seed, SCENARIO, 1);
        let latency = Latency::drawn(&mut rng);
        let is_large = rng.random_ratio(1, LARGE_ONE_IN);
        // the smallest networks have room for newcomers and further clusters
        let any = if is_large { large(MAX_NODES, &mut rng) } else { pick(&[2, 2, 3, 3, 3, 4, 5, SMALL], &mut rng) };
        let (nodes, overlay) = match rng.random_range(0..9) {
            0 if any >= 3 => (any, Overlay::Ring),
            1 if any >= 6 => (any, Overlay::RandomRegular(4)),
            2 => (any, Overlay::Line),
            3 => (any, Overlay::Star),
            // numbers of nodes that form a torus are rare, and are drawn on purpose
            4 if is_large => (rng.random_range(3..=6) * rng.random_range(3..=6), Overlay::Torus),
            5 => (1 << any.ilog2(), Overlay::Hypercube),
            _ => (any, Overlay::Clique),
        };
        // most smaller networks have membership, with a period that the network can follow
        let watched = nodes <= MAX_WATCHED && rng.random_range(0..3) > 0;
        let watch = watched.then_some(((20.0 * latency.mean()) as u64).clamp(200, 1_000));
        // in a third of the networks, one to three clocks are wrong
        let wrong = if rng.random_range(0..3) == 0 { rng.random_range(1..=nodes.min(3)) } else { 0 };
        let mut clocks = index::sample(&mut rng, nodes, wrong).into_vec();
        clocks.sort_unstable();
        let clocks = clocks.into_iter().map(|node| Skew::drawn(node, &mut rng)).collect();
        // half of the networks lose nothing, and half repeat nothing
        let mut share = |most: f64| if rng.random() { rng.random_range(0.0..most) } else { 0.0 };
        let loss = share(0.4);
        let duplication = share(0.3);
        // in a quarter of the networks, some links differ from the others
        let odd = if rng.random_range(0..4) == 0 { rng.random_range(1..=4) } else { 0 };
        let links = (0..odd).map(|_| Link::drawn(nodes, &mut rng)).collect();
        let count = rng.random_range(1..=MAX_EVENTS);
        let mut events: Vec<ScenarioEvent> = (0..count)
            .map(|_| ScenarioEvent { at: rng.random_range(0..WITHIN), what: Action::drawn(nodes, &mut rng) })
            .collect();
        events.sort_by_key(|event| event.at);
        Scenario {
            overlay,
            latency,
            loss,
            duplication,
            realistic: true,
            watch,
            links,
            clocks,
            events,
            ..Scenario::new(seed, nodes)
        }
    }
}

impl Action {
    fn drawn(nodes: usize, rng: &mut ChaCha8Rng) -> Action {
        let kind = rng.random_range(0..23);
        let node = rng.random_range(0..nodes);
        match kind {
            0..8 => {
                Action::Tell { node, bytes: if rng.random() { 0 } else { rng.random_range(0..=MAX_MESSAGE_BYTES) } }
            }
            8..10 => Action::Crash { node },
            10..12 => Action::Restart { node },
            12..14 => Action::Pause { node },
            14..16 => Action::Resume { node },
            16..18 => {
                let away = rng.random_range(1..=nodes);
                let away = index::sample(rng, nodes, away).into_vec();
                // one side or two, and that of the remaining nodes
                let (one, two) = away.split_at(rng.random_range(1..=away.len()));
                let mut sides = vec![one.to_vec(), two.to_vec()];
                sides.retain(|side| !side.is_empty());
                for side in &mut sides {
                    side.sort_unstable();
                }
                Action::Partition { sides }
            }
            18 => Action::Cut { from: node, to: other(node, nodes, rng) },
            19 => Action::Clock(Skew::drawn(node, rng)),
            20 => Action::Loss { share: f64::from(rng.random_range(0..50)) / 100.0 },
            21 => Action::Latency { latency: Latency::drawn(rng) },
            _ => Action::Heal {},
        }
    }
}

/// Draws the size of a large cluster. It costs the square of its size, so the largest ones are rare.
fn large(most: usize, rng: &mut ChaCha8Rng) -> usize {
    (1.0 / rng.random_range(1.0 / (most + 1) as f64..1.0 / (SMALL + 1) as f64)) as usize
}

/// A node other than this one.
fn other(node: usize, nodes: usize, rng: &mut ChaCha8Rng) -> usize {
    (node + rng.random_range(1..nodes)) % nodes
}

impl Link {
    fn drawn(nodes: usize, rng: &mut ChaCha8Rng) -> Link {
        let from = rng.random_range(0..nodes);
        let latency = rng.random::<bool>().then(|| Latency::drawn(rng));
        let loss = rng.random::<bool>().then(|| f64::from(rng.random_range(0..90)) / 100.0);
        Link { from, to: other(from, nodes, rng), latency, loss }
    }
}

impl Latency {
    fn drawn(rng: &mut ChaCha8Rng) -> Latency {
        match rng.random_range(0..3) {
            0 => Latency::Constant(rng.random_range(1..=20)),
            1 => Latency::Uniform(1, rng.random_range(2..=50)),
            _ => Latency::LogNormal { median: rng.random_range(1..=20), sigma: 0.5 },
        }
    }
}

impl Skew {
    fn drawn(node: usize, rng: &mut ChaCha8Rng) -> Skew {
        let rate = f64::from(rng.random_range(80..=125)) / 100.0;
        Skew { node, rate, offset: rng.random_range(-10_000..=10_000) }
    }
}

/// Runs a scenario. A panic is a violation, so that a swarm continues and names the seed.
///
/// # Errors
/// As [`Scenario::run`].
pub fn run(scenario: &Scenario, traced: impl Into<Tracing>) -> Result<Outcome, SimulationError> {
    scenario.run(traced)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{Disk, form::sized};

    #[test]
    fn a_seed_draws_one_valid_scenario_that_survives_serialization() {
        for seed in 0..200 {
            let scenario = Scenario::drawn(seed);
            assert_eq!(scenario, Scenario::drawn(seed));
            assert_eq!(serde_json::from_str::<Scenario>(&scenario.to_json()).unwrap(), scenario);
            scenario.check().unwrap();
        }
    }

    #[test]
    #[cfg_attr(not(feature = "long-tests"), ignore = "long")]
    fn a_permanently_broken_link_is_found_and_shrunk_to() {
        let tell = |at, node| ScenarioEvent { at, what: Action::Tell { node, bytes: 0 } };
        let nodes = sized(4, 8);
        // the link to this node breaks
        let middle = nodes / 2;
        let mut scenario = Scenario {
            absent_seeds: 0,
            max_members: None,
            nodes,
            overlay: Overlay::Line,
            loss: 0.1,
            duplication: 0.1,
            bandwidth: None,
            realistic: false,
            seeds: Vec::new(),
            clocks: vec![Skew { rate: 1.1, ..Skew::none(nodes - 2) }],
            disks: vec![Disk::new(nodes - 3, Latency::Constant(40))],
            events: vec![
                tell(10, 1),
                ScenarioEvent { at: 50, what: Action::Crash { node: nodes - 1 } },
                ScenarioEvent { at: 60, what: Action::Pause { node: middle - 2 } },
                ScenarioEvent { at: 90, what: Action::Break { from: middle - 1, to: middle } },
                ScenarioEvent {
                    at: 300,
                    what: Action::Partition { sides: vec![Vec::from_iter(0..middle - 1), vec![middle - 1, middle]] },
                },
                tell(320, middle - 1),
                ScenarioEvent { at: 400, what: Action::Restart { node: nodes - 1 } },
            ],
            latency: Latency::Uniform(1, 9),
            zones: None,
            seed: 11,
            beside: Vec::new(),
            early: false,
            shuffle: false,
            demands: BTreeSet::new(),
            watch: None,
            retained: None,
            bounds: Default::default(),
            links: vec![Link { from: 1, to: 0, latency: Some(Latency::Constant(90)), loss: Some(0.5) }],
        };
        // each halving of the times takes a run
        for event in &mut scenario.events {
            event.at /= sized(300, 1);
        }
        let found = scenario.run(false).unwrap().violations;
        assert_eq!(found.len(), 1, "{found:?}");
        assert!(found[0].what.contains(&format!("and node {middle} has not")), "{found:?}");
        let failure = Failure::of(scenario, found.clone(), Failure::replay_of(11, &usual())).unwrap();
        assert_eq!((failure.seed, failure.replay.as_str()), (11, "chinwag simulate --swarm 1 --seed 11"));
        assert_eq!(failure.violations, found);
        let left = &failure.shrunk;
        let what: Vec<&Action> = left.events.iter().map(|event| &event.what).collect();
        assert!(matches!(what[..], [Action::Break { from: 0, to: 1 }, Action::Tell { bytes: 0, .. }]), "{what:?}");
        assert_eq!((left.nodes, left.loss, left.duplication), (2, 0.0, 0.0));
        assert_eq!((left.clocks.len(), left.disks.len(), left.links.len()), (0, 0, 0));
        assert_eq!(left.run(false).unwrap().violations[0].check, found[0].check);
    }
}
