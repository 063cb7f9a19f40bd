//! A method of an offered actor: reads the message that a call holds, sends it to the actor, and turns the result into a reply.

use std::{
    any::Any,
    panic::{AssertUnwindSafe, catch_unwind},
    sync::{
        Arc, Weak,
        atomic::{AtomicBool, Ordering},
    },
};

use actix::ResponseFuture;
use chinwag_protocol::{
    call::{Answer, Call, CallContext, CallError, ErrorKind},
    identity::Gid,
    packed::Packed,
    value::{Text, Value},
};
use futures_util::FutureExt as _;

use super::{
    delivering::{Delivering, LetterSink, deliver_lone},
    receiver::{LocalAddress, Name, RemoteMessage, Scoped},
};
use crate::{
    cluster::{
        numbers::Attempt,
        offered::{MailboxSeat, Method, Perform, PerformLone},
    },
    handle::NodeHandle,
    request::{
        Request, Response,
        form::{Form, Values},
        letters::Letters,
    },
    runtime::{
        errors::{crashed, has_stopped, stopping},
        mailbox::{Receiver, Sent, Unanswered},
    },
    service::Scope,
    wiring::{caller::Caller, node_wiring::NodeWiring, reading::reading_as, tags::check_tags},
};

/// Creates a method whose handler takes the message alone. The node may have ended, so the method does not keep it alive.
pub(crate) fn plain<M: RemoteMessage>(
    service: &Text,
    method: &Text,
    receiver: Receiver<M>,
    node: Weak<NodeWiring>,
) -> Method {
    create(service, method, Arc::new(LocalAddress::Plain(receiver)), node)
}

/// Creates a method whose handler takes the message with a scope in this group.
pub(crate) fn scoped<M: RemoteMessage>(
    service: &Text,
    method: &Text,
    receiver: Receiver<Scoped<M>>,
    gid: &Gid,
    node: Weak<NodeWiring>,
) -> Method {
    let gid = gid.clone();
    let send = move |message, node| {
        let sent = receiver.send(Scoped { scope: Scope::new(node, gid.clone()), message })?;
        Some(sent.for_inner())
    };
    create(service, method, Arc::new(LocalAddress::<M>::Scoped(Box::new(send))), node)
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
    let perform = Arc::new(move |Request { call, is_one_way, .. }: Request, place: MailboxSeat| {
        // a function has no mailbox that abandoned messages could fill
        place.answered();
        let Some(wiring) = node.upgrade() else { return Response::Now(Err(stopping(&call))) };
        if let Err(refused) = check_tags(&wiring.me, &wiring.cluster.facts, &call, call.arguments.get(1)) {
            return Response::Now(Err(refused));
        }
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
    let of_values = perform.clone();
    Method {
        name: method.clone(),
        perform: Box::new(move |request, _, place| of_values(request, place)),
        perform_packed: Box::new(move |request, message, place| {
            request.with_value(&message, |request| perform(request, place))
        }),
        perform_letters: None,
        perform_lone: None,
        schema: None,
        local: Arc::new(()),
    }
}

/// A call that has reached its method.
struct Invocation<'a> {
    wiring: Arc<NodeWiring>,
    name: &'a Arc<Name>,
    request: &'a Request,
    /// Taken once the message is in the mailbox.
    seat: Option<MailboxSeat>,
}

/// The part of a method that knows the type of its message, for calls of one form. All else is compiled once.
trait Performs<F: Form>: Send + Sync {
    fn perform(&self, form: F, call: &mut Invocation<'_>) -> Result<Response<F::Answer>, CallError>;
}

/// The part of a method that knows the type of its message, for calls of every form.
trait TypedMethod: Performs<Values> + Performs<Packed> + Any {
    /// Returns `None` if each letter needs a request of its own.
    fn sink(&self, letters: usize) -> Option<Box<dyn LetterSink>>;
}

impl<M: RemoteMessage, F: Form> Performs<F> for LocalAddress<M> {
    fn perform(&self, form: F, call: &mut Invocation<'_>) -> Result<Response<F::Answer>, CallError> {
        let name = call.name.clone();
        let ferry = call.seat.as_ref().and_then(|seat| seat.ferry(call.request));
        if let Some(ferry) = ferry
            && let LocalAddress::Plain(receiver) = self
            && let Some(message) = form.packed()
        {
            let carried = ferry.carry(send_later(receiver.clone(), message.clone(), call));
            let mut seat = call.seat.take();
            return Ok(Response::Later(Box::pin(carried.map(move |result| {
                if let Some(seat) = seat.take_if(|_| result.is_err()) {
                    seat.refused();
                }
                answer::<M, F>(result?, seat, &name)
            }))));
        }
        if let Some(ferry) = ferry {
            ferry.flush();
        }
        let message = form.read(&call.request.call).map_err(|why| name.malformed(why))?;
        let sent = match self {
            LocalAddress::Plain(receiver) => receiver.send(message),
            LocalAddress::Scoped(send) => send(message, call.handle()),
        };
        let sent = sent.ok_or_else(|| has_stopped(call.name))?;
        let seat = call.seat.take();
        Ok(Response::Later(Box::pin(sent.map(move |result| answer::<M, F>(result, seat, &name)))))
    }
}

/// Returns what reads a message and puts it into the mailbox, on any thread.
fn send_later<M: RemoteMessage>(
    receiver: Receiver<M>,
    message: Packed,
    call: &Invocation<'_>,
) -> impl FnOnce() -> Result<Sent<M>, CallError> + Send + use<M> {
    let name = call.name.clone();
    let wiring = call.wiring.clone();
    move || {
        // the code that reads a message is the application's, and may panic
        let read = reading_as(Caller::new(wiring), || catch_unwind(AssertUnwindSafe(|| Packed::read(&message))));
        let message = read.map_err(|_| crashed(&name))?.map_err(|why| name.malformed(why))?;
        receiver.send(message).ok_or_else(|| has_stopped(&name))
    }
}

/// Turns the result of a handler into a reply. It is `None` if the actor has ended first.
fn answer<M: RemoteMessage, F: Form>(
    result: Option<M::Result>,
    seat: Option<MailboxSeat>,
    name: &Name,
) -> Result<F::Answer, CallError> {
    if let Some(seat) = seat {
        seat.answered();
    }
    F::answer(&result.ok_or_else(|| crashed(name))?)
}

impl<M: RemoteMessage> TypedMethod for LocalAddress<M> {
    fn sink(&self, letters: usize) -> Option<Box<dyn LetterSink>> {
        let LocalAddress::Plain(receiver) = self else { return None };
        Some(Box::new(Unanswered::new(receiver.clone(), letters)))
    }
}

impl Invocation<'_> {
    fn handle(&self) -> NodeHandle {
        NodeHandle::new(self.wiring.clone()).on_behalf_of(self.request.origin())
    }
}

fn create(service: &Text, method: &Text, typed: Arc<dyn TypedMethod>, node: Weak<NodeWiring>) -> Method {
    let name = Arc::new(Name { service: service.clone(), method: method.clone() });
    Method {
        name: method.clone(),
        perform: perform::<Values>(typed.clone(), name.clone(), node.clone()),
        perform_packed: perform::<Packed>(typed.clone(), name.clone(), node.clone()),
        schema: None,
        local: typed.clone(),
        perform_lone: Some(perform_lone(typed.clone(), name.clone(), node.clone())),
        perform_letters: Some(Box::new(move |letters: &Letters<'_>| {
            let wiring = node.upgrade()?;
            check_tags(&wiring.me, &wiring.cluster.facts, &name, letters.call.arguments.get(1)).ok()?;
            Some(Delivering::begin(typed.sink(letters.indices.len())?, &name, &node, letters))
        })),
    }
}

fn perform_lone(typed: Arc<dyn TypedMethod>, name: Arc<Name>, node: Weak<NodeWiring>) -> PerformLone {
    Box::new(move |message| deliver_lone(typed.sink(1)?, &name, node.upgrade()?, message))
}

fn perform<F: Form>(typed: Arc<dyn Performs<F>>, name: Arc<Name>, node: Weak<NodeWiring>) -> Perform<F> {
    Box::new(move |request: Request, form: F, seat: MailboxSeat| {
        let Some(wiring) = node.upgrade() else { return Response::Now(Err(stopping(&name))) };
        let mut call = Invocation { wiring, name: &name, request: &request, seat: Some(seat) };
        let response = check_tags(&call.wiring.me, &call.wiring.cluster.facts, &name, request.call.arguments.get(1))
            .and_then(|()| reading_as(Caller::new(call.wiring.clone()), || typed.perform(form, &mut call)));
        if let Some(seat) = call.seat {
            seat.refused();
        }
        response.unwrap_or_else(|why| Response::Now(Err(why)))
    })
}
