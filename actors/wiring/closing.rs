//! [`Closing`]: whether an actor without a name has ended. No other actor ever gets its address, so that is final.

use std::sync::{
    Arc, Weak,
    atomic::{AtomicBool, Ordering},
};

use chinwag_protocol::sync::Mutex;

/// An address that has to be told, because it is not asked.
pub(crate) trait OnClose: Send + Sync {
    fn close(self: Arc<Self>);
}

/// What all addresses of one actor on this node share.
#[derive(Default)]
pub(crate) struct Closing {
    is_closed: AtomicBool,
    observers: Mutex<Vec<Weak<dyn OnClose>>>,
}

impl Closing {
    pub(crate) fn is_closed(&self) -> bool {
        self.is_closed.load(Ordering::Relaxed)
    }

    /// Notes that the actor's own node has said that the actor has ended. Silence is no such word.
    pub(crate) fn close(&self) {
        self.is_closed.store(true, Ordering::Relaxed);
        let observers = std::mem::take(&mut *self.observers.lock());
        for observer in observers.iter().filter_map(Weak::upgrade) {
            observer.close();
        }
    }

    /// Tells an address when the actor ends, or now if it has.
    pub(crate) fn observe(&self, observer: Weak<dyn OnClose>) {
        let mut observers = self.observers.lock();
        if observers.len() == observers.capacity() {
            observers.retain(|observer| observer.strong_count() > 0);
            let living = observers.len();
            observers.reserve(living);
        }
        observers.push(observer);
        drop(observers);
        if self.is_closed() {
            self.close();
        }
    }
}
