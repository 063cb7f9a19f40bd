//! [`Offered`]: an actor that this node offers, and its methods.
//!
//! A method does not hold the address of its actor, so all unnamed actors of one type share one table of methods.

use std::{
    any::Any,
    fmt,
    sync::{
        Arc, OnceLock,
        atomic::{AtomicBool, AtomicUsize, Ordering},
    },
};

use chinwag_protocol::{
    call::{CallError, ErrorKind},
    identity::Gid,
    keys::listed_method,
    monitor::Down,
    value::{ConversionError, Object, Text, Value},
};
use futures_util::future::BoxFuture;
use tokio::{sync::Notify, task::coop::cooperative};

use crate::{
    delivery::{ActorMethods, Addressee, Handling, Inlet, Name, Unread},
    request::{Request, Response},
    runtime::{
        errors::has_stopped,
        work::{Work, WorkToken},
    },
};

/// The most messages in a row that an actor can leave unanswered until their callers give up. Then it gets one message at a time,
/// so that its mailbox takes no more memory. A guess: more than a node admits at a time by default.
pub(crate) const MAX_ABANDONED: usize = 4_096;

/// An actor that a node offers.
pub(crate) struct Offered {
    /// The name under which the actor is one of the node's own services.
    pub name: Text,
    pub inlet: Inlet,
    bindings: Binding,
    /// What all addresses of the actor have in common, if the node knows that.
    pub identity: Option<u64>,
    /// Whether a program beside the node runs the messages.
    pub is_program: bool,
    is_withdrawn: AtomicBool,
    /// Whether the actor has stopped before it was withdrawn.
    pub has_stopped: AtomicBool,
    restarts: AtomicUsize,
    /// Notified when the actor is restarted, closed or withdrawn, and when it has been removed.
    changes: Notify,
    under_way: AtomicUsize,
    /// How many callers have given up since the actor last answered.
    abandoned: AtomicUsize,
    /// The batches of one-way messages that the inbox has for an actor of one group, such as a singleton.
    pub in_inbox: OnceLock<Work>,
    /// Set for the instance of a key.
    pub gate: Option<Box<Gate>>,
}

/// Lets an actor refuse all further messages, while those that it has admitted still reach its mailbox. Only the node's thread uses it.
pub(crate) struct Gate {
    /// The group and the name of the keys to which the actor belongs.
    hosted: Arc<(Gid, Text)>,
    is_closed: AtomicBool,
    /// The messages that have passed it, and are in no queue of `delivery/` yet.
    admitted: Work,
}

impl Gate {
    pub(crate) fn new(hosted: Arc<(Gid, Text)>) -> Gate {
        Gate { hosted, is_closed: AtomicBool::new(false), admitted: Work::default() }
    }
}

/// An address of the actor, and the methods that send to it. The node's thread can add further ones while others read them.
struct Binding {
    address: Box<dyn AnyAddress>,
    methods: Arc<[Method]>,
    next: OnceLock<Box<Binding>>,
}

/// The address of an actor of the program, without its type.
pub(crate) trait AnyAddress: Any + Send + Sync {
    fn is_connected(&self) -> bool;

    /// Returns whether it lets the actor end with its last other address.
    fn is_weak(&self) -> bool;

    /// Lets an actor that the node has created answer the messages that it has, and then stops it.
    fn finish(&self) -> BoxFuture<'static, ()>;

    /// Returns how many messages such an actor has answered. The number wraps around.
    fn answered(&self) -> u32 {
        0
    }
}

/// Stands for the address of an offer that is no actor.
struct NoAddress;

impl AnyAddress for NoAddress {
    fn is_connected(&self) -> bool {
        true
    }

    fn is_weak(&self) -> bool {
        false
    }

    fn finish(&self) -> BoxFuture<'static, ()> {
        Box::pin(std::future::ready(()))
    }
}

/// A type of message that an offered actor handles.
#[derive(Clone)]
pub(crate) struct Method {
    pub name: Text,
    /// The JSON schemas of the message and its result, `{message, result}`, if the offer states them.
    pub schema: Option<Value>,
    pub performer: Performer,
}

/// What runs the messages of a method.
#[derive(Clone)]
pub(crate) enum Performer {
    /// A `LocalAddress<M>`, which also takes the messages of the same program.
    Actor(Arc<dyn TypedMethod>),
    /// It runs on the node's thread, and has no mailbox.
    Function(Arc<dyn Fn(Request) -> Response + Send + Sync>),
}

/// The part of a method that knows the types of its message and of its actor's address. All else is compiled once.
pub(crate) trait TypedMethod: Any + Send + Sync {
    /// Reads a message, and puts it into the mailbox. Returns `None` if the actor has stopped.
    fn send(&self, address: &dyn Any, message: Unread<'_>) -> Result<Option<Handling>, ConversionError>;
}

impl Method {
    pub(crate) fn typed(&self) -> Option<&dyn TypedMethod> {
        match &self.performer {
            Performer::Actor(typed) => Some(&**typed),
            Performer::Function(_) => None,
        }
    }
}

impl Offered {
    /// Returns the group and the name of the keys, if this is an instance of one.
    pub(crate) fn hosted(&self) -> Option<&(Gid, Text)> {
        self.gate.as_ref().map(|gate| &*gate.hosted)
    }

    pub(crate) fn new(name: Text, address: Box<dyn AnyAddress>, methods: Arc<[Method]>) -> Offered {
        Offered {
            name,
            inlet: Inlet::default(),
            bindings: Binding { address, methods, next: OnceLock::new() },
            identity: None,
            is_program: false,
            is_withdrawn: AtomicBool::new(false),
            has_stopped: AtomicBool::new(false),
            restarts: AtomicUsize::new(0),
            changes: Notify::new(),
            under_way: AtomicUsize::new(0),
            abandoned: AtomicUsize::new(0),
            in_inbox: OnceLock::new(),
            gate: None,
        }
    }

    /// Creates an offer of functions, or one that only holds a name.
    pub(crate) fn without_actor(name: Text, methods: Vec<Method>) -> Offered {
        Offered::new(name, Box::new(NoAddress), methods.into())
    }

    fn bindings(&self) -> impl Iterator<Item = &Binding> {
        std::iter::successors(Some(&self.bindings), |binding| binding.next.get().map(Box::as_ref))
    }

    pub(crate) fn methods(&self) -> impl Iterator<Item = &Method> {
        self.bindings().flat_map(|binding| &*binding.methods)
    }

    /// Returns the method with a name, and its index.
    pub(crate) fn method(&self, name: &str) -> Option<(usize, &Method)> {
        self.methods().enumerate().find(|(_, method)| method.name == name)
    }

    /// Returns the typed method with an index, and the address that it sends to.
    pub(crate) fn typed_method(&self, mut index: usize) -> Option<(&dyn TypedMethod, &dyn Any)> {
        for Binding { address, methods, .. } in self.bindings() {
            match methods.get(index) {
                Some(method) => return Some((method.typed()?, &**address)),
                None => index -= methods.len(),
            }
        }
        None
    }

    /// Adds methods to an actor without a name. The address is kept if it has methods, or is the first that keeps the actor alive. Only
    /// the node's thread may call this.
    pub(crate) fn add_methods(&self, address: Box<dyn AnyAddress>, methods: Vec<Method>) {
        let is_first_strong = !address.is_weak() && self.bindings().all(|binding| binding.address.is_weak());
        if let Some(last) = self.bindings().last()
            && (is_first_strong || !methods.is_empty())
        {
            last.next.get_or_init(|| Box::new(Binding { address, methods: methods.into(), next: OnceLock::new() }));
        }
    }

    /// Returns the schemas of the methods, by their names.
    pub(crate) fn schemas(&self) -> Value {
        let schema = |method: &Method| (method.name.clone(), method.schema.clone().unwrap_or(Value::Null));
        Value::Object(self.methods().map(schema).collect::<Object>())
    }

    /// Whether the actor runs.
    pub(crate) fn is_connected(&self) -> bool {
        self.bindings.address.is_connected()
    }

    /// Whether its [`Gate`] is closed.
    pub(crate) fn is_closed(&self) -> bool {
        self.gate.as_ref().is_some_and(|gate| gate.is_closed.load(Ordering::Relaxed))
    }

    /// Whether the node takes further messages for the actor.
    pub(crate) fn takes_messages(&self) -> bool {
        !self.is_closed() && self.is_connected()
    }

    /// Closes its gate, and waits until the messages that have passed are in a queue of `delivery/`.
    pub(crate) async fn close_gate(&self) {
        let Some(gate) = &self.gate else { return };
        gate.is_closed.store(true, Ordering::Relaxed);
        self.changes.notify_waiters();
        gate.admitted.until_idle().await;
    }

    /// Lets messages pass its gate, if it has an open one.
    pub(crate) fn admit(&self) -> Option<WorkToken> {
        self.gate.as_ref().filter(|_| !self.is_closed()).map(|gate| gate.admitted.begin())
    }

    /// Lets an actor that the node has created answer the messages in its mailbox, and then stops it.
    pub(crate) fn finish(&self) -> BoxFuture<'static, ()> {
        self.bindings.address.finish()
    }

    /// Returns how many messages such an actor has answered. The number wraps around.
    pub(crate) fn answered(&self) -> u32 {
        self.bindings.address.answered()
    }

    /// Whether the node no longer offers the actor.
    pub(crate) fn is_withdrawn(&self) -> bool {
        self.is_withdrawn.load(Ordering::Acquire)
    }

    /// Returns what the monitors of an actor hear that is withdrawn.
    pub(crate) fn end(&self) -> Down {
        if self.has_stopped.load(Ordering::Relaxed) { Down::Stopped } else { Down::Withdrawn }
    }

    /// Waits until the node no longer offers the actor.
    pub(crate) async fn withdrawn(&self) {
        self.until(|| self.is_withdrawn()).await;
    }

    /// Waits until something holds that changes when the actor is restarted, closed, withdrawn or removed.
    pub(crate) async fn until(&self, holds: impl Fn() -> bool) {
        let changed = async {
            loop {
                // first, so that no change from another thread is missed
                let change = self.changes.notified();
                if holds() {
                    return;
                }
                change.await;
            }
        };
        cooperative(changed).await;
    }

    /// Returns how often the actor has been created anew.
    pub(crate) fn restarts(&self) -> usize {
        self.restarts.load(Ordering::Acquire)
    }

    /// Tells those who monitor the actor that it has been created anew.
    pub(crate) fn note_restart(&self) {
        self.restarts.fetch_add(1, Ordering::Release);
        self.changes.notify_waiters();
    }

    /// Tells those who use the actor that the node no longer offers it.
    pub(crate) fn withdraw(&self) {
        self.is_withdrawn.store(true, Ordering::Release);
        self.changes.notify_waiters();
    }

    /// Counts a message among those that the actor has yet to answer. Nobody abandons a one-way message.
    pub(crate) fn enter(self: &Arc<Offered>, is_one_way: bool) -> Result<MailboxPermit, CallError> {
        let others = self.under_way.fetch_add(1, Ordering::Relaxed);
        let permit = MailboxPermit { offered: self.clone(), is_unanswered: true };
        if self.abandoned.load(Ordering::Relaxed) >= MAX_ABANDONED && others > 0 && !is_one_way {
            permit.refused();
            let message = format!("{} has left {MAX_ABANDONED} messages unanswered", self.name);
            return Err(CallError::new(ErrorKind::Busy, message));
        }
        Ok(permit)
    }
}

impl Addressee for Offered {
    fn inlet(&self) -> &Inlet {
        &self.inlet
    }

    fn name(&self, method: usize) -> Name {
        let method = self.methods().nth(method).map(|method| listed_method(&method.name).into()).unwrap_or_default();
        Name { service: self.name.clone(), method }
    }
}

impl ActorMethods for Offered {
    fn send(&self, method: usize, message: Unread<'_>) -> Result<Handling, CallError> {
        let stopped = || has_stopped(&self.name(method));
        let (typed, address) = self.typed_method(method).ok_or_else(stopped)?;
        let malformed = |why| CallError::argument(&self.name(method).to_string(), 1, "message", why);
        typed.send(address, message).map_err(malformed)?.ok_or_else(stopped)
    }
}

impl fmt::Debug for Offered {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Offered({})", self.name)
    }
}

/// Counts a message among those that an actor has yet to answer. If it is dropped before the answer, the caller has given up,
/// and the message may still take memory in the mailbox.
pub(crate) struct MailboxPermit {
    offered: Arc<Offered>,
    is_unanswered: bool,
}

impl MailboxPermit {
    /// Gives the permit back, because the actor has answered. It had then taken all earlier messages out of its mailbox.
    pub(crate) fn answered(mut self) {
        self.is_unanswered = false;
        self.offered.abandoned.store(0, Ordering::Relaxed);
    }

    /// Gives the permit back, because the message was not sent to the actor.
    pub(crate) fn refused(mut self) {
        self.is_unanswered = false;
    }
}

impl Drop for MailboxPermit {
    fn drop(&mut self) {
        self.offered.under_way.fetch_sub(1, Ordering::Relaxed);
        if self.is_unanswered {
            self.offered.abandoned.fetch_add(1, Ordering::Relaxed);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_actor_that_answers_nobody_gets_one_message_at_a_time_until_it_answers() {
        let silent = Arc::new(Offered::without_actor("silent".into(), Vec::new()));
        for _ in 0..MAX_ABANDONED {
            drop(silent.enter(false).ok().unwrap());
        }
        let first = silent.enter(false).ok().unwrap();
        for _ in 0..3 {
            assert_eq!(silent.enter(false).err().map(|error| error.kind), Some(ErrorKind::Busy));
        }
        first.answered();
        let both = [silent.enter(false), silent.enter(false)];
        assert!(both.iter().all(Result::is_ok));
    }
}
