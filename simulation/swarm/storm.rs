//! A storm: strikes that overlap, from a few to several in each second.
//!
//! Each storm has only some sorts of strikes. With all of them at once, a cluster would make no progress that a bug could spoil. The
//! weights are guesses, checked against planted bugs of Raft.

use rand::{RngExt as _, rngs::ChaCha8Rng};

use crate::{
    scenario::{
        Action, ScenarioEvent,
        strike::{Damage, Target},
    },
    seeds::pick,
};

/// Draws the events of a storm that begins at 0, and returns them with its length. Times are in milliseconds.
pub(crate) fn draw(nodes: usize, rng: &mut ChaCha8Rng) -> (Vec<ScenarioEvent>, u64) {
    let length = rng.random_range(10_000..30_000);
    let mut events = Vec::new();
    match rng.random_range(0..3) {
        0 => chase(&mut events, length, rng),
        1 => {
            divide(&mut events, nodes, length, rng);
            scatter(&mut events, Damage::Crash, nodes, length, rng);
        }
        _ => {
            for _ in 0..rng.random_range(1..=4) {
                scatter(&mut events, draw_damage(rng), nodes, length, rng);
            }
        }
    }
    // leases and sessions last longer than these strikes
    if rng.random_ratio(1, 4) {
        let what = Action::Strike {
            target: pick(&[Target::Busiest, Target::Node(rng.random_range(0..nodes))], rng),
            damage: pick(&[Damage::Pause, Damage::Pause, Damage::Isolate, Damage::Vanish], rng),
            lasts: pick(&[20_000, 20_000, 40_000, 70_000, 150_000], rng),
        };
        events.push(ScenarioEvent { at: rng.random_range(0..length), what });
    }
    (events, length)
}

/// Cuts off the busiest node, and then the one that has taken its place, again and again.
fn chase(events: &mut Vec<ScenarioEvent>, length: u64, rng: &mut ChaCha8Rng) {
    let shortest = pick(&[500, 2_000, 2_000, 2_000, 5_000], rng);
    let mut at = 0;
    while at < length {
        let lasts = rng.random_range(shortest..2 * shortest);
        events.push(ScenarioEvent {
            at,
            what: Action::Strike { target: Target::Busiest, damage: Damage::Isolate, lasts },
        });
        at += lasts + 1;
    }
}

/// Keeps two nodes from reaching each other, so that they compete for the others.
fn divide(events: &mut Vec<ScenarioEvent>, nodes: usize, lasts: u64, rng: &mut ChaCha8Rng) {
    let node = rng.random_range(0..nodes);
    for (node, peer) in [(node, 0), ((node + 1) % nodes, nodes - 2)] {
        let what = Action::Strike { target: Target::Node(node), damage: Damage::Cut { peer }, lasts };
        events.push(ScenarioEvent { at: 0, what });
    }
}

/// Adds strikes of one sort at random times.
fn scatter(events: &mut Vec<ScenarioEvent>, damage: Damage, nodes: usize, length: u64, rng: &mut ChaCha8Rng) {
    let longest = match damage {
        Damage::Crash | Damage::Vanish | Damage::Drain => pick(&[10, 10, 300, 5_000], rng),
        _ => pick(&[500, 4_000, 4_000, 8_000], rng),
    };
    let pause = pick(&[700, 700, 1_500, 3_000], rng).max(longest / 3);
    for _ in 0..length / pause {
        let target = pick(&[Target::Busiest, Target::Answerer, Target::Node(rng.random_range(0..nodes))], rng);
        let what = Action::Strike { target, damage: vary(damage, nodes, rng), lasts: rng.random_range(1..=longest) };
        events.push(ScenarioEvent { at: rng.random_range(0..length), what });
    }
}

fn draw_damage(rng: &mut ChaCha8Rng) -> Damage {
    match rng.random_range(0..16) {
        0..4 => Damage::Crash,
        4 => Damage::Vanish,
        5 => Damage::Drain,
        6 => Damage::Pause,
        7..11 => Damage::Isolate,
        11..14 => Damage::Cut { peer: 0 },
        _ => Damage::Lag { peer: 0, by: 0 },
    }
}

/// Draws the details of a damage anew.
fn vary(damage: Damage, nodes: usize, rng: &mut ChaCha8Rng) -> Damage {
    let peer = rng.random_range(0..nodes - 1);
    match damage {
        Damage::Cut { .. } => Damage::Cut { peer },
        Damage::Lag { .. } => Damage::Lag { peer, by: rng.random_range(1..2_500) },
        _ => damage,
    }
}
