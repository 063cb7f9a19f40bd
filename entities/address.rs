//! [`EntityRef`]: the address of an entity, for any node and any thread.

use std::{fmt, marker::PhantomData, sync::Arc, time::Duration};

use chinwag::{CallError, Group, protocol::call::MAX_DEADLINE};
use serde::de::DeserializeOwned;

use crate::{
    answer,
    entity::{Entity, Handle, Message},
    sender::Sender,
    wire::{DELETE, Envelope},
};

/// Adds entities to a [`Group`].
pub trait GroupExt {
    /// Returns the address of the entity with this key. The node need not host any entity itself.
    fn entity<E: Entity>(&self, key: impl Into<String>) -> EntityRef<E>;
}

impl GroupExt for Group {
    fn entity<E: Entity>(&self, key: impl Into<String>) -> EntityRef<E> {
        let node = self.node();
        let sender = self.gid().map(|gid| Sender::of(&node, gid, E::KIND));
        EntityRef { sender, key: key.into(), deadline: node.deadline(), entity: PhantomData }
    }
}

/// The address of an entity. Returned by [`GroupExt::entity`].
///
/// A call begins when its future is first polled. Calls that are under way together take effect in any order.
pub struct EntityRef<E> {
    sender: Result<Arc<Sender>, CallError>,
    key: String,
    deadline: Duration,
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
    /// # Errors
    /// [`CallError::performed`] says whether the call has taken effect. After `Unknown`, it may have, or may still do so. Use
    /// [`send_with_id`](EntityRef::send_with_id) for calls that you repeat then. An `Err` of the handler is part of the answer.
    pub fn send<M: Message>(&self, message: M) -> impl Future<Output = Result<M::Reply, CallError>> + Send + use<E, M>
    where
        E: Handle<M>,
    {
        self.call(Envelope::new(&self.key, M::NAME, &message))
    }

    /// Does what [`send`](EntityRef::send) does. A later call on this key with the same id gets the first answer, also if that is an `Err`,
    /// and does not run. A key keeps its last 1,024 ids for 24 hours, and every id until the deadline of its call.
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

    /// Answers from the copy that the host has in memory, without the store and without waiting for other calls. **The answer can be
    /// stale.** A host without a copy loads it.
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

    /// Deletes the state and the alarm. The next call finds the default.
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
        let (sender, deadline) = (self.sender.clone(), self.deadline);
        async move { answer::read(&sender?.call(call?, deadline).await?) }
    }
}

impl<E> Clone for EntityRef<E> {
    fn clone(&self) -> EntityRef<E> {
        EntityRef { sender: self.sender.clone(), key: self.key.clone(), ..*self }
    }
}

impl<E: Entity> fmt::Debug for EntityRef<E> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "EntityRef({} {:?})", E::KIND, self.key)
    }
}
