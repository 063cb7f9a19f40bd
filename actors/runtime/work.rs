//! [`Work`]: counts the messages that handlers have yet to finish, so that an end can wait for them.

use std::{
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering},
    },
    time::Duration,
};

use tokio::{sync::Notify, time::timeout};

/// How often a wait looks at the count. Two last tokens that are dropped at once both see the other one.
const POLL_INTERVAL: Duration = Duration::from_millis(10);

/// A count of unfinished messages. Any thread can add to it.
#[derive(Debug, Default)]
pub(crate) struct Work(Arc<IdleSignal>);

/// Its references are the count, so a message costs no more than a clone.
#[derive(Debug, Default)]
struct IdleSignal {
    is_awaited: AtomicBool,
    idle: Notify,
}

/// One unfinished message, until this is dropped.
#[derive(Debug)]
pub(crate) struct WorkToken(Arc<IdleSignal>);

impl Work {
    pub(crate) fn begin(&self) -> WorkToken {
        WorkToken(self.0.clone())
    }

    pub(crate) fn unfinished(&self) -> usize {
        Arc::strong_count(&self.0) - 1
    }

    /// Waits for a moment without unfinished messages, however short it is.
    pub(crate) async fn until_idle(&self) {
        self.0.is_awaited.store(true, Ordering::Relaxed);
        loop {
            let idle = self.0.idle.notified();
            if self.unfinished() == 0 || timeout(POLL_INTERVAL, idle).await.is_ok() {
                return;
            }
        }
    }
}

impl Drop for WorkToken {
    fn drop(&mut self) {
        if self.0.is_awaited.load(Ordering::Relaxed) && Arc::strong_count(&self.0) == 2 {
            self.0.idle.notify_waiters();
        }
    }
}

/// The work of a node's handlers. A drain splits it, to tell the work that came before from the work that comes later.
#[derive(Default)]
pub(crate) struct SplitWork {
    earlier: Work,
    later: Work,
    is_split: AtomicBool,
}

impl SplitWork {
    pub(crate) fn begin(&self) -> WorkToken {
        if self.is_split() { self.later.begin() } else { self.earlier.begin() }
    }

    pub(crate) fn unfinished(&self) -> usize {
        self.earlier.unfinished() + self.later.unfinished()
    }

    /// Counts all further work as later. Returns the earlier work.
    pub(crate) fn split(&self) -> &Work {
        self.is_split.store(true, Ordering::Relaxed);
        &self.earlier
    }

    pub(crate) fn is_split(&self) -> bool {
        self.is_split.load(Ordering::Relaxed)
    }

    pub(crate) fn is_earlier(&self, token: &WorkToken) -> bool {
        Arc::ptr_eq(&self.earlier.0, &token.0)
    }

    /// Waits for a moment without unfinished messages, however short it is.
    pub(crate) async fn until_idle(&self) {
        self.earlier.until_idle().await;
        self.later.until_idle().await;
    }
}
