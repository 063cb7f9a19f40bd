//! [`FlowHost`]: what the [flow](chinwag_protocol::rumor::flow) of a group knows of its node.

use std::{collections::BTreeSet, time::Duration};

use chinwag_protocol::{
    PeerId as _,
    call::Client,
    clock::HybridTime,
    group::{Entry, Group},
    identity::{Gid, Nid},
    lifecycle::Phase,
    rumor::{Progress, View, flow},
};
use tokio::sync::oneshot;

use super::liveness::LivenessObserver;
use crate::{
    dispatch::inbox::Inbox,
    request::ReplyFuture,
    wiring::{messages::Broadcast, state::NodeState},
};

pub(super) type Flow = flow::Flow<Nid, Box<OwnRumor>>;
pub(super) type FlowInput = flow::Input<Nid, Box<OwnRumor>>;
pub(super) type FlowOutput = flow::Output<Nid, Box<OwnRumor>>;

/// A rumor of this node that has not started.
pub(super) struct OwnRumor {
    pub broadcast: Broadcast,
    /// Takes the future of its replies.
    pub start: oneshot::Sender<ReplyFuture>,
}

/// Returns the client to which the node `me` charges the rumors of an origin. Reference nodes do not identify themselves, and anybody can
/// make up origins, so all that are no members share one client.
pub(super) fn client_of(origin: Option<Nid>, members: &Group, me: Nid) -> Client {
    match origin {
        Some(origin) if origin == me => Client::NODE,
        Some(origin) if members.contains(&origin) => Client::origin(origin.bits()),
        _ => Client::origin(0),
    }
}

/// Returns whether this node knows the address of an origin, which need not be a member.
pub(super) fn can_ask(origin: Nid, members: &Group, state: &NodeState) -> bool {
    members.contains(&origin) || state.groups.borrow().get(&Gid::all()).is_ok_and(|all| all.contains(&origin))
}

/// Returns whether the inbox takes a rumor of this node. A node that stops may exceed its share, so that the members get its last ones.
pub(super) fn has_room_for_own(inbox: &Inbox) -> bool {
    let budgets = &inbox.pipeline.state.budgets;
    budgets.has_room_in_inbox(Client::NODE)
        || (inbox.pipeline.caller.wiring().stage.is_stopping() && !budgets.is_inbox_full())
}

pub(super) struct FlowHost<'a> {
    pub entry: &'a Entry,
    pub state: &'a NodeState,
    pub inbox: &'a Inbox,
    pub liveness: &'a LivenessObserver,
    pub private_edit: HybridTime,
    pub reference_nodes: &'a BTreeSet<Nid>,
}

impl View<Nid> for FlowHost<'_> {
    fn len(&self) -> usize {
        self.entry.members.len()
    }

    fn peer(&self, place: usize) -> Nid {
        self.entry.members.member(place).map_or(self.state.nid, |(_, member)| member.nid)
    }

    fn around(&self, peer: Nid) -> Option<[Nid; 2]> {
        self.entry.members.around(&peer)
    }

    fn is_reference(&self, peer: Nid) -> bool {
        self.reference_nodes.contains(&peer)
    }

    fn can_ask(&self, origin: Nid) -> bool {
        can_ask(origin, &self.entry.members, self.state)
    }

    fn clock(&self, _: Duration) -> HybridTime {
        self.state.hybrid_clock.read()
    }

    fn believes(&self, stamp: HybridTime) -> bool {
        self.state.hybrid_clock.believes(stamp)
    }

    fn is_stopping(&self) -> bool {
        self.inbox.pipeline.caller.wiring().stage.is_stopping()
    }
}

impl flow::Host<Nid, Box<OwnRumor>> for FlowHost<'_> {
    fn is_member(&self, node: Nid) -> bool {
        self.entry.members.contains(&node)
    }

    fn is_ready(&self) -> bool {
        self.inbox.pipeline.caller.wiring().stage.phase() == Phase::Ready
    }

    fn unraised_clock(&self, _: Duration) -> HybridTime {
        self.state.hybrid_clock.unraised()
    }

    fn private_edit(&self) -> HybridTime {
        self.private_edit
    }

    fn own_progress(&self) -> Progress {
        if !self.is_member(self.state.nid) || has_room_for_own(self.inbox) {
            Progress::Reached
        } else {
            Progress::Behind(self.inbox.unfinished(Client::NODE) as u64)
        }
    }

    fn stall_time(&self) -> Duration {
        self.state.settings.stall_time
    }

    fn has_left(&self, node: Nid) -> bool {
        self.liveness.has_left(&node)
    }

    fn misses_another(&self, origin: Nid, since: Duration) -> bool {
        let stalled = self.state.paths.stalled();
        stalled.is_some_and(|stalled| stalled.iter().any(|nid| *nid != origin && self.is_member(*nid)))
            || self.liveness.misses_another(&origin, since)
    }

    fn is_abandoned(&self, rumor: &Box<OwnRumor>) -> bool {
        rumor.start.is_closed()
    }
}
