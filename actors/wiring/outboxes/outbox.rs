//! [`Outbox`]: the queues of the messages to one destination, and its route.

use std::{
    ops::{Deref, DerefMut},
    sync::Arc,
    time::Duration,
};

use chinwag_protocol::{
    stream::Next,
    sync::{Mutex, MutexGuard},
    value::Text,
};
use smallvec::SmallVec;
use tokio::{sync::oneshot, time::Instant};

use super::{
    items::{Draft, Item, MarkKind},
    queue::{CallBounds, Pacing, Queue, SizeClass},
    route::{Instance, Locator, Route, RouteNeed, Routing},
    thread::SendingThread,
};
use crate::{
    cluster::providers::is_unnamed,
    wiring::{closing::Closing, node_time::NodeTime},
};

/// After how long a call that waits is first checked for a caller that has given up. A guess.
const FIRST_SWEEP: Duration = Duration::from_millis(50);

/// The queues of the messages to one destination.
pub(crate) struct Outbox {
    /// The name of the actor, or of a destination that moves.
    pub actor: Text,
    state: Mutex<OutboxState>,
    pub closing: Closing,
}

pub(crate) struct OutboxState {
    /// Each is made when it is first needed, and keeps its index while any is in use.
    pub queues: Vec<Queue>,
    /// Set if the destination can move.
    pub routing: Option<Box<Routing>>,
}

/// An outbox that is locked.
pub(crate) struct Locked<'a> {
    state: MutexGuard<'a, OutboxState>,
    /// Whether the outbox is one of thousands, and so has no queue while it is idle.
    is_one_of_many: bool,
}

/// A message has been added to those that wait.
pub(crate) struct Appended {
    /// If many wait, this ends once there is room again.
    pub room: Option<oneshot::Receiver<()>>,
}

/// Whether a thread may leave the queue of the node for one of its own.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum QueueChoice {
    MayChange,
    Stay,
}

/// What has to be done after a change of an outbox, once that is unlocked.
#[derive(Default)]
#[must_use]
pub(crate) struct Followup {
    pub listings: SmallVec<[Listing; 1]>,
    /// The messages that have come back, and can no longer keep their order.
    pub overtaken: Vec<Item>,
    /// When a new task has to end the calls whose time is over.
    pub sweep_at: Option<Instant>,
    /// Whether the route needs a task.
    pub needs_route: bool,
}

/// A queue has something for its stream.
pub(crate) struct Listing {
    pub index: usize,
    pub next: Next,
    pub class: SizeClass,
    pub thread: Option<Arc<SendingThread>>,
    /// `None` for a destination that does not move.
    pub instance: Option<Arc<Instance>>,
}

impl Outbox {
    pub(super) fn new(actor: Text, locator: Option<Arc<dyn Locator>>) -> Outbox {
        let routing = locator.map(|locator| Box::new(Routing::new(locator)));
        Outbox { actor, state: Mutex::new(OutboxState { queues: Vec::new(), routing }), closing: Closing::default() }
    }

    pub(crate) fn lock(&self) -> Locked<'_> {
        let state = self.state.lock();
        Locked { is_one_of_many: state.routing.is_some() || is_unnamed(&self.actor), state }
    }

    /// Works on the queue of the node's thread.
    pub(crate) fn with_queue_of_node<T>(&self, work: impl FnOnce(&mut Queue) -> T) -> T {
        let mut state = self.lock();
        let index = state.queue_of_thread(None, QueueChoice::Stay);
        work(&mut state.queues[index])
    }

    /// Adds a message to those that wait, unless that needs a new frame, or a choice between queues.
    pub(crate) fn append(&self, draft: &Draft<'_>, pacing: Pacing) -> Option<Appended> {
        let mut state = self.state.lock();
        let mut busy = state.queues.iter_mut().filter(|queue| queue.binds_its_senders());
        let (Some(queue), None) = (busy.next(), busy.next()) else { return None };
        if queue.thread.is_none() && queue.append(draft) { Some(Appended { room: queue.room(pacing) }) } else { None }
    }

    /// Returns receivers that resolve once the one-way messages that the outbox has now have got so far, or are lost.
    pub(crate) fn arrivals(&self, kind: MarkKind) -> Vec<oneshot::Receiver<()>> {
        let mut state = self.lock();
        let has_no_instance = kind == MarkKind::AtInstance && !state.is_open();
        let mut arrivals = Vec::new();
        for queue in state.queues.iter_mut().filter(|queue| queue.former.is_none()) {
            if queue.frames.has_letters_under_way() || (queue.frames.letters() > 0 && !has_no_instance) {
                arrivals.extend(queue.mark(kind));
            }
        }
        arrivals
    }

    /// Returns whether calls wait because as many as may be are under way.
    pub(crate) fn has_calls_beyond(&self, bounds: CallBounds) -> bool {
        let is_full = |queue: &Queue| queue.frames.calls_under_way() >= bounds.under_way && queue.calls_waiting() > 0;
        self.lock().queues.iter().any(is_full)
    }

    pub(crate) fn is_idle(&self) -> bool {
        self.lock().queues.iter().all(Queue::is_idle)
    }

    /// Returns the instance that has the messages of a destination that moves, if there is one.
    pub(crate) fn instance(&self) -> Option<Arc<Instance>> {
        self.lock().instance().cloned()
    }

    pub(crate) fn locator(&self) -> Option<Arc<dyn Locator>> {
        self.lock().routing.as_ref().map(|routing| routing.locator.clone())
    }

    /// Drops all messages, because the node has ended.
    pub(crate) fn clear(&self) {
        let mut state = self.lock();
        let queues = Vec::from_iter(state.queues.iter_mut().map(std::mem::take));
        drop(state);
        drop(queues);
    }
}

impl Deref for Locked<'_> {
    type Target = OutboxState;

    fn deref(&self) -> &OutboxState {
        &self.state
    }
}

impl DerefMut for Locked<'_> {
    fn deref_mut(&mut self) -> &mut OutboxState {
        &mut self.state
    }
}

impl Drop for Locked<'_> {
    fn drop(&mut self) {
        if self.is_one_of_many && self.state.queues.iter().all(Queue::is_blank) {
            self.state.queues = Vec::new();
        }
    }
}

impl OutboxState {
    /// Returns whether messages can leave, as they always can for a destination that does not move.
    pub(crate) fn is_open(&self) -> bool {
        self.routing.as_ref().is_none_or(|routing| matches!(routing.route, Route::Open(_)))
    }

    /// Returns the instance of a route that is open or settles.
    pub(crate) fn instance(&self) -> Option<&Arc<Instance>> {
        match &self.routing.as_ref()?.route {
            Route::Open(instance) | Route::Settling(instance) => Some(instance),
            Route::Unknown(_) => None,
        }
    }

    /// Returns the instance that a queue sends to.
    pub(crate) fn instance_of(&self, index: usize) -> Option<&Arc<Instance>> {
        self.queues.get(index)?.former.as_ref().or(self.instance())
    }

    /// Returns the index of the queue for the next message of a thread. To keep its order, a thread leaves a queue only while that is idle.
    pub(crate) fn queue_of_thread(&mut self, thread: Option<&Arc<SendingThread>>, choice: QueueChoice) -> usize {
        let find = |thread: Option<&Arc<SendingThread>>| {
            let is_of_thread = |queue: &Queue| queue.thread.as_ref().map(Arc::as_ptr) == thread.map(Arc::as_ptr);
            self.queues.iter().position(|queue| is_of_thread(queue) && queue.former.is_none())
        };
        let of_node = find(None);
        if thread.is_some() {
            let may_leave =
                choice == QueueChoice::MayChange && of_node.is_none_or(|index| self.queues[index].is_idle());
            match find(thread) {
                Some(own) if may_leave || self.queues[own].binds_its_senders() => return own,
                None if may_leave => return self.add_queue(Queue::of_thread(thread.cloned())),
                _ => {}
            }
        }
        of_node.unwrap_or_else(|| self.add_queue(Queue::default()))
    }

    /// Adds a queue, and returns its index. It replaces an idle queue if there is one, so that former threads and hosts leave none behind.
    fn add_queue(&mut self, queue: Queue) -> usize {
        let is_spare = |queue: &Queue| queue.is_idle() && (queue.thread.is_some() || queue.former.is_some());
        if let Some(index) = self.queues.iter().position(is_spare) {
            self.queues[index] = queue;
            return index;
        }
        self.queues.reserve_exact(1);
        self.queues.push(queue);
        self.queues.len() - 1
    }

    /// Returns what a queue has to send now.
    pub(crate) fn next(&mut self, index: usize, now: Duration, bounds: CallBounds) -> Option<Next> {
        let is_open = self.is_open();
        let queue = self.queues.get_mut(index)?;
        queue.next(now, bounds, is_open && queue.former.is_none())
    }

    /// Makes further messages wait for another instance, if the route is open to this one.
    pub(crate) fn leave(&mut self, instance: &Arc<Instance>) {
        if let Some(routing) = &mut self.routing
            && matches!(&routing.route, Route::Open(open) if Arc::ptr_eq(open, instance))
        {
            routing.route = Route::Settling(instance.clone());
        }
    }

    /// Stops waiting for an instance whose host has failed. What is under way to it stays behind in queues that take nothing further.
    pub(crate) fn abandon_instance(&mut self) {
        let Some(instance) = self.instance().cloned() else { return };
        for index in 0..self.queues.len() {
            let queue = &mut self.queues[index];
            if queue.former.is_none() && !queue.is_settled() {
                let successor = queue.split_off_waiting();
                queue.former = Some(instance.clone());
                self.add_queue(successor);
            }
        }
    }

    /// Returns whether messages to an instance are still under way in such a queue, so that later ones could overtake them.
    pub(crate) fn has_left_behind(&self, instance: &Instance) -> bool {
        let is_for_it = |queue: &Queue| queue.former.as_ref().is_some_and(|former| former.key == instance.key);
        self.queues.iter().any(|queue| is_for_it(queue) && !queue.is_settled())
    }

    /// Brings a queue up to date after a change.
    pub(crate) fn advance(&mut self, index: usize, time: &NodeTime, bounds: CallBounds) -> Followup {
        let mut followup = Followup::default();
        self.advance_queue(index, time, bounds, &mut followup);
        self.advance_route(&mut followup);
        followup
    }

    /// Brings all queues up to date after a change of the route.
    pub(crate) fn advance_all(&mut self, time: &NodeTime, bounds: CallBounds) -> Followup {
        let mut followup = Followup::default();
        for index in 0..self.queues.len() {
            self.advance_queue(index, time, bounds, &mut followup);
        }
        self.advance_route(&mut followup);
        followup
    }

    fn advance_queue(&mut self, index: usize, time: &NodeTime, bounds: CallBounds, followup: &mut Followup) {
        let is_open = self.is_open();
        let Some(queue) = self.queues.get_mut(index) else { return };
        followup.overtaken.extend(queue.frames.resume().into_iter().map(Item::Call));
        if queue.former.is_some() {
            followup.overtaken.extend(queue.frames.extract(|_| true));
        }
        if queue.frames.has_marks() {
            let has_left_instance = !is_open && !queue.frames.has_letters_under_way();
            queue.frames.pass_marks(|mark| has_left_instance && mark.kind == MarkKind::AtInstance);
        }
        queue.release_senders_if_short();
        if queue.frames.letters() == 0 {
            queue.stuck = None;
            if queue.frames.front().is_none() {
                queue.deadline = None;
                queue.frames.release();
                return;
            }
        }
        if queue.listed.is_none()
            && let Some(next) = self.next(index, time.now(), bounds)
        {
            let instance = self.instance_of(index).cloned();
            let queue = &mut self.queues[index];
            queue.listed = Some(next);
            let thread = queue.thread.clone();
            followup.listings.push(Listing { index, next, class: queue.class, thread, instance });
        }
        // a stream sends the calls that it is asked for at once
        let queue = &mut self.queues[index];
        if let Some(deadline) = queue.deadline
            && queue.listed != Some(Next::Call)
            && queue.sweep_at.is_none_or(|planned| planned > deadline)
        {
            let due = deadline.min(time.clock.after(FIRST_SWEEP));
            queue.sweep_at = Some(*followup.sweep_at.insert(followup.sweep_at.map_or(due, |other| other.min(due))));
        }
    }

    fn advance_route(&mut self, followup: &mut Followup) {
        let OutboxState { queues, routing: Some(routing) } = self else { return };
        if let Route::Settling(instance) = &routing.route
            && queues.iter().all(|queue| queue.former.is_some() || queue.is_settled())
        {
            routing.route = Route::Unknown(Some(instance.clone()));
            for queue in queues.iter_mut().filter(|queue| queue.former.is_none()) {
                queue.frames.forget_receiver();
                queue.stream = None;
                queue.stuck = None;
                queue.has_earned_credit = false;
            }
        }
        if routing.refusal.is_some() && queues.iter().all(Queue::is_idle) {
            routing.refusal = None;
        }
        let need = match routing.route {
            Route::Open(_) => None,
            _ if queues.iter().all(|queue| queue.frames.front().is_none()) => None,
            Route::Settling(_) => Some(RouteNeed::Settle),
            Route::Unknown(_) => Some(RouteNeed::Locate),
        };
        if std::mem::replace(&mut routing.need, need) != need {
            routing.change = None;
        }
        match need {
            Some(_) => followup.needs_route = !std::mem::replace(&mut routing.has_task, true),
            None => routing.charge = None,
        }
    }

    /// Takes out the calls whose time is over, and returns them with the next deadline of the others.
    pub(crate) fn extract_expired(&mut self, now: Instant) -> (Vec<Item>, Option<Instant>) {
        let mut expired = Vec::new();
        for queue in &mut self.queues {
            if queue.frames.waiting_calls().any(|call| call.is_over(now)) {
                expired.extend(queue.frames.extract(|item| matches!(item, Item::Call(call) if call.is_over(now))));
            }
            queue.deadline = queue.frames.waiting_calls().map(|call| call.deadline).min();
        }
        (expired, self.queues.iter().filter_map(|queue| queue.deadline).min())
    }
}
