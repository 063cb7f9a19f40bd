//! [`Ledger`]: what a node remembers of a group's rumors. It outlasts stays, and a data directory keeps it.

use std::collections::BTreeMap;

use super::{
    journal::Journal,
    position::{Head, MAX_SERVICE_BYTES, Position, StreamId},
    streamless::IdCache,
};
use crate::{
    clock::HybridTime,
    peer_id::{PeerId, mix},
    rumor::Id,
    value::Text,
};

/// About how many bytes a stream takes in the table.
const STREAM_BYTES: usize = 200;

/// How far a node has come in each stream of a group, and which rumors without a stream it has seen.
#[derive(Clone, Debug)]
pub struct Ledger<P> {
    /// The values are boxed, because a map of one entry has room for eleven.
    pub(super) streams: BTreeMap<StreamId<P>, Box<StreamRecord>>,
    /// The sum of the hashes of all heads.
    pub(super) digest: u64,
    /// The streams that were dropped had lower stamps.
    pub(super) floor: HybridTime,
    /// The same for the streams of groups that the node has forgotten, of which this may be one.
    pub(super) forgotten: HybridTime,
    /// The highest stamp of a rumor that the node has heard of.
    pub(super) latest: HybridTime,
    /// The stream in which this process sends to each service.
    open: BTreeMap<Text, StreamId<P>>,
    pub(in crate::rumor) streamless: IdCache<P>,
    /// Set on a node that stores its ledger.
    pub(super) journal: Option<Box<Journal<P>>>,
}

/// The one record of a stream.
#[derive(Clone, Debug)]
pub(super) struct StreamRecord {
    pub service: Text,
    pub head: Position,
    /// It is never after the head.
    pub cursor: Position,
    /// The floor when the stream became known. The node may have run earlier rumors, and dropped their record.
    pub floor: HybridTime,
    /// The highest sequence that this process has dropped from the rumors that it holds for others.
    pub released: u64,
}

impl<P> Default for Ledger<P> {
    fn default() -> Self {
        Ledger {
            streams: BTreeMap::new(),
            digest: 0,
            floor: HybridTime::ZERO,
            forgotten: HybridTime::ZERO,
            latest: HybridTime::ZERO,
            open: BTreeMap::new(),
            streamless: IdCache::default(),
            journal: None,
        }
    }
}

/// Returns the hash of a head, which is the same on every node.
pub(super) fn hash_of_head<P: PeerId>(stream: StreamId<P>, sequence: u64) -> u64 {
    mix(hash_of_stream(stream).wrapping_add(sequence))
}

pub(super) fn hash_of_stream<P: PeerId>(stream: StreamId<P>) -> u64 {
    mix(stream.origin.bits() ^ mix(stream.token))
}

impl<P: PeerId> Ledger<P> {
    /// Creates the ledger of a group of which the node may have run and forgotten rumors with stamps below `forgotten`.
    pub fn above(forgotten: HybridTime) -> Ledger<P> {
        Ledger { forgotten, streamless: IdCache::above(forgotten), ..Ledger::default() }
    }

    /// Returns a time after every rumor that the node has heard of. Its clock has to show at least that.
    pub const fn end(&self) -> HybridTime {
        self.latest.next()
    }

    /// Returns whether the node has heard of no rumor.
    pub fn is_empty(&self) -> bool {
        self.latest == HybridTime::ZERO
    }

    /// Returns about how much memory the ledger takes in bytes.
    pub fn bytes(&self) -> usize {
        self.streams.len() * STREAM_BYTES + self.streamless.bytes()
    }

    pub(in crate::rumor) fn stream_count(&self) -> usize {
        self.streams.len()
    }

    pub(in crate::rumor) fn note_stamp(&mut self, stamp: HybridTime) {
        self.latest = self.latest.max(stamp);
    }

    /// Returns the position up to which the node has dealt with a stream, if it knows that stream.
    pub(in crate::rumor) fn cursor(&self, stream: StreamId<P>) -> Option<Position> {
        self.streams.get(&stream).map(|record| record.cursor)
    }

    pub(in crate::rumor) fn head(&self, stream: StreamId<P>) -> Option<Head<P>> {
        self.streams.get(&stream).map(|record| Head { stream, service: record.service.clone(), position: record.head })
    }

    /// Notes that a stream has come so far. Returns whether that is new.
    ///
    /// Stamps rise within a stream. A lower one is a lie, which must not make the rumors before it look as if they were not owed.
    pub(super) fn note_head(&mut self, stream: StreamId<P>, service: &str, position: Position) -> bool {
        let record = match self.streams.get_mut(&stream) {
            Some(record) if position.sequence <= record.head.sequence => return false,
            Some(record) => {
                self.digest = self.digest.wrapping_sub(hash_of_head(stream, record.head.sequence));
                record
            }
            None if position.sequence == 0 || position.stamp < self.floor => return false,
            None => {
                let record = StreamRecord {
                    service: service[..service.floor_char_boundary(MAX_SERVICE_BYTES)].into(),
                    head: Position::default(),
                    cursor: Position::default(),
                    floor: self.floor.max(self.forgotten),
                    released: 0,
                };
                self.streams.entry(stream).or_insert(Box::new(record))
            }
        };
        record.head = Position { stamp: position.stamp.max(record.head.stamp), ..position };
        self.digest = self.digest.wrapping_add(hash_of_head(stream, position.sequence));
        self.latest = self.latest.max(position.stamp);
        self.note_change(stream);
        true
    }

    /// Drops the stream with the lowest stamp among those that `may_go`, and returns it.
    pub(super) fn drop_lowest(&mut self, may_go: impl Fn(StreamId<P>) -> bool) -> Option<(StreamId<P>, StreamRecord)> {
        let idle = self.streams.iter().filter(|(stream, _)| may_go(**stream) && !self.has_unfinished(**stream));
        let (&stream, _) = idle.min_by_key(|(_, record)| record.head.stamp)?;
        Some((stream, self.drop_stream(stream)?))
    }

    /// Drops the streams with the lowest stamps until at most `kept` are left, or the next one is younger than `retained` or not dealt with.
    pub(in crate::rumor) fn drop_past(&mut self, kept: usize, retained: HybridTime) {
        let excess = self.streams.len().saturating_sub(kept);
        if excess == 0 {
            return;
        }
        let expired = self.streams.iter().filter(|(_, record)| record.head.stamp < retained);
        let mut expired = Vec::from_iter(expired.map(|(stream, record)| (record.head.stamp, *stream)));
        expired.sort_unstable();
        for (_, stream) in expired.into_iter().take(excess) {
            let record = &self.streams[&stream];
            // all members have to end with the same streams, so none is passed over
            if record.cursor.sequence < record.head.sequence || self.has_unfinished(stream) {
                break;
            }
            self.drop_stream(stream);
        }
    }

    /// Forgets a stream, and raises the floor above it.
    fn drop_stream(&mut self, stream: StreamId<P>) -> Option<StreamRecord> {
        let record = self.streams.remove(&stream)?;
        self.digest = self.digest.wrapping_sub(hash_of_head(stream, record.head.sequence));
        self.floor = self.floor.max(record.head.stamp.next());
        self.close(stream);
        self.note_change(stream);
        Some(*record)
    }

    /// Returns the stream in which this process sends to a service, and its last position.
    pub(in crate::rumor) fn open_stream(&self, service: &str) -> Option<(StreamId<P>, Position)> {
        let stream = *self.open.get(service)?;
        Some((stream, self.streams.get(&stream)?.head))
    }

    /// Iterates over the heads of the streams in which this process sends.
    pub(in crate::rumor) fn open_heads(&self) -> impl Iterator<Item = Head<P>> {
        self.open.values().filter_map(|stream| self.head(*stream))
    }

    pub(in crate::rumor) fn is_open(&self, stream: StreamId<P>) -> bool {
        self.open.values().any(|open| *open == stream)
    }

    pub(in crate::rumor) fn open(&mut self, service: &str, stream: StreamId<P>) {
        self.open.insert(service.into(), stream);
    }

    /// Makes the next own rumor for the service of a stream begin a new one.
    pub(in crate::rumor) fn close(&mut self, stream: StreamId<P>) {
        self.open.retain(|_, open| *open != stream);
    }

    /// Notes that this process no longer holds a rumor for others, so that it does not fetch it again.
    pub(in crate::rumor) fn note_release(&mut self, id: &Id<P>) {
        match id.place().and_then(|(stream, sequence)| Some((self.streams.get_mut(&stream)?, sequence))) {
            Some((record, sequence)) => record.released = record.released.max(sequence),
            None => self.streamless.note_release(id),
        }
    }

    /// Returns whether this process has dropped a rumor, or a later one of its stream.
    pub(in crate::rumor) fn has_released(&self, id: &Id<P>) -> bool {
        match id.place().and_then(|(stream, sequence)| Some((self.streams.get(&stream)?, sequence))) {
            Some((record, sequence)) => sequence <= record.released,
            None => self.streamless.has_released(id),
        }
    }
}
