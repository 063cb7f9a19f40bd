//! What a delivery knows of an actor: its thread, its messages in a queue, and how a message gets into its mailbox.

use std::{
    fmt,
    sync::{
        OnceLock,
        atomic::{AtomicBool, AtomicUsize, Ordering},
    },
};

use chinwag_protocol::{
    call::{Answer, CallError},
    packed::Packed,
    value::{Text, Value},
};
use futures_util::future::BoxFuture;

use crate::{
    request::Origin,
    runtime::thread::{Thread, ThreadName},
};

/// The state of the way to one actor.
#[derive(Debug, Default)]
pub(crate) struct Inlet {
    /// An actor wakes whatever waits for its answer, and it does so on its own thread.
    thread: OnceLock<Thread>,
    /// Whether the actor has answered before its sender went on. That shows another thread, but not which.
    has_preempted: AtomicBool,
    /// How many parts of batches wait for it in a queue, and whether that is the queue of its thread rather than the node's.
    waiting: AtomicUsize,
    waits_on_own_thread: AtomicBool,
    /// The memory of its unattended letters.
    pub(super) unattended_bytes: AtomicUsize,
}

impl Inlet {
    /// Returns the actor's thread, once an answer has shown it.
    pub(crate) fn thread(&self) -> Option<&Thread> {
        self.thread.get()
    }

    /// Returns whether the actor is known to run on another thread than this one.
    pub(super) fn is_away_from(&self, thread: ThreadName) -> bool {
        self.thread().map_or_else(|| self.has_preempted.load(Ordering::Relaxed), |own| own.name != thread)
    }

    /// Notes that the actor answers on the thread that calls this.
    pub(super) fn note_thread(&self) {
        self.thread.get_or_init(Thread::current);
    }

    pub(super) fn note_preemption(&self) {
        self.has_preempted.store(true, Ordering::Relaxed);
    }

    /// Returns whether messages wait for the actor in a queue.
    pub(crate) fn has_waiting(&self) -> bool {
        self.waiting.load(Ordering::Acquire) > 0
    }

    /// Returns whether those wait in the queue of its thread.
    pub(super) fn waits_on_own_thread(&self) -> bool {
        self.waits_on_own_thread.load(Ordering::Relaxed)
    }

    /// Counts a part of a batch that joins a queue. Only the node's thread does that.
    pub(super) fn join_queue(&self, is_of_own_thread: bool) {
        self.waits_on_own_thread.store(is_of_own_thread, Ordering::Relaxed);
        self.waiting.fetch_add(1, Ordering::Release);
    }

    /// Notes that the messages of such a part are in the mailbox, or never will be.
    pub(super) fn leave_queue(&self) {
        self.waiting.fetch_sub(1, Ordering::Release);
    }

    /// Returns the memory of the actor's unattended letters that have no answer.
    pub(crate) fn unattended_bytes(&self) -> usize {
        self.unattended_bytes.load(Ordering::Relaxed)
    }
}

/// An actor, as the answers to its messages need it.
pub(crate) trait Addressee: Send + Sync {
    fn inlet(&self) -> &Inlet;

    /// Returns the name of the method with this index.
    fn name(&self, method: usize) -> Name;
}

/// An actor whose methods read their messages.
pub(crate) trait ActorMethods: Addressee {
    /// Reads a message, and puts it into the mailbox. This runs code of the application, which may panic.
    ///
    /// # Errors
    /// A refusal, if the message is malformed or the actor has stopped.
    fn send(&self, method: usize, message: Unread<'_>) -> Result<Handling, CallError>;
}

/// The name of a method for errors, `inventory.reserve`.
pub(crate) struct Name {
    pub service: Text,
    /// Empty for an actor that has only one.
    pub method: Text,
}

impl fmt::Display for Name {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let dot = if self.method.is_empty() { "" } else { "." };
        write!(f, "{}{dot}{}", self.service, self.method)
    }
}

/// A message that is not of its type yet.
pub(crate) struct Unread<'a> {
    pub body: Body<'a>,
    pub wanted: Wanted,
    /// Returns the origin of the calls that its handler makes. Few handlers ask for it.
    pub origin: &'a dyn Fn() -> Origin,
}

/// A message as it has arrived.
#[derive(Clone, Copy)]
pub(crate) enum Body<'a> {
    Packed(&'a Packed),
    Value(&'a Value),
}

/// The form in which the sender wants the result.
#[derive(Clone, Copy)]
pub(crate) enum Wanted {
    /// Only an error matters.
    Nothing,
    Packed,
    Answer,
}

/// A result in that form.
pub(crate) enum Written {
    Nothing,
    Packed(Packed),
    Answer(Answer),
}

/// What has become of a message.
pub(crate) type Outcome = Result<Written, CallError>;

/// A message in a mailbox. It ends with `None` if the actor has ended first, and dropping it takes the message back.
pub(crate) type Handling = BoxFuture<'static, Option<Outcome>>;
