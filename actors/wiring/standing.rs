//! [`Standing`]: what the membership publishes of this node's place in its cluster.

use std::sync::{
    Arc,
    atomic::{AtomicBool, AtomicU64, Ordering},
};

use super::group_changes::GroupChanges;
use crate::runtime::owner::Owner;

/// This node's place in its cluster. The membership owns it.
pub(crate) struct Standing {
    life: AtomicU64,
    joined: AtomicBool,
    unheard: AtomicBool,
    changes: Arc<GroupChanges>,
}

impl Standing {
    pub(crate) fn new(life: u64, has_joined: bool, changes: Arc<GroupChanges>) -> Standing {
        Standing { life: life.into(), joined: has_joined.into(), unheard: false.into(), changes }
    }

    /// Returns the life that the node states.
    pub(crate) fn life(&self) -> u64 {
        self.life.load(Ordering::Relaxed)
    }

    /// Takes the report that peers know this life of the node. The node continues in the later of the two.
    pub(crate) fn hear_of_life(&self, life: u64) {
        self.life.fetch_max(life, Ordering::Relaxed);
    }

    /// Whether the node has joined through a seed or a member, or has no seeds, and has not left.
    pub(crate) fn has_joined(&self) -> bool {
        self.joined.load(Ordering::Acquire)
    }

    /// Whether there are members that no member has heard from. An answer of such a member is news, and group calls give it
    /// little time.
    pub(crate) fn has_unheard(&self) -> bool {
        self.unheard.load(Ordering::Relaxed)
    }
}

impl Owner<Standing> {
    /// Gives up a life that a wrong clock has made too late.
    pub(crate) fn lower_life(&self, life: u64) {
        self.life.store(life, Ordering::Relaxed);
    }

    /// Those who wait for the node to join look whenever the groups change.
    pub(crate) fn set_joined(&self, has_joined: bool) {
        if self.joined.swap(has_joined, Ordering::AcqRel) != has_joined {
            self.changes.report();
        }
    }

    pub(crate) fn set_unheard(&self, has_unheard: bool) {
        self.unheard.store(has_unheard, Ordering::Relaxed);
    }
}
