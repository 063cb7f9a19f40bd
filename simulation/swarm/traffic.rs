//! When and where the actions of an application happen during a day.
//!
//! Most bugs need two actions at the same time, or one at the moment of a fault. So a day has steady traffic, and bursts that mostly begin
//! just before a fault. Each seed draws its own mix, because a bug that needs one action to be rare hides among many of them (Groce and
//! others, "Swarm Testing", 2012).
//!
//! In a storm, actions also go to the node that a strike hits. Some storms have no others, because steady traffic soon overwrites what a
//! fault has left half done.
//!
//! A check after healing sees only what the last actions have left. So these often come during a fault, and a day without
//! [bouts](super::bouts) ends with several short *races*: a few actions while links are slow, and the checks again.

use rand::{
    RngExt as _,
    rngs::ChaCha8Rng,
    seq::{IndexedRandom as _, SliceRandom as _},
};

use super::day::MORNING;
use crate::{
    scenario::{Action, Damage, Scenario, ScenarioEvent, Target},
    seeds::pick,
};

/// The most actions of the steady traffic, which keeps a long day cheap.
const MAX_STEADY: u64 = 200;

/// The most faults that get a burst.
const MAX_BURSTS: usize = 6;

/// The number of races. Together they cost about as much as the day.
const RACES: usize = 12;

struct Traffic<'a> {
    /// Each action as often as its weight says, with the one node that it uses, if it has one.
    mix: Vec<(&'a String, Option<usize>)>,
    scenario: &'a mut Scenario,
    rng: &'a mut ChaCha8Rng,
}

/// Adds the actions of an application to a day.
pub(crate) fn draw(scenario: &mut Scenario, names: &[&String], rng: &mut ChaCha8Rng) {
    let mut mix = Vec::new();
    for &name in names {
        let node = rng.random_ratio(1, 4).then(|| rng.random_range(0..scenario.nodes));
        mix.extend(std::iter::repeat_n((name, node), [1, 4, 4, 8][rng.random_range(0..4)]));
    }
    let faults = moments_of_faults(scenario);
    let last = faults.last().copied().unwrap_or(MORNING);
    let end = match faults.iter().nth_back(1) {
        Some(before) if rng.random_ratio(2, 3) => rng.random_range(*before..=last),
        _ => last + rng.random_range(0..2_000),
    };
    let mut traffic = Traffic { mix, scenario, rng };
    if traffic.aim_at_strikes() == 0 || traffic.rng.random() {
        traffic.fill_day(&faults, end);
    }
}

/// Adds races to the end of a day. There must be at least one action.
pub(crate) fn add_races(scenario: &mut Scenario, names: &[&String], has_lags: bool, rng: &mut ChaCha8Rng) {
    let mut traffic = Traffic { mix: Vec::new(), scenario, rng };
    for _ in 0..RACES {
        traffic.race(names, has_lags);
    }
}

/// Returns the times at which faults begin or end, in order. Those of the later nodes of a rolling restart are estimates.
fn moments_of_faults(scenario: &Scenario) -> Vec<u64> {
    let of_event = |ScenarioEvent { at, what }: &ScenarioEvent| match what {
        Action::Roll { nodes, down, rest } => {
            Vec::from_iter((0..=nodes.len() as u64).map(|turn| at + turn * (500 + down + rest)))
        }
        Action::Strike { lasts, .. } => vec![*at, at + lasts],
        _ => vec![*at],
    };
    let mut moments = Vec::from_iter(scenario.events.iter().flat_map(of_event));
    moments.sort_unstable();
    moments.dedup();
    moments
}

impl Traffic<'_> {
    fn pick(&mut self, of: &[u64]) -> u64 {
        pick(of, self.rng)
    }

    /// Adds steady traffic until `end`, and bursts at some of the moments of faults.
    fn fill_day(&mut self, faults: &[u64], end: u64) {
        let begin = self.rng.random_range(0..MORNING).min(end);
        let pause = self.pick(&[50, 150, 500, 1_000]).max((end - begin) / MAX_STEADY);
        self.add(begin, (end - begin) / pause + 1, pause);
        let bursts = Vec::from_iter(faults.sample(self.rng, MAX_BURSTS).copied().filter(|at| *at <= end));
        for fault in bursts {
            let ahead = self.rng.random();
            self.burst(fault, ahead);
            if self.rng.random() {
                let during = self.rng.random_range(fault..=end);
                self.burst(during, 1.0);
            }
        }
        self.burst(end, 0.0);
    }

    /// Gives the busiest node an action when the network cuts it off, or just before it ends. Returns how many that are.
    fn aim_at_strikes(&mut self) -> usize {
        let mut aimed = Vec::new();
        for ScenarioEvent { at, what } in &self.scenario.events {
            if let Action::Strike { target: Target::Busiest, damage, .. } = what
                && let Some(&(name, _)) = self.mix.choose(self.rng)
                && self.rng.random_ratio(3, 4)
            {
                let ahead = if *damage == Damage::Isolate { 0 } else { self.rng.random_range(1..50) };
                aimed.push(ScenarioEvent { at: at.saturating_sub(ahead), what: Action::Aim { name: name.clone() } });
            }
        }
        self.scenario.events.extend_from_slice(&aimed);
        aimed.len()
    }

    /// Adds a burst, of which a share comes ahead of a moment.
    fn burst(&mut self, at: u64, ahead: f64) {
        let count = self.rng.random_range(4..=24);
        let pause = self.pick(&[1, 5, 20, 60]);
        self.add(at.saturating_sub(((count * pause) as f64 * ahead) as u64), count, pause);
    }

    /// Adds the checks after all events so far, and then a race, in which two nodes take turns with one action each. The slow node hears all
    /// others late, except the fast one. So the last action of the fast node overtakes that of the slow one.
    fn race(&mut self, names: &[&String], has_lags: bool) {
        let mut at = self.scenario.events.iter().map(|event| event.at).max().unwrap_or_default();
        let mut events = vec![ScenarioEvent { at, what: Action::Check {} }];
        let mut racers = Vec::from_iter(0..self.scenario.nodes);
        racers.shuffle(self.rng);
        let others = racers.split_off(racers.len().min(2));
        let by = self.pick(&[200, 400, 800]);
        if has_lags && !others.is_empty() {
            events.push(ScenarioEvent { at, what: Action::Lag { from: others, to: vec![racers[1]], by } });
        }
        let act = |node: &usize| Some(Action::Act { name: (*names.choose(self.rng)?).clone(), node: *node });
        let acts = Vec::from_iter(racers.iter().filter_map(act));
        let longest = self.pick(&[2, by / 2, by / 2, by / 2]);
        for turn in (0..self.pick(&[2, 3, 3, 5]) as usize).rev() {
            at += self.rng.random_range(0..=longest);
            events.push(ScenarioEvent { at, what: acts[turn % acts.len()].clone() });
        }
        self.scenario.events.extend(events);
    }

    /// Adds `count` actions that begin at `from`, with random pauses whose mean length is `pause`.
    fn add(&mut self, from: u64, count: u64, pause: u64) {
        for _ in 0..count {
            let Some(&(name, node)) = self.mix.choose(self.rng) else { return };
            let node = node.unwrap_or(self.rng.random_range(0..self.scenario.nodes));
            let at = from + self.rng.random_range(0..=(count - 1) * pause);
            self.scenario.events.push(ScenarioEvent { at, what: Action::Act { name: name.clone(), node } });
        }
    }
}
