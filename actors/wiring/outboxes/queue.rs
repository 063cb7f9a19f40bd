//! [`Queue`]: the messages of an outbox that one thread sends, and those who wait for them.

use std::{sync::Arc, time::Duration};

use chinwag_protocol::{
    call::Client,
    pool::Refused,
    stream::{Frame, MAX_LETTERS, MAX_SHORT_BYTES, Next, SendQueue},
};
use tokio::{sync::oneshot, time::Instant};

use super::{
    items::{Draft, LETTER_BYTES, Mark, MarkKind, Outgoing, QueuedCall},
    route::Instance,
    stuck::Stuck,
    thread::SendingThread,
};
use crate::{limits::limiter::Limiter, settings::Settings};

/// How many bytes may wait in a queue until `tell` and `spread` wait, too. A guess: several batches.
const MAX_QUEUED_BYTES: usize = 1 << 20;

/// The memory of waiting letters from which on a queue has a backlog. A guess: more than a few lines of a chat.
const BACKLOG_BYTES: usize = 4 << 10;

/// How many calls on one peer, or on one actor of it, there can be.
#[derive(Clone, Copy, Debug)]
pub(crate) struct CallBounds {
    pub under_way: usize,
    pub waiting: usize,
}

impl From<&Settings> for CallBounds {
    fn from(settings: &Settings) -> CallBounds {
        CallBounds { under_way: settings.calls_to_a_peer.max(1), waiting: settings.calls_waiting_for_a_peer }
    }
}

/// Whether the sender of a one-way message waits while many are queued.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Pacing {
    None,
    UntilRoom,
    /// It also goes on when the queue is stuck, because other members can take its next messages.
    UntilStuck,
}

/// The length of one-way messages. Long ones have a stream of their own to each peer, so that they delay no short one for another actor.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum SizeClass {
    #[default]
    Short,
    Long,
}

impl SizeClass {
    pub(crate) fn of(letters: &Outgoing) -> SizeClass {
        if letters.letters.bytes() > MAX_SHORT_BYTES { SizeClass::Long } else { SizeClass::Short }
    }
}

/// The messages of an outbox that one thread sends. Their permits bound them.
#[derive(Default)]
pub(crate) struct Queue {
    pub frames: SendQueue<Outgoing, Box<QueuedCall>, Mark>,
    /// `None` for the node's thread.
    pub thread: Option<Arc<SendingThread>>,
    /// The class of its stream. It changes only while no letter is under way.
    pub class: SizeClass,
    /// Set while a task has the queue, with what that was asked to send.
    pub listed: Option<Next>,
    /// The id of the stream that has had its last part.
    pub stream: Option<u32>,
    /// Set if the queue only waits for what it has sent to an instance whose host has failed.
    pub former: Option<Arc<Instance>>,
    /// Whether a call has ended without an answer, and so may still be leaving.
    pub has_abandoned_call: bool,
    /// Whether it has more credit than a new queue, which would be slow over a long distance.
    pub has_earned_credit: bool,
    /// The places of the calls that wait. It is made when it is first needed.
    places: Option<Limiter>,
    /// No call that waits has an earlier deadline.
    pub deadline: Option<Instant>,
    /// When a task next ends the calls whose time is over.
    pub sweep_at: Option<Instant>,
    pub stuck: Option<Box<Stuck>>,
    /// The senders that wait for room. Each has a letter here, and is dropped once any letters leave.
    paced_senders: Vec<(Pacing, oneshot::Sender<()>)>,
    /// Wakes the task of a queue of rumors: the sender is dropped once this many letters wait, or a mark does.
    arrival_signal: Option<(usize, oneshot::Sender<()>)>,
}

impl Queue {
    pub(super) fn of_thread(thread: Option<Arc<SendingThread>>) -> Queue {
        Queue { thread, ..Queue::default() }
    }

    /// Returns whether nothing is under way, and no task has the queue. It can then be given another instance.
    pub(crate) fn is_settled(&self) -> bool {
        self.listed.is_none() && self.frames.is_settled()
    }

    /// Returns whether no message waits, either.
    pub(crate) fn is_idle(&self) -> bool {
        self.is_settled() && self.frames.front().is_none()
    }

    /// Returns whether a one-way message in another queue could overtake one of this queue. Each thread has its own link, and a call that
    /// was given up may still be leaving on it.
    pub(super) fn binds_its_senders(&self) -> bool {
        !self.is_idle() || (self.thread.is_some() && self.has_abandoned_call)
    }

    /// Returns whether a new queue would do as well.
    pub(super) fn is_blank(&self) -> bool {
        self.is_idle() && !self.has_abandoned_call && !self.has_earned_credit
    }

    /// Returns whether a message that bypasses the queue could overtake one in it.
    pub(crate) fn can_be_overtaken(&self) -> bool {
        self.listed.is_some() || self.frames.front().is_some() || self.frames.has_letters_under_way()
    }

    pub(crate) fn calls_waiting(&self) -> usize {
        self.places.as_ref().map_or(0, Limiter::held)
    }

    /// Returns the memory of the letters that wait.
    pub(crate) fn waiting_bytes(&self) -> usize {
        let weight = self.frames.waiting_weight();
        weight.bytes + weight.count * LETTER_BYTES
    }

    pub(crate) fn has_backlog(&self) -> bool {
        self.waiting_bytes() > BACKLOG_BYTES
    }

    pub(crate) fn push_letters(&mut self, letters: Outgoing) {
        self.frames.push(Frame::Letters(letters));
        self.signal_arrival();
    }

    /// Adds a message to the last letters, if they are like it and get the room for it. Returns whether it has.
    pub(super) fn append(&mut self, draft: &Draft<'_>) -> bool {
        let is_taken = self.frames.append(|last| last.append(draft));
        self.signal_arrival();
        is_taken
    }

    /// Gives a call its place among those that wait.
    ///
    /// # Errors
    /// If too many wait, or too many of its client.
    pub(crate) fn admit_call(&mut self, call: &mut QueuedCall, bounds: CallBounds) -> Result<(), Refused> {
        // a call that only waits for the task of its stream is not refused by the bound on waiting calls
        if self.frames.calls_under_way() + self.calls_waiting() < bounds.under_way {
            self.readmit_call(call, bounds);
            return Ok(());
        }
        let client: Client = call.call.context.client();
        call.waiting = Some(self.places(bounds).take(client, 1)?);
        self.note_deadline(call.deadline);
        Ok(())
    }

    /// Gives a call a place whatever the bounds are, because it was accepted before.
    pub(crate) fn readmit_call(&mut self, call: &mut QueuedCall, bounds: CallBounds) {
        call.waiting = Some(self.places(bounds).charge(call.call.context.client(), 1));
        self.note_deadline(call.deadline);
    }

    fn places(&mut self, bounds: CallBounds) -> &Limiter {
        self.places.get_or_insert_with(|| Limiter::new(bounds.waiting))
    }

    fn note_deadline(&mut self, deadline: Instant) {
        self.deadline = Some(self.deadline.map_or(deadline, |earliest| earliest.min(deadline)));
    }

    /// Returns what the queue has to send to an instance that `takes_messages`, or has to ask any other one. Chooses the class for that.
    pub(super) fn next(&mut self, now: Duration, bounds: CallBounds, takes_messages: bool) -> Option<Next> {
        let next = self.frames.next(now, bounds.under_way)?;
        let has_letters_under_way = self.frames.has_letters_under_way();
        let probe = if has_letters_under_way && self.frames.needs_probe(now) { Some(Next::Probe) } else { None };
        if !takes_messages {
            return probe;
        }
        match self.frames.first_letters().map(SizeClass::of) {
            Some(class) if next == Next::Letters && !has_letters_under_way => self.class = class,
            Some(SizeClass::Long) if next == Next::Letters && self.class == SizeClass::Short => return probe,
            _ => {}
        }
        Some(next)
    }

    /// If the sender has to wait because many letters do, returns a receiver that resolves once there is room again.
    pub(crate) fn room(&mut self, pacing: Pacing) -> Option<oneshot::Receiver<()>> {
        if pacing == Pacing::None || self.waiting_bytes() <= MAX_QUEUED_BYTES {
            return None;
        }
        let (sender, room) = oneshot::channel();
        self.paced_senders.push((pacing, sender));
        Some(room)
    }

    /// Lets the paced senders go on, because letters have left.
    pub(crate) fn release_senders(&mut self) {
        self.paced_senders = Vec::new();
    }

    /// Lets them go on if few letters wait.
    pub(super) fn release_senders_if_short(&mut self) {
        if !self.paced_senders.is_empty() && self.waiting_bytes() <= MAX_QUEUED_BYTES {
            self.release_senders();
        }
    }

    /// Lets the senders go on that wait only until the queue is stuck.
    pub(crate) fn release_impatient(&mut self) {
        self.paced_senders.retain(|(pacing, _)| *pacing != Pacing::UntilStuck);
    }

    /// Returns a receiver that resolves when a mark passes behind all that is in the queue now, or `None` if nothing is.
    pub(crate) fn mark(&mut self, kind: MarkKind) -> Option<oneshot::Receiver<()>> {
        if !self.can_be_overtaken() {
            return None;
        }
        let (_passed, passing) = oneshot::channel();
        self.frames.mark(Mark { kind, _passed });
        self.arrival_signal = None;
        Some(passing)
    }

    /// Moves what waits to a new queue of the same thread.
    pub(super) fn split_off_waiting(&mut self) -> Queue {
        Queue {
            frames: self.frames.split_off_waiting(),
            thread: self.thread.clone(),
            places: self.places.take(),
            deadline: self.deadline.take(),
            sweep_at: self.sweep_at.take(),
            paced_senders: std::mem::take(&mut self.paced_senders),
            ..Queue::default()
        }
    }

    /// Returns a receiver that resolves once `more` further letters wait, or a whole batch does.
    pub(crate) fn arrival_of(&mut self, more: usize) -> oneshot::Receiver<()> {
        let (arrived, arriving) = oneshot::channel();
        self.arrival_signal = Some((MAX_LETTERS.min(self.frames.waiting_weight().count + more), arrived));
        self.signal_arrival();
        arriving
    }

    fn signal_arrival(&mut self) {
        if let Some((count, _)) = self.arrival_signal
            && (self.frames.waiting_weight().count >= count || self.waiting_bytes() >= Queue::MAX_BUNDLE_BYTES)
        {
            self.arrival_signal = None;
        }
    }

    /// The bytes from which on a bundle of rumors takes no further letter. A guess.
    pub(crate) const MAX_BUNDLE_BYTES: usize = 256 << 10;
}
