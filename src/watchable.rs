//! [`Watchable`]: a service whose answers clients of HTTP can watch, as they do those of entities.

use std::{
    collections::BTreeMap,
    sync::{Arc, Mutex, PoisonError},
    task::{Context, Poll},
};

use chinwag_actors::handle::NodeHandle;
use chinwag_protocol::{call::CallError, identity::Gid, value::Value};

/// Polls for the next answer of a watch, as a stream does. An error stands in for an answer, and `None` ends the watch.
pub type PollAnswer = Box<dyn FnMut(&mut Context<'_>) -> Poll<Option<Result<Value, CallError>>>>;

/// Answers `GET /GID/SERVICE/METHOD/watch?key=KEY&message=JSON` with server-sent events. The node checks that the client may call the method.
pub trait Watchable: Send + Sync + 'static {
    /// Begins a watch, on a thread of the server. If its first item is an error, the request is refused with it.
    fn watch(&self, method: &str, key: &str, message: serde_json::Value) -> PollAnswer;

    /// Lets a node serve these watches until it ends, in place of any others of this service.
    fn serve(self, node: &NodeHandle, gid: Gid, service: &str)
    where
        Self: Sized,
    {
        with_services(node, |services| services.insert((gid, service.to_owned()), Arc::new(self)));
    }
}

type Services = BTreeMap<(Gid, String), Arc<dyn Watchable>>;

fn with_services<T>(node: &NodeHandle, with: impl FnOnce(&mut Services) -> T) -> T {
    with(&mut node.extension(|_| Mutex::<Services>::default()).lock().unwrap_or_else(PoisonError::into_inner))
}

pub(crate) fn find(node: &NodeHandle, gid: &Gid, service: &str) -> Option<Arc<dyn Watchable>> {
    with_services(node, |services| services.get(&(gid.clone(), service.to_owned())).cloned())
}
