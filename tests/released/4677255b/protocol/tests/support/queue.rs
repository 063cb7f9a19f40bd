//! What is under way in a model network, in the order of time.

use std::cmp::Reverse;
use std::collections::BinaryHeap;
use std::time::Duration;

/// Events that are due at a time. Those of one moment keep the order in which they were added.
pub(crate) struct Queue<E> {
    heap: BinaryHeap<Reverse<(Duration, u64, usize)>>,
    /// The events, in slots, so that the heap moves only their numbers.
    slots: Vec<Option<E>>,
    free: Vec<usize>,
    last: u64,
}

impl<E> Default for Queue<E> {
    fn default() -> Self {
        Queue { heap: BinaryHeap::new(), slots: Vec::new(), free: Vec::new(), last: 0 }
    }
}

impl<E> Queue<E> {
    /// Adds an event, and returns its number.
    pub(crate) fn add(&mut self, at: Duration, event: E) -> u64 {
        self.last += 1;
        self.postpone(at, self.last, event);
        self.last
    }

    /// Adds an event again that was removed. It keeps its number, and so its place among events of the same time.
    pub(crate) fn postpone(&mut self, at: Duration, number: u64, event: E) {
        let slot = self.free.pop().unwrap_or_else(|| {
            self.slots.push(None);
            self.slots.len() - 1
        });
        self.slots[slot] = Some(event);
        self.heap.push(Reverse((at, number, slot)));
    }

    /// Removes the next event that is due by `end`. Returns its time and its number, too.
    pub(crate) fn pop_until(&mut self, end: Duration) -> Option<(Duration, u64, E)> {
        self.heap.peek().filter(|Reverse((at, ..))| *at <= end)?;
        let Reverse((at, number, slot)) = self.heap.pop()?;
        self.free.push(slot);
        Some((at, number, self.slots[slot].take()?))
    }
}
