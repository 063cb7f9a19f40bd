//! Keeps a thread's messages in order while another thread forwards one of them.
//!
//! A message to a `Recipient` of a remote actor is usually forwarded within its sender's call (`offer/bridge.rs`). If two threads send to
//! one `Recipient` at the same moment, one of them forwards both messages. The other then waits for that before its next message.

use std::{cell::Cell, sync::Arc};

thread_local! {
    /// Has a further reference while a message of this thread has yet to be forwarded.
    static UNFORWARDED: Arc<()> = Arc::new(());
    static FORWARDING: Cell<Option<Author>> = const { Cell::new(None) };
}

/// The thread that has sent a message.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Author {
    ThisThread,
    OtherThread,
}

/// A message that has yet to be forwarded. It is empty if its thread is ending.
pub(crate) struct Unforwarded(Option<Arc<()>>);

impl Unforwarded {
    pub(crate) fn new() -> Unforwarded {
        wait_for_earlier();
        Unforwarded(UNFORWARDED.try_with(Arc::clone).ok())
    }

    /// Runs the function that forwards the message. It must not panic.
    pub(crate) fn forward(self, forward: impl FnOnce()) {
        let is_own = UNFORWARDED.try_with(|own| self.0.as_ref().is_some_and(|author| Arc::ptr_eq(author, own)));
        let outer = FORWARDING.replace(Some(if is_own == Ok(true) { Author::ThisThread } else { Author::OtherThread }));
        forward();
        FORWARDING.set(outer);
    }
}

/// Returns whose message this thread is forwarding, if any.
pub(crate) fn forwarding() -> Option<Author> {
    FORWARDING.get()
}

/// Waits until the last message of this thread has been forwarded. Another thread is doing so, and waits for nothing meanwhile.
pub(crate) fn wait_for_earlier() {
    while UNFORWARDED.try_with(Arc::strong_count).is_ok_and(|count| count > 1) && forwarding().is_none() {
        std::thread::yield_now();
    }
}
