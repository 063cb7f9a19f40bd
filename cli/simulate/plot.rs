//! A plot of how a rumor spread.
//!
//! The time axis is linear if all runs were short. If some runs had to wait for comparisons, a hundred times as long as
//! the others, it is logarithmic, and shows both.

use chinwag_simulation::{
    Overlay,
    spread::{Report, Run, Spread},
    theory,
};
use plotters::prelude::*;

use super::{
    frame::{Line, Plot, Stroke},
    sweep::Setting,
    table::number,
    units,
};

/// The largest number of runs that are drawn. More would be a black area.
const MAX_RUNS: usize = 50;

/// The longest time in latencies for which the time axis is linear. Up to this length, single waves are visible.
const MAX_LINEAR_TIME: f64 = 60.0;

/// Where a logarithmic axis begins, in latencies: before the first delivery.
const LOG_AXIS_START: f64 = 0.5;

pub(super) fn of_runs(spread: &Spread, runs: &[Run], report: &Report) -> Plot {
    let fanout = spread.fanout.count(spread.nodes);
    let latency = spread.mean_latency();
    let waves = (0..).map(|wave| f64::from(wave) * latency);
    let mut theory: Line = waves.zip(theory::epidemic(spread.nodes, fanout as f64, spread.loss)).collect();
    // the theory knows no lines, no zones and no deaths
    let has_theory = spread.bandwidth.is_none() && spread.zones.is_none() && spread.origin_dies.is_none();
    if !has_theory {
        theory.clear();
    }
    let mut lines: Vec<Line> = runs.iter().take(MAX_RUNS).map(|run| steps(run, spread)).collect();
    let last = |line: &Line| line.last().map_or(0.0, |(at, _)| *at);
    let mut longest = lines.iter().chain([&theory]).map(last).fold(latency, f64::max) * 1.05;
    if runs.iter().take(MAX_RUNS).any(|run| run.convergence.is_none()) {
        // until the run was given up
        longest = longest.max(spread.time_limit().as_secs_f64() * 1_000.0);
    }
    // each line continues at its last value
    for line in lines.iter_mut().chain([&mut theory]) {
        line.extend(line.last().map(|(_, share)| (longest, *share)));
    }
    let named = spread.fanout.to_string();
    // on other overlays, the number depends on each node's neighbours
    let named = if named == fanout.to_string() || spread.overlay != Overlay::Clique {
        named
    } else {
        format!("{named} ({fanout})")
    };
    let loss = (spread.loss * 10_000.0).round() / 100.0;
    let mut title = format!("{}, {}, fan-out {named}, loss {loss}%", number(spread.nodes, "node"), spread.overlay);
    if let Some(bandwidth) = spread.bandwidth {
        title += &format!(", {}", units::bits_per_second(bandwidth as f64));
    }
    if let Some(time) = report.origin_dies_ms {
        title += &format!(", {}", Setting::OriginDies.describe(time));
    }
    let zones =
        spread.zones.map(|zones| format!(", {} between {} zones", zones.latency, zones.count)).unwrap_or_default();
    let details = format!(
        "latency {}{zones}, payload {}, {} (seeds from {}); busiest node: {:.1} requests, {}",
        spread.latency,
        units::bytes(spread.payload_bytes as f64),
        number(report.runs, "run"),
        spread.seed,
        report.busiest_requests,
        units::bytes(report.busiest_bytes),
    );
    let logarithmic = longest > MAX_LINEAR_TIME * latency;
    let soonest = if logarithmic { LOG_AXIS_START * latency } else { 0.0 };
    // a logarithmic axis does not show the start
    for (at, _) in lines.iter_mut().chain([&mut theory]).flatten() {
        *at = at.max(soonest);
    }
    let axis = if logarithmic { ", logarithmic" } else { "" };
    let faint = Stroke::Solid(BLACK.mix((6.0 / lines.len().max(1) as f64).clamp(0.12, 0.8)).stroke_width(1));
    let dashed = Stroke::Dashed(8, 5, BLACK.stroke_width(2));
    let measured = if runs.len() > MAX_RUNS {
        format!("chinwag, the first {MAX_RUNS} runs")
    } else {
        "chinwag, each run".to_owned()
    };
    let mut key = vec![(72, measured, Stroke::Solid(BLACK.mix(0.5).into()))];
    if has_theory {
        let limit = 100.0 * theory::limit(fanout as f64, spread.loss);
        key.push((
            300,
            format!("theory of push on a clique, which repairs nothing and so has the limit {limit:.1}%"),
            dashed,
        ));
    }
    Plot {
        title,
        details,
        span: soonest..longest,
        logarithmic,
        times: format!("time since the send, in ms{axis}"),
        precision: 10.0,
        shares: "share of nodes that have the message",
        lines: lines.into_iter().map(|line| (line, faint)).chain([(theory, dashed)]).collect(),
        key,
    }
}

/// The curve as steps, because nothing happens between two deliveries.
fn steps(run: &Run, spread: &Spread) -> Line {
    let mut line: Line = Vec::new();
    for (at, count) in &run.curve {
        let at = at.as_secs_f64() * 1_000.0;
        let share = f64::from(*count) / spread.nodes as f64;
        if let Some((_, before)) = line.last().copied() {
            line.push((at, before));
        }
        line.push((at, share));
    }
    line
}
