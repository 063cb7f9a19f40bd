//! [`Feature`]: what the core asks of topics, values, keys, singletons and monitors, without naming them.
//!
//! A feature has its state, its handles and its requests in one folder, and `node/` registers it. What it needs of the core, it calls
//! directly: [outboxes](super::outboxes) for its messages, facts for what it states, and a [`Part`](crate::lifecycle::Part) for the start and
//! the end of its node.

use std::{any::Any, rc::Rc, sync::Arc, time::Duration};

use bytes::Bytes;
use chinwag_protocol::{
    call::CallError,
    identity::Gid,
    monitor::Down,
    value::{Text, Value},
};
use futures_util::future::BoxFuture;
use tokio::time::Instant;

use super::{outboxes::Outbox, state::NodeState};
use crate::{
    limits::load::Fill,
    request::{Origin, ReplyFuture, Response},
    telemetry::metrics::Metrics,
};

/// The state of a feature on one node. `W` is the wiring of that node, which holds its features.
pub(crate) trait Feature<W>: Any + Send + Sync {
    /// Returns the methods of `local.comm` by which its members talk to each other. A reference node exits when it is called on an unknown
    /// service, so no feature has a service of its own.
    fn methods(&self) -> &'static [&'static str];

    /// Answers the request of a member for one of these methods.
    fn answer(&self, state: &NodeState, wiring: &Arc<W>, method: &str, request: Bytes) -> Response<String>;

    /// Answers `status.get`, if the key is one of this feature's.
    fn status(&self, _: &Rc<NodeState>, _: &Arc<W>, _question: StatusQuestion<'_>) -> Option<ReplyFuture> {
        None
    }

    /// Returns how full its bounded parts are.
    fn load(&self) -> Vec<(&'static str, Fill)> {
        Vec::new()
    }

    fn add_figures(&self, _: &mut Metrics) {}

    /// Returns the outbox of a destination that moves, if the service in its address is one of this feature's.
    fn outbox_of(&self, _: &Arc<W>, _service: &str) -> Option<Result<Arc<Outbox>, CallError>> {
        None
    }

    /// Returns the time since the node's start before which `ready` does not return.
    fn ready_at(&self) -> Duration {
        Duration::ZERO
    }

    /// Returns whether a drain may take as long as it makes progress.
    fn prolongs_drain(&self) -> bool {
        false
    }

    /// Notes that the node has heard of a member's drain, and is about to acknowledge it.
    fn note_drain_of_member(&self, _: &Arc<W>) {}

    /// Notes that the node no longer offers an actor.
    fn note_withdrawal(&self, _actor: &Text, _: Down) {}

    /// Returns what the answer to an edit of a group waits for, until a deadline.
    fn after_edit(&self, _: &Arc<W>, _: &Gid, _deadline: Instant) -> Option<BoxFuture<'static, ()>> {
        None
    }
}

/// A call of `status.get`.
#[derive(Clone, Copy)]
pub(crate) struct StatusQuestion<'a> {
    pub key: &'a str,
    pub argument: Option<&'a Value>,
    pub origin: &'a Origin,
}

/// The features of a node.
pub(crate) struct Features<W>(pub Vec<Box<dyn Feature<W>>>);

impl<W: 'static> Features<W> {
    pub(crate) fn iter(&self) -> impl Iterator<Item = &dyn Feature<W>> {
        self.0.iter().map(|feature| &**feature)
    }

    /// Returns the feature of a type.
    #[expect(clippy::expect_used, reason = "every node has all features")]
    pub(crate) fn get<F: Feature<W>>(&self) -> &F {
        self.iter().find_map(|feature| (feature as &dyn Any).downcast_ref()).expect("`node/` registers each feature")
    }
}
