//! Messages that can reach an actor of another node, and the addresses of actors in this program that take them.

use std::{any::Any, fmt, pin::Pin, sync::Arc, time::Duration};

use actix::{Actor, Addr, Handler, Message, Recipient, WeakAddr, WeakRecipient, dev::ToEnvelope};
use futures_util::FutureExt as _;
use serde::{Serialize, de::DeserializeOwned};
use tokio::time::timeout;

use crate::{
    cluster::offered::AnyAddress,
    delivery::{Sent, enqueued},
    runtime::{mailbox_identity::mailbox_of, supervise::Supervised, work::Work},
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
    note = "the message and its result must both derive `Serialize` and `Deserialize`, and be `Send`",
    note = "if the result has an error without serde, offer the message by `handles_with_text_error`, and send `WithTextError<{Self}>`",
    note = "if the message holds a `Recipient` or an `Addr`, put a `RemoteRecipient` or a `RemoteAddr` in its place"
)]
pub trait RemoteMessage:
    Message<Result: Serialize + DeserializeOwned + Send + 'static> + Serialize + DeserializeOwned + Send + 'static
{
}

#[diagnostic::do_not_recommend]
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
#[diagnostic::on_unimplemented(
    message = "`{Self}` does not state the name by which it is sent",
    note = "implement `Named` for it, or give the name to `handles` and `actor`"
)]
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
#[diagnostic::on_unimplemented(
    message = "the actor behind `{Self}` does not handle `{M}`",
    note = "implement `Handler<{M}>` for the actor; the message and its result must be `Send`"
)]
pub trait Accepts<M: Message<Result: Send> + Send + 'static>: Instance {
    /// Puts a message into the mailbox, however full that is. Returns `None` if the actor has stopped.
    #[doc(hidden)]
    fn send_to_mailbox(&self, message: M) -> Option<Sent<M::Result>>;

    /// Does the same, and converts the result. A request of actix thus needs one box instead of two.
    #[doc(hidden)]
    fn send_converting<T: Send + 'static>(
        &self,
        message: M,
        convert: impl FnOnce(M::Result) -> T + Send + 'static,
    ) -> Option<Pin<Box<dyn Future<Output = Option<T>> + Send>>> {
        Some(Box::pin(self.send_to_mailbox(message)?.map(|result| result.map(convert))))
    }
}

/// The address of an actor of this program: an `Addr` or a `Recipient`, which keep their actor alive, or a weak form of these.
#[diagnostic::on_unimplemented(
    message = "`{Self}` is no address of an actor",
    note = "start the actor and pass its `Addr`, or let the node create it by `Offer::supervised`"
)]
pub trait Instance: Clone + Send + Sync + 'static {
    #[doc(hidden)]
    fn is_connected(&self) -> bool;

    /// Returns a number that all addresses of this actor have, and no other one while this address exists.
    #[doc(hidden)]
    fn identity(&self) -> Option<u64> {
        None
    }

    #[doc(hidden)]
    fn is_weak(&self) -> bool {
        false
    }

    /// Lets an actor that the node has created answer the messages that it has, and then stops it.
    #[doc(hidden)]
    fn finish(&self) -> Pin<Box<dyn Future<Output = ()> + Send>> {
        Box::pin(std::future::ready(()))
    }

    /// Returns how many messages such an actor has answered. The number wraps around.
    #[doc(hidden)]
    fn answered(&self) -> u32 {
        0
    }
}

impl<A: Actor> Instance for Addr<A> {
    fn is_connected(&self) -> bool {
        self.connected()
    }

    fn identity(&self) -> Option<u64> {
        mailbox_of(self)
    }
}

#[diagnostic::do_not_recommend]
impl<A, M> Accepts<M> for Addr<A>
where
    A: Actor + Handler<M>,
    A::Context: ToEnvelope<A, M>,
    M: Message<Result: Send> + Send + 'static,
{
    fn send_to_mailbox(&self, message: M) -> Option<Sent<M::Result>> {
        self.connected().then(|| Sent::of_request(self.send(message)))
    }

    fn send_converting<T: Send + 'static>(
        &self,
        message: M,
        convert: impl FnOnce(M::Result) -> T + Send + 'static,
    ) -> Option<Pin<Box<dyn Future<Output = Option<T>> + Send>>> {
        self.connected().then(|| enqueued(Box::pin(self.send(message).map(|result| result.ok().map(convert)))))
    }
}

impl<M: Message<Result: Send> + Send + 'static> Instance for Recipient<M> {
    fn is_connected(&self) -> bool {
        self.connected()
    }

    fn identity(&self) -> Option<u64> {
        mailbox_of(self)
    }
}

impl<M: Message<Result: Send> + Send + 'static> Accepts<M> for Recipient<M> {
    fn send_to_mailbox(&self, message: M) -> Option<Sent<M::Result>> {
        self.connected().then(|| Sent::of_request(self.send(message)))
    }

    fn send_converting<T: Send + 'static>(
        &self,
        message: M,
        convert: impl FnOnce(M::Result) -> T + Send + 'static,
    ) -> Option<Pin<Box<dyn Future<Output = Option<T>> + Send>>> {
        self.connected().then(|| enqueued(Box::pin(self.send(message).map(|result| result.ok().map(convert)))))
    }
}

impl<A: Actor> Instance for WeakAddr<A> {
    fn is_connected(&self) -> bool {
        self.upgrade().is_some_and(|address| address.connected())
    }

    fn identity(&self) -> Option<u64> {
        self.upgrade()?.identity()
    }

    fn is_weak(&self) -> bool {
        true
    }
}

#[diagnostic::do_not_recommend]
impl<A, M> Accepts<M> for WeakAddr<A>
where
    A: Actor + Handler<M>,
    A::Context: ToEnvelope<A, M>,
    M: Message<Result: Send> + Send + 'static,
{
    fn send_to_mailbox(&self, message: M) -> Option<Sent<M::Result>> {
        self.upgrade()?.send_to_mailbox(message)
    }

    fn send_converting<T: Send + 'static>(
        &self,
        message: M,
        convert: impl FnOnce(M::Result) -> T + Send + 'static,
    ) -> Option<Pin<Box<dyn Future<Output = Option<T>> + Send>>> {
        self.upgrade()?.send_converting(message, convert)
    }
}

impl<M: Message<Result: Send> + Send + 'static> Instance for WeakRecipient<M> {
    fn is_connected(&self) -> bool {
        self.upgrade().is_some_and(|address| address.connected())
    }

    fn identity(&self) -> Option<u64> {
        self.upgrade()?.identity()
    }

    fn is_weak(&self) -> bool {
        true
    }
}

impl<M: Message<Result: Send> + Send + 'static> Accepts<M> for WeakRecipient<M> {
    fn send_to_mailbox(&self, message: M) -> Option<Sent<M::Result>> {
        self.upgrade()?.send_to_mailbox(message)
    }

    fn send_converting<T: Send + 'static>(
        &self,
        message: M,
        convert: impl FnOnce(M::Result) -> T + Send + 'static,
    ) -> Option<Pin<Box<dyn Future<Output = Option<T>> + Send>>> {
        self.upgrade()?.send_converting(message, convert)
    }
}

/// The address of an actor that the node has created, and replaces when it panics.
pub struct Created<A: Actor> {
    pub(super) actor: Supervised<A>,
    /// The messages whose answers somebody awaits.
    pub(super) work: Arc<Work>,
    /// How long its end waits for these, if not for ever.
    pub(super) answering_time: Option<Duration>,
}

impl<A: Actor> Clone for Created<A> {
    fn clone(&self) -> Created<A> {
        Created { actor: self.actor.clone(), work: self.work.clone(), answering_time: self.answering_time }
    }
}

impl<A: Actor> fmt::Debug for Created<A> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.actor.fmt(f)
    }
}

impl<A: Actor> Instance for Created<A> {
    fn is_connected(&self) -> bool {
        !self.actor.has_ended()
    }

    fn identity(&self) -> Option<u64> {
        self.actor.identity()
    }

    fn finish(&self) -> Pin<Box<dyn Future<Output = ()> + Send>> {
        let Created { actor, work, answering_time } = self.clone();
        Box::pin(async move {
            match answering_time {
                Some(time) => drop(timeout(time, work.until_idle()).await),
                None => work.until_idle().await,
            }
            actor.dismiss().await;
        })
    }

    fn answered(&self) -> u32 {
        self.work.finished()
    }
}

#[diagnostic::do_not_recommend]
impl<A, M> Accepts<M> for Created<A>
where
    A: Actor<Context = actix::Context<A>> + Handler<M>,
    M: Message<Result: Send> + Send + 'static,
{
    fn send_to_mailbox(&self, message: M) -> Option<Sent<M::Result>> {
        let work = self.work.begin();
        Some(Sent::supervised(self.actor.send(message).ok()?, work))
    }
}

/// An address whose type only its methods know.
pub(crate) struct Erased<I>(pub I);

impl<I: Instance> Erased<I> {
    pub(crate) fn address_in(erased: &dyn Any) -> Option<&I> {
        erased.downcast_ref::<Erased<I>>().map(|erased| &erased.0)
    }
}

impl<I: Instance> AnyAddress for Erased<I> {
    fn is_connected(&self) -> bool {
        self.0.is_connected()
    }

    fn is_weak(&self) -> bool {
        self.0.is_weak()
    }

    fn finish(&self) -> Pin<Box<dyn Future<Output = ()> + Send>> {
        self.0.finish()
    }

    fn answered(&self) -> u32 {
        self.0.answered()
    }
}
