//! [`Clock`]: what a host knows of the time of its store. The time of day of a host can be wrong, so hosts do not use it.
//!
//! The store reads its clock at some moment between a request and its answer, so each answer gives a range. An alarm is set from the end
//! of that range, and fires by its beginning. It is thus never early, however late an answer is.

use std::time::Duration;

use chinwag::actors::extension::{Mutex, Uptime};

/// The two clocks may drift apart by one part in this number, which is the most by which NTP changes the rate of a clock.
const DRIFT: i64 = 2_000;

/// The earliest and the latest time that the store can have had at an instant, in microseconds.
#[derive(Default)]
pub(crate) struct Clock(Mutex<Option<([i64; 2], Uptime)>>);

impl Clock {
    fn range(&self) -> Option<[i64; 2]> {
        let ([earliest, latest], at) = (*self.0.lock())?;
        let passed = at.read().as_micros() as i64;
        Some([earliest.saturating_add(passed - passed / DRIFT), latest.saturating_add(passed + passed / DRIFT)])
    }

    /// Notes the time in an answer that has just come, and whose request has left when `asked` was started.
    pub(crate) fn note(&self, millis: i64, asked: Uptime) {
        let earliest = millis.saturating_mul(1_000);
        let latest = earliest.saturating_add(999 + asked.read().as_micros() as i64);
        let both = self.range().map(|known| [earliest.max(known[0]), latest.min(known[1])]);
        // ranges that do not meet show that the clock of the store has been set
        let range = both.filter(|[earliest, latest]| earliest <= latest).unwrap_or([earliest, latest]);
        *self.0.lock() = Some((range, asked.restarted()));
    }

    /// Returns a time that the store has reached, in milliseconds since 1970.
    pub(crate) fn now(&self) -> i64 {
        self.range().map_or(0, |[earliest_micros, _]| earliest_micros / 1_000)
    }

    /// Returns a time that the store does not reach before this delay is over.
    pub(crate) fn after(&self, delay: Duration) -> i64 {
        self.latest().saturating_add(delay.as_micros().div_ceil(1_000).try_into().unwrap_or(i64::MAX))
    }

    /// Returns a time that the store has not passed.
    fn latest(&self) -> i64 {
        self.range().map_or(0, |[_, latest_micros]| latest_micros.saturating_add(999) / 1_000)
    }
}

#[cfg(test)]
mod tests {
    use tokio::time::advance;

    use super::*;

    fn stopwatch() -> Uptime {
        Uptime::start(Default::default(), None)
    }

    #[tokio::test(start_paused = true)]
    async fn a_late_answer_does_not_move_the_clock_and_a_clock_that_was_set_does() {
        let clock = Clock::default();
        let asked = stopwatch();
        advance(Duration::from_secs(2)).await;
        clock.note(10_000, asked);
        assert_eq!([clock.now(), clock.latest()], [10_000, 12_001]);
        clock.note(12_000, stopwatch());
        let asked = stopwatch();
        advance(Duration::from_secs(2)).await;
        clock.note(12_000, asked);
        assert_eq!([clock.now(), clock.latest()], [13_999, 14_001]);
        clock.note(5_000, stopwatch());
        assert_eq!([clock.now(), clock.latest()], [5_000, 5_001]);
    }
}
