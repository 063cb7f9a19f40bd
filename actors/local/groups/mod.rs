//! `local.groups`: this node's map from names to sets of nodes.
//!
//! | method | answers | error |
//! |---|---|---|
//! | `get(gid)` | the set, SID to node | unknown group |
//! | `put(gid or {gid, …}, nodes)` | the set | no gid, or a malformed set |
//! | `add(gid, node)` | the changed set | unknown group |
//! | `rem(gid, sid)` | the changed set, or the unchanged set if no member has this key, or this SID in an array | unknown group |
//! | `del(gid)` | the deleted set | unknown group |
//!
//! These edit this node alone. Nodes call the further methods on each other, with the rights of the operator:
//!
//! | method | answers |
//! |---|---|
//! | `enroll(gid, node)`, `take(gid, text)` | as `add`, and as `put` with the set as one text, but only the number of members |
//! | `edit(order, method, gid[, argument])` | as that method; the edit has the stamp and the audience of the order |
//! | `locate(gid)` | `"member"` if this node is in its view of the group, `"follower"` if that view follows the members', or else null |
//! | `describe(order, gid)` | the roster, for a node that this order adds |
//! | `receive(order, roster)` | the number of members, once that node has the group |
//!
//! The sets are the views that the [rosters](chinwag_protocol::roster) compute. `put` and `del` answer once the group's services run or
//! have ended. A node that a call adds to a group has also entered the group's gossip when the call is answered, so it runs every
//! message that is sent after that. See `messages::Enter`. A node that `edit` removes answers once a member has its shared values, or
//! after half of the call's time.

pub(crate) mod arguments;
pub(crate) mod map;

use std::{rc::Rc, sync::Arc};

use actix::{Actor, Context, Handler, MessageResult, ResponseFuture};
use chinwag_protocol::{
    call::{Call, CallError},
    group::{Entry, Group},
    identity::{Gid, Nid},
    roster::{Audience, Order, Snapshot},
    swim::ClusterId,
    value::Value,
};
use futures_util::FutureExt as _;
use rand::RngExt as _;

use self::{
    arguments::{limit_to_sender, read_edit_by, read_gid, usable_options},
    map::{GroupMap, follow},
};
use super::membership::PublishedMembership;
use crate::{
    request::{Request, Response, value},
    runtime::task::outlasting,
    wiring::{
        caller::Caller,
        messages::{Configuration, GroupChanged, Meet, Members, OwnGroups, StampAgain, StampEdit, StampedEdit},
        state::NodeState,
    },
};
use futures_util::future::join_all;

/// The methods that peers can call.
pub(crate) const METHODS: [&str; 11] =
    ["add", "del", "describe", "edit", "enroll", "get", "locate", "put", "receive", "rem", "take"];

/// The answers of `locate`.
pub(crate) const MEMBER: &str = "member";
pub(crate) const FOLLOWER: &str = "follower";

/// Those that do not answer with the set, which as a value takes more memory than the group.
const BRIEF_METHODS: [&str; 3] = ["enroll", "receive", "take"];

/// The actor that holds the map of groups.
pub(crate) struct Groups {
    state: Rc<NodeState>,
    map: Rc<GroupMap>,
    caller: Caller,
    membership: Option<PublishedMembership>,
}

impl Groups {
    pub(crate) fn new(
        state: Rc<NodeState>,
        map: Rc<GroupMap>,
        caller: Caller,
        membership: Option<PublishedMembership>,
    ) -> Groups {
        Groups { state, map, caller, membership }
    }

    fn respond(&self, request: &Request) -> Result<Response, CallError> {
        let call = &request.call;
        let argument = |index: usize| call.arguments.get(index).unwrap_or(&Value::Undefined);
        let clock = self.state.hybrid_clock.read().get();
        let mut method = call.method.as_str();
        let gid;
        let set = match method {
            "get" => {
                let set = self.state.groups.borrow().get(&read_gid(method, argument(0))?)?;
                return Ok(Response::Now(value(set.to_value())));
            }
            "locate" => return Ok(Response::Now(value(self.place_in(&read_gid(method, argument(0))?)))),
            "describe" => {
                let is_private = Order::from_value(argument(0))?.audience == Audience::Called;
                let roster = self.map.rosters().describe(
                    &read_gid(method, argument(1))?,
                    is_private,
                    &self.state.groups.borrow(),
                )?;
                return Ok(Response::Now(value(roster.to_value()?)));
            }
            "receive" => {
                let audience = self.read_order(argument(0))?.audience;
                let mut roster = Snapshot::from_value(argument(1), clock)?;
                roster.change_options(|config| limit_to_sender(config, call.context.rights));
                let is_vouched = !roster.is_restricted;
                roster.restrict(|config| usable_options(config, is_vouched));
                gid = roster.gid.clone();
                self.map
                    .change(|rosters, views| rosters.receive(roster, audience, views).and_then(|()| views.get(&gid)))
            }
            "edit" => {
                let order = self.read_order(argument(0))?;
                method = argument(1).as_str().unwrap_or_default();
                let edit = read_edit_by(call.context.rights, method, call.arguments.get(2..).unwrap_or_default())?;
                gid = edit.gid().clone();
                self.map.change(|rosters, views| rosters.edit(edit, &order, clock, views))
            }
            _ => {
                let edit = read_edit_by(call.context.rights, method, &call.arguments)?;
                let is_relayed = self.is_relayed(call);
                gid = edit.gid().clone();
                self.map.change(|rosters, views| {
                    let membership = self.membership.as_ref().map(|membership| membership.borrow());
                    let swim = membership.as_ref().map(|membership| membership.swim());
                    rosters.edit_locally(edit, is_relayed, clock, swim, views)
                })
            }
        };
        // a comparison may have brought the same edit just before, and the answer has to wait all the same
        let enters = method != "rem" && self.state.groups.borrow().lists(&gid, &self.state.nid);
        let finishing = self.finish(enters.then(|| gid.clone()), None);
        // only an ordered edit is sure to reach the members that could take this node's values
        let is_ordered = call.method == "edit";
        let deadline = self.state.clock.after(request.origin().time_left() / 2);
        let wiring = self.caller.wiring().clone();
        let is_brief = BRIEF_METHODS.contains(&method);
        Ok(Response::Later(Box::pin(async move {
            finishing.await?;
            if is_ordered {
                join_all(wiring.features.iter().filter_map(|feature| feature.after_edit(&wiring, &gid, deadline)))
                    .await;
            }
            set.and_then(|set| if is_brief { value(set.len() as u64) } else { value(set.to_value()) })
        })))
    }

    /// Returns the answer of `locate`.
    fn place_in(&self, gid: &Gid) -> Value {
        let views = self.state.groups.borrow();
        let rosters = self.map.rosters();
        if views.lists(gid, &self.state.nid) {
            MEMBER.into()
        } else if rosters.follows(gid, &views) || views.entry(gid).is_ok() && rosters.has_removed(gid, &self.state.nid)
        {
            FOLLOWER.into()
        } else {
            Value::Null
        }
    }

    fn read_order(&self, argument: &Value) -> Result<Order, CallError> {
        let order = Order::from_value(argument)?;
        self.caller.wiring().check_cluster_name(&order.cluster_name)?;
        self.map.offered_cluster.set(ClusterId::new(order.cluster));
        Ok(order)
    }

    /// Returns whether a call may be part of one that a reference node makes on all members. Such a node does not say so.
    fn is_relayed(&self, call: &Call) -> bool {
        let has_passive =
            |membership: &PublishedMembership| membership.borrow().swim().passive_members().next().is_some();
        (call.context.depth > 0 || call.context.outside) && self.membership.as_ref().is_some_and(has_passive)
    }

    /// Makes the membership and the services follow a change, even if the caller gives up.
    fn finish(
        &self,
        entered: Option<Gid>,
        spawned: Option<Nid>,
    ) -> impl Future<Output = Result<(), CallError>> + use<> {
        let mut changes = self.map.take_service_changes();
        changes.entered.extend(entered);
        let actors = self.caller.wiring().actors.clone();
        outlasting(async move {
            if let Some(membership) = &actors.membership {
                // If the membership actor panics, its replacement finds the change.
                let _ = membership.deliver(GroupChanged { spawned }).await;
            }
            follow(actors, changes, None).await
        })
    }
}

impl Actor for Groups {
    type Context = Context<Groups>;
}

impl Handler<Request> for Groups {
    type Result = Response;

    fn handle(&mut self, request: Request, _: &mut Context<Groups>) -> Response {
        self.respond(&request).unwrap_or_else(|why| Response::Now(Err(why)))
    }
}

impl Handler<StampEdit> for Groups {
    type Result = MessageResult<StampEdit>;

    fn handle(&mut self, StampEdit { edit, among }: StampEdit, _: &mut Context<Groups>) -> Self::Result {
        let clock = self.state.hybrid_clock.read().get();
        let mut order = self.map.change(|rosters, views| rosters.order(&edit, among.as_ref(), clock, views));
        let own = self.membership.as_ref().and_then(|membership| membership.borrow().swim().cluster());
        let clock_millis = clock / 1_000;
        let drawn = || ClusterId::drawn(clock_millis, self.state.chance(|chance| chance.random()));
        order.cluster = own.unwrap_or_else(drawn).number();
        order.cluster_name = self.state.settings.membership.cluster.clone();
        let rosters = self.map.rosters();
        let views = self.state.groups.borrow();
        if let Some(membership) = &self.membership {
            rosters.aim_at_forgotten(&edit, &mut order, membership.borrow().swim(), &views);
        }
        let follows = rosters.follows(edit.gid(), &views);
        let unlisted = rosters.unlisted_in(&edit, &order, &views);
        MessageResult(StampedEdit { order, follows, unlisted })
    }
}

impl Handler<StampAgain> for Groups {
    type Result = MessageResult<StampAgain>;

    fn handle(&mut self, StampAgain { mut order, after }: StampAgain, _: &mut Context<Groups>) -> Self::Result {
        self.map.change(|rosters, _| rosters.stamp_again(&mut order, after, self.state.hybrid_clock.read().get()));
        MessageResult(order)
    }
}

impl Handler<Members> for Groups {
    type Result = Result<Arc<Group>, CallError>;

    fn handle(&mut self, Members(gid): Members, _: &mut Context<Groups>) -> Self::Result {
        self.state.groups.borrow().get(&gid)
    }
}

impl Handler<Configuration> for Groups {
    type Result = Result<Entry, CallError>;

    fn handle(&mut self, Configuration(gid): Configuration, _: &mut Context<Groups>) -> Self::Result {
        self.state.groups.borrow().entry(&gid).cloned()
    }
}

impl Handler<OwnGroups> for Groups {
    type Result = MessageResult<OwnGroups>;

    fn handle(&mut self, _: OwnGroups, _: &mut Context<Groups>) -> Self::Result {
        MessageResult(self.state.groups.borrow().listing(&self.state.nid).map(|(gid, _)| gid.clone()).collect())
    }
}

impl Handler<Meet> for Groups {
    type Result = ResponseFuture<()>;

    fn handle(&mut self, Meet(child): Meet, _: &mut Context<Groups>) -> Self::Result {
        self.map.change(|rosters, views| rosters.meet(&child, views));
        Box::pin(self.finish(None, Some(child.key())).map(drop))
    }
}
