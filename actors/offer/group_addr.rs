//! [`GroupAddr`]: one address for all messages that an actor of a group takes.

use std::{collections::BTreeMap, fmt, marker::PhantomData, sync::Arc, time::Duration};

use actix::Message;
use chinwag_protocol::{
    call::{Aggregate, CallError, GroupReply},
    identity::NodeAddr,
    sync::Mutex,
    value::{Text, Value},
};
use serde::Serialize;

use super::{
    group::{ActorInGroup, GroupActor},
    one_member::{Chooser, OneMember},
    receiver::RemoteMessage,
    reduce::Reducible,
    whole_actor::{RemoteAddr, TakenBy},
};
use crate::{
    cluster::providers::Provider,
    handle::{Answers, Group},
};

/// The address of an actor of the type `A` that members of a group offer. Returned by [`Group::addr`].
///
/// It sends each message that [`takes!`](crate::takes) lists, and the compiler refuses others. Keep the address, or clones of it, because it
/// also keeps the list of the members until something changes.
///
/// ```
/// # use chinwag_actors::prelude as chinwag;
/// use actix::{Actor, Context, Handler, Message};
/// use chinwag::Offer;
/// use serde::{Deserialize, Serialize};
///
/// #[derive(Message, Serialize, Deserialize)]
/// #[rtype(result = "std::io::Result<u32>")]
/// struct Open(String);
///
/// struct Rooms;
/// chinwag::takes!(Rooms: text errors: Open = "open");
/// # impl Actor for Rooms { type Context = Context<Rooms>; }
/// # impl Handler<Open> for Rooms {
/// #     type Result = std::io::Result<u32>;
/// #     fn handle(&mut self, _: Open, _: &mut Context<Rooms>) -> Self::Result { Ok(7) }
/// # }
/// # chinwag_actors::example::run(async |node, game| {
///
/// node.offer(Offer::supervised("rooms", |_| Rooms).takes_all()).await?;
/// let rooms = game.addr::<Rooms>("rooms");
/// assert_eq!(rooms.by_key("hall").send(Open("hall".into())).await?, Ok(7));
/// assert_eq!(rooms.all().send(Open("porch".into())).await?.values.len(), 1);
/// # Ok(()) });
/// ```
pub struct GroupAddr<A>(Arc<Methods>, PhantomData<fn() -> A>);

/// The addresses of the methods of one actor.
struct Methods {
    group: Group,
    name: Text,
    with: Vec<(Text, Value)>,
    used: Mutex<BTreeMap<&'static str, Arc<ActorInGroup>>>,
}

/// Stands for the message where none is sent.
#[derive(Message, Serialize, serde::Deserialize)]
#[rtype(result = "()")]
struct NoMessage;

impl Methods {
    fn address<M: RemoteMessage>(&self, method: &'static str) -> GroupActor<M> {
        GroupActor(self.find(method), PhantomData)
    }

    fn find(&self, method: &'static str) -> Arc<ActorInGroup> {
        let make = || {
            let actor = self.group.actor::<NoMessage>(self.name.clone(), method);
            self.with.iter().cloned().fold(actor, |actor, (tag, value)| actor.with(tag, value)).0
        };
        self.used.lock().entry(method).or_insert_with(make).clone()
    }
}

impl Group {
    /// Returns the address of the actor that members of the group offer under a name. See [`GroupAddr`].
    pub fn addr<A>(&self, name: impl Into<Text>) -> GroupAddr<A> {
        GroupAddr::new(self.clone(), name.into(), Vec::new())
    }
}

impl<A> GroupAddr<A> {
    /// Returns the group, and the name of the actor in it.
    pub(crate) fn place(&self) -> (&Group, &Text) {
        (&self.0.group, &self.0.name)
    }

    fn new(group: Group, name: Text, with: Vec<(Text, Value)>) -> GroupAddr<A> {
        GroupAddr(Arc::new(Methods { group, name, with, used: Mutex::default() }), PhantomData)
    }

    /// Returns the address for one type of message, which has further ways to send it.
    pub fn for_message<M>(&self) -> GroupActor<M::Sent>
    where
        M: TakenBy<A>,
    {
        self.0.address(M::METHOD)
    }

    /// Returns the same address, for members whose tag `name` has this value.
    #[must_use]
    pub fn with(&self, name: impl Into<Text>, value: impl Into<Value>) -> GroupAddr<A> {
        let mut with = self.0.with.clone();
        with.push((name.into(), value.into()));
        GroupAddr::new(self.0.group.clone(), self.0.name.clone(), with)
    }

    /// One member for each message, as [`GroupActor::any`] chooses it.
    #[must_use]
    pub fn any(&self) -> OneMemberAddr<A> {
        OneMemberAddr { actor: self.clone(), chooser: Chooser::ANY }
    }

    /// The member that this key belongs to, as [`GroupActor::by_key`] chooses it.
    #[must_use]
    pub fn by_key<K: Serialize + ?Sized>(&self, key: &K) -> OneMemberAddr<A> {
        OneMemberAddr { actor: self.clone(), chooser: Chooser::by_key(key) }
    }

    /// The actor of a key, if the members host [one for each](Group::per_key). Its first message starts it. The key is the text of
    /// any value, such as a number or a `Uuid`.
    ///
    /// The address follows the key from host to host. It can travel in messages, and is equal to every other address of
    /// the key. A message for a key is always serialized, also on the key's own host.
    ///
    /// [`monitor`](RemoteAddr::monitor) starts the instance, and fires when its state ends or is lost. A move does not
    /// fire it. An address from `own_addr` names one instance instead, and ends with it.
    ///
    /// [`by_key`](Self::by_key) reaches the same instance, but converts a key that is not a string to its JSON text.
    /// `any`, `all`, `gossip`, `spread` and `owner_of` fail with `Unsupported` on such actors.
    #[must_use]
    pub fn key(&self, key: impl fmt::Display) -> RemoteAddr<A> {
        self.0.group.key_addr(&self.0.name, key.to_string().into())
    }

    /// Every member that offers the actor.
    #[must_use]
    pub fn all(&self) -> AllMembersAddr<A> {
        AllMembersAddr(self.clone())
    }

    /// The actor of a certain member.
    #[must_use]
    pub fn on(&self, member: &NodeAddr) -> RemoteAddr<A> {
        self.0.group.remote_addr(member, &self.0.name)
    }

    /// Spreads a message by gossip, and waits until a first member has it.
    ///
    /// # Errors
    /// As [`GroupActor::gossip`].
    pub async fn gossip<M>(&self, message: M) -> Result<(), CallError>
    where
        M: TakenBy<A>,
    {
        self.for_message::<M>().gossip(message.into()).await
    }

    /// Spreads a message by gossip, and waits only for room.
    ///
    /// # Errors
    /// As [`GroupActor::spread`].
    pub async fn spread<M>(&self, message: M) -> Result<(), CallError>
    where
        M: TakenBy<A>,
    {
        self.for_message::<M>().spread(message.into()).await
    }

    /// Returns the members that offer the actor.
    ///
    /// # Errors
    /// As [`GroupActor::providers`].
    pub async fn providers(&self) -> Result<Vec<Provider>, CallError> {
        self.0.address::<NoMessage>("").providers().await
    }

    /// Returns the member that [`by_key`](Self::by_key) chooses for a key now.
    ///
    /// # Errors
    /// As [`GroupActor::owner_of`].
    pub async fn owner_of<K: Serialize + ?Sized>(&self, key: &K) -> Result<Provider, CallError> {
        self.0.address::<NoMessage>("").owner_of(key).await
    }

    /// Waits until a member offers the actor.
    ///
    /// # Errors
    /// As [`GroupActor::offered`].
    pub async fn offered(&self) -> Result<(), CallError> {
        self.0.address::<NoMessage>("").offered().await
    }
}

/// One member for each message. Returned by [`GroupAddr::any`] and [`GroupAddr::by_key`].
pub struct OneMemberAddr<A> {
    actor: GroupAddr<A>,
    chooser: Chooser,
}

impl<A> OneMemberAddr<A> {
    /// Returns the address for one type of message, which can become a `Recipient`.
    pub fn for_message<M>(&self) -> OneMember<M::Sent>
    where
        M: TakenBy<A>,
    {
        OneMember { actor: self.actor.for_message::<M>(), chooser: self.chooser.clone() }
    }

    /// Returns the address for messages that several members may perform, as [`OneMember::idempotent`] does.
    #[must_use]
    pub fn idempotent(&self) -> IdempotentAddr<A> {
        IdempotentAddr(self.clone())
    }

    /// Returns the same address, whose messages have this much time.
    #[must_use]
    pub fn with_deadline(&self, deadline: Duration) -> OneMemberAddr<A> {
        OneMemberAddr { actor: self.actor.clone(), chooser: self.chooser.with_deadline(deadline) }
    }

    /// Sends a message now, and returns the future of its result.
    ///
    /// # Errors
    /// As [`OneMember::send`].
    pub fn send<M>(
        &self,
        message: M,
    ) -> impl Future<Output = Result<<M::Sent as Message>::Result, CallError>> + Send + use<A, M>
    where
        M: TakenBy<A>,
    {
        self.for_message::<M>().send(message.into())
    }

    /// Sends a message and waits for nothing.
    ///
    /// # Errors
    /// As [`OneMember::do_send`].
    pub fn do_send<M>(&self, message: M) -> Result<(), CallError>
    where
        M: TakenBy<A>,
    {
        self.for_message::<M>().do_send(message.into())
    }

    /// Sends a message, and waits while the actor is too far behind.
    ///
    /// # Errors
    /// As [`OneMember::tell`].
    pub fn tell<M>(&self, message: M) -> impl Future<Output = Result<(), CallError>> + Send + use<A, M>
    where
        M: TakenBy<A>,
    {
        self.for_message::<M>().tell(message.into())
    }
}

/// One member for each message, and another one if that fails or takes long. Returned by [`OneMemberAddr::idempotent`].
pub struct IdempotentAddr<A>(OneMemberAddr<A>);

impl<A> IdempotentAddr<A> {
    /// Sends a message now, and returns the future of its first result.
    ///
    /// # Errors
    /// As [`Idempotent::send`](super::Idempotent::send).
    pub fn send<M>(
        &self,
        message: M,
    ) -> impl Future<Output = Result<<M::Sent as Message>::Result, CallError>> + Send + use<A, M>
    where
        M: TakenBy<A, Sent: Clone>,
    {
        self.0.for_message::<M>().idempotent().send(message.into())
    }
}

/// Every member that offers an actor. Returned by [`GroupAddr::all`].
///
/// ```
/// # use chinwag_actors::prelude as chinwag;
/// use actix::{Actor, Context, Handler, Message};
/// use chinwag::{Offer, Reducible};
/// use serde::{Deserialize, Serialize};
///
/// #[derive(Message, Serialize, Deserialize)]
/// #[rtype(result = "u32")]
/// struct Count;
/// impl Reducible for Count {
///     fn reduce(one: u32, other: u32) -> u32 { one + other }
/// }
///
/// struct Shelf;
/// chinwag::takes!(Shelf: Count = "count");
/// # impl Actor for Shelf { type Context = Context<Shelf>; }
/// # impl Handler<Count> for Shelf {
/// #     type Result = u32;
/// #     fn handle(&mut self, _: Count, _: &mut Context<Shelf>) -> u32 { 3 }
/// # }
/// # chinwag_actors::example::run(async |node, shop| {
///
/// node.offer(Offer::supervised("shelf", |_| Shelf).reduces::<Count>("count")).await?;
/// let shelves = shop.addr::<Shelf>("shelf").all();
/// assert_eq!(shelves.reduce(Count).await?.value, Some(3));
/// assert!(shelves.ask(Count).await?.quorum(1).await.is_ok());
/// # Ok(()) });
/// ```
pub struct AllMembersAddr<A>(GroupAddr<A>);

impl<A> AllMembersAddr<A> {
    /// Sends a message to every member, and returns a result or an error for each.
    ///
    /// # Errors
    /// As [`AllMembers::send`](super::AllMembers::send).
    pub fn send<M>(
        &self,
        message: M,
    ) -> impl Future<Output = Result<GroupReply<<M::Sent as Message>::Result>, CallError>> + use<A, M>
    where
        M: TakenBy<A>,
    {
        self.0.for_message::<M>().all().send(message.into())
    }

    /// Sends a message to every member, and returns their answers as they come.
    ///
    /// # Errors
    /// As [`AllMembers::ask`](super::AllMembers::ask).
    pub async fn ask<M>(&self, message: M) -> Result<Answers<<M::Sent as Message>::Result>, CallError>
    where
        M: TakenBy<A>,
    {
        self.0.for_message::<M>().all().ask(message.into()).await
    }

    /// Sends a message to every member, and reduces their results to one. The members have to offer it by
    /// [`reduces`](super::Offer::reduces).
    ///
    /// # Errors
    /// As [`AllMembers::reduce`](super::AllMembers::reduce).
    pub async fn reduce<M>(&self, message: M) -> Result<Aggregate<Option<<M::Sent as Message>::Result>>, CallError>
    where
        M: TakenBy<A, Sent: Reducible>,
    {
        self.0.for_message::<M>().all().reduce(message.into()).await
    }
}

impl<A> Clone for GroupAddr<A> {
    fn clone(&self) -> GroupAddr<A> {
        GroupAddr(self.0.clone(), PhantomData)
    }
}

impl<A> Clone for OneMemberAddr<A> {
    fn clone(&self) -> OneMemberAddr<A> {
        OneMemberAddr { actor: self.actor.clone(), chooser: self.chooser.clone() }
    }
}

impl<A> fmt::Debug for GroupAddr<A> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Methods { group, name, with, .. } = &*self.0;
        f.debug_struct("GroupAddr").field("gid", &group.gid()).field("name", name).field("with", with).finish()
    }
}

impl<A> fmt::Debug for OneMemberAddr<A> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("OneMemberAddr").field(&self.actor).finish()
    }
}

impl<A> fmt::Debug for AllMembersAddr<A> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("AllMembersAddr").field(&self.0).finish()
    }
}

impl<A> fmt::Debug for IdempotentAddr<A> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("IdempotentAddr").field(&self.0).finish()
    }
}
