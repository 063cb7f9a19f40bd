//! Follows a message from its mailbox to its answer.
//!
//! Most actors have answered when the loop of their thread looks again. Any other message becomes the waker of its own answer, and so needs
//! no task. It ends on the thread that answers it.

use std::{
    panic::{AssertUnwindSafe, catch_unwind},
    sync::{Arc, Weak},
    task::{Context, Poll, Wake, Waker},
};

use chinwag_protocol::sync::{Mutex, MutexGuard};
use futures_util::FutureExt as _;
use tokio::task::unconstrained;

use super::inlet::{Addressee, Handling, Name, Outcome};
use crate::runtime::errors::crashed;

/// What takes the outcomes of the messages of a batch, on any thread.
pub(crate) trait Completion: Send + Sync {
    /// Takes the outcome of the messages of a note. Returns the task that waits for it, so that many can be woken together.
    fn end(&self, to: &SeriesTarget, note: Note, outcome: Outcome) -> Option<Waker>;

    /// Notes a message whose answer takes a while. Returns false if nobody wants it any more.
    fn keep(&self, message: Weak<Unanswered>) -> bool;

    /// Notes that no message of the batch is left in its queue. Returns the task that waits for that.
    fn pass(&self) -> Option<Waker> {
        None
    }
}

/// Where a series of messages goes, and what takes their outcomes.
#[derive(Clone)]
pub(crate) struct SeriesTarget {
    pub actor: Arc<dyn Addressee>,
    pub method: usize,
    /// A number for the completion's own use, such as the index of the method's meter.
    pub tag: usize,
    pub completion: Arc<dyn Completion>,
}

impl SeriesTarget {
    pub(super) fn name(&self) -> Name {
        self.actor.name(self.method)
    }

    pub(super) fn end(&self, note: Note, outcome: Outcome) -> Option<Waker> {
        self.completion.end(self, note, outcome)
    }

    /// Ends a message with its answer, which is `None` if the actor has ended first.
    pub(super) fn answer(&self, note: Note, answer: Option<Outcome>) -> Option<Waker> {
        self.end(note, answer.unwrap_or_else(|| Err(crashed(&self.name()))))
    }
}

/// Identifies a message to its completion. The messages of a series that have succeeded without a result share one note.
#[derive(Clone, Copy, Default)]
pub(crate) struct Note {
    /// The index of a single message among the letters of its batch.
    pub index: usize,
    pub count: usize,
    /// The length of all its messages.
    pub bytes: usize,
}

impl Note {
    pub(crate) const fn of_one(index: usize, bytes: usize) -> Note {
        Note { index, count: 1, bytes }
    }
}

/// Looks for the answer to a message. It is `None` if the actor has ended first.
#[inline]
pub(super) fn poll_answer(handling: &mut Handling, waker: &Waker) -> Poll<Option<Outcome>> {
    // tokio's budget would make an answer look missing, and wake the waker at once
    let poll = || unconstrained(handling).poll_unpin(&mut Context::from_waker(waker));
    // the code that writes a result is the application's, and may panic
    catch_unwind(AssertUnwindSafe(poll)).unwrap_or(Poll::Ready(None))
}

/// A message in a mailbox.
pub(super) struct Begun {
    pub handling: Handling,
    pub note: Note,
    pub to: SeriesTarget,
}

impl Begun {
    fn end(self, answer: Option<Outcome>) -> Option<Waker> {
        drop(self.handling);
        self.to.answer(self.note, answer)
    }

    /// Lets the answer end the message, unless that is there already. Returns the task to wake in that case.
    pub(super) fn leave_to_answer(self) -> Option<Waker> {
        let completion = self.to.completion.clone();
        let message = Arc::new(Unanswered(Mutex::new(Some(self))));
        let Some((begun, answer)) = message.take_if_answered() else {
            if !completion.keep(Arc::downgrade(&message)) {
                message.take_back();
            }
            return None;
        };
        if answer.is_some() {
            begun.to.actor.inlet().note_preemption();
        }
        begun.end(answer)
    }
}

/// A message that is the waker of its own answer, and lives as long as the channel of that answer.
pub(crate) struct Unanswered(Mutex<Option<Begun>>);

impl Unanswered {
    fn lock(&self) -> MutexGuard<'_, Option<Begun>> {
        self.0.lock()
    }

    fn take_if_answered(self: &Arc<Unanswered>) -> Option<(Begun, Option<Outcome>)> {
        let mut begun = self.lock();
        let Poll::Ready(answer) = poll_answer(&mut begun.as_mut()?.handling, &Waker::from(self.clone())) else {
            return None;
        };
        Some((begun.take()?, answer))
    }

    /// Takes the message out of its mailbox, unless its handler has begun. Its completion hears nothing of it.
    pub(super) fn take_back(&self) {
        let begun = self.lock().take();
        drop(begun);
    }

    pub(super) fn actor(&self) -> Option<Arc<dyn Addressee>> {
        self.lock().as_ref().map(|begun| begun.to.actor.clone())
    }
}

impl Wake for Unanswered {
    fn wake(self: Arc<Unanswered>) {
        let Some((begun, answer)) = self.take_if_answered() else { return };
        if answer.is_some() {
            begun.to.actor.inlet().note_thread();
        }
        if let Some(task) = begun.end(answer) {
            task.wake();
        }
    }
}

/// The messages of one completion whose answers take a while.
#[derive(Default)]
pub(crate) struct SlowMessages(Vec<Weak<Unanswered>>);

impl SlowMessages {
    pub(crate) fn add(&mut self, message: Weak<Unanswered>) {
        self.0.push(message);
    }

    pub(super) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Forgets those that have ended, if they are many beside the `unended` messages of the completion.
    pub(crate) fn prune(&mut self, unended: usize) {
        if self.0.len() > 2 * unended + 8 {
            self.0.retain(|message| message.strong_count() > 0);
        }
    }

    pub(super) fn living(&self) -> Vec<Arc<Unanswered>> {
        self.0.iter().filter_map(Weak::upgrade).collect()
    }

    /// Takes them out of their mailboxes. The completion must not be locked.
    pub(crate) fn take_back(self) {
        for message in self.living() {
            message.take_back();
        }
    }
}
