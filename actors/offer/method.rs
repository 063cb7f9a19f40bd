//! A method of an offered actor: reads the message that a call holds, sends it to the actor, and turns the result into a reply.

use std::sync::{
    Arc, Weak,
    atomic::{AtomicBool, Ordering},
};

use actix::{Message, ResponseFuture};
use chinwag_protocol::{
    call::{Answer, Call, CallContext, CallError, ErrorKind},
    identity::Gid,
    value::{Text, Value},
};
use serde::{Serialize, de::DeserializeOwned};

use super::delivering::Delivering;
use super::receiver::{LocalAddress, Name, Receiver, RemoteMessage, Scoped, Sent};
use crate::{
    cluster::{
        numbers::Attempt,
        offered::{MailboxSeat, Method, Perform, PerformLetters},
    },
    handle::NodeHandle,
    request::{Request, Response, form::Form, letters::Letters},
    runtime::errors::stopping,
    service::Scope,
    wiring::{caller::Caller, doors::Doors, reading::reading_as, tags::check_tags},
};

/// Creates a method whose handler takes the message alone. The node may have ended, so the method does not keep it alive.
pub(crate) fn plain<M: RemoteMessage>(
    service: &Text,
    method: &Text,
    receiver: Receiver<M>,
    node: Weak<Doors>,
) -> Method {
    create(service, method, LocalAddress::Plain(receiver), node)
}

/// Creates a method whose handler takes the message with a scope in this group.
pub(crate) fn scoped<M: RemoteMessage>(
    service: &Text,
    method: &Text,
    receiver: Receiver<Scoped<M>>,
    gid: &Gid,
    node: Weak<Doors>,
) -> Method {
    create(service, method, LocalAddress::Scoped(receiver, gid.clone()), node)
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
pub(super) fn of_function(method: &Text, function: &Function, node: Weak<Doors>) -> Method {
    let function = function.clone();
    let perform = Arc::new(move |Request { call, is_one_way, .. }: Request, place: MailboxSeat| {
        // a function has no mailbox that abandoned messages could fill
        place.answered();
        let Some(doors) = node.upgrade() else { return Response::Now(Err(stopping(&call))) };
        if let Err(refused) = check_tags(&doors, &call, call.arguments.get(1)) {
            return Response::Now(Err(refused));
        }
        let Call { service, method, arguments, context, .. } = call;
        let attempt = arguments.get(2).and_then(Attempt::from_value);
        let (message, is_passed_on) =
            (arguments.into_iter().next().unwrap_or(Value::Null), Arc::<AtomicBool>::default());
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
            doors.reports.note_refusal((service, method), refusal);
            result.map(Answer::Value).map_err(|why| if is_passed_on { why } else { why.of_handler() })
        }))
    });
    let of_values = perform.clone();
    Method {
        name: method.clone(),
        perform: Box::new(move |request, _, place| of_values(request, place)),
        perform_packed: Box::new(move |request, message, place| {
            request.with_value(&message, |request| perform(request, place))
        }),
        perform_letters: None,
        schema: None,
        local: Arc::new(()),
    }
}

fn create<M: RemoteMessage>(service: &Text, method: &Text, address: LocalAddress<M>, node: Weak<Doors>) -> Method {
    let (address, name) = (Arc::new(address), Name { service: service.clone(), method: method.clone() });
    Method {
        name: method.clone(),
        perform: perform(address.clone(), name.clone(), node.clone()),
        perform_packed: perform(address.clone(), name.clone(), node.clone()),
        perform_letters: Some(perform_letters(address.clone(), name, node)),
        schema: None,
        local: address,
    }
}

fn perform<M: RemoteMessage, F: Form>(address: Arc<LocalAddress<M>>, name: Name, node: Weak<Doors>) -> Perform<F> {
    Box::new(move |request: Request, form: F, place: MailboxSeat| {
        let Some(doors) = node.upgrade() else { return Response::Now(Err(stopping(&name))) };
        let message = match read::<M>(&doors, &name, &request, form) {
            Ok(message) => message,
            Err(refused) => {
                place.refused();
                return Response::Now(Err(refused));
            }
        };
        match &*address {
            LocalAddress::Plain(receiver) => answer::<_, F>(receiver.send(message), name.clone(), place),
            LocalAddress::Scoped(receiver, gid) => {
                let scope = Scope::new(NodeHandle::new(doors).on_behalf_of(request.origin()), gid.clone());
                answer::<_, F>(receiver.send(Scoped { scope, message }), name.clone(), place)
            }
        }
    })
}

fn perform_letters<M: RemoteMessage>(address: Arc<LocalAddress<M>>, name: Name, node: Weak<Doors>) -> PerformLetters {
    Box::new(move |letters: &Letters<'_>| {
        let LocalAddress::Plain(receiver) = &*address else { return None };
        check_tags(&*node.upgrade()?, &name, letters.call.arguments.get(1)).ok()?;
        Some(Delivering::begin(receiver, &name, &node, letters))
    })
}

/// Reads the message of a call, unless the call is for members with other tags.
fn read<M: DeserializeOwned>(
    doors: &Arc<Doors>,
    name: &Name,
    request: &Request,
    form: impl Form,
) -> Result<M, CallError> {
    check_tags(doors, name, request.call.arguments.get(1))?;
    let message = reading_as(Caller::new(doors.clone()), || form.read(&request.call));
    message.map_err(|why| name.malformed(why))
}

fn answer<M, F: Form>(sent: Sent<M>, name: Name, place: MailboxSeat) -> Response<F::Answer>
where
    M: Message + Send + 'static,
    M::Result: Serialize + DeserializeOwned + Send,
{
    Response::Later(Box::pin(async move {
        let result = sent.result(&name).await;
        place.answered();
        F::answer(&result?)
    }))
}
