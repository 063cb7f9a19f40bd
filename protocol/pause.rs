//! Pauses that grow with the time that peers and timers take, so that an overloaded machine gets less to do.

use std::time::Duration;

/// The most intervals that the next message waits while nobody answers the last one. A guess.
pub(crate) const LONGEST: u32 = 10;

/// Returns when the next message is due after one that was sent at `sent` and answered at `now`: an interval after that
/// message, and at least as long after its answer as the answer took.
pub(crate) fn due(sent: Duration, now: Duration, interval: Duration) -> Duration {
    (sent + interval).max(now + now.saturating_sub(sent))
}

/// Returns how much longer a node waits for others whose own timer was so late. Timers are late by a few milliseconds on any machine, and
/// a busy one takes many turns of its processes for one answer. Both numbers are guesses.
pub(crate) fn for_late_timer(late: Duration) -> Duration {
    late.saturating_sub(Duration::from_millis(2)).saturating_mul(16)
}
