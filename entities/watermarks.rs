//! [`Watermarks`]: how a receiver recognizes one-way messages that have run. The [outbox](crate::outbox) has the invariant.
//!
//! A receiver keeps the last count that has run, for each sender and epoch. It forgets a watermark once it has seen that the sender's
//! row no longer has those messages. A paused host may still send them, so it then raises its *horizon* to that count. Without a
//! watermark, a message up to the horizon never runs. If the sender's row still has it, it cannot have run, and gets a new number.
//!
//! Counts are the time of the store in microseconds, so that new messages are usually above the horizon.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use crate::{ledger::ID_TIME, wire::Number};

/// The most senders with watermarks.
const MOST_SENDERS: usize = 8_192;

#[derive(Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct Watermarks {
    horizon: u64,
    /// The count of each epoch, by the sender as `group/kind/key`.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    senders: BTreeMap<String, BTreeMap<u64, u64>>,
}

/// What a receiver knows of a message.
#[derive(Debug, PartialEq, Eq)]
pub(crate) enum Arrival {
    New,
    Done,
    /// It does not run with a count up to this one. The row has to be committed before anybody is told.
    TooOld(u64),
    /// It is new, and there is no room for its watermark.
    Full,
}

impl Watermarks {
    /// Whether the row has never got a message with a number.
    pub(crate) fn is_unused(&self) -> bool {
        self.horizon == 0 && self.senders.is_empty()
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.senders.is_empty()
    }

    /// Returns from when on the row may be purged, after which [`find`](Watermarks::find) has the horizon from the time alone.
    pub(crate) fn expires(&self, now: i64) -> i64 {
        now.max((self.horizon / 1_000) as i64 + 1) + ID_TIME
    }

    fn count_of(&self, from: &str, epoch: u64) -> Option<u64> {
        self.senders.get(from)?.get(&epoch).copied()
    }

    pub(crate) fn covers(&self, from: &str, [epoch, count]: Number) -> bool {
        self.count_of(from, epoch).is_some_and(|last| count <= last)
    }

    pub(crate) fn find(&mut self, from: &str, [epoch, count]: Number, now: i64) -> Arrival {
        let horizon = self.horizon.max(((now - ID_TIME).max(0) as u64).saturating_mul(1_000));
        match self.count_of(from, epoch) {
            Some(last) if count <= last => Arrival::Done,
            Some(_) => Arrival::New,
            None if count <= horizon => {
                self.horizon = horizon;
                Arrival::TooOld(horizon)
            }
            None if self.senders.len() >= MOST_SENDERS && !self.senders.contains_key(from) => Arrival::Full,
            None => Arrival::New,
        }
    }

    /// Remembers a message that was [new](Arrival::New).
    pub(crate) fn add(&mut self, from: &str, [epoch, count]: Number) {
        self.senders.entry(from.to_owned()).or_default().insert(epoch, count);
    }

    pub(crate) fn list(&self) -> Vec<(String, Number)> {
        let of_sender = |(from, epochs): (&String, &BTreeMap<u64, u64>)| {
            Vec::from_iter(epochs.iter().map(|(epoch, count)| (from.clone(), [*epoch, *count])))
        };
        self.senders.iter().flat_map(of_sender).collect()
    }

    /// Forgets a watermark that its sender has confirmed, unless it has risen since. Returns whether it has.
    pub(crate) fn forget(&mut self, from: &str, [epoch, count]: Number) -> bool {
        let Some(epochs) = self.senders.get_mut(from).filter(|epochs| epochs.get(&epoch) == Some(&count)) else {
            return false;
        };
        epochs.remove(&epoch);
        if epochs.is_empty() {
            self.senders.remove(from);
        }
        self.horizon = self.horizon.max(count);
        true
    }
}
