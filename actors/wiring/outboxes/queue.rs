//! [`Queue`]: the messages of an outbox that one thread sends.

use std::{collections::VecDeque, time::Duration};

use chinwag_protocol::{
    link::posts::{MOST_BYTES, MOST_LETTERS},
    window::BatchSize,
};
use tokio::sync::oneshot;

use super::items::{Draft, Follower, Item, LETTER_BYTES, Outgoing, PostBatch, QueuedCall, Stream};
use crate::{limits::limiter::Limiter, settings::Settings};

/// How many bytes may wait in a queue until `tell` and `spread` wait, too. A guess: several batches.
const MAX_QUEUED_BYTES: usize = 1 << 20;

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

/// The messages of an outbox that one thread sends. Their permits bound them.
pub(crate) struct Queue {
    /// The transport of that thread, as a number, or `None` for the node's thread.
    pub(super) transport_id: Option<usize>,
    pub items: VecDeque<Item>,
    /// The number of its letters, and their memory.
    pub(super) letters: usize,
    pub(super) bytes: usize,
    /// Whether a task empties it, or the shared stream of its actor's node.
    pub is_pumped: bool,
    /// The places of its calls under way, and of those that wait. Each is made when it is first needed.
    bounds: CallBounds,
    under_way: Option<Limiter>,
    waiting: Option<Limiter>,
    /// The stream of its own, which it keeps once it has had one.
    pub stream: Option<Box<Stream<PostBatch>>>,
    /// Set while the shared stream empties it.
    pub(super) sharing: Option<StreamShare>,
    /// While this is set, its letters need a stream of their own. It is cleared when letters arrive that way after this time.
    pub(super) alone_until: Option<Duration>,
    /// The senders that wait for room. Each has a letter here, and is dropped once any letters leave.
    paced_senders: Vec<(Pacing, oneshot::Sender<()>)>,
    /// How many batches have left it.
    pub taken: u64,
    /// Wakes the queue's task: the sender is dropped once this many letters wait, or an item comes that is no letter.
    arrival_signal: Option<(usize, oneshot::Sender<()>)>,
}

/// What a queue has in a shared stream.
#[derive(Default)]
pub(super) struct StreamShare {
    /// Whether the stream knows that the queue waits for a turn.
    pub is_listed: bool,
    /// Its parts without an acknowledgement, their letters, and the memory of those.
    pub parts: usize,
    pub letters: usize,
    pub bytes: usize,
    /// Whether a call has followed its last part. Only a further part shows that this call has arrived.
    pub owes_part: bool,
    /// Whether the call at its front has found no place, and so waits for an acknowledgement.
    pub is_call_stuck: bool,
    /// Dropped when the stream lets go of the queue, if a task of its own waits for that.
    pub successor: Option<oneshot::Sender<()>>,
}

impl Queue {
    pub(crate) fn new(bounds: CallBounds) -> Queue {
        Queue {
            transport_id: Default::default(),
            items: Default::default(),
            letters: Default::default(),
            bytes: Default::default(),
            is_pumped: Default::default(),
            bounds,
            under_way: None,
            waiting: None,
            stream: Default::default(),
            sharing: None,
            alone_until: None,
            paced_senders: Default::default(),
            taken: Default::default(),
            arrival_signal: Default::default(),
        }
    }

    pub(super) fn is_idle(&self) -> bool {
        !self.is_pumped && self.calls_under_way() == 0
    }

    /// Returns whether a new queue would do as well.
    pub(super) fn is_blank(&self) -> bool {
        self.stream.is_none() && self.alone_until.is_none() && self.is_idle() && self.calls_waiting() == 0
    }

    /// Returns the places of its calls under way.
    pub(crate) fn under_way(&mut self) -> &Limiter {
        self.under_way.get_or_insert_with(|| Limiter::new(self.bounds.under_way))
    }

    /// Returns the places of its calls that wait.
    pub(crate) fn waiting(&mut self) -> &Limiter {
        self.waiting.get_or_insert_with(|| Limiter::new(self.bounds.waiting))
    }

    pub(crate) fn calls_under_way(&self) -> usize {
        self.under_way.as_ref().map_or(0, Limiter::held)
    }

    pub(crate) fn calls_waiting(&self) -> usize {
        self.waiting.as_ref().map_or(0, Limiter::held)
    }

    /// Adds an item, and returns whether the queue needs a task.
    pub(crate) fn push(&mut self, item: Item) -> bool {
        match &item {
            Item::Letter(outgoing) => self.note_letters(outgoing.letters.count(), outgoing.bytes()),
            _ => self.arrival_signal = None,
        }
        // most queues of unnamed actors never get a second item
        if self.items.capacity() == 0 {
            self.items.reserve_exact(1);
        }
        self.items.push_back(item);
        !std::mem::replace(&mut self.is_pumped, true)
    }

    /// Adds a message to the last item, if that is like it and gets the room for it. Returns whether it has.
    pub(crate) fn append(&mut self, draft: &Draft<'_>) -> bool {
        let Some(Item::Letter(last)) = self.items.back_mut() else { return false };
        let is_plain = last.outcome.is_none() && last.place.is_none_or(|place| place.may_start);
        let is_like = is_plain && last.context == draft.context && last.options == draft.options;
        let bytes = LETTER_BYTES + draft.message.len();
        let is_taken = is_like && last.letters.takes(draft.method, &draft.message) && last.permit.take_more(bytes);
        if is_taken {
            last.letters.append(&draft.message);
            self.note_letters(1, bytes);
        }
        is_taken
    }

    fn note_letters(&mut self, count: usize, bytes: usize) {
        self.letters += count;
        self.bytes += bytes;
        self.arrival_signal.take_if(|(count, _)| *count <= self.letters || self.bytes >= MOST_BYTES);
    }

    /// If the sender has to wait because many letters do, returns a receiver that resolves once there is room again.
    pub(crate) fn room(&mut self, pacing: Pacing) -> Option<oneshot::Receiver<()>> {
        if self.bytes <= MAX_QUEUED_BYTES || pacing == Pacing::None {
            return None;
        }
        let (sender, room) = oneshot::channel();
        self.paced_senders.push((pacing, sender));
        Some(room)
    }

    /// Lets the senders go on that wait only until the queue is stuck.
    pub(crate) fn release_impatient(&mut self) {
        self.paced_senders.retain(|(pacing, _)| *pacing != Pacing::UntilStuck);
    }

    /// Returns a receiver that resolves once all items in the queue have been sent, or `None` if there are none.
    pub(crate) fn watch(&mut self) -> Option<oneshot::Receiver<()>> {
        if !self.is_pumped {
            return None;
        }
        let (watcher, arrival) = oneshot::channel();
        self.push(Item::Watcher(watcher));
        Some(arrival)
    }

    /// Ends the watchers at the front.
    pub(crate) fn pass_watchers(&mut self) {
        while matches!(self.items.front(), Some(Item::Watcher(_))) {
            self.items.pop_front();
        }
    }

    /// Returns the first item if it is a letter.
    pub(crate) fn first_letter(&self) -> Option<&Outgoing> {
        if let Item::Letter(first) = self.items.front()? { Some(first) } else { None }
    }

    /// Returns whether a whole batch of letters waits.
    pub(crate) fn batch_size(&self) -> BatchSize {
        if self.letters < MOST_LETTERS && self.bytes < MOST_BYTES { BatchSize::Any } else { BatchSize::Full }
    }

    /// Takes the letters at the front that leave together. `shares` says whether a letter may go with the first one.
    pub(crate) fn take_letters(&mut self, shares: impl Fn(&Outgoing, &Outgoing) -> bool) -> Vec<Outgoing> {
        let mut batch = Vec::<Outgoing>::new();
        let mut count = 0;
        let mut bytes = 0;
        if self.first_letter().is_some() {
            self.taken += 1;
        }
        while let Some(next) = self.first_letter() {
            count += next.letters.count();
            bytes += next.letters.bytes();
            match batch.first() {
                Some(first) if count > MOST_LETTERS || bytes > MOST_BYTES || !shares(first, next) => break,
                Some(_) => {}
                None => batch.reserve_exact((MOST_LETTERS / count).min(self.items.len())),
            }
            let Some(next) = self.pop_letter() else { break };
            let has_sender_given_up = next.outcome.as_ref().is_some_and(oneshot::Sender::is_closed);
            if !has_sender_given_up {
                batch.push(next);
            }
        }
        batch
    }

    /// Takes the first item if it is a letter.
    pub(super) fn pop_letter(&mut self) -> Option<Outgoing> {
        self.first_letter()?;
        let Item::Letter(first) = self.items.pop_front()? else { return None };
        self.letters -= first.letters.count();
        self.bytes -= first.bytes();
        self.paced_senders.clear();
        Some(first)
    }

    /// Removes the first letter.
    pub(crate) fn drop_letter(&mut self) {
        let Some(Item::Letter(first)) = self.items.front_mut() else { return };
        let before = first.bytes();
        if !first.letters.advance() {
            drop(self.take_letters(|_, _| false));
            return;
        }
        self.bytes -= before - first.bytes();
        self.letters -= 1;
        self.taken += 1;
        self.paced_senders.clear();
    }

    /// Takes the first item if it is a call that satisfies `predicate`, and if a further call may be under way. The call gets that permit.
    pub(crate) fn take_call(&mut self, predicate: impl FnOnce(&QueuedCall) -> bool) -> Option<QueuedCall> {
        let Item::Call(first) = self.items.front()? else { return None };
        if !predicate(first) {
            return None;
        }
        let client = first.typed.call.context.client();
        let permit = self.under_way().try_turn(client)?;
        let Item::Call(mut first) = self.items.pop_front()? else { return None };
        first.replier.permit = Some(permit);
        first.waiting = None;
        Some(*first)
    }

    /// Puts a batch that its receiver does not have back at the front.
    pub(crate) fn put_back(&mut self, PostBatch { letters, followers }: PostBatch) {
        for follower in followers.into_iter().rev() {
            self.put_call_back(&follower);
        }
        for outgoing in letters.into_iter().rev() {
            self.push_front(Item::Letter(outgoing));
        }
    }

    /// Puts an item back at the front. It was accepted once, so it may exceed the bounds.
    pub(crate) fn push_front(&mut self, mut item: Item) {
        match &mut item {
            Item::Letter(outgoing) => {
                self.letters += outgoing.letters.count();
                self.bytes += outgoing.bytes();
            }
            Item::Call(call) => call.waiting = Some(self.waiting().charge(call.typed.call.context.client(), 1)),
            Item::Watcher(_) => {}
        }
        self.items.push_front(item);
    }

    /// Takes the first item if it satisfies `predicate`.
    pub(crate) fn pop_if(&mut self, predicate: impl FnOnce(&Item) -> bool) -> Option<Item> {
        if !predicate(self.items.front()?) {
            return None;
        }
        self.pop_letter().map(Item::Letter).or_else(|| self.items.pop_front())
    }

    /// Puts a follower back at the front, unless it has ended.
    pub(crate) fn put_call_back(&mut self, follower: &Follower) {
        let Some(mut call) = follower.call.lock().take() else { return };
        call.replier.permit = None;
        self.push_front(Item::Call(Box::new(call)));
    }

    /// Leaves the queue to the node's thread, because its own thread has ended with its requests.
    pub(crate) fn abandon(&mut self) {
        self.transport_id = None;
        if let Some(stream) = &mut self.stream {
            stream.window.go_back();
        }
    }

    /// Takes out the items that satisfy `predicate`.
    pub(crate) fn extract(&mut self, predicate: impl Fn(&Item) -> bool) -> Vec<Item> {
        let (taken, left): (Vec<Item>, Vec<Item>) = self.items.drain(..).partition(predicate);
        let letters = left.iter().filter_map(|item| if let Item::Letter(left) = item { Some(left) } else { None });
        self.letters = letters.clone().map(|left| left.letters.count()).sum();
        self.bytes = letters.map(Outgoing::bytes).sum();
        self.items = left.into();
        if self.bytes <= MAX_QUEUED_BYTES {
            self.paced_senders.clear();
        }
        taken
    }

    /// Takes out all letters, and leaves the calls.
    pub(crate) fn take_all_letters(&mut self) -> Vec<Outgoing> {
        let letters = self.extract(|item| matches!(item, Item::Letter(_))).into_iter();
        letters.filter_map(|item| if let Item::Letter(letter) = item { Some(letter) } else { None }).collect()
    }

    /// Notes that its task ends, and returns the items that are left.
    pub(crate) fn end_pump(&mut self) -> VecDeque<Item> {
        self.is_pumped = false;
        self.letters = 0;
        self.bytes = 0;
        self.arrival_signal = None;
        self.sharing = None;
        self.paced_senders = Vec::new();
        self.stream.take_if(|stream| !stream.window.is_empty());
        std::mem::take(&mut self.items)
    }

    /// Returns a receiver that resolves once `more` further letters wait, or a whole batch does.
    pub(crate) fn arrival_of(&mut self, more: usize) -> oneshot::Receiver<()> {
        let (arrived, arriving) = oneshot::channel();
        if self.batch_size() == BatchSize::Any {
            self.arrival_signal = Some((MOST_LETTERS.min(self.letters + more), arrived));
        }
        arriving
    }
}
