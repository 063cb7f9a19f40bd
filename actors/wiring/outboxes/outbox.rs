//! [`Outbox`]: the queues of the messages to one actor.

use std::sync::OnceLock;

use chinwag_protocol::{
    sync::{Mutex, MutexGuard},
    value::Text,
};
use tokio::sync::oneshot;

use super::{
    items::Draft,
    queue::{CallBounds, Pacing, Queue},
};
use crate::{cluster::providers::is_unnamed, platform::transport::Tidy, wiring::closing::Closing};

/// The index of the queue that the node's thread empties.
pub(crate) const NODE_QUEUE: usize = 0;

/// The queues of the messages to one actor.
pub(crate) struct Outbox {
    pub actor: Text,
    /// Each is made when it is first needed. An unnamed actor, of which there are thousands, has none while it is idle.
    queues: Mutex<Vec<Queue>>,
    pub is_of_unnamed: bool,
    bounds: CallBounds,
    pub closing: Closing,
    /// Set if the actor is the instance of a key. It names the line that takes back what the instance refuses.
    pub line: OnceLock<Box<Text>>,
}

/// A message has been added to those that wait.
pub(crate) struct Appended {
    /// If many wait, this ends once there is room again.
    pub room: Option<oneshot::Receiver<()>>,
}

impl Outbox {
    pub(super) fn new(actor: Text, bounds: CallBounds) -> Outbox {
        Outbox {
            is_of_unnamed: is_unnamed(&actor),
            actor,
            queues: Mutex::default(),
            bounds,
            closing: Closing::default(),
            line: OnceLock::new(),
        }
    }

    pub(super) fn lock(&self) -> MutexGuard<'_, Vec<Queue>> {
        self.queues.lock()
    }

    /// Works on a queue.
    pub(crate) fn with<T>(&self, index: usize, work: impl FnOnce(&mut Queue) -> T) -> T {
        self.work_on(&mut self.lock(), index, work)
    }

    fn work_on<T>(&self, queues: &mut Vec<Queue>, index: usize, work: impl FnOnce(&mut Queue) -> T) -> T {
        if queues.len() <= index {
            queues.reserve_exact(index + 1 - queues.len());
            queues.resize_with(index + 1, || Queue::new(self.bounds));
        }
        let result = work(&mut queues[index]);
        self.drop_if_blank(queues);
        result
    }

    fn drop_if_blank(&self, queues: &mut Vec<Queue>) {
        if self.is_of_unnamed && queues.iter().all(Queue::is_blank) {
            *queues = Vec::new();
        }
    }

    /// Adds a message to those that wait, unless that needs a new item, or a choice between queues.
    pub(crate) fn append(&self, draft: &Draft<'_>, pacing: Pacing) -> Option<Appended> {
        let mut queues = self.lock();
        let (queue, others) = queues.split_first_mut()?;
        if others.iter().all(Queue::is_idle) && queue.append(draft) {
            Some(Appended { room: queue.room(pacing) })
        } else {
            None
        }
    }

    /// Works on the queue that takes the next message of a thread, and on its index. `transport_id` identifies the thread's own transport.
    pub(crate) fn with_queue_of_thread<T>(
        &self,
        transport_id: Option<usize>,
        may_change_queue: bool,
        work: impl FnOnce(&mut Queue, usize) -> T,
    ) -> T {
        let mut queues = self.lock();
        let index = queue_of_thread(&queues, transport_id, may_change_queue);
        self.work_on(&mut queues, index, |queue| {
            if index != NODE_QUEUE {
                queue.transport_id = transport_id;
            }
            work(queue, index)
        })
    }

    /// Returns a receiver for each busy queue. It resolves once the one-way messages that wait there now have arrived or are lost.
    pub(crate) fn arrivals(&self) -> Vec<oneshot::Receiver<()>> {
        self.lock().iter_mut().filter_map(Queue::watch).collect()
    }

    /// Returns whether calls wait because as many as may be are under way.
    pub(crate) fn has_calls_beyond_bound(&self) -> bool {
        self.lock().iter().any(|queue| queue.calls_waiting() > 0 && queue.calls_under_way() >= self.bounds.under_way)
    }

    pub(crate) fn is_idle(&self) -> bool {
        self.lock().iter().all(Queue::is_idle)
    }
}

/// Returns the index of the queue for the next message of a thread. To keep its order, a thread leaves a queue only while that is idle.
fn queue_of_thread(queues: &[Queue], transport_id: Option<usize>, may_change_queue: bool) -> usize {
    if transport_id.is_none() {
        return NODE_QUEUE;
    }
    let may_leave_node_queue = may_change_queue && queues.get(NODE_QUEUE).is_none_or(Queue::is_idle);
    match queues.iter().position(|queue| queue.transport_id == transport_id) {
        Some(own) if may_leave_node_queue || !queues[own].is_idle() => own,
        // threads come and go, so a new one takes over an idle queue if there is one
        None if may_leave_node_queue => {
            (1..queues.len()).find(|index| queues[*index].is_idle()).unwrap_or(queues.len().max(1))
        }
        _ => NODE_QUEUE,
    }
}

impl Tidy for Outbox {
    /// Does nothing if the outbox is locked, possibly by this thread, because the holder of the lock tidies it.
    fn tidy(&self) {
        if let Some(mut queues) = self.queues.try_lock() {
            self.drop_if_blank(&mut queues);
        }
    }
}
