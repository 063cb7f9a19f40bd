//! [`Seen`]: the writes that a replica has seen.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use crate::routing::mix;

/// The number of parts in which two replicas compare what they have seen.
pub(super) const SEEN_PARTS: usize = 16;

/// Names one write, by its writer and its number.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Dot {
    /// The replica that has made it.
    pub writer: u64,
    /// Counts the writes of that replica, from 1.
    pub number: u64,
}

impl Dot {
    pub(super) fn hash(self) -> u64 {
        mix(mix(self.writer).wrapping_add(self.number))
    }
}

/// The numbers of one writer, as the first and the last of each range. Ranges do not touch.
pub type Ranges = BTreeMap<u64, u64>;

/// A set of dots. Once no write is under way, it has one range for each writer.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Seen(pub BTreeMap<u64, Ranges>);

impl Seen {
    /// Returns the set of one dot.
    pub fn of(Dot { writer, number }: Dot) -> Seen {
        Seen(BTreeMap::from([(writer, Ranges::from([(number, number)]))]))
    }

    /// Adds a dot.
    pub fn add(&mut self, Dot { writer, number }: Dot) {
        self.insert(writer, number, number);
    }

    /// Returns the dot of a set that has only one.
    pub fn single(&self) -> Option<Dot> {
        let (&writer, ranges) = self.0.first_key_value()?;
        let dot = Dot { writer, number: *ranges.first_key_value()?.0 };
        (*self == Seen::of(dot)).then_some(dot)
    }

    /// Returns whether this set contains all dots of another.
    pub(super) fn covers(&self, other: &Seen) -> bool {
        other.0.iter().all(|(writer, ranges)| ranges.iter().all(|(first, last)| self.has_range(*writer, *first, *last)))
    }

    fn has_range(&self, writer: u64, first: u64, last: u64) -> bool {
        let before = self.0.get(&writer).and_then(|ranges| ranges.range(..=first).next_back());
        before.is_some_and(|(_, to)| *to >= last)
    }

    pub(super) fn contains(&self, dot: Dot) -> bool {
        self.has_range(dot.writer, dot.number, dot.number)
    }

    /// Adds a range. Returns whether that has changed the set.
    pub(super) fn insert(&mut self, writer: u64, mut first: u64, mut last: u64) -> bool {
        if first > last {
            return false;
        }
        let ranges = self.0.entry(writer).or_default();
        while let Some((&from, &to)) =
            ranges.range(..=last.saturating_add(1)).next_back().filter(|(_, to)| to.saturating_add(1) >= first)
        {
            if from <= first && to >= last {
                return false;
            }
            ranges.remove(&from);
            first = first.min(from);
            last = last.max(to);
        }
        ranges.insert(first, last);
        true
    }

    pub(super) fn hashes(&self) -> [u64; SEEN_PARTS] {
        let mut hashes = [0; SEEN_PARTS];
        for (&writer, ranges) in &self.0 {
            for (&number, &last) in ranges {
                hashes[part_of(writer)] ^= mix(Dot { writer, number }.hash().wrapping_add(last));
            }
        }
        hashes
    }

    /// Returns the parts of the set whose hashes differ from these, with this many ranges at the most.
    pub(super) fn differing_from(&self, theirs: &[u64; SEEN_PARTS], mut room: usize) -> Seen {
        let own = self.hashes();
        let differs = |writer: u64| own[part_of(writer)] != theirs[part_of(writer)];
        let fitting = self.0.iter().filter(|(writer, _)| differs(**writer)).map_while(|(writer, ranges)| {
            let ranges: Ranges = ranges.iter().take(room).map(|(first, last)| (*first, *last)).collect();
            room -= ranges.len();
            (!ranges.is_empty()).then_some((*writer, ranges))
        });
        Seen(fitting.collect())
    }
}

fn part_of(writer: u64) -> usize {
    (writer % SEEN_PARTS as u64) as usize
}
