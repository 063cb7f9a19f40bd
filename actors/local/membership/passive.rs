//! Calls to passive members, which do not follow the membership protocol: they learn of removals and returns by the
//! `groups.rem` and `groups.add` that they understand.

use std::time::Duration;

use chinwag_protocol::{
    call::{Call, Reply},
    identity::{Gid, Nid, NodeAddr, Sid},
    swim::{Status, Swim},
    value::Value,
};
use futures_util::{
    StreamExt as _,
    future::{LocalBoxFuture, join_all},
};

use super::{actor::Membership, state::MembershipState};

/// The most passive members that are called at once about new nodes. A guess.
const MAX_CALLS: usize = 32;

/// How often a node looks whether a member has been asked.
const PENDING_PAUSE: Duration = Duration::from_millis(100);

impl Membership {
    /// Calls `groups.add` on the passive members of a group for each of the new nodes.
    pub(super) fn announce(&self, membership: &MembershipState, gid: &Gid, nodes: &[NodeAddr]) {
        let group = self.state.groups.borrow().get(gid).unwrap_or_default();
        let passive =
            membership.swim.peers().filter(|(_, status, incarnation)| status.is_present() && incarnation.is_passive());
        let passive = passive.map(|(nid, ..)| nid).filter(|nid| group.contains(nid));
        let mut passive: Vec<NodeAddr> = passive.filter_map(|nid| membership.address(&nid).cloned()).collect();
        if passive.is_empty() {
            return;
        }
        let is_pending = |swim: &Swim<Nid>, node: &NodeAddr| swim.status(&node.key()) == Some(Status::Pending);
        passive.sort_by_key(|node| is_pending(&membership.swim, node));
        let state = self.state.clone();
        let shared = self.membership.clone();
        let gid = gid.clone();
        let nodes = nodes.to_vec();
        crate::runtime::task::spawn(async move {
            let tell = async |to: NodeAddr| {
                // Most members that have not been asked yet turn out not to be passive.
                let timeout = state.patience(&to).long_timeout();
                let end = state.now() + timeout;
                while is_pending(&shared.borrow().swim, &to) && state.now() < end {
                    state.clock.sleep(PENDING_PAUSE).await;
                }
                // an address that has never answered may be that of a member with rosters, for which this would be a private edit
                if !shared.borrow().swim.passive_members().any(|passive| passive == to.key()) {
                    return;
                }
                for node in nodes.iter().filter(|node| !node.is_same_node(&to)) {
                    let arguments = vec![Value::from(gid.as_str()), node.to_value()];
                    let call = Call::new(Gid::local(), "groups", "add", arguments);
                    if state.call(&to, call, timeout).await.is_err_and(|why| !why.is_answer()) {
                        log::debug!(target: "chinwag::membership", peer:% = to; "{to} was not told of {node}");
                    }
                }
            };
            futures_util::stream::iter(passive).map(tell).buffer_unordered(MAX_CALLS).count().await;
        });
    }

    /// Returns the groups that list a node, with its SIDs.
    pub(super) fn seats_of(&self, nid: &Nid) -> Vec<(Gid, Sid)> {
        let groups = self.state.groups.borrow();
        groups.listing(nid).filter_map(|(gid, entry)| Some((gid.clone(), entry.members.sid_of(nid)?.clone()))).collect()
    }

    /// Makes passive members change their groups, in a task of its own.
    pub(super) fn update_passive_members(
        &self,
        membership: &MembershipState,
        groups: Vec<(Gid, Sid)>,
        method: impl Fn(&Sid) -> (&'static str, Value),
    ) {
        let calls = join_all(self.passive_calls(membership, groups, method));
        crate::runtime::task::spawn(async move { drop(calls.await) });
    }

    /// Returns the calls that make passive members change their groups. `method` returns the method of `groups`, and its
    /// second argument.
    pub(super) fn passive_calls(
        &self,
        membership: &MembershipState,
        groups: Vec<(Gid, Sid)>,
        method: impl Fn(&Sid) -> (&'static str, Value),
    ) -> Vec<LocalBoxFuture<'static, Reply>> {
        let mut calls = Vec::new();
        for to in membership.swim.passive_members().filter_map(|nid| membership.address(&nid)) {
            for (gid, sid) in &groups {
                let (method, argument) = method(sid);
                let arguments = vec![Value::from(gid.as_str()), argument];
                // A member that does not know the group returns an error, which is ignored.
                calls.push(self.state.call(
                    to,
                    Call::new(Gid::local(), "groups", method, arguments),
                    self.state.patience(to).long_timeout(),
                ));
            }
        }
        calls
    }
}
