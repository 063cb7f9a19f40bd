//! [`Route`]: where the messages for a destination go whose instance can move.
//!
//! ```text
//! unknown -> a message waits, and the locator finds the instance -> open
//!    ^                                                               |  it refuses a message, or its host drains or fails
//!    '--- all that was sent is passed or back <--- settling <--------'
//! ```

use std::{any::Any, sync::Arc};

use chinwag_protocol::{
    call::{CallError, ErrorCode, ErrorKind, Performed},
    identity::{Gid, Nid, NodeAddr},
    link::Lane,
    value::Text,
};
use futures_util::future::BoxFuture;
use tokio::sync::oneshot;

use super::key::Key;
use crate::{cluster::calls::CallsOn, limits::limiter::Permit};

/// Finds the instance of a destination, and names that destination in errors.
pub(crate) trait Locator: Any + Send + Sync {
    /// Returns the group and the name under which the losses of its messages are reported.
    fn name(&self) -> (&Gid, &Text);

    /// Checks that a message has an instance to wait for.
    fn check(&self) -> Result<(), CallError> {
        Ok(())
    }

    /// Returns whether the messages for two methods ask the same of [`locate`](Self::locate).
    fn asks_alike(&self, _method: &str, _other: &str) -> bool {
        true
    }

    /// Waits for the instance that gets a message for a method. An error ends the first messages that ask the same.
    fn locate(self: Arc<Self>, method: &str) -> BoxFuture<'static, Result<Instance, CallError>>;

    /// Returns the error of a call that has had no instance within its deadline. `refusal` is the last one that a call has met.
    fn too_late(&self, refusal: Option<&CallError>) -> CallError;

    /// Returns the error of an instance in the words that the caller knows.
    fn explain(&self, _instance: &Instance, why: CallError) -> CallError {
        why
    }
}

/// The instance of a destination.
pub(crate) struct Instance {
    pub node: NodeAddr,
    pub key: Key,
    pub lane: Lane,
    pub host: Nid,
    /// The calls for whose answers a drain of the host waits.
    pub calls_on_host: Arc<CallsOn>,
}

impl Instance {
    pub(crate) fn new(node: NodeAddr, actor: Text, calls_on_host: Arc<CallsOn>) -> Instance {
        Instance { lane: Lane::of(&actor), key: Key::of_node(&node, actor), host: node.key(), node, calls_on_host }
    }
}

/// Where the messages of such a destination go.
pub(crate) enum Route {
    /// They wait for the locator. This has the last instance, if there was one.
    Unknown(Option<Arc<Instance>>),
    Open(Arc<Instance>),
    /// They wait until this instance has taken or refused the earlier ones.
    Settling(Arc<Instance>),
}

/// What the messages wait for while a route is not open.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum RouteNeed {
    Settle,
    Locate,
}

/// A route, and the task that opens it.
pub(crate) struct Routing {
    pub locator: Arc<dyn Locator>,
    pub route: Route,
    pub need: Option<RouteNeed>,
    pub has_task: bool,
    /// Dropped when the need changes.
    pub change: Option<oneshot::Sender<()>>,
    /// The memory of the task and its question, while the messages of a paced sender wait for them.
    pub charge: Option<Permit>,
    /// Why an instance has last refused a call. It is kept until the outbox is idle.
    pub refusal: Option<Box<CallError>>,
}

impl Routing {
    pub(super) fn new(locator: Arc<dyn Locator>) -> Routing {
        Routing {
            locator,
            route: Route::Unknown(None),
            need: None,
            has_task: false,
            change: None,
            charge: None,
            refusal: None,
        }
    }
}

/// Returns whether a message has failed because its instance or its host is gone, so that the next instance can have it.
pub(crate) fn is_gone(why: &CallError) -> bool {
    use ErrorKind::{NoOffer, Stopping, UnknownService, Unreachable};
    // later messages may have started such a key again, and this one must not come after them
    let is_final = why.has_code(ErrorCode::KeyNotRunning);
    why.performed() == Performed::No
        && matches!(why.kind, NoOffer | Stopping | UnknownService | Unreachable)
        && !is_final
}
