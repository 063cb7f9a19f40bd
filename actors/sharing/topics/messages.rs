//! The messages of a topic, as a stream.

use std::{
    collections::VecDeque,
    fmt,
    marker::PhantomData,
    pin::Pin,
    sync::Arc,
    task::{Context, Poll},
};

use actix::Message;
use chinwag_protocol::{
    call::CallError,
    identity::Nid,
    packed::Packed,
    topics::{Delivery, Topics, WhenSlow},
    value::{Text, Value},
};
use futures_util::Stream;
use serde::de::DeserializeOwned;

use crate::{
    sharing::place::{InTopic, NameInGroup, event},
    wiring::{caller::Caller, reading::reading_with},
};

/// The name of a subscriber, and whether publishers wait for it.
pub(super) type Subscriber = (Text, WhenSlow);

/// What has come before a subscription.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Beginning {
    New,
    /// Its subscriber is a key that has moved, and whose last instance may have had a subscription.
    AfterMove,
}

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

/// The messages of a topic. Returned by [`Topic::messages`](crate::sharing::Topic::messages). Dropping this ends the subscription.
///
/// Publishers wait while it is more than 1 MiB behind, unless it has taken nothing for
/// [`Settings::stall_time`](crate::settings::Settings::stall_time). It gets a [`Gap`] then, or at once if it has
/// [asked for that](crate::sharing::Topic::when_slow).
#[must_use = "the subscription ends when this is dropped"]
pub struct Messages<M> {
    pub(super) subscriber: InTopic,
    /// Reads the messages, from the first one on.
    reader: Option<Caller>,
    message: PhantomData<fn() -> M>,
}

impl<M> fmt::Debug for Messages<M> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("Messages").field(&self.subscriber).finish()
    }
}

impl<M: DeserializeOwned> Messages<M> {
    pub(super) async fn subscribe(
        place: Arc<NameInGroup<Topics>>,
        (name, when_slow): Subscriber,
        beginning: Beginning,
    ) -> Result<Messages<M>, CallError> {
        let hub = place.joined_hub().await?;
        let (id, version) = hub.with(|topics| {
            topics.subscribe(hub.now(), &place.name).inspect(|(id, _)| topics.describe(*id, name, when_slow))
        })?;
        let messages = Messages::of(InTopic { place: place.clone(), id });
        if beginning == Beginning::AfterMove {
            hub.with(|topics| topics.add_gap(id));
        }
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
        if let Ok(hub) = self.subscriber.place.hub() {
            hub.with(|topics| topics.set_away(self.subscriber.id, is_away));
        }
    }
}

impl Messages<Value> {
    /// Returns an item as JavaScript and server-sent events have it: `{event: 'message', message}`, or a [gap](Gap::to_value).
    pub fn to_event(item: Result<Value, Gap>) -> Value {
        item.map_or_else(|gap| gap.to_value(), |message| event("message", [("message", message)]))
    }
}

impl<M> Messages<M> {
    fn of(subscriber: InTopic) -> Messages<M> {
        Messages { subscriber, reader: None, message: PhantomData }
    }

    /// Returns the same subscription, for a reader that brings its own way to read each message.
    pub(super) fn untyped(self) -> Messages<()> {
        Messages::of(self.subscriber)
    }

    /// Polls for the next message, which `read` gets as it has arrived. All subscribers on a node get the same bytes, so they can share
    /// what they make of them. An error of `read` is a gap.
    pub fn poll_with<T>(
        &self,
        task: &mut Context<'_>,
        read: impl FnOnce(&Packed) -> Result<T, CallError>,
    ) -> Poll<Option<Result<T, Gap>>> {
        let InTopic { place, id } = &self.subscriber;
        let Ok(hub) = place.hub() else { return Poll::Ready(None) };
        hub.poll(*id, task, |topics| topics.take(*id)).map(|delivery| Some(self.item_of(delivery?, read)))
    }

    /// Polls for the next few deliveries. Returns false after the last one.
    pub(super) fn poll_many(
        &self,
        task: &mut Context<'_>,
        most: usize,
        deliveries: &mut VecDeque<Delivery>,
    ) -> Poll<bool> {
        let InTopic { place, id } = &self.subscriber;
        let Ok(hub) = place.hub() else { return Poll::Ready(false) };
        let take = |topics: &mut Topics| {
            deliveries.extend(std::iter::from_fn(|| topics.take(*id)).take(most));
            deliveries.front().map(drop)
        };
        hub.poll(*id, task, take).map(|taken| taken.is_some())
    }

    pub(super) fn item_of<T>(
        &self,
        delivery: Delivery,
        read: impl FnOnce(&Packed) -> Result<T, CallError>,
    ) -> Result<T, Gap> {
        let item = match delivery {
            Delivery::Message(message) => {
                read(&message).map_err(|why| Gap { publisher: None, missed: Some(1), unreadable: Some(why.message) })
            }
            Delivery::Gap(gap) => Err(Gap { publisher: gap.publisher, missed: gap.missed, unreadable: None }),
        };
        item.inspect_err(|gap| self.subscriber.place.caller.wiring().reports.gap(&self.subscriber.place, gap))
    }
}

impl<M: DeserializeOwned> Stream for Messages<M> {
    type Item = Result<M, Gap>;

    fn poll_next(self: Pin<&mut Self>, task: &mut Context<'_>) -> Poll<Option<Result<M, Gap>>> {
        let messages = self.get_mut();
        let place = &messages.subscriber.place;
        let mut reader = messages.reader.take().or_else(|| Some(place.caller.on_its_own()));
        let read = |message: &Packed| reading_with(&mut reader, || message.read()).map_err(|why| place.unreadable(why));
        let polled = messages.poll_with(task, read);
        messages.reader = reader;
        polled
    }
}
