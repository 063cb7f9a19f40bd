//! [`FlowHost`]: what the [flow](chinwag_protocol::rumor::flow) of a group knows of its node.

use std::{collections::BTreeSet, time::Duration};

use chinwag_protocol::{
    PeerId as _,
    call::{Client, Reply},
    group::{Entry, Group},
    identity::{Gid, Nid},
    life::LifeLimits,
    peer::Shared,
    rumor::{Id, Progress, View, flow},
};
use tokio::sync::oneshot;

use super::liveness::{KnownLives, LivenessObserver};
use crate::{
    dispatch::inbox::Inbox,
    limits::limiter::Permit,
    request::ReplyFuture,
    wiring::{messages::Broadcast, state::NodeState},
};

pub(super) type Flow = flow::Flow<Nid, NewRumor, Box<OwnRumor>>;
pub(super) type FlowInput = flow::Input<Nid, NewRumor, Box<OwnRumor>>;
pub(super) type FlowOutput = flow::Output<Nid, NewRumor, Box<OwnRumor>>;

/// A rumor that this node has to run.
#[derive(Debug)]
pub(super) struct NewRumor {
    pub id: Id<Nid>,
    pub message: Shared,
    /// Set if its sender waits for the result, as few do.
    pub outcome: Option<oneshot::Sender<Reply>>,
    /// Held while an accepted rumor waits for its turn. A node that drains still runs it.
    pub held_back: Option<Permit>,
}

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
    pub lives: &'a KnownLives,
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

    fn life(&self, peer: Nid) -> Option<u64> {
        self.lives.of(&peer)
    }

    fn limits(&self) -> LifeLimits {
        self.lives.limits(self.state.now())
    }
}

impl flow::Host<Nid, NewRumor, Box<OwnRumor>> for FlowHost<'_> {
    fn is_member(&self, node: Nid) -> bool {
        self.entry.members.contains(&node)
    }

    fn is_stopping(&self) -> bool {
        self.inbox.pipeline.caller.wiring().stage.is_stopping()
    }

    fn has_room_for(&self, origin: Nid) -> bool {
        self.state.budgets.has_room_in_inbox(client_of(Some(origin), &self.entry.members, self.state.nid))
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

    fn forget_after(&self) -> Duration {
        self.state.settings.membership.detection.forget_after
    }

    fn has_ended(&self, node: Nid, life: u64) -> bool {
        self.liveness.has_ended(&node, life)
    }

    fn detects_failures(&self) -> bool {
        self.state.settings.membership.on
    }

    fn has_left(&self, node: Nid) -> bool {
        self.liveness.has_left(&node)
    }

    fn has_left_cluster(&self) -> bool {
        self.liveness.has_left_cluster()
    }

    fn misses_another(&self, origin: Nid, since: Duration) -> bool {
        let stalled = self.state.paths.stalled();
        stalled.is_some_and(|stalled| stalled.iter().any(|nid| *nid != origin && self.is_member(*nid)))
            || self.liveness.misses_another(&origin, since)
    }

    fn promise(&self, rumor: &mut NewRumor) {
        // with a folder, the next process runs it
        if self.state.saving.is_none() {
            rumor.held_back = Some(self.state.budgets.held_back.charge(Client::NODE, 1));
        }
    }

    fn is_abandoned(&self, rumor: &Box<OwnRumor>) -> bool {
        rumor.start.is_closed()
    }
}
