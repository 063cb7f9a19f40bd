//! [`RemoteAddr`]: one address for all messages that an actor takes.

use std::{
    cmp::Ordering,
    fmt,
    hash::{Hash, Hasher},
    marker::PhantomData,
    time::Duration,
};

use actix::{
    Actor, ActorFutureExt as _, Addr, AsyncContext, Message, Recipient, WeakAddr,
    dev::{MessageResponse, OneshotSender},
    fut::wrap_future,
};
use chinwag_protocol::{
    call::CallError,
    identity::{Gid, NodeAddr},
    keys::KeyName,
    monitor::Down,
    value::Text,
};
use serde::{Deserialize, Deserializer, Serialize, Serializer};

use super::{
    address::RemoteRecipient,
    definition::{AnyOffer, Offer},
    endpoint::Endpoint,
    receiver::{Created, Instance, RemoteMessage},
    unnamed::{Naming, UnnamedActor},
};
use crate::handle::{Group, NodeHandle};

/// Lists the messages that an actor takes from other nodes, for its [`RemoteAddr`], its [`GroupAddr`](super::GroupAddr) and [`Offer::takes_all`].
///
/// ```text
/// takes!(Store: Get, Put);                                  each message is `Named`
/// takes!(Store: Get = "get", Put = "put");                  or gets its name here
/// takes!(Store: Get, Put; text errors: Load = "load");      the error of `Load` travels as a `TextError`
/// takes!(Store: text errors: Load = "load");                the actor has no other message
/// ```
#[macro_export]
macro_rules! takes {
    (@name $message:ty) => { <$message as $crate::offer::Named>::NAME };
    (@name $message:ty = $name:literal) => { $name };
    ($actor:ty: text errors: $($rest:tt)+) => { $crate::takes!($actor: ; text errors: $($rest)+); };
    (
        $actor:ty: $($message:ty $(= $name:literal)?),* $(,)?
        $(; text errors: $($fallible:ty = $fallible_name:literal),+ $(,)?)?
    ) => {
        $(impl $crate::offer::Takes<$message> for $actor {
            const METHOD: &'static str = $crate::takes!(@name $message $(= $name)?);
            type Sent = $message;
        })*

        $($(impl $crate::offer::Takes<$fallible> for $actor {
            const METHOD: &'static str = $fallible_name;
            type Sent = $crate::offer::WithTextError<$fallible>;
        })+)?

        impl<ItsAddress> $crate::offer::RemoteActor<ItsAddress> for $actor
        where
            ItsAddress: $crate::offer::Instance $(+ $crate::offer::Accepts<$message>)* $($(+ $crate::offer::Accepts<$fallible>)+)?,
        {
            fn add_messages(offer: $crate::offer::Offer<ItsAddress>) -> $crate::offer::Offer<ItsAddress> {
                offer
                    $(.handles::<$message>(<$actor as $crate::offer::Takes<$message>>::METHOD))*
                    $($(.handles_with_text_error::<$fallible>($fallible_name))+)?
            }
        }
    };
}

/// An actor that takes messages of the type `M` from other nodes. [`takes!`](crate::takes) implements this.
#[diagnostic::on_unimplemented(
    message = "`{Self}` does not take `{M}` from other nodes",
    note = "list the message in `chinwag::takes!({Self}: ...)`"
)]
pub trait Takes<M> {
    /// The method by which the message is sent.
    const METHOD: &'static str;
    /// The message as it travels.
    type Sent: RemoteMessage + From<M>;
}

/// A message that actors of the type `A` [take](Takes).
///
/// If an actor takes only one message, the compiler would infer that one from a bound on the actor, and report any other as a mismatch of
/// types. With a bound on the message, it says that [`takes!`](crate::takes) lacks it.
pub trait TakenBy<A>: Sized {
    /// As [`Takes::METHOD`].
    const METHOD: &'static str;
    /// As [`Takes::Sent`].
    type Sent: RemoteMessage + From<Self>;
}

impl<A: Takes<M>, M> TakenBy<A> for M {
    const METHOD: &'static str = A::METHOD;
    type Sent = A::Sent;
}

/// An actor with a list of the messages that it takes, behind an address of the type `I`. [`takes!`](crate::takes) implements this.
#[diagnostic::on_unimplemented(
    message = "`{Self}` has no list of the messages that it takes from other nodes",
    note = "list them by `chinwag::takes!({Self}: ...)`"
)]
pub trait RemoteActor<I> {
    /// Adds each message to an offer.
    fn add_messages(offer: Offer<I>) -> Offer<I>;
}

/// An address that knows the type of its actor, which a `Recipient` does not.
pub trait ActorAddress: Instance {
    /// That type.
    type Actor;
}

impl<A: Actor> ActorAddress for Addr<A> {
    type Actor = A;
}

impl<A: Actor> ActorAddress for WeakAddr<A> {
    type Actor = A;
}

impl<A: Actor> ActorAddress for Created<A> {
    type Actor = A;
}

impl<I: ActorAddress> Offer<I> {
    /// Adds all messages that [`takes!`](crate::takes) lists for the actor.
    pub fn takes_all(self) -> Offer<I>
    where
        I::Actor: RemoteActor<I>,
    {
        I::Actor::add_messages(self)
    }
}

/// The address of an actor of the type `A` on any node: what an `Addr<A>` is within one program.
///
/// It sends each message that [`takes!`](crate::takes) lists, all in one order, and the compiler refuses others. It can be part of a
/// message, and the key of a set or a map. As a value, it is `{node, service}`.
///
/// ```
/// # use chinwag_actors::prelude as chinwag;
/// use actix::{Actor, Context, Handler, Message};
/// use chinwag::Offer;
/// use serde::{Deserialize, Serialize};
///
/// #[derive(Message, Serialize, Deserialize)]
/// #[rtype(result = "()")]
/// struct Add(u32);
///
/// #[derive(Message, Serialize, Deserialize)]
/// #[rtype(result = "u32")]
/// struct Read;
///
/// struct Sum(u32);
/// chinwag::takes!(Sum: Add = "add", Read = "read");
/// # impl Actor for Sum { type Context = Context<Sum>; }
/// # impl Handler<Add> for Sum {
/// #     type Result = ();
/// #     fn handle(&mut self, Add(number): Add, _: &mut Context<Sum>) { self.0 += number }
/// # }
/// # impl Handler<Read> for Sum {
/// #     type Result = u32;
/// #     fn handle(&mut self, _: Read, _: &mut Context<Sum>) -> u32 { self.0 }
/// # }
/// # chinwag_actors::example::run(async |node, shop| {
///
/// node.offer(Offer::new("sum", Sum(0).start()).takes_all()).await?;
/// let named = shop.remote_addr::<Sum>(node.addr(), "sum");
/// let unnamed = node.remote_addr_of(Sum(0).start()).await?;
/// for sum in [named, unnamed] {
///     sum.do_send(Add(2))?;
///     assert_eq!(sum.send(Read).await?, 2);
/// }
/// # Ok(()) });
/// ```
pub struct RemoteAddr<A>(pub(crate) Endpoint, PhantomData<fn() -> A>);

impl<A> RemoteAddr<A> {
    /// Returns the address for one type of message.
    pub fn remote_recipient<M>(&self) -> RemoteRecipient<A::Sent>
    where
        A: Takes<M>,
    {
        self.recipient_of::<M>()
    }

    /// Returns an actix recipient for one type of message, as [`RemoteRecipient::recipient`] does.
    pub fn recipient<M: RemoteMessage>(&self) -> Recipient<M>
    where
        A: Takes<M, Sent = M>,
    {
        self.remote_recipient::<M>().recipient()
    }

    fn recipient_of<M: TakenBy<A>>(&self) -> RemoteRecipient<M::Sent> {
        RemoteRecipient::new(self.0.with_method(M::METHOD))
    }

    /// Sends a message now, and returns the future of its result.
    ///
    /// # Errors
    /// As [`RemoteRecipient::send`].
    pub fn send<M>(
        &self,
        message: M,
    ) -> impl Future<Output = Result<<M::Sent as Message>::Result, CallError>> + Send + use<A, M>
    where
        M: TakenBy<A>,
    {
        self.recipient_of::<M>().send(message.into())
    }

    /// Sends a message and waits for nothing.
    ///
    /// # Errors
    /// As [`RemoteRecipient::do_send`].
    pub fn do_send<M>(&self, message: M) -> Result<(), CallError>
    where
        M: TakenBy<A>,
    {
        self.recipient_of::<M>().do_send(message.into())
    }

    /// Sends a message, and waits while the actor is too far behind.
    ///
    /// # Errors
    /// As [`RemoteRecipient::tell`].
    pub fn tell<M>(&self, message: M) -> impl Future<Output = Result<(), CallError>> + Send + use<A, M>
    where
        M: TakenBy<A>,
    {
        self.recipient_of::<M>().tell(message.into())
    }

    /// Returns the node that the actor is on. For a [key](Self::key), which can move, it is the node that made the address.
    pub fn node(&self) -> &NodeAddr {
        self.0.to.node()
    }

    /// Returns whether the actor counts as connected, as [`RemoteRecipient::connected`] does.
    pub fn connected(&self) -> bool {
        self.0.is_connected()
    }

    /// Monitors the actor and returns why it is gone, as [`RemoteRecipient::monitor`] does.
    pub fn monitor(&self) -> impl Future<Output = Down> + Send + use<A> {
        self.0.monitor()
    }

    /// Returns an address that sends through `node`, as [`RemoteRecipient::through`] does.
    #[must_use]
    pub fn through(&self, node: impl AsRef<NodeHandle>) -> RemoteAddr<A> {
        RemoteAddr(self.0.through(node.as_ref().caller()), PhantomData)
    }

    /// Returns an address whose calls have `deadline`, as [`RemoteRecipient::with_deadline`] does.
    #[must_use]
    pub fn with_deadline(&self, deadline: Duration) -> RemoteAddr<A> {
        RemoteAddr(self.0.with_deadline(deadline), PhantomData)
    }
}

impl NodeHandle {
    /// Returns an address of `actor`, as [`address_of`](Self::address_of) does, for all messages that [`takes!`](crate::takes) lists for
    /// the actor.
    ///
    /// # Errors
    /// As [`address_of`](Self::address_of), and `BadArgument` if two messages have one name, or a name cannot be part of a path.
    pub async fn remote_addr_of<I: ActorAddress>(&self, actor: I) -> Result<RemoteAddr<I::Actor>, CallError>
    where
        I::Actor: RemoteActor<I>,
    {
        AnyOffer::from(Offer::new("actor", actor.clone()).takes_all()).check()?;
        let endpoint = UnnamedActor::new(actor, Offer::takes_all).publish(self.caller(), Naming::ByMessages).await?;
        Ok(RemoteAddr(endpoint, PhantomData))
    }

    /// Gives an actor its own address, before it handles its next message. The address does not keep the actor alive.
    ///
    /// `then` gets the actor, the address or an error of [`remote_addr_of`](Self::remote_addr_of), and the context. In `started`, write:
    ///
    /// ```text
    /// self.node.own_addr(context, |session, addr, _| session.me = addr.ok());
    /// ```
    pub fn own_addr<A, C>(
        &self,
        context: &mut C,
        then: impl FnOnce(&mut A, Result<RemoteAddr<A>, CallError>, &mut C) + 'static,
    ) where
        A: Actor<Context = C> + RemoteActor<WeakAddr<A>>,
        C: AsyncContext<A>,
    {
        let node = self.clone();
        let actor = context.address().downgrade();
        let address = wrap_future(async move { node.remote_addr_of(actor).await });
        context.wait(address.map(|address, actor, context| then(actor, address, context)));
    }
}

impl Group {
    /// Returns the address of the actor that a member offers under a name. [`offers`](Self::offers) lists such members.
    pub fn remote_addr<A>(&self, member: &NodeAddr, name: &str) -> RemoteAddr<A> {
        RemoteAddr(
            Endpoint::of_member(self.caller(), self.gid().ok(), member, &name.into(), Text::default()),
            PhantomData,
        )
    }
}

impl Group {
    pub(crate) fn key_addr<A>(&self, name: &Text, key: Text) -> RemoteAddr<A> {
        // the messages for a group without a valid name fail as those for any unknown one do
        let gid = self.gid().cloned().unwrap_or_else(|_| Gid::local());
        let may_start = true;
        let address =
            Endpoint::of_key(self.caller(), &KeyName { gid, name: name.clone(), key }, may_start, Text::default());
        RemoteAddr(address, PhantomData)
    }
}

impl<A> RemoteAddr<A> {
    /// Returns the key, if this is the address of [one](super::GroupAddr::key).
    pub fn key(&self) -> Option<&str> {
        self.0.to.key.as_ref().map(|key| key.name.key.as_str())
    }

    /// Returns an address of the same key whose messages and monitors do not start it. If the key does not run, or
    /// stops before the call, a call fails with [`NoOffer`](chinwag_protocol::call::ErrorKind::NoOffer) and the code
    /// `KEY_NOT_RUNNING`, and a one-way message is counted as lost. Any other address is returned as it is.
    #[must_use]
    pub fn if_running(&self) -> RemoteAddr<A> {
        RemoteAddr(self.0.if_running(), PhantomData)
    }
}

/// Lets a handler have `type Result = RemoteAddr<…>`.
impl<A: Actor, M: Message<Result = RemoteAddr<B>>, B: 'static> MessageResponse<A, M> for RemoteAddr<B> {
    fn handle(self, _: &mut A::Context, caller: Option<OneshotSender<RemoteAddr<B>>>) {
        if let Some(caller) = caller {
            // an error means that the caller no longer waits
            let _ = caller.send(self);
        }
    }
}

impl<A> Clone for RemoteAddr<A> {
    fn clone(&self) -> RemoteAddr<A> {
        RemoteAddr(self.0.clone(), PhantomData)
    }
}

impl<A> fmt::Debug for RemoteAddr<A> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "RemoteAddr({})", self.0.to)
    }
}

/// Two addresses are equal if they lead to the same actor.
impl<A> PartialEq for RemoteAddr<A> {
    fn eq(&self, other: &RemoteAddr<A>) -> bool {
        self.0.to.target.key == other.0.to.target.key
    }
}

impl<A> Eq for RemoteAddr<A> {}

/// The order is the same on every node and in every run.
impl<A> Ord for RemoteAddr<A> {
    fn cmp(&self, other: &RemoteAddr<A>) -> Ordering {
        self.0.to.target.key.cmp(&other.0.to.target.key)
    }
}

impl<A> PartialOrd for RemoteAddr<A> {
    fn partial_cmp(&self, other: &RemoteAddr<A>) -> Option<Ordering> {
        Some(self.cmp(other))
    }
}

impl<A> Hash for RemoteAddr<A> {
    fn hash<H: Hasher>(&self, state: &mut H) {
        self.0.to.target.key.hash(state);
    }
}

impl<A> Serialize for RemoteAddr<A> {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        self.0.serialize(serializer)
    }
}

impl<'de, A> Deserialize<'de> for RemoteAddr<A> {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<RemoteAddr<A>, D::Error> {
        Ok(RemoteAddr(Endpoint::deserialize(deserializer)?, PhantomData))
    }
}
