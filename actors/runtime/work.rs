//! [`Work`]: counts the messages that handlers have yet to finish, so that an end can wait for them.

use std::sync::{
    Arc,
    atomic::{AtomicBool, AtomicU64, Ordering},
};

use tokio::sync::Notify;

/// What a message that is finished adds to the counts: one more in the upper half, and one less in the lower one.
const FINISHING: u64 = (1 << 32) - 1;

/// A count of unfinished messages. Any thread can add to it.
#[derive(Debug, Default)]
pub struct Work(Arc<IdleSignal>);

#[derive(Debug, Default)]
struct IdleSignal {
    /// The lower half counts the unfinished messages, and the upper half the finished ones, so that one operation changes both.
    counts: AtomicU64,
    is_awaited: AtomicBool,
    idle: Notify,
}

/// One unfinished message, until this is dropped.
#[derive(Debug)]
pub struct WorkToken(Arc<IdleSignal>);

impl Work {
    /// Counts a message until the result is dropped.
    pub fn begin(&self) -> WorkToken {
        self.0.counts.fetch_add(1, Ordering::SeqCst);
        WorkToken(self.0.clone())
    }

    /// Returns the count.
    pub fn unfinished(&self) -> usize {
        self.0.counts.load(Ordering::SeqCst) as u32 as usize
    }

    /// Returns how many messages have been finished. The number wraps around.
    pub(crate) fn finished(&self) -> u32 {
        (self.0.counts.load(Ordering::Relaxed) >> 32) as u32
    }

    /// Waits for a moment without unfinished messages, however short it is.
    pub async fn until_idle(&self) {
        // Either this sees the end of the last message, or that sees the flag, because all four accesses have one order.
        self.0.is_awaited.store(true, Ordering::SeqCst);
        let idle = self.0.idle.notified();
        if self.unfinished() > 0 {
            idle.await;
        }
    }
}

impl Drop for WorkToken {
    fn drop(&mut self) {
        let was_last = self.0.counts.fetch_add(FINISHING, Ordering::SeqCst) as u32 == 1;
        if was_last && self.0.is_awaited.load(Ordering::SeqCst) {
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

#[cfg(test)]
mod tests {
    use std::{sync::Barrier, thread};

    use super::*;

    #[tokio::test]
    async fn a_wait_ends_when_two_threads_drop_the_last_tokens_at_once() {
        for _ in 0..500 {
            let work = Work::default();
            let start = Arc::new(Barrier::new(3));
            for token in [work.begin(), work.begin()] {
                let start = start.clone();
                thread::spawn(move || {
                    start.wait();
                    drop(token);
                });
            }
            start.wait();
            work.until_idle().await;
            assert_eq!((work.unfinished(), work.finished()), (0, 2));
        }
    }
}
