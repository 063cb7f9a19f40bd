//! [`LastingMailbox`]: a mailbox that outlives the instances of its actor, and shows a drain how far the actor has got.
//!
//! A channel of actix does not say how many messages it has. To mark its present end, the mailbox *gathers* them in a queue of its own.

use std::{
    collections::VecDeque,
    future::poll_fn,
    task::{Context, Poll},
};

use actix::{
    Actor,
    dev::{Envelope, channel::AddressReceiver},
};
use futures_util::StreamExt as _;

use super::{residents::Resident, work::WorkToken};

/// The messages of one actor.
pub(crate) struct LastingMailbox<A: Actor> {
    pub(super) queue: MessageQueue<A>,
    /// `None` for the node's own services.
    occupation: Option<Box<Occupation>>,
}

/// The gathered messages, and then those of the channel.
pub(super) struct MessageQueue<A: Actor> {
    pub channel: AddressReceiver<A>,
    gathered: VecDeque<Gathered<A>>,
    /// How many messages have been taken, and whether the present instance has taken an *echo*: one that the actor may have sent to
    /// itself on the way to a panic.
    pub taken: u64,
    pub has_taken_echo: bool,
}

struct Gathered<A: Actor> {
    envelope: Envelope<A>,
    is_echo: bool,
}

/// What a drain sees of a resident.
struct Occupation {
    resident: Resident,
    /// Held from a message until the mailbox is empty, and no handler waits in its context.
    busy: Option<WorkToken>,
    /// The number of the messages from before the drain, and from before the dismissal.
    before_drain: Option<u64>,
    before_dismissal: Option<u64>,
}

impl<A: Actor> MessageQueue<A> {
    /// Returns the number of all messages so far.
    pub(super) fn gather(&mut self, task: &mut Context<'_>) -> u64 {
        while let Poll::Ready(Some(envelope)) = self.channel.poll_next_unpin(task) {
            self.gathered.push_back(Gathered { envelope, is_echo: false });
        }
        self.taken + self.gathered.len() as u64
    }

    /// Adds a message behind all that have come so far.
    pub(super) fn push(&mut self, task: &mut Context<'_>, envelope: Envelope<A>) {
        self.gather(task);
        self.gathered.push_back(Gathered { envelope, is_echo: false });
    }

    /// Gathers the messages, and notes that the actor may have sent the last `most` of the new ones to itself.
    pub(super) fn gather_echoes(&mut self, task: &mut Context<'_>, most: usize) {
        let known = self.gathered.len();
        self.gather(task);
        for message in self.gathered.range_mut(known..).rev().take(most) {
            message.is_echo = true;
        }
    }

    /// Returns whether a message waits that is no echo, and wakes the task when one comes.
    pub(super) fn has_foreign(&mut self, task: &mut Context<'_>) -> bool {
        self.gather(task);
        self.gathered.iter().rev().any(|message| !message.is_echo)
    }

    fn take(&mut self, task: &mut Context<'_>) -> Option<Envelope<A>> {
        let envelope = if let Some(Gathered { envelope, is_echo }) = self.gathered.pop_front() {
            self.has_taken_echo |= is_echo;
            if self.gathered.is_empty() {
                self.gathered = VecDeque::new();
            }
            envelope
        } else {
            let Poll::Ready(envelope) = self.channel.poll_next_unpin(task) else { return None };
            envelope?
        };
        self.taken += 1;
        Some(envelope)
    }

    /// Returns whether the actor has neither addresses nor messages.
    pub(super) fn is_abandoned(&mut self, task: &mut Context<'_>) -> bool {
        !self.channel.connected() && self.gather(task) == self.taken
    }
}

impl<A: Actor> LastingMailbox<A> {
    pub(crate) fn new(channel: AddressReceiver<A>, resident: Option<Resident>) -> LastingMailbox<A> {
        LastingMailbox {
            queue: MessageQueue { channel, gathered: VecDeque::new(), taken: 0, has_taken_echo: false },
            occupation: resident.map(|resident| {
                Box::new(Occupation { resident, busy: None, before_drain: None, before_dismissal: None })
            }),
        }
    }

    /// Begins with the messages that another mailbox has left.
    pub(crate) fn inherit(&mut self, messages: Vec<Envelope<A>>) {
        self.queue.gathered.extend(messages.into_iter().map(|envelope| Gathered { envelope, is_echo: false }));
    }

    /// Closes the mailbox. Returns how many messages have been taken, and the others.
    pub(crate) async fn into_rest(mut self) -> (u64, Vec<Envelope<A>>) {
        poll_fn(|task| Poll::Ready(self.queue.gather(task))).await;
        (self.queue.taken, self.queue.gathered.drain(..).map(|message| message.envelope).collect())
    }

    /// Returns whether the actor has been dismissed, and wakes the task when it is.
    pub(super) fn poll_dismissal(&mut self, task: &mut Context<'_>) -> bool {
        let Some(occupation) = &mut self.occupation else { return false };
        if occupation.resident.dismissal.notice(task.waker()) {
            occupation.before_dismissal = Some(self.queue.gather(task));
        }
        occupation.before_dismissal.is_some()
    }

    /// Takes the next message, for an actor that has finished all earlier ones.
    pub(super) fn take(&mut self, task: &mut Context<'_>) -> Option<Envelope<A>> {
        let Some(occupation) = &mut self.occupation else { return self.queue.take(task) };
        let is_over = occupation.before_dismissal == Some(self.queue.taken);
        let envelope = if is_over { None } else { self.queue.take(task) };
        let work = &occupation.resident.residents.work;
        match &occupation.busy {
            _ if envelope.is_none() => occupation.busy = None,
            None => occupation.busy = Some(work.begin()),
            Some(_) if !work.is_split() => {}
            Some(busy) if work.is_earlier(busy) => {
                if *occupation.before_drain.get_or_insert_with(|| self.queue.gather(task)) < self.queue.taken {
                    occupation.busy = Some(work.begin());
                }
            }
            Some(_) if self.queue.gather(task) > self.queue.taken => {}
            // This idle moment keeps an actor that always sends itself one more message from holding the drain.
            Some(_) => {
                occupation.busy = None;
                occupation.busy = Some(work.begin());
            }
        }
        envelope
    }

    /// Counts the messages of an actor that waits in its context for another reason than a message.
    pub(super) fn note_blocked(&mut self, task: &mut Context<'_>) {
        if let Some(occupation) = &mut self.occupation
            && occupation.busy.is_none()
            && occupation.before_dismissal.unwrap_or_else(|| self.queue.gather(task)) > self.queue.taken
        {
            occupation.busy = Some(occupation.resident.residents.work.begin());
        }
    }

    /// Returns what a drain waits for until the end of this turn.
    pub(super) fn take_roll_call(&self) -> Option<WorkToken> {
        self.occupation.as_ref()?.resident.dismissal.replace_roll_call(None)
    }

    pub(super) fn is_node_ending(&self) -> bool {
        self.occupation.as_ref().is_some_and(|occupation| occupation.resident.residents.are_ending())
    }

    pub(super) fn is_busy(&self) -> bool {
        self.occupation.as_ref().is_some_and(|occupation| occupation.busy.is_some())
    }
}
