//! Takes in a newcomer, and creates the groups that nodes are started in.
//!
//! Taking in is one step of the actor, so a newcomer that gives up its request is in each of its groups that this node holds.

use actix::{Context, Handler, Message, ResponseFuture};
use chinwag_protocol::{
    call::CallError,
    identity::Nid,
    member_list::Known,
    swim::{Incarnation, Input, Statement},
};
use futures_util::FutureExt as _;

use super::{actor::Membership, state::MembershipState};
use crate::{local::groups::map::follow, runtime::task::outlasting};

type Done = ResponseFuture<Result<(), CallError>>;

impl Membership {
    /// Creates the groups that this node is started in. It is alone in them until it hears of others. The future ends when their
    /// services run.
    pub(super) fn declare_own_groups(&self) -> Done {
        let membership = self.membership.borrow();
        let map = &membership.owned.groups;
        if let Some(own) = self.find(&membership, &self.state.nid) {
            map.change(|rosters, views| rosters.declare_own(Known { node: self.state.me.clone(), ..own }, views));
        }
        self.follow_groups(&membership)
    }

    fn follow_groups(&self, membership: &MembershipState) -> Done {
        let changes = membership.owned.groups.take_service_changes();
        if changes.is_empty() {
            return Box::pin(std::future::ready(Ok(())));
        }
        Box::pin(outlasting(follow(self.handle.caller.wiring().actors.clone(), changes, None)))
    }
}

/// Adds a newcomer that has answered at its address.
#[derive(Debug, Message)]
#[rtype(result = "Result<(), CallError>")]
pub(crate) struct AddNewcomer {
    pub newcomer: Known,
    pub incarnation: Incarnation,
    /// What it has stated in that answer.
    pub answered: Statement,
}

impl Handler<AddNewcomer> for Membership {
    type Result = Done;

    fn handle(
        &mut self,
        AddNewcomer { newcomer, incarnation, answered }: AddNewcomer,
        context: &mut Context<Membership>,
    ) -> Done {
        let Known { nid: peer, node, declared, .. } = newcomer.clone();
        let groups = declared.map(|declared| declared.groups);
        let shared = self.membership.clone();
        let mut membership = shared.borrow_mut();
        if membership.swim.incarnation_of(&peer).is_some_and(|known| known.life > incarnation.life) {
            // this node may still have the time from the former process, whose clock was ahead
            membership.swim.compare_clocks(self.state.now(), &peer, &answered);
            self.read_clock(&mut membership);
        }
        let is_news = membership.note(vec![newcomer]);
        if is_news {
            self.tell_groups(&mut membership, peer, incarnation.life);
        }
        // it may have drawn an id since it asked, for example because this node joins through it at the same time
        membership.swim.relate(&answered, true);
        self.apply_inputs(&mut membership, [Input::Met(peer, incarnation)]);
        let groups = Vec::from_iter(groups.into_iter().flatten().filter(|gid| !gid.is_local() && !gid.is_all()));
        self.settle_groups(&mut membership);
        let starting = self.follow_groups(&membership);
        self.finish(&mut membership, context);
        for gid in groups.iter().filter(|gid| self.state.groups.borrow().lists(gid, &peer)) {
            self.announce(&membership, gid, std::slice::from_ref(&node));
        }
        starting
    }
}

/// Makes the views of the groups that a newcomer was started in. The result comes when their services run.
#[derive(Debug, Message)]
#[rtype(result = "Result<(), CallError>")]
pub(super) struct HoldGroups(pub Nid);

impl Handler<HoldGroups> for Membership {
    type Result = Done;

    fn handle(&mut self, HoldGroups(newcomer): HoldGroups, context: &mut Context<Membership>) -> Done {
        let shared = self.membership.clone();
        let mut membership = shared.borrow_mut();
        let held = membership.change_groups(|rosters, views, _| rosters.hold_groups_of(&newcomer, views));
        let starting = self.follow_groups(&membership);
        self.finish(&mut membership, context);
        Box::pin(starting.map(|started| held.and(started)))
    }
}
