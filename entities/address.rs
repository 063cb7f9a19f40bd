//! [`EntityRef`] and [`KindRef`]: the addresses of an entity and of a kind, for any node and any thread.

use std::{fmt, marker::PhantomData, sync::Arc, time::Duration};

use chinwag::{CallError, Group, protocol::call::MAX_DEADLINE};
use serde::de::DeserializeOwned;

use crate::{
    answer,
    entity::{Entity, Handle, Message},
    query::{ListKeys, MAX_LISTED, Page},
    sender::Sender,
    trace::Trace,
    watch::{Watch, Watcher},
    wire::{DELETE, Envelope, KEYS},
};

/// Adds entities to a [`Group`].
pub trait GroupExt {
    /// Returns the address of the entity with this key. The node need not host any entity itself.
    fn entity<E: Entity>(&self, key: impl Into<String>) -> EntityRef<E>;

    /// Returns the address of all entities of a kind.
    fn entities<E: Entity>(&self) -> KindRef<E> {
        KindRef(self.entity(KEYS))
    }
}

impl GroupExt for Group {
    fn entity<E: Entity>(&self, key: impl Into<String>) -> EntityRef<E> {
        let node = self.node();
        let sender = self.gid().map(|gid| Sender::of(&node, gid, E::KIND));
        EntityRef {
            sender,
            key: key.into(),
            deadline: node.deadline(),
            trace: node.trace_context().map(|(parent, state)| Trace::new(parent, state)),
            entity: PhantomData,
        }
    }
}

/// The address of an entity. Returned by [`GroupExt::entity`].
///
/// A call begins when its future is first polled. Calls that are under way together take effect in any order.
///
/// The calls on an entity are linearizable, including reads and refused calls, and each takes effect once. No call fails when a host
/// drains, dies or falls silent. A call in plain JSON is as reliable as one from Rust as long as the node that received it keeps running.
pub struct EntityRef<E> {
    sender: Result<Arc<Sender>, CallError>,
    key: String,
    deadline: Duration,
    trace: Option<Box<Trace>>,
    entity: PhantomData<fn() -> E>,
}

impl<E: Entity> EntityRef<E> {
    /// Returns the same address, whose calls have this much time, and at most 10 minutes. Default: 5 s, or what the group's handle has.
    #[must_use]
    pub fn with_deadline(&self, deadline: Duration) -> EntityRef<E> {
        EntityRef { deadline: deadline.min(MAX_DEADLINE), ..self.clone() }
    }

    /// Calls the entity. The call takes effect once, although it is repeated on other hosts until it has an answer.
    ///
    /// The next host is tried once a host has been silent for 2 s. A host whose handlers are merely slow keeps its
    /// keys.
    ///
    /// # Errors
    /// [`CallError::performed`] says whether the call has taken effect. After `Unknown`, it may have, or may still do so. Use
    /// [`send_with_id`](EntityRef::send_with_id) for calls that you repeat then. An `Err` of the handler is part of the answer.
    pub fn send<M: Message>(&self, message: M) -> impl Future<Output = Result<M::Reply, CallError>> + Send + use<E, M>
    where
        E: Handle<M>,
    {
        self.call(Envelope::new(&self.key, M::NAME, &message))
    }

    /// Calls the entity once for `id`. A later call on this key with the same id gets the first answer, even if that is
    /// an `Err`, and does not run. A key keeps each such id for [10 minutes](crate::Entities::keep_ids_for), and its
    /// last 1,024 ids for 24 hours.
    ///
    /// # Errors
    /// As [`send`](EntityRef::send), and `BadArgument` if the id is that of another type of message.
    pub fn send_with_id<M: Message>(
        &self,
        id: &str,
        message: M,
    ) -> impl Future<Output = Result<M::Reply, CallError>> + Send + use<E, M>
    where
        E: Handle<M>,
    {
        self.call(Envelope::new(&self.key, M::NAME, &message).map(|call| Envelope { id: Some(id.to_owned()), ..call }))
    }

    /// Answers from the copy that the host has in memory, without the store and without waiting for other calls. **The
    /// answer can be stale,** by up to [2 minutes](crate::Entities::idle_after). A host without a copy loads it.
    ///
    /// # Errors
    /// As [`send`](EntityRef::send), and `BadArgument` if the handler changes anything.
    pub fn read_cached<M: Message>(
        &self,
        message: M,
    ) -> impl Future<Output = Result<M::Reply, CallError>> + Send + use<E, M>
    where
        E: Handle<M>,
    {
        self.call(Envelope::new(&self.key, M::NAME, &message).map(|call| Envelope { is_cached: true, ..call }))
    }

    /// Returns the answer of a message now, and again after each change of the state. The handler runs on committed
    /// states only, and has a timeout of 2.5 s. It must not change the state, tell, publish or call other entities. See
    /// [`Watch`].
    pub fn watch<M: Message>(&self, message: M) -> Watch<M::Reply>
    where
        E: Handle<M>,
    {
        Watch::new(
            self.sender.clone().and_then(|sender| Watcher::join(&sender, Envelope::new(&self.key, M::NAME, &message)?)),
        )
    }

    /// Deletes the state and the alarm, even if the state cannot be read. The next call finds the default.
    ///
    /// # Errors
    /// As [`send`](EntityRef::send).
    pub fn delete(&self) -> impl Future<Output = Result<(), CallError>> + Send + use<E> {
        self.call(Envelope::new(&self.key, DELETE, &()))
    }

    fn call<R: DeserializeOwned>(
        &self,
        call: Result<Envelope, CallError>,
    ) -> impl Future<Output = Result<R, CallError>> + Send + use<E, R> {
        let sender = self.sender.clone();
        let deadline = self.deadline;
        let trace = self.trace.clone();
        async move {
            let sender = sender?;
            let answer = sender.clone().call(Envelope { trace, ..call? }, deadline).await?;
            sender.node.reading(|| answer::read(&answer))
        }
    }
}

impl<E> Clone for EntityRef<E> {
    fn clone(&self) -> EntityRef<E> {
        EntityRef { sender: self.sender.clone(), key: self.key.clone(), trace: self.trace.clone(), ..*self }
    }
}

impl<E: Entity> fmt::Debug for EntityRef<E> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "EntityRef({} {:?})", E::KIND, self.key)
    }
}

/// The address of all entities of a kind. Returned by [`GroupExt::entities`].
pub struct KindRef<E>(EntityRef<E>);

impl<E: Entity> KindRef<E> {
    /// Lists the keys that begin with `prefix` and have a state, ordered by their bytes. The empty prefix lists all.
    ///
    /// An entity that has only sent messages has no state yet. A page costs the same in a table of any size, except
    /// that the query has to skip the entities that were deleted within the last day.
    pub fn keys(&self, prefix: impl Into<String>) -> Keys<E> {
        Keys { hosts: self.0.clone(), prefix: prefix.into(), after: None, size: MAX_LISTED, has_ended: false }
    }
}

impl<E: Entity> fmt::Debug for KindRef<E> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "KindRef({})", E::KIND)
    }
}

/// The keys of a kind, in pages. Returned by [`KindRef::keys`].
///
/// A listing is not a snapshot. A key that exists all the time is listed once. One that is created or deleted meanwhile may be missing.
#[must_use = "nothing is listed until `next_page` is awaited"]
pub struct Keys<E> {
    hosts: EntityRef<E>,
    prefix: String,
    after: Option<String>,
    size: usize,
    has_ended: bool,
}

impl<E: Entity> Keys<E> {
    /// Begins after this key, such as the last one of an earlier page. The key need not exist.
    pub fn after(self, key: impl Into<String>) -> Keys<E> {
        Keys { after: Some(key.into()), has_ended: false, ..self }
    }

    /// Sets how many keys each page but the last has. Range: from 1. Default: 1,000.
    pub fn page_size(self, size: usize) -> Keys<E> {
        Keys { size: size.max(1), ..self }
    }

    /// Returns the next page, or `None` after the last. No page is empty. After an error or a cancellation, it tries the same page again.
    ///
    /// # Errors
    /// `Unsupported` if the backend cannot list, `BadArgument` for a prefix that no key can have, and those of [`EntityRef::send`].
    pub async fn next_page(&mut self) -> Result<Option<Vec<String>>, CallError> {
        let mut keys = Vec::new();
        let mut has_ended = self.has_ended;
        let mut query =
            ListKeys { prefix: self.prefix.clone(), after: self.after.clone(), most: Some(self.size.min(MAX_LISTED)) };
        while !has_ended && keys.len() < self.size {
            let page: Page = self.hosts.call(Envelope::new(KEYS, KEYS, &query)).await?;
            keys.extend(page.keys);
            has_ended = page.next.is_none();
            query.after = page.next;
            // large steps get past the rows of deleted entities sooner
            query.most = None;
        }
        self.has_ended = has_ended && keys.len() <= self.size;
        keys.truncate(self.size);
        self.after = keys.last().cloned();
        Ok(Some(keys).filter(|keys| !keys.is_empty()))
    }
}

impl<E: Entity> fmt::Debug for Keys<E> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Keys({} {:?})", E::KIND, self.prefix)
    }
}
