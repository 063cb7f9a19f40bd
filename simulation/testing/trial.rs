//! [`Trial`]: one run that ends at its first violation, wherever that happens.

use std::{
    panic::{AssertUnwindSafe, catch_unwind},
    rc::Rc,
    time::Duration,
};

use futures_util::{FutureExt as _, future::LocalBoxFuture};
use tokio::time::timeout;

use super::witness::{Findings, Verbosity, Witness};
use crate::{
    Counts, Net, Simulation, SimulationError,
    checks::violation::{NO_DEADLOCK, NO_PANICS, Violation},
    machine::standstill::{ADVICE, Pulse},
    records::recording::Recording,
};

/// What is left of a run.
#[derive(Default)]
pub(crate) struct Trial {
    pub findings: Findings,
    pub counts: Counts,
    /// The lines of the trace, if they were asked for.
    pub lines: String,
    pub recording: Option<Recording>,
}

impl Trial {
    /// Returns the violations. If the run was recorded, they call unnamed actors by their labels.
    pub(crate) fn labelled_violations(&self) -> Vec<Violation> {
        let mut violations = self.findings.violations.clone();
        if let Some(recording) = &self.recording {
            for violation in &mut violations {
                violation.what = recording.labels.apply(&violation.what);
            }
        }
        violations
    }
}

impl Simulation {
    /// Runs a test until it ends, panics, or its witness has a violation.
    pub(crate) fn trial<'a>(
        self,
        verbosity: Verbosity,
        test: impl FnOnce(Net, Rc<Witness>) -> LocalBoxFuture<'a, ()>,
    ) -> Result<Trial, SimulationError> {
        let pulse = Pulse::default();
        let _guard = verbosity.first_of_seed.map(|seed| pulse.guard(seed));
        let (trial, findings) = Witness::watch(verbosity, self.setup.expected_panics.clone(), |witness| {
            let report_unwinding = || {
                if !witness.has_violations() {
                    witness.report(NO_PANICS, "the expected panic has ended the test itself".to_owned());
                }
            };
            let watched = async |net: Net| {
                tokio::select! {
                    biased;
                    () = witness.until_violated() => {}
                    () = pulse.until_time_stands_still() => witness.report(NO_DEADLOCK, ADVICE.to_owned()),
                    ended = AssertUnwindSafe(test(net.clone(), witness.clone())).catch_unwind() => {
                        ended.unwrap_or_else(|_| report_unwinding());
                    }
                }
                let recording = net.recording().await;
                witness.close();
                Trial { counts: net.counts(), lines: net.trace(), recording, ..Trial::default() }
            };
            // the state that a panic left inconsistent is dropped with the simulation
            catch_unwind(AssertUnwindSafe(|| self.tracing(verbosity.tracing).run_main(watched))).unwrap_or_else(|_| {
                report_unwinding();
                Ok(Trial::default())
            })
        });
        let mut trial = trial?;
        if let Some(recording) = &mut trial.recording {
            recording.add(&findings);
        }
        Ok(Trial { findings, ..trial })
    }
}

/// Waits for something within a time limit. After that, it reports what still waits, and never returns.
pub(crate) async fn within<T>(limit: Duration, net: &Net, witness: &Witness, awaited: impl Future<Output = T>) -> T {
    // the report has to include what is awaited, so that is not dropped
    let mut awaited = std::pin::pin!(awaited);
    if let Ok(result) = timeout(limit, &mut awaited).await {
        return result;
    }
    witness.report(NO_DEADLOCK, net.describe_deadlock(limit).await);
    std::future::pending().await
}
