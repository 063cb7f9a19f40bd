//! [`Status`]: what a test says while it runs.
//!
//! The harness holds back what `eprintln` writes until the test has ended, so these lines go directly to standard error. Tests run side by
//! side, so each line is whole and names its test. The wall clock decides only when a line is written.

use std::{
    fmt::Display,
    io::{Write as _, stderr},
    time::{Duration, Instant},
};

use chinwag_protocol::sync::Mutex;

/// The least time between two lines on the progress. A guess: most tests end without one.
const INTERVAL: Duration = Duration::from_secs(10);

/// Counts the steps of one phase of a test, on any thread.
pub(super) struct Status<'a> {
    test: &'a str,
    tally: Mutex<StepTally>,
}

struct StepTally {
    steps: u64,
    shown_at: Instant,
}

impl StepTally {
    /// Counts a step. Returns the number of steps if a line is due.
    fn step(&mut self, now: Instant) -> Option<u64> {
        self.steps += 1;
        if now < self.shown_at + INTERVAL {
            return None;
        }
        self.shown_at = now;
        Some(self.steps)
    }
}

impl Status<'_> {
    pub(super) fn new(test: &str) -> Status<'_> {
        Status { test, tally: Mutex::new(StepTally { steps: 0, shown_at: Instant::now() }) }
    }

    /// Counts a step. From time to time, it writes the number of steps, followed by `what`.
    pub(super) fn step(&self, what: impl Display) {
        if let Some(steps) = self.tally.lock().step(Instant::now()) {
            self.say(format_args!("{steps} {what}"));
        }
    }

    pub(super) fn say(&self, line: impl Display) {
        // a test does not fail because nobody reads this
        let _ = stderr().write_all(format!("{}: {line}\n", self.test).as_bytes());
    }
}

#[test]
fn all_steps_count_and_a_line_is_due_once_in_an_interval() {
    let began = Instant::now();
    let mut tally = StepTally { steps: 0, shown_at: began };
    let lines = [1, 2, 3, 9, 10].map(|halves| tally.step(began + INTERVAL * halves / 2));
    assert_eq!(lines, [None, Some(2), None, Some(4), None]);
}
