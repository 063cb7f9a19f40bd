//! `chinwag simulate --incident`: measures how a cluster recovers from a bad day.

use std::{
    cell::RefCell,
    process::ExitCode,
    time::{Duration, Instant},
};

use chinwag_simulation::membership::{Drill, Incident, Recovery, Views};
use plotters::prelude::*;
use serde::Serialize;

use super::{
    args::SimulateArgs,
    frame::{Plot, Stroke},
    output::{SimulateError, print_timed},
    table::{number, two_columns},
};
use crate::{
    output::{listing::width, waiting::Steps},
    system::usage,
};

/// What `--json` prints.
#[derive(Serialize)]
struct DrillReport<'a> {
    incident: Incident,
    nodes: usize,
    seed: u64,
    latency: String,
    formed: bool,
    #[serde(flatten)]
    recovery: &'a Recovery,
    virtual_seconds: u64,
    wall_seconds: f64,
    peak_memory_bytes: Option<u64>,
}

/// Runs a drill. The exit code is 1 if the cluster has not recovered.
pub(super) fn measure(args: &SimulateArgs, incident: Incident) -> Result<ExitCode, SimulateError> {
    let mut drill = Drill::new(incident, args.nodes);
    drill.seed = args.seed;
    drill.latency = args.latency;
    drill.formed = args.formed;
    let (_, plot) = args.open_files()?;
    let began = Instant::now();
    let steps = RefCell::new((Steps::new(usual_seconds(incident), "virtual seconds"), 0));
    let recovery = drill.run_with_progress(|now: Duration| {
        let (steps, seconds) = &mut *steps.borrow_mut();
        *seconds = now.as_secs();
        steps.advance(u64::from(*seconds < usual_seconds(incident)));
    })?;
    let report = DrillReport {
        incident,
        nodes: drill.nodes,
        seed: drill.seed,
        latency: drill.latency.to_string(),
        formed: drill.formed,
        recovery: &recovery,
        virtual_seconds: steps.into_inner().1,
        wall_seconds: began.elapsed().as_secs_f64(),
        peak_memory_bytes: usage::peak_memory(),
    };
    print_timed(&report, args.json, table)?;
    if let Some(plot) = plot {
        plot.draw(plot_of(&report))?;
    }
    Ok(if recovery.seconds.is_some() { ExitCode::SUCCESS } else { ExitCode::FAILURE })
}

/// Returns about how many virtual seconds a drill takes, for its progress bar.
fn usual_seconds(incident: Incident) -> u64 {
    match incident {
        Incident::Start => 5,
        Incident::Half | Incident::Stretch => 40,
        _ => 95,
    }
}

fn table(report: &DrillReport<'_>) -> String {
    let recovery = report.recovery;
    let since = if recovery.began_seconds > 0.0 { "its end" } else { "the incident" };
    let time = |time: Option<f64>| time.map_or_else(|| "-".to_owned(), |time| format!("{time:.0}"));
    let removals = match recovery.missed_events {
        0 => recovery.false_removals.to_string(),
        missed => format!("{}, and {missed} events came too fast to be checked", recovery.false_removals),
    };
    let mut rows = vec![
        (
            "incident, nodes affected".to_owned(),
            format!("{}, {} of {}", report.incident, recovery.affected, report.nodes),
        ),
        ("seed, latency".to_owned(), format!("{}, {}", report.seed, report.latency)),
        (
            format!("seconds from {since} until all views are right"),
            recovery.seconds.map_or_else(|| "more than 60".to_owned(), |seconds| format!("{seconds:.1}")),
        ),
        ("false removals, each as one node sees it".to_owned(), removals),
        (
            "rumors that reached all who stayed".to_owned(),
            format!("{} of {}", recovery.rumors - recovery.incomplete_rumors, recovery.rumors),
        ),
        (
            "their median in ms, and that at rest".to_owned(),
            format!("{}, {}", time(recovery.rumor_ms), time(recovery.rumor_at_rest_ms)),
        ),
        (
            "requests and kB per node".to_owned(),
            format!("{:.0}, {:.0}", recovery.requests_per_node, recovery.bytes_per_node / 1e3),
        ),
        ("virtual time, wall time".to_owned(), format!("{} s, {:.1} s", report.virtual_seconds, report.wall_seconds)),
    ];
    if report.formed {
        rows.insert(2, ("shortcut".to_owned(), "the nodes began knowing each other".to_owned()));
    }
    if let Some(bytes) = report.peak_memory_bytes {
        rows.push(("memory at the peak".to_owned(), format!("{:.1} MB", bytes as f64 / 1e6)));
    }
    two_columns(rows, width())
}

/// A plot of how the views recover.
fn plot_of(report: &DrillReport<'_>) -> Plot {
    let curve = &report.recovery.curve;
    let line = |share: fn(&Views) -> f64| curve.iter().map(|views| (views.seconds, share(views))).collect();
    let thick = BLACK.stroke_width(2);
    let solid = Stroke::Solid(thick);
    let dashed = Stroke::Dashed(8, 5, thick);
    Plot {
        title: format!("{}: {}", number(report.nodes, "node"), report.incident),
        details: format!("{} affected, latency {}, seed {}", report.recovery.affected, report.latency, report.seed),
        span: 0.0..curve.last().map_or(0.0, |views| views.seconds).max(1.0) * 1.05,
        logarithmic: false,
        times: "seconds since the incident began".to_owned(),
        precision: 10.0,
        shares: "share of nodes",
        lines: vec![(line(|views| views.listed), solid), (line(|views| views.right), dashed)],
        key: vec![
            (72, "nodes in the mean view".to_owned(), solid),
            (392, "living nodes that list exactly the living".to_owned(), dashed),
        ],
    }
}
