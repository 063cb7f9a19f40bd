//! [`Stage`]: what the lifecycle publishes of where the node is in its life.

use std::sync::atomic::{AtomicBool, Ordering};

use chinwag_protocol::lifecycle::Lifecycle;
use tokio::sync::watch;

use crate::runtime::owner::Owner;

/// Where the node is in its life. `node/phases.rs` owns it.
pub(crate) struct Stage {
    machine: watch::Sender<Lifecycle>,
    /// Every call reads these two, which are never cleared, so they need no lock.
    refuses_calls: AtomicBool,
    ended: AtomicBool,
}

impl Stage {
    pub(crate) fn new() -> Stage {
        let machine = watch::Sender::new(Lifecycle::new(Vec::new()));
        Stage { machine, refuses_calls: false.into(), ended: false.into() }
    }

    pub(crate) fn borrow(&self) -> watch::Ref<'_, Lifecycle> {
        self.machine.borrow()
    }

    pub(crate) fn subscribe(&self) -> watch::Receiver<Lifecycle> {
        self.machine.subscribe()
    }

    /// Takes the request to refuse every further call. It holds when this returns, on whichever thread.
    pub(crate) fn refuse_calls(&self) {
        self.refuses_calls.store(true, Ordering::Release);
    }

    pub(crate) fn refuses_calls(&self) -> bool {
        self.refuses_calls.load(Ordering::Acquire)
    }

    pub(crate) fn has_ended(&self) -> bool {
        self.ended.load(Ordering::Relaxed)
    }
}

impl Owner<Stage> {
    /// Changes the machine, and wakes those that wait for a phase.
    pub(crate) fn change(&self, change: impl FnOnce(&mut Lifecycle)) {
        self.machine.send_modify(change);
    }

    /// Notes that the node's actors have been closed.
    pub(crate) fn end(&self) {
        self.ended.store(true, Ordering::Relaxed);
    }
}
