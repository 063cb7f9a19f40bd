//! Takes in a newcomer, and creates the groups that nodes are started in.
//!
//! Each of these is one step of the actor, so a newcomer that gives up its request is never a member without its groups.

use std::collections::BTreeMap;

use actix::{Context, Handler, Message, ResponseFuture};
use chinwag_protocol::{
    call::{CallError, Reply},
    group::GroupConfig,
    identity::{Gid, NodeAddr},
    member_list::Known,
    swim::{Incarnation, Input, Statement},
    value::{Object, Value},
};
use futures_util::{FutureExt as _, future::try_join_all};

use super::{actor::Membership, state::MembershipState};
use crate::{
    request::value,
    runtime::task::outlasting,
    wiring::messages::{Enter, Reconcile},
};

type Done = ResponseFuture<Result<(), CallError>>;

impl Membership {
    /// Performs `declared(gid)`.
    pub(super) fn declared(&self, gid: &Value) -> Reply {
        let (gid, membership) = (GroupConfig::from_value(gid)?.gid, self.membership.borrow());
        let own = (self.state.nid, membership.swim.incarnation().life);
        let lives = membership.list.started_in(&gid, &membership.swim).chain([own]);
        value(Object::from_iter(lives.map(|(nid, life)| (nid.to_string(), life as f64))))
    }

    /// Performs `inherit(gid, lives)`.
    pub(super) fn inherit(&self, gid: &Value, lives: Option<&Value>) -> Reply {
        let gid = GroupConfig::from_value(gid)?.gid;
        let life = |(nid, life): (&str, &Value)| Some((nid.parse().ok()?, life.as_f64()? as u64));
        let lives: Option<BTreeMap<_, _>> =
            lives.and_then(Value::as_object).and_then(|lives| lives.iter().map(life).collect());
        let lives =
            lives.ok_or_else(|| CallError::argument("membership.inherit", 2, "lives", "expected lives by NID"))?;
        self.membership.borrow_mut().list.remember(lives, [gid].into());
        value(Value::Null)
    }

    /// Creates a group with a first member unless this node knows it. The future ends when the group's services run.
    fn found(&self, membership: &mut MembershipState, gid: &Gid, first: &NodeAddr, is_fresh: bool) -> Done {
        let MembershipState { list, swim, owned, .. } = membership;
        match owned.groups.found(list, swim, (gid, first, is_fresh)) {
            Ok(true) => membership.note_changes([gid.clone()]),
            known => return Box::pin(std::future::ready(known.map(drop))),
        }
        let (doors, gid, is_own) = (self.handle.caller.doors().clone(), gid.clone(), first.key() == self.state.nid);
        Box::pin(outlasting(async move {
            doors.lifecycle.deliver(Reconcile(gid.clone())).await?;
            if is_own {
                doors.gossip.deliver(Enter { gid, through: None }).await?;
            }
            Ok(())
        }))
    }
}

/// Creates a group that this node is started in, unless it knows the group.
#[derive(Debug, Message)]
#[rtype(result = "Result<(), CallError>")]
pub(crate) struct Found(pub Gid);

impl Handler<Found> for Membership {
    type Result = Done;

    fn handle(&mut self, Found(gid): Found, context: &mut Context<Membership>) -> Done {
        self.drive([], context);
        let founding = self.found(&mut self.membership.borrow_mut(), &gid, &self.state.me, true);
        self.drive([], context);
        founding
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
        let Known { nid: peer, node, groups, remembered, .. } = newcomer.clone();
        let shared = self.membership.clone();
        let mut membership = shared.borrow_mut();
        if membership.swim.incarnation_of(&peer).is_some_and(|known| known.life > incarnation.life) {
            // this node may still have the time from the former process, whose clock was ahead
            membership.swim.compare_clocks(self.state.now(), &peer, &answered);
            self.read_clock(&mut membership);
        }
        let is_fresh = membership.note(&self.state, vec![newcomer]);
        if is_fresh {
            self.tell_groups(&mut membership, peer, incarnation.life);
        }
        // it may have drawn an id since it asked, for example because this node joins through it at the same time
        membership.swim.relate(&answered, true);
        self.apply_inputs(&mut membership, [Input::Met(peer, incarnation)]);
        let groups = Vec::from_iter(groups.into_iter().flatten().filter(|gid| !gid.is_local() && !gid.is_all()));
        // a group that is created here lets the next newcomer find this one
        let started_in =
            groups.iter().filter(|gid| remembered.as_ref().is_none_or(|remembered| !remembered.contains(gid)));
        let founding = Vec::from_iter(started_in.map(|gid| self.found(&mut membership, gid, &node, is_fresh)));
        self.finish(&mut membership, context);
        let lists_it =
            |gid: &&Gid| self.state.groups.borrow().entry(gid).is_ok_and(|entry| entry.members.contains(&peer));
        for gid in groups.iter().filter(lists_it) {
            self.announce(&membership, gid, std::slice::from_ref(&node));
        }
        Box::pin(try_join_all(founding).map(|founded| founded.map(drop)))
    }
}
