//! [`Outboxes`]: the outboxes of a node.

use std::{
    collections::BTreeMap,
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering},
    },
    time::Duration,
};

use chinwag_protocol::{
    identity::NodeAddr,
    sync::{Mutex, MutexGuard},
    value::Text,
};
use tokio::sync::oneshot;

use super::{
    key::Key,
    outbox::{NODE_QUEUE, Outbox},
    queue::{CallBounds, Queue},
    shared::SharedQueues,
};
use crate::limits::limiter::Limiter;

/// How many outboxes a node keeps although nothing uses them. A guess; a new one costs one-way messages a round trip.
const MAX_UNUSED_OUTBOXES: usize = 1_024;

/// How many streams of single unnamed actors of one node start at a time. A guess: far fewer than a link takes, so that a broadcast to many
/// sessions is not refused, and leaves room for calls.
const MAX_STARTS: usize = 1_024;

/// The outboxes of a node.
pub(crate) struct Outboxes {
    pub bounds: CallBounds,
    pub shared: SharedQueues,
    boxes: Mutex<OutboxTable>,
    /// The queues whose oldest one-way message has waited for longer than its path explains, each with its index and that time.
    stuck: Mutex<BTreeMap<(Key, usize), Duration>>,
    has_stuck: AtomicBool,
    /// For each node, the limiter of the streams that start.
    starts: Mutex<BTreeMap<Key, Arc<Limiter>>>,
}

struct OutboxTable {
    by_key: BTreeMap<Key, Arc<Outbox>>,
    /// The unused outboxes are dropped when the table has this many.
    max_len: usize,
}

impl Outboxes {
    pub(crate) fn new(bounds: CallBounds) -> Outboxes {
        Outboxes {
            bounds,
            shared: SharedQueues::default(),
            boxes: Mutex::new(OutboxTable { by_key: BTreeMap::new(), max_len: MAX_UNUSED_OUTBOXES }),
            stuck: Mutex::default(),
            has_stuck: false.into(),
            starts: Mutex::default(),
        }
    }

    fn lock(&self) -> MutexGuard<'_, OutboxTable> {
        self.boxes.lock()
    }

    pub(crate) fn of(&self, key: &Key) -> Arc<Outbox> {
        let OutboxTable { by_key: boxes, max_len } = &mut *self.lock();
        if let Some(outbox) = boxes.get(key) {
            return outbox.clone();
        }
        if boxes.len() >= *max_len {
            boxes.retain(|_, outbox| Arc::strong_count(outbox) > 1 || !outbox.is_idle());
            *max_len = 2 * boxes.len() + MAX_UNUSED_OUTBOXES;
        }
        let outbox = Arc::new(Outbox::new(key.actor.clone(), self.bounds));
        boxes.entry(key.clone()).or_insert(outbox).clone()
    }

    /// Returns the outbox of an actor, if it has one.
    pub(crate) fn find(&self, key: &Key) -> Option<Arc<Outbox>> {
        self.lock().by_key.get(key).cloned()
    }

    /// Closes the addresses of an actor, if there are any.
    pub(crate) fn close(&self, key: &Key) {
        if let Some(outbox) = self.find(key) {
            outbox.closing.close();
        }
    }

    /// Returns how many one-way messages and rumors have yet to leave or to be acknowledged.
    pub(crate) fn letters(&self) -> usize {
        let of_queue = |queue: &Queue| {
            let under_way =
                queue.stream.iter().flat_map(|stream| stream.window.batches()).flat_map(|batch| &batch.letters);
            let shared = queue.sharing.as_ref().map_or(0, |sharing| sharing.letters);
            queue.letters + shared + under_way.map(|outgoing| outgoing.letters.count()).sum::<usize>()
        };
        self.lock().by_key.values().map(|outbox| outbox.lock().iter().map(of_queue).sum::<usize>()).sum()
    }

    /// Returns whether a message to an actor waits or has no answer yet.
    pub(crate) fn is_busy(&self, key: &Key) -> bool {
        self.lock().by_key.get(key).is_some_and(|outbox| !outbox.is_idle())
    }

    /// Returns for how long the oldest batch of one-way messages to an actor has waited for its acknowledgement.
    pub(crate) fn lag(&self, key: &Key, now: Duration) -> Duration {
        let lag = |outbox: &Arc<Outbox>| {
            outbox.lock().iter().filter_map(|queue| Some(queue.stream.as_ref()?.window.lag(now))).max()
        };
        self.lock().by_key.get(key).and_then(lag).unwrap_or_default()
    }

    /// Notes for how long a queue has been stuck, or that it is not.
    pub(crate) fn note_stuck(&self, queue: (&Key, usize), time: Option<Duration>) {
        let mut stuck = self.stuck.lock();
        let queue = (queue.0.clone(), queue.1);
        match time {
            Some(time) => stuck.insert(queue, time),
            None => stuck.remove(&queue),
        };
        self.has_stuck.store(!stuck.is_empty(), Ordering::Relaxed);
    }

    pub(crate) fn has_stuck(&self) -> bool {
        self.has_stuck.load(Ordering::Relaxed)
    }

    /// Returns for how long the one-way messages to an actor have been stuck.
    pub(crate) fn stuck_for(&self, key: &Key) -> Duration {
        let stuck = self.stuck.lock();
        stuck.range((key.clone(), 0)..=(key.clone(), usize::MAX)).map(|(_, time)| *time).max().unwrap_or_default()
    }

    /// Returns all actors whose messages are stuck, each with that time.
    pub(crate) fn stuck(&self) -> BTreeMap<Key, Duration> {
        let stuck = self.stuck.lock();
        stuck.iter().map(|((key, _), time)| (key.clone(), *time)).collect()
    }

    /// Returns receivers that resolve once the one-way messages that wait for the actors of a node have arrived or are lost.
    pub(crate) fn arrivals_at(&self, node: &NodeAddr) -> Vec<oneshot::Receiver<()>> {
        self.busy_of_node(node).iter().flat_map(|outbox| outbox.arrivals()).collect()
    }

    /// Returns the outboxes for the actors of a node in which a message waits or has no answer yet.
    pub(crate) fn busy_of_node(&self, node: &NodeAddr) -> Vec<Arc<Outbox>> {
        let first = Key::of_node(node, Text::default());
        let boxes = self.lock();
        let of_node = boxes.by_key.range(&first..).take_while(|(key, _)| key.has_node_of(&first));
        of_node.map(|(_, outbox)| outbox).filter(|outbox| !outbox.is_idle()).cloned().collect()
    }

    /// Returns the same for the actors of all nodes.
    pub(crate) fn arrivals(&self) -> Vec<oneshot::Receiver<()>> {
        let boxes = self.lock();
        let of_actors = boxes.by_key.iter().filter(|(key, _)| key.is_of_node() && !key.actor.starts_with("comm/"));
        of_actors.flat_map(|(_, outbox)| outbox.arrivals()).collect()
    }

    /// Returns the outboxes for the actors of a node, each with the actor's name.
    pub(crate) fn of_node(&self, node: &NodeAddr) -> Vec<(Text, Arc<Outbox>)> {
        let boxes = self.lock();
        if boxes.by_key.is_empty() {
            return Vec::new();
        }
        let first = Key::of_node(node, Text::default());
        let of_node = boxes.by_key.range(&first..).take_while(|(key, _)| key.has_node_of(&first));
        of_node.map(|(key, outbox)| (key.actor.clone(), outbox.clone())).collect()
    }

    /// Returns the limiter of the streams that start to an actor's node. A stream holds a permit until its first messages have an answer.
    pub(crate) fn start_limiter(&self, actor: &Key) -> Arc<Limiter> {
        let node = actor.of_its_node();
        let mut starts = self.starts.lock();
        if !starts.contains_key(&node) {
            starts.retain(|_, places| Arc::strong_count(places) > 1);
        }
        starts.entry(node).or_insert_with(|| Arc::new(Limiter::new(MAX_STARTS))).clone()
    }

    /// Returns the most calls of the node's thread that are under way to one actor, and the most that wait for one.
    pub(crate) fn fullest(&self) -> (usize, usize) {
        let mut most_under_way = 0;
        let mut most_waiting = 0;
        for outbox in self.lock().by_key.values() {
            if let Some(queue) = outbox.lock().get(NODE_QUEUE) {
                most_under_way = most_under_way.max(queue.calls_under_way());
                most_waiting = most_waiting.max(queue.calls_waiting());
            }
        }
        (most_under_way, most_waiting)
    }
}
