//! [`RemoteRecipient`]: the address of an actor on any node.
//!
//! ```text
//! the actor is offered by    send(message)
//! this node                  -> the actor's mailbox; nothing is serialized
//! another node               -> packed once -> a link -> the pipeline there -> the actor's mailbox
//! ```

use std::{
    fmt,
    sync::{
        Arc, OnceLock,
        atomic::{AtomicBool, Ordering},
    },
    time::Duration,
};

use actix::{Message, prelude::RecipientRequest};
use chinwag_protocol::{
    call::{Call, CallError, ErrorKind, Performed, Remote},
    identity::{Gid, NodeAddr},
    packed::{Packed, read_result},
    value::{Text, Value},
};
use serde::{Deserialize, Deserializer, Serialize, Serializer, de::Error as _};
use tokio::{runtime::Handle, time::Instant};

use super::receiver::{LocalAddress, RemoteMessage, Scoped, Sent};
use crate::{
    cluster::offered::Offered,
    handle::NodeHandle,
    outbound::typed,
    runtime::{
        errors::{crashed, deadline_exceeded},
        supervise::Delivery,
        time_limit::{TimeLimit, wait},
    },
    service::Scope,
    wiring::{
        caller::Caller,
        doors::Doors,
        outboxes::Target,
        reading::{reader, reading_as},
    },
};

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
pub struct RemoteRecipient<M: RemoteMessage> {
    /// Makes the calls. `None` if the address was read outside of a message, so that no node is known.
    caller: Option<Caller>,
    pub(super) to: Arc<Destination>,
    /// The actor, if this node offers it.
    local: OnceLock<Arc<Local<M>>>,
}

/// Where an address leads.
#[derive(Debug)]
pub(super) struct Destination {
    pub(super) target: Arc<Target>,
    pub(super) method: Text,
    /// Whether the node of the actor has said that the actor is gone, or is gone itself.
    pub(super) gone: AtomicBool,
}

impl fmt::Display for Destination {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}.{} of {}", self.service(), self.method, self.node())
    }
}

/// An actor of this node.
pub(super) struct Local<M: RemoteMessage> {
    pub(super) offered: Arc<Offered>,
    pub(super) address: Arc<LocalAddress<M>>,
}

impl<M: RemoteMessage> Clone for RemoteRecipient<M> {
    fn clone(&self) -> RemoteRecipient<M> {
        RemoteRecipient { caller: self.caller.clone(), to: self.to.clone(), local: self.local.clone() }
    }
}

impl<M: RemoteMessage> fmt::Debug for RemoteRecipient<M> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "RemoteRecipient({})", self.to)
    }
}

/// Two addresses are equal if they lead to the same method of the same actor.
impl<M: RemoteMessage> PartialEq for RemoteRecipient<M> {
    fn eq(&self, other: &RemoteRecipient<M>) -> bool {
        let name = |of: &RemoteRecipient<M>| (of.to.service().clone(), of.to.method.clone());
        self.to.node().is_same_node(other.to.node()) && name(self) == name(other)
    }
}

impl<M: RemoteMessage> Eq for RemoteRecipient<M> {}

impl<M: RemoteMessage> RemoteRecipient<M> {
    pub(crate) fn new(caller: Caller, node: NodeAddr, service: Text, method: Text) -> RemoteRecipient<M> {
        RemoteRecipient { caller: Some(caller), to: Destination::new(&node, service, method), local: OnceLock::new() }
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
        self.to.node()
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
        // whether the actor is gone is for each node to find out
        let (to, caller) = (&self.to, node.as_ref().caller().clone());
        RemoteRecipient::new(caller, to.node().clone(), to.service().clone(), to.method.clone())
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
        let caller = self.caller.as_ref().map(|caller| caller.with_deadline(deadline));
        RemoteRecipient { caller, to: self.to.clone(), local: self.local.clone() }
    }

    pub(super) fn caller(&self) -> Result<&Caller, CallError> {
        let read_outside = || {
            let message = format!("{} was read outside of a message; `through` says which node calls it", self.to);
            CallError::new(ErrorKind::Unsupported, message)
        };
        self.caller.as_ref().ok_or_else(read_outside)
    }

    /// Returns the actor if the node of the caller offers it.
    pub(super) fn local(&self, caller: &Caller) -> Option<&Local<M>> {
        if !self.to.target.is_of(&caller.doors().me) {
            return None;
        }
        // an actor that does not answer is noticed by a timer, and only a thread with a runtime has timers
        Handle::try_current().ok()?;
        if let Some(local) = self.local.get() {
            return Some(local);
        }
        let offered = caller.doors().offers.find(self.to.service())?;
        let method = offered.methods.iter().find(|method| method.name == self.to.method)?;
        // an actor that is offered with another type of message gets it as a value
        let address = method.local.clone().downcast::<LocalAddress<M>>().ok()?;
        Some(self.local.get_or_init(|| Arc::new(Local { offered, address })))
    }

    /// Returns the same address, which has yet to find the actor.
    pub(super) fn anew(&self) -> RemoteRecipient<M> {
        RemoteRecipient { caller: self.caller.clone(), to: self.to.clone(), local: OnceLock::new() }
    }

    /// Sends a message now, and returns the future of its result. The future does not borrow the address. Dropping it can take the
    /// message back.
    ///
    /// The messages that one thread sends to an actor, by this method, `do_send` or an awaited `tell`, enter its mailbox in the order in
    /// which they were sent. Without a link, as to a node of an earlier release, only the latter two keep their order.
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
        self.finish(self.begin(message, |_| ()))
    }

    /// Sends a message that another member could take. A message that leaves this node is kept in `serialized`, which is sent if there is
    /// no `message`. Returns `None` if there is neither.
    pub(super) fn send_or_again(
        &self,
        message: Option<M>,
        serialized: &mut Option<Packed>,
    ) -> Option<impl Future<Output = Result<M::Result, CallError>> + Send + use<M>> {
        let begun = match message {
            Some(message) => self.begin(message, |packed| *serialized = Some(packed.clone())),
            None => self.begin_packed(serialized.clone()?),
        };
        Some(self.finish(begun))
    }

    /// Sends a message that is packed already, through the pipeline even if the actor is one of this node.
    pub(super) fn send_packed(
        &self,
        message: Packed,
    ) -> impl Future<Output = Result<M::Result, CallError>> + Send + use<M> {
        self.finish(self.begin_packed(message))
    }

    /// Waits for the result of a message.
    fn finish(
        &self,
        begun: Result<Begun<M>, CallError>,
    ) -> impl Future<Output = Result<M::Result, CallError>> + Send + use<M> {
        let to = self.to.clone();
        async move {
            match begun? {
                Begun::Here(request, limit, stopwatch) => {
                    to.wait(limit, stopwatch, request).await?.map_err(|_| crashed(&to))
                }
                Begun::Sent(reply, caller) => {
                    let reply = reply.await;
                    reading_as(caller, || read_result(reply)).map_err(|error| to.explain(error))
                }
                Begun::Waiting(result) => result.await,
            }
        }
    }

    fn begin_packed(&self, message: Packed) -> Result<Begun<M>, CallError> {
        let (caller, to) = (self.caller()?, &self.to);
        caller.refuse_new_work()?;
        let (service, method, context) = (to.service().clone(), to.method.clone(), caller.context()?);
        let call = Call { gid: Gid::local(), service, method, arguments: Vec::new(), context };
        Ok(Begun::Sent(typed::send(caller.doors(), &to.target, call, message), caller.on_its_own()))
    }

    /// Sends a message, and shows it to `packed` if it leaves this node.
    fn begin(&self, message: M, packed: impl FnOnce(&Packed)) -> Result<Begun<M>, CallError> {
        let caller = self.caller()?;
        let Some(local) = self.local(caller) else {
            return self.begin_packed(self.to.write(&message).map(Packed::from_vec).inspect(packed)?);
        };
        if local.offered.is_withdrawn() {
            return self.anew().begin(message, packed);
        }
        caller.refuse_new_work()?;
        let stopwatch = Stopwatch::start(caller.doors());
        Ok(match &*local.address {
            LocalAddress::Plain(receiver) => match receiver.send(message) {
                Sent::Fixed(request) => Begun::Here(request, caller.time_limit(), stopwatch),
                sent => Begun::Waiting(self.result(sent, caller.time_limit(), stopwatch)),
            },
            LocalAddress::Scoped(receiver, gid) => {
                let origin = caller.nested_origin()?;
                let (limit, node) = (TimeLimit::At(origin.deadline()), NodeHandle::new(caller.doors().clone()));
                let scope = Scope::new(node.on_behalf_of(origin), gid.clone());
                Begun::Waiting(self.result(receiver.send(Scoped { scope, message }), limit, stopwatch))
            }
        })
    }

    /// Waits for the result of a message in the mailbox of an actor of this node.
    fn result<S>(&self, sent: Sent<S>, limit: TimeLimit, stopwatch: Option<Stopwatch>) -> Delivery<M::Result>
    where
        S: Message<Result = M::Result> + Send + 'static,
    {
        let to = self.to.clone();
        Box::pin(async move { to.wait(limit, stopwatch, sent.result(&*to)).await? })
    }
}

/// A message on its way. All but the most frequent kinds are in boxes, because the future of a message would otherwise have the size of
/// the largest, and be copied with it.
enum Begun<M: RemoteMessage> {
    /// It is in the mailbox of an actor of this node.
    Here(RecipientRequest<M>, TimeLimit, Option<Stopwatch>),
    /// It has been packed, and the caller reads its result.
    Sent(typed::Answering, Caller),
    /// It is for an actor that may be replaced or gets more than the message.
    Waiting(Delivery<M::Result>),
}

/// Times a message that does not pass the pipeline, in case its handler blocks the node's thread.
pub(super) struct Stopwatch(Arc<Doors>, Instant);

impl Stopwatch {
    /// Returns `None` on other threads, which cannot tell whether that of the node is idle.
    pub(super) fn start(doors: &Arc<Doors>) -> Option<Stopwatch> {
        doors.is_own_thread().then(|| Stopwatch(doors.clone(), Instant::now()))
    }

    pub(super) fn stop(self, handler: &Destination) {
        self.0.reports.ran_without_pause(handler, self.1.elapsed());
    }
}

impl Destination {
    fn new(node: &NodeAddr, service: Text, method: Text) -> Arc<Destination> {
        // the other keys of a node's configuration are of no use to a call
        Arc::new(Destination {
            target: Arc::new(Target::new(node.bare(), service)),
            method,
            gone: AtomicBool::new(false),
        })
    }

    pub(super) fn node(&self) -> &NodeAddr {
        &self.target.node
    }

    pub(super) fn service(&self) -> &Text {
        &self.target.key.actor
    }

    pub(super) fn write<M: Serialize>(&self, message: &M) -> Result<Vec<u8>, CallError> {
        Packed::write(message)
            .map_err(|why| CallError::argument(&format!("{}.{}", self.service(), self.method), 1, "message", why))
    }

    /// Waits for the answer of an actor of this node.
    async fn wait<T>(
        &self,
        limit: TimeLimit,
        stopwatch: Option<Stopwatch>,
        answer: impl Future<Output = T>,
    ) -> Result<T, CallError> {
        let waited = wait(Some(limit), answer).await;
        if let Some(stopwatch) = stopwatch.filter(|_| waited.without_pause) {
            stopwatch.stop(self);
        }
        waited.result.ok_or_else(|| deadline_exceeded(self))
    }

    /// Returns the error of a call as the caller of the actor sees it.
    pub(super) fn explain(&self, error: CallError) -> CallError {
        match error.kind {
            ErrorKind::UnknownService if error.performed() == Performed::No => {
                self.gone.store(true, Ordering::Relaxed);
                CallError::new(ErrorKind::NoOffer, format!("{self} is not offered there"))
            }
            _ => error,
        }
    }
}

impl<M: RemoteMessage> Serialize for RemoteRecipient<M> {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        Remote::new(self.to.service().clone(), self.to.method.clone())
            .on(self.to.node().clone())
            .to_value()
            .serialize(serializer)
    }
}

impl<'de, M: RemoteMessage> Deserialize<'de> for RemoteRecipient<M> {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<RemoteRecipient<M>, D::Error> {
        let remote =
            Remote::from_value(&<Value as Deserialize>::deserialize(deserializer)?).map_err(D::Error::custom)?;
        let Some(node) = remote.node else { return Err(D::Error::custom("the address of an actor has no node")) };
        let caller = reader();
        Ok(RemoteRecipient {
            caller,
            to: Destination::new(&node, remote.service, remote.method),
            local: OnceLock::new(),
        })
    }
}
