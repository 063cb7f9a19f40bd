//! Membership as the first [`Part`] of the node's lifecycle. The other parts catch up after it, and it hands nothing over.

use std::{rc::Rc, sync::Arc};

use super::state::SharedMembership;
use crate::{
    lifecycle::{Part, Progress},
    wiring::{doors::Doors, state::NodeState},
};

/// Membership as the first part of the node's lifecycle.
#[allow(dead_code)]
pub(crate) struct MembershipPart {
    pub state: Rc<NodeState>,
    pub doors: Arc<Doors>,
    /// `None` on a node that takes no part in membership.
    pub membership: Option<SharedMembership>,
}

impl Part for MembershipPart {
    async fn catch_up(&self, progress: &Progress) {
        progress.waits_for("an answer of a seed");
        self.doors.until_joined().await;
    }
}
