//! [`Hiccups`]: the times in which this process has not run, and that are too short for a [pause](crate::pause).
//!
//! Several in a row show a busy machine, and make waits longer. A *lone* one says nothing of the future, so waits only begin again at its end.

use std::time::Duration;

use super::patience::MIN_MARGIN;

/// A hiccup is lone if no other has ended within this time before it. A guess: several ticks.
const MIN_CALM: Duration = Duration::from_secs(5);

#[derive(Debug, Default)]
pub(super) struct Hiccups {
    /// When the last one was first reported.
    last: Option<Duration>,
    /// The same for the last lone one.
    last_lone: Option<Duration>,
}

impl Hiccups {
    /// Notes how late a timer is. Returns whether a lone hiccup explains that.
    pub(super) fn note_timer(&mut self, now: Duration, late: Duration) -> bool {
        if late <= MIN_MARGIN {
            return false;
        }
        // all timers that were due meanwhile report the same one
        let is_known = self.last.is_some_and(|last| now <= last + MIN_MARGIN);
        if !is_known {
            if self.last.is_none_or(|last| now >= last + MIN_CALM) {
                self.last_lone = Some(now);
            }
            self.last = Some(now);
        }
        self.last == self.last_lone
    }

    /// Returns when the last lone hiccup ended, or zero.
    pub(super) fn resumed(&self) -> Duration {
        self.last_lone.unwrap_or_default()
    }
}
