//! When a link that is not used closes.

use std::{pin::Pin, task::Context, time::Duration};

use futures_util::FutureExt as _;
use tokio::time::{Instant, Sleep, sleep};

/// Notices that no call has been made for a while.
pub(super) struct Idle {
    period: Duration,
    timer: Pin<Box<Sleep>>,
    /// The number of calls when the timer was set.
    calls: u32,
}

impl Idle {
    pub(super) fn new(period: Duration) -> Idle {
        Idle { period, timer: Box::pin(sleep(period)), calls: 0 }
    }

    /// Whether no call was made for a whole period, and none is under way. `calls` is the number of calls so far.
    pub(super) fn is_over(&mut self, task: &mut Context<'_>, calls: u32, is_busy: bool) -> bool {
        while self.timer.poll_unpin(task).is_ready() {
            if std::mem::replace(&mut self.calls, calls) == calls && !is_busy {
                return true;
            }
            self.timer.as_mut().reset(Instant::now() + self.period);
        }
        false
    }
}
