//! [`Spinning`]: waits a moment for the answer of an actor on another thread, without going to sleep.
//!
//! A request with nothing else in flight takes four wake-ups, and this saves one of them. It is tried ever more rarely while it fails, as it
//! does for a slow handler, on a busy machine, and on one core.

use std::time::{Duration, Instant};

/// About as long as it takes to wake a thread.
const SPIN_TIME: Duration = Duration::from_micros(40);

/// How often the pause between two tries doubles.
const MAX_DOUBLINGS: u8 = 10;

#[derive(Default)]
pub(super) struct Spinning {
    doublings: u8,
    /// The answers until the next try.
    pause: u16,
}

impl Spinning {
    /// Returns what `poll` gives within a moment.
    pub(super) fn wait<T>(&mut self, mut poll: impl FnMut() -> Option<T>) -> Option<T> {
        if self.pause > 0 {
            self.pause -= 1;
            return None;
        }
        let end = Instant::now() + SPIN_TIME;
        loop {
            if let Some(answer) = poll() {
                self.doublings /= 2;
                return Some(answer);
            }
            if Instant::now() >= end {
                self.pause = (1 << self.doublings) - 1;
                self.doublings = MAX_DOUBLINGS.min(self.doublings + 1);
                return None;
            }
            std::hint::spin_loop();
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn spinning_that_fails_becomes_rare_and_returns_once_it_succeeds() {
        let mut spinning = Spinning::default();
        let mut tries = |calls: usize, answer: Option<()>| {
            let is_tried = |_: &usize| {
                let mut is_polled = false;
                spinning.wait(|| {
                    is_polled = true;
                    answer
                });
                is_polled
            };
            (0..calls).filter(is_tried).count()
        };
        assert_eq!(tries(10_000, None), 19);
        assert!(tries(10_000, Some(())) > 8_900);
    }
}
