//! The messages of a topic, as a stream or for an actor.

use std::{
    fmt,
    future::poll_fn,
    marker::PhantomData,
    panic::{AssertUnwindSafe, catch_unwind},
    pin::{Pin, pin},
    sync::{
        Arc,
        atomic::{AtomicU64, Ordering},
    },
    task::{Context, Poll},
};

use actix::{Message, Recipient};
use chinwag_protocol::{
    call::CallError,
    identity::Nid,
    packed::Packed,
    topics::{Delivery, Topics, WhenSlow},
    value::{Text, Value},
};
use futures_util::{
    FutureExt as _, Stream,
    future::{AbortHandle, Abortable, select},
};
use serde::de::DeserializeOwned;
use tokio::{
    sync::oneshot,
    task::{coop::consume_budget, unconstrained},
};

use super::place::{InTopic, NameInGroup, event};
use crate::{runtime::home::Home, wiring::reading::reading};

/// How many messages an actor gets before the node waits for it. A guess: enough to make the wait cheap, and few enough that an actor on
/// the node's thread does not block it for long.
const AT_ONCE: usize = 32;

/// The name of a subscriber, and whether publishers wait for it.
pub(super) type Subscriber = (Text, WhenSlow);

/// Messages of a topic that a subscriber does not get. It stands where they are missing, and is also logged and counted.
#[derive(Clone, Debug, PartialEq, Eq, Message, thiserror::Error)]
#[rtype(result = "()")]
#[non_exhaustive]
pub struct Gap {
    /// The node that has published them, if it is known to be one.
    pub publisher: Option<Nid>,
    /// How many they are. `None` if nobody knows, as after a publisher has failed; there may be none then.
    pub missed: Option<u64>,
    /// Why a message that has arrived could not be read as the subscriber's type.
    pub unreadable: Option<String>,
}

impl fmt::Display for Gap {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let of = self.publisher.map(|publisher| format!(" of {}", publisher.sid())).unwrap_or_default();
        match (&self.unreadable, self.missed) {
            (Some(why), _) => write!(f, "a message is missing, because {why}"),
            (None, Some(missed)) => write!(f, "{missed} messages{of} are missing"),
            (None, None) => write!(f, "messages{of} may be missing"),
        }
    }
}

impl Gap {
    /// Returns the gap as JavaScript and server-sent events have it: `{event: 'gap', missed, sid}`.
    pub fn to_value(&self) -> Value {
        let sid = self.publisher.map_or(Value::Null, |publisher| publisher.sid().as_str().into());
        event("gap", [("missed", self.missed.map_or(Value::Null, Value::from)), ("sid", sid)])
    }
}

/// The messages of a topic. Returned by [`Topic::messages`](super::Topic::messages). Dropping this ends the subscription.
///
/// Publishers wait while it is more than 1 MiB behind, unless it has taken nothing for
/// [`Settings::stall_time`](crate::settings::Settings::stall_time). It gets a [`Gap`] then, or at once if it has
/// [asked for that](super::Topic::when_slow).
#[must_use = "the subscription ends when this is dropped"]
#[derive(Debug)]
pub struct Messages<M>(InTopic, PhantomData<fn() -> M>);

impl<M: DeserializeOwned> Messages<M> {
    pub(super) async fn subscribe(
        place: Arc<NameInGroup<Topics>>,
        (name, when_slow): Subscriber,
    ) -> Result<Messages<M>, CallError> {
        let hub = place.joined_hub().await?;
        let (id, version) = hub.with(|topics| {
            topics.subscribe(hub.now(), &place.name).inspect(|(id, _)| topics.describe(*id, name, when_slow))
        })?;
        let messages = Messages(InTopic { place: place.clone(), id }, PhantomData);
        hub.work.notify_one();
        hub.until(|topics, now| Ok(topics.establish(now, &place.name, version).then_some(()))).await?;
        Ok(messages)
    }

    /// Waits for the next message or gap. Returns `None` once the node has ended. If the wait is cancelled, nothing is lost.
    pub async fn next(&mut self) -> Option<Result<M, Gap>> {
        futures_util::StreamExt::next(self).await
    }

    /// Says whether the reader is away for now, as a client that may connect again. Publishers do not wait for it meanwhile, and it gets
    /// a gap if it falls too far behind.
    pub fn set_away(&self, is_away: bool) {
        self.0.place.hub().into_iter().for_each(|hub| hub.with(|topics| topics.set_away(self.0.id, is_away)));
    }
}

impl Messages<Value> {
    /// Returns an item as JavaScript and server-sent events have it: `{event: 'message', message}`, or a [gap](Gap::to_value).
    pub fn to_event(item: Result<Value, Gap>) -> Value {
        item.map_or_else(|gap| gap.to_value(), |message| event("message", [("message", message)]))
    }
}

impl<M> Messages<M> {
    /// Polls for the next message, which `read` gets as it has arrived. All subscribers on a node get the same bytes, so they can share
    /// what they make of them. An error of `read` is a gap.
    pub fn poll_with<T>(
        &self,
        task: &mut Context<'_>,
        read: impl FnOnce(&Packed) -> Result<T, CallError>,
    ) -> Poll<Option<Result<T, Gap>>> {
        let InTopic { place, id } = &self.0;
        let Ok(hub) = place.hub() else { return Poll::Ready(None) };
        hub.poll(*id, task, |topics| topics.take(*id)).map(|delivery| Some(self.item_of(delivery?, read)))
    }

    /// Polls for the next few deliveries. Returns false after the last one.
    fn poll_many(&self, task: &mut Context<'_>, deliveries: &mut Vec<Delivery>) -> Poll<bool> {
        let InTopic { place, id } = &self.0;
        let Ok(hub) = place.hub() else { return Poll::Ready(false) };
        let take = |topics: &mut Topics| {
            deliveries.extend(std::iter::from_fn(|| topics.take(*id)).take(AT_ONCE));
            deliveries.first().map(drop)
        };
        hub.poll(*id, task, take).map(|taken| taken.is_some())
    }

    fn item_of<T>(&self, delivery: Delivery, read: impl FnOnce(&Packed) -> Result<T, CallError>) -> Result<T, Gap> {
        let item = match delivery {
            Delivery::Message(message) => {
                read(&message).map_err(|why| Gap { publisher: None, missed: Some(1), unreadable: Some(why.message) })
            }
            Delivery::Gap(gap) => Err(Gap { publisher: gap.publisher, missed: gap.missed, unreadable: None }),
        };
        item.inspect_err(|gap| self.0.place.caller.doors().reports.gap(&self.0.place, gap))
    }
}

impl<M: DeserializeOwned> Stream for Messages<M> {
    type Item = Result<M, Gap>;

    fn poll_next(self: Pin<&mut Self>, task: &mut Context<'_>) -> Poll<Option<Result<M, Gap>>> {
        self.poll_with(task, |message| self.0.place.read(message))
    }
}

/// The subscription of an actor to a topic. It ends when this is dropped, or when a message finds that the actor has stopped.
#[must_use = "the subscription ends when this is dropped"]
#[derive(Debug)]
pub struct Subscription {
    forwarding: AbortHandle,
    gaps: Arc<AtomicU64>,
}

impl Drop for Subscription {
    fn drop(&mut self) {
        self.forwarding.abort();
    }
}

impl Subscription {
    pub(super) fn forward<M>(
        messages: Messages<M>,
        to: Recipient<M>,
        on_gap: Option<Recipient<Gap>>,
    ) -> Result<Subscription, CallError>
    where
        M: Message<Result: Send> + DeserializeOwned + Send + 'static,
    {
        let (doors, gaps) = (messages.0.place.caller.doors().clone(), Arc::new(AtomicU64::new(0)));
        let (forwarding, registration) = AbortHandle::new_pair();
        let forwarder = Forwarder {
            messages,
            to,
            on_gap,
            gaps: gaps.clone(),
            home: Home::default(),
            subscription: forwarding.clone(),
        };
        doors.post(Box::pin(Abortable::new(forwarder.run(), registration).map(drop)))?;
        Ok(Subscription { forwarding, gaps })
    }

    /// Returns how many [gaps](Gap) the actor has had.
    pub fn gaps(&self) -> u64 {
        self.gaps.load(Ordering::Relaxed)
    }
}

/// Gives an actor the messages of a topic.
struct Forwarder<M: Message<Result: Send> + Send> {
    messages: Messages<M>,
    to: Recipient<M>,
    on_gap: Option<Recipient<Gap>>,
    gaps: Arc<AtomicU64>,
    home: Home,
    subscription: AbortHandle,
}

impl<M: Message<Result: Send> + DeserializeOwned + Send + 'static> Forwarder<M> {
    /// Begins on the node's thread, and goes on on the actor's, which saves waking a thread for nearly each message.
    async fn run(self) {
        let (forwarder, mut deliveries) = (Arc::new(self), Vec::new());
        while forwarder.home.elsewhere().is_none() {
            if !forwarder.forward(&mut deliveries).await {
                return;
            }
        }
        let (there, (mut running, ended)) = (forwarder.clone(), oneshot::channel::<()>());
        let rest = async move {
            let forward = async {
                let mut deliveries = Vec::new();
                while there.forward(&mut deliveries).await {}
            };
            // the channel closes when the subscription is dropped
            select(pin!(running.closed()), pin!(forward)).await;
        };
        forwarder.home.elsewhere().map(|home| home.spawn(rest));
        // nothing is sent, and the channel closes
        let _ = ended.await;
        // that thread may have ended before the actor
        while forwarder.forward(&mut deliveries).await {}
    }

    /// Sends the next few messages, and waits until the actor has handled the last one. Returns false once the subscription has ended.
    async fn forward(&self, deliveries: &mut Vec<Delivery>) -> bool {
        let Forwarder { messages, to, on_gap, gaps, home, subscription } = self;
        if !poll_fn(|task| messages.poll_many(task, deliveries)).await || !to.connected() || subscription.is_aborted() {
            return false;
        }
        let (place, count) = (&messages.0.place, deliveries.len());
        // the code that reads a message is the application's, and may panic
        let read = |message: &Packed| match catch_unwind(AssertUnwindSafe(|| message.read())) {
            Ok(read) => read.map_err(|why| place.unreadable(why)),
            Err(_) => Err(place.unreadable("reading it has panicked")),
        };
        let mut last = None;
        reading(&place.caller, || {
            for (number, delivery) in (1..).zip(deliveries.drain(..)) {
                match messages.item_of(delivery, read) {
                    Ok(message) if number == count => last = Some(message),
                    Ok(message) => to.do_send(message),
                    Err(gap) => {
                        gaps.fetch_add(1, Ordering::Relaxed);
                        on_gap.iter().for_each(|on_gap| on_gap.do_send(gap.clone()));
                    }
                }
            }
        });
        match last {
            // A new clone has a place of its own in the mailbox. An error means that the actor has stopped, which the next turn finds.
            Some(message) => {
                let mut handled = pin!(unconstrained(to.clone().send(message)));
                let _ = poll_fn(|task| home.locate(task, |task| handled.as_mut().poll(task))).await;
            }
            None => consume_budget().await,
        }
        true
    }
}
