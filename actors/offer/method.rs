//! The methods of offers: how each reads its message, sends it to the actor, and writes the result.

use std::{
    any::Any,
    sync::{
        Arc, Weak,
        atomic::{AtomicBool, Ordering},
    },
};

use actix::ResponseFuture;
use chinwag_protocol::{
    call::{Answer, Call, CallContext, CallError, ErrorKind, reply_from_result},
    packed::Packed,
    value::{ConversionError, Text, Value},
};
use futures_util::FutureExt as _;
use serde::{Serialize, de::DeserializeOwned};

use super::receiver::{Accepts, Erased, RemoteMessage, Scoped};
use crate::{
    cluster::{
        numbers::Attempt,
        offered::{Method, Performer, TypedMethod},
    },
    delivery::{Body, Handling, Outcome, Sent, Unread, Wanted, Written},
    handle::NodeHandle,
    request::{Request, Response},
    runtime::{departure::departing, errors::stopping, packing::pack_result},
    service::Scope,
    wiring::node_wiring::NodeWiring,
};

/// How messages of one type get into the mailbox behind an address. Each way returns `None` if the actor has stopped.
pub(crate) enum LocalAddress<M: RemoteMessage> {
    /// The handler takes the message alone. A second way is a shortcut for a sender that wants the result written.
    Plain(Box<SendPlain<M>>, Option<Box<SendWriting<M>>>),
    /// The handler takes the message with a scope, whose calls the handle makes. The method does not keep its node alive.
    Scoped(Box<SendScoped<M>>, Weak<NodeWiring>),
}

type SendPlain<M> = dyn Fn(&dyn Any, M) -> Option<Sent<<M as actix::Message>::Result>> + Send + Sync;
type SendWriting<M> = dyn Fn(&dyn Any, M, Wanted) -> Option<Handling> + Send + Sync;
type SendScoped<M> = dyn Fn(&dyn Any, M, NodeHandle) -> Option<Sent<<M as actix::Message>::Result>> + Send + Sync;

impl<M: RemoteMessage> LocalAddress<M> {
    /// Returns the way to a handler that takes the message alone, behind addresses of the type `I`.
    pub(super) fn plain<I: Accepts<M>>() -> LocalAddress<M> {
        LocalAddress::Plain(
            Box::new(|address, message| Erased::<I>::address_in(address)?.send_to_mailbox(message)),
            Some(Box::new(|address, message, wanted| {
                Erased::<I>::address_in(address)?.send_converting(message, move |result| write(&result, wanted))
            })),
        )
    }

    /// Returns the way to a handler that takes it with a scope in the group of `scope`.
    pub(super) fn scoped<I: Accepts<Scoped<M>>>(scope: &Scope) -> LocalAddress<M> {
        let gid = scope.gid().clone();
        let send = move |address: &dyn Any, message, node| {
            Erased::<I>::address_in(address)?.send_to_mailbox(Scoped { scope: Scope::new(node, gid.clone()), message })
        };
        LocalAddress::Scoped(Box::new(send), Arc::downgrade(scope.caller().wiring()))
    }

    pub(super) fn into_method(self, name: &Text) -> Method {
        Method { name: name.clone(), schema: None, performer: Performer::Actor(Arc::new(self)) }
    }
}

impl<M: RemoteMessage> TypedMethod for LocalAddress<M> {
    fn send(&self, address: &dyn Any, unread: Unread<'_>) -> Result<Option<Handling>, ConversionError> {
        let Unread { body, wanted, origin } = unread;
        let message = match body {
            Body::Packed(message) => message.read()?,
            Body::Value(message) => message.clone().deserialize()?,
        };
        Ok(match self {
            LocalAddress::Plain(_, Some(send)) => send(address, message, wanted),
            LocalAddress::Plain(send, None) => send(address, message).map(|sent| writing(sent, wanted)),
            LocalAddress::Scoped(send, node) => node
                .upgrade()
                .and_then(|node| send(address, message, NodeHandle::new(node).on_behalf_of(origin())))
                .map(|sent| writing(sent, wanted)),
        })
    }
}

/// Returns the future of a result in the form that its sender wants.
fn writing<R: Serialize + DeserializeOwned + Send + 'static>(sent: Sent<R>, wanted: Wanted) -> Handling {
    Box::pin(sent.map(move |result| Some(write(&result?, wanted))))
}

fn write<R: Serialize + DeserializeOwned>(result: &R, wanted: Wanted) -> Outcome {
    match wanted {
        Wanted::Nothing => Packed::check_result(result).map(|()| Written::Nothing),
        Wanted::Packed => pack_result(result).map(Written::Packed),
        Wanted::Answer => departing(|| reply_from_result(result)).map(Written::Answer),
    }
}

/// A message for a function that is offered with [`AnyOffer::from_fn`](super::AnyOffer::from_fn).
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct Incoming {
    /// The method that it was sent to.
    pub method: String,
    /// The message.
    pub message: Value,
    /// Whether it is a rumor or a one-way message. Nobody waits for the result then, and there is no deadline.
    pub is_one_way: bool,
    /// The id and the trace of the call, and the time that it had left when it came.
    pub context: CallContext,
    /// What identifies the call, if the offer is [keyed](super::AnyOffer::keyed) and another node repeats the call.
    pub attempt: Option<Attempt>,
    /// Whether the error of the function says by itself if the message was performed.
    is_passed_on: Arc<AtomicBool>,
}

impl Incoming {
    /// Returns the error for a message that the function has not begun to perform, because something that it needs is missing. If the
    /// function fails with it, a call for any member goes to another one, and `chinwag doctor` shows the reason.
    pub fn refuse(&self, why: impl Into<String>) -> CallError {
        self.pass_on(CallError::new(ErrorKind::NoOffer, why))
    }

    /// Returns the error of a call to which the function has only passed the message on. If the function fails with it, the caller learns
    /// what this error says of whether the message was [performed](CallError::performed).
    pub fn pass_on(&self, why: CallError) -> CallError {
        self.is_passed_on.store(true, Ordering::Relaxed);
        why
    }
}

pub(super) type Function = Arc<dyn Fn(Incoming) -> ResponseFuture<Result<Value, CallError>> + Send + Sync>;

/// Creates a method that calls a function.
pub(super) fn of_function(method: &Text, function: &Function, node: Weak<NodeWiring>) -> Method {
    let function = function.clone();
    let perform = Arc::new(move |Request { call, is_one_way, .. }: Request| {
        let Some(wiring) = node.upgrade() else { return Response::Now(Err(stopping(&call))) };
        let Call { service, method, arguments, context, .. } = call;
        let attempt = arguments.get(2).and_then(Attempt::from_value);
        let message = arguments.into_iter().next().unwrap_or(Value::Null);
        let is_passed_on = Arc::<AtomicBool>::default();
        let result = function(Incoming {
            method: method.to_string(),
            message,
            is_one_way,
            context,
            attempt,
            is_passed_on: is_passed_on.clone(),
        });
        Response::Later(Box::pin(async move {
            let result = result.await;
            let is_passed_on = is_passed_on.load(Ordering::Relaxed);
            let refusal = result.as_ref().err().filter(|why| why.kind == ErrorKind::NoOffer && is_passed_on);
            wiring.reports.note_refusal((service, method), refusal);
            result.map(Answer::Value).map_err(|why| if is_passed_on { why } else { why.of_handler() })
        }))
    });
    Method { name: method.clone(), schema: None, performer: Performer::Function(perform) }
}
