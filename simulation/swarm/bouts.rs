//! Bouts: one fault each, with a few actions around it, and the checks after it.
//!
//! ```text
//! actions    .  . .      ::::                 . .. .        .  .
//! fault                      [==========================]           check
//!            before      under way            noticed       after
//! ```
//!
//! On a busy day, the next action or restart often replaces what a fault has damaged before any check sees it. A bout has too few actions
//! for that, and has them where they matter: they build up state, are under way when the fault begins, run once the members have noticed
//! it, and use what is left. All weights and times are guesses.

use std::{collections::BTreeSet, ops::RangeInclusive};

use rand::{
    RngExt as _,
    rngs::ChaCha8Rng,
    seq::{IndexedRandom as _, SliceRandom as _},
};

use crate::{
    kinds::Kind,
    scenario::{Action, Scenario, ScenarioEvent},
    seeds::pick,
};

/// The number of bouts times that of nodes. A larger cluster has fewer bouts, because each costs more.
const EFFORT: usize = 24;

/// The fault of a bout.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Blow {
    Disconnect,
    Cut,
    Pause,
    Partition { sides: usize },
    Drain,
    Kill,
}

impl Blow {
    /// Draws milliseconds: less than any timeout, more than the deadline of a call, or enough for a lone node to give up its peers.
    fn draw_length(self, rng: &mut ChaCha8Rng) -> u64 {
        match self {
            Blow::Disconnect => 400,
            Blow::Drain | Blow::Kill => pick(&[10, 1_000, 7_000], rng),
            Blow::Cut | Blow::Pause | Blow::Partition { .. } => pick(&[500, 7_000, 7_000, 15_000, 15_000, 25_000], rng),
        }
    }
}

/// Each fault with its kind and its weight.
const BLOWS: [(Blow, Kind, u32); 7] = [
    (Blow::Disconnect, Kind::Splits, 2),
    (Blow::Cut, Kind::Cuts, 1),
    (Blow::Pause, Kind::Splits, 2),
    (Blow::Partition { sides: 2 }, Kind::Splits, 1),
    (Blow::Partition { sides: 3 }, Kind::Splits, 4),
    (Blow::Drain, Kind::Drains, 1),
    (Blow::Kill, Kind::Outages, 2),
];

struct Bouts<'a> {
    day: &'a Scenario,
    actions: &'a [&'a String],
    events: Vec<ScenarioEvent>,
    rng: ChaCha8Rng,
}

/// Draws the bouts for a day, in order. Only a calm day on one of the two smallest clusters has any, and only if all nodes are there.
pub(super) fn draw(
    day: &Scenario,
    min_nodes: usize,
    kinds: &BTreeSet<Kind>,
    actions: &[&String],
    mut rng: ChaCha8Rng,
) -> Vec<ScenarioEvent> {
    let is_small = (2..=min_nodes.max(3) + 1).contains(&day.nodes);
    let is_calm = !day.events.iter().any(|event| matches!(event.what, Action::Strike { .. } | Action::Arrive { .. }));
    if !is_small || !is_calm || actions.is_empty() {
        return Vec::new();
    }
    let allowed = Vec::from_iter(BLOWS.into_iter().filter(|(_, kind, _)| kinds.contains(kind)));
    let drawn =
        (0..EFFORT.div_ceil(day.nodes)).filter_map(|_| allowed.choose_weighted(&mut rng, |(.., weight)| *weight).ok());
    let mut blows = Vec::from_iter(drawn.map(|(blow, ..)| *blow));
    // a restart wipes out the state that the other faults could damage
    blows.sort_by_key(|blow| matches!(blow, Blow::Drain | Blow::Kill));
    let mut bouts = Bouts { day, actions, events: Vec::new(), rng };
    let mut now = 0;
    for blow in blows {
        now = bouts.bout(now, blow);
    }
    bouts.events.sort_by_key(|event| event.at);
    bouts.events
}

/// Puts bouts before the events of a day.
pub(super) fn prepend(bouts: Vec<ScenarioEvent>, day: &mut Scenario) {
    let length = bouts.last().map_or(0, |event| event.at);
    for event in &mut day.events {
        event.at += length;
    }
    day.events.splice(..0, bouts);
}

impl Bouts<'_> {
    fn add(&mut self, at: u64, what: Action) {
        self.events.push(ScenarioEvent { at, what });
    }

    /// Adds a bout, and returns when it ends.
    fn bout(&mut self, begin: u64, blow: Blow) -> u64 {
        self.wave(begin..=begin + 1_000, 2);
        // an action takes a few messages
        let flight = 5 * (self.day.slowest() as u64 + 1);
        // broken connections harm only what is under way, and they flap
        let is_momentary = blow == Blow::Disconnect;
        let times = if is_momentary { self.rng.random_range(1..=4) } else { 1 };
        let lasts = blow.draw_length(&mut self.rng);
        let mut repair = begin + 2_000;
        for _ in 0..times {
            let onset = repair + flight;
            if is_momentary || self.rng.random_ratio(3, 4) {
                self.wave(onset - flight..=onset, 3);
            }
            self.fault(onset, lasts, blow);
            repair = onset + lasts;
        }
        if self.rng.random_ratio(3, 4) {
            self.wave(repair - lasts / 4..=repair - lasts / 8, 3);
        }
        let end = repair + 3_000;
        if self.rng.random() {
            self.wave(repair..=end, 1);
        }
        self.add(end, Action::Check {});
        end
    }

    /// Adds one of the actions or all of them, each up to `most` times for each node.
    fn wave(&mut self, times: RangeInclusive<u64>, most: usize) {
        let count = pick(&[1, self.actions.len()], &mut self.rng);
        for name in self.actions.sample(&mut self.rng, count) {
            for _ in 0..self.rng.random_range(1..=most * self.day.nodes) {
                let at = self.rng.random_range(times.clone());
                let node = self.rng.random_range(0..self.day.nodes);
                self.add(at, Action::Act { name: (*name).clone(), node });
            }
        }
    }

    /// Adds a fault and its repair.
    fn fault(&mut self, at: u64, lasts: u64, blow: Blow) {
        let mut order = Vec::from_iter(0..self.day.nodes);
        order.shuffle(&mut self.rng);
        let node = order[0];
        match blow {
            Blow::Disconnect => {
                // each connection of the first node has another end
                for &node in &order[1..] {
                    self.add(at, Action::Disconnect { node });
                }
            }
            Blow::Cut => {
                self.add(at, Action::Cut { from: node, to: order[1] });
                self.add(at + lasts, Action::Heal {});
            }
            Blow::Pause => {
                self.add(at, Action::Pause { node });
                self.add(at + lasts, Action::Resume { node });
            }
            Blow::Partition { sides } => {
                // the remaining nodes form the last side
                let size = self.rng.random_range(1..=(order.len() / sides).max(1));
                let sides = order.chunks(size).take(sides - 1).map(<[usize]>::to_vec).collect();
                self.add(at, Action::Partition { sides });
                self.add(at + lasts, Action::Heal {});
            }
            Blow::Drain => self.add(at, Action::Roll { nodes: vec![node], down: lasts, rest: 0 }),
            Blow::Kill => {
                let end = if self.rng.random() { Action::Crash { node } } else { Action::Vanish { node } };
                self.add(at, end);
                self.add(at + lasts, Action::Restart { node });
            }
        }
    }
}
