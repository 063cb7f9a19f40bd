//! [`Step`]: reads the next few messages, and puts them into their mailboxes. Every message that has arrived as bytes passes here.

use std::{
    panic::{AssertUnwindSafe, catch_unwind},
    sync::Arc,
    task::{Poll, Waker},
};

use chinwag_protocol::call::CallError;
use smallvec::SmallVec;

use super::{
    answer::{Begun, Note, SeriesTarget, poll_answer},
    inlet::{Addressee, Handling, Written},
};
use crate::runtime::{errors::crashed, thread::ThreadName};

/// Messages that have joined a queue together. If it is dropped with messages left, it ends them.
pub(crate) trait Batch: Send {
    /// Gives the step its next messages, for as long as that has room.
    fn begin(&mut self, step: &mut Step<'_>) -> Rest;
}

/// What is left of a batch after a step.
#[derive(PartialEq, Eq)]
pub(crate) enum Rest {
    Nothing,
    /// Messages are left, and the batch stays at the front of the queue.
    AtFront,
    /// Messages are left, and the batch moves to the back of the queue.
    AtBack,
}

/// Who takes a step.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Role {
    /// The loop of the queue, or other code of its thread that comes back for the answers.
    Loop(ThreadName),
    /// Any other code, which does not come back for the answers.
    StandIn,
}

/// A message whose answer the loop expects when it looks again.
struct Expected {
    handling: Handling,
    note: Note,
}

/// The expected messages of one *series*: consecutive messages of a batch for the same method of one actor. They share their target,
/// because each copy of it takes four atomic operations.
struct ExpectedSeries {
    to: SeriesTarget,
    count: usize,
}

/// The work that steps leave for later: answers to collect, and tasks to wake.
#[derive(Default)]
pub(super) struct DeferredWork {
    expected: Vec<Expected>,
    /// Divides `expected`, in its order. A lone request has one series, and allocates nothing for it.
    series: SmallVec<[ExpectedSeries; 1]>,
    /// The tasks whose messages have ended.
    pub woken: Vec<Waker>,
}

impl DeferredWork {
    pub(super) fn with_capacity(messages: usize) -> DeferredWork {
        DeferredWork { expected: Vec::with_capacity(messages), ..DeferredWork::default() }
    }

    /// Ends the messages that have their answers, and leaves the others to theirs.
    pub(super) fn collect(&mut self) {
        let mut expected = self.expected.drain(..);
        for ExpectedSeries { to, count } in self.series.drain(..) {
            let mut succeeded = Note::default();
            for Expected { mut handling, note } in expected.by_ref().take(count) {
                match poll_answer(&mut handling, Waker::noop()) {
                    Poll::Ready(Some(Ok(Written::Nothing))) => {
                        succeeded.count += note.count;
                        succeeded.bytes += note.bytes;
                    }
                    Poll::Ready(answer) => {
                        drop(handling);
                        self.woken.extend(to.answer(note, answer));
                    }
                    Poll::Pending => {
                        let begun = Begun { handling, note, to: to.clone() };
                        self.woken.extend(begun.leave_to_answer());
                    }
                }
            }
            if succeeded.count > 0 {
                self.woken.extend(to.end(succeeded, Ok(Written::Nothing)));
            }
        }
    }

    pub(super) fn is_empty(&self) -> bool {
        self.expected.is_empty() && self.woken.is_empty()
    }
}

/// One turn at putting messages into mailboxes.
pub(crate) struct Step<'a> {
    role: Role,
    most: usize,
    pub(super) count: usize,
    /// Whether `first` is needed, to name an actor that blocks the node's thread.
    notes_first: bool,
    /// The actor and the method of the first message.
    pub(super) first: Option<(Arc<dyn Addressee>, usize)>,
    deferred: &'a mut DeferredWork,
}

impl Step<'_> {
    pub(super) fn new(role: Role, most: usize, deferred: &mut DeferredWork) -> Step<'_> {
        Step { role, most, count: 0, notes_first: false, first: None, deferred }
    }

    /// Sets whether the step keeps the actor and the method of its first message.
    pub(super) fn noting_first(self, notes_first: bool) -> Self {
        Step { notes_first, ..self }
    }

    pub(crate) fn has_room(&self) -> bool {
        self.count < self.most
    }

    /// Returns the thread whose loop takes the step, or `None` if other code stands in for it.
    pub(crate) fn thread(&self) -> Option<ThreadName> {
        match self.role {
            Role::Loop(thread) => Some(thread),
            Role::StandIn => None,
        }
    }

    /// Lets `send` put a series of messages into their mailbox, and sees to it that their completion gets the outcomes. It takes only as
    /// many notes as the step has room for.
    pub(crate) fn deliver(
        &mut self,
        to: SeriesTarget,
        mut notes: impl Iterator<Item = Note>,
        mut send: impl FnMut(Note) -> Result<Handling, CallError>,
    ) {
        if self.count == 0 && self.notes_first {
            self.first = Some((to.actor.clone(), to.method));
        }
        let is_on_actor_thread = to.actor.inlet().thread().is_some_and(|thread| self.role == Role::Loop(thread.name));
        let start = self.deferred.expected.len();
        while self.has_room()
            && let Some(note) = notes.next()
        {
            self.count += 1;
            // the code that reads a message is the application's, and may panic
            match catch_unwind(AssertUnwindSafe(|| send(note))).unwrap_or_else(|_| Err(crashed(&to.name()))) {
                Ok(handling) if is_on_actor_thread => self.deferred.expected.push(Expected { handling, note }),
                Ok(handling) => self.wake(Begun { handling, note, to: to.clone() }.leave_to_answer()),
                Err(why) => self.wake(to.end(note, Err(why))),
            }
        }
        let count = self.deferred.expected.len() - start;
        if count > 0 {
            self.deferred.series.push(ExpectedSeries { to, count });
        }
    }

    /// Counts something that has cost as much as a message, and has no answer.
    pub(crate) fn count_other(&mut self) {
        self.count += 1;
    }

    /// Counts the last message as so many, because it is large. Its answer would otherwise wait until several others are read.
    pub(super) fn weigh_last(&mut self, weight: usize) {
        self.count = self.count.saturating_add(weight.saturating_sub(1)).min(self.most);
    }

    /// Wakes a task together with those that wait for the answers of this step.
    pub(super) fn wake(&mut self, task: Option<Waker>) {
        self.deferred.woken.extend(task);
    }
}
