//! Membership as the first [`Part`] of the node's lifecycle. The other parts catch up after it, and it hands nothing over.

use std::{collections::BTreeSet, rc::Rc, sync::Arc, time::Duration};

use chinwag_protocol::{group::Member, identity::Gid, lifecycle::Phase};
use futures_util::{FutureExt as _, StreamExt as _, stream::FuturesUnordered};
use rand::seq::IteratorRandom as _;
use tokio::time::timeout;

use super::state::{MembershipState, SharedMembership, until};
use crate::{
    lifecycle::{Part, Progress},
    wiring::{caller::ping, group_changes::GroupChanges, stage::Stage, state::NodeState},
};

/// How long a member may take to answer and when it is asked again, and how many more are asked than are needed. Both are guesses.
const RETRY_INTERVAL: Duration = Duration::from_secs(1);
const SPARE_MEMBERS: usize = 4;

/// Membership as the first part of the node's lifecycle.
pub(crate) struct MembershipPart {
    pub state: Rc<NodeState>,
    pub stage: Arc<Stage>,
    pub group_changes: Arc<GroupChanges>,
    /// `None` on a node that takes no part in membership.
    pub membership: Option<SharedMembership>,
}

impl Part for MembershipPart {
    /// Ends when the node has created its groups and is settled, and enough members have answered.
    async fn catch_up(&self, progress: &Progress) {
        if let Some(membership) = &self.membership {
            self.settle(membership, progress).await;
        }
        self.gather(progress).await;
    }
}

impl MembershipPart {
    async fn settle(&self, membership: &SharedMembership, progress: &Progress) {
        let is_settled = |membership: &MembershipState| {
            membership.joining.has_attempted() && membership.joining.is_settled() && !membership.swim.is_reprobing()
        };
        let _overridden = SettleIfReady(self);
        let mut said = None::<String>;
        while !is_settled(&membership.borrow()) {
            progress.waits_for(said.as_deref().unwrap_or("the first answers of its seeds and members"));
            until(membership, |membership| is_settled(membership) || membership.joining.waits_for() != said.as_deref())
                .await;
            said = membership.borrow().joining.waits_for().map(str::to_owned);
        }
    }

    /// Asks members until as many have answered as the settings demand. The view alone would not do: it may come from a disk.
    async fn gather(&self, progress: &Progress) {
        let state = &self.state;
        let least = self.state.settings.membership.min_members;
        let mut answered = BTreeSet::from([state.nid]);
        let mut changes = self.group_changes.subscribe();
        while answered.len() < least {
            progress.waits_for(format!("{least} members (--min-members), and has {}", answered.len()));
            changes.mark_unchanged();
            let all = state.groups.borrow().get(&Gid::all()).unwrap_or_default();
            answered.retain(|member| all.contains(member) || *member == state.nid);
            let unasked = all.iter().map(|(_, member)| member).filter(|member| !answered.contains(&member.nid));
            let asked = state.chance(|chance| unasked.sample(chance, least - answered.len() + SPARE_MEMBERS));
            let ask = |member: &Member| {
                let nid = member.nid;
                state.call(&member.node, ping(), RETRY_INTERVAL).map(move |reply| (nid, reply))
            };
            let mut replies = FuturesUnordered::from_iter(asked.into_iter().map(ask));
            let had = answered.len();
            while answered.len() < least
                && let Some((member, reply)) = replies.next().await
            {
                answered.extend(reply.ok().map(|_| member));
            }
            if answered.len() == had {
                let _ = timeout(state.clock.to_real(RETRY_INTERVAL), changes.changed()).await;
            }
        }
    }
}

/// Settles a node that an operator has declared ready, so that it stops asking, and other new nodes need not wait either.
struct SettleIfReady<'a>(&'a MembershipPart);

impl Drop for SettleIfReady<'_> {
    fn drop(&mut self) {
        let MembershipPart { state, stage, membership, .. } = self.0;
        if let Some(mut membership) = membership.as_ref().and_then(|membership| membership.try_borrow_mut())
            && stage.phase() == Phase::Ready
        {
            membership.settle(state);
        }
    }
}
