//! The messages of a topic, as a stream or for an actor.

use std::{
    fmt,
    marker::PhantomData,
    pin::Pin,
    sync::{
        Arc,
        atomic::{AtomicU64, Ordering},
    },
    task::{Context, Poll, ready},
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
    FutureExt as _, Stream, StreamExt as _,
    future::{AbortHandle, abortable},
};
use serde::de::DeserializeOwned;

use super::place::{InTopic, NameInGroup, event};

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
        let item = ready!(hub.poll(*id, task, |topics| topics.take(*id))).map(|delivery| match delivery {
            Delivery::Message(message) => {
                read(&message).map_err(|why| Gap { publisher: None, missed: Some(1), unreadable: Some(why.message) })
            }
            Delivery::Gap(gap) => Err(Gap { publisher: gap.publisher, missed: gap.missed, unreadable: None }),
        });
        if let Some(Err(gap)) = &item {
            place.caller.doors().reports.gap(place, gap);
        }
        Poll::Ready(item)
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
        let (counted, mut batches) = (gaps.clone(), messages.ready_chunks(AT_ONCE));
        let (forward, forwarding) = abortable(async move {
            while let Some(mut batch) = batches.next().await.filter(|_| to.connected()) {
                let last = batch.pop_if(|item| item.is_ok());
                for item in batch {
                    match item {
                        Ok(message) => to.do_send(message),
                        Err(gap) => {
                            counted.fetch_add(1, Ordering::Relaxed);
                            on_gap.iter().for_each(|on_gap| on_gap.do_send(gap.clone()));
                        }
                    }
                }
                // A new clone has a place of its own in the mailbox. An error means that the actor has stopped, which the next turn finds.
                if let Some(Ok(message)) = last {
                    let _ = to.clone().send(message).await;
                }
            }
        });
        doors.post(Box::pin(forward.map(drop)))?;
        Ok(Subscription { forwarding, gaps })
    }

    /// Returns how many [gaps](Gap) the actor has had.
    pub fn gaps(&self) -> u64 {
        self.gaps.load(Ordering::Relaxed)
    }
}
