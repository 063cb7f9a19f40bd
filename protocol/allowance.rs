//! [`Allowance`]: bytes that the machines of all groups of a node take from one bound.

use std::sync::{
    Arc,
    atomic::{AtomicUsize, Ordering},
};

/// The part that one machine has of a bound. Dropping this gives the part back.
///
/// ```
/// use chinwag_protocol::allowance::Allowance;
/// let node = Allowance::new(100);
/// let mut group = node.share();
/// group.set(60);
/// assert_eq!((node.held(), node.most()), (60, 100));
/// drop(group);
/// assert_eq!(node.held(), 0);
/// ```
#[derive(Debug)]
pub struct Allowance {
    all: Arc<AtomicUsize>,
    most: usize,
    own: usize,
}

impl Allowance {
    /// Returns the first part of a new bound.
    pub fn new(most: usize) -> Allowance {
        Allowance { all: Arc::default(), most, own: 0 }
    }

    /// Returns another, empty part of the same bound.
    #[must_use]
    pub fn share(&self) -> Allowance {
        Allowance { all: self.all.clone(), most: self.most, own: 0 }
    }

    /// Sets the bytes of this part. Its owner decides whether it has room.
    pub fn set(&mut self, own: usize) {
        self.all.fetch_add(own.wrapping_sub(std::mem::replace(&mut self.own, own)), Ordering::Relaxed);
    }

    /// Returns the bytes of all parts.
    pub fn held(&self) -> usize {
        self.all.load(Ordering::Relaxed)
    }

    /// Returns the bound.
    pub fn most(&self) -> usize {
        self.most
    }
}

impl Drop for Allowance {
    fn drop(&mut self) {
        self.set(0);
    }
}
