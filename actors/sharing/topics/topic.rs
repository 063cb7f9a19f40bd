//! [`Topic`]: messages for whoever subscribes, on any member.

use std::{fmt, marker::PhantomData, sync::Arc, time::Duration};

use actix::{Message, Recipient};
#[cfg(doc)]
use chinwag_protocol::call::ErrorKind;
use chinwag_protocol::{
    call::CallError,
    topics::{Topics, WhenSlow},
    value::Text,
};
use serde::{Serialize, de::DeserializeOwned};
use tokio::task::coop::consume_budget;

use super::{
    messages::{Beginning, Gap, Messages, Subscriber},
    presence::{PresenceChanges, Present, Tracked},
    subscription::Subscription,
};
use crate::{
    handle::{Group, NodeHandle},
    runtime::{packing, watch},
    sharing::{catching_up, place::NameInGroup},
};

/// A topic of a group, with messages of the type `M`. Returned by [`Group::topic`].
///
/// A subscriber gets every message that is published after its subscription has returned, once, in the order of each publisher. Where that
/// is impossible, it gets a [`Gap`]. A message goes to each node that has subscribers once, and to no other.
///
/// Messages bypass a cut link through a third node, or the subscribers get a gap. One loss has no gap: a member that is cut off from a
/// publisher from that publisher's first message on the topic until its end never learns of these messages.
///
/// ```
/// # use chinwag_actors::{environment::Environment, node};
/// # actix::System::new().block_on(async {
/// # let node = node::start(Environment::isolated("127.0.0.1:8080".parse()?));
/// let room = node.group("all").topic::<String>("room:42");
/// let mut messages = room.messages().await?;
/// room.publish("hello".to_owned()).await?;
/// assert_eq!(messages.next().await, Some(Ok("hello".to_owned())));
///
/// let here = room.track("ada", "typing").await?;
/// assert_eq!(room.present::<String>()[0].key, "ada");
/// drop(here);
/// assert!(room.present::<String>().is_empty());
/// # Ok::<(), Box<dyn std::error::Error>>(()) }).unwrap();
/// ```
pub struct Topic<M>(Arc<NameInGroup<Topics>>, Subscriber, PhantomData<fn(M) -> M>);

impl<M> Clone for Topic<M> {
    fn clone(&self) -> Topic<M> {
        Topic(self.0.clone(), self.1.clone(), PhantomData)
    }
}

impl<M> fmt::Debug for Topic<M> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Topic({})", self.0)
    }
}

impl Group {
    /// A topic of the group. Any text of up to 1 KiB is a name, and a topic needs no setup. See [`Topic`].
    pub fn topic<M>(&self, name: impl Into<Text>) -> Topic<M> {
        Topic(
            NameInGroup::new(self, name.into(), super::task::hub),
            ("this program".into(), WhenSlow::Wait),
            PhantomData,
        )
    }
}

/// Keeps the topics of a node that ends open until it is dropped. Returned by [`NodeHandle::keep_topics_open`].
#[derive(Debug)]
pub struct OpenTopics {
    _held: watch::Receiver<()>,
}

impl NodeHandle {
    /// Lets a [`Part`](crate::lifecycle::Part) publish during its last hand-over, with a handle from
    /// [`despite_drain`](NodeHandle::despite_drain). Drop the result there, or the node waits until the time of its drain or stop is over.
    pub fn keep_topics_open(&self) -> OpenTopics {
        OpenTopics { _held: self.caller().wiring().hubs().publishers.subscribe() }
    }
}

impl<M: Serialize> Topic<M> {
    /// Publishes a message. It is no error if nobody subscribes.
    ///
    /// Returns once the message is queued for every node with subscribers, and waits while one of these is too far behind. Await each
    /// message before the next one to keep their order. Messages that are queued at the same time travel together. On behalf of a call, it
    /// waits for half of that call's time at the most, so that no subscriber makes the call fail.
    ///
    /// # Errors
    /// [`ErrorKind::UnknownGroup`] if this node is no member of the group, [`ErrorKind::BadArgument`] if the message has more than 4 MiB
    /// or no form on the wire, and [`ErrorKind::Stopping`].
    pub fn publish(&self, message: M) -> impl Future<Output = Result<(), CallError>> + Send + use<M> {
        let publication = self.prepare(&message);
        async move { publication?.publish().await }
    }

    /// Serializes and checks a message, so that it can be published later, for example after a commit.
    ///
    /// # Errors
    /// [`ErrorKind::BadArgument`] if the name of the topic or the message is too long, or the message has no form on the wire.
    pub fn prepare(&self, message: &M) -> Result<Publication, CallError> {
        let message = self.0.bytes_of(message)?;
        Topics::check_lengths(&self.0.name, &message)?;
        Ok(Publication { place: self.0.clone(), message })
    }
}

/// A message for a topic that has not been published yet. Returned by [`Topic::prepare`].
#[must_use = "nothing is published until `publish` is awaited"]
#[derive(Debug)]
pub struct Publication {
    place: Arc<NameInGroup<Topics>>,
    message: Vec<u8>,
}

impl Publication {
    /// Returns the name of the topic.
    pub fn topic(&self) -> &str {
        &self.place.name
    }

    /// Returns the size of the serialized message.
    pub fn bytes(&self) -> usize {
        self.message.len()
    }

    /// Publishes the serialized message, as [`Topic::publish`] does.
    ///
    /// # Errors
    /// [`ErrorKind::UnknownGroup`] if this node is no member of the group, and [`ErrorKind::Stopping`].
    pub async fn publish(self) -> Result<(), CallError> {
        let Publication { place, message } = self;
        // a publisher that never has to wait would keep its thread from the tasks that send and receive
        consume_budget().await;
        let hub = place.joined_hub().await?;
        let latest = place.caller.time_to_answer().map_or(Duration::MAX, |left| hub.now() + left / 2);
        let publish = |topics: &mut Topics, now| {
            let published = topics.publish(now, &place.name, &message, latest)?;
            Ok(published.map(|is_first| (is_first, topics.take_news())))
        };
        let (is_first, has_news) = hub.until(publish).await?;
        if has_news {
            hub.work.notify_one();
        }
        packing::recycle(message);
        if is_first {
            hub.until(|topics, now| Ok(topics.has_introduced(now, &place.name).then_some(()))).await?;
        }
        Ok(())
    }
}

impl<M: DeserializeOwned + 'static> Topic<M> {
    /// Subscribes, and returns the messages as a stream. Returns once every member knows of the subscription, but waits no longer than
    /// two seconds for a silent one.
    ///
    /// # Errors
    /// [`ErrorKind::UnknownGroup`] if this node is no member of the group, [`ErrorKind::Busy`] if its subscriptions and entries take
    /// 32 MiB already, [`ErrorKind::BadArgument`] if the name is too long, and [`ErrorKind::Stopping`].
    pub fn messages(&self) -> impl Future<Output = Result<Messages<M>, CallError>> + Send + use<M> {
        let beginning = if crate::runtime::turn::has_moved() { Beginning::AfterMove } else { Beginning::New };
        Messages::subscribe(self.0.clone(), self.1.clone(), beginning)
    }
}

impl<M: Message<Result: Send> + DeserializeOwned + Send + 'static> Topic<M> {
    /// Subscribes an actor, as [`messages`](Topic::messages) does. Its gaps are logged and [counted](Subscription::gaps).
    ///
    /// The actor has consumed a message when its handler ends. The node hands it up to 512 KiB of messages at a time, so a handler that
    /// answers late does not delay the other messages.
    ///
    /// # Errors
    /// As [`messages`](Topic::messages).
    pub fn subscribe(
        &self,
        actor: Recipient<M>,
    ) -> impl Future<Output = Result<Subscription, CallError>> + Send + use<M> {
        let messages = self.messages();
        async move { Subscription::forward(messages.await?, actor, None) }
    }

    /// Subscribes `actor`, and sends each [`Gap`] to `gaps`, in its place among the messages.
    ///
    /// # Errors
    /// As [`messages`](Topic::messages).
    pub fn subscribe_with_gaps(
        &self,
        actor: Recipient<M>,
        gaps: Recipient<Gap>,
    ) -> impl Future<Output = Result<Subscription, CallError>> + Send + use<M> {
        let messages = self.messages();
        async move { Subscription::forward(messages.await?, actor, Some(gaps)) }
    }
}

impl<M> Topic<M> {
    /// Returns the same topic, whose subscriptions make publishers wait when they are 1 MiB behind, or get a gap. Default: they wait.
    ///
    /// ```
    /// # use chinwag_actors::{environment::Environment, node, prelude as chinwag};
    /// use chinwag::WhenSlow;
    /// # actix::System::new().block_on(async {
    /// # let node = node::start(Environment::isolated("127.0.0.1:8080".parse()?));
    /// let room = node.group("all").topic::<String>("room:42");
    /// let mut on_a_phone = room.when_slow(WhenSlow::Gap).subscriber("ada's phone").messages().await?;
    /// for _ in 0..3 {
    ///     room.publish("x".repeat(1 << 20)).await?;
    /// }
    /// assert!(on_a_phone.next().await.is_some_and(|first| first.is_ok()));
    /// assert!(on_a_phone.next().await.is_some_and(|then| then.is_err_and(|gap| gap.missed == Some(2))));
    /// # Ok::<(), Box<dyn std::error::Error>>(()) }).unwrap();
    /// ```
    #[must_use]
    pub fn when_slow(&self, when_slow: WhenSlow) -> Topic<M> {
        Topic(self.0.clone(), (self.1.0.clone(), when_slow), PhantomData)
    }

    /// Returns the same topic, whose subscriptions have this name in `chinwag doctor` and in the dashboard when they are slow. It is cut
    /// after 100 characters.
    #[must_use]
    pub fn subscriber(&self, name: &str) -> Topic<M> {
        Topic(self.0.clone(), (name.chars().take(100).collect::<String>().into(), self.1.1), PhantomData)
    }

    /// Says that somebody is present, until the result is dropped or this node ends. Returns once every member has the
    /// entry, but waits no longer than two seconds for a silent one.
    ///
    /// # Errors
    /// As [`messages`](Topic::messages), and [`ErrorKind::BadArgument`] if the key has more than 1 KiB or the state more than 64 KiB.
    pub fn track<K: Into<Text>, S: Serialize>(
        &self,
        key: K,
        state: S,
    ) -> impl Future<Output = Result<Tracked, CallError>> + Send + use<M, K, S> {
        let place = self.0.clone();
        let key = key.into();
        let state = self.0.pack(&state);
        async move { Tracked::new(place, key, state?).await }
    }

    /// Returns who is present on any member, in the order of their keys. This asks no other node. An entry whose state is no `S` is left
    /// out, and is logged and counted.
    pub fn present<S: DeserializeOwned>(&self) -> Vec<Present<S>> {
        let place = &self.0;
        let read = |topics: &mut Topics| {
            topics.present(&place.name).map(|(id, presence)| (*id, presence.clone())).collect::<Vec<_>>()
        };
        let entries = place.hub().map(|hub| hub.with(read)).unwrap_or_default();
        let mut present: Vec<Present<S>> = entries
            .into_iter()
            .filter_map(|(id, presence)| Present::read(place, id, presence, |state| place.read(state)))
            .collect();
        present.sort_by(|one, other| one.key.cmp(&other.key));
        present
    }

    /// Returns the joins and leaves as a stream, which begins with a join for each entry that there is.
    pub fn changes<S: DeserializeOwned>(&self) -> PresenceChanges<S> {
        PresenceChanges::new(self.0.clone())
    }

    /// Waits until this node knows who the members are, within the handle's deadline, and then does what [`synced`](Topic::synced) does.
    ///
    /// # Errors
    /// [`ErrorKind::Busy`] if the node is still starting by then, and those of `synced`.
    pub async fn caught_up(&self) -> Result<(), CallError> {
        catching_up::topics(&self.0.caller, self.0.hub()?, &self.0).await
    }

    /// Waits until this node has the entries of every member that answers. Only a node that has just started may lack some.
    ///
    /// # Errors
    /// [`ErrorKind::UnknownGroup`] if this node is no member of the group, and [`ErrorKind::Stopping`].
    pub async fn synced(&self) -> Result<(), CallError> {
        self.0.joined_hub().await?.until(|topics, now| Ok(topics.knows_members(now).then_some(()))).await
    }
}
