//! [`GroupActor`]: an actor that members of a group offer, as one address.

use std::{
    borrow::Cow,
    fmt,
    marker::PhantomData,
    sync::{Arc, OnceLock},
};

use chinwag_protocol::{
    call::{CallError, ErrorKind, GroupReply, Remote},
    identity::{Gid, NodeAddr},
    packed::Packed,
    peer,
    rumor::Urgency,
    stream::Letter,
    sync::Mutex,
    value::{ConversionError, Text, Value},
};
use serde::Serialize;
use tokio::{
    task::unconstrained,
    time::{Instant, timeout_at},
};

use super::{
    address::RemoteRecipient,
    endpoint::Endpoint,
    receiver::{Named, RemoteMessage},
};
use crate::{
    cluster::{facts::KnownFacts, providers::Provider},
    handle::Group,
    outbound::{
        attempts::CallTime,
        bundling::{self, check_first_peers},
        choice::Offering,
        succession::Succession,
    },
    request::options,
    runtime::{departure::departing, watch},
    wiring::{
        caller::Caller,
        messages::Broadcast,
        outboxes::{Key, Outbox, Queue},
    },
};

/// How a message to all members travels.
enum RumorForm {
    /// In a bundle, as these bytes.
    Letter(Vec<u8>),
    /// As a rumor of its own, which reference nodes take, too. A node without membership cannot know who offers the actor.
    Value(Value),
}

/// What a node has to know before it sends a message.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Needs {
    /// One member that takes it.
    AnyMember,
    /// The whole group, as for the owner of a key.
    AllMembers,
}

/// An actor that members of a group offer, as one address for messages of the type `M`. Returned by [`Group::actor`].
///
/// The node knows which members offer the actor, so a message costs one call. Keep the address, or clones of it, because it also
/// keeps the list of these members until something changes.
///
/// ```
/// # use chinwag_actors::prelude as chinwag;
/// use actix::{Actor, Context, Handler, Message};
/// use chinwag::Offer;
/// use serde::{Deserialize, Serialize};
///
/// #[derive(Clone, Message, Serialize, Deserialize)]
/// #[rtype(result = "u32")]
/// struct Total;
///
/// struct Inventory;
/// impl Actor for Inventory { type Context = Context<Inventory>; }
/// impl Handler<Total> for Inventory {
///     type Result = u32;
///     fn handle(&mut self, _: Total, _: &mut Context<Inventory>) -> u32 { 3 }
/// }
/// # use chinwag_actors::{environment::Environment, node};
/// # actix::System::new().block_on(async {
/// # let node = node::start(Environment::isolated("127.0.0.1:8080".parse()?));
/// node.offer(Offer::new("inventory", Inventory.start()).handles::<Total>("total")).await?;
/// node.tags().set("zone", "b").await?;
///
/// let total = node.group("all").actor::<Total>("inventory", "total");
/// assert_eq!(total.any().send(Total).await?, 3);
/// assert_eq!(total.any().idempotent().send(Total).await?, 3);
/// assert_eq!(total.by_key("customer 7").send(Total).await?, 3);
/// assert_eq!(total.on(node.addr()).send(Total).await?, 3);
/// assert_eq!(total.with("zone", "b").all().send(Total).await?.values.len(), 1);
/// total.gossip(Total).await?;
/// # Ok::<(), Box<dyn std::error::Error>>(()) }).unwrap();
/// ```
pub struct GroupActor<M: RemoteMessage>(pub(super) Arc<ActorInGroup>, pub(super) PhantomData<fn(M) -> M>);

pub(super) struct ActorInGroup {
    pub(super) caller: Caller,
    gid: Result<Gid, CallError>,
    pub(super) name: Text,
    pub(super) method: Text,
    /// The tags that a member must have.
    pub(super) with: Vec<(Text, Value)>,
    known: Mutex<Option<Known>>,
    /// Found with the first message of `spread`.
    outbox: OnceLock<Arc<Outbox>>,
    /// Held until a rumor is in its outbox, so that none overtakes one that waits for room.
    turn: tokio::sync::Mutex<()>,
}

/// The members that offer the actor, and how to notice that there may be others.
struct Known {
    facts: watch::Receiver<Arc<KnownFacts>>,
    groups: watch::Receiver<()>,
    offering: Arc<Offering<Endpoint>>,
}

impl<M: RemoteMessage> Clone for GroupActor<M> {
    fn clone(&self) -> GroupActor<M> {
        GroupActor(self.0.clone(), PhantomData)
    }
}

impl<M: RemoteMessage> fmt::Debug for GroupActor<M> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let ActorInGroup { gid, name, method, with, .. } = &*self.0;
        f.debug_struct("GroupActor")
            .field("gid", gid)
            .field("name", name)
            .field("method", method)
            .field("with", with)
            .finish()
    }
}

impl ActorInGroup {
    pub(super) fn gid(&self) -> Result<&Gid, CallError> {
        self.gid.as_ref().map_err(Clone::clone)
    }

    /// The members that offer the actor, unless something may have changed since they were read.
    fn known_offering(&self) -> Option<Arc<Offering<Endpoint>>> {
        let known = self.known.lock();
        let is_current =
            |known: &&Known| matches!((known.facts.has_changed(), known.groups.has_changed()), (Ok(false), Ok(false)));
        known.as_ref().filter(is_current).map(|known| known.offering.clone())
    }

    /// The members that offer the actor. They are read anew only if something has changed.
    pub(super) fn offering(&self) -> Result<Arc<Offering<Endpoint>>, CallError> {
        self.known_offering().map_or_else(|| self.find_offering(), Ok)
    }

    /// Whether this node is still joining, and knows too few members for a message.
    fn lacks_members(&self, needs: Needs) -> bool {
        let knows_one = || self.offering().is_ok_and(|offering| offering.check_method().is_ok());
        self.caller.is_joining() && (needs == Needs::AllMembers || !knows_one())
    }

    /// Waits until this node knows the members that a message needs. Reads the deadline only if it has to wait.
    pub(super) async fn until_known(&self, needs: Needs, deadline: impl FnOnce() -> Instant) -> Result<(), CallError> {
        if self.lacks_members(needs) {
            Box::pin(self.caller.until_members_are_known(self.gid()?, deadline())).await?;
        }
        Ok(())
    }

    /// The members for a call. This waits while the node is joining.
    pub(super) async fn offering_for(
        &self,
        needs: Needs,
        time: &mut CallTime,
    ) -> Result<Arc<Offering<Endpoint>>, CallError> {
        self.until_known(needs, || time.begin_waiting()).await?;
        self.offering()
    }

    /// Returns the address of the next instance of a singleton, for the rest of a call.
    pub(super) fn next_instance(&self, succession: &Succession, time: &CallTime) -> Endpoint {
        Endpoint::of_succession(&time.rest(&self.caller), succession, self.method.clone())
    }

    /// Waits until earlier rumors are in their outbox, and until this node knows the members. If it sent before that, it would take
    /// itself for the whole group, and so would its drain.
    async fn take_turn(&self) -> Result<tokio::sync::MutexGuard<'_, ()>, CallError> {
        // the earlier rumors may be waiting for the members, too
        let deadline = self.caller.is_joining().then(|| self.caller.time_limit().instant());
        let turn = match self.turn.try_lock() {
            Ok(turn) => turn,
            Err(_) => Box::pin(unconstrained(self.turn.lock())).await,
        };
        if let Some(deadline) = deadline {
            self.until_known(Needs::AllMembers, || deadline).await?;
        }
        Ok(turn)
    }

    fn find_offering(&self) -> Result<Arc<Offering<Endpoint>>, CallError> {
        let gid = self.gid()?;
        // a change after this is a reason to ask again
        let groups = self.caller.wiring().cluster.group_changes.subscribe();
        let facts = self.caller.wiring().cluster.facts.changes();
        let address = |provider: &Provider| {
            Endpoint::new(Some(self.caller.clone()), &provider.node, provider.service.clone(), self.method.clone())
        };
        let remote = Remote::new(self.name.clone(), self.method.clone()).of(gid.clone());
        let offering = Arc::new(Offering::find(&self.caller, remote, &self.with, address)?);
        *self.known.lock() = Some(Known { facts, groups, offering: offering.clone() });
        Ok(offering)
    }
}

impl<M: RemoteMessage> GroupActor<M> {
    fn new(
        caller: Caller,
        gid: Result<Gid, CallError>,
        name: Text,
        method: Text,
        with: Vec<(Text, Value)>,
    ) -> GroupActor<M> {
        let actor = ActorInGroup {
            caller,
            gid,
            name,
            method,
            with,
            known: Mutex::default(),
            outbox: OnceLock::new(),
            turn: tokio::sync::Mutex::default(),
        };
        GroupActor(Arc::new(actor), PhantomData)
    }

    /// Returns the address for one call on all members. It waits while this node is joining, and then has the rest of the time.
    pub(super) async fn once_joined(&self) -> Result<Cow<'_, GroupActor<M>>, CallError> {
        let ActorInGroup { caller, gid, name, method, with, .. } = &*self.0;
        Ok(match caller.once_joined(self.0.gid()?).await? {
            Cow::Borrowed(_) => Cow::Borrowed(self),
            Cow::Owned(hurried) => {
                Cow::Owned(GroupActor::new(hurried, gid.clone(), name.clone(), method.clone(), with.clone()))
            }
        })
    }

    /// Returns the same address, for members whose tag `name` has this value.
    ///
    /// ```
    /// # use chinwag_actors::example::*;
    /// # run(async |node, shop| {
    /// node.tags().set("zone", "b").await?;
    /// let total = shop.actor::<Total>("inventory", "total");
    /// assert_eq!(total.with("zone", "b").any().send(Total).await?, 3);
    /// assert!(total.with("zone", "c").providers().await?.is_empty());
    /// # Ok(()) });
    /// ```
    #[must_use]
    pub fn with(&self, name: impl Into<Text>, value: impl Into<Value>) -> GroupActor<M> {
        let ActorInGroup { caller, gid, name: actor, method, with, .. } = &*self.0;
        let mut with = with.clone();
        with.push((name.into(), value.into()));
        GroupActor::new(caller.clone(), gid.clone(), actor.clone(), method.clone(), with)
    }

    /// The actor of a certain member.
    ///
    /// ```
    /// # use chinwag_actors::example::*;
    /// # run(async |node, shop| {
    /// let total = shop.actor::<Total>("inventory", "total");
    /// for provider in total.providers().await? {
    ///     println!("{} has {}", provider.node, total.on(&provider.node).send(Total).await?);
    /// }
    /// # Ok(()) });
    /// ```
    #[must_use]
    pub fn on(&self, member: &NodeAddr) -> RemoteRecipient<M> {
        let ActorInGroup { caller, gid, name, method, .. } = &*self.0;
        RemoteRecipient::new(Endpoint::of_member(caller, gid.as_ref().ok(), member, name, method.clone()))
    }

    /// Spreads a message by gossip. Every living member that offers the actor performs it exactly once, however long the actor is
    /// busy, or reports a [gap](crate::local::membership::Event::Gap). The messages of one node reach each actor in the order of these calls.
    ///
    /// Returns once a first member has the message. It waits, without a deadline, while a member that makes progress is too far behind.
    /// (On a node without membership, it waits for half of the deadline at the most.)
    /// A loop of these calls therefore sends one message for each round trip. For throughput, use [`spread`](Self::spread).
    ///
    /// # Errors
    /// The message is not sent after [`ErrorKind::NoOffer`] if nobody offers the actor, [`ErrorKind::UnknownMethod`] if nobody has the
    /// method, [`ErrorKind::BadArgument`] if it has over 5.9 MiB, [`ErrorKind::Busy`] if this node is still joining at the deadline,
    /// and [`ErrorKind::UnknownGroup`]. [`ErrorKind::Partial`] means that it spreads, but that all of the first members refuse it, for
    /// example because they cannot read it.
    ///
    /// ```
    /// # use chinwag_actors::example::*;
    /// # run(async |node, shop| {
    /// // every member gets two more
    /// shop.actor::<Restock>("inventory", "restock").gossip(Restock { count: 2 }).await?;
    /// # Ok(()) });
    /// ```
    pub async fn gossip(&self, message: M) -> Result<(), CallError> {
        let turn = self.0.take_turn().await?;
        let wiring = self.0.caller.wiring();
        let offering = self.0.offering()?;
        let to = (self.0.gid()?, &self.0.name);
        let message = match self.form_of(&offering, message)? {
            RumorForm::Letter(message) => {
                let spreading = bundling::gossip(&self.0.caller, to, self.letter_of(message), self.options()).await?;
                drop(turn);
                return spreading.await;
            }
            RumorForm::Value(message) => self.rumor_of(message),
        };
        bundling::until_started(&wiring.traffic, to).await;
        let broadcast = Broadcast {
            gid: self.0.gid()?.clone(),
            message,
            origin: self.0.caller.origin(),
            urgency: Urgency::Normal,
            replay: false,
            started: None,
        };
        let spreading = wiring.actors.gossip.deliver(broadcast);
        drop(turn);
        let replies = GroupReply::try_from(spreading.await??)?;
        // the rumor has left, so the members are read only if they are needed
        if replies.errors.is_empty() {
            return Ok(());
        }
        let own =
            self.0.caller.members(self.0.gid()?).await.ok().and_then(|group| group.sid_of(&wiring.me.key()).cloned());
        check_first_peers(replies, own.as_ref())
    }

    /// Spreads a message as [`gossip`](Self::gossip) does, in the same order, but waits only for room. A loop of these calls goes as fast
    /// as the network and the slowest member allow, at any distance.
    ///
    /// A node that drains delivers the messages that it has accepted. One that fails later is logged and counted. A
    /// message that is still queued is lost if its node crashes.
    ///
    /// # Errors
    /// The message is not sent after [`ErrorKind::NoOffer`] if nobody offers the actor, [`ErrorKind::UnknownMethod`] if nobody has the
    /// method, [`ErrorKind::BadArgument`] if it has over 5.9 MiB, [`ErrorKind::Busy`] if this node is still joining at the deadline,
    /// [`ErrorKind::UnknownGroup`], and [`ErrorKind::Stopping`].
    ///
    /// ```
    /// # use chinwag_actors::example::*;
    /// # run(async |node, shop| {
    /// let restock = shop.actor::<Restock>("inventory", "restock");
    /// for count in 0..1_000 {
    ///     restock.spread(Restock { count }).await?;
    /// }
    /// # Ok(()) });
    /// ```
    pub async fn spread(&self, message: M) -> Result<(), CallError> {
        let turn = self.0.take_turn().await?;
        let caller = &self.0.caller;
        let offering = self.0.offering()?;
        let to = (self.0.gid()?, &self.0.name);
        let message = match self.form_of(&offering, message)? {
            RumorForm::Letter(message) => message,
            RumorForm::Value(message) => {
                let alone = async {
                    bundling::until_started(&caller.wiring().traffic, to).await;
                    bundling::spread_alone(caller, to.0, || self.rumor_of(message.clone())).await
                };
                return Box::pin(alone).await;
            }
        };
        let outbox =
            self.0.outbox.get_or_init(|| caller.wiring().traffic.outboxes.of(&Key::of_group(to.0, to.1.clone())));
        let room = bundling::spread(caller, to, outbox, &self.0.method, message, self.options()).await?;
        drop(turn);
        if let Some(room) = room {
            // nothing is sent, and the channel closes
            let _ = room.await;
        }
        Ok(())
    }

    /// Checks that a message may go to all members, and returns it in the form that they take.
    fn form_of(&self, offering: &Offering<Endpoint>, message: M) -> Result<RumorForm, CallError> {
        let wiring = self.0.caller.wiring();
        offering.check_method()?;
        offering.check_for_all(&wiring.cluster, &message)?;
        self.0.caller.refuse_new_work()?;
        wiring.check_inside(self.0.gid()?)?;
        if !offering.unknown.is_empty() {
            let message = departing(|| Value::from_serialize(&message)).map_err(unsendable)?;
            self.rumor_of(message.clone()).size_within(wiring.settings.transfer_bytes)?;
            return Ok(RumorForm::Value(message));
        }
        let message = departing(|| Packed::write(&message)).map_err(unsendable)?;
        // such a letter is a bundle of its own, and any bundle of shorter ones fits
        if message.len() > Queue::MAX_BUNDLE_BYTES {
            let letters = vec![self.letter_of(message.clone())];
            peer::Bundle { actor: self.0.name.clone(), letters, options: self.options() }
                .into_message()
                .size_within(wiring.settings.transfer_bytes)?;
        }
        Ok(RumorForm::Letter(message))
    }

    fn letter_of(&self, message: Vec<u8>) -> Letter {
        Letter { method: self.0.method.clone(), message: Packed::from_vec(message) }
    }

    /// Returns the options of a bundle, which say what tags a member must have.
    fn options(&self) -> Option<Value> {
        let with = Some(&self.0.with).filter(|with| !with.is_empty())?;
        options::arguments(Value::Null, with).into_iter().nth(1)
    }

    /// Returns a rumor for one message. Each member finds its own name of the actor.
    fn rumor_of(&self, message: Value) -> peer::Message {
        let remote = Remote::new(self.0.name.clone(), self.0.method.clone());
        peer::Message::new(Value::from(options::arguments(message, &self.0.with)), remote)
    }

    /// The members that offer the actor.
    ///
    /// # Errors
    /// [`ErrorKind::UnknownGroup`].
    ///
    /// ```
    /// # use chinwag_actors::example::*;
    /// # run(async |node, shop| {
    /// let providers = shop.actor::<Total>("inventory", "total").providers().await?;
    /// assert_eq!((&providers[0].node, providers.len()), (node.addr(), 1));
    /// # Ok(()) });
    /// ```
    pub async fn providers(&self) -> Result<Vec<Provider>, CallError> {
        Ok(self.0.offering()?.members.iter().map(|member| member.provider.clone()).collect())
    }

    /// Waits until a member offers the actor, for as long as calls of this address may take.
    ///
    /// # Errors
    /// [`ErrorKind::NoOffer`] if nobody does in time, and [`ErrorKind::UnknownGroup`].
    ///
    /// ```
    /// # use chinwag_actors::example::*;
    /// # run(async |node, shop| {
    /// let total = shop.actor::<Total>("inventory", "total");
    /// // the member that offers it may have yet to start
    /// total.offered().await?;
    /// assert_eq!(total.any().send(Total).await?, 3);
    /// # Ok(()) });
    /// ```
    pub async fn offered(&self) -> Result<(), CallError> {
        let deadline = self.0.caller.time_limit().instant();
        let wiring = self.0.caller.wiring();
        let mut facts = wiring.cluster.facts.changes();
        let mut groups = wiring.cluster.group_changes.subscribe();
        loop {
            let offering = self.0.offering()?;
            if !offering.members.is_empty() || offering.is_per_key {
                return Ok(());
            }
            let change = async {
                tokio::select! {
                    biased;
                    changed = facts.changed() => changed,
                    changed = groups.changed() => changed,
                }
            };
            if !matches!(timeout_at(deadline, change).await, Ok(Ok(()))) {
                return Err(offering.no_offer());
            }
        }
    }
}

pub(super) fn pack<M: Serialize>(message: &M) -> Result<Packed, CallError> {
    departing(|| Packed::new(message)).map_err(unsendable)
}

pub(super) fn unsendable(why: ConversionError) -> CallError {
    CallError::new(ErrorKind::BadArgument, format!("the message: {why}"))
}

impl Group {
    /// An actor that members of the group offer, for a message that states its own name. See [`Named`].
    pub fn actor_for<M: Named>(&self, name: impl Into<Text>) -> GroupActor<M> {
        self.actor(name, M::NAME)
    }

    /// An actor that members of the group offer, for messages of the type `M`. See [`GroupActor`].
    ///
    /// ```
    /// # use chinwag_actors::example::*;
    /// # run(async |node, shop| {
    /// let total = shop.actor::<Total>("inventory", "total");
    /// assert_eq!(total.any().send(Total).await?, 3);
    /// # Ok(()) });
    /// ```
    pub fn actor<M: RemoteMessage>(&self, name: impl Into<Text>, method: impl Into<Text>) -> GroupActor<M> {
        GroupActor::new(self.caller().clone(), self.gid().cloned(), name.into(), method.into(), Vec::new())
    }
}
