//! `chinwag simulate --protocol`, `--sweep` and `--csv`: the same seeds for several protocols and settings.

use std::{
    fmt::Write as _,
    path::Path,
    process::ExitCode,
    time::{Duration, Instant},
};

use chinwag_simulation::{
    Overlay, SimulationError,
    spread::{Report, Run, Spread},
    theory,
};
use comfy_table::{CellAlignment, Table, presets::UTF8_BORDERS_ONLY};
use serde::Serialize;

use super::{
    args::SimulateArgs,
    bands::{self, Axis, Band, Panel},
    frame::Line,
    output::{OutputFile, SimulateError, json, print},
    parallel::each,
    sweep::{Protocol, Setting, Sweep},
    table::number,
};
use crate::system::ending::note;

/// The runs of one protocol with one value of the sweep.
struct Case {
    protocol: Protocol,
    value: f64,
    spread: Spread,
    runs: Vec<Run>,
    /// The sum of the times that the runs have taken.
    wall: Duration,
}

/// Returns the time until the last node that was reached, in mean latencies.
fn latencies(spread: &Spread, run: &Run) -> f64 {
    run.curve.last().map_or(0.0, |(at, _)| at.as_secs_f64() * 1_000.0 / spread.mean_latency())
}

/// Runs every protocol with every value of the sweep.
pub(super) fn measure(args: &SimulateArgs, spread: &Spread) -> Result<ExitCode, SimulateError> {
    let protocols = if args.protocol.is_empty() { &[Protocol::Chinwag] } else { &args.protocol[..] };
    if let Some(Sweep(setting, _)) = args.sweep.as_ref().filter(|Sweep(setting, _)| args.has_changed(*setting)) {
        note(&format!("--{} has no effect beside its own sweep", setting.name()));
    }
    let mut cases = Vec::new();
    for value in args.sweep.as_ref().map_or(&[0.0][..], |Sweep(_, values)| values) {
        let mut spread = spread.clone();
        if let Some(Sweep(setting, _)) = &args.sweep {
            setting.set(&mut spread, *value)?;
        }
        spread.check()?;
        let case = |protocol: &Protocol| Case {
            protocol: *protocol,
            value: *value,
            spread: spread.clone(),
            runs: Vec::new(),
            wall: Duration::ZERO,
        };
        cases.extend(protocols.iter().map(case));
    }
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

    let setting = args.sweep.as_ref().map(|Sweep(setting, _)| *setting);
    if prints_rows {
        print(&rows(&cases))?;
    } else if args.json {
        print(&json(&cases.iter().map(Row::of).collect::<Vec<_>>())?)?;
    } else {
        print(&table(&cases, setting))?;
    }
    if let Some(csv) = csv {
        csv.write(rows(&cases))?;
    }
    if let Some(plot) = plot {
        let panels = match setting {
            Some(setting) => by_value(&cases, protocols, setting),
            None => vec![by_time(&cases)],
        };
        let payload = match setting {
            Some(Setting::PayloadBytes) => String::new(),
            _ => format!("payload {}, ", number(spread.payload_bytes, "byte")),
        };
        let details = format!("{payload}the median of {}, and the band of 80% of them", number(args.runs, "run"));
        plot.draw(bands::Panels { title: title(spread, setting), details, panels })?;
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
        Row { protocol: case.protocol.to_string(), report: case.spread.report(&case.runs, case.wall) }
    }
}

fn table(cases: &[Case], setting: Option<Setting>) -> String {
    let mut table = Table::new();
    let figures = ["protocol", "reached", "complete", "latencies", "mean", "requests", "payloads"];
    let figures = figures.into_iter().chain(has_zones(cases).then_some("crossings"));
    table.load_style(UTF8_BORDERS_ONLY).set_header(setting.map(Setting::name).into_iter().chain(figures));
    for case in cases {
        let Row { protocol, report } = Row::of(case);
        table.add_row(
            setting
                .map(|_| case.value.to_string())
                .into_iter()
                .chain([
                    protocol,
                    format!("{:.2}%", report.coverage * 100.0),
                    format!("{} of {}", report.runs - report.incomplete_runs, report.runs),
                    report.convergence_latencies.map_or_else(|| "-".to_owned(), |times| format!("{:.1}", times.p50)),
                    format!("{:.1}", report.mean_delay_latencies),
                    format!("{:.2}", report.requests_per_node),
                    format!("{:.2}", report.payloads_per_node),
                ])
                .chain(report.crossings.map(|crossings| format!("{crossings:.1}"))),
        );
    }
    for column in table.column_iter_mut() {
        column.set_cell_alignment(CellAlignment::Right);
    }
    let crossings = if has_zones(cases) { "\ncrossings: the payloads that went from one zone to another" } else { "" };
    format!(
        "{table}\nlatencies: to the last node, the median of the complete runs; mean: the latencies to the average node\n\
         reached, requests and payloads: means of all runs; the last two for each node, until the last one has the rumor{crossings}"
    )
}

fn has_zones(cases: &[Case]) -> bool {
    cases.iter().any(|case| case.spread.zones.is_some())
}

/// Returns one row for each run. Only a latency can contain a comma.
fn rows(cases: &[Case]) -> String {
    let mut text = "protocol,nodes,overlay,fanout,payload_bytes,loss,latency,seed,reached,complete,last_ms,last_hop,requests,payloads"
        .to_owned() + if has_zones(cases) { ",crossings,mean_ms,silent,zones,zone_latency\n" } else { ",mean_ms,silent\n" };
    for Case { protocol, spread, runs, .. } in cases {
        let Spread { nodes, overlay, fanout, payload_bytes, loss, latency, .. } = spread;
        for (number, run) in (0..).zip(runs) {
            let Run { reached, last_hop, requests, payloads, .. } = run;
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
                 {last_hop},{requests},{payloads}{crossings},{mean_ms},{}{zones}",
                spread.silent
            );
        }
    }
    text
}

fn title(spread: &Spread, varied: Option<Setting>) -> String {
    let fixed = [
        (Setting::Nodes, format!("{} nodes", spread.nodes)),
        (Setting::Fanout, format!("fan-out {}", spread.fanout)),
        (Setting::Loss, format!("loss {}", spread.loss)),
    ];
    let fixed: Vec<String> =
        fixed.into_iter().filter(|(setting, _)| Some(*setting) != varied).map(|(_, text)| text).collect();
    let zones = spread.zones.map(|zones| format!(", {} between {} zones", zones.latency, zones.count));
    format!("{}, {}, latency {}{}", fixed.join(", "), spread.overlay, spread.latency, zones.unwrap_or_default())
}

/// Returns the theory's line through the cases of a sweep. A single point makes no line.
fn theory_line(cases: &[Case], point: impl Fn(&Case) -> (f64, f64)) -> Line {
    let line: Line = cases.iter().filter(|case| has_theory(case)).map(point).collect();
    if line.len() > 1 { line } else { Line::new() }
}

/// Returns whether the theory describes a case.
fn has_theory(case: &Case) -> bool {
    let Spread { overlay, zones, silent, .. } = &case.spread;
    case.protocol == Protocol::Push && *overlay == Overlay::Clique && zones.is_none() && *silent == 0.0
}

fn fanout(spread: &Spread) -> f64 {
    spread.fanout.count(spread.nodes) as f64
}

/// Returns the plots of coverage, complete runs, time and payloads over the values of a sweep.
fn by_value(cases: &[Case], protocols: &[Protocol], setting: Setting) -> Vec<Panel> {
    let panel = |y: Axis, figure: fn(&Spread, &Run) -> f64| {
        let band = |protocol: &Protocol| {
            let own = cases.iter().filter(|case| case.protocol == *protocol);
            Band::of(
                *protocol,
                own.map(|case| (case.value, case.runs.iter().map(|run| figure(&case.spread, run)).collect())),
            )
        };
        let may_be_logarithmic = matches!(setting, Setting::Nodes | Setting::PayloadBytes);
        let bands = protocols.iter().map(band).collect();
        Panel { x: Axis { label: setting.name(), may_be_logarithmic }, y, bands, theory: Vec::new() }
    };
    let mut reached = panel(Axis::linear("% of nodes reached"), |spread, run| {
        100.0 * f64::from(run.reached) / spread.living() as f64
    });
    let limit = |case: &Case| (case.value, 100.0 * theory::limit(fanout(&case.spread), case.spread.loss));
    reached.theory = theory_line(cases, limit);
    let payloads =
        panel(Axis::logarithmic("payloads for each node"), |spread, run| run.payloads as f64 / spread.nodes as f64);
    let share = |case: &Case| {
        let complete = case.runs.iter().filter(|run| run.convergence.is_some()).count();
        (case.value, vec![100.0 * complete as f64 / case.runs.len().max(1) as f64])
    };
    let band =
        |protocol: &Protocol| Band::of(*protocol, cases.iter().filter(|case| case.protocol == *protocol).map(share));
    let everybody = |Case { value, spread, .. }: &Case| {
        (*value, 100.0 * theory::everybody(spread.nodes, fanout(spread), spread.loss))
    };
    let complete = Panel {
        x: reached.x,
        y: Axis::linear("% of runs complete"),
        bands: protocols.iter().map(band).collect(),
        theory: theory_line(cases, everybody),
    };
    let crossings =
        has_zones(cases).then(|| panel(Axis::linear("payloads between zones"), |_, run| run.crossings as f64));
    [reached, complete, panel(Axis::logarithmic("latencies, also if incomplete"), latencies), payloads]
        .into_iter()
        .chain(crossings)
        .collect()
}

/// Returns the plot of coverage over time, until nine in ten runs of every protocol have ended.
fn by_time(cases: &[Case]) -> Panel {
    let ends = |case: &Case| {
        Band::of(case.protocol, [(0.0, case.runs.iter().map(|run| latencies(&case.spread, run)).collect())]).highest()
    };
    let end = cases.iter().map(ends).fold(1.0, f64::max).ceil() + 1.0;
    // repair takes hundreds of latencies, and the first waves a few
    let is_logarithmic = end > 60.0;
    let times: Vec<f64> = if is_logarithmic {
        (0..=200).map(|step| end.powf(f64::from(step) / 200.0)).collect()
    } else if has_zones(cases) {
        // the hops within a zone take a small part of a latency
        (0..=200).map(|step| end * f64::from(step) / 200.0).collect()
    } else {
        (0..=end as u32).map(f64::from).collect()
    };
    let band = |Case { protocol, spread, runs, .. }: &Case| {
        let share = |time: f64, run: &Run| {
            let time_ms = time * spread.mean_latency();
            let until = Duration::from_secs_f64(time_ms / 1_000.0) + Duration::from_micros(1);
            let reached = run.curve.iter().take_while(|(at, _)| *at <= until).last().map_or(0, |(_, reached)| *reached);
            100.0 * f64::from(reached) / spread.nodes as f64
        };
        Band::of(*protocol, times.iter().map(|time| (*time, runs.iter().map(|run| share(*time, run)).collect())))
    };
    let epidemic = |Case { spread, .. }: &Case| (0..).zip(theory::epidemic(spread.nodes, fanout(spread), spread.loss));
    let theory = cases
        .iter()
        .filter(|case| has_theory(case))
        .flat_map(epidemic)
        .map(|(time, share)| (f64::from(time), 100.0 * share));
    Panel {
        x: Axis { label: "one-way latencies since the send", may_be_logarithmic: is_logarithmic },
        y: Axis::linear("% of nodes reached"),
        bands: cases.iter().map(band).collect(),
        theory: theory.filter(|(time, _)| (f64::from(is_logarithmic)..=end).contains(time)).collect(),
    }
}
