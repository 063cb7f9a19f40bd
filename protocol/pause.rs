//! Pauses that grow with the time that peers and timers take, so that an overloaded machine gets less to do.

use std::time::Duration;

/// The most intervals that the next message waits while nobody answers the last one. A guess.
pub(crate) const LONGEST: u32 = 10;

/// Timers are late by up to this time on any machine.
pub(crate) const USUAL: Duration = Duration::from_millis(2);

/// A timer that is this late shows that the process was paused, and not merely busy. A guess.
pub(crate) const PAUSED: Duration = Duration::from_secs(1);

/// After a pause of this length, the sender of a usual request no longer waits for its answer.
pub(crate) const LONG_PAUSE: Duration = crate::call::DEFAULT_DEADLINE;

/// The requests that a pause or a partition has delayed arrive together, within this time. A guess.
pub(crate) const MAX_BURST_TIME: Duration = Duration::from_secs(1);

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
