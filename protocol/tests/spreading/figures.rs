//! How a rumor spreads among many nodes with constant latency and independent loss, as figures.
//!
//! One-way latency is 1 ms. A request whose answer has not come after 4 ms has failed, whether it was run or
//! not. A tick is 200 ms. Every member knows every other.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use chinwag_protocol::Chance;
use chinwag_protocol::fanout::Fanout;
use chinwag_protocol::rumor::{GossipConfig, Input, Timer};
use rand::RngExt;

use crate::network::{Event, Network, Schedule};

#[path = "../support/queue.rs"]
mod queue;

use queue::Queue;

/// The one-way latency.
const LATENCY: Duration = Duration::from_millis(1);
/// The time after which a request without an answer has failed.
const TIMEOUT: Duration = Duration::from_millis(4);
/// After this many ticks a run counts as incomplete.
const LAST_TICK: u32 = 50;

/// The parameters of a simulation.
#[derive(Clone, Debug)]
pub(crate) struct Scenario {
    /// The number of nodes.
    pub members: u32,
    /// The probability that a one-way message is lost.
    pub loss: f64,
    /// The group's fan-out.
    pub fanout: Fanout,
    /// The size of the message.
    pub bytes: usize,
    /// Whether the rumor spreads by arcs, and not as an epidemic.
    pub has_arcs: bool,
    /// The share of nodes that are dead and silent.
    pub dead: f64,
    /// The settings.
    pub config: GossipConfig,
}

/// The result of a run.
#[derive(Clone, Copy, Debug, Default, PartialEq)]
pub(crate) struct Run {
    /// The number of nodes that ran the rumor, including the origin and the dead.
    pub reached: u32,
    /// How often a node ran the rumor again, which must be 0.
    pub repeated: u32,
    /// The time from the send to the last delivery, in latencies.
    pub latencies: f64,
    /// The same in ticks.
    pub ticks: f64,
    /// The number of payloads sent, whether or not they arrived.
    pub payloads: u64,
    /// The number of requests before the last delivery, without comparisons that find no difference.
    pub requests: u64,
    /// The highest hop at which the rumor was run (LDH).
    pub last_hop: u32,
}

/// Delivers after one latency, or loses, what is sent. Ticks happen on time.
struct Timetable {
    loss: f64,
    /// The number of the last timer that was started, by node and by whether it is the tick.
    timers: BTreeMap<(u32, bool), u64>,
    queue: Queue<Event>,
}

impl Schedule for Timetable {
    fn send(&mut self, now: Duration, sent: Event, chance: &mut Chance) {
        let (at, event) = match sent {
            sent if self.loss == 0.0 || !chance.random_bool(self.loss) => (now + LATENCY, sent),
            Event::Request { from, to, token, .. } => (now + TIMEOUT, Event::Failure { node: from, token, peer: to }),
            // The request was sent one latency ago.
            Event::Answer { from, to, token, .. } => {
                (now + TIMEOUT - LATENCY, Event::Failure { node: to, token, peer: from })
            }
            Event::Failure { .. } | Event::Timer { .. } => return,
        };
        self.queue.add(at, event);
    }

    fn start_timer(&mut self, now: Duration, node: u32, timer: Timer, after: Duration) {
        let number = self.queue.add(now + after, Event::Timer { node, timer });
        self.timers.insert((node, timer == Timer::Tick), number);
    }

    fn lose(&mut self, now: Duration, request: Event) {
        if let Event::Request { from, to, token, .. } = request {
            self.queue.add(now + TIMEOUT - LATENCY, Event::Failure { node: from, token, peer: to });
        }
    }

    fn next(&mut self, _now: Duration, _nodes: u32, _chance: &mut Chance) -> Option<(Duration, Event)> {
        loop {
            match self.queue.pop_until(Duration::MAX)? {
                // The node has started its timer again since.
                (_, number, Event::Timer { node, timer }) if self.timers[&(node, timer == Timer::Tick)] != number => {}
                (at, _, event) => return Some((at, event)),
            }
        }
    }
}

fn micros(duration: Duration) -> f64 {
    duration.as_micros() as f64
}

/// Spreads one rumor.
pub(crate) fn spread(scenario: &Scenario, seed: u64) -> Run {
    let count = scenario.members;
    let fanout = scenario.fanout.count(count as usize);
    let config = Arc::new(scenario.config.clone());
    let timetable = Timetable { loss: scenario.loss, timers: BTreeMap::new(), queue: Queue::default() };
    let mut network = Network::new(count, fanout, config, timetable, seed);
    network.has_arcs = scenario.has_arcs;
    network.dead.extend(1..=(f64::from(count) * scenario.dead) as u32);
    let dead = network.dead.len() as u32;
    for node in 0..count {
        network.handle(node, Input::Start);
    }
    assert!(network.broadcast(0, scenario.bytes), "the first rumor of a node was refused");
    let tick = scenario.config.tick;
    while network.reached < u64::from(count - dead) && network.now <= tick * LAST_TICK && network.step() {}
    Run {
        reached: network.reached as u32 + dead,
        repeated: network.repeated as u32,
        latencies: micros(network.now) / micros(LATENCY),
        ticks: micros(network.now) / micros(tick),
        payloads: network.traffic.payloads,
        requests: network.traffic.requests,
        last_hop: network.traffic.last_hop,
    }
}

/// The result of many runs.
#[derive(Clone, Debug)]
pub(crate) struct Summary {
    /// The number of runs in which not all nodes were reached.
    pub incomplete: usize,
    /// How often a node ran a rumor again.
    pub repeated: u32,
    /// The share of nodes that were reached, over all runs.
    pub coverage: f64,
    /// The payloads per node.
    pub payloads: f64,
    /// The requests per node.
    pub requests: f64,
    /// The median of the latencies to the last delivery.
    pub median: f64,
    /// The 90th percentile of the latencies to the last delivery.
    pub ninetieth: f64,
    /// The mean of the ticks to the last delivery.
    pub ticks: f64,
    /// The mean of the highest hop (LDH).
    pub last_hop: f64,
}

/// Runs a scenario with the seeds from `seed` on.
pub(crate) fn summarize(scenario: &Scenario, seed: u64, runs: u64) -> Summary {
    let results: Vec<Run> = (seed..seed + runs).map(|seed| spread(scenario, seed)).collect();
    let count = results.len() as f64;
    let nodes = f64::from(scenario.members);
    let mean = |figure: fn(&Run) -> f64| results.iter().map(figure).sum::<f64>() / count;
    let mut latencies: Vec<f64> = results.iter().map(|run| run.latencies).collect();
    latencies.sort_by(f64::total_cmp);
    // The nearest rank: of ten runs, the ninth is at the 90th percentile.
    let percentile = |share: f64| latencies[((count * share).ceil() as usize).clamp(1, latencies.len()) - 1];
    Summary {
        incomplete: results.iter().filter(|run| run.reached < scenario.members).count(),
        repeated: results.iter().map(|run| run.repeated).sum(),
        coverage: mean(|run| f64::from(run.reached)) / nodes,
        payloads: mean(|run| run.payloads as f64) / nodes,
        requests: mean(|run| run.requests as f64) / nodes,
        median: percentile(0.5),
        ninetieth: percentile(0.9),
        ticks: mean(|run| run.ticks),
        last_hop: mean(|run| f64::from(run.last_hop)),
    }
}
