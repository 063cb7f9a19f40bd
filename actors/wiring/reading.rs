//! Binds the addresses in a message to the node that reads the message, so that their calls go out from there.
//!
//! serde passes no context to a type, so the node says which it is for the thread that reads.

use std::{any::Any, cell::RefCell, collections::BTreeMap, mem::swap, sync::Arc};

use chinwag_protocol::value::Text;

use super::{caller::Caller, node_wiring::NodeWiring};
use crate::delivery::Reader;

thread_local! {
    /// The node that reads a message on this thread now.
    static READING: RefCell<Option<Caller>> = const { RefCell::new(None) };
    /// What [`read_once`] has made meanwhile.
    static READ: RefCell<BTreeMap<Text, Arc<dyn Any + Send + Sync>>> = const { RefCell::new(BTreeMap::new()) };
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
            let has_ended = READING.with_borrow_mut(|reading| {
                swap(reading, self.0);
                reading.is_none()
            });
            if has_ended {
                drop(READ.take());
            }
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

/// Makes the value of a name once for the message that is read now, and keeps it until that is done. serde may read a part of a message
/// and drop it, as for each variant of an untagged enum, which must have no effect.
pub(crate) fn read_once<T: Send + Sync + 'static>(name: &Text, make: impl FnOnce() -> T) -> Arc<T> {
    if let Some(Ok(read)) = READ.with_borrow(|read| read.get(name).cloned()).map(Arc::downcast) {
        return read;
    }
    let made = Arc::new(make());
    if READING.with_borrow(Option::is_some) {
        READ.with_borrow_mut(|read| read.insert(name.clone(), made.clone()));
    }
    made
}
