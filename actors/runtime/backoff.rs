//! [`Backoff`]: the pauses between the attempts of whatever is tried again.

use std::time::Duration;

/// Pauses that double, up to a bound.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Backoff {
    next: Duration,
    longest: Duration,
}

impl Backoff {
    pub(crate) const fn new(first: Duration, longest: Duration) -> Backoff {
        Backoff { next: first, longest }
    }

    /// Returns the next pause.
    pub(crate) fn pause(&mut self) -> Duration {
        let after = self.next.saturating_mul(2).min(self.longest);
        std::mem::replace(&mut self.next, after)
    }
}
