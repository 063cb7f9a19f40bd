//! [`Serving`]: what a stream does with one of its queues.

use std::{sync::Arc, time::Duration};

use chinwag_protocol::{
    call::{CallError, ErrorKind, Position},
    link::Lane,
    path::Patience,
    stream::{Mobility, Next, PartFate, Place, PostWriter, Receipt, Refusal},
    value::Text,
};
use tokio::time::Instant;

use super::{
    calls::{Callee, LeavingCall},
    expiry::too_late,
    way::Way,
};
use crate::{
    cluster::providers::is_unnamed,
    runtime::errors::has_stopped,
    wiring::{
        node_wiring::NodeWiring,
        outboxes::{
            Item, Key, Outbox, OutboxState, Outgoing, Queue, QueueRef, QueuedCall, SizeClass, StreamList, is_gone,
        },
    },
};

/// No path explains less than this lag, so a shorter one needs no look at the path.
const MIN_STUCK_LAG: Duration = Duration::from_millis(20);

/// A stream at one moment.
pub(super) struct Serving<'a> {
    pub wiring: &'a Arc<NodeWiring>,
    pub list: &'a Arc<StreamList>,
    pub way: &'a Way,
    pub now: Duration,
    /// Its id, while it is open.
    pub stream: Option<u32>,
}

/// What a queue has added to a post.
#[derive(PartialEq, Eq)]
pub(super) enum Added {
    Part,
    Nothing,
    /// Its first letters do not fit.
    PostIsFull,
    /// Its last call has yet to leave.
    BehindCall,
}

/// What has become of a part.
pub(super) enum PartEnd<'a> {
    /// The post has its answer. Without a receipt, the letters of the part are passed.
    Answered(Option<Receipt>),
    /// Its stream has ended before the post arrived, and the next one takes its letters.
    Undelivered,
    /// The peer has refused the whole post.
    Refused(&'a CallError),
    /// Nobody knows whether the post has arrived.
    Unknown(&'a CallError),
}

/// Messages that are lost, and why.
type Loss = Option<(Vec<Item>, CallError)>;

impl Serving<'_> {
    /// Changes a queue, lets it advance, and reports what it has lost. Returns `None` if the queue is gone.
    fn change<T>(&self, queue: &QueueRef, change: impl FnOnce(&mut OutboxState, &mut Loss) -> T) -> Option<T> {
        let Serving { wiring, list, .. } = self;
        let QueueRef { outbox, index } = queue;
        let mut state = outbox.lock();
        state.queues.get(*index)?;
        let was_open = state.is_open();
        let mut loss = None;
        let result = change(&mut state, &mut loss);
        let bounds = wiring.traffic.outboxes.bounds;
        let followup = if state.is_open() == was_open {
            state.advance(*index, &wiring.time, bounds)
        } else {
            state.advance_all(&wiring.time, bounds)
        };
        drop(state);
        if let Some((items, why)) = loss {
            wiring.fail(outbox, Some(&list.node), items, &why);
        }
        wiring.follow_up(outbox, Some(list.peer()), followup);
        Some(result)
    }

    /// Lets a queue list itself if its probe is due.
    pub(super) fn wake(&self, queue: &QueueRef) {
        self.change(queue, |_, _| {});
    }

    /// Returns what a listed queue has for this stream. Letters that wait at the receiver of an earlier stream are lost first.
    fn next(&self, state: &mut OutboxState, index: usize, loss: &mut Loss) -> Option<Next> {
        let queue = &mut state.queues[index];
        if queue.stream.is_some() && queue.stream != self.stream {
            let why = CallError::new(ErrorKind::Interrupted, "its stream has ended while the message was under way");
            *loss = Some((lose_sent(queue), why));
        }
        // a probe for which the queue has just listed itself may not be due by an earlier reading of the clock
        let next = state.next(index, self.wiring.time.now(), self.wiring.traffic.outboxes.bounds)?;
        if state.queues[index].class == self.list.class { Some(next) } else { None }
    }

    /// Gives a listed queue its turn in a post.
    pub(super) fn add_part(&self, queue: &QueueRef, post: &mut PostWriter) -> Added {
        let QueueRef { outbox, index } = queue;
        let added = self.change(queue, |state, loss| {
            let added = match self.next(state, *index, loss) {
                Some(next @ (Next::Letters | Next::Probe)) => self.write_part(state, outbox, *index, next, post),
                _ => Added::Nothing,
            };
            if matches!(added, Added::Part | Added::Nothing) {
                state.queues[*index].listed = None;
            }
            added
        });
        added.unwrap_or(Added::Nothing)
    }

    fn write_part(
        &self,
        state: &mut OutboxState,
        outbox: &Outbox,
        index: usize,
        next: Next,
        post: &mut PostWriter,
    ) -> Added {
        let instance = state.instance_of(index).cloned();
        let actor = instance.as_ref().map_or(&outbox.actor, |instance| &instance.key.actor);
        let queue = &mut state.queues[index];
        let first = queue.frames.first_letters().filter(|_| next == Next::Letters);
        let mut context = None;
        if let Some(first) = first {
            if !post.takes(&first.letters) {
                return Added::PostIsFull;
            }
            let has_calls = queue.frames.calls_under_way() > 0 || queue.has_abandoned_call;
            if has_calls && self.way.is_congested(&self.list.node, Lane::of(actor)) {
                return Added::BehindCall;
            }
            context = Some((first.cause.rights(), first.cause.depth()));
            queue.has_abandoned_call = false;
        }
        let place = post.begin_part(actor, if instance.is_some() { Mobility::Moves } else { Mobility::Fixed });
        queue.frames.begin_part(self.now);
        queue.stream = self.stream;
        // The receiver checks the rights of a part once, and the depth of one for `comm`, which may send further ones.
        let joins = |letters: &Outgoing, (rights, depth)| {
            let fits_class = SizeClass::of(letters) <= self.list.class;
            fits_class && letters.cause.rights() == rights && (letters.cause.depth() == depth || actor != "comm")
        };
        while let Some(context) = context
            && let Some(letters) = queue.frames.first_letters()
            && joins(letters, context)
            && post.takes(&letters.letters)
            && queue.frames.has_credit(self.now)
        {
            post.add(&letters.letters, &letters.cause);
            queue.frames.send_letters(self.now, place);
            queue.release_senders();
        }
        Added::Part
    }

    /// Sends the calls at the front of a listed queue. `position` is `None` if no call can follow the last post now. Returns whether the
    /// queue waits for that.
    pub(super) fn send_calls(&self, queue: &QueueRef, position: Option<Position>) -> bool {
        loop {
            let (leaving, call) = match self.change(queue, |state, loss| self.next_call(queue, state, position, loss)) {
                Some(CallStep::Send(leaving, call)) => (leaving, call),
                Some(CallStep::Again) => continue,
                Some(CallStep::Wait) => return true,
                Some(CallStep::Done) | None => return false,
            };
            let QueuedCall { call, message, deadline, replier, waiting } = *call;
            drop(waiting);
            leaving.send(self.wiring, self.way, (call, message), Some(deadline), replier);
        }
    }

    fn next_call(
        &self,
        queue: &QueueRef,
        state: &mut OutboxState,
        position: Option<Position>,
        loss: &mut Loss,
    ) -> CallStep {
        let QueueRef { outbox, index } = queue;
        let next = self.next(state, *index, loss).filter(|next| matches!(next, Next::Call | Next::CallBehindLetters));
        state.queues[*index].listed = next;
        let position = match next {
            None => return CallStep::Done,
            Some(_) if loss.is_some() => return CallStep::Again,
            Some(Next::CallBehindLetters) if position.is_none() => return CallStep::Wait,
            Some(Next::CallBehindLetters) => position,
            Some(_) => None,
        };
        let frames = &mut state.queues[*index].frames;
        if matches!(frames.front(), Some(Item::Call(call)) if call.is_over(Instant::now())) {
            let expired = Vec::from_iter(frames.pop());
            *loss = Some((expired, too_late(state, outbox, Some(self.list.peer()))));
            return CallStep::Again;
        }
        let Some((number, call)) = frames.send_call() else { return CallStep::Again };
        let to =
            state.instance_of(*index).cloned().map_or_else(|| Callee::OfStream(self.list.clone()), Callee::Instance);
        CallStep::Send(LeavingCall { queue: queue.clone(), number, to, position }, call)
    }

    /// Tells a queue what has become of one of its parts. Returns when it probes next, if it has to.
    pub(super) fn end_part(
        &self,
        queue: &QueueRef,
        place: Place,
        end: PartEnd<'_>,
        other_probes: usize,
    ) -> Option<Duration> {
        let QueueRef { outbox, index } = queue;
        let mut has_ended = false;
        let probe_at = self.change(queue, |state, loss| {
            let instance = state.instance_of(*index).cloned();
            let actor = instance.as_ref().map_or(&outbox.actor, |instance| &instance.key.actor);
            let (fate, why) = fate_of(&end, actor, instance.is_some());
            let frames = &mut state.queues[*index].frames;
            let mut lost = Vec::from_iter(
                match &end {
                    PartEnd::Answered(receipt) => frames.note_receipt(
                        self.now,
                        place,
                        receipt.as_ref().and_then(|receipt| receipt.waits_from),
                        fate,
                    ),
                    _ => frames.end_part(place, fate),
                }
                .into_iter()
                .map(Item::Letters),
            );
            has_ended = instance.is_none() && is_unnamed(actor) && why.as_ref().is_some_and(is_absent);
            if has_ended {
                lost.extend(frames.extract(|item| matches!(item, Item::Letters(_))));
            }
            let probe_at = frames.plan_probe(self.now, other_probes);
            self.look_at_lag(&mut state.queues[*index], actor);
            match (why, &instance) {
                (Some(why), Some(instance)) if is_gone(&why) => state.leave(instance),
                (why, _) => *loss = why.map(|why| (lost, why)),
            }
            probe_at
        });
        if has_ended {
            outbox.closing.close();
        }
        probe_at.flatten()
    }

    /// Notes whether the letters of a queue have waited for longer than their path explains.
    fn look_at_lag(&self, queue: &mut Queue, actor: &Text) {
        queue.has_earned_credit = queue.frames.has_earned_credit(self.now);
        let lag = queue.frames.lag(self.now);
        if !self.is_stuck(lag) {
            queue.stuck = None;
            return;
        }
        let table = &self.wiring.traffic.outboxes.stuck;
        let stuck =
            queue.stuck.get_or_insert_with(|| Box::new(table.entry(Key::of_node(&self.list.node, actor.clone()))));
        if stuck.note(self.now, lag) {
            queue.release_impatient();
        }
    }

    pub(super) fn is_stuck(&self, lag: Duration) -> bool {
        let paths = &self.wiring.traffic.paths;
        let explains = |patience: Patience| lag <= patience.stall() + patience.distance;
        // the key of a node is a hash, which most looks do not need
        lag > MIN_STUCK_LAG
            && lag > paths.patience(None).margin
            && !explains(paths.patience(Some(self.list.node.key())))
    }

    /// Tells a queue that its stream has ended, and reports the letters that have waited at the receiver.
    pub(super) fn note_end(&self, queue: &QueueRef, unknown: &CallError) {
        self.change(queue, |state, loss| {
            let queue = &mut state.queues[queue.index];
            if queue.stream.is_some() && queue.stream == self.stream {
                *loss = Some((lose_sent(queue), unknown.clone()));
            }
        });
    }

    /// Takes a listed queue out of a stream whose peer has refused it or is gone. Its letters wait for another instance, or are lost.
    pub(super) fn give_up(&self, queue: &QueueRef, why: &CallError) {
        self.change(queue, |state, loss| {
            state.queues[queue.index].listed = None;
            match state.instance_of(queue.index).cloned() {
                Some(instance) if is_gone(why) => state.leave(&instance),
                // its letters have not left, and wait for the next instance
                Some(_) if !state.is_open() => {}
                _ => {
                    let letters = state.queues[queue.index].frames.extract(|item| matches!(item, Item::Letters(_)));
                    *loss = Some((letters, why.clone()));
                }
            }
        });
    }
}

enum CallStep {
    Send(LeavingCall, Box<QueuedCall>),
    Again,
    Wait,
    Done,
}

fn lose_sent(queue: &mut Queue) -> Vec<Item> {
    queue.stream = None;
    queue.frames.give_up_sent().into_iter().map(Item::Letters).collect()
}

fn is_absent(why: &CallError) -> bool {
    why.is_refused_as(&ErrorKind::NoOffer)
}

/// Returns what the end of a part means for its letters, and the error if there is one. `moves` says whether another instance can have them.
fn fate_of(end: &PartEnd<'_>, actor: &Text, moves: bool) -> (PartFate, Option<CallError>) {
    let returned_or_lost = |returned| if moves { returned } else { PartFate::Lost };
    let refusal = match end {
        PartEnd::Answered(receipt) => receipt.as_ref().and_then(|receipt| receipt.refusal.as_ref()),
        PartEnd::Undelivered => return (PartFate::Returned, None),
        PartEnd::Refused(why) if is_gone(why) => return (returned_or_lost(PartFate::Returned), Some((*why).clone())),
        PartEnd::Refused(why) | PartEnd::Unknown(why) => return (PartFate::Lost, Some((*why).clone())),
    };
    match refusal {
        None => (PartFate::Taken, None),
        Some(Refusal::Later) => (PartFate::Later, None),
        Some(Refusal::Closed) => (returned_or_lost(PartFate::AllReturned), Some(has_stopped(actor))),
        Some(Refusal::Absent(why)) => {
            (returned_or_lost(PartFate::Returned), Some(CallError::new(ErrorKind::NoOffer, why.as_str())))
        }
        Some(Refusal::Failed { kind, message }) => {
            (PartFate::Lost, Some(CallError::new(ErrorKind::of_name(kind), message.as_str())))
        }
    }
}
