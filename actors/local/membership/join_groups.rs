//! Takes the groups of a node that joins from others than an active seed: from further members, and from a passive seed.

use actix::{Context, Handler, Message, ResponseFuture};
use chinwag_protocol::{
    call::CallError,
    group::{Group, Member},
    identity::{Gid, Nid, NodeAddr},
    roster::{Purpose, Rosters},
};
use futures_util::{StreamExt as _, stream};

use super::{
    actor::{ActorHandle, Membership},
    rosters::fetch_rosters,
};
use crate::wiring::state::NodeState;

/// Fetches this node's groups from the peers that may know more of them than its seed.
pub(super) async fn consult_members(state: &NodeState, handle: &ActorHandle, seed: &Nid) {
    let Ok(members) = handle.ask(ChooseMembers(*seed)).await else { return };
    let consult = async |member: Member| {
        if let Err(why) = fetch_rosters(state, handle, &member.node, Purpose::Join).await {
            // probes show what is missing
            let node = member.node;
            log::debug!(target: "chinwag::groups", peer:% = node, cause:% = why; "{node} did not tell its groups: {why}");
        }
    };
    stream::iter(members).for_each_concurrent(Rosters::MAX_CONSULTED, consult).await;
}

/// Chooses the peers that this node asks after a seed.
#[derive(Debug, Message)]
#[rtype(result = "Vec<Member>")]
struct ChooseMembers(Nid);

impl Handler<ChooseMembers> for Membership {
    type Result = Vec<Member>;

    fn handle(&mut self, ChooseMembers(seed): ChooseMembers, _: &mut Context<Membership>) -> Vec<Member> {
        let membership = self.membership.borrow();
        let rosters = self.state.rosters.borrow();
        let groups = self.state.groups.borrow();
        self.state.chance(|chance| rosters.peers_to_consult(&seed, &membership.swim, &groups, chance))
    }
}

/// Takes the view of a node without rosters.
#[derive(Debug, Message)]
#[rtype(result = "Result<(), CallError>")]
pub(super) struct TakeListing {
    pub gid: Gid,
    pub members: Group,
    pub from: NodeAddr,
}

impl Handler<TakeListing> for Membership {
    type Result = ResponseFuture<Result<(), CallError>>;

    fn handle(
        &mut self,
        TakeListing { gid, members, from }: TakeListing,
        context: &mut Context<Membership>,
    ) -> Self::Result {
        let listed = members.clone();
        let now = self.state.now();
        let mut membership = self.membership.borrow_mut();
        membership.change_groups(|rosters, views, swim| {
            rosters.take_listing(&gid, members, &mut |node| swim.expect(now, node.key(), true), views);
        });
        // passive members have not heard of the nodes that joined through this one before it joined itself
        let view = self.state.groups.borrow().get(&gid).unwrap_or_default();
        let unlisted = view.iter().filter(|(_, member)| !listed.contains(&member.nid));
        self.announce(&membership, &gid, &Vec::from_iter(unlisted.map(|(_, member)| member.node.clone())));
        drop(membership);
        self.enter_through(from, [gid].into(), context)
    }
}
