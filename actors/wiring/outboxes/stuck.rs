//! [`StuckTable`]: the actors whose one-way messages have waited for longer than their path explains.
//!
//! Messages for any member go elsewhere then, and `doctor` names these actors.

use std::{
    collections::BTreeMap,
    sync::{
        Arc,
        atomic::{AtomicBool, AtomicU64, Ordering},
    },
    time::Duration,
};

use chinwag_protocol::sync::Mutex;

use super::key::Key;

/// The entries, each with the time since which its oldest message has waited. A key without an actor means all actors of its node.
#[derive(Default)]
pub(crate) struct StuckTable {
    entries: Mutex<BTreeMap<(Key, u64), Duration>>,
    has_entries: AtomicBool,
    added: AtomicU64,
}

/// An entry, which is removed when this is dropped.
pub(crate) struct Stuck {
    table: Arc<StuckTable>,
    entry: (Key, u64),
    /// The lag at which senders were last released.
    released: Duration,
}

impl StuckTable {
    /// Returns an entry for an actor. It counts from its first [`note`](Stuck::note).
    pub(crate) fn entry(self: &Arc<StuckTable>, actor: Key) -> Stuck {
        let entry = (actor, self.added.fetch_add(1, Ordering::Relaxed));
        Stuck { table: self.clone(), entry, released: Duration::ZERO }
    }

    pub(crate) fn is_empty(&self) -> bool {
        !self.has_entries.load(Ordering::Relaxed)
    }

    /// Returns for how long the one-way messages to an actor have been stuck.
    pub(crate) fn time_of(&self, actor: &Key, now: Duration) -> Duration {
        if self.is_empty() {
            return Duration::ZERO;
        }
        let entries = self.entries.lock();
        let mut oldest = now;
        for key in [actor.clone(), actor.of_its_node()] {
            for (_, since) in entries.range((key.clone(), 0)..=(key, u64::MAX)) {
                oldest = oldest.min(*since);
            }
        }
        now - oldest
    }

    /// Returns all such actors, each with that time.
    pub(crate) fn all(&self, now: Duration) -> BTreeMap<Key, Duration> {
        self.entries.lock().iter().map(|((key, _), since)| (key.clone(), now.saturating_sub(*since))).collect()
    }
}

impl Stuck {
    /// Notes how long the oldest message has waited. Returns whether the senders go on that wait only until their queue is stuck.
    pub(crate) fn note(&mut self, now: Duration, lag: Duration) -> bool {
        self.table.entries.lock().insert(self.entry.clone(), now.saturating_sub(lag));
        self.table.has_entries.store(true, Ordering::Relaxed);
        // if all members are slow, a sender thus gains few messages
        let releases = lag >= 2 * self.released;
        if releases {
            self.released = lag;
        }
        releases
    }
}

impl Drop for Stuck {
    fn drop(&mut self) {
        let mut entries = self.table.entries.lock();
        entries.remove(&self.entry);
        self.table.has_entries.store(!entries.is_empty(), Ordering::Relaxed);
    }
}
