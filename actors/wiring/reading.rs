//! Binds the addresses in a message to the node that reads the message, so that their calls go out from there.
//!
//! serde passes no context to a type, so the node says which it is for the thread that reads.

use std::{cell::RefCell, mem::swap, sync::Arc};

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
    reading_with(&mut Some(caller), read)
}

/// Does the same with a caller that it only borrows, so that a reader of many messages need not clone one for each.
pub(crate) fn reading_with<T>(caller: &mut Option<Caller>, read: impl FnOnce() -> T) -> T {
    /// Swaps the two callers back, even if a type panics while it is read.
    struct Loan<'a>(&'a mut Option<Caller>);
    impl Drop for Loan<'_> {
        fn drop(&mut self) {
            READING.with_borrow_mut(|reading| swap(reading, self.0));
        }
    }
    READING.with_borrow_mut(|reading| swap(reading, caller));
    let _loan = Loan(caller);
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
