//! `chinwag simulate --scenario` and `--swarm`: checks failures from a file, and random ones.

use std::{
    io::{self, Write as _},
    path::Path,
    process::ExitCode,
    time::Instant,
};

use chinwag_simulation::{SimulationError, Tracing, scenario::Scenario, swarm};

use super::{
    args::SimulateArgs,
    output::{SimulateError, json, print, print_timed},
    parallel::each,
    table,
};
use crate::options::files;

/// Runs the scenario of a file.
pub(super) fn replay(args: &SimulateArgs, file: &Path) -> Result<ExitCode, SimulateError> {
    let scenario = files::scenario(file).map_err(SimulateError::Invalid)?;
    scenario.check()?;
    let (trace, _) = args.open_files()?;
    let outcome = swarm::run(&scenario, args.tracing())?;
    if let Some(trace) = trace {
        trace.write(args.written(&file.to_string_lossy(), &outcome.trace))?;
    }
    if outcome.violations.is_empty() {
        print(&if args.json { json(&outcome)? } else { table::holds(&outcome) })?;
        return Ok(ExitCode::SUCCESS);
    }
    let path = file.to_string_lossy();
    let quoted = crate::output::quote::quote_path(&path).unwrap_or("FILE".into());
    let failure = swarm::Failure::of(scenario, outcome.violations, format!("chinwag simulate --scenario {quoted}"))?;
    print(&if args.json { json(&failure)? } else { table::failure(&failure) })?;
    Ok(ExitCode::FAILURE)
}

/// Draws networks with failures, and checks each.
pub(super) fn swarm(args: &SimulateArgs, seeds: u64) -> Result<ExitCode, SimulateError> {
    if seeds == 0 {
        return Err(SimulateError::Invalid("at least one seed is needed".to_owned()));
    }
    let (trace, _) = args.open_files()?;
    let began = Instant::now();
    let try_one = |number: u64| {
        let scenario = Scenario::drawn_with(args.seed.wrapping_add(number), &args.kinds.0);
        let outcome = swarm::run(&scenario, if number == 0 { args.tracing() } else { Tracing::Off });
        outcome.map(|outcome| (scenario, outcome))
    };
    let tried =
        each(seeds, "seeds", try_one, Result::is_err).into_iter().collect::<Result<Vec<_>, SimulationError>>()?;
    if let (Some(trace), Some((_, first))) = (trace, tried.first()) {
        trace.write(args.written(&format!("swarm, seed {}", args.seed), &first.trace))?;
    }
    for (scenario, outcome) in &tried {
        // shrinking a failure may take minutes
        if let Some(violation) = outcome.violations.first() {
            let _ = writeln!(io::stderr(), "seed {}: {violation}", scenario.seed);
        }
    }
    let report = swarm::Report::of(args.seed, &args.kinds.0, tried, began.elapsed())?;
    print_timed(&report, args.json, table::swarm)?;
    Ok(if report.failed == 0 { ExitCode::SUCCESS } else { ExitCode::FAILURE })
}
