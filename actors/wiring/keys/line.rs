//! [`KeyLine`]: the order of one node's messages to one key.
//!
//! ```text
//! unknown -> a message waits -> the key is located -> open: messages go straight to the outbox of its instance
//!    ^                                                  |  one is refused, or the host drains or fails
//!    '--- the refused messages go first <--- left: messages wait until all earlier ones are taken or refused
//! ```

use std::sync::{
    Arc,
    atomic::{AtomicBool, Ordering},
};

use chinwag_protocol::{
    call::{CallError, ErrorKind, Performed},
    identity::Nid,
    keys::{KeyName, Term},
    sync::{Mutex, MutexGuard},
    value::Text,
};
use tokio::sync::Notify;

use crate::{
    cluster::calls::CallsOn,
    limits::limiter::Permit,
    runtime::work::Work,
    wiring::outboxes::{CallBounds, Item, Outbox, Queue, Target},
};

/// The instance of a key.
pub(crate) struct Located {
    pub target: Arc<Target>,
    pub outbox: Arc<Outbox>,
    pub host: Nid,
    /// The term in which its state began.
    pub birth: Term,
    /// The calls for whose answers a drain of the host waits.
    pub calls_on_host: Arc<CallsOn>,
    /// The calls of the line that have no answer.
    pub calls: Arc<Work>,
}

/// Where the messages of a line go.
pub(crate) enum LineRoute {
    Unknown,
    Open(Located),
    /// They wait until this instance has taken or refused the earlier ones.
    Left(Located),
}

/// A message that an instance has not taken.
pub(crate) struct Refused {
    /// Its place among the messages of the line.
    pub number: u64,
    pub item: Item,
    pub why: CallError,
}

/// Returns whether a message has failed because its instance or its host is gone, and was not run.
pub(crate) fn is_gone(why: &CallError) -> bool {
    use ErrorKind::{NoOffer, Stopping, UnknownService, Unreachable};
    why.performed() == Performed::No && matches!(why.kind, NoOffer | Stopping | UnknownService | Unreachable)
}

/// The messages of one node to one key.
pub(crate) struct KeyLine {
    pub name: KeyName,
    pub service: Text,
    /// A sender holds this until its message is in an outbox.
    state: Mutex<LineState>,
    /// It has its own lock, because a message can be refused while its sender holds the other one.
    refusals: Mutex<Refusals>,
    has_refusals: AtomicBool,
    /// Whether it has a task, or is about to.
    pub has_task: AtomicBool,
    pub(super) is_used: AtomicBool,
    /// Tells its task of a further deadline.
    pub has_new_call: Notify,
}

pub(crate) struct LineState {
    pub route: LineRoute,
    /// The messages that wait, if there are any.
    pub waiting: Option<Box<Queue>>,
    /// The line's own memory while a paced sender's messages wait in it.
    pub charge: Option<Permit>,
    bounds: CallBounds,
    /// The number of the next message that goes to an instance.
    next: u64,
}

struct Refusals {
    refused: Vec<Refused>,
    /// The messages before this one went to instances that the line has given up. They can no longer keep their order.
    first_current: u64,
}

impl Refusals {
    /// Those of a line without an instance.
    const NONE: Refusals = Refusals { refused: Vec::new(), first_current: u64::MAX };
}

impl LineState {
    /// Returns the queue of the messages that wait.
    pub(crate) fn queue(&mut self) -> &mut Queue {
        self.waiting.get_or_insert_with(|| Box::new(Queue::new(self.bounds)))
    }

    /// Returns the number of the first of `count` messages that go to an instance now.
    pub(crate) fn number(&mut self, count: usize) -> u64 {
        self.next += count as u64;
        self.next - count as u64
    }

    /// Makes further messages wait. Returns whether they have had an instance.
    pub(crate) fn leave(&mut self) -> bool {
        match std::mem::replace(&mut self.route, LineRoute::Unknown) {
            LineRoute::Open(instance) | LineRoute::Left(instance) => self.route = LineRoute::Left(instance),
            LineRoute::Unknown => return false,
        }
        true
    }
}

impl KeyLine {
    pub(super) fn new(name: KeyName, service: Text, bounds: CallBounds) -> KeyLine {
        KeyLine {
            name,
            service,
            state: Mutex::new(LineState { route: LineRoute::Unknown, waiting: None, charge: None, bounds, next: 0 }),
            refusals: Mutex::new(Refusals::NONE),
            has_refusals: false.into(),
            has_task: false.into(),
            is_used: true.into(),
            has_new_call: Notify::new(),
        }
    }

    /// Locks the line. One that has had a refusal has left its instance.
    pub(crate) fn lock(&self) -> MutexGuard<'_, LineState> {
        let mut state = self.state.lock();
        if self.has_refusals() {
            state.leave();
        }
        state
    }

    /// Returns whether messages may wait in it.
    pub(crate) fn is_waiting(&self) -> bool {
        self.has_task.load(Ordering::Acquire)
    }

    pub(crate) fn has_refusals(&self) -> bool {
        self.has_refusals.load(Ordering::Acquire)
    }

    /// Keeps a message for the next instance. Returns it if later messages may have gone there already.
    pub(crate) fn note_refusal(&self, refused: Refused) -> Option<Refused> {
        let mut refusals = self.refusals.lock();
        if refused.number < refusals.first_current {
            return Some(refused);
        }
        refusals.refused.push(refused);
        self.has_refusals.store(true, Ordering::Release);
        None
    }

    /// Takes back what is refused of the messages from now on, which go to a new instance.
    pub(crate) fn expect_refusals(&self, state: &LineState) {
        self.refusals.lock().first_current = state.next;
    }

    /// Gives up the instance, and puts the messages that it has refused before those that wait. Returns those that cannot keep their order.
    ///
    /// An instance that has refused a message refuses all later ones. A host that was unreachable for one may have taken the next.
    pub(crate) fn give_up_instance(&self, state: &mut LineState) -> Vec<Refused> {
        let mut refusals = self.refusals.lock();
        let mut refused = std::mem::replace(&mut *refusals, Refusals::NONE).refused;
        self.has_refusals.store(false, Ordering::Release);
        drop(refusals);
        state.route = LineRoute::Unknown;
        refused.sort_by_key(|refused| refused.number);
        let mut passed = Vec::new();
        let mut later = 0;
        for message in refused.into_iter().rev() {
            later += if let Item::Letter(letter) = &message.item { letter.letters.count() as u64 } else { 1 };
            if message.why.kind == ErrorKind::Unreachable && message.number + later < state.next {
                passed.push(message);
            } else {
                state.queue().push_front(message.item);
            }
        }
        passed
    }

    pub(super) fn has_letters_under_way(&self) -> bool {
        match self.state.try_lock().as_deref() {
            Some(LineState { route: LineRoute::Open(instance), .. }) => !instance.outbox.is_idle(),
            Some(_) => false,
            None => true,
        }
    }

    pub(super) fn close(&self) {
        let refused = std::mem::replace(&mut *self.refusals.lock(), Refusals::NONE);
        let waiting = self.state.lock().waiting.take();
        drop((refused, waiting));
    }
}
