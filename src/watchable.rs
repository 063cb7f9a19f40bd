//! [`Watchable`]: a service whose answers clients of HTTP can watch, as they do those of entities.

use std::{
    collections::BTreeMap,
    sync::Arc,
    task::{Context, Poll},
};

use actix_web::web::Bytes;
use chinwag_actors::handle::NodeHandle;
use chinwag_protocol::{
    call::{CallError, ErrorKind},
    identity::Gid,
    sync::Mutex,
    value::Value,
    wire::{self, Limits},
};

/// Polls for the next answer of a watch, as a stream does. An error stands in for an answer, and `None` ends the watch.
pub type PollAnswer = Box<dyn FnMut(&mut Context<'_>) -> Poll<Option<Result<Value, CallError>>>>;

/// Polls for the next of the answers that many watchers share. Only a first item that is an `Err` refuses the request.
pub type PollShared = Box<dyn FnMut(&mut Context<'_>) -> Poll<Option<Result<SharedAnswer, CallError>>>>;

/// An answer, or an error that stands in for one. It is encoded once, and its clones share the bytes.
#[derive(Clone, Debug)]
pub struct SharedAnswer {
    pub(crate) json: Option<Bytes>,
    pub(crate) error: Option<Arc<CallError>>,
}

impl SharedAnswer {
    /// Encodes an answer or an error. A browser gets an error as an event, and its watch goes on. Other clients get a status if their first
    /// item is `BadArgument`, `UnknownMethod` or `Forbidden`.
    pub fn new(answer: Result<Value, CallError>) -> SharedAnswer {
        let error = answer.as_ref().err().cloned().map(Arc::new);
        SharedAnswer { json: to_json(&answer.unwrap_or_else(Value::from)), error }
    }
}

/// Returns the JSON of a value for streams, unless it is too long.
pub(crate) fn to_json(value: &Value) -> Option<Bytes> {
    wire::encode_plain_within(value, Limits::default().written).ok().map(Bytes::from)
}

/// Answers `GET /GID/SERVICE/METHOD/watch?key=KEY&message=JSON` with server-sent events. The node checks that the client may call the method.
///
/// Implement either [`watch`](Watchable::watch) or [`watch_shared`](Watchable::watch_shared).
pub trait Watchable: Send + Sync + 'static {
    /// Begins a watch, on a thread of the server. If its first item is an error, the request is refused with it.
    fn watch(&self, method: &str, key: &str, message: serde_json::Value) -> PollAnswer {
        let _ = (key, message);
        let why = CallError::new(ErrorKind::UnknownMethod, format!("{method} cannot be watched"));
        Box::new(move |_| Poll::Ready(Some(Err(why.clone()))))
    }

    /// Begins a watch for a service that gives the same answer to many watchers. The default encodes the answers of `watch` for each.
    fn watch_shared(&self, method: &str, key: &str, message: serde_json::Value) -> PollShared {
        let mut poll = self.watch(method, key, message);
        let share = |answer: Result<Value, CallError>| match answer {
            // the `Err` of a handler is an answer, and the next change may bring another one
            Err(why) if why.kind != ErrorKind::ActorError => Err(why),
            answer => Ok(SharedAnswer::new(answer)),
        };
        Box::new(move |task| poll(task).map(|answer| answer.map(share)))
    }

    /// Begins a shared watch for a message as its client has written it. A `serde_json::Value` rounds integers beyond 64 bits.
    ///
    /// # Errors
    /// If the message is no JSON.
    fn watch_json(&self, method: &str, key: &str, message: &str) -> serde_json::Result<PollShared> {
        Ok(self.watch_shared(method, key, serde_json::from_str(message)?))
    }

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
    with(&mut node.extension(|_| Mutex::<Services>::default()).lock())
}

pub(crate) fn find(node: &NodeHandle, gid: &Gid, service: &str) -> Option<Arc<dyn Watchable>> {
    with_services(node, |services| services.get(&(gid.clone(), service.to_owned())).cloned())
}
