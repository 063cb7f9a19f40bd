//! [`RemoteRecipient`]: the address of an actor on any node.
//!
//! ```text
//! the actor is offered by    send(message)
//! this node                  -> the actor's mailbox; nothing is serialized
//! another node               -> packed once -> a link -> the pipeline there -> the actor's mailbox
//! ```

use std::{
    cmp::Ordering,
    fmt,
    hash::{Hash, Hasher},
    marker::PhantomData,
    time::Duration,
};

use actix::{
    Actor, Message,
    dev::{MessageResponse, OneshotSender},
};
#[cfg(doc)]
use chinwag_protocol::call::ErrorKind;
use chinwag_protocol::{call::CallError, identity::NodeAddr};
use serde::{Deserialize, Deserializer, Serialize, Serializer};

use super::{calling::Payload, endpoint::Endpoint, receiver::RemoteMessage};
use crate::handle::NodeHandle;

/// The address of an actor on any node that takes messages of the type `M`.
///
/// Addresses are cheap to clone, can be sent to other threads, and can be part of messages, as a reply-to address for example.
/// As a value, an address is `{node, service, method}`, which `comm.send` takes as its second argument.
///
/// ```
/// # use chinwag_actors::prelude as chinwag;
/// use actix::{Actor, Context, Handler, Message};
/// use chinwag::Offer;
/// use serde::{Deserialize, Serialize};
///
/// #[derive(Message, Serialize, Deserialize)]
/// #[rtype(result = "u32")]
/// struct Double(u32);
///
/// struct Calculator;
/// impl Actor for Calculator { type Context = Context<Calculator>; }
/// impl Handler<Double> for Calculator {
///     type Result = u32;
///     fn handle(&mut self, Double(number): Double, _: &mut Context<Calculator>) -> u32 { 2 * number }
/// }
/// # use chinwag_actors::{environment::Environment, node};
/// # actix::System::new().block_on(async {
/// # let node = node::start(Environment::isolated("127.0.0.1:8080".parse()?));
/// node.offer(Offer::new("calculator", Calculator.start()).handles::<Double>("double")).await?;
/// let double = node.recipient::<Double>(node.addr(), "calculator", "double");
/// assert_eq!(double.send(Double(4)).await?, 8);
/// # Ok::<(), Box<dyn std::error::Error>>(()) }).unwrap();
/// ```
///
/// # Order
///
/// The messages that one thread sends to one actor enter its mailbox in the order in which they were sent. That holds at any size, across
/// types of messages, and for any mix of `send`, `do_send` and awaited `tell`. It also holds across the kinds of addresses: those from
/// `on`, `recipient()` and `address_of`, and `RemoteAddr`.
///
/// - If an actor has two names, or a name and an address from `address_of`, the order holds for each name or address separately.
/// - `send` queues its message when you call it, not when its future is polled. It leaves with the one-way messages before it, and
///   waits for no answer to these.
/// - The order holds when a link falls silent or is replaced. A message whose sender has given up does not arrive after a later one.
/// - A large message does not hold up messages for other actors.
///
/// `send` keeps its order only over a link, which is the WebSocket between two nodes. Simulated nodes have links if they are realistic, as
/// in `Simulation::test` and `Swarm::test`.
///
/// # One-way messages
///
/// A message that [`do_send`](Self::do_send) or [`tell`](Self::tell) has accepted has no deadline. A connection that breaks neither loses
/// nor repeats it. Each message keeps its own trace, request id and call depth, even in a batch.
///
/// - A node queues 64 MiB of one-way messages and typed rumors, and one destination may use half of that. A message to an actor of the same
///   node counts as 512 bytes plus its own size, without the memory that it points to.
/// - `do_send` fails with `Busy` if the queue is full. `tell` waits instead, and also while more than 1 MiB of messages wait for an actor
///   of another node.
/// - A slow actor delays no other one. Thousands of sessions that hang delay no other actor either, within the 64 MiB that their node has
///   for waiting messages.
/// - A message that cannot be delivered or read is logged and counted. That includes messages for a node that has died or has been silent
///   for 60 s. If that node stops before it has acknowledged a message, the sender counts the message as `unknown`.
/// - A node that drains delivers the messages that it has accepted, and runs those that wait for its own actors, within the drain's time
///   limit.
///
/// Nodes of the JavaScript reference get these messages one after the other, as calls with a deadline of 60 s.
pub struct RemoteRecipient<M: RemoteMessage>(pub(crate) Endpoint, PhantomData<fn(M) -> M>);

impl<M: RemoteMessage> Clone for RemoteRecipient<M> {
    fn clone(&self) -> RemoteRecipient<M> {
        RemoteRecipient::new(self.0.clone())
    }
}

impl<M: RemoteMessage> fmt::Debug for RemoteRecipient<M> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "RemoteRecipient({})", self.0.to)
    }
}

/// Two addresses are equal if they lead to the same method of the same actor.
impl<M: RemoteMessage> PartialEq for RemoteRecipient<M> {
    fn eq(&self, other: &RemoteRecipient<M>) -> bool {
        self.0.to == other.0.to
    }
}

impl<M: RemoteMessage> Eq for RemoteRecipient<M> {}

/// The order is the same on every node and in every run.
impl<M: RemoteMessage> Ord for RemoteRecipient<M> {
    fn cmp(&self, other: &RemoteRecipient<M>) -> Ordering {
        self.0.to.target.key.cmp(&other.0.to.target.key).then_with(|| self.0.to.method.cmp(&other.0.to.method))
    }
}

impl<M: RemoteMessage> PartialOrd for RemoteRecipient<M> {
    fn partial_cmp(&self, other: &RemoteRecipient<M>) -> Option<Ordering> {
        Some(self.cmp(other))
    }
}

impl<M: RemoteMessage> Hash for RemoteRecipient<M> {
    fn hash<H: Hasher>(&self, state: &mut H) {
        self.0.to.hash(state);
    }
}

impl<M: RemoteMessage> RemoteRecipient<M> {
    pub(super) fn new(endpoint: Endpoint) -> RemoteRecipient<M> {
        RemoteRecipient(endpoint, PhantomData)
    }

    /// The node that the actor is on.
    ///
    /// ```
    /// # use chinwag_actors::example::*;
    /// # run(async |node, shop| {
    /// let total = node.recipient::<Total>(node.addr(), "inventory", "total");
    /// assert!(total.node().is_same_node(node.addr()));
    /// # Ok(()) });
    /// ```
    pub fn node(&self) -> &NodeAddr {
        self.0.to.node()
    }

    /// Returns the same address, bound to this node, which then makes its calls. An address that arrived in a message is bound
    /// already.
    ///
    /// ```
    /// # use chinwag_actors::prelude as chinwag;
    /// # use actix::Message;
    /// # use serde::{Deserialize, Serialize};
    /// use chinwag::RemoteRecipient;
    /// # #[derive(Message, Serialize, Deserialize)]
    /// # #[rtype(result = "()")]
    /// # struct Done;
    /// # use chinwag_actors::{environment::Environment, node};
    /// # actix::System::new().block_on(async {
    /// # let node = node::start(Environment::isolated("127.0.0.1:8080".parse()?));
    /// let text = r#"{"node": {"ip": "127.0.0.1", "port": 8080}, "service": "client", "method": "done"}"#;
    /// let read: RemoteRecipient<Done> = serde_json::from_str(text)?;
    /// assert!(read.send(Done).await.is_err());
    /// let client = read.through(&node);
    /// # let _ = client;
    /// # Ok::<(), Box<dyn std::error::Error>>(()) }).unwrap();
    /// ```
    #[must_use]
    pub fn through(&self, node: impl AsRef<NodeHandle>) -> RemoteRecipient<M> {
        RemoteRecipient::new(self.0.through(node.as_ref().caller()))
    }

    /// Returns the same address, whose messages have this much time. Default: 5 s, or what the handle has that made the address.
    ///
    /// ```
    /// use std::time::Duration;
    /// # use chinwag_actors::example::*;
    /// # run(async |node, shop| {
    /// let total = node.recipient::<Total>(node.addr(), "inventory", "total");
    /// assert_eq!(total.with_deadline(Duration::from_millis(500)).send(Total).await?, 3);
    /// # Ok(()) });
    /// ```
    #[must_use]
    pub fn with_deadline(&self, deadline: Duration) -> RemoteRecipient<M> {
        RemoteRecipient::new(self.0.with_deadline(deadline))
    }

    /// Sends a message now, and returns the future of its result. The future does not borrow the address. Dropping it can take the
    /// message back.
    ///
    /// The messages that one thread sends to an actor, by this method, `do_send` or an awaited `tell`, enter its mailbox in the order in
    /// which they were sent. Without a link, as behind a proxy without WebSockets, only the latter two keep their order.
    ///
    /// # Errors
    /// [`CallError::performed`] says whether the message may have been performed:
    ///
    /// - It was not if the actor has stopped or is not offered ([`ErrorKind::NoOffer`]), and not after
    ///   [`ErrorKind::Unreachable`], [`ErrorKind::Busy`] and [`ErrorKind::BadArgument`].
    /// - It is unknown after [`ErrorKind::DeadlineExceeded`], [`ErrorKind::Interrupted`], [`ErrorKind::Crashed`],
    ///   [`ErrorKind::Stopping`] and [`ErrorKind::BadAnswer`].
    ///
    /// An error that the actor returns is part of the result.
    ///
    /// ```
    /// # use chinwag_actors::prelude as chinwag;
    /// use chinwag::{ErrorKind, Performed};
    /// # use chinwag_actors::example::*;
    /// # run(async |node, shop| {
    /// let total = node.recipient::<Total>(node.addr(), "inventory", "total");
    /// assert_eq!(total.send(Total).await?, 3);
    /// // nobody has performed this one, so it can be sent again
    /// let misspelled = node.recipient::<Total>(node.addr(), "inventry", "total").send(Total).await.unwrap_err();
    /// assert_eq!((misspelled.performed(), misspelled.kind), (Performed::No, ErrorKind::NoOffer));
    /// # Ok(()) });
    /// ```
    pub fn send(&self, message: M) -> impl Future<Output = Result<M::Result, CallError>> + Send + use<M> {
        self.0.call(&mut Payload::once(message))
    }
}

/// Lets a handler have `type Result = RemoteRecipient<…>`.
impl<A: Actor, M: Message<Result = RemoteRecipient<N>>, N: RemoteMessage> MessageResponse<A, M> for RemoteRecipient<N> {
    fn handle(self, _: &mut A::Context, caller: Option<OneshotSender<RemoteRecipient<N>>>) {
        if let Some(caller) = caller {
            // an error means that the caller no longer waits
            let _ = caller.send(self);
        }
    }
}

impl<M: RemoteMessage> Serialize for RemoteRecipient<M> {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        self.0.serialize(serializer)
    }
}

impl<'de, M: RemoteMessage> Deserialize<'de> for RemoteRecipient<M> {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<RemoteRecipient<M>, D::Error> {
        let endpoint = Endpoint::deserialize(deserializer)?;
        if endpoint.to.method.is_empty() {
            return Err(serde::de::Error::missing_field("method"));
        }
        Ok(RemoteRecipient::new(endpoint))
    }
}
