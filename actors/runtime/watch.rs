//! A value that tasks wait on, with the interface of [`tokio::sync::watch`].
//!
//! Tokio's channel wakes its receivers in a random order that no stable interface can seed, so a simulation would not replay. This one wakes
//! them in the order in which they began to wait.

use std::sync::{
    Arc,
    atomic::{AtomicUsize, Ordering::SeqCst},
};

use chinwag_protocol::sync::{RwLock, RwLockReadGuard};
use tokio::{sync::Notify, task::coop::cooperative};

/// A borrowed value. It blocks the senders, so do not hold it across an `await`.
pub type Ref<'a, T> = RwLockReadGuard<'a, T>;

/// All senders have been dropped.
#[derive(Debug, PartialEq, Eq)]
pub struct Closed;

#[derive(Debug)]
struct WatchedValue<T> {
    value: RwLock<T>,
    /// Changes only while `value` is locked for writing.
    version: AtomicUsize,
    senders: AtomicUsize,
    receivers: AtomicUsize,
    /// Notified after each change, and when the last sender or the last receiver is dropped.
    event: Notify,
}

impl<T> WatchedValue<T> {
    fn read(&self) -> Ref<'_, T> {
        self.value.read()
    }

    fn release(&self, count: &AtomicUsize) {
        if count.fetch_sub(1, SeqCst) == 1 {
            self.event.notify_waiters();
        }
    }

    /// Waits until `look` finds something, or there is no sender.
    async fn until<R>(&self, mut look: impl FnMut() -> Option<R>) -> Result<R, Closed> {
        loop {
            // both come before the look, so that a change or a last value from another thread is not missed
            let event = self.event.notified();
            let is_closed = self.senders.load(SeqCst) == 0;
            if let Some(found) = look() {
                return Ok(found);
            }
            if is_closed {
                return Err(Closed);
            }
            event.await;
        }
    }
}

/// Changes the value.
#[derive(Debug)]
pub struct Sender<T>(Arc<WatchedValue<T>>);

impl<T> Sender<T> {
    /// Creates a channel without receivers.
    pub fn new(value: T) -> Sender<T> {
        Sender(Arc::new(WatchedValue {
            value: RwLock::new(value),
            version: Default::default(),
            senders: 1.into(),
            receivers: Default::default(),
            event: Default::default(),
        }))
    }

    /// Returns the value.
    pub fn borrow(&self) -> Ref<'_, T> {
        self.0.read()
    }

    /// Returns a receiver that has seen the present value.
    pub fn subscribe(&self) -> Receiver<T> {
        Receiver::new(&self.0, self.0.version.load(SeqCst))
    }

    /// Changes the value, and wakes the receivers if `change` returns true.
    pub fn send_if_modified(&self, change: impl FnOnce(&mut T) -> bool) -> bool {
        let mut value = self.0.value.write();
        let is_modified = change(&mut value);
        if is_modified {
            self.0.version.fetch_add(1, SeqCst);
            drop(value);
            self.0.event.notify_waiters();
        }
        is_modified
    }

    /// Changes the value, and wakes the receivers.
    pub fn send_modify(&self, change: impl FnOnce(&mut T)) {
        self.send_if_modified(|value| {
            change(value);
            true
        });
    }

    /// Replaces the value, wakes the receivers, and returns the former value.
    pub fn send_replace(&self, mut value: T) -> T {
        self.send_modify(|former| std::mem::swap(former, &mut value));
        value
    }

    /// Returns whether there is no receiver.
    pub fn is_closed(&self) -> bool {
        self.0.receivers.load(SeqCst) == 0
    }

    /// Waits until there is no receiver.
    pub async fn closed(&self) {
        // this sender exists, so there is no error
        let _ = cooperative(self.0.until(|| self.is_closed().then_some(()))).await;
    }
}

impl<T: Default> Default for Sender<T> {
    fn default() -> Sender<T> {
        Sender::new(T::default())
    }
}

impl<T> Clone for Sender<T> {
    fn clone(&self) -> Sender<T> {
        self.0.senders.fetch_add(1, SeqCst);
        Sender(self.0.clone())
    }
}

impl<T> Drop for Sender<T> {
    fn drop(&mut self) {
        self.0.release(&self.0.senders);
    }
}

/// Reads the value, and waits for changes. Its futures can be dropped without missing one.
#[derive(Debug)]
pub struct Receiver<T> {
    shared: Arc<WatchedValue<T>>,
    seen: usize,
}

impl<T> Receiver<T> {
    fn new(shared: &Arc<WatchedValue<T>>, seen: usize) -> Receiver<T> {
        shared.receivers.fetch_add(1, SeqCst);
        Receiver { shared: shared.clone(), seen }
    }

    /// Returns the value.
    pub fn borrow(&self) -> Ref<'_, T> {
        self.shared.read()
    }

    /// Returns the value, and marks it as seen.
    pub fn borrow_and_update(&mut self) -> Ref<'_, T> {
        let value = self.shared.read();
        self.seen = self.shared.version.load(SeqCst);
        value
    }

    /// Marks the value as seen.
    pub fn mark_unchanged(&mut self) {
        self.seen = self.shared.version.load(SeqCst);
    }

    /// Marks the value as not seen.
    pub fn mark_changed(&mut self) {
        self.seen = self.seen.wrapping_sub(1);
    }

    /// Returns whether the value has not been seen.
    ///
    /// # Errors
    /// If there is no sender.
    pub fn has_changed(&self) -> Result<bool, Closed> {
        (self.shared.senders.load(SeqCst) > 0).then(|| self.shared.version.load(SeqCst) != self.seen).ok_or(Closed)
    }

    /// Waits for a value that has not been seen, and marks it as seen.
    ///
    /// # Errors
    /// If there is no such value and no sender.
    pub async fn changed(&mut self) -> Result<(), Closed> {
        let unseen = || Some(self.shared.version.load(SeqCst)).filter(|version| *version != self.seen);
        self.seen = cooperative(self.shared.until(unseen)).await?;
        Ok(())
    }

    /// Waits until a condition holds, and marks the value as seen.
    ///
    /// # Errors
    /// If it does not hold and there is no sender.
    pub async fn wait_for(&mut self, mut holds: impl FnMut(&T) -> bool) -> Result<Ref<'_, T>, Closed> {
        let shared = &*self.shared;
        let value = cooperative(shared.until(|| Some(shared.read()).filter(|value| holds(value)))).await?;
        self.seen = shared.version.load(SeqCst);
        Ok(value)
    }
}

impl<T> Clone for Receiver<T> {
    fn clone(&self) -> Receiver<T> {
        Receiver::new(&self.shared, self.seen)
    }
}

impl<T> Drop for Receiver<T> {
    fn drop(&mut self) {
        self.shared.release(&self.shared.receivers);
    }
}

#[cfg(test)]
mod tests {
    use futures_util::{FutureExt as _, StreamExt as _, stream::FuturesUnordered};

    use super::*;

    #[tokio::test]
    async fn receivers_wake_in_the_order_in_which_they_began_to_wait() {
        let sender = Sender::new(false);
        let wait = async |place| sender.subscribe().wait_for(|is_set| *is_set).await.map(|_| place);
        let mut waiting: FuturesUnordered<_> = (0..50).map(wait).collect();
        assert!(waiting.next().now_or_never().is_none());
        sender.send_replace(true);
        assert_eq!(waiting.collect::<Vec<_>>().await, Vec::from_iter((0..50).map(Ok)));
    }

    #[tokio::test]
    async fn a_receiver_gets_the_last_change_before_it_learns_of_the_end() {
        let sender = Sender::new(0);
        let mut receiver = sender.subscribe();
        sender.clone().send_if_modified(|_| false);
        assert!(receiver.changed().now_or_never().is_none() && sender.closed().now_or_never().is_none());
        std::thread::spawn(move || sender.send_replace(1));
        assert_eq!([receiver.changed().await, receiver.changed().await], [Ok(()), Err(Closed)]);
        assert_eq!(*receiver.borrow(), 1);
    }
}
