//! `chinwag simulate`: measures the spread of a rumor or the removal of dead nodes, or checks random failures.
//!
//! Runs use all cores, each run with a thread and a runtime of its own. A run depends only on its seed, so the figures
//! do not depend on the number of cores.

mod args;
mod bands;
mod cases;
mod compare;
mod drill;
mod figures;
mod frame;
mod membership;
mod output;
mod parallel;
mod picture;
mod plot;
mod rumor;
mod scale;
mod scenarios;
mod sweep;
mod table;
mod units;

use std::{
    io::{self, Write as _},
    process::ExitCode,
};

pub(super) use self::args::SimulateArgs;
use self::output::SimulateError;
use crate::system::ending::fail;

/// Runs the command. The exit code is 2 for invalid arguments, and 1 for failures.
pub(super) fn run(args: &SimulateArgs) -> ExitCode {
    simulate(args).unwrap_or_else(|refusal| match refusal {
        SimulateError::Invalid(why) => {
            let _ = writeln!(io::stderr(), "error: {why}");
            ExitCode::from(2)
        }
        SimulateError::Failed(why) => fail(&why),
    })
}

fn simulate(args: &SimulateArgs) -> Result<ExitCode, SimulateError> {
    args.check_requirements()?;
    match (&args.scenario, args.swarm, args.incident) {
        _ if args.membership.membership => membership::measure(args),
        (Some(file), ..) => scenarios::replay(args, file),
        (None, Some(seeds), _) => scenarios::swarm(args, seeds),
        (None, None, Some(incident)) => drill::measure(args, incident),
        (None, None, None) => rumor::measure(args),
    }
}
