//! [`Backoff`]: the pauses between the attempts of whatever is tried again.

use std::time::Duration;

/// Pauses that double, up to a bound.
#[derive(Clone, Copy, Debug)]
pub struct Backoff {
    next: Duration,
    longest: Duration,
}

impl Backoff {
    /// Begins with the first pause.
    pub const fn new(first: Duration, longest: Duration) -> Backoff {
        Backoff { next: first, longest }
    }

    /// Returns whether the pauses no longer grow.
    pub fn is_longest(&self) -> bool {
        self.next == self.longest
    }

    /// Returns the next pause.
    pub fn pause(&mut self) -> Duration {
        let after = self.next.saturating_mul(2).min(self.longest);
        std::mem::replace(&mut self.next, after)
    }
}
