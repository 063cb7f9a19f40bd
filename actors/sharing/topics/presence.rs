//! Who is present in a topic.

use std::{
    marker::PhantomData,
    pin::Pin,
    sync::Arc,
    task::{Context, Poll, ready},
};

use chinwag_protocol::{
    call::CallError,
    identity::Nid,
    packed::Packed,
    topics::{EntryId, Presence, Topics},
    value::{Text, Value},
    watcher::Difference,
};
use futures_util::Stream;
use serde::{Serialize, de::DeserializeOwned};

use crate::sharing::place::{InTopic, NameInGroup, event};

/// An entry of presence.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Present<S> {
    /// Who is present. Somebody who is tracked twice, as in two windows, has two entries with this key.
    pub key: String,
    /// What the entry says.
    pub state: S,
    /// The node that tracks it.
    pub node: Nid,
    /// Tells the entries of that node apart.
    pub number: u64,
}

impl<S> Present<S> {
    /// Reads an entry. One of another type is reported.
    pub(super) fn read(
        place: &NameInGroup<Topics>,
        (node, number): EntryId,
        presence: Presence,
        read: impl Fn(&Packed) -> Result<S, CallError>,
    ) -> Option<Present<S>> {
        let state = read(&presence.state).inspect_err(|why| place.report(why)).ok()?;
        Some(Present { key: presence.key.into(), state, node, number })
    }
}

impl Present<Value> {
    /// Returns the entry as JavaScript and HTTP have it: `{id, key, state}`.
    pub fn to_value(&self) -> Value {
        Value::Object(self.fields().into_iter().collect())
    }

    fn fields(&self) -> [(&'static str, Value); 3] {
        let id = format!("{}-{}", &self.node.to_string()[..16], self.number);
        [("id", id.into()), ("key", self.key.as_str().into()), ("state", self.state.clone())]
    }
}

/// An entry of this node in a topic. It ends when this is dropped, or with the node.
///
/// The entry disappears from the other members when its node fails, and returns with the node.
#[must_use = "the entry ends when this is dropped"]
#[derive(Debug)]
pub struct Tracked {
    entry: InTopic,
    key: Text,
}

impl Tracked {
    pub(super) async fn new(place: Arc<NameInGroup<Topics>>, key: Text, state: Packed) -> Result<Tracked, CallError> {
        let hub = place.joined_hub().await?;
        let presence = Presence { key: key.clone(), state };
        let (id, version) = hub.with(|topics| topics.track(hub.now(), &place.name, None, presence))?;
        let tracked = Tracked { entry: InTopic { place: place.clone(), id }, key };
        tracked.confirm(version).await.map(|()| tracked)
    }

    /// Replaces what the entry says. Returns once every member that answers has it.
    ///
    /// # Errors
    /// As [`Topic::track`](crate::sharing::Topic::track). The entry is unchanged then.
    pub async fn update(&self, state: impl Serialize) -> Result<(), CallError> {
        let InTopic { place, id } = &self.entry;
        let presence = Presence { key: self.key.clone(), state: place.pack(&state)? };
        let hub = place.joined_hub().await?;
        let (_, version) = hub.with(|topics| topics.track(hub.now(), &place.name, Some(*id), presence))?;
        self.confirm(version).await
    }

    /// Waits until the members have this node's entries, and this node has theirs.
    async fn confirm(&self, version: u64) -> Result<(), CallError> {
        let hub = self.entry.place.hub()?;
        hub.work.notify_one();
        hub.until(|topics, now| Ok((topics.is_confirmed(now, version) && topics.knows_members(now)).then_some(())))
            .await
    }
}

/// A change of who is present.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum PresenceChange<S> {
    /// An entry is new, or back with its node.
    Joined(Present<S>),
    /// An entry has another state.
    Updated(Present<S>),
    /// An entry has ended, or its node is gone. This is its last state.
    Left(Present<S>),
}

impl PresenceChange<Value> {
    /// Returns the change as JavaScript and server-sent events have it: `{event: 'joined' | 'updated' | 'left', id, key, state}`.
    pub fn to_value(&self) -> Value {
        match self {
            PresenceChange::Joined(present) => event("joined", present.fields()),
            PresenceChange::Updated(present) => event("updated", present.fields()),
            PresenceChange::Left(present) => event("left", present.fields()),
        }
    }
}

/// The changes of who is present in a topic, beginning with all who are. Returned by [`Topic::changes`](crate::sharing::Topic::changes).
///
/// A reader that falls behind skips what is no longer true, so it always arrives at the present entries and never has a gap.
#[must_use = "changes are received with `next`"]
#[derive(Debug)]
pub struct PresenceChanges<S>(InTopic, PhantomData<fn() -> S>);

impl<S: DeserializeOwned> PresenceChanges<S> {
    pub(super) fn new(place: Arc<NameInGroup<Topics>>) -> PresenceChanges<S> {
        let id = place.hub().map(|hub| hub.with(|topics| topics.watch(hub.now(), &place.name)));
        if let Ok(hub) = place.hub() {
            hub.work.notify_one();
        }
        PresenceChanges(InTopic { id: id.unwrap_or_default(), place }, PhantomData)
    }

    /// Waits for the next change. Returns `None` once the node has ended. If the wait is cancelled, nothing is lost.
    pub async fn next(&mut self) -> Option<PresenceChange<S>> {
        futures_util::StreamExt::next(self).await
    }
}

impl<S: DeserializeOwned> Stream for PresenceChanges<S> {
    type Item = PresenceChange<S>;

    fn poll_next(self: Pin<&mut Self>, task: &mut Context<'_>) -> Poll<Option<PresenceChange<S>>> {
        self.poll_with(task, |state| self.0.place.read(state))
    }
}

impl<S> PresenceChanges<S> {
    /// Polls for the next change, whose state `read` gets as in [`Messages::poll_with`](crate::sharing::Messages::poll_with).
    pub fn poll_with<T>(
        &self,
        task: &mut Context<'_>,
        read: impl Fn(&Packed) -> Result<T, CallError>,
    ) -> Poll<Option<PresenceChange<T>>> {
        let InTopic { place, id } = &self.0;
        let Ok(hub) = place.hub() else { return Poll::Ready(None) };
        while let Some(difference) = ready!(hub.poll(*id, task, |topics| topics.take_change(&place.name, *id))) {
            let change = match difference {
                Difference::Added(id, presence) => {
                    Present::read(place, id, presence, &read).map(PresenceChange::Joined)
                }
                Difference::Changed(id, presence) => {
                    Present::read(place, id, presence, &read).map(PresenceChange::Updated)
                }
                Difference::Removed(id, presence) => {
                    Present::read(place, id, presence, &read).map(PresenceChange::Left)
                }
            };
            if change.is_some() {
                return Poll::Ready(change);
            }
        }
        Poll::Ready(None)
    }
}
