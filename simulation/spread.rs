//! An experiment: the spread of one rumor to all nodes, over many seeds.
//!
//! Every node knows its neighbours in the overlay from the start. A random node sends one message with a payload at a
//! random moment of a tick. The run ends when all nodes have the message, or counts as incomplete after 50 ticks. A
//! tick is 200 mean latencies, and a request is repeated if it is not answered within 4. A request and its answer count
//! once, even if they are lost. Idle comparisons do not count: those that found no difference or were lost. Run `r`
//! with seed `s` is run 0 with seed `s + r`. With zones, all times are counted in the longer one of the two latencies.
//!
//! With a [bandwidth](Spread::bandwidth), a run also gets the time in which one node could send the payload to all others twice. The nodes
//! of chinwag then use links, which send a lost message again as TCP does, and have the timeout of real nodes.

use std::time::Duration;

use chinwag_protocol::{fanout::Fanout, group::GroupConfig, overlay::Overlay};
use rand::{RngExt as _, seq::index};
use serde::Serialize;

pub use super::percentiles::Percentiles;

use super::{
    GROUP, Latency, Net, Simulation, SimulationError, Tracing, Zones, gid,
    line::sending_time,
    records::senders::Senders,
    seeds::{SCENARIO, generator},
};

/// The length of a gossip tick in latencies.
pub const TICK: f64 = 200.0;

/// The timeout of a request in latencies. If the latency varies, slow answers count as lost.
pub const TIMEOUT: f64 = 4.0;

/// The number of ticks after which a run is incomplete.
pub const TICKS: f64 = 50.0;

/// The longest mean latency in milliseconds. All other times are in proportion to it, so a longer one shows nothing new
/// and takes longer, because idle nodes act every second.
pub const SLOWEST: f64 = 1_000.0;

/// The largest payload in bytes, which is the limit of a request's body.
pub const MAX_PAYLOAD: usize = 1 << 23;

/// The least bandwidth in bytes a second, which is 8 kbit/s.
pub const MIN_BANDWIDTH: u64 = 1_000;

/// The largest payload with a bandwidth. Rumors are then encoded, and have to fit the limit of a real node together with their heads.
const MAX_PAYLOAD_ON_LINKS: usize = 8_000_000;

/// The longest time for which nodes can retain a rumor. No run is longer.
const MAX_TIME: Duration = Duration::from_hours(24);

/// The default timeout of a real node's requests, in milliseconds.
const TIMEOUT_ON_LINKS: f64 = 2_000.0;

/// The settings of the experiment.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct Spread {
    /// The number of nodes, from 1.
    pub nodes: usize,
    /// Which nodes know each other.
    pub overlay: Overlay,
    /// The number of peers that the rumor is first sent to.
    pub fanout: Fanout,
    /// Whether the rumor spreads as an epidemic, and not by arcs.
    pub epidemic: bool,
    /// The size of the payload in bytes, from 1.
    pub payload_bytes: usize,
    /// The share of transmissions that are lost.
    pub loss: f64,
    /// The share of the nodes that vanish just before the send, unnoticed. The origin is none of them, and a run is complete without them.
    pub silent: f64,
    /// The latency of messages.
    pub latency: Latency,
    /// The zones, between which messages have another latency.
    pub zones: Option<Zones>,
    /// The bytes that each node can send in a second, to all peers together. `None` is no limit. Receiving has none.
    pub bandwidth: Option<u64>,
    /// How long after the send the host of the origin vanishes, with what it has not sent yet. The origin still counts as reached.
    pub origin_dies: Option<Duration>,
    /// The seed of the first run.
    pub seed: u64,
}

/// The result of one run.
#[derive(Clone, Debug, PartialEq)]
#[non_exhaustive]
pub struct Run {
    /// The number of nodes that received the message.
    pub reached: u32,
    /// The time from the send until the last node received it, or `None` if a node did not.
    pub convergence: Option<Duration>,
    /// The number of requests in that time.
    pub requests: u64,
    /// The number of messages with the payload in that time.
    pub payloads: u64,
    /// How many of these went from one zone to another.
    pub crossings: u64,
    /// The most requests that one node made in that time.
    pub busiest_requests: u64,
    /// The most bytes of payload that one node sent in that time, or had queued on its line.
    pub busiest_bytes: u64,
    /// The largest number of hops to a node.
    pub last_hop: u32,
    /// The number of nodes that had received the message by each time after the send.
    pub curve: Vec<(Duration, u32)>,
    /// What was written down of the run: every message, if it was traced.
    pub trace: String,
}

impl Run {
    /// Returns a run in which nothing has happened.
    pub(crate) const fn empty() -> Run {
        Run {
            reached: 0,
            convergence: None,
            requests: 0,
            payloads: 0,
            crossings: 0,
            busiest_requests: 0,
            busiest_bytes: 0,
            last_hop: 0,
            curve: Vec::new(),
            trace: String::new(),
        }
    }

    /// Returns the run with the figures of what its nodes have sent.
    pub(crate) fn with_senders(self, senders: &Senders, payload_bytes: usize) -> Run {
        let total = senders.total();
        let busiest = senders.busiest();
        Run {
            requests: total.requests,
            payloads: total.payloads,
            busiest_requests: busiest.requests,
            busiest_bytes: busiest.payloads * payload_bytes as u64,
            ..self
        }
    }

    /// Returns the mean time from the send until a node received the message, over the nodes that did, without its origin.
    pub fn mean_delay(&self) -> Duration {
        let before = [0].into_iter().chain(self.curve.iter().map(|(_, reached)| *reached));
        let sum: Duration = self.curve.iter().zip(before).map(|((at, reached), before)| *at * (reached - before)).sum();
        sum.checked_div(self.reached.saturating_sub(1)).unwrap_or_default()
    }
}

/// The progress of a run. The simulation has no real clock; a caller that has one can measure the phases.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Progress {
    /// All nodes are up, and the message is sent next.
    Sending,
    /// All nodes have the message, or the time is over. The nodes have not been ended yet.
    Over,
}

impl Spread {
    /// A rumor of 4 kB among nodes that all know each other, on a network with a latency of 1 ms and without loss, with
    /// the seed 1.
    ///
    /// ```
    /// use chinwag_simulation::spread::Spread;
    ///
    /// let mut spread = Spread::new(20);
    /// spread.loss = 0.1;
    /// assert_eq!(spread.run(0, false)?.reached, 20);
    /// # Ok::<(), chinwag_simulation::SimulationError>(())
    /// ```
    pub fn new(nodes: usize) -> Spread {
        Spread {
            nodes,
            overlay: Overlay::Clique,
            fanout: Fanout::Log,
            epidemic: false,
            payload_bytes: 4_096,
            loss: 0.0,
            silent: 0.0,
            latency: Latency::Constant(1),
            zones: None,
            bandwidth: None,
            origin_dies: None,
            seed: 1,
        }
    }

    /// Returns the unit of the experiment's times in milliseconds: the mean latency, or that between zones if it is longer.
    pub fn mean_latency(&self) -> f64 {
        self.zones.iter().map(|zones| zones.latency.mean()).fold(self.latency.mean(), f64::max)
    }

    /// Returns the time after which a run is incomplete.
    pub fn time_limit(&self) -> Duration {
        self.tick().mul_f64(TICKS) + sending_time(self.payload_bytes, self.bandwidth).mul_f64(2.0 * self.nodes as f64)
    }

    fn tick(&self) -> Duration {
        Duration::from_millis((TICK * self.mean_latency()).round() as u64)
    }

    /// Returns the number of nodes that are not silent.
    pub fn living(&self) -> usize {
        self.nodes - ((self.nodes as f64 * self.silent).round() as usize).min(self.nodes.saturating_sub(1))
    }

    /// Draws the silent nodes of a run.
    pub(crate) fn draw_silent(&self, seed: u64, origin: usize) -> Vec<usize> {
        let others = index::sample(&mut generator(seed, SCENARIO, 1), self.nodes - 1, self.nodes - self.living());
        others.into_iter().map(|other| other + usize::from(other >= origin)).collect()
    }

    /// Checks the settings without running anything.
    ///
    /// # Errors
    /// A [`SimulationError`] that says what is invalid.
    pub fn check(&self) -> Result<(), SimulationError> {
        let most = if self.bandwidth.is_some() { MAX_PAYLOAD_ON_LINKS } else { MAX_PAYLOAD };
        if self.payload_bytes == 0 || self.payload_bytes > most {
            return Err(SimulationError::Argument(format!(
                "a payload has 1 to {most} bytes, not {}",
                self.payload_bytes
            )));
        }
        if !(0.0..1.0).contains(&self.silent) {
            let why = format!("the share of silent nodes is from 0 to less than 1, not {}", self.silent);
            return Err(SimulationError::Argument(why));
        }
        let mean = self.mean_latency();
        if mean > SLOWEST {
            let why = format!(
                "a message takes at most {SLOWEST} ms on average where a rumor is measured, as figures are in latencies, \
                 not {mean}"
            );
            return Err(SimulationError::Argument(why));
        }
        if let Some(bandwidth) = self.bandwidth.filter(|bandwidth| *bandwidth < MIN_BANDWIDTH) {
            let why = format!("a node sends at least {} bit/s, not {} bit/s", 8 * MIN_BANDWIDTH, 8 * bandwidth);
            return Err(SimulationError::Argument(why));
        }
        if self.bandwidth.is_some() && self.time_limit() > MAX_TIME {
            let why = "at this bandwidth, a run could take more than a day; use a smaller payload or fewer nodes";
            return Err(SimulationError::Argument(why.to_owned()));
        }
        self.simulation(0).check().map(drop)
    }

    pub(crate) fn simulation(&self, seed: u64) -> Simulation {
        let latency = self.mean_latency();
        let mut timeout = (TIMEOUT * latency).round();
        let mut retained = 2.0 * TICKS * TICK * latency;
        let mut simulation = Simulation::new(seed);
        if let Some(bandwidth) = self.bandwidth {
            timeout = timeout.max(TIMEOUT_ON_LINKS);
            retained = (2 * self.time_limit()).min(MAX_TIME).as_millis() as f64;
            simulation = simulation.with_lines(bandwidth);
        }
        let group = GroupConfig::new(gid(GROUP))
            .with("subset", self.fanout.to_string())
            .with("epidemic", self.epidemic)
            .with("tick", (TICK * latency).round())
            .with("requestTimeout", timeout)
            // no run ends because nodes have dropped the message
            .with("retainedAge", retained);
        // no code is shipped, and nodes need less memory without scripts
        self.zones
            .into_iter()
            .fold(simulation, Simulation::zones)
            .nodes(self.nodes)
            .without_scripts()
            .overlay(self.overlay)
            .latency(self.latency)
            .loss(self.loss)
            .group(group)
    }

    /// Runs once, on this thread.
    ///
    /// # Errors
    /// A [`SimulationError`] if the settings are invalid.
    pub fn run(&self, run: u64, traced: impl Into<Tracing>) -> Result<Run, SimulationError> {
        self.run_with_progress(run, traced, |_| {})
    }

    /// Runs once, and reports the progress.
    ///
    /// # Errors
    /// As [`run`](Spread::run).
    pub fn run_with_progress(
        &self,
        run: u64,
        traced: impl Into<Tracing>,
        progress: impl Fn(Progress),
    ) -> Result<Run, SimulationError> {
        self.run_reporting(run, traced.into(), &progress)
    }

    /// Not generic, so that it is compiled once, and in this crate.
    fn run_reporting(&self, run: u64, tracing: Tracing, progress: &dyn Fn(Progress)) -> Result<Run, SimulationError> {
        self.check()?;
        let seed = self.seed.wrapping_add(run);
        let simulation = self.simulation(seed).tracing(tracing);
        let tick = self.tick();
        // no name in a call contains this character
        let payload = "~".repeat(self.payload_bytes);
        let nodes = self.nodes;
        simulation.run(|net| async move {
            let mut rng = generator(seed, SCENARIO, 0);
            let from = rng.random_range(0..nodes);
            let wait = tick + Duration::from_millis(rng.random_range(0..tick.as_millis() as u64));
            net.advance(wait).await;
            for node in self.draw_silent(seed, from) {
                net.vanish(node);
            }
            net.0.recorder.expect_without(nodes - self.living());
            let start = net.now();
            let before = net.counts();
            net.watch(&payload, from);
            net.0.recorder.count_senders();
            progress(Progress::Sending);
            self.send_and_wait(&net, from, &payload).await;
            progress(Progress::Over);
            let reach = net.reach(&payload);
            let sent = reach.complete.unwrap_or_else(|| net.counts()).since(before);
            let senders = net.0.recorder.take_senders();
            let curve: Vec<_> = reach.curve.into_iter().map(|(at, count)| (at - start, count)).collect();
            let run = Run {
                reached: reach.nodes,
                convergence: reach.complete.and(curve.last().map(|(at, _)| *at)),
                crossings: sent.crossings,
                last_hop: net.last_hop(),
                curve,
                trace: net.written().await,
                ..Run::empty()
            };
            run.with_senders(&senders, self.payload_bytes)
        })
    }

    /// Sends the rumor, lets its origin die when that is due, and waits until the run is over.
    async fn send_and_wait(&self, net: &Net, origin: usize, payload: &str) {
        let limit = self.time_limit();
        let lives_for = self.origin_dies.unwrap_or(limit).min(limit);
        if lives_for.is_zero() {
            net.0.recorder.hear(origin, 0, &[payload.into()]);
        } else {
            net.tell(origin, payload);
        }
        if !net.until_all_heard(payload, lives_for).await && lives_for < limit {
            net.vanish(origin);
            net.until_all_heard(payload, limit - lives_for).await;
        }
    }

    /// Summarizes several runs.
    pub fn report(&self, runs: &[Run], wall: Duration) -> Report {
        let nodes = self.nodes as f64;
        let mean = |of: &dyn Fn(&Run) -> f64| runs.iter().map(of).sum::<f64>() / runs.len().max(1) as f64;
        let latency = self.mean_latency();
        let mut times_ms: Vec<f64> =
            runs.iter().filter_map(|run| Some(run.convergence?.as_secs_f64() * 1_000.0)).collect();
        times_ms.sort_by(f64::total_cmp);
        let latencies = Vec::from_iter(times_ms.iter().map(|time| time / latency));
        let payloads = mean(&|run| run.payloads as f64);
        let spreading = Vec::from_iter(runs.iter().filter(|run| run.reached > 1));
        // the sum of no numbers would be -0
        let delays_ms = spreading.iter().fold(0.0, |sum, run| sum + run.mean_delay().as_secs_f64() * 1_000.0);
        let receivers = mean(&|run| run.reached.saturating_sub(1).into());
        let converged = Percentiles::of(&latencies);
        Report {
            nodes: self.nodes,
            runs: runs.len(),
            seed: self.seed,
            loss: self.loss,
            silent: self.silent,
            latency: self.latency.to_string(),
            zones: self.zones,
            crossings: self.zones.map(|_| mean(&|run| run.crossings as f64)),
            overlay: self.overlay.to_string(),
            fanout: self.fanout.to_string(),
            payload_bytes: self.payload_bytes,
            bandwidth: self.bandwidth,
            origin_dies_ms: self.origin_dies.map(|time| time.as_secs_f64() * 1_000.0),
            coverage: mean(&|run| f64::from(run.reached)) / self.living() as f64,
            incomplete_runs: runs.iter().filter(|run| run.convergence.is_none()).count(),
            payloads_per_node: payloads / nodes,
            requests_per_node: mean(&|run| run.requests as f64) / nodes,
            busiest_requests: mean(&|run| run.busiest_requests as f64),
            busiest_bytes: mean(&|run| run.busiest_bytes as f64),
            rmr: (receivers > 0.0).then(|| payloads / receivers - 1.0),
            ldh: mean(&|run| run.last_hop.into()),
            mean_delay_latencies: delays_ms / latency / spreading.len().max(1) as f64,
            mean_delay_ms: delays_ms / spreading.len().max(1) as f64,
            convergence_ms: Percentiles::of(&times_ms),
            convergence_ticks: converged.as_ref().map(|converged| converged.mean / TICK),
            convergence_latencies: converged,
            wall_seconds: wall.as_secs_f64(),
            spreading_seconds: None,
        }
    }
}

/// A summary of several runs. Means are over all runs, and times over the complete ones.
#[derive(Clone, Debug, PartialEq, Serialize)]
#[non_exhaustive]
pub struct Report {
    /// The number of nodes in each run.
    pub nodes: usize,
    /// The number of runs.
    pub runs: usize,
    /// The seed of the first run.
    pub seed: u64,
    /// The share of transmissions that were lost.
    pub loss: f64,
    /// The share of the nodes that vanished just before the send.
    pub silent: f64,
    /// The latency of messages.
    pub latency: String,
    /// The zones.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub zones: Option<Zones>,
    /// The number of messages with the payload that went from one zone to another, if there are zones.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub crossings: Option<f64>,
    /// The overlay.
    pub overlay: String,
    /// The fan-out: the number of peers that the rumor was first sent to.
    pub fanout: String,
    /// The size of the payload.
    pub payload_bytes: usize,
    /// The bytes that each node could send in a second, if that was limited.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub bandwidth: Option<u64>,
    /// The milliseconds after the send at which the origin died, if it did.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub origin_dies_ms: Option<f64>,
    /// The mean share of nodes that received the message.
    pub coverage: f64,
    /// The number of runs in which a node did not receive the message.
    pub incomplete_runs: usize,
    /// The number of messages with the payload, per node.
    pub payloads_per_node: f64,
    /// The number of requests without idle comparisons, per node.
    pub requests_per_node: f64,
    /// The mean of [`Run::busiest_requests`].
    pub busiest_requests: f64,
    /// The mean of [`Run::busiest_bytes`].
    pub busiest_bytes: f64,
    /// Relative message redundancy: payload messages / (nodes reached - 1) - 1, over all runs. `None` if the rumor never left its origin.
    pub rmr: Option<f64>,
    /// The mean of the last delivery hop.
    pub ldh: f64,
    /// The [mean delay](Run::mean_delay) in mean one-way latencies, over the runs that have reached another node.
    pub mean_delay_latencies: f64,
    /// The same in milliseconds.
    pub mean_delay_ms: f64,
    /// The time from the send to the last delivery in milliseconds, or `None` if no run was complete.
    pub convergence_ms: Option<Percentiles>,
    /// The time from the send to the last delivery in mean one-way latencies, or `None` if no run was complete.
    pub convergence_latencies: Option<Percentiles>,
    /// The mean of that time in ticks.
    pub convergence_ticks: Option<f64>,
    /// The real time that the simulator took for all runs together.
    pub wall_seconds: f64,
    /// The mean of the real time that the simulator took from the send to the last delivery, or `None` if nobody measured it.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub spreading_seconds: Option<f64>,
}
