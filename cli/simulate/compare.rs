//! `chinwag simulate --protocol`, `--sweep` and `--csv`: the same seeds for several protocols and settings.

use std::{fmt::Write as _, path::Path, process::ExitCode, time::Instant};

use chinwag_simulation::{
    SimulationError,
    spread::{Report, Run, Spread},
};
use comfy_table::{CellAlignment, Table, presets::UTF8_BORDERS_ONLY};
use serde::Serialize;

use super::{
    args::SimulateArgs,
    cases::{Case, has_zones},
    figures,
    output::{OutputFile, SimulateError, json, print},
    parallel::each,
    sweep::{Protocol, Setting, Sweep},
    units,
};
use crate::system::ending::note;

/// Runs every protocol with every combination of the swept values.
pub(super) fn measure(args: &SimulateArgs, spread: &Spread) -> Result<ExitCode, SimulateError> {
    let protocols = if args.protocol.is_empty() { &[Protocol::Chinwag] } else { &args.protocol[..] };
    for Sweep(setting, _) in args.sweep.iter().filter(|Sweep(setting, _)| args.has_changed(*setting)) {
        note(&format!("--{} has no effect beside its own sweep", setting.name()));
    }
    let mut cases = Case::all(spread, protocols, &args.sweep)?;
    if args.csv.is_some() && args.csv == args.plot {
        return Err(SimulateError::Invalid("the rows and the plot need a file each".to_owned()));
    }
    let (_, plot) = args.open_files()?;
    let prints_rows = args.csv.as_deref() == Some(Path::new("-"));
    if prints_rows && args.json {
        return Err(SimulateError::Invalid("the rows and JSON cannot share standard output".to_owned()));
    }
    let csv = args.csv.as_deref().filter(|_| !prints_rows).map(OutputFile::open).transpose()?;

    let one = |number: u64| {
        let case = cases.get((number / args.runs) as usize)?;
        let began = Instant::now();
        Some(case.protocol.run(&case.spread, number % args.runs).map(|run| (run, began.elapsed())))
    };
    let runs = each(args.runs.saturating_mul(cases.len() as u64), "runs", one, |run| matches!(run, Some(Err(_))));
    let mut runs = runs.into_iter().flatten().collect::<Result<Vec<_>, SimulationError>>()?.into_iter();
    for case in &mut cases {
        for (run, wall) in runs.by_ref().take(args.runs as usize) {
            case.runs.push(run);
            case.wall += wall;
        }
    }

    if prints_rows {
        print(&rows(&cases))?;
    } else if args.json {
        print(&json(&cases.iter().map(Row::of).collect::<Vec<_>>())?)?;
    } else {
        print(&table(&cases, &args.sweep))?;
    }
    if let Some(csv) = csv {
        csv.write(rows(&cases))?;
    }
    if let Some(plot) = plot {
        if let Some(Sweep(Setting::OriginDies, times)) = args.sweep.first()
            && times.contains(&f64::INFINITY)
        {
            note(
                &"the plot leaves out origin-dies=never, which has no place on its axis; as a second --sweep, it gets a line of its own",
            );
        }
        plot.draw(figures::plot(spread, &cases, &args.sweep, &args.figures))?;
    }
    Ok(ExitCode::SUCCESS)
}

#[derive(Serialize)]
struct Row {
    protocol: String,
    #[serde(flatten)]
    report: Report,
}

impl Row {
    fn of(case: &Case) -> Row {
        Row { protocol: case.protocol.to_string(), report: case.report() }
    }
}

fn table(cases: &[Case], sweeps: &[Sweep]) -> String {
    let mut table = Table::new();
    let figures = ["protocol", "reached", "complete", "ms", "latencies", "mean", "requests", "payloads", "busiest"];
    let figures = figures.into_iter().chain(has_zones(cases).then_some("crossings"));
    table
        .load_style(UTF8_BORDERS_ONLY)
        .set_header(sweeps.iter().map(|Sweep(setting, _)| setting.name()).chain(figures));
    for case in cases {
        let report = case.report();
        let values = sweeps.iter().zip(&case.values).map(|(Sweep(setting, _), value)| match setting {
            Setting::Bandwidth | Setting::OriginDies => setting.show(*value),
            _ => value.to_string(),
        });
        table.add_row(
            values
                .chain([
                    case.protocol.to_string(),
                    format!("{:.2}%", report.coverage * 100.0),
                    format!("{} of {}", report.runs - report.incomplete_runs, report.runs),
                    report.convergence_ms.map_or_else(|| "-".to_owned(), |times| format!("{:.0}", times.p50)),
                    report.convergence_latencies.map_or_else(|| "-".to_owned(), |times| format!("{:.1}", times.p50)),
                    format!("{:.1}", report.mean_delay_latencies),
                    format!("{:.2}", report.requests_per_node),
                    format!("{:.2}", report.payloads_per_node),
                    format!("{:.1}, {}", report.busiest_requests, units::bytes(report.busiest_bytes)),
                ])
                .chain(report.crossings.map(|crossings| format!("{crossings:.1}"))),
        );
    }
    for column in table.column_iter_mut() {
        column.set_cell_alignment(CellAlignment::Right);
    }
    let crossings = if has_zones(cases) { "\ncrossings: the payloads that went from one zone to another" } else { "" };
    format!(
        "{table}\nms and latencies: to the last node, the median of the complete runs; mean: the latencies to the average node\n\
         reached, requests and payloads: means of all runs; the last two for each node, until the last one has the rumor\n\
         busiest: the most requests, and the most bytes of payload, that one node has sent or queued in that time{crossings}"
    )
}

/// Returns one row for each run. Only a latency can contain a comma.
fn rows(cases: &[Case]) -> String {
    let mut text = "protocol,nodes,overlay,fanout,payload_bytes,loss,latency,seed,reached,complete,last_ms,last_hop,requests,payloads"
        .to_owned() + if has_zones(cases) { ",crossings,mean_ms,silent,zones,zone_latency" } else { ",mean_ms,silent" };
    text += ",busiest_requests,busiest_bytes,bandwidth,origin_dies_ms\n";
    for Case { protocol, spread, runs, .. } in cases {
        let Spread { nodes, overlay, fanout, payload_bytes, loss, latency, .. } = spread;
        let bandwidth = spread.bandwidth.map(|bytes| bytes.to_string()).unwrap_or_default();
        let origin_dies = spread.origin_dies.map(|time| time.as_millis().to_string()).unwrap_or_default();
        for (number, run) in (0..).zip(runs) {
            let Run { reached, last_hop, requests, payloads, busiest_requests, busiest_bytes, .. } = run;
            let seed = spread.seed.wrapping_add(number);
            let complete = run.convergence.is_some();
            let last = run.curve.last().map_or(0, |(at, _)| at.as_millis());
            let crossings = spread.zones.map(|_| format!(",{}", run.crossings)).unwrap_or_default();
            let zones = spread.zones.map(|zones| format!(",{},\"{}\"", zones.count, zones.latency)).unwrap_or_default();
            let mean_ms = run.mean_delay().as_secs_f64() * 1_000.0;
            let mean_ms = if run.reached > 1 { format!("{mean_ms:.2}") } else { String::new() };
            // writing to a string cannot fail
            let _ = writeln!(
                text,
                "{protocol},{nodes},{overlay},{fanout},{payload_bytes},{loss},\"{latency}\",{seed},{reached},{complete},{last},\
                 {last_hop},{requests},{payloads}{crossings},{mean_ms},{}{zones},\
                 {busiest_requests},{busiest_bytes},{bandwidth},{origin_dies}",
                spread.silent
            );
        }
    }
    text
}
