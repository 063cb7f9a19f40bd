//! References to what belongs to the node's own thread, for handles that can be on any thread.

use std::{
    fmt, mem,
    rc::{Rc, Weak},
};

use send_wrapper::SendWrapper;

/// A reference to something of one thread, which other threads can hold and drop but not use.
pub(crate) struct ThreadBound<T: ?Sized>(Option<SendWrapper<Weak<T>>>);

impl<T: ?Sized> ThreadBound<T> {
    /// A reference for this thread. It does not keep the value alive.
    pub(crate) fn new(value: Rc<T>) -> ThreadBound<T> {
        ThreadBound(Some(SendWrapper::new(Rc::downgrade(&value))))
    }

    /// Returns the value, if this is its thread and it is still there.
    pub(crate) fn get(&self) -> Option<Rc<T>> {
        self.0.as_ref().filter(|value| value.valid())?.upgrade()
    }
}

impl<T: ?Sized> Drop for ThreadBound<T> {
    fn drop(&mut self) {
        // Only its own thread can drop a reference of this kind. Any other forgets it, and the memory of the value, which is empty by
        // then or soon, is not freed: some hundred bytes for a node whose last handle is on another thread.
        if let Some(value) = self.0.take_if(|value| !value.valid()) {
            mem::forget(value);
        }
    }
}

impl<T: ?Sized> fmt::Debug for ThreadBound<T> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("ThreadBound")
    }
}

#[cfg(test)]
mod tests {
    use std::{cell::Cell, thread};

    use super::*;

    #[test]
    fn only_its_own_thread_gets_a_value_and_any_thread_can_drop_the_reference() {
        let value = Rc::new(Cell::new(7));
        let near = ThreadBound::new(value.clone());
        assert_eq!(near.get().map(|value| value.get()), Some(7));
        thread::scope(|scope| scope.spawn(|| assert!(near.get().is_none())).join().unwrap());
        let second = ThreadBound::new(value.clone());
        thread::spawn(move || drop(second)).join().unwrap();
        drop(value);
        assert!(near.get().is_none());
    }
}
