//! [`Keys`]: the entities that a host has in memory. An idle one is only its row, as text, and its ledger if that has entries.

use std::{
    collections::{BTreeMap, HashMap, VecDeque},
    hash::{BuildHasher, DefaultHasher, Hasher},
    sync::{Arc, atomic::Ordering::Relaxed},
    time::Duration,
};

use tokio::time::Instant;

use super::{job::Job, status::Status};
use crate::{ledger::Ledger, store::Row};

/// What a store has said of a key: its row, or that it has none.
pub(super) type Stored = Option<Arc<Row>>;

/// The bytes of an idle entity beside its texts: its entries in the two maps, a row, and five allocations.
const OVERHEAD: usize = 448;

pub(super) struct Keys {
    slots: HashMap<Arc<str>, Slot, Seeded>,
    /// The idle keys, in the order in which they became idle.
    idle: BTreeMap<u64, (Instant, Arc<str>)>,
    last_turn: u64,
    bytes: usize,
    status: Arc<Status>,
}

/// Hashes with a seed of the node, so that callers cannot choose keys that collide, and a simulation repeats.
struct Seeded(u64);

impl BuildHasher for Seeded {
    type Hasher = DefaultHasher;

    fn build_hasher(&self) -> DefaultHasher {
        let mut hasher = DefaultHasher::new();
        hasher.write_u64(self.0);
        hasher
    }
}

struct Slot {
    /// `None` until it is loaded.
    stored: Option<Stored>,
    /// Whether the store may have a later row, after a conflict or a failure. Only cached reads use this one then.
    is_doubted: bool,
    activity: Activity,
    /// The ledger of an idle entity, if the row alone does not have it.
    ledger: Option<Box<Ledger>>,
}

enum Activity {
    /// It has this place in `Keys::idle`.
    Idle(u64),
    /// A task serves it.
    Busy(VecDeque<Job>),
}

fn bytes_of(key: &str, slot: &Slot) -> usize {
    let row = slot.stored.as_ref().and_then(Option::as_deref).map_or(0, Row::bytes);
    OVERHEAD + key.len() + row + slot.ledger.as_deref().map_or(0, Ledger::bytes)
}

impl Keys {
    pub(super) fn new(status: Arc<Status>, seed: u64) -> Keys {
        Keys { slots: HashMap::with_hasher(Seeded(seed)), idle: BTreeMap::new(), last_turn: 0, bytes: 0, status }
    }

    /// Returns the row, however old it is.
    pub(super) fn copy(&self, key: &str) -> Option<Stored> {
        self.slots.get(key)?.stored.clone()
    }

    /// Returns the row, unless it has to be loaded.
    pub(super) fn stored(&self, key: &str) -> Option<Stored> {
        self.slots.get(key).filter(|slot| !slot.is_doubted)?.stored.clone()
    }

    /// Sets the row of a busy key.
    pub(super) fn set_stored(&mut self, key: &str, stored: Stored) {
        if let Some(slot) = self.slots.get_mut(key) {
            slot.stored = Some(stored);
            slot.is_doubted = false;
        }
    }

    pub(super) fn take_ledger(&mut self, key: &str) -> Option<Box<Ledger>> {
        self.slots.get_mut(key)?.ledger.take()
    }

    pub(super) fn doubt(&mut self, key: &str) {
        if let Some(slot) = self.slots.get_mut(key) {
            slot.is_doubted = true;
        }
    }

    /// Adds a job. Returns the key if it now needs a task.
    pub(super) fn push(&mut self, key: &str, job: Job) -> Option<Arc<str>> {
        let Some(slot) = self.slots.get_mut(key) else {
            let key = Arc::<str>::from(key);
            self.slots.insert(
                key.clone(),
                Slot { stored: None, is_doubted: false, activity: Activity::Busy([job].into()), ledger: None },
            );
            return Some(key);
        };
        match &mut slot.activity {
            Activity::Busy(queue) => {
                queue.push_back(job);
                None
            }
            Activity::Idle(turn) => {
                let idle = self.idle.remove(turn);
                self.bytes -= bytes_of(key, slot);
                slot.activity = Activity::Busy([job].into());
                idle.map(|(_, key)| key)
            }
        }
    }

    /// Returns the jobs that wait for a busy key.
    pub(super) fn jobs(&mut self, key: &str) -> Option<&mut VecDeque<Job>> {
        match &mut self.slots.get_mut(key)?.activity {
            Activity::Busy(queue) => Some(queue),
            Activity::Idle(_) => None,
        }
    }

    /// Notes that the task of a key has ended.
    pub(super) fn rest(&mut self, key: Arc<str>, ledger: Option<Ledger>) {
        let Some(slot) = self.slots.get_mut(&key).filter(|slot| slot.stored.is_some()) else {
            self.slots.remove(&key);
            return;
        };
        self.last_turn += 1;
        slot.activity = Activity::Idle(self.last_turn);
        slot.ledger = ledger.map(Box::new);
        self.bytes += bytes_of(&key, slot);
        self.idle.insert(self.last_turn, (Instant::now(), key));
        self.evict(Duration::MAX, 0);
    }

    /// Drops the entities that exceed the memory, and up to `most` of those that have been idle for this long.
    pub(super) fn evict(&mut self, idle: Duration, mut most: usize) {
        while let Some(oldest) = self.idle.first_entry()
            && (self.bytes > self.status.memory || most > 0 && oldest.get().0.elapsed() >= idle)
        {
            let (_, key) = oldest.remove();
            self.bytes -= self.slots.remove(&key).map_or(0, |slot| bytes_of(&key, &slot));
            most = most.saturating_sub(1);
        }
        if self.slots.capacity() > 1_024.max(8 * self.slots.len()) {
            self.slots.shrink_to_fit();
        }
        self.status.cached.store(self.slots.len(), Relaxed);
        self.status.cached_bytes.store(self.bytes, Relaxed);
    }
}
