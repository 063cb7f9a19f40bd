//! The message that every service's actor handles: a call, and the time by which it must be answered.

pub(crate) mod arguments;
pub(crate) mod form;
pub(crate) mod letters;
pub(crate) mod options;
pub mod script;
pub(crate) mod span;
pub mod stub;

use std::{
    fmt,
    future::poll_fn,
    net::SocketAddr,
    panic::{AssertUnwindSafe, catch_unwind},
    task::{Poll, ready},
    time::Duration,
};

use actix::{
    Actor, Message, ResponseFuture,
    dev::{MessageResponse, OneshotSender},
};
use chinwag_protocol::{
    call::{Answer, Call, CallContext, CallError, Client, ErrorKind, MAX_DEADLINE, Reply, Rights},
    packed::Packed,
    peer,
    rumor::Handover,
    value::Value,
};
use futures_util::FutureExt as _;
use futures_util::{StreamExt as _, stream::FuturesUnordered};
use tokio::time::Instant;

use self::letters::{EndedMessages, Letters, Outcomes};
use crate::runtime::{clock::Clock, errors::crashed, supervise::Delivery};

/// A call on its way to the actor that answers it.
#[derive(Clone, Debug)]
pub(crate) struct Request {
    pub call: Call,
    /// When the call arrived.
    pub began: Instant,
    /// Whether nobody waits for the answer. Such a call has no deadline.
    pub is_one_way: bool,
    clock: Clock,
}

/// How a call has come to the pipeline, which decides how it is admitted.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Source {
    /// A server has read it from a connection.
    Server,
    /// The program or the simulator makes it.
    Handle,
    /// A call that has been admitted makes it. It is run even while the node stops.
    Nested,
    /// It is a rumor or a one-way message that the inbox has accepted, and bounds.
    Inbox,
}

impl Message for Request {
    type Result = Reply;
}

/// A reply that is not there yet.
pub type ReplyFuture = ResponseFuture<Reply>;

/// A request of a peer's gossip or membership, on its way to the actor that answers it.
#[derive(Debug)]
pub(crate) struct FromPeer {
    pub request: peer::Request,
    pub arc: Option<Handover>,
    /// The origin of the calls that are made to answer it.
    pub origin: Origin,
}

impl Message for FromPeer {
    type Result = peer::Reply;
}

impl FromPeer {
    /// A request that was made on behalf of no call, and whose time starts now.
    pub(crate) fn new(request: peer::Request, time_left: Duration, clock: Clock) -> FromPeer {
        FromPeer { request, arc: None, origin: Origin::starting(time_left.min(MAX_DEADLINE), clock) }
    }

    /// Reads the request that a call carries.
    ///
    /// # Errors
    /// [`ErrorKind::BadArgument`].
    pub(crate) fn read(method: peer::Method, request: &Request) -> Result<FromPeer, CallError> {
        let arguments = &request.call.arguments;
        Ok(FromPeer {
            request: peer::Request::read(method, arguments)?,
            arc: peer::read_handover(method, arguments),
            origin: request.origin(),
        })
    }
}

/// What an actor's handler returns, so that the actor handles the next call while it answers this one. An answer that is
/// there at once needs no task of its own. An answer that is not there yet is dropped when nobody waits for it any more.
pub enum Response<T = Answer> {
    /// The answer is there.
    Now(Result<T, CallError>),
    /// The answer is not there yet.
    Later(ResponseFuture<Result<T, CallError>>),
}

impl<T: 'static> Response<T> {
    /// Waits for the answer.
    ///
    /// # Errors
    /// What the call was answered with.
    pub async fn reply(self) -> Result<T, CallError> {
        match self {
            Response::Now(reply) => reply,
            Response::Later(reply) => reply.await,
        }
    }

    /// Returns the answer if it is there after one poll, or else its future.
    pub(crate) fn now(self) -> Result<Result<T, CallError>, ResponseFuture<Result<T, CallError>>> {
        match self {
            Response::Now(reply) => Ok(reply),
            Response::Later(mut reply) => (&mut reply).now_or_never().ok_or(reply),
        }
    }

    /// Polls the answer once, which also gives a service its call.
    pub(crate) fn polled(self) -> Response<T> {
        self.now().map_or_else(Response::Later, Response::Now)
    }

    /// Converts the answer or the error once it is there.
    pub fn map<U>(self, convert: impl FnOnce(Result<T, CallError>) -> Result<U, CallError> + 'static) -> Response<U> {
        match self {
            Response::Now(reply) => Response::Now(convert(reply)),
            Response::Later(reply) => Response::Later(Box::pin(reply.map(convert))),
        }
    }

    /// The answer of an actor to a message in its mailbox.
    pub(crate) fn delivered(delivery: Delivery<Result<T, CallError>>) -> Response<T> {
        Response::Later(Box::pin(async move { delivery.await? }))
    }
}

impl<A, M, T> MessageResponse<A, M> for Response<T>
where
    A: Actor,
    M: Message<Result = Result<T, CallError>>,
    T: 'static,
{
    fn handle(self, context: &mut A::Context, caller: Option<OneshotSender<M::Result>>) {
        match (self, caller) {
            (Response::Now(reply), Some(caller)) => {
                // an error means that the caller no longer waits
                let _ = caller.send(reply);
            }
            (Response::Now(_), None) => {}
            (Response::Later(reply), Some(caller)) => drop(actix::spawn(answer_while_awaited(reply, caller))),
            (Response::Later(reply), None) => {
                <ResponseFuture<M::Result> as MessageResponse<A, M>>::handle(reply, context, None);
            }
        }
    }
}

/// Waits for an answer, unless its caller gives up before. What the answer needs is dropped then: calls on other nodes end, and
/// the place among the calls under way is free.
pub(crate) async fn answer_while_awaited<T>(mut reply: ResponseFuture<T>, mut caller: OneshotSender<T>) {
    let answer = poll_fn(|task| match reply.as_mut().poll(task) {
        Poll::Ready(answer) => Poll::Ready(Some(answer)),
        Poll::Pending => {
            ready!(caller.poll_closed(task));
            Poll::Ready(None)
        }
    });
    if let Some(answer) = answer.await {
        // an error means that the caller has just given up
        let _ = caller.send(answer);
    }
}

impl<T: fmt::Debug> fmt::Debug for Response<T> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Response::Now(reply) => f.debug_tuple("Now").field(reply).finish(),
            Response::Later(_) => f.write_str("Later"),
        }
    }
}

impl Request {
    /// A call whose time starts now, by the clock of the node that answers it.
    pub(crate) fn new(call: Call, clock: Clock) -> Request {
        Request { call, began: Instant::now(), is_one_way: false, clock }
    }

    /// A call that waits for its handler without a deadline.
    pub(crate) fn one_way(call: Call, clock: Clock) -> Request {
        Request { is_one_way: true, ..Request::new(call, clock) }
    }

    /// Makes a message the first argument, lets `invoke` answer the call, and packs the answer.
    pub(crate) fn with_value(mut self, message: &Packed, invoke: impl FnOnce(Request) -> Response) -> Response<Packed> {
        match (message.to_value(), self.call.arguments.first_mut()) {
            (Ok(value), Some(first)) => *first = value,
            (Ok(value), None) => self.call.arguments.push(value),
            (Err(why), _) => return Response::Now(Err(CallError::argument(&self.call.to_string(), 1, "message", why))),
        }
        invoke(self).map(|reply| reply.and_then(Packed::of_answer))
    }

    /// The time at which the caller stops waiting, if there is one.
    pub(crate) fn deadline(&self) -> Option<Instant> {
        (!self.is_one_way).then(|| self.began + self.clock.to_real(self.call.context.time_left.min(MAX_DEADLINE)))
    }

    /// The origin of the calls that are made to answer this one.
    pub(crate) fn origin(&self) -> Origin {
        Origin { context: self.call.context.clone(), deadline: self.deadline(), is_endless: false, clock: self.clock }
    }
}

/// What answers the calls on one name of the route table. Built-in actors, services written in Rust, offered actors, callbacks and
/// shipped functions all implement it.
///
/// The pipeline has checked that the method exists. An error counts as a refusal if its kind says so, so an implementation passes every
/// error of a handler of the application through [`CallError::of_handler`].
pub(crate) trait Invoke {
    /// Begins to answer a call, on the node's thread.
    fn invoke(&self, request: Request) -> Response;

    /// Begins to answer a call whose first argument is a typed message. A service that takes values gets it as one.
    fn invoke_packed(&self, request: Request, message: Packed) -> Response<Packed> {
        request.with_value(&message, |request| self.invoke(request))
    }

    /// Begins several one-way messages, in order.
    fn invoke_letters(&self, letters: Letters<'_>) -> Outcomes {
        letters.one_by_one(|request, message| self.invoke_packed(request, message))
    }
}

impl Letters<'_> {
    /// Begins each letter as a request with its own context.
    pub(crate) fn one_by_one(self, invoke: impl Fn(Request, Packed) -> Response<Packed>) -> Outcomes {
        let begin = |index: usize| {
            let mut request = Request::one_way(self.call.clone(), self.clock);
            if let Some(cause) = self.all.causes.of_letter(index) {
                cause.apply(&mut request.call.context);
            }
            // the code that reads a message is the application's, and may panic
            let begun = catch_unwind(AssertUnwindSafe(|| invoke(request, self.all.letters[index].message.clone())));
            let begun = begun.unwrap_or_else(|_| Response::Now(Err(crashed(self.call))));
            (index, begun.map(|result| result?.check().and_then(|()| value(Value::Null))))
        };
        Outcomes::of(self.call, self.indices.clone().map(begin).collect())
    }
}

impl Outcomes {
    /// Returns the outcomes of requests that have made a call, each with its index.
    pub(crate) fn of(call: &Call, mut fresh: Vec<(usize, Response)>) -> Outcomes {
        let service = call.service.clone();
        let mut pending = None::<FuturesUnordered<_>>;
        let poll = move |task: &mut std::task::Context<'_>, ended: &mut EndedMessages| {
            let mut note = |index, reply| match reply {
                Ok(Answer::Value(Value::Null)) => ended.succeeded += 1,
                reply => ended.others.push((index, reply)),
            };
            for (index, response) in fresh.drain(..) {
                match response {
                    Response::Now(reply) => note(index, reply),
                    Response::Later(reply) => pending
                        .get_or_insert_default()
                        .push(AssertUnwindSafe(reply).catch_unwind().map(move |reply| (index, reply))),
                }
            }
            let Some(pending) = &mut pending else { return Poll::Ready(()) };
            while let Some((index, reply)) = ready!(pending.poll_next_unpin(task)) {
                note(index, reply.unwrap_or_else(|_| Err(crashed(&service))));
            }
            Poll::Ready(())
        };
        Outcomes { crossing: None, poll: Box::new(poll) }
    }
}

impl<F: Fn(Request) -> Response> Invoke for F {
    fn invoke(&self, request: Request) -> Response {
        self(request)
    }
}

/// The client that asked for a call, and for what is done after its answer.
#[derive(Clone, Copy, Debug)]
pub struct Sender {
    /// The address that the call came from, if it came over the network.
    pub peer: Option<SocketAddr>,
    /// Who it is, if it has proved that.
    pub identity: Option<Client>,
    /// What it may do.
    pub rights: Rights,
}

impl Default for Sender {
    /// This program.
    fn default() -> Sender {
        Sender { peer: None, identity: None, rights: Rights::ALL }
    }
}

/// The call on whose behalf other calls are made. They inherit its id, its depth, and the time that it has left.
#[derive(Clone, Debug)]
pub struct Origin {
    context: CallContext,
    /// `None` for a one-way message. Each call that it makes has the whole time of the context.
    deadline: Option<Instant>,
    is_endless: bool,
    clock: Clock,
}

impl Origin {
    /// The origin of calls that are made on behalf of no other call.
    pub fn starting(time_left: Duration, clock: Clock) -> Origin {
        Origin::within(CallContext::new(time_left), clock)
    }

    /// The origin of what is done within this context.
    pub(crate) fn within(context: CallContext, clock: Clock) -> Origin {
        let deadline = Some(clock.after(context.time_left));
        Origin { context, deadline, is_endless: false, clock }
    }

    /// The origin of what a one-way message with this context does.
    pub(crate) fn one_way(context: CallContext, clock: Clock) -> Origin {
        Origin { context, deadline: None, is_endless: false, clock }
    }

    /// Returns this origin without a deadline, for a function that the node waits for until it has ended, however long that takes.
    pub(crate) fn endless(self) -> Origin {
        Origin { deadline: None, is_endless: true, ..self }
    }

    /// Whether this is such an origin.
    pub const fn is_endless(&self) -> bool {
        self.is_endless
    }

    /// Whether a caller waits for the answer, and gives up at some time.
    pub const fn has_deadline(&self) -> bool {
        self.deadline.is_some()
    }

    /// Returns this origin for work that `sender` asked for.
    pub fn of(mut self, sender: Sender) -> Origin {
        self.context.peer = sender.peer;
        self.context.identity = sender.identity;
        self.context.rights = sender.rights;
        self
    }

    /// Returns this origin with its rights limited to `rights`.
    pub fn limited_to(mut self, rights: Rights) -> Origin {
        self.context.rights = self.context.rights.and(rights);
        self
    }

    /// The client that asked for the call.
    pub fn sender(&self) -> Sender {
        Sender { peer: self.context.peer, identity: self.context.identity, rights: self.context.rights }
    }

    /// The context of the call.
    pub fn context(&self) -> &CallContext {
        &self.context
    }

    /// The context of a call that is made now.
    ///
    /// # Errors
    /// [`ErrorKind::DeadlineExceeded`] if the deadline has passed, and an error if calls are nested too deep.
    pub(crate) fn nested(&self) -> Result<CallContext, CallError> {
        match self.time_for_a_call() {
            Duration::ZERO => {
                Err(CallError::new(ErrorKind::DeadlineExceeded, "the deadline passed before the call was made"))
            }
            left => self.context.nested(left),
        }
    }

    /// How long a call can take that is made now: an eighth less than the time that is left, from 10 to 625 ms less, so that even a
    /// busy machine can report its failure within the deadline.
    pub(crate) fn time_for_a_call(&self) -> Duration {
        let left = self.time_left();
        left.saturating_sub((left / 8).clamp(Duration::from_millis(10), chinwag_protocol::call::DEFAULT_DEADLINE / 8))
    }

    /// The caller stops waiting at this time.
    pub fn deadline(&self) -> Instant {
        self.deadline.unwrap_or_else(|| self.clock.after(self.context.time_left))
    }

    /// The time that is left, by the node's clock.
    pub fn time_left(&self) -> Duration {
        self.deadline.map_or(self.context.time_left, |deadline| self.clock.until(deadline))
    }
}

/// A reply that is there at once.
pub fn ready(reply: Reply) -> ReplyFuture {
    Box::pin(std::future::ready(reply))
}

/// A reply that is a value.
pub(crate) fn value(value: impl Into<Value>) -> Reply {
    Ok(Answer::Value(value.into()))
}
