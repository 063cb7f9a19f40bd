//! `chinwag simulate --scenario` and `--swarm`: checks failures from a file, and random ones.

use std::{path::Path, process::ExitCode, time::Instant};

use chinwag_simulation::{
    SimulationError, Tracing,
    checks::Violation,
    parallel,
    scenario::Scenario,
    swarm::{self, Failure},
};

use super::{
    args::SimulateArgs,
    output::{SimulateError, json, print, print_timed},
    table,
};
use crate::{options::files, output::waiting::Steps, system::ending::note};

/// Runs the scenario of a file.
pub(super) fn replay(args: &SimulateArgs, file: &Path) -> Result<ExitCode, SimulateError> {
    let scenario = files::scenario(file).map_err(SimulateError::Invalid)?;
    scenario.check()?;
    let (trace, _) = args.open_files()?;
    let outcome = swarm::run(&scenario, args.tracing())?;
    if let Some(trace) = trace {
        trace.write(args.written(&file.to_string_lossy(), &outcome.trace))?;
    }
    let Some(violation) = outcome.violations.first() else {
        print(&if args.json { json(&outcome)? } else { table::holds(&outcome) })?;
        return Ok(ExitCode::SUCCESS);
    };
    // the report comes only after the shrinking, which can take minutes
    note(&format!("shrinking this failure: {violation}"));
    let path = file.to_string_lossy();
    let quoted = crate::output::quote::quote_path(&path).unwrap_or("FILE".into());
    let failure = shrink(scenario, outcome.violations, format!("chinwag simulate --scenario {quoted}"))?;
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
    let steps = Steps::new(seeds, "seeds");
    let try_one = |number: u64| {
        let scenario = Scenario::drawn_with(args.seed.wrapping_add(number), &args.kinds.0);
        let outcome = swarm::run(&scenario, if number == 0 { args.tracing() } else { Tracing::Off })?;
        if let Some(violation) = outcome.violations.first() {
            steps.say(&format!("seed {}: {violation}", scenario.seed));
        }
        steps.advance(1);
        Ok((scenario, outcome))
    };
    let tried =
        parallel::each(0..seeds, try_one, Result::is_err).into_iter().collect::<Result<Vec<_>, SimulationError>>()?;
    drop(steps);
    if let (Some(trace), Some((_, first))) = (trace, tried.first()) {
        trace.write(args.written(&format!("swarm, seed {}", args.seed), &first.trace))?;
    }
    let report = swarm::Report::summary(args.seed, tried, began.elapsed(), |scenario, violations| {
        let replay = Failure::replay_of(scenario.seed, &args.kinds.0);
        shrink(scenario, violations, replay)
    })?;
    print_timed(&report, args.json, table::swarm)?;
    Ok(if report.failed == 0 { ExitCode::SUCCESS } else { ExitCode::FAILURE })
}

/// Shrinks a failure, and shows the progress, because that can take minutes.
fn shrink(scenario: Scenario, violations: Vec<Violation>, replay: String) -> Result<Failure, SimulationError> {
    let steps = Steps::open_ended(format!("runs to shrink seed {}", scenario.seed));
    Failure::with_progress(scenario, violations, replay, &|| steps.advance(1))
}
