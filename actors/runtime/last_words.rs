//! Tells the sends of an actor that is ending, and of a part that hands over, from all others of the program. A node that drains still takes them.

use std::{cell::Cell, future::poll_fn, pin::pin};

thread_local! {
    /// Whether the code that runs at the moment is that of an actor that is ending.
    static IS_ENDING: Cell<bool> = const { Cell::new(false) };
}

/// Marks the sends of this thread until it is dropped. It must not be held across an `await`.
pub(super) struct LastWords {
    was_ending: bool,
}

impl LastWords {
    pub(super) fn begin() -> LastWords {
        LastWords { was_ending: IS_ENDING.replace(true) }
    }
}

impl Drop for LastWords {
    fn drop(&mut self) {
        IS_ENDING.set(self.was_ending);
    }
}

/// Marks the sends of a future.
pub(crate) async fn as_last_words<T>(future: impl Future<Output = T>) -> T {
    let mut future = pin!(future);
    poll_fn(|task| with_last_words(|| future.as_mut().poll(task))).await
}

/// Marks the sends of a function.
pub(crate) fn with_last_words<T>(run: impl FnOnce() -> T) -> T {
    let _last_words = LastWords::begin();
    run()
}

/// Returns whether a message that is sent now is marked.
pub(crate) fn are_last_words() -> bool {
    IS_ENDING.get()
}
