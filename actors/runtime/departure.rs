//! Tells a value whether it is serialized to leave this node, or only for a snapshot or a log line. serde passes no context to a type.

use std::cell::Cell;

thread_local! {
    static IS_DEPARTING: Cell<bool> = const { Cell::new(false) };
}

/// Runs code that serializes a message, a result or a state that moves.
pub(crate) fn departing<T>(write: impl FnOnce() -> T) -> T {
    /// Puts back what was there before, even if the code panics.
    struct Before(bool);
    impl Drop for Before {
        fn drop(&mut self) {
            IS_DEPARTING.set(self.0);
        }
    }
    let _before = Before(IS_DEPARTING.replace(true));
    write()
}

pub(crate) fn is_departing() -> bool {
    IS_DEPARTING.get()
}
