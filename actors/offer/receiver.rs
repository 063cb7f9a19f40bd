//! Messages that can reach an actor of another node, and the addresses of actors in this program that take them.

use std::{fmt, sync::Arc};

use actix::{Actor, Addr, Handler, Message, Recipient, dev::ToEnvelope, prelude::RecipientRequest};
use chinwag_protocol::{
    call::{CallError, ErrorKind},
    identity::Gid,
    value::{ConversionError, Text},
};
use serde::{Serialize, de::DeserializeOwned};
use tokio::sync::oneshot;

use crate::{
    runtime::{
        errors::crashed,
        home::Home,
        supervise::{Supervised, not_running},
    },
    service::Scope,
};

/// A message that can reach an actor of another node: its type and the type of its result derive `Serialize` and
/// `Deserialize`. No type needs to implement this trait itself.
///
/// The result can be a `Result` whose error is a type of the application.
///
/// ```
/// # use chinwag_actors::prelude as chinwag;
/// use actix::Message;
/// use chinwag::RemoteMessage;
/// use serde::{Deserialize, Serialize};
///
/// #[derive(Message, Serialize, Deserialize)]
/// #[rtype(result = "Result<u32, OutOfStock>")]
/// struct Reserve { item: String, count: u32 }
///
/// #[derive(Serialize, Deserialize)]
/// struct OutOfStock { left: u32 }
///
/// fn takes<M: RemoteMessage>() {}
/// takes::<Reserve>();
/// ```
#[diagnostic::on_unimplemented(
    message = "`{Self}` cannot reach an actor of another node",
    note = "the message and its result must both derive `Serialize` and `Deserialize`, and be `Send`"
)]
pub trait RemoteMessage:
    Message<Result: Serialize + DeserializeOwned + Send + 'static> + Serialize + DeserializeOwned + Send + 'static
{
}

impl<M> RemoteMessage for M
where
    M: Message + Serialize + DeserializeOwned + Send + 'static,
    M::Result: Serialize + DeserializeOwned + Send + 'static,
{
}

/// A message that states its name once, so that its senders and its actor cannot disagree on it.
///
/// ```
/// # use chinwag_actors::prelude as chinwag;
/// use actix::{Actor, Context, Handler, Message};
/// use chinwag::{Named, Offer};
/// use serde::{Deserialize, Serialize};
///
/// #[derive(Message, Serialize, Deserialize)]
/// #[rtype(result = "u32")]
/// struct Count;
/// impl Named for Count { const NAME: &str = "count"; }
///
/// struct Inventory;
/// impl Actor for Inventory { type Context = Context<Inventory>; }
/// impl Handler<Count> for Inventory {
///     type Result = u32;
///     fn handle(&mut self, _: Count, _: &mut Context<Inventory>) -> u32 { 3 }
/// }
/// # use chinwag_actors::{environment::Environment, node};
/// # actix::System::new().block_on(async {
/// # let node = node::start(Environment::isolated("127.0.0.1:8080".parse()?));
/// node.offer(Offer::new("inventory", Inventory.start()).takes::<Count>()).await?;
/// assert_eq!(node.group("all").actor_for::<Count>("inventory").any().send(Count).await?, 3);
/// # Ok::<(), Box<dyn std::error::Error>>(()) }).unwrap();
/// ```
pub trait Named: RemoteMessage {
    /// The method by which the message is sent, also from other languages.
    const NAME: &'static str;
}

/// A message with the context that it was sent in. Calls that the handler makes through the scope inherit the deadline and the
/// depth of the call that brought the message.
///
/// ```
/// # use chinwag_actors::prelude as chinwag;
/// use actix::{Actor, Context, Handler, Message, ResponseFuture};
/// use chinwag::{CallError, Offer, Scoped};
/// use serde::{Deserialize, Serialize};
///
/// #[derive(Message, Serialize, Deserialize)]
/// #[rtype(result = "Result<u64, CallError>")]
/// struct Served;
///
/// struct Census;
/// impl Actor for Census { type Context = Context<Census>; }
/// impl Handler<Scoped<Served>> for Census {
///     type Result = ResponseFuture<Result<u64, CallError>>;
///     fn handle(&mut self, served: Scoped<Served>, _: &mut Context<Census>) -> Self::Result {
///         Box::pin(async move { served.scope.node().status().counts().await })
///     }
/// }
/// # use chinwag_actors::{environment::Environment, node};
/// # actix::System::new().block_on(async {
/// # let node = node::start(Environment::isolated("127.0.0.1:8080".parse()?));
/// node.offer(Offer::new("census", Census.start()).handles_scoped::<Served>("served")).await?;
/// # assert_eq!(node.call("local".parse()?, "census", "served", ()).await?.into_value(), 2.into());
/// # Ok::<(), Box<dyn std::error::Error>>(()) }).unwrap();
/// ```
#[derive(Clone, Debug)]
pub struct Scoped<M> {
    /// The node, the group, and the call that brought the message.
    pub scope: Scope,
    /// The message.
    pub message: M,
}

impl<M: Message> Message for Scoped<M> {
    type Result = M::Result;
}

/// An address that takes messages of the type `M`. [`Offer::new`](crate::offer::Offer::new) accepts these types.
///
/// ```
/// # use chinwag_actors::prelude as chinwag;
/// use actix::Actor as _;
/// use chinwag::{AnyOffer, Offer, actors::offer::Accepts};
/// # use chinwag_actors::example::*;
/// # run(async |node, shop| {
/// fn stock(address: impl Accepts<Total>) -> AnyOffer {
///     Offer::new("stock", address).handles::<Total>("total").into()
/// }
/// let inventory = Inventory(5).start();
/// node.offer(stock(inventory.clone())).await?;
/// node.withdraw("stock").await?;
/// node.offer(stock(inventory.recipient())).await?;
/// # Ok(()) });
/// ```
pub trait Accepts<M: Message<Result: Send> + Send + 'static>: Instance {
    #[doc(hidden)]
    fn receiver(&self) -> Receiver<M>;
}

/// The address of an actor of this program.
pub trait Instance: Clone + Send + Sync + 'static {
    #[doc(hidden)]
    fn is_connected(&self) -> bool;
}

impl<A: Actor> Instance for Addr<A> {
    fn is_connected(&self) -> bool {
        self.connected()
    }
}

impl<A, M> Accepts<M> for Addr<A>
where
    A: Actor + Handler<M>,
    A::Context: ToEnvelope<A, M>,
    M: Message<Result: Send> + Send + 'static,
{
    fn receiver(&self) -> Receiver<M> {
        Receiver::new(Kind::Fixed(self.clone().recipient()))
    }
}

impl<M: Message<Result: Send> + Send + 'static> Instance for Recipient<M> {
    fn is_connected(&self) -> bool {
        self.connected()
    }
}

impl<M: Message<Result: Send> + Send + 'static> Accepts<M> for Recipient<M> {
    fn receiver(&self) -> Receiver<M> {
        Receiver::new(Kind::Fixed(self.clone()))
    }
}

/// The address of an actor that the node has created, and replaces when it panics.
pub struct Created<A: Actor>(pub(crate) Supervised<A>);

impl<A: Actor> Clone for Created<A> {
    fn clone(&self) -> Created<A> {
        Created(self.0.clone())
    }
}

impl<A: Actor> fmt::Debug for Created<A> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.fmt(f)
    }
}

impl<A: Actor> Instance for Created<A> {
    fn is_connected(&self) -> bool {
        !self.0.has_ended()
    }
}

impl<A, M> Accepts<M> for Created<A>
where
    A: Actor<Context = actix::Context<A>> + Handler<M>,
    M: Message<Result: Send> + Send + 'static,
{
    fn receiver(&self) -> Receiver<M> {
        let actor = self.0.clone();
        Receiver::new(Kind::Replaced(Box::new(move |message| {
            actor.send(message).map_or(Sent::Unstarted, Sent::Replaced)
        })))
    }
}

/// Delivers messages of one type to an actor of this program.
pub struct Receiver<M: Message<Result: Send> + Send + 'static>(Arc<(Kind<M>, Home)>);

impl<M: Message<Result: Send> + Send + 'static> Clone for Receiver<M> {
    fn clone(&self) -> Receiver<M> {
        Receiver(self.0.clone())
    }
}

enum Kind<M: Message<Result: Send> + Send + 'static> {
    /// The address of the actor, as the application gave it.
    Fixed(Recipient<M>),
    /// An actor that is replaced when it panics, and then has another address.
    Replaced(Box<dyn Fn(M) -> Sent<M> + Send + Sync>),
}

impl<M: Message<Result: Send> + Send + 'static> fmt::Debug for Receiver<M> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Receiver")
    }
}

impl<M: Message<Result: Send> + Send + 'static> Receiver<M> {
    fn new(kind: Kind<M>) -> Receiver<M> {
        Receiver(Arc::new((kind, Home::default())))
    }

    pub(super) fn home(&self) -> &Home {
        &self.0.1
    }

    /// Returns false if the actor has stopped, and is not replaced by the node.
    pub(super) fn is_connected(&self) -> bool {
        !matches!(&self.0.0, Kind::Fixed(recipient) if !recipient.connected())
    }

    pub(crate) fn send(&self, message: M) -> Sent<M> {
        match &self.0.0 {
            // a new clone has a place of its own in a full mailbox
            Kind::Fixed(recipient) if recipient.connected() => Sent::Fixed(recipient.clone().send(message)),
            _ => self.send_from_one_place(message),
        }
    }

    /// Does the same without the three allocations of a clone. If the mailbox is full, the request keeps the message until it is polled.
    /// The caller has to do that before it sends the next one.
    pub(super) fn send_from_one_place(&self, message: M) -> Sent<M> {
        match &self.0.0 {
            Kind::Fixed(recipient) if recipient.connected() => Sent::Fixed(recipient.send(message)),
            Kind::Fixed(_) => Sent::Stopped,
            Kind::Replaced(send) => send(message),
        }
    }
}

/// The name of a method for errors, `inventory.reserve`.
#[derive(Clone)]
pub(super) struct Name {
    pub service: Text,
    pub method: Text,
}

impl Name {
    pub(super) fn malformed(&self, why: ConversionError) -> CallError {
        CallError::argument(&self.to_string(), 1, "message", why)
    }
}

impl fmt::Display for Name {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}.{}", self.service, self.method)
    }
}

/// A message in the mailbox of an actor.
pub(crate) enum Sent<M: Message<Result: Send> + Send + 'static> {
    Fixed(RecipientRequest<M>),
    Replaced(oneshot::Receiver<M::Result>),
    Stopped,
    Unstarted,
}

impl<M: Message<Result: Send> + Send + 'static> Sent<M> {
    /// Waits for the result. `what` names the method in errors.
    pub(crate) async fn result(self, what: &(dyn fmt::Display + Sync)) -> Result<M::Result, CallError> {
        match self {
            Sent::Fixed(request) => request.await.map_err(|_| crashed(what)),
            Sent::Replaced(result) => result.await.map_err(|_| crashed(what)),
            Sent::Stopped => Err(has_stopped(what)),
            Sent::Unstarted => Err(not_running()),
        }
    }
}

/// The error for a message to an actor that has stopped. The message was not performed.
pub(crate) fn has_stopped(what: &dyn fmt::Display) -> CallError {
    CallError::new(ErrorKind::NoOffer, format!("{what} has stopped"))
}

/// The address of an offered actor for messages of its own program, which are not serialized.
pub(crate) enum LocalAddress<M: RemoteMessage> {
    /// The handler takes the message alone.
    Plain(Receiver<M>),
    /// The handler takes the message with a scope, in this group.
    Scoped(Receiver<Scoped<M>>, Gid),
}
