//! The cases of a comparison: each protocol with each combination of the swept values.

use std::time::Duration;

use chinwag_simulation::spread::{Report, Run, Spread};

use super::{
    output::SimulateError,
    sweep::{Protocol, Sweep},
};

/// The most sweeps of one command. A plot shows the first on its axis, and the second by its lines.
const MAX_SWEEPS: usize = 2;

/// The runs of one protocol with one value of each sweep.
pub(super) struct Case {
    pub(super) protocol: Protocol,
    /// The values, in the order of the sweeps.
    pub(super) values: Vec<f64>,
    pub(super) spread: Spread,
    pub(super) runs: Vec<Run>,
    /// The sum of the times that the runs have taken.
    pub(super) wall: Duration,
}

impl Case {
    /// Returns all cases, without runs.
    pub(super) fn all(spread: &Spread, protocols: &[Protocol], sweeps: &[Sweep]) -> Result<Vec<Case>, SimulateError> {
        if sweeps.len() > MAX_SWEEPS {
            return Err(SimulateError::Invalid(format!("at most {MAX_SWEEPS} settings can be swept together")));
        }
        if let [Sweep(first, _), Sweep(second, _)] = sweeps
            && first == second
        {
            return Err(SimulateError::Invalid(format!(
                "{} is swept twice; list its values in one --sweep",
                first.name()
            )));
        }
        let mut combinations = vec![Vec::new()];
        for Sweep(_, values) in sweeps {
            combinations = combinations
                .iter()
                .flat_map(|before| values.iter().map(|value| [&before[..], &[*value]].concat()))
                .collect();
        }
        let mut cases = Vec::new();
        for values in combinations {
            let mut spread = spread.clone();
            for (Sweep(setting, _), value) in sweeps.iter().zip(&values) {
                setting.set(&mut spread, *value)?;
            }
            spread.check()?;
            for &protocol in protocols {
                let values = values.clone();
                cases.push(Case { protocol, values, spread: spread.clone(), runs: Vec::new(), wall: Duration::ZERO });
            }
        }
        Ok(cases)
    }

    pub(super) fn report(&self) -> Report {
        self.spread.report(&self.runs, self.wall)
    }
}

pub(super) fn has_zones(cases: &[Case]) -> bool {
    cases.iter().any(|case| case.spread.zones.is_some())
}
