//! What an application implements: [`Entity`], its [`Message`]s, and a [`Handle`] for each.

use std::{
    any::type_name,
    fmt,
    marker::PhantomData,
    panic::resume_unwind,
    rc::Rc,
    sync::Arc,
    time::{Duration, SystemTime},
};

use chinwag::{
    CallError, ErrorKind, Group,
    protocol::call::{TraceParent, TraceState},
};
use serde::{Serialize, de::DeserializeOwned};

use crate::{
    answer,
    effects::{AlarmChange, Effects},
    migration::{MigrationError, OldState},
    sorted::sorted_json,
    wire::{Envelope, bad_argument, brief},
};

/// The state behind one key. It begins as the default, and is stored as JSON.
///
/// Each call gets a value that is read from that JSON, so a field that serde skips does not outlast the call. A type can gain fields that
/// are an `Option` or have `#[serde(default)]`. Any other change needs a [version](Entity::STATE_VERSION).
pub trait Entity: Default + Serialize + DeserializeOwned + 'static {
    /// The name of the type in the store and in paths: ASCII letters, digits, `_` and `-`.
    const KIND: &'static str;

    /// The version of the state's shape. Raise it when the shape changes. A host leaves a state with a later version than its own alone,
    /// and the call goes to a host that can read it.
    const STATE_VERSION: u32 = 0;

    /// Brings a state of any earlier version to this one. The default reads the JSON as it is.
    ///
    /// The result is committed with the next call, even one that only reads, and is never migrated to this version
    /// again. Until then, this can run several times on the old state, for example for watches and cached reads, so its
    /// result must depend on that state alone.
    ///
    /// # Errors
    /// If the state cannot be migrated. The call then fails with `Unsupported`, and the state stays as it is. A panic has the same effect.
    fn migrate_state(old: OldState<'_>) -> Result<Self, MigrationError> {
        old.read()
    }

    /// Handles the [alarm](Context::wake_after). It runs at least once, and its changes are committed once. A run has
    /// a deadline of 30 s, and the alarm stays due if it misses that.
    fn wake(&mut self, context: &mut Context<Self>) -> impl Future<Output = ()> {
        let _ = context;
        async {}
    }
}

/// A message for entities.
pub trait Message: Serialize + DeserializeOwned + 'static {
    /// The name by which the message is sent, also over HTTP: ASCII letters, digits, `_` and `-`.
    const NAME: &'static str;

    /// The answer. If it is a `Result`, an `Err` discards all that the handler has changed.
    type Reply: Serialize + DeserializeOwned;
}

/// Handles a message. An entity handles one at a time, also while a handler awaits something.
///
/// The answer leaves once the change is committed. A handler that returns an `Err`, panics, exceeds a limit, or has not ended by the
/// deadline changes nothing.
///
/// **A handler can run more than once for one call,** on a state that turns out to be outdated. Only one run is committed, but the I/O of
/// each happens. Give such I/O an id, or do it in the handler of a message that you [`tell`](Other::tell).
pub trait Handle<M: Message>: Entity {
    /// Runs on the node's thread, and must not block it, unless the kind has [a thread of its
    /// own](crate::Entities::on_own_thread).
    fn handle(&mut self, message: M, context: &mut Context<Self>) -> impl Future<Output = M::Reply>;
}

/// What a handler can do beside changing its state.
pub struct Context<E>(pub(crate) Rc<Effects>, pub(crate) PhantomData<E>);

impl<E: Entity> Context<E> {
    /// Returns the key of this entity.
    pub fn key(&self) -> &str {
        &self.0.call.key
    }

    /// Returns the group that hosts the entity. Do not call entities through it, because such calls are not recognized when the handler
    /// runs again. Use [`entity`](Context::entity), and [`publish`](Context::publish) for topics.
    pub fn group(&self) -> Group {
        self.0.group()
    }

    /// Returns the resource of this type, which the host got from [`Entities::with`](crate::Entities::with).
    ///
    /// # Panics
    /// If there is none. That is a fault of the host and no answer of the entity: the call fails with `Unsupported` and
    /// the name of the type, and a one-way message waits until the host is repaired.
    pub fn resource<R: Send + Sync + 'static>(&self) -> Arc<R> {
        self.try_resource().unwrap_or_else(|| {
            let why = format!(
                "the host of {} has no resource of the type {}; add one with `with`",
                E::KIND,
                type_name::<R>()
            );
            resume_unwind(Box::new(CallError::new(ErrorKind::Unsupported, why)))
        })
    }

    /// Returns the resource of this type, if the host has one.
    pub fn try_resource<R: Send + Sync + 'static>(&self) -> Option<Arc<R>> {
        self.0.resources.find()
    }

    /// Returns the time of the store, in whole milliseconds. Alarms and delayed messages follow this clock, and it is virtual in a
    /// simulation. A host's reading can lag by a round trip to the store.
    pub fn now(&self) -> SystemTime {
        SystemTime::UNIX_EPOCH + Duration::from_millis(self.0.store.clock().now().try_into().unwrap_or(0))
    }

    /// Returns the `traceparent` of the call, or of the call that has told this message. Calls and messages of the context pass it on.
    pub fn trace(&self) -> Option<TraceParent> {
        Some(self.0.call.trace.as_ref()?.read()?.0)
    }

    /// Returns the `tracestate` that has come with the [trace](Context::trace).
    pub fn trace_state(&self) -> Option<TraceState> {
        self.0.call.trace.as_ref()?.read()?.1
    }

    /// Publishes a message on a topic of the group, after the commit. A run that is not committed publishes nothing.
    ///
    /// It is published **at most once**: it is lost if the host crashes right after the commit, or never learns that the commit succeeded.
    /// A name or a message that exceeds its limit fails the call.
    pub fn publish(&self, topic: impl AsRef<str>, message: impl Serialize) {
        self.0.publish(topic.as_ref(), &message);
    }

    /// Sets the one alarm of this entity, which calls [`Entity::wake`]. It follows the clock of the store.
    pub fn wake_after(&mut self, time: Duration) {
        self.0.wanted.borrow_mut().alarm = Some(AlarmChange::WakeAfter(time));
    }

    /// Removes the alarm.
    pub fn cancel_alarm(&mut self) {
        self.0.wanted.borrow_mut().alarm = Some(AlarmChange::Cancel);
    }

    /// Cancels the delayed message to which this entity has given this [name](Other::tell_after_named). Returns whether
    /// there was one that had not fallen due. Such a message never runs, once this handler is committed, and no longer
    /// counts toward the limit of the outbox. If the handler returns an `Err`, the message is still sent.
    pub fn cancel_named(&mut self, name: impl AsRef<str>) -> bool {
        self.0.cancel(name.as_ref())
    }

    /// Deletes the state and the alarm when the handler ends. The next call finds the default. One-way messages still leave, also
    /// delayed ones.
    pub fn delete(&mut self) {
        self.0.wanted.borrow_mut().deletes = true;
    }

    /// Returns the address of an entity of the same group.
    pub fn entity<T: Entity>(&self, key: impl Into<String>) -> Other<T> {
        Other { effects: self.0.clone(), key: key.into(), entity: PhantomData }
    }
}

impl<E: Entity> fmt::Debug for Context<E> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Context({} {:?})", E::KIND, self.key())
    }
}

/// An entity as the handler of another one addresses it.
pub struct Other<E> {
    effects: Rc<Effects>,
    key: String,
    entity: PhantomData<E>,
}

impl<E: Entity> Other<E> {
    /// Sends a one-way message. It is committed with the state of the handler, and then takes effect once, after the earlier ones to the
    /// same entity. A key or a message that exceeds its limit, or that could not be read again, fails the call of the handler.
    ///
    /// The message runs once, however late a host sends it again, and waits only for its own receiver. Messages that
    /// wait for a receiver delay no timer, and calls to that receiver take priority over them. A receiver that is
    /// already handling one-way messages turns to the waiting calls after 100 ms.
    pub fn tell<M: Message>(&self, message: M)
    where
        E: Handle<M>,
    {
        self.post(&message, None, None);
    }

    /// Sends a [one-way message](Other::tell) once `delay` is over, by the clock of the store. Until then it holds up no other message. Only
    /// one with a [name](Other::tell_after_named) can be cancelled.
    ///
    /// A call from outside fails with `LimitExceeded` if its entity would have more than 1,024 delayed messages or 4 MiB of them, and
    /// with `Unsupported` until the tables have been [upgraded](crate::Store::upgrade) to version 2.
    ///
    /// A delayed message is as durable as any other, and is never early. When it is due, it joins the queue for its
    /// receiver, even while a handler of its sender awaits something.
    pub fn tell_after<M: Message>(&self, delay: Duration, message: M)
    where
        E: Handle<M>,
    {
        self.post(&message, Some(delay), None);
    }

    /// Sends a [delayed message](Other::tell_after), and gives it a name of 1 to 128 bytes. By that name, its sender can
    /// [cancel](Context::cancel_named) it until it falls due.
    ///
    /// It replaces the sender's message with the same name, whichever receiver that has. Returns whether there was one that had not fallen due.
    pub fn tell_after_named<M: Message>(&self, name: impl AsRef<str>, delay: Duration, message: M) -> bool
    where
        E: Handle<M>,
    {
        let has_replaced = self.effects.cancel(name.as_ref());
        self.post(&message, Some(delay), Some(name.as_ref()));
        has_replaced
    }

    fn post<M: Message>(&self, message: &M, delay: Option<Duration>, name: Option<&str>) {
        // such a message would wait forever
        let unreadable = |why| bad_argument(format!("the message {} could not be read again: {}", M::NAME, brief(why)));
        let check = |call: Envelope| serde_json::from_str::<M>(&call.body).map(|_| call).map_err(unreadable);
        self.effects.tell(E::KIND, Envelope::new(&self.key, M::NAME, message).and_then(check), delay, name);
    }

    /// Calls the entity now, and waits for its answer. The call is **not undone** if the handler fails later. If the
    /// handler runs again and makes the same call, it gets the first answer.
    ///
    /// A call with a different message is a new call. Two messages count as the same even if a `HashMap` or a `HashSet`
    /// in them has another order.
    ///
    /// If two separate calls make two entities await each other, both are deadlocked until their deadline.
    ///
    /// # Errors
    /// `TooDeep` at once if the entity waits for this handler, and the errors of [`EntityRef::send`](crate::EntityRef::send).
    pub async fn send<M: Message>(&self, message: M) -> Result<M::Reply, CallError>
    where
        E: Handle<M>,
    {
        let call = Envelope::new(&self.key, M::NAME, &message)?;
        let sorted = sorted_json(&message).unwrap_or_else(|_| call.body.clone());
        let answer = self.effects.send(E::KIND, call, &sorted).await?;
        self.effects.sender.node.reading(|| answer::read(&answer))
    }
}

impl<E: Entity> fmt::Debug for Other<E> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Other({} {:?})", E::KIND, self.key)
    }
}
