//! [`SharedQueues`]: for each peer, the outboxes of unnamed actors that wait for a turn in its shared stream.

use std::{
    collections::{BTreeMap, VecDeque},
    sync::Arc,
};

use chinwag_protocol::sync::Mutex;
use tokio::sync::oneshot;

use super::{
    items::{Follower, Outgoing, Stream},
    key::Key,
    outbox::Outbox,
    sharing::PartSize,
};

/// How many peers a node remembers although nothing waits for them. A guess; a new stream costs a round trip.
const MAX_IDLE_PEERS: usize = 1_024;

/// The most outboxes for which the queue of an idle peer keeps memory.
const MAX_KEPT_PLACES: usize = 16;

/// The letters of a shared post, and the calls that have left behind it.
#[derive(Default)]
pub(crate) struct SharedBatch {
    pub parts: Vec<(Arc<Outbox>, PartSize)>,
    /// The letters of all parts, in their order.
    pub letters: Vec<Outgoing>,
    pub followers: Vec<(Arc<Outbox>, Follower)>,
}

/// What waits for the unnamed actors of one peer.
#[derive(Default)]
pub(crate) struct SharedQueue {
    pub listed: VecDeque<Arc<Outbox>>,
    /// Whether a task empties it.
    is_pumped: bool,
    /// A number of outboxes, and a sender that is dropped once that many are listed.
    arrival_signal: Option<(usize, oneshot::Sender<()>)>,
    /// The stream, while no task has it.
    pub stream: Option<Stream<SharedBatch>>,
}

impl SharedQueue {
    /// Lists an outbox, and returns whether the queue needs a task.
    pub(crate) fn list(&mut self, outbox: Arc<Outbox>) -> bool {
        self.listed.push_back(outbox);
        self.arrival_signal.take_if(|(count, _)| *count <= self.listed.len());
        !std::mem::replace(&mut self.is_pumped, true)
    }

    /// Returns a receiver that resolves once `count` outboxes are listed.
    pub(crate) fn arrival_of(&mut self, count: usize) -> oneshot::Receiver<()> {
        let (arrived, arriving) = oneshot::channel();
        self.arrival_signal = if self.listed.len() < count { Some((count, arrived)) } else { None };
        arriving
    }

    /// Notes that its task ends, and returns what is still listed.
    pub(crate) fn end_pump(&mut self) -> Vec<Arc<Outbox>> {
        self.is_pumped = false;
        self.arrival_signal = None;
        let listed = self.listed.drain(..).collect();
        self.listed.shrink_to(MAX_KEPT_PLACES);
        listed
    }
}

/// The shared queues, by the keys of their peers.
#[derive(Default)]
pub(crate) struct SharedQueues(Mutex<BTreeMap<Key, SharedQueue>>);

impl SharedQueues {
    /// Works on the queue of a peer. No outbox may be locked meanwhile.
    pub(crate) fn with<T>(&self, peer: &Key, work: impl FnOnce(&mut SharedQueue) -> T) -> T {
        let mut queues = self.0.lock();
        if let Some(queue) = queues.get_mut(peer) {
            return work(queue);
        }
        if queues.len() >= MAX_IDLE_PEERS {
            queues.retain(|_, queue| queue.is_pumped);
        }
        work(queues.entry(peer.clone()).or_default())
    }
}
