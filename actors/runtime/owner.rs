//! [`Owner`]: the right to change a piece of state.
//!
//! ```text
//! Owner<T>   one for each piece of state. Its methods change the state. An actor's supervisor holds it, so it outlives a panic.
//! Arc<T>     what all others hold. The methods of `T` only read, or take a request.
//! ```
//!
//! A module declares the changes of its `T` in `impl Owner<T>`. An owner can be neither cloned nor made from an `Arc<T>`, so the
//! compiler rejects a change from anywhere else.

use std::{
    cell::{Ref, RefCell, RefMut},
    ops::Deref,
    sync::Arc,
};

use chinwag_protocol::sync::{RwLock, RwLockReadGuard, RwLockWriteGuard};

/// The right to change a `T`.
pub(crate) struct Owner<T>(Arc<T>);

impl<T> Owner<T> {
    pub(crate) fn new(state: T) -> Owner<T> {
        Owner(Arc::new(state))
    }

    /// Returns the state for those that only read it.
    pub(crate) fn publish(&self) -> Arc<T> {
        self.0.clone()
    }
}

impl<T> Deref for Owner<T> {
    type Target = T;

    fn deref(&self) -> &T {
        &self.0
    }
}

/// A value that the node's thread reads, and its owner changes.
pub(crate) struct Published<T>(RefCell<T>);

impl<T> Published<T> {
    pub(crate) fn owned(value: T) -> Owner<Published<T>> {
        Owner::new(Published(RefCell::new(value)))
    }

    pub(crate) fn borrow(&self) -> Ref<'_, T> {
        self.0.borrow()
    }
}

impl<T> Owner<Published<T>> {
    pub(crate) fn borrow_mut(&self) -> RefMut<'_, T> {
        self.0.0.borrow_mut()
    }

    /// Borrows the value mutably, or returns `None` if it is already borrowed.
    pub(crate) fn try_borrow_mut(&self) -> Option<RefMut<'_, T>> {
        self.0.0.try_borrow_mut().ok()
    }
}

/// A value that every thread reads, and its owner changes on the node's thread. That thread can therefore borrow it several times.
pub(crate) struct PublishedToAll<T>(RwLock<T>);

impl<T> PublishedToAll<T> {
    pub(crate) fn owned(value: T) -> Owner<PublishedToAll<T>> {
        Owner::new(PublishedToAll(RwLock::new(value)))
    }

    pub(crate) fn borrow(&self) -> RwLockReadGuard<'_, T> {
        self.0.read()
    }

    /// Borrows the value, unless it is being changed.
    pub(crate) fn try_borrow(&self) -> Option<RwLockReadGuard<'_, T>> {
        self.0.try_read()
    }
}

impl<T> Owner<PublishedToAll<T>> {
    pub(crate) fn borrow_mut(&self) -> RwLockWriteGuard<'_, T> {
        self.0.0.write()
    }
}
