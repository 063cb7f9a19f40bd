//! [`Turns`]: the order in which a stream serves its queues.
//!
//! Queues with a backlog begin only every second post, so a message to an idle actor passes what others have queued, as in FQ-CoDel
//! (RFC 8290).

use std::{
    collections::{BTreeMap, VecDeque},
    time::Duration,
};

use chinwag_protocol::stream::Next;

use crate::wiring::outboxes::{Listed, Queue, QueueRef, StreamList};

/// The queues of a stream that have something to send, or will have.
#[derive(Default)]
pub(super) struct Turns {
    /// Those that wait for a part. Each begins among the light ones, and is sorted at its turn, because its letters pile up meanwhile.
    light: VecDeque<QueueRef>,
    backlogged: VecDeque<QueueRef>,
    prefers_backlog: bool,
    /// Those whose part has to wait until their last call has left.
    pub deferred: Vec<QueueRef>,
    /// Those whose next message is a call, and those whose call has to wait for the last post.
    pub calling: Vec<QueueRef>,
    pub following: Vec<QueueRef>,
    /// When each may have to probe. It can have been served since, or have gone to another stream.
    probes: BTreeMap<(Duration, u64), QueueRef>,
    planned: u64,
    /// Keeps its memory between two looks at the list.
    arrived: Vec<Listed>,
}

impl Turns {
    /// Takes the queues that have been listed since the last call.
    pub(super) fn take_listed(&mut self, list: &StreamList) {
        list.take_listed(&mut self.arrived);
        for Listed { queue, next } in self.arrived.drain(..) {
            match next {
                Next::Call | Next::CallBehindLetters => self.calling.push(queue),
                Next::Letters | Next::Probe => self.light.push_back(queue),
            }
        }
    }

    /// Gives the queues that had to wait for the link another turn.
    pub(super) fn retry(&mut self) {
        self.light.extend(self.deferred.drain(..));
        self.calling.append(&mut self.following);
    }

    pub(super) fn has_parts(&self) -> bool {
        !self.light.is_empty() || !self.backlogged.is_empty()
    }

    pub(super) fn begin_post(&mut self) {
        self.prefers_backlog = !self.prefers_backlog;
    }

    /// Returns the queue that has the next part.
    pub(super) fn next_part(&mut self) -> Option<QueueRef> {
        while !self.prefers_backlog || self.backlogged.is_empty() {
            match self.light.pop_front() {
                Some(queue) if has_backlog(&queue) => self.backlogged.push_back(queue),
                Some(queue) => return Some(queue),
                None => break,
            }
        }
        self.backlogged.pop_front()
    }

    /// Lets a queue keep its turn, because its letters have not fitted into a post.
    pub(super) fn keep_turn(&mut self, queue: QueueRef) {
        self.backlogged.push_front(queue);
    }

    /// Takes all queues that wait for a part.
    pub(super) fn take_parts(&mut self) -> Vec<QueueRef> {
        self.light.drain(..).chain(self.backlogged.drain(..)).chain(self.deferred.drain(..)).collect()
    }

    /// Iterates over the queues that wait for a part.
    pub(super) fn waiting_for_parts(&self) -> impl Iterator<Item = &QueueRef> {
        self.backlogged.iter().chain(&self.light).chain(&self.deferred)
    }

    /// Returns the number of planned probes.
    pub(super) fn probes(&self) -> usize {
        self.probes.len()
    }

    pub(super) fn plan_probe(&mut self, due: Duration, queue: QueueRef) {
        self.planned += 1;
        self.probes.insert((due, self.planned), queue);
    }

    pub(super) fn next_probe(&self) -> Option<Duration> {
        self.probes.first_key_value().map(|((due, _), _)| *due)
    }

    /// Returns a queue whose probe is due at a time.
    pub(super) fn due_probe(&mut self, now: Duration) -> Option<QueueRef> {
        self.probes.first_entry().filter(|first| first.key().0 <= now).map(|first| first.remove())
    }

    pub(super) fn is_empty(&self) -> bool {
        let has_calls = !self.calling.is_empty() || !self.following.is_empty();
        !self.has_parts() && !has_calls && self.deferred.is_empty() && self.probes.is_empty()
    }

    /// Takes all queues.
    pub(super) fn take_all(&mut self) -> Vec<QueueRef> {
        let mut all = self.take_parts();
        all.append(&mut self.calling);
        all.append(&mut self.following);
        all.extend(std::mem::take(&mut self.probes).into_values());
        all
    }
}

fn has_backlog(QueueRef { outbox, index }: &QueueRef) -> bool {
    outbox.lock().queues.get(*index).is_some_and(Queue::has_backlog)
}
