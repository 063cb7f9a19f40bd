//! [`Positions`]: how far each life of each origin has come.
//!
//! A later rumor shows a member that it lacks an earlier one. Only a position shows that it lacks the last one, once nobody retains that.
//!
//! The position of a life that has ended becomes *dormant* when members are forgotten, and after a survey at the earliest. It is in no
//! digest, so newcomers do not copy it. Only a member that may have been away for that long asks for it.

use std::time::Duration;

use crate::{
    peer_id::{PeerId, mix},
    rumor::{Id, Place},
    time::{Micros, micros},
};

/// The most positions that a member remembers of a group. It forgets those of the oldest rumors. A guess: they fit into one answer.
pub const MAX_POSITIONS: usize = 4_096;

/// How far one life of an origin has come.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Position<P> {
    /// The origin.
    pub origin: P,
    /// The place after its last rumor.
    pub place: Place,
    /// The age of that rumor.
    pub age: Duration,
}

/// A position as a member remembers it.
#[derive(Clone, Copy, Debug)]
pub(super) struct PositionRecord<P> {
    pub origin: P,
    pub place: Place,
    pub born: Micros,
    /// The sequence up to which the rumors of this life are known to be older than members retain them.
    pub expired: u64,
    /// Whether only a third member vouches for it.
    pub is_hearsay: bool,
}

impl<P: Copy> PositionRecord<P> {
    pub(super) fn new(origin: P, place: Place, born: Micros) -> PositionRecord<P> {
        PositionRecord { origin, place, born, expired: 0, is_hearsay: false }
    }

    /// Takes a position that was stated at this time or later.
    pub(super) fn stated(position: Position<P>, at: Duration) -> PositionRecord<P> {
        PositionRecord::new(position.origin, position.place, micros(at).saturating_sub(micros(position.age)))
    }

    pub(super) fn key(&self) -> (P, u64) {
        (self.origin, self.place.life)
    }

    pub(super) fn rumor(&self, sequence: u64) -> Id<P> {
        Id::Numbered { origin: self.origin, incarnation: self.place.life, sequence }
    }

    pub(super) fn last_rumor(&self) -> Id<P> {
        self.rumor(self.place.previous)
    }

    pub(super) fn position(&self, now: Duration) -> Position<P> {
        let age = micros(now).saturating_sub(self.born).to_duration();
        Position { origin: self.origin, place: self.place, age }
    }
}

/// Sorted by origin and life. Most groups have few origins, for which a map would take many times the memory.
#[derive(Debug)]
pub(super) struct Positions<P> {
    records: Vec<PositionRecord<P>>,
    capacity: usize,
    /// How many were forgotten for lack of room since they were last counted.
    overflows: u64,
}

impl<P> Positions<P> {
    pub(super) fn new(capacity: usize) -> Self {
        Positions { records: Vec::new(), capacity, overflows: 0 }
    }

    pub(super) fn take_overflows(&mut self) -> u64 {
        std::mem::take(&mut self.overflows)
    }
}

impl<P: PeerId> Positions<P> {
    pub(super) fn records(&self) -> &[PositionRecord<P>] {
        &self.records
    }

    fn search(&self, key: (P, u64)) -> Result<usize, usize> {
        self.records.binary_search_by_key(&key, PositionRecord::key)
    }

    pub(super) fn get(&self, key: (P, u64)) -> Option<&PositionRecord<P>> {
        self.records.get(self.search(key).ok()?)
    }

    pub(super) fn is_behind(&self, record: &PositionRecord<P>) -> bool {
        self.get(record.key()).is_none_or(|known| known.place.previous < record.place.previous)
    }

    /// Remembers a position, unless a later one of its life is known.
    pub(super) fn advance(&mut self, record: PositionRecord<P>) {
        match self.search(record.key()) {
            Ok(at) => {
                let known = &mut self.records[at];
                let expired = known.expired.max(record.expired);
                if known.place.previous <= record.place.previous {
                    *known = record;
                }
                known.expired = expired;
            }
            Err(_) if self.records.is_empty() => self.records = vec![record],
            Err(at) => self.records.insert(at, record),
        }
        if self.records.len() > self.capacity
            && let Some(oldest) = self.records.iter().min_by_key(|record| record.born)
        {
            self.forget(oldest.key());
            self.overflows += 1;
        }
    }

    pub(super) fn forget(&mut self, key: (P, u64)) {
        if let Ok(at) = self.search(key) {
            self.records.remove(at);
        }
    }
}

/// The digest by which a member asks for the dormant positions, too.
pub(super) const ALL_POSITIONS: u64 = u64::MAX;

/// Returns a number that is equal on members with the same positions.
pub(super) fn digest_of<'a, P: PeerId + 'a>(records: impl Iterator<Item = &'a PositionRecord<P>>) -> u64 {
    let numbers = records.flat_map(|record| [record.origin.bits(), record.place.life, record.place.previous]);
    numbers.fold(0, |digest, number| mix(digest ^ number))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn record(origin: u32, previous: u64) -> PositionRecord<u32> {
        PositionRecord::new(origin, Place { life: 1, previous, number: previous }, Micros::new(origin.into()))
    }

    #[test]
    fn positions_only_advance_in_any_order() {
        let digest_of = |records: &[(u32, u64)]| {
            let mut positions = Positions::new(MAX_POSITIONS);
            for (origin, previous) in records {
                positions.advance(record(*origin, *previous));
            }
            digest_of(positions.records().iter())
        };
        assert_eq!(digest_of(&[(1, 5), (2, 1), (1, 3)]), digest_of(&[(2, 1), (1, 5)]));
        assert_ne!(digest_of(&[(1, 5), (2, 1)]), digest_of(&[(1, 1), (2, 5)]));
    }

    #[test]
    fn the_oldest_positions_are_forgotten() {
        let mut positions = Positions::new(MAX_POSITIONS);
        for origin in 0..MAX_POSITIONS as u32 + 2 {
            positions.advance(record(origin, 1));
        }
        assert_eq!(positions.records().len(), MAX_POSITIONS);
        assert_eq!(positions.records()[0].origin, 2);
        assert_eq!(positions.take_overflows(), 2);
    }
}
