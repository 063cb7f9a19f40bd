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

use std::{cmp::Ordering, collections::BTreeMap};

use serde::{Deserialize, Serialize};

use crate::{ledger::ID_TIME, wire::Number};

/// The most senders with watermarks.
const MOST_SENDERS: usize = 8_192;

#[derive(Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct Watermarks {
    horizon: u64,
    /// The count of each epoch.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    senders: BTreeMap<SenderName, BTreeMap<u64, u64>>,
}

/// A sender as `group/kind/key`. The names of one entity sort next to each other.
#[derive(Debug, PartialEq, Eq, Serialize, Deserialize)]
struct SenderName(String);

/// Returns `/kind/key`, which is the least name of that entity.
fn without_group(name: &str) -> &str {
    &name[name.find('/').unwrap_or(name.len())..]
}

impl Ord for SenderName {
    fn cmp(&self, other: &SenderName) -> Ordering {
        let [own, other] = [self, other].map(|SenderName(name)| (without_group(name), name.len(), name));
        own.cmp(&other)
    }
}

impl PartialOrd for SenderName {
    fn partial_cmp(&self, other: &SenderName) -> Option<Ordering> {
        Some(self.cmp(other))
    }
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

    /// Returns the watermarks of a sender in all groups.
    fn of_entity(&mut self, from: &str) -> impl Iterator<Item = (&SenderName, &mut BTreeMap<u64, u64>)> {
        let entity = without_group(from);
        let later = self.senders.range_mut(SenderName(entity.to_owned())..);
        later.take_while(move |(SenderName(name), _)| without_group(name) == entity)
    }

    fn count_of(&mut self, from: &str, epoch: u64) -> Option<u64> {
        self.of_entity(from).filter_map(|(_, epochs)| epochs.get(&epoch).copied()).max()
    }

    pub(crate) fn covers(&mut self, from: &str, [epoch, count]: Number) -> bool {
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
            None if self.senders.len() >= MOST_SENDERS && self.of_entity(from).next().is_none() => Arrival::Full,
            None => Arrival::New,
        }
    }

    /// Remembers a message that was [new](Arrival::New).
    pub(crate) fn add(&mut self, from: &str, [epoch, count]: Number) {
        // a host of 4677255b looks only under the name of its own group
        self.of_entity(from).filter_map(|(_, epochs)| epochs.get_mut(&epoch)).for_each(|last| *last = count);
        self.senders.entry(SenderName(from.to_owned())).or_default().insert(epoch, count);
    }

    pub(crate) fn list(&self) -> Vec<(String, Number)> {
        let of_sender = |(SenderName(from), epochs): (&SenderName, &BTreeMap<u64, u64>)| {
            Vec::from_iter(epochs.iter().map(|(epoch, count)| (from.clone(), [*epoch, *count])))
        };
        self.senders.iter().flat_map(of_sender).collect()
    }

    /// Forgets a watermark that its sender has confirmed, unless it has risen since. Returns whether it has.
    pub(crate) fn forget(&mut self, from: &str, [epoch, count]: Number) -> bool {
        if self.count_of(from, epoch) != Some(count) {
            return false;
        }
        // a lower one of another group would let the messages above it run again
        let forget = |(SenderName(name), epochs): (&SenderName, &mut BTreeMap<u64, u64>)| {
            epochs.remove(&epoch);
            epochs.is_empty().then(|| SenderName(name.clone()))
        };
        for emptied in Vec::from_iter(self.of_entity(from).filter_map(forget)) {
            self.senders.remove(&emptied);
        }
        self.horizon = self.horizon.max(count);
        true
    }
}
