//! [`Watermarks`]: how a receiver recognizes one-way messages that have run. The [outbox](crate::outbox) has the invariant.
//!
//! A receiver keeps the last count that has run, for each sender and epoch. It forgets a watermark once it has seen that the sender's
//! row no longer has those messages. A paused host may still send them, so it then raises its *horizon* to that count. Without a
//! watermark, a message up to the horizon never runs. If the sender's row still has it, it cannot have run, and gets a new number.
//!
//! Counts are the time of the store in microseconds, so that new messages are usually above the horizon.
//!
//! Groups that share a store send the messages of one row, each under its own name. A watermark names the group, because its hosts confirm
//! it. But it covers the messages of all groups: no two hosts draw the same epoch, so the epoch shows that the row is the same.

use std::collections::BTreeMap;

use serde::{Deserialize, Deserializer, Serialize, Serializer};

use crate::{ids::ID_TIME, wire::Number};

/// The most senders with watermarks.
const MAX_SENDERS: usize = 8_192;

#[derive(Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct Watermarks {
    horizon: u64,
    /// By the sender [without its group](without_group). They are stored as one object, by the whole names.
    #[serde(
        skip_serializing_if = "BTreeMap::is_empty",
        serialize_with = "write_senders",
        deserialize_with = "read_senders"
    )]
    senders: CountsBySender,
}

/// For each group, the sender as `group/kind/key`, and the count of each epoch.
type CountsBySender = BTreeMap<String, Vec<(String, CountsByEpoch)>>;
type CountsByEpoch = BTreeMap<u64, u64>;

fn without_group(name: &str) -> &str {
    name.split_once('/').map_or(name, |(_, entity)| entity)
}

fn write_senders<S: Serializer>(senders: &CountsBySender, to: S) -> Result<S::Ok, S::Error> {
    to.collect_map(senders.values().flatten().map(|(name, counts)| (name, counts)))
}

fn read_senders<'de, D: Deserializer<'de>>(from: D) -> Result<CountsBySender, D::Error> {
    let mut senders = CountsBySender::new();
    for (name, counts) in BTreeMap::<String, CountsByEpoch>::deserialize(from)? {
        senders.entry(without_group(&name).to_owned()).or_default().push((name, counts));
    }
    Ok(senders)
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
        let horizon_ms = (self.horizon / 1_000) as i64;
        now.max(horizon_ms + 1) + ID_TIME
    }

    fn count_of(&self, from: &str, epoch: u64) -> Option<u64> {
        self.senders.get(without_group(from))?.iter().filter_map(|(_, counts)| counts.get(&epoch).copied()).max()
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
            None if self.senders.len() >= MAX_SENDERS && !self.senders.contains_key(without_group(from)) => {
                Arrival::Full
            }
            None => Arrival::New,
        }
    }

    /// Remembers a message that was [new](Arrival::New).
    pub(crate) fn add(&mut self, from: &str, [epoch, count]: Number) {
        let groups = self.senders.entry(without_group(from).to_owned()).or_default();
        match groups.iter_mut().find(|(name, _)| name == from) {
            Some((_, counts)) => drop(counts.insert(epoch, count)),
            None => groups.push((from.to_owned(), CountsByEpoch::from([(epoch, count)]))),
        }
    }

    pub(crate) fn list(&self) -> Vec<(String, Number)> {
        let of_sender = |(from, counts): &(String, CountsByEpoch)| {
            Vec::from_iter(counts.iter().map(|(epoch, count)| (from.clone(), [*epoch, *count])))
        };
        self.senders.values().flatten().flat_map(of_sender).collect()
    }

    /// Forgets a watermark that its sender has confirmed, unless it has risen since. Returns whether it has.
    pub(crate) fn forget(&mut self, from: &str, [epoch, count]: Number) -> bool {
        let is_last = self.count_of(from, epoch) == Some(count);
        if !is_last {
            return false;
        }
        let Some(groups) = self.senders.get_mut(without_group(from)) else { return false };
        // a lower one of another group would let the messages above it run again
        for (_, counts) in groups.iter_mut() {
            counts.remove(&epoch);
        }
        groups.retain(|(_, counts)| !counts.is_empty());
        if groups.is_empty() {
            self.senders.remove(without_group(from));
        }
        self.horizon = self.horizon.max(count);
        true
    }
}
