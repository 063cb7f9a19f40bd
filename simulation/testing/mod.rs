//! Runs a simulation or a swarm as a `#[test]`.
//!
//! ```text
//! each seed, on all cores    runs until its first violation; the first seed runs twice
//! the lowest seed that fails is named, runs twice more, is shrunk on all cores, and is recorded
//! the test                   writes the page, and panics with the report
//! ```

pub(crate) mod activities;
pub(crate) mod application;
mod choice;
pub(crate) mod logging;
mod report;
mod status;
mod story;
pub(crate) mod trial;
pub(crate) mod witness;

use std::{collections::BTreeSet, ops::Range, panic::Location, path::Path, time::Duration};

use futures_util::FutureExt as _;

use self::{
    activities::Activity,
    choice::Choice,
    report::Reporter,
    status::Status,
    story::Difference,
    trial::{Trial, within},
    witness::{Findings, Verbosity, expectation},
};
use super::{
    Net, Simulation, SimulationError, Tracing,
    checks::violation::Violation,
    machine::remains::{IDLE_TIME, IDLE_TIME_OF_TEST},
    parallel,
    scenario::Scenario,
};

/// The virtual time within which the test of a simulation has to end by default.
const TIME_LIMIT: Duration = Duration::from_hours(1);

const RECORDED: Verbosity = Verbosity { tracing: Tracing::Recording, prints_panics: false, first_of_seed: None };

/// What a test runs for one seed.
pub(crate) trait Case {
    fn run(&self, verbosity: Verbosity) -> Result<Trial, SimulationError>;

    /// Returns what has to happen in some seed.
    fn wanted(&self) -> Vec<String>;

    /// Returns the scenario. A case without one cannot shrink.
    fn scenario(&self) -> Option<&Scenario> {
        None
    }

    /// Makes this a smaller case that fails one of the same checks, and calls `on_run` for each run.
    fn shrink(&mut self, _violations: &[Violation], _on_run: &(dyn Fn() + Sync)) -> Result<(), SimulationError> {
        Ok(())
    }
}

/// Returns the case of a seed, or that of a saved scenario. A case cannot leave its thread.
type Describe<'a> = dyn Fn(u64, Option<&Scenario>) -> Result<Box<dyn Case + 'a>, SimulationError> + Sync + 'a;

/// What the first run of a seed has shown.
enum Verdict {
    /// It has passed, and these things have happened.
    Passed(BTreeSet<String>),
    Failed(Vec<Violation>),
    Differs(Difference),
}

/// Runs a test, and panics with the report if it fails.
#[track_caller]
#[allow(clippy::panic, reason = "that is how a test fails")]
pub(crate) fn test<'a>(seeds: Range<u64>, describe: &Describe<'a>) {
    let reporter = Reporter::new(Path::new(Location::caller().file()), logging::install());
    let report = Choice::of_environment(seeds).and_then(|choice| failure(&choice, describe, &reporter));
    match report {
        Ok(None) => {}
        Ok(Some(report)) => panic!("{report}"),
        Err(why) => panic!("the test cannot run: {why}"),
    }
}

/// Returns the report, unless the test passes.
fn failure(choice: &Choice, describe: &Describe<'_>, reporter: &Reporter) -> Result<Option<String>, SimulationError> {
    let case = |seed| describe(seed, choice.saved.as_ref());
    let status = Status::new(reporter.name());
    let attempt = |(place, seed)| {
        let verdict = case(seed).and_then(|case| judge(&*case, seed, place == 0));
        status.step(format_args!("of {} seeds", choice.count));
        (seed, verdict)
    };
    let verdicts =
        parallel::each(choice.seeds().enumerate(), attempt, |(_, verdict)| !matches!(verdict, Ok(Verdict::Passed(_))));
    let mut missing = verdicts.first().map_or(Ok(Vec::new()), |(seed, _)| case(*seed).map(|case| case.wanted()))?;
    let count = verdicts.len();
    for (seed, verdict) in verdicts {
        match verdict? {
            Verdict::Passed(happened) => missing.retain(|wanted| !happened.contains(wanted)),
            Verdict::Differs(difference) => return Ok(Some(reporter.unrepeatable(seed, &[], &difference))),
            Verdict::Failed(violations) => {
                return explain(case(seed)?, seed, &violations, choice, reporter).map(Some);
            }
        }
    }
    // a few seeds that are replayed need not reach everything
    Ok((!missing.is_empty() && !choice.is_partial).then(|| report::unreached(&missing, count)))
}

fn judge(case: &dyn Case, seed: u64, is_first: bool) -> Result<Verdict, SimulationError> {
    let tracing = if is_first { Tracing::Recording } else { Tracing::Off };
    let trial = case.run(Verbosity { tracing, prints_panics: false, first_of_seed: Some(seed) })?;
    if is_first
        && trial.findings.violations.is_empty()
        && let Some(difference) = Difference::between(&trial, &case.run(RECORDED)?)
    {
        return Ok(Verdict::Differs(difference));
    }
    let Findings { violations, happened, .. } = trial.findings;
    Ok(if violations.is_empty() { Verdict::Passed(happened) } else { Verdict::Failed(violations) })
}

/// Returns the report of a seed that has failed.
fn explain(
    mut case: Box<dyn Case + '_>,
    seed: u64,
    violations: &[Violation],
    choice: &Choice,
    reporter: &Reporter,
) -> Result<String, SimulationError> {
    let status = Status::new(reporter.name());
    let will_shrink = choice.saved.is_none() && case.scenario().is_some();
    if will_shrink && let Some(Violation { check, .. }) = violations.first() {
        status.say(format_args!("shrinking seed {seed}, which fails the check {check:?}"));
    }
    let again = case.run(RECORDED)?;
    let difference =
        Difference::between(&again, &case.run(RECORDED)?).or_else(|| Difference::of_results(violations, &again));
    if let Some(difference) = difference {
        return Ok(reporter.unrepeatable(seed, violations, &difference));
    }
    if will_shrink {
        case.shrink(violations, &|| status.step(format_args!("runs to shrink seed {seed}")))?;
    }
    let last = case.run(Verbosity { prints_panics: true, ..RECORDED })?;
    Ok(reporter.failure(seed, &again.labelled_violations(), case.scenario(), &last))
}

impl Simulation {
    /// Runs a test with each of some seeds, on all cores. `describe` adds the application to a [realistic](Simulation::realistic)
    /// simulation, once for each seed. The variable `CHINWAG_SEEDS` replaces the seeds, as in `17` or `0..1000`.
    ///
    /// `test` begins once the nodes are ready, and the application has [started](Simulation::start_time) on each.
    ///
    /// # Panics
    /// With a report, if the test or anything on a node panics unexpectedly, the [time limit](Simulation::time_limit) passes, or a seed
    /// does not replay. The run is written as a page into the folder `chinwag` of Cargo's target folder.
    ///
    /// ```
    /// use std::time::Duration;
    /// use chinwag_simulation::{GROUP, Simulation};
    ///
    /// Simulation::test(0..2, |cluster| cluster.nodes(3), async |net| {
    ///     net.node(0).group(GROUP).counter("visits").add(1).await.unwrap();
    ///     assert!(net.roll(0..3, Duration::ZERO, Duration::ZERO).await);
    ///     assert_eq!(net.node(2).group(GROUP).counter("visits").get(), 1);
    /// });
    /// ```
    #[track_caller]
    pub fn test(seeds: Range<u64>, describe: impl Fn(Simulation) -> Simulation + Sync, test: impl AsyncFn(Net) + Sync) {
        self::test(seeds, &|seed, saved| {
            if saved.is_some() {
                return Err(SimulationError::Argument(format!("{} is for the test of a swarm", choice::SCENARIO)));
            }
            // the test can have replaced the simulation by one with another seed
            let simulation = Simulation { seed, ..describe(Simulation::realistic(seed).shuffle(true)) };
            Ok(Box::new(Scripted { simulation, test: &test }))
        });
    }
}

/// A simulation in which the test says what happens.
struct Scripted<'a, T> {
    simulation: Simulation,
    test: &'a T,
}

impl<T: AsyncFn(Net)> Case for Scripted<'_, T> {
    fn run(&self, verbosity: Verbosity) -> Result<Trial, SimulationError> {
        let limit = self.simulation.setup.time_limit.unwrap_or(TIME_LIMIT);
        self.simulation.clone().trial(verbosity, |net, witness| {
            Box::pin(async move {
                within(limit, &net, &witness, net.until_formed(Duration::MAX)).await;
                net.until_all_started().await;
                let testing = net.0.activities.run(Activity::Test, (self.test)(net.clone()).boxed_local());
                let idle_time = (limit / 2).clamp(IDLE_TIME, IDLE_TIME_OF_TEST);
                within(limit, &net, &witness, net.unblocking(idle_time, testing)).await;
            })
        })
    }

    fn wanted(&self) -> Vec<String> {
        self.simulation.setup.expected_panics.iter().map(|text| expectation(text)).collect()
    }
}
