//! [`Writes`]: which rumors of an origin have carried nothing but writes of shared values.
//!
//! Members get values by comparing them, too, so a member that misses such rumors has lost nothing. It cannot see what a missing rumor
//! was, and asks its origin.

use std::{collections::VecDeque, ops::RangeInclusive};

use crate::rumor::Place;

/// How many runs an origin remembers. A guess: a gap that reaches further back has as many other rumors, and is a loss in any case.
pub const MAX_WRITE_RUNS: usize = 256;

/// Consecutive rumors of one life with nothing but writes: the place of the first one, and the place after the last one.
pub type WriteRun = [Place; 2];

/// The runs of one origin. The oldest is first.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Writes(VecDeque<WriteRun>);

impl Writes {
    /// Notes a rumor with nothing but writes.
    pub(super) fn note(&mut self, [start, end]: WriteRun) {
        match self.0.back_mut() {
            Some([_, last]) if (last.life, last.number) == (start.life, start.number) => *last = end,
            _ => self.0.push_back([start, end]),
        }
        if self.0.len() > MAX_WRITE_RUNS {
            self.0.pop_front();
        }
    }

    /// Returns the runs.
    pub fn runs(&self) -> impl Iterator<Item = &WriteRun> {
        self.0.iter()
    }

    /// Returns how many of the messages before a place are writes, from the number `first` on.
    pub(super) fn count(&self, first: u64, before: Place) -> u64 {
        let of_life = self.runs().filter(|[start, _]| start.life == before.life);
        of_life
            .map(|[start, end]| end.number.min(before.number).saturating_sub(start.number.max(first)))
            .fold(0, u64::saturating_add)
    }

    /// Returns whether the rumors of a life with these sequences are all writes.
    pub(super) fn cover(&self, life: u64, sequences: &RangeInclusive<u64>) -> bool {
        self.runs().any(|[start, end]| {
            // the first rumor of a run need not name its predecessor, if no member retains that
            let is_after_start = start.previous < *sequences.start() && (start.previous > 0 || start.number == 0);
            start.life == life && is_after_start && *sequences.end() <= end.previous
        })
    }
}

impl FromIterator<WriteRun> for Writes {
    fn from_iter<I: IntoIterator<Item = WriteRun>>(runs: I) -> Writes {
        Writes(runs.into_iter().take(MAX_WRITE_RUNS).collect())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns the place after so many rumors of two messages each.
    fn after(rumors: u64) -> Place {
        Place { life: 1, previous: rumors, number: 2 * rumors }
    }

    fn with_writes(sequences: impl IntoIterator<Item = u64>) -> Writes {
        let mut writes = Writes::default();
        for sequence in sequences {
            writes.note([after(sequence - 1), after(sequence)]);
        }
        writes
    }

    #[test]
    fn another_rumor_among_writes_is_neither_counted_nor_covered() {
        let writes = with_writes([1, 2, 3, 5, 6]);
        assert_eq!(writes.runs().count(), 2);
        assert_eq!((writes.count(0, after(6)), writes.count(4, after(5))), (10, 4));
        assert!(writes.cover(1, &(1..=3)) && writes.cover(1, &(5..=6)));
        assert!(!writes.cover(1, &(3..=5)) && !writes.cover(1, &(4..=6)) && !writes.cover(1, &(6..=7)));
        assert!(!writes.cover(2, &(1..=3)) && writes.count(0, Place { life: 2, ..after(6) }) == 0);
    }

    #[test]
    fn writes_without_end_take_one_run_and_the_oldest_runs_are_forgotten() {
        assert_eq!(with_writes(1..100_000).runs().count(), 1);
        let alternating = with_writes((1..10_000).step_by(2));
        assert_eq!(alternating.runs().count(), MAX_WRITE_RUNS);
        assert!(alternating.cover(1, &(9_999..=9_999)) && !alternating.cover(1, &(1..=1)));
    }
}
