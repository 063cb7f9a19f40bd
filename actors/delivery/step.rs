//! [`Step`]: reads the next few messages, and puts them into their mailboxes. Every message that has arrived as bytes passes here.

use std::{
    panic::{AssertUnwindSafe, catch_unwind},
    sync::Arc,
    task::{Poll, Waker},
};

use chinwag_protocol::call::CallError;

use super::{
    answer::{Begun, Completion, Note},
    inlet::{Addressee, Handling},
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

/// The work that steps leave for later: answers to collect, and tasks to wake.
#[derive(Default)]
pub(super) struct Aftermath {
    /// The messages whose answers the loop expects when it looks again.
    begun: Vec<Begun>,
    /// The tasks whose messages have ended.
    pub woken: Vec<Waker>,
}

impl Aftermath {
    pub(super) fn with_capacity(messages: usize) -> Aftermath {
        Aftermath { begun: Vec::with_capacity(messages), woken: Vec::new() }
    }

    /// Ends the messages that have their answers, and leaves the others to theirs.
    pub(super) fn collect(&mut self) {
        for mut begun in self.begun.drain(..) {
            let task = match begun.poll(Waker::noop()) {
                Poll::Ready(answer) => begun.end(answer),
                Poll::Pending => begun.leave_to_answer(),
            };
            self.woken.extend(task);
        }
    }

    pub(super) fn is_empty(&self) -> bool {
        self.begun.is_empty() && self.woken.is_empty()
    }
}

/// One turn at putting messages into mailboxes.
pub(crate) struct Step<'a> {
    role: Role,
    most: usize,
    pub(super) count: usize,
    /// The actor and the method of the loop's first message.
    pub(super) first: Option<(Arc<dyn Addressee>, usize)>,
    aftermath: &'a mut Aftermath,
}

impl Step<'_> {
    pub(super) fn new(role: Role, most: usize, aftermath: &mut Aftermath) -> Step<'_> {
        Step { role, most, count: 0, first: None, aftermath }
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

    /// Lets `send` put a message into its mailbox, and sees to it that `completion` gets the outcome.
    pub(crate) fn deliver(
        &mut self,
        note: Note,
        completion: &Arc<dyn Completion>,
        send: &mut dyn FnMut() -> Result<Handling, CallError>,
    ) {
        self.count += 1;
        // the code that reads a message is the application's, and may panic
        let sent = catch_unwind(AssertUnwindSafe(send)).unwrap_or_else(|_| Err(crashed(&note.actor.name(note.method))));
        let handling = match sent {
            Ok(handling) => handling,
            Err(why) => return self.wake(completion.end(&note, Err(why))),
        };
        if self.count == 1 && self.role != Role::StandIn {
            self.first = Some((note.actor.clone(), note.method));
        }
        let is_at_home = note.actor.inlet().home().is_some_and(|home| self.role == Role::Loop(home.name));
        let begun = Begun { handling, note, completion: completion.clone() };
        if is_at_home { self.aftermath.begun.push(begun) } else { self.wake(begun.leave_to_answer()) }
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
        self.aftermath.woken.extend(task);
    }
}
