//! What a node with a data directory stores of its [`Ledger`].
//!
//! ```text
//! the cursor passes a rumor   hand_over   it waits for its service   after a crash, the next process fetches and runs it
//! it is about to run          begin       the driver stores first    after a crash, its messages are a gap
//! its messages have ended     finish
//! ```
//!
//! The rumors of a stream begin in their order, so one stored cursor and one count say all this. A rumor that still waits when its stay
//! ends is stored as begun, because the next process would skip it.

use std::{
    collections::{BTreeMap, BTreeSet},
    ops::RangeInclusive,
    time::Duration,
};

use super::{
    journal::{Journal, Unfinished},
    order::Gap,
    position::{Position, StreamId},
    streamless::IdCache,
    table::{Ledger, StreamRecord, hash_of_head},
};
use crate::{
    clock::HybridTime,
    peer_id::PeerId,
    rumor::{GossipConfig, Id},
    time::{Micros, micros},
    value::Text,
};

/// A stream as a node stores it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct StoredStream {
    /// The service that its rumors call.
    pub service: Text,
    /// The highest position that the node knows.
    pub head: Position,
    /// No rumor up to here runs in the next process.
    pub cursor: Position,
    /// No rumor with a lower stamp runs.
    pub floor: HybridTime,
    /// How many messages up to the cursor have begun and not ended.
    pub running: u64,
}

/// What a former process has stored of a group's gossip.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct StoredGossip<P> {
    /// The stamp of its stay, if it had one.
    pub stay: Option<HybridTime>,
    /// The floor of its streams.
    pub floor: HybridTime,
    /// The floor of its rumors without a stream.
    pub streamless_floor: HybridTime,
    /// Its streams.
    pub streams: BTreeMap<StreamId<P>, StoredStream>,
    /// The rumors without a stream that it has seen, with their stamps.
    pub streamless: BTreeMap<Id<P>, HybridTime>,
    /// The sequences that a file without streams names as seen, for each origin and life.
    pub inherited: BTreeMap<StreamId<P>, Vec<RangeInclusive<u64>>>,
}

impl<P> Default for StoredGossip<P> {
    fn default() -> Self {
        StoredGossip {
            stay: None,
            floor: HybridTime::ZERO,
            streamless_floor: HybridTime::ZERO,
            streams: BTreeMap::new(),
            streamless: BTreeMap::new(),
            inherited: BTreeMap::new(),
        }
    }
}

impl<P> StoredGossip<P> {
    /// Returns a time after every rumor that the process has heard of.
    pub fn end(&self) -> HybridTime {
        let stamps = self.streams.values().map(|stream| stream.head.stamp).chain(self.streamless.values().copied());
        stamps.map(HybridTime::next).fold(self.floor.max(self.streamless_floor), HybridTime::max)
    }
}

/// A change of what is stored. `None` removes an entry.
#[derive(Clone, Debug, PartialEq, Eq)]
#[allow(missing_docs, reason = "`StoredGossip` describes the fields")]
pub enum SeenChange<P> {
    Stream(StreamId<P>, Option<StoredStream>),
    Streamless(Id<P>, Option<HybridTime>),
    Floors {
        floor: HybridTime,
        streamless_floor: HybridTime,
    },
    /// The inherited sequences are no longer needed.
    InheritanceEnded,
}

impl<P: PeerId> Ledger<P> {
    /// Returns the ledger of a node that stores it, with what its former process has stored. `retained_age` is how long peers can
    /// still send a rumor. The node may have run and forgotten rumors with stamps below `forgotten`.
    pub fn restore(stored: StoredGossip<P>, forgotten: HybridTime, retained_age: Duration) -> Ledger<P> {
        let is_new = stored.end() == HybridTime::ZERO;
        let StoredGossip { stay: _, floor, streamless_floor, streams, streamless, inherited } = stored;
        let mut ledger = Ledger::above(if is_new { forgotten } else { HybridTime::ZERO });
        let mut journal = Journal {
            changed: BTreeSet::new(),
            changed_ids: BTreeSet::new(),
            stored_floors: (floor, streamless_floor),
            has_stored_inheritance: !inherited.is_empty(),
            unfinished: BTreeMap::new(),
            interrupted: BTreeMap::new(),
        };
        ledger.floor = floor;
        ledger.latest = floor.max(streamless_floor);
        ledger.streamless = IdCache::above(streamless_floor.max(ledger.forgotten));
        for (stream, StoredStream { service, head, cursor, floor, running }) in streams {
            ledger.digest = ledger.digest.wrapping_add(hash_of_head(stream, head.sequence));
            ledger.note_stamp(head.stamp);
            ledger.streams.insert(stream, Box::new(StreamRecord { service, head, cursor, floor, released: 0 }));
            if running > 0 {
                journal.interrupted.insert(stream, running);
            }
        }
        // Only the time of day says how long the node was down, and it may have been set. The retention thus begins again.
        let until = micros(retained_age);
        for (id, stamp) in streamless {
            ledger.note_stamp(stamp);
            ledger.streamless.insert(id, Some(stamp), until);
        }
        ledger.streamless.inherit(inherited, until);
        ledger.journal = Some(Box::new(journal));
        ledger
    }

    pub(in crate::rumor) const fn is_stored(&self) -> bool {
        self.journal.is_some()
    }

    pub(super) fn note_change(&mut self, stream: StreamId<P>) {
        if let Some(journal) = &mut self.journal {
            journal.changed.insert(stream);
        }
    }

    /// Notes that a rumor without a stream has to be stored as seen.
    pub(in crate::rumor) fn note_change_of_id(&mut self, id: &Id<P>) {
        if let Some(journal) = &mut self.journal {
            journal.changed_ids.insert(id.clone());
        }
    }

    /// Moves a cursor past rumors that do not run.
    pub(super) fn move_cursor(&mut self, stream: StreamId<P>, position: Position) {
        if let Some(record) = self.streams.get_mut(&stream) {
            record.cursor = Position { stamp: position.stamp.max(record.cursor.stamp), ..position };
        }
        self.note_change(stream);
    }

    /// Moves a cursor past a rumor that goes to its service.
    pub(super) fn hand_over(&mut self, stream: StreamId<P>, position: Position) {
        if let Some(journal) = &mut self.journal
            && let Some(record) = self.streams.get(&stream)
        {
            let unfinished = journal.unfinished.entry(stream).or_default();
            if unfinished.waiting.is_empty() {
                unfinished.begun = record.cursor;
            }
            unfinished.waiting.insert(position.sequence, position);
        }
        self.move_cursor(stream, position);
    }

    /// Notes that the stay has ended to which all rumors belong that wait for their services.
    pub(in crate::rumor) fn note_end_of_stay(&mut self) {
        let Some(journal) = &mut self.journal else { return };
        for (stream, unfinished) in &mut journal.unfinished {
            if let Some((_, last)) = unfinished.waiting.last_key_value() {
                unfinished.last_of_former_stay = *last;
                journal.changed.insert(*stream);
            }
        }
    }

    pub(super) fn has_unbegun(&self, stream: StreamId<P>) -> bool {
        let unfinished = self.journal.as_ref().and_then(|journal| journal.unfinished.get(&stream));
        unfinished.is_some_and(|unfinished| !unfinished.waiting.is_empty())
    }

    pub(super) fn has_unfinished(&self, stream: StreamId<P>) -> bool {
        self.journal.as_ref().is_some_and(|journal| {
            journal.unfinished.contains_key(&stream) || journal.interrupted.contains_key(&stream)
        })
    }

    /// Notes that so many messages of a rumor are about to run. The driver stores the next changes first. With no messages, this
    /// notes that the rumor will not run, or is safe elsewhere.
    pub fn begin(&mut self, id: &Id<P>, messages: u64) {
        let Some(journal) = &mut self.journal else { return };
        let Some((stream, sequence)) = id.place().filter(|(stream, _)| self.streams.contains_key(stream)) else {
            return self.note_change_of_id(id);
        };
        let unfinished = journal.unfinished.entry(stream).or_default();
        if let Some(position) = unfinished.waiting.remove(&sequence) {
            // A rumor that does not run can leave ahead of its turn. The stored cursor passes it with the next one that begins.
            let is_first = unfinished.waiting.first_key_value().is_none_or(|(first, _)| sequence < *first);
            if (is_first || messages > 0) && sequence > unfinished.begun.sequence {
                unfinished.begun = position;
            }
        }
        unfinished.running += messages;
        self.finish(id, 0);
    }

    /// Notes that so many messages of a rumor have ended, or are safe elsewhere.
    pub fn finish(&mut self, id: &Id<P>, messages: u64) {
        let (Some(journal), Some((stream, _))) = (&mut self.journal, id.place()) else { return };
        let Some(unfinished) = journal.unfinished.get_mut(&stream) else { return };
        unfinished.running = unfinished.running.saturating_sub(messages);
        if unfinished.running == 0 && unfinished.waiting.is_empty() {
            journal.unfinished.remove(&stream);
        }
        journal.changed.insert(stream);
    }

    /// Returns whether messages that the former process had begun have yet to be reported.
    pub(in crate::rumor) fn has_interrupted(&self) -> bool {
        self.journal.as_ref().is_some_and(|journal| !journal.interrupted.is_empty())
    }

    /// Returns the same for one stream, which waits for that report.
    pub(super) fn is_interrupted(&self, stream: StreamId<P>) -> bool {
        self.journal.as_ref().is_some_and(|journal| journal.interrupted.contains_key(&stream))
    }

    /// Takes the gap of such messages in one stream.
    pub(in crate::rumor) fn take_interrupted(&mut self) -> Option<Gap<P>> {
        let (stream, missed) = self.journal.as_mut()?.interrupted.pop_first()?;
        self.note_change(stream);
        Some(Gap { origin: stream.origin, service: self.streams.get(&stream)?.service.clone(), missed })
    }

    /// Drops the ids of rumors without a stream that have expired, or are too many.
    pub(in crate::rumor) fn trim_streamless(&mut self, now: Micros, config: &GossipConfig) {
        while let Some(id) = self.streamless.drop_first(now, config.streamless_ids.max(1)) {
            self.note_change_of_id(&id);
        }
    }

    /// Returns whether the file lacks a change.
    pub fn has_changes(&self) -> bool {
        self.journal.as_ref().is_some_and(|journal| {
            !journal.changed.is_empty()
                || !journal.changed_ids.is_empty()
                || journal.has_stored_inheritance != self.streamless.has_inherited()
        })
    }

    /// Returns the changes since the last call.
    pub fn take_changes(&mut self) -> Vec<SeenChange<P>> {
        let mut changes = Vec::new();
        let Some(journal) = &mut self.journal else { return changes };
        for stream in std::mem::take(&mut journal.changed) {
            let stored = self.streams.get(&stream).map(|record| journal.stored(stream, record));
            changes.push(SeenChange::Stream(stream, stored));
        }
        for id in std::mem::take(&mut journal.changed_ids) {
            let stamp = self.streamless.stamp(&id);
            changes.push(SeenChange::Streamless(id, stamp));
        }
        let floor = self.floor.max(self.forgotten);
        let streamless_floor = self.streamless.floor();
        if !changes.is_empty() && journal.stored_floors != (floor, streamless_floor) {
            journal.stored_floors = (floor, streamless_floor);
            changes.push(SeenChange::Floors { floor, streamless_floor });
        }
        if journal.has_stored_inheritance && !self.streamless.has_inherited() {
            journal.has_stored_inheritance = false;
            changes.push(SeenChange::InheritanceEnded);
        }
        changes
    }
}

impl<P: Ord> Journal<P> {
    fn stored(&self, stream: StreamId<P>, record: &StreamRecord) -> StoredStream {
        let (cursor, unended) = match self.unfinished.get(&stream) {
            None => (record.cursor, 0),
            Some(Unfinished { waiting, running, .. }) if waiting.is_empty() => (record.cursor, *running),
            Some(&Unfinished { begun, running, last_of_former_stay: last, .. }) if last.sequence > begun.sequence => {
                (last, running.saturating_add(last.messages.saturating_sub(begun.messages)))
            }
            Some(&Unfinished { begun, running, .. }) => (begun, running),
        };
        let running = unended.saturating_add(self.interrupted.get(&stream).copied().unwrap_or(0));
        StoredStream { service: record.service.clone(), head: record.head, cursor, floor: record.floor, running }
    }
}
