//! [`Flow`]: what waits in a group so that rumors keep their order and no member is overrun.

use std::{
    collections::{BTreeSet, VecDeque},
    time::Duration,
};

use chinwag_protocol::{
    call::Reply,
    identity::Nid,
    peer::Shared,
    rumor::{Id, Order, Place, Window},
};
use tokio::sync::oneshot;

use crate::{limits::limiter::Permit, request::ReplyFuture, wiring::messages::Broadcast};

/// The rumors that wait in one group.
#[derive(Default)]
pub(super) struct Flow {
    /// Those of other origins.
    pub order: Order<Nid, NewRumor>,
    /// The origins that have been asked for a missing rumor, and have not answered since.
    pub asked: BTreeSet<Nid>,
    pub last_asked: Duration,
    /// Those of this node, once it has sent one.
    pub own: Option<Box<Own>>,
    /// The place up to which the own rumors are with a member that stays, or in this node's file.
    pub confirmed: Place,
    /// When the timer expires that looks at what waits.
    pub next_look: Option<Duration>,
}

/// A rumor that this node has to perform.
#[derive(Debug)]
pub(super) struct NewRumor {
    pub id: Id<Nid>,
    pub message: Shared,
    pub outcome: oneshot::Sender<Reply>,
    /// Held while an accepted rumor waits for its turn. A node that drains still performs it.
    pub held_back: Option<Permit>,
}

#[derive(Default)]
pub(super) struct Own {
    pub window: Window<Nid>,
    pub waiting: VecDeque<Waiting>,
    /// Whether a peer has answered a push since the last rumor was started.
    pub is_answered: bool,
}

/// A rumor of this node that has not started.
pub(super) struct Waiting {
    pub broadcast: Broadcast,
    /// Takes the future of its replies.
    pub start: oneshot::Sender<ReplyFuture>,
    /// When it starts even if a member is too far behind.
    pub due: Option<Duration>,
}
