//! The secrets of the simulated nodes, which an operator replaces in steps (`net/rotating.rs`).
//!
//! Requests carry no signatures here. The network notes the secret with which a node would sign, and a node that does not accept this
//! secret refuses the request.

use std::cell::{Cell, RefCell};

/// The number of steps to replace a secret.
pub(crate) const STEPS: u32 = 3;

/// The secrets of the nodes, numbered from 0.
#[derive(Debug, Default)]
pub(crate) struct Keys {
    /// The number of steps that each node has taken, up to the last node that has taken one.
    taken: RefCell<Vec<u32>>,
    /// The number of steps that the operator is to take.
    pub(crate) wanted: Cell<u32>,
    /// Whether the operator has yet to take a step.
    pub(crate) is_changing: Cell<bool>,
}

impl Keys {
    /// Notes that a node has taken a step.
    pub(crate) fn take(&self, node: usize, step: u32) {
        let mut taken = self.taken.borrow_mut();
        if taken.len() <= node {
            taken.resize(node + 1, 0);
        }
        if let Some(taken) = taken.get_mut(node) {
            *taken = step;
        }
    }

    fn taken(&self, node: usize) -> u32 {
        self.taken.borrow().get(node).copied().unwrap_or_default()
    }

    /// The secret with which a node signs.
    pub(crate) fn signing(&self, node: usize) -> u32 {
        (self.taken(node) + 1) / STEPS
    }

    /// Whether a node accepts requests that are signed with this secret.
    pub(crate) fn accepts(&self, node: usize, secret: u32) -> bool {
        let taken = self.taken(node);
        (taken / STEPS..=taken.div_ceil(STEPS)).contains(&secret)
    }
}
