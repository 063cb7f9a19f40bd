//! An operator's day: a cluster with seeds and default settings, whose clients go on while one to three things happen to it.

use std::ops::RangeInclusive;

use rand::{
    RngExt as _,
    rngs::ChaCha8Rng,
    seq::{IndexedRandom as _, SliceRandom as _},
};

use super::storm;
use crate::{
    Disk, Latency, Zones,
    scenario::{Action, Damage, Scenario, ScenarioEvent, Target},
    seeds::pick,
    workloads::clients::Operation,
};

/// When the first episode begins. The first writes have spread by then.
pub(crate) const MORNING: u64 = 5_000;

/// The bytes that a slow link carries each second.
pub(crate) const MEGABIT: u64 = 125_000;

/// The latencies between regions, in milliseconds.
const REGION_LATENCIES: RangeInclusive<u32> = 40..=300;

/// The sizes of the clusters of most days. They show most faults, and take a fraction of the time.
const SMALL_CLUSTER_SIZES: RangeInclusive<usize> = 3..=5;

/// The most nodes that a rolling restart replaces.
const MAX_ROLLED: usize = 6;

const HOUR: i64 = 3_600_000;

/// Adds events that begin at [`Day::now`], and returns how long they last.
pub(crate) type Episode = fn(&mut Day) -> u64;

/// A scenario that is being drawn.
pub(crate) struct Day {
    scenario: Scenario,
    rng: ChaCha8Rng,
    /// When the present episode begins.
    now: u64,
    /// The nodes, in an order that is drawn for each episode.
    order: Vec<usize>,
}

/// Draws the size of a cluster, from 3. A third of the days have a large one if they may: the largest, or one of any order of magnitude.
fn size(sizes: RangeInclusive<usize>, rng: &mut ChaCha8Rng) -> usize {
    let least = *sizes.start().max(SMALL_CLUSTER_SIZES.start());
    let most = *sizes.end().max(&least);
    let small = least..=most.min(least.max(*SMALL_CLUSTER_SIZES.end()));
    match rng.random_range(0..12) {
        0 => most,
        1..4 if most > *small.end() => {
            let above = (small.end() + 1) as f64;
            (above * libm::pow((most + 1) as f64 / above, rng.random())) as usize
        }
        _ => rng.random_range(small),
    }
}

/// Draws a day with some of these episodes.
pub(crate) fn draw(seed: u64, episodes: &[Episode], sizes: RangeInclusive<usize>, mut rng: ChaCha8Rng) -> Scenario {
    let nodes = size(sizes, &mut rng);
    let mut day = Day { scenario: Scenario::new(seed, nodes), rng, now: 0, order: (0..nodes).collect() };
    day.set_up();
    day.now = MORNING;
    for _ in 0..day.rng.random_range(1..=3) {
        day.order.shuffle(&mut day.rng);
        let lasts = episodes.choose(&mut day.rng).map_or(0, |episode| episode(&mut day));
        for _ in 0..day.rng.random_range(0..=3) {
            use Operation::{Add, Call, Gossip, Late, Publish, Read, Replace, Set, Stream};
            let what = day.pick(&[Gossip, Gossip, Stream, Late, Call, Set, Add, Read, Replace, Publish]);
            let node = day.rng.random_range(0..nodes);
            day.load(node, what, lasts);
        }
        // some episodes overlap
        day.now += day.pick(&[lasts / 2, lasts + 200, lasts + 3_000, lasts + 8_000, lasts + 18_000]);
    }
    let Day { mut scenario, now, mut rng, .. } = day;
    for event in &mut scenario.events {
        if let Action::Client { what: Operation::Subscribe, lasts, .. } = &mut event.what {
            *lasts = now.saturating_sub(event.at);
        }
    }
    scenario.events.sort_by_key(|event| event.at);
    scenario.bandwidth = rng.random_ratio(1, 4).then_some(MEGABIT);
    if rng.random_ratio(1, 5) {
        scenario.latency = Latency::Constant(rng.random_range(REGION_LATENCIES));
    }
    if rng.random() {
        add_chains(&mut scenario, &mut rng);
    }
    for what in [Operation::Any, Operation::Poll, Operation::Lead, Operation::Replicate] {
        if rng.random_ratio(1, 4) {
            let what = Action::Client { node: rng.random_range(0..nodes), what, every: now / 24, lasts: now };
            scenario.events.insert(0, ScenarioEvent { at: 0, what });
        }
    }
    scenario
}

/// Lets chains of actors run through the first nodes that end.
fn add_chains(scenario: &mut Scenario, rng: &mut ChaCha8Rng) {
    let ends = scenario.events.iter().filter_map(|event| match &event.what {
        Action::Roll { nodes, .. } => Some((event.at, *nodes.first()?)),
        Action::Stop { node } | Action::Restart { node } | Action::Crash { node } => Some((event.at, *node)),
        Action::Strike { target: Target::Node(node), damage: Damage::Drain, .. } => Some((event.at, *node)),
        _ => None,
    });
    for (at, ending) in Vec::from_iter(ends.take(2)) {
        // the node that ends has the first actor of the chain, or the last one
        let node = (ending + scenario.nodes - usize::from(rng.random_ratio(3, 4))) % scenario.nodes;
        let what = Action::Client { node, what: Operation::Chain, every: 900, lasts: 2_000 };
        scenario.events.push(ScenarioEvent { at: at - rng.random_range(0..400), what });
    }
    scenario.events.sort_by_key(|event| event.at);
}

impl Day {
    fn pick<T: Copy>(&mut self, of: &[T]) -> T {
        pick(of, &mut self.rng)
    }

    fn one_in(&mut self, count: u32) -> bool {
        self.rng.random_ratio(1, count)
    }

    /// Adds an event this long after the beginning of the episode.
    fn add(&mut self, after: u64, what: Action) {
        self.scenario.events.push(ScenarioEvent { at: self.now + after, what });
    }

    /// Adds a client that begins shortly before an episode, ends shortly after it, and makes some dozen attempts at most.
    fn load(&mut self, node: usize, what: Operation, lasts: u64) {
        let before = self.rng.random_range(200..1_500);
        let lasts = lasts + 3_000;
        let every = lasts / self.rng.random_range(3..=24);
        let what = Action::Client { node, what, every, lasts };
        self.scenario.events.push(ScenarioEvent { at: self.now - before, what });
    }

    fn subscribe(&mut self, node: usize) {
        let what = Action::Client { node, what: Operation::Subscribe, every: 500, lasts: 0 };
        if !self.scenario.events.iter().any(|event| event.what == what) {
            self.scenario.events.push(ScenarioEvent { at: 0, what });
        }
    }

    /// Drains a node, and starts it again once it has been down for a time.
    fn replace(&mut self, after: u64, node: usize, down: u64) {
        self.add(after, Action::Roll { nodes: vec![node], down, rest: 0 });
    }

    /// Draws the cluster, and what it holds from the morning on.
    fn set_up(&mut self) {
        let nodes = self.scenario.nodes;
        self.scenario.realistic = true;
        self.scenario.watch = Some(1_000);
        self.scenario.seeds = (0..self.pick(&[1, 2, 2, 2, 3, 3, 3, 3])).collect();
        self.scenario.latency = self.pick(&[Latency::Constant(1), Latency::Uniform(1, 5), Latency::Uniform(1, 20)]);
        let disks = self.pick(&[0, 0, 0, 0, nodes / 2, nodes, nodes, nodes]);
        let write = self.pick(&[Latency::Constant(1), Latency::Uniform(1, 20), Latency::Uniform(20, 200)]);
        self.order.shuffle(&mut self.rng);
        self.scenario.disks = self.order[..disks].iter().map(|node| Disk::new(*node, write)).collect();
        self.scenario.disks.sort_by_key(|disk| disk.node);
        for what in [Operation::Set, Operation::Add, Operation::Gossip] {
            let node = self.rng.random_range(0..nodes);
            self.add(0, Action::Client { node, what, every: 100, lasts: 250 });
        }
        for node in 0..nodes {
            if self.one_in(nodes.max(4) as u32) {
                self.subscribe(node);
            }
        }
    }

    /// All nodes restart in turn, or some of a large cluster, each once the one before is ready.
    pub(crate) fn roll(&mut self) -> u64 {
        let rest = self.pick(&[0, 0, 500, 2_000]);
        let count = self.order.len().min(MAX_ROLLED);
        self.add(0, Action::Roll { nodes: self.order[..count].to_vec(), down: 0, rest });
        count as u64 * (1_000 + rest)
    }

    /// One or two nodes drain while another one calls them, or while they have rumors to run.
    pub(crate) fn drain(&mut self) -> u64 {
        if self.one_in(4) {
            return self.end_while_rumor_waits();
        }
        let down = self.pick(&[0, 0, 1_000, 5_000]);
        let user = self.order[2];
        let at = self.rng.random_range(500..1_000);
        self.replace(at, self.order[0], down);
        if self.one_in(4) {
            let at = at + self.rng.random_range(0..300);
            self.replace(at, self.order[1], down);
        }
        let mut client = |node, what, every, lasts| {
            self.scenario.events.push(ScenarioEvent { at: self.now, what: Action::Client { node, what, every, lasts } })
        };
        match self.rng.random_range(0..5) {
            0 | 1 => {
                client(user, Operation::Call, 60, 3_000);
                if self.rng.random() {
                    // the caller's thread is busy
                    let at = at - self.rng.random_range(0..100);
                    self.add(at, Action::Pause { node: user });
                    self.add(at + 1_500, Action::Resume { node: user });
                }
            }
            2 => client(user, Operation::Backlog, 60, 400),
            3 => {
                client(user, Operation::Late, 400, 4_000 + down);
                client(user, Operation::Set, 700, 4_000 + down);
            }
            _ => {
                let what = [Operation::Gossip, Operation::Stream, Operation::Add][self.rng.random_range(0..3)];
                client(self.order[0], what, 50, 1_800);
            }
        }
        3_000 + down
    }

    /// A node ends while a rumor waits for an actor that it has yet to offer. The origin's next rumor arrives just after the restart.
    fn end_while_rumor_waits(&mut self) -> u64 {
        let node = self.order[0];
        let origin = self.order[1];
        self.add(0, Action::Restart { node });
        let every = 3_000 + self.rng.random_range(0..150);
        self.add(2_000, Action::Client { node: origin, what: Operation::Late, every, lasts: 3_500 });
        let what = self.pick(&[Operation::Set, Operation::Stream]);
        self.add(2_200, Action::Client { node: origin, what, every: 1_000, lasts: 0 });
        let end = if self.one_in(3) { Action::Crash { node } } else { Action::Stop { node } };
        self.add(2_500, end);
        self.add(5_000, Action::Restart { node });
        6_000
    }

    /// Several nodes end and start together, and another one may hang while they start.
    pub(crate) fn outage(&mut self) -> u64 {
        let count = self.pick(&[1, 2, 2, 2, 3, self.order.len()]);
        let down = self.pick(&[10, 10, 1_000, 3_000, 8_000]);
        let how = self.rng.random_range(0..5);
        let ending = self.order[..count].to_vec();
        for node in ending {
            match how {
                0 | 1 => self.replace(0, node, down),
                2 => self.add(0, Action::Vanish { node }),
                _ => self.add(0, Action::Crash { node }),
            }
            if how > 1 {
                let late = self.pick(&[0, 0, 5, 500]);
                self.add(down + late, Action::Restart { node });
            }
        }
        let mut lasts = down + 2_000;
        if let Some(&node) = self.order.get(count)
            && self.rng.random()
        {
            lasts += self.pick(&[0, 3_000, 8_000]);
            self.add(down - 5, Action::Pause { node });
            self.add(lasts, Action::Resume { node });
        }
        self.add(down, Action::Client { node: self.order[0], what: Operation::Read, every: 400, lasts: 3_000 });
        lasts
    }

    /// A node leaves while clients use it, and takes part again.
    pub(crate) fn leave(&mut self) -> u64 {
        let node = self.order[0];
        let other = self.order[1];
        let lasts = self.pick(&[1_000, 5_000, 16_000]);
        self.add(0, Action::Leave { node });
        self.add(lasts, Action::Rejoin { node });
        let (subscriber, publisher) = self.pick(&[(node, other), (other, node)]);
        self.subscribe(subscriber);
        self.load(publisher, Operation::Publish, lasts);
        lasts
    }

    /// A clock is wrong for a time, mostly from the start of a process. Later, the two sides of a partition write to the same keys.
    pub(crate) fn wrong_clock(&mut self) -> u64 {
        let node = self.order[0];
        let wrong = self.pick(&[3_000, 6_000, 13_000]);
        let offset = self.pick(&[20_000, HOUR / 2, HOUR, 3 * HOUR, 24 * HOUR]) * self.pick(&[-1, 1]);
        self.add(0, Action::Jump { node, offset });
        if !self.one_in(4) {
            self.replace(0, node, 0);
        }
        self.add(wrong - 500, Action::Client { node, what: Operation::Set, every: 1_000, lasts: 0 });
        self.add(wrong, Action::Jump { node, offset: 0 });
        if self.one_in(3) {
            self.replace(wrong, node, 0);
        }
        if self.one_in(3) {
            return wrong + 2_000;
        }
        let split = wrong + 3_000;
        let first = self.rng.random_range(0..2);
        self.add(split, Action::Partition { sides: vec![vec![self.order[first]]] });
        for node in [self.order[first], self.order[2]] {
            let at = split + self.rng.random_range(0..1_000);
            self.add(at, Action::Client { node, what: Operation::Replace, every: 300, lasts: 5_000 });
        }
        self.add(split + 7_000, Action::Heal {});
        split + 7_000
    }

    /// Two members cannot reach each other, and all others reach both.
    pub(crate) fn cut(&mut self) -> u64 {
        let from = self.order[0];
        let to = self.order[1];
        let lasts = self.pick(&[3_000, 10_000, 18_000]);
        self.add(0, Action::Cut { from, to });
        if !self.one_in(4) {
            self.add(0, Action::Cut { from: to, to: from });
        }
        self.add(lasts, Action::Heal {});
        let what = self.pick(&[Operation::Gossip, Operation::Publish]);
        if what == Operation::Publish {
            self.subscribe(to);
        }
        self.load(from, what, lasts);
        lasts
    }

    /// Messages are slow in one direction: on a few links, from one node, or to one node.
    pub(crate) fn lag(&mut self) -> u64 {
        let node = self.order[..1].to_vec();
        let others = self.order[1..].to_vec();
        let links = match self.rng.random_range(0..4) {
            0 => vec![(node, others)],
            1 => vec![(others, node)],
            _ => (0..self.rng.random_range(1..=self.order.len()))
                .map(|from| {
                    let to = (from + self.rng.random_range(1..self.order.len())) % self.order.len();
                    (vec![self.order[from]], vec![self.order[to]])
                })
                .collect(),
        };
        for (from, to) in links {
            let by = self.pick(&[30, 100, 300, 1_000, 2_500]);
            self.add(0, Action::Lag { from, to, by });
        }
        let lasts = self.pick(&[2_000, 4_000, 8_000]);
        self.add(lasts, Action::Heal {});
        lasts
    }

    /// Many faults overlap.
    pub(crate) fn storm(&mut self) -> u64 {
        let (events, lasts) = storm::draw(self.order.len(), &mut self.rng);
        for ScenarioEvent { at, what } in events {
            self.add(at, what);
        }
        lasts
    }

    /// The network loses messages.
    pub(crate) fn lose(&mut self) -> u64 {
        let share = self.pick(&[0.02, 0.1, 0.2, 0.3]);
        let lasts = self.pick(&[3_000, 6_000, 12_000]);
        self.add(0, Action::Loss { share });
        self.add(lasts, Action::Loss { share: 0.0 });
        lasts
    }

    /// Two of three zones cannot reach each other, and the third reaches both.
    pub(crate) fn sever(&mut self) -> u64 {
        let latency = Latency::Constant(self.pick(&[1, 5, 40]));
        let zones = *self.scenario.zones.get_or_insert(Zones::new(3, latency));
        let node = self.order[0];
        let lasts = self.pick(&[3_000, 10_000, 18_000]);
        let side = |node| Vec::from_iter((0..self.order.len()).filter(|other| zones.of(*other) == zones.of(node)));
        let sides = [side(node), side(node + 1)];
        self.add(0, Action::Sever { sides });
        self.add(lasts, Action::Heal {});
        self.load(node, Operation::Stream, lasts);
        lasts
    }

    /// The network divides, loses messages or breaks links, or a node hangs. A node may restart meanwhile.
    pub(crate) fn split(&mut self) -> u64 {
        let node = self.order[0];
        let lasts = self.pick(&[1_000, 2_000, 4_000, 7_000, 12_000]);
        let (fault, repair) = match self.rng.random_range(0..6) {
            0 => (Action::Pause { node }, Action::Resume { node }),
            1 => (Action::Loss { share: self.pick(&[0.05, 0.15, 0.3]) }, Action::Loss { share: 0.0 }),
            2 => (Action::Disconnect { node }, Action::Disconnect { node: self.order[1] }),
            _ => {
                let side = self.rng.random_range(1..=self.order.len().div_ceil(2));
                (Action::Partition { sides: vec![self.order[..side].to_vec()] }, Action::Heal {})
            }
        };
        self.add(0, fault);
        self.add(lasts, repair);
        let what = self.pick(&[Operation::Gossip, Operation::Stream, Operation::Set, Operation::Publish]);
        self.load(node, what, lasts);
        if self.rng.random() {
            let at = self.rng.random_range(0..lasts);
            let node = self.rng.random_range(0..self.order.len());
            if self.rng.random() { self.replace(at, node, 0) } else { self.add(at, Action::Restart { node }) }
        }
        lasts
    }
}
