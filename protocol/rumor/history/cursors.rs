//! [`Cursors`]: where the stay of a node begins in each stream. A *stream* is one life of one origin.
//!
//! ```text
//! sequence   1 ......... skipped | judged by their ages | owed .........
//!            before the stay                              whatever their ages
//! ```

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Bound;
use std::sync::Arc;

use crate::rumor::{config::GossipConfig, message::Id};

#[derive(Clone, Copy, Debug)]
struct Cursor {
    /// The rumors up to this sequence are from before the stay. It is less than `owed`.
    skipped: u64,
    /// The first sequence that is known to be from the stay.
    owed: u64,
}

#[derive(Clone, Debug)]
pub(crate) struct Cursors<P> {
    streams: BTreeMap<(P, u64), Cursor>,
    /// The rumors of reference nodes from before the stay. They have no order.
    opaque: BTreeSet<Arc<str>>,
}

impl<P> Default for Cursors<P> {
    fn default() -> Self {
        Cursors { streams: BTreeMap::new(), opaque: BTreeSet::new() }
    }
}

impl<P: Copy + Ord> Cursors<P> {
    /// Returns the last sequence of a stream from before the stay, or 0.
    pub(crate) fn skipped(&self, stream: &(P, u64)) -> u64 {
        self.streams.get(stream).map_or(0, |cursor| cursor.skipped)
    }

    pub(crate) fn is_skipped(&self, id: &Id<P>) -> bool {
        match id {
            Id::Numbered { origin, incarnation, sequence } => {
                (1..=self.skipped(&(*origin, *incarnation))).contains(sequence)
            }
            Id::Opaque(text) => self.opaque.contains(text),
        }
    }

    /// Returns whether a rumor follows one from the stay in its stream, or is that one.
    pub(crate) fn is_owed(&self, id: &Id<P>) -> bool {
        let Id::Numbered { origin, incarnation, sequence } = *id else { return false };
        self.streams.get(&(origin, incarnation)).is_some_and(|cursor| sequence >= cursor.owed)
    }

    /// Notes that a rumor is from before the stay, and with it the earlier ones of its stream. Rumors that are owed stay so.
    pub(crate) fn skip(&mut self, id: &Id<P>, config: &GossipConfig) {
        match id {
            Id::Numbered { origin, incarnation, sequence } => {
                if let Some(cursor) = self.cursor((*origin, *incarnation), config) {
                    cursor.skipped = cursor.skipped.max(*sequence).min(cursor.owed - 1);
                }
            }
            Id::Opaque(text) if self.opaque.len() < config.opaque_ids.max(1) => drop(self.opaque.insert(text.clone())),
            Id::Opaque(_) => {}
        }
    }

    /// Notes that a rumor is from the stay, and with it the later ones of its stream.
    pub(crate) fn owe(&mut self, id: &Id<P>, config: &GossipConfig) {
        if let Id::Numbered { origin, incarnation, sequence } = *id
            && let Some(cursor) = self.cursor((origin, incarnation), config)
        {
            cursor.owed = cursor.owed.min(sequence).max(cursor.skipped.saturating_add(1));
        }
    }

    /// Returns the cursor of a stream, unless there is no room for it. Ages alone then judge its rumors.
    fn cursor(&mut self, stream: (P, u64), config: &GossipConfig) -> Option<&mut Cursor> {
        let has_room = self.streams.len() < config.origins.max(1) || self.streams.contains_key(&stream);
        has_room.then(|| self.streams.entry(stream).or_insert(Cursor { skipped: 0, owed: u64::MAX }))
    }

    /// Iterates over the streams after one of them that have rumors from before the stay, with the last of these.
    pub(crate) fn skipped_after(&self, after: Bound<(P, u64)>) -> impl Iterator<Item = ((P, u64), u64)> {
        let streams = self.streams.range((after, Bound::Unbounded));
        streams.map(|(stream, cursor)| (*stream, cursor.skipped)).filter(|(_, skipped)| *skipped > 0)
    }

    pub(crate) fn opaque(&self) -> &BTreeSet<Arc<str>> {
        &self.opaque
    }

    /// Iterates over the last rumor of each stream from before the stay, and over the opaque ones.
    pub(crate) fn skipped_ids(&self) -> impl Iterator<Item = Id<P>> {
        let numbered = self.skipped_after(Bound::Unbounded);
        let numbered = numbered.map(|((origin, incarnation), sequence)| Id::Numbered { origin, incarnation, sequence });
        numbered.chain(self.opaque.iter().cloned().map(Id::Opaque))
    }

    pub(crate) fn has_skipped(&self) -> bool {
        self.skipped_ids().next().is_some()
    }

    /// Returns the number of streams and of opaque ids.
    pub(crate) fn size(&self) -> (usize, usize) {
        (self.streams.len(), self.opaque.len())
    }

    /// Keeps only some of the streams that have rumors from before the stay, given the last of these.
    pub(crate) fn retain(&mut self, keeps: impl Fn((P, u64), u64) -> bool) {
        self.opaque.clear();
        self.streams.retain(|stream, cursor| cursor.skipped > 0 && keeps(*stream, cursor.skipped));
    }
}
