//! The result of a swarm, and its shrunk failures.

use std::{
    collections::{BTreeMap, BTreeSet},
    time::Duration,
};

use serde::Serialize;

use super::shrink::shrink_in_parallel;
use crate::{
    SimulationError, Tracing,
    checks::Violation,
    kinds::{Kind, usual},
    run::Outcome,
    scenario::Scenario,
};

/// The largest number of failures that are shrunk, because each takes many runs.
const MAX_SHOWN: usize = 3;

/// The result of a swarm.
#[derive(Clone, Debug, Serialize)]
#[non_exhaustive]
pub struct Report {
    /// The number of seeds.
    pub seeds: u64,
    /// The first seed.
    pub seed: u64,
    /// The number of checks.
    pub checked: u64,
    /// The number of messages that were started.
    pub told: u64,
    /// For each exemption of the checks, the number of seeds in which it has applied.
    pub exemptions: BTreeMap<String, u64>,
    /// For each kind of delay that the manual does not rule out, the seeds in which it has occurred.
    pub delays: BTreeMap<String, Vec<u64>>,
    /// For each check that has failed, the seeds in which it has.
    pub failed_checks: BTreeMap<String, Vec<u64>>,
    /// The number of seeds that failed.
    pub failed: usize,
    /// The seeds that failed.
    pub failures: Vec<u64>,
    /// The first failures, shrunk.
    pub shown: Vec<Failure>,
    /// The real time of all seeds together.
    pub wall_seconds: f64,
}

impl Report {
    /// Summarizes the results of scenarios that were drawn with these kinds, and shrinks the first failures.
    ///
    /// # Errors
    /// A [`SimulationError`] if a scenario is invalid.
    pub fn of(
        seed: u64,
        kinds: &BTreeSet<Kind>,
        tried: Vec<(Scenario, Outcome)>,
        wall: Duration,
    ) -> Result<Report, SimulationError> {
        Report::summary(seed, tried, wall, |scenario, violations| {
            let replay = Failure::replay_of(scenario.seed, kinds);
            Failure::of(scenario, violations, replay)
        })
    }

    /// Summarizes the results of scenarios, and shrinks the first failures by `shrink`.
    #[doc(hidden)]
    pub fn summary(
        seed: u64,
        tried: Vec<(Scenario, Outcome)>,
        wall: Duration,
        shrink: impl Fn(Scenario, Vec<Violation>) -> Result<Failure, SimulationError>,
    ) -> Result<Report, SimulationError> {
        let sum = |of: fn(&Outcome) -> u64| tried.iter().map(|(_, outcome)| of(outcome)).sum();
        let seeds = tried.len() as u64;
        let checked = sum(|outcome| outcome.checked);
        let told = sum(|outcome| outcome.told);
        let mut exemptions = BTreeMap::new();
        for name in tried.iter().flat_map(|(_, outcome)| &outcome.exemptions) {
            *exemptions.entry(name.clone()).or_default() += 1;
        }
        let delays = seeds_by_check(&tried, |outcome| &outcome.delays);
        let failed_checks = seeds_by_check(&tried, |outcome| &outcome.violations);
        let failed: Vec<_> = tried.into_iter().filter(|(_, outcome)| !outcome.violations.is_empty()).collect();
        let failures: Vec<u64> = failed.iter().map(|(scenario, _)| scenario.seed).collect();
        let shown = failed.into_iter().take(MAX_SHOWN).map(|(scenario, outcome)| shrink(scenario, outcome.violations));
        Ok(Report {
            seeds,
            seed,
            checked,
            told,
            exemptions,
            delays,
            failed_checks,
            failed: failures.len(),
            failures,
            shown: shown.collect::<Result<_, _>>()?,
            wall_seconds: wall.as_secs_f64(),
        })
    }
}

fn seeds_by_check(
    tried: &[(Scenario, Outcome)],
    findings: fn(&Outcome) -> &Vec<Violation>,
) -> BTreeMap<String, Vec<u64>> {
    let mut seeds = BTreeMap::<String, Vec<u64>>::new();
    for (scenario, outcome) in tried {
        for check in BTreeSet::from_iter(findings(outcome).iter().map(|found| found.check)) {
            seeds.entry(check.to_owned()).or_default().push(scenario.seed);
        }
    }
    seeds
}

/// A scenario that failed.
#[derive(Clone, Debug, Serialize)]
#[non_exhaustive]
pub struct Failure {
    /// Its seed.
    pub seed: u64,
    /// The command that replays it.
    pub replay: String,
    /// The checks that failed.
    pub violations: Vec<Violation>,
    /// The smallest scenario found that also fails.
    pub shrunk: Scenario,
    /// The number of runs that it took to find it.
    pub runs: u32,
}

impl Failure {
    /// Shrinks a scenario that failed to one that fails one of the same checks, on all cores.
    ///
    /// # Errors
    /// A [`SimulationError`] if the scenario is invalid.
    pub fn of(scenario: Scenario, violations: Vec<Violation>, replay: String) -> Result<Failure, SimulationError> {
        Failure::with_progress(scenario, violations, replay, &|| {})
    }

    /// Shrinks as [`of`](Failure::of) does, and calls `on_run` for each run.
    #[doc(hidden)]
    pub fn with_progress(
        scenario: Scenario,
        violations: Vec<Violation>,
        replay: String,
        on_run: &(dyn Fn() + Sync),
    ) -> Result<Failure, SimulationError> {
        let seed = scenario.seed;
        let (shrunk, runs) = shrink_in_parallel(scenario, |smaller| {
            on_run();
            Ok(is_same_failure(&violations, &smaller.run(Tracing::Off)?.violations))
        })?;
        Ok(Failure { seed, replay, violations, shrunk, runs })
    }

    /// The command that replays a seed of a swarm with these kinds.
    ///
    /// ```
    /// use chinwag_simulation::{kinds::usual, swarm::Failure};
    /// assert_eq!(Failure::replay_of(9, &usual()), "chinwag simulate --swarm 1 --seed 9");
    /// ```
    pub fn replay_of(seed: u64, kinds: &BTreeSet<Kind>) -> String {
        let mut command = format!("chinwag simulate --swarm 1 --seed {seed}");
        if *kinds != usual() {
            let names: Vec<String> = kinds.iter().map(Kind::to_string).collect();
            command += &format!(" --kinds {}", if names.is_empty() { "none".to_owned() } else { names.join(",") });
        }
        command
    }
}

/// Returns whether a second run has failed in one of the ways of the first.
pub(super) fn is_same_failure(first: &[Violation], second: &[Violation]) -> bool {
    first.iter().any(|one| second.iter().any(|other| one.is_like(other)))
}
