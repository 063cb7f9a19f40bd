//! Membership as the first [`Part`] of the node's lifecycle. The other parts catch up after it, and it hands nothing over.

use std::{rc::Rc, sync::Arc};

use chinwag_protocol::{join::Stage, lifecycle::Phase};

use super::state::{MembershipState, SharedMembership, until};
use crate::{
    lifecycle::{Part, Progress},
    wiring::{doors::Doors, state::NodeState},
};

/// Membership as the first part of the node's lifecycle.
pub(crate) struct MembershipPart {
    pub state: Rc<NodeState>,
    pub doors: Arc<Doors>,
    /// `None` on a node that takes no part in membership.
    pub membership: Option<SharedMembership>,
}

impl Part for MembershipPart {
    /// Ends when the node has created its groups and is settled.
    async fn catch_up(&self, progress: &Progress) {
        let Some(membership) = &self.membership else { return };
        let is_settled =
            |membership: &MembershipState| membership.has_attempted && membership.settling.stage() == Stage::Settled;
        let (_overridden, mut said) = (SettleIfReady(self), None);
        while !is_settled(&membership.borrow()) {
            progress.waits_for(said.as_deref().unwrap_or("the first answers of its seeds and members"));
            until(membership, |membership| is_settled(membership) || membership.waits_for != said).await;
            said.clone_from(&membership.borrow().waits_for);
        }
    }
}

/// Settles a node that an operator has declared ready, so that it stops asking, and other new nodes need not wait either.
struct SettleIfReady<'a>(&'a MembershipPart);

impl Drop for SettleIfReady<'_> {
    fn drop(&mut self) {
        let MembershipPart { state, doors, membership } = self.0;
        if let Some(mut membership) = membership.as_ref().and_then(|membership| membership.try_borrow_mut())
            && doors.phase() == Phase::Ready
        {
            membership.settle(state.now());
        }
    }
}
