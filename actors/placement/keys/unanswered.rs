//! [`UnansweredMessages`]: what has come to a key by its address, and may still wait in its mailbox.
//!
//! An instance that stops by itself leaves its mailbox to a new one. A message that was sent by `if_running` must not start that instance.
//! Such a message comes by a [method of its own](crate::placement::keys::revocable), and can be taken back.

use std::{
    collections::VecDeque,
    sync::atomic::{AtomicU64, AtomicUsize, Ordering},
};

use chinwag_protocol::sync::Mutex;
use tokio::sync::oneshot;

use crate::runtime::work::{Work, WorkToken};

/// The messages of a key that have no answer. They outlast an instance that leaves its mailbox to the next one.
#[derive(Default)]
pub(super) struct UnansweredMessages {
    pub work: Work,
    /// How many have ever come that may start the key.
    starting: AtomicUsize,
    /// How many have ever come.
    total: AtomicU64,
    /// Those that start nothing, each with that count at its arrival, and with what takes it back.
    revocable: Mutex<VecDeque<(usize, oneshot::Sender<()>)>>,
}

impl UnansweredMessages {
    /// Counts a message until the result is dropped.
    pub(super) fn begin(&self) -> WorkToken {
        self.starting.fetch_add(1, Ordering::Relaxed);
        self.total.fetch_add(1, Ordering::Relaxed);
        self.work.begin()
    }

    pub(super) fn total(&self) -> u64 {
        self.total.load(Ordering::Relaxed)
    }

    /// Lets the last message be taken back. The result says when it is.
    pub(super) fn make_last_revocable(&self) -> oneshot::Receiver<()> {
        let (revoke, revoked) = oneshot::channel();
        let mut revocable = self.revocable.lock();
        if revocable.len() == revocable.capacity() {
            revocable.retain(|(_, revoke)| !revoke.is_closed());
            let living = revocable.len();
            revocable.reserve(living);
        }
        revocable.push_back((self.starting.fetch_sub(1, Ordering::Relaxed) - 1, revoke));
        revoked
    }

    /// Takes back the messages that start nothing from the front of a mailbox with `length` messages, whose actor has stopped. Returns
    /// whether one is left that starts the key. Those behind it find the key running.
    pub(super) fn revoke_until_start(&self, length: usize) -> bool {
        let mut revocable = std::mem::take(&mut *self.revocable.lock());
        revocable.retain(|(_, revoke)| !revoke.is_closed());
        // the mailbox can also have messages that have not come by the key's address
        let waiting = self.work.unfinished().min(length).saturating_sub(revocable.len());
        let handled = self.starting.load(Ordering::Relaxed).saturating_sub(waiting);
        while let Some((_, revoke)) = revocable.pop_front_if(|(earlier, _)| *earlier <= handled) {
            // an error means that the caller has just given up
            let _ = revoke.send(());
        }
        *self.revocable.lock() = revocable;
        waiting > 0
    }
}
