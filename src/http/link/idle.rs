//! When the node that is called closes a link. Its caller keeps it open, so this ends only links whose callers are gone or are no nodes.

use std::{pin::Pin, task::Context, time::Duration};

use futures_util::FutureExt as _;
use tokio::time::{Instant, Sleep, sleep};

use crate::http::state::KEEP_ALIVE;

/// How long a link that has carried anything stays open without a batch. A guess.
const IDLE_TIMEOUT: Duration = Duration::from_hours(1);

/// Notices that no batch has arrived for a while.
pub(super) struct Idle {
    timer: Pin<Box<Sleep>>,
    /// The number of batches when the timer was set.
    batches: u32,
}

impl Idle {
    pub(super) fn new() -> Idle {
        Idle { timer: Box::pin(sleep(KEEP_ALIVE)), batches: 0 }
    }

    /// Whether no batch has arrived for a whole period, and no call is under way. `batches` is the number of batches so far.
    pub(super) fn is_over(&mut self, task: &mut Context<'_>, batches: u32, is_busy: bool) -> bool {
        while (self.batches == 0 && batches > 0) || self.timer.poll_unpin(task).is_ready() {
            if std::mem::replace(&mut self.batches, batches) == batches && !is_busy {
                return true;
            }
            self.timer.as_mut().reset(Instant::now() + IDLE_TIMEOUT);
        }
        false
    }
}
