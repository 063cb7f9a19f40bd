//! How calls leave a node: the [`Transport`], which carries a call to a service of another node.
//!
//! There are two transports: HTTP between processes, and the simulated network between nodes of one process. Both pass the
//! same [`contract`], so that a result of the simulator also holds over HTTP.

use std::{
    pin::Pin,
    rc::Rc,
    sync::Arc,
    task::{Context, Poll},
    time::Duration,
};

use bytes::Bytes;
use chinwag_protocol::{
    call::{Call, CallContext, CallError, ErrorKind, Reply},
    identity::{Nid, NodeAddr},
    link::Lane,
    packed::Packed,
    peer,
    rumor::Ring,
    value::Value,
};
use futures_util::FutureExt as _;
use tokio::sync::oneshot;

use crate::runtime::{task::spawn, work::WorkToken};

/// What a [`Transport`] answers later, on the thread of its node.
pub type TransportFuture<T> = Pin<Box<dyn Future<Output = T>>>;

/// Creates a transport on the thread that calls it.
pub type MakeTransport = Arc<dyn Fn() -> Rc<dyn Transport> + Send + Sync>;

/// Carries a call to another node, and its reply back.
///
/// The contract:
///
/// - The call's `time_left` bounds the whole exchange. Past it the call ends as `DeadlineExceeded`.
/// - If nothing listens at the node's address, the call ends as `Unreachable`, which means that nothing was run.
/// - If a connection breaks before the answer, the call ends as `Interrupted`: it may have been run.
/// - A call is run at most once, unless it is [repeatable](Call::is_repeatable).
/// - Calls are independent of each other: a slow call delays no other.
///
/// ```
/// # use chinwag_actors::prelude as chinwag;
/// use chinwag::{Call, CallError, ErrorKind, NodeAddr, actors::transport::{Transport, TransportFuture}, protocol::call::Reply};
///
/// /// A network whose cables have been pulled out.
/// struct Unplugged;
///
/// impl Transport for Unplugged {
///     fn call(&self, to: &NodeAddr, _: Call) -> TransportFuture<Reply> {
///         let error = CallError::new(ErrorKind::Unreachable, format!("{to} is unplugged"));
///         Box::pin(async move { Err(error) })
///     }
/// }
/// ```
pub trait Transport {
    /// Makes a call.
    fn call(&self, to: &NodeAddr, call: Call) -> TransportFuture<Reply>;

    /// Makes a call over a connection that this node keeps open to the peer, for as long as it makes such calls at least
    /// once a minute. The peer can take the end of that connection for a sign that this node has ended. A transport without
    /// connections makes an ordinary call.
    fn call_kept(&self, to: &NodeAddr, call: Call) -> TransportFuture<Reply> {
        self.call(to, call)
    }

    /// Sends a typed message. A transport with [links](crate::link) keeps the order in which it is given those of one lane. Any other
    /// makes a call with the message as a value.
    fn send(&self, to: &NodeAddr, typed: Typed, replier: Replier) {
        typed.send_as_value(replier, |call| self.call(to, call));
    }

    /// Returns whether [`send`](Transport::send) starts no task for this peer now, so that it can be called outside a local task set.
    fn is_linked(&self, _to: &NodeAddr) -> bool {
        false
    }

    /// Returns for how long the calls on the link to a peer have made no progress, or `None` if there is no link.
    fn stalled_for(&self, _to: &NodeAddr) -> Option<Duration> {
        None
    }

    /// Returns whether a message in a lane of the link to a peer has yet to leave, so that one in another lane could overtake it.
    #[doc(hidden)]
    fn is_congested(&self, _to: &NodeAddr, _lane: Lane) -> bool {
        false
    }

    /// Returns the [keys](NodeAddr::key) of the peers to which links are open, or `None` if requests take no links. Gossip prefers these peers.
    fn linked(&self) -> Option<Rc<Ring<Nid>>> {
        None
    }

    /// Opens a link that gossip needs, and keeps it in preference to others.
    fn keep_link(&self, _to: &NodeAddr) {}

    /// Reports from now on what passes the links that the transport opens.
    fn count_bytes(&self, _count: CountBytes) {}

    /// Describes the links that the transport has opened.
    fn links(&self) -> Vec<ListedLink> {
        Vec::new()
    }

    /// Makes a request of gossip or membership, as the call that carries it. A transport between nodes of one process can
    /// hand over the request itself.
    fn ask(&self, to: &NodeAddr, request: peer::Outgoing, time_left: Duration) -> TransportFuture<peer::Reply> {
        let call = request.call().within(CallContext::new(time_left));
        let method = request.request().method();
        let reply = if request.request().keeps_connection() { self.call_kept(to, call) } else { self.call(to, call) };
        Box::pin(async move { method.read_reply(reply.await) })
    }

    /// Makes a request of gossip whose answer is not needed. Returns `None` if it has left over a connection that delivers it unless the
    /// peer ends. Any other transport asks, and returns the reply.
    fn notify(
        &self,
        to: &NodeAddr,
        request: peer::Outgoing,
        time_left: Duration,
    ) -> TransportFuture<Option<peer::Reply>> {
        Box::pin(self.ask(to, request, time_left).map(Some))
    }

    /// Resolves a host's name and a port to the addresses of nodes. A transport without names returns the name itself.
    ///
    /// # Errors
    /// [`ErrorKind::Unreachable`] if the name has no address. Any other error means that nobody knows, and a new node then waits as it does
    /// for a silent seed.
    fn resolve(&self, host: &str, port: u16) -> TransportFuture<Result<Vec<NodeAddr>, CallError>> {
        let node = NodeAddr::new(host, port);
        Box::pin(async move { Ok(vec![node]) })
    }

    /// Notes that a name stands for these nodes, which somebody else has looked up. They may then prove to be that name.
    fn resolved(&self, _host: &str, _nodes: &[NodeAddr]) {}

    /// Makes the next call to an address take a new connection.
    fn disconnect(&self, _to: &NodeAddr) {}

    /// Makes later calls take a new link to an address, if the present one has been open for at least `age`. They overtake no earlier one.
    fn renew_link(&self, _to: &NodeAddr, _age: Duration) {}

    /// Notes the type of the address of an actor without a name, for a transport that records messages. The type never leaves the process.
    #[doc(hidden)]
    fn note_unnamed(&self, _service: &str, _address_type: &'static str) {}
}

/// Takes the [key](NodeAddr::key) of a peer, the bytes that were sent to it, and those that were received.
pub type CountBytes = Rc<dyn Fn(&Nid, usize, usize)>;

/// A link to another node, as `status.get("links")` shows it.
#[derive(Clone, Debug, PartialEq, Eq, serde::Serialize)]
#[non_exhaustive]
pub struct ListedLink {
    /// The address of the peer.
    pub to: String,
    /// `opening`, `open` or `silent`.
    pub state: &'static str,
    /// The calls that have no answer yet.
    pub calls: usize,
    /// The bytes that wait to be sent.
    pub unsent: usize,
}

/// A call whose only argument is a typed message.
#[derive(Debug)]
pub struct Typed {
    /// The call, without arguments.
    pub call: Call,
    /// The message.
    pub message: Packed,
    /// The lane of the actor that the message is for.
    pub lane: Lane,
}

impl Typed {
    /// Makes the call with the message as a value, and packs the answer.
    pub fn send_as_value(self, mut replier: Replier, make: impl FnOnce(Call) -> TransportFuture<Reply>) {
        let Typed { mut call, message, .. } = self;
        match message.to_value() {
            Ok(value) => call.arguments = vec![value],
            Err(why) => return replier.reply(Err(CallError::argument(&call.to_string(), 1, "message", why))),
        }
        let reply = make(call);
        spawn(async move {
            tokio::select! {
                biased;
                reply = reply => replier.reply(reply.and_then(Packed::of_answer).map(Bytes::from)),
                () = replier.sender.closed() => {}
            }
        });
    }

    /// Makes the call as a request of its own, so that the message arrives as it would on a link. If a value would change it, it travels
    /// packed in `comm.deliver`, unless the peer lacks that method.
    #[doc(hidden)]
    pub fn send_unlinked(self, mut replier: Replier, make: impl Fn(Call) -> TransportFuture<Reply> + 'static) {
        if !self.call.gid.is_local() || self.message.to_equal_value().is_some() {
            return self.send_as_value(replier, make);
        }
        let Call { gid, service, method, context, .. } = &self.call;
        let arguments = [gid.as_str(), service, method].map(Value::from).into_iter().chain([self.message.to_text()]);
        let delivering = make(Call::new(gid.clone(), "comm", "deliver", arguments.collect()).within(context.clone()));
        spawn(async move {
            let reply = tokio::select! {
                biased;
                reply = delivering => reply,
                () = replier.sender.closed() => return,
            };
            match reply {
                Err(why) if why.lacks_method() => self.send_as_value(replier, make),
                reply => {
                    replier.reply(reply.and_then(|answer| Packed::from_text(&answer.into_value())).map(Bytes::from))
                }
            }
        });
    }
}

/// Sees the answer of a call, for the recordings of the simulator.
#[doc(hidden)]
pub trait AnswerObserver: std::fmt::Debug + Send + Sync {
    /// Is called before the caller gets the answer.
    fn see(self: Box<Self>, answer: &Result<Bytes, CallError>);
}

/// Takes the answer to a call whose arguments and answer are bytes.
#[derive(Debug)]
pub struct Replier {
    sender: oneshot::Sender<Result<Bytes, CallError>>,
    observer: Option<Box<dyn AnswerObserver>>,
    /// Makes a drain wait for the answer.
    pub(crate) work: Option<WorkToken>,
    pub(crate) tracker: Option<Box<dyn CallTracker>>,
}

/// Gets the answer to a call before its caller does, and either passes it on or makes the call again.
pub(crate) trait CallTracker: std::fmt::Debug + Send + Sync {
    fn end(self: Box<Self>, replier: Replier, answer: Result<Bytes, CallError>);
}

impl Replier {
    /// Returns a replier, and the future of its answer.
    pub fn new() -> (Replier, impl Future<Output = Result<Bytes, CallError>> + Send + Unpin + use<>) {
        Replier::with_answer()
    }

    pub(crate) fn with_answer() -> (Replier, Awaited) {
        let (sender, answer) = oneshot::channel();
        (Replier { sender, observer: None, work: None, tracker: None }, Awaited(answer))
    }

    /// Shows the answer to an observer, too.
    #[doc(hidden)]
    pub fn observe(&mut self, observer: impl AnswerObserver + 'static) {
        self.observer = Some(Box::new(observer));
    }

    /// Passes the answer on.
    pub fn reply(mut self, answer: Result<Bytes, CallError>) {
        if let Some(observer) = self.observer.take() {
            observer.see(&answer);
        }
        match self.tracker.take() {
            Some(tracker) => tracker.end(self, answer),
            // an error means that the caller no longer waits
            None => drop(self.sender.send(answer)),
        }
    }

    /// Returns whether the caller no longer waits.
    pub fn is_gone(&self) -> bool {
        self.sender.is_closed()
    }
}

/// The answer that a [`Replier`] passes on.
pub(crate) struct Awaited(oneshot::Receiver<Result<Bytes, CallError>>);

impl Future for Awaited {
    type Output = Result<Bytes, CallError>;

    fn poll(mut self: Pin<&mut Self>, task: &mut Context<'_>) -> Poll<Self::Output> {
        let ended = |_| CallError::new(ErrorKind::Stopping, "this node has stopped before the answer arrived");
        self.0.poll_unpin(task).map(|answer| answer.map_err(ended)?)
    }
}

/// A network without other nodes: every call ends as [`ErrorKind::Unreachable`].
#[derive(Debug)]
pub(crate) struct NoNetwork;

impl Transport for NoNetwork {
    fn call(&self, to: &NodeAddr, _: Call) -> TransportFuture<Reply> {
        let unreachable = CallError::new(ErrorKind::Unreachable, format!("{to} is on no network"));
        Box::pin(std::future::ready(Err(unreachable)))
    }
}

/// The contract of [`Transport`] as a test. The tests of each transport run it against a node with a service `echo`, whose
/// method `say` returns its argument and whose method `never` does not answer.
pub mod contract {
    use chinwag_protocol::{
        call::{Answer, ErrorKind},
        identity::Gid,
        value::Value,
    };
    use futures_util::future::join_all;

    use super::{Call, CallContext, Duration, NodeAddr, Transport};

    fn call(method: &str, argument: Value, time_left: Duration) -> Call {
        let context = CallContext::new(time_left);
        Call::new(Gid::local(), "echo", method, vec![argument]).within(context)
    }

    /// Tests each sentence of the contract. `there` runs the service `echo`, and nothing listens at `nowhere`.
    ///
    /// # Panics
    /// If the transport breaks the contract.
    #[allow(clippy::panic, clippy::expect_used)]
    pub async fn holds(transport: &dyn Transport, there: &NodeAddr, nowhere: &NodeAddr) {
        let second = Duration::from_secs(1);

        // a value arrives unchanged
        let value = Value::from(vec![Value::from("héllo 🐦"), Value::from(0.1), Value::Null, Value::Undefined]);
        let reply = transport.call(there, call("say", value.clone(), second)).await;
        assert_eq!(reply, Ok(Answer::Value(value)));

        // so does a large value
        let large = Value::from("x".repeat(1 << 20));
        let reply = transport.call(there, call("say", large.clone(), 60 * second)).await;
        assert_eq!(reply, Ok(Answer::Value(large)));

        // nothing listens at the address
        let error = transport.call(nowhere, call("say", Value::Null, second)).await.expect_err("nothing listens there");
        assert_eq!(error.kind, ErrorKind::Unreachable, "{error}");

        // there is no answer within the deadline
        let started = tokio::time::Instant::now();
        let short = Duration::from_millis(200);
        let error = transport.call(there, call("never", Value::Null, short)).await.expect_err("it never answers");
        assert_eq!(error.kind, ErrorKind::DeadlineExceeded, "{error}");
        assert!(started.elapsed() >= short / 2, "the deadline came early: {:?}", started.elapsed());

        // an error of the other node arrives with its name
        let error = transport.call(there, call("nothing", Value::Null, second)).await.expect_err("no such method");
        assert_eq!(error.kind, ErrorKind::UnknownMethod, "{error}");

        // a slow call delays no other
        let slow = transport.call(there, call("never", Value::Null, second));
        let quick = join_all((0..32).map(|n| transport.call(there, call("say", Value::from(n), second))));
        let (slow, quick) = futures_util::join!(slow, quick);
        assert!(slow.is_err());
        for (n, reply) in quick.into_iter().enumerate() {
            assert_eq!(reply, Ok(Answer::Value(Value::from(n as u32))));
        }
    }
}
