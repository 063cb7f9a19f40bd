//! Leaving the cluster, entering it again, and removing a member that cannot leave by itself.

use std::{collections::BTreeMap, future::ready};

use actix::{Context, ResponseFuture};
use chinwag_protocol::{
    call::{Answer, Call, CallError, Reply},
    group::Member,
    identity::{Gid, NodeAddr},
    path::Outcome,
    peer::{Body, Entry, Ping},
    swim::Input,
    value::Value,
};
use futures_util::{FutureExt as _, StreamExt as _, stream::FuturesUnordered};
use tokio::time::timeout_at;

use super::{
    actor::{FAREWELL, Membership},
    state::MembershipState,
    wire,
};
use crate::wiring::state::NodeState;

impl Membership {
    /// Leaves. Completes when the first peers have the farewell, at the latest after [`FAREWELL`].
    pub(super) fn leave(&mut self, context: &mut Context<Membership>) -> ResponseFuture<()> {
        self.membership.borrow_mut().end_tasks();
        self.membership.borrow_mut().joining.leave();
        self.membership.borrow().owned.standing.set_joined(false);
        self.drive([Input::Leave], context);
        let farewell = self.membership.borrow_mut().farewell.take();
        let deadline = self.state.clock.after(FAREWELL);
        Box::pin(async move {
            if let Some(farewell) = farewell {
                // Peers that are slower get the farewell from other peers.
                let _ = timeout_at(deadline, farewell).await;
            }
        })
    }

    /// Takes part again if this node has left. The members put it back into the groups that it left.
    pub(super) fn rejoin(&mut self, context: &mut Context<Membership>) {
        if self.membership.borrow().swim.has_left() && !self.membership.borrow().ended {
            self.drive([Input::Start], context);
            self.resume_joining();
        }
    }

    /// Removes a node, or an array of nodes, from every group of this node, as if they had left.
    pub(super) fn remove(&mut self, nodes: &Value, context: &mut Context<Membership>) -> Result<(), CallError> {
        let rejected = |why: &dyn std::fmt::Display| CallError::argument("membership.remove", 1, "node", why);
        let nodes = nodes.as_array().map_or_else(|| vec![nodes], |nodes| nodes.iter().flatten().collect());
        let read = |node| NodeAddr::from_value(node).map(|node| node.key()).map_err(|why| rejected(&why));
        let peers = nodes.into_iter().map(read).collect::<Result<Vec<_>, _>>()?;
        if peers.contains(&self.state.nid) {
            return Err(rejected(&"it is this node itself, which leaves by membership.leave"));
        }
        let shared = self.membership.clone();
        let mut membership = shared.borrow_mut();
        self.apply_inputs(&mut membership, []);
        for peer in peers {
            let outputs = membership.swim.force_leave(self.state.now(), peer);
            self.carry_out_all(&mut membership, outputs);
            // a peer that had failed causes no event
            membership.dismiss(&peer);
        }
        self.finish(&mut membership, context);
        Ok(())
    }

    /// Gives this node's farewell to the members that notice its end at once. If many leave together, the rumor can come later than that,
    /// and they would suspect this node.
    pub(super) fn tell_neighbours(&self, membership: &MembershipState, farewell: &Entry) {
        let news = vec![wire::entries(std::slice::from_ref(farewell))];
        let call = Call::new(
            Gid::local(),
            "gossip",
            "news",
            wire::with_self_removal(news, self.state.nid, membership.self_removal),
        );
        let neighbours = membership.swim.neighbours().into_iter().filter(|peer| membership.swim.spreads_news(peer));
        for node in neighbours.filter_map(|peer| membership.address(&peer)) {
            crate::runtime::task::spawn(self.state.call(node, call.clone(), FAREWELL).map(drop));
        }
    }

    /// Sees to it that a member which stays has this node's farewell, once the first peers with these SIDs have it. If they are all
    /// leaving, too, it could end with them.
    pub(super) fn entrust_farewell(
        &self,
        membership: &MembershipState,
        farewell: Entry,
    ) -> impl AsyncFnOnce(Vec<String>) + use<> {
        let ping = self.request(membership, Body::Ping(Ping { about: Some(Box::new(farewell)), ..Ping::default() }));
        let state = self.state.clone();
        let shared = self.membership.clone();
        async move |first: Vec<String>| {
            let all = state.groups.borrow().get(&Gid::all()).unwrap_or_default();
            let (first, others): (Vec<_>, Vec<_>) =
                all.iter().partition(|(sid, _)| first.iter().any(|peer| peer == sid.as_str()));
            let first = first.into_iter().map(|(_, member)| member);
            if staying(&state, first.filter(|member| shared.borrow().swim.spreads_news(&member.nid))).await.is_some() {
                return;
            }
            let others = BTreeMap::from_iter(others.into_iter().map(|(_, member)| (member.nid, member)));
            let heirs =
                state.chance(|chance| shared.borrow().swim.draw_heirs(others.keys().copied().collect(), chance));
            if let Some(member) = staying(&state, heirs.iter().map(|nid| others[nid])).await {
                // if this fails, the members remove this node as one that has failed
                let _ = state.ask(&member.node, ping, FAREWELL).await;
            }
        }
    }
}

/// Returns the first of these members that says that it is not about to go.
async fn staying<'a>(state: &NodeState, members: impl Iterator<Item = &'a Member>) -> Option<&'a Member> {
    let stays = |reply: Reply| match reply.map(Answer::into_value) {
        Ok(lifecycle) => !matches!(lifecycle.get("phase").and_then(Value::as_str), Some("draining" | "left" | "ended")),
        // a member that is too busy to answer still stays
        Err(why) => !matches!(Outcome::of_error(&why), Outcome::Ending | Outcome::Refused | Outcome::Silent),
    };
    let ask = |member: &'a Member| {
        let call = Call::new(Gid::local(), "status", "get", vec!["lifecycle".into()]);
        state.call(&member.node, call, FAREWELL / 2).map(move |reply| stays(reply).then_some(member))
    };
    members.map(ask).collect::<FuturesUnordered<_>>().filter_map(ready).next().await
}
