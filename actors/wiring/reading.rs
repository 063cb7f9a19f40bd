//! Binds the addresses in a message to the node that reads the message, so that their calls go out from there.
//!
//! serde passes no context to a type, so the node says which it is for the thread that reads.

use std::{cell::RefCell, sync::Arc};

use super::{caller::Caller, node_wiring::NodeWiring};
use crate::delivery::Reader;

thread_local! {
    /// The node that reads a message on this thread now.
    static READING: RefCell<Option<Caller>> = const { RefCell::new(None) };
}

/// Reads a message that arrived at the node of the caller. The addresses in it make their calls from this node.
pub(crate) fn reading<T>(caller: &Caller, read: impl FnOnce() -> T) -> T {
    reading_as(caller.on_its_own(), read)
}

/// Reads a message whose addresses make their calls as `caller`, which acts on its own.
pub(crate) fn reading_as<T>(caller: Caller, read: impl FnOnce() -> T) -> T {
    /// Puts back what was there before, even if a type panics while it is read.
    struct Before(Option<Caller>);
    impl Drop for Before {
        fn drop(&mut self) {
            READING.set(self.0.take());
        }
    }
    let _before = Before(READING.replace(Some(caller)));
    read()
}

impl Reader for NodeWiring {
    fn read(self: Arc<NodeWiring>, read: &mut dyn FnMut()) {
        reading_as(Caller::new(self), read);
    }
}

/// Returns the caller of the node that reads a message on this thread now.
pub(crate) fn reader() -> Option<Caller> {
    READING.with_borrow(Clone::clone)
}
