//! [`Pauses`]: when this process has stood still. And pauses that grow with the time that peers and timers take, so that an overloaded
//! machine gets less to do.

use std::{ops::Range, time::Duration};

/// The most intervals that the next message waits while nobody answers the last one. A guess.
pub(crate) const LONGEST: u32 = 10;

/// Timers are late by up to this time on any machine.
pub(crate) const USUAL: Duration = Duration::from_millis(2);

/// A timer that is this late shows that the process was paused, and not merely busy. A guess.
pub(crate) const PAUSED: Duration = Duration::from_secs(1);

/// Returns when the next message is due after one that was sent at `sent` and answered at `now`: an interval after that
/// message, and at least as long after its answer as the answer took.
pub(crate) fn due(sent: Duration, now: Duration, interval: Duration) -> Duration {
    (sent + interval).max(now + now.saturating_sub(sent))
}

/// Returns how much longer a node waits for others whose own timer was so late. A busy machine takes many turns of its processes for
/// one answer. The factor is a guess.
pub(crate) fn for_late_timer(late: Duration) -> Duration {
    late.saturating_sub(USUAL).saturating_mul(16)
}

/// The most pauses that are remembered. A guess: more than fall into any wait that asks for them.
const MAX_PAUSES: usize = 32;

/// The times in which this process has not run. Every timer that is very late reports one, and reports of the same pause merge.
#[derive(Debug, Default)]
pub(crate) struct Pauses(Vec<Range<Duration>>);

impl Pauses {
    /// Notes how late a timer is. Returns whether that shows a pause.
    pub(crate) fn note_timer(&mut self, now: Duration, late: Duration) -> bool {
        if late < PAUSED {
            return false;
        }
        let mut pause = now.saturating_sub(late)..now;
        while let Some(overlapping) = self.0.pop_if(|last| last.end >= pause.start) {
            pause.start = pause.start.min(overlapping.start);
        }
        if self.0.len() >= MAX_PAUSES {
            self.0.remove(0);
        }
        self.0.push(pause);
        true
    }

    /// Returns when the last pause ended, or zero.
    pub(crate) fn resumed(&self) -> Duration {
        self.0.last().map_or(Duration::ZERO, |last| last.end)
    }

    /// Returns for how long the process has stood still since some time.
    pub(crate) fn since(&self, time: Duration) -> Duration {
        self.0.iter().map(|pause| pause.end.saturating_sub(pause.start.max(time))).sum()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn reports_of_the_same_pause_count_once() {
        let mut pauses = Pauses::default();
        for (now, late) in [(10, 2), (10, 6), (10, 3), (11, 0), (20, 4)] {
            pauses.note_timer(Duration::from_secs(now), Duration::from_secs(late));
        }
        let since = [0, 7, 12, 19, 20].map(|time| pauses.since(Duration::from_secs(time)).as_secs());
        assert_eq!(since, [10, 7, 4, 1, 0]);
    }
}
