//! `chinwag simulate`: measures how a rumor spreads, over many seeds.

use std::{
    cell::Cell,
    process::ExitCode,
    time::{Duration, Instant},
};

use chinwag_simulation::{
    SimulationError, Tracing, Zones,
    spread::{Progress, Run, Spread},
};

use super::{
    args::SimulateArgs,
    compare,
    output::{SimulateError, print_timed},
    parallel::each,
    plot, table,
};

/// Measures how a rumor spreads.
pub(super) fn measure(args: &SimulateArgs) -> Result<ExitCode, SimulateError> {
    if args.runs == 0 {
        return Err(SimulateError::Invalid("at least one run is needed".to_owned()));
    }
    let mut spread = Spread::new(args.nodes);
    spread.overlay = args.overlay;
    spread.fanout = args.fanout;
    spread.payload_bytes = args.payload_bytes;
    spread.loss = args.loss;
    spread.latency = args.latency;
    spread.zones = args.zones.map(|count| Zones::new(count, args.zone_latency));
    spread.bandwidth = args.bandwidth;
    spread.origin_dies = args.origin_dies.and_then(|lifetime| lifetime.0);
    spread.seed = args.seed;
    if !args.protocol.is_empty() || !args.sweep.is_empty() || args.csv.is_some() {
        return compare::measure(args, &spread);
    }
    spread.check()?;
    let (trace, plot) = args.open_files()?;
    let began = Instant::now();
    let one = |run| {
        let sending = Cell::new(began);
        let spreading = Cell::new(Duration::ZERO);
        let done = spread.run_with_progress(run, if run == 0 { args.tracing() } else { Tracing::Off }, |progress| {
            match progress {
                Progress::Sending => sending.set(Instant::now()),
                Progress::Over => spreading.set(sending.get().elapsed()),
            }
        })?;
        Ok((done, spreading.get()))
    };
    let runs = each(args.runs, "runs", one, Result::is_err);
    let (runs, spreading): (Vec<Run>, Vec<Duration>) =
        runs.into_iter().collect::<Result<Vec<_>, SimulationError>>()?.into_iter().unzip();
    let mut report = spread.report(&runs, began.elapsed());
    report.spreading_seconds = Some(spreading.iter().sum::<Duration>().as_secs_f64() / runs.len() as f64);
    // the figures are printed first, even if a file then cannot be written
    print_timed(&report, args.json, table::report)?;
    if let (Some(trace), Some(first)) = (trace, runs.first()) {
        let title = format!("{} nodes, latency {}, loss {}, seed {}", args.nodes, args.latency, args.loss, args.seed);
        trace.write(args.written(&title, &first.trace))?;
    }
    if let Some(plot) = plot {
        plot.draw(plot::of_runs(&spread, &runs, &report))?;
    }
    Ok(ExitCode::SUCCESS)
}
