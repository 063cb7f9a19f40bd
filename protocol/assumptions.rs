//! What the promises assume of a node, and the counts by which it shows that an assumption has failed.
//!
//! The promises hold while no clock is stepped and no record of a node overflows. `docs/semantics.md` says what is left of them otherwise.

use std::{ops::RangeInclusive, time::Duration};

use crate::time::UnixMicros;

/// By how many microseconds the time of day has to move against the node's own clock to count as a step. Slewing moves both clocks.
const MIN_STEP: u64 = 1_000_000;

/// A record that drops entries early when it is full.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Record {
    /// How far the node has come in each stream of each origin.
    Origins,
    /// The rumors of deleted groups.
    DeletedGroups,
    /// The rosters of groups, and the removals in them.
    Rosters,
    /// The members that have failed or left.
    Members,
    /// The edits that wait for absent members.
    MissedEdits,
}

impl Record {
    /// All records.
    pub const ALL: [Record; 5] =
        [Record::Origins, Record::DeletedGroups, Record::Rosters, Record::Members, Record::MissedEdits];

    /// Returns the entry of a node's load that counts the overflows of this record.
    pub const fn load_entry(self) -> &'static str {
        match self {
            Record::Origins => "overflows.origins",
            Record::DeletedGroups => "overflows.deletedGroups",
            Record::Rosters => "overflows.rosters",
            Record::Members => "overflows.members",
            Record::MissedEdits => "overflows.missedEdits",
        }
    }
}

/// How often each record has overflowed.
#[derive(Clone, Copy, Debug, Default)]
pub struct Overflows([u64; Record::ALL.len()]);

impl Overflows {
    /// Counts further overflows of a record.
    pub const fn add(&mut self, record: Record, count: u64) {
        self.0[record as usize] += count;
    }

    /// Iterates over the records that have overflowed, each with its count.
    pub fn iter(&self) -> impl Iterator<Item = (Record, u64)> {
        Record::ALL.into_iter().zip(self.0).filter(|(_, count)| *count > 0)
    }
}

/// The entry of a node's load that counts the steps of its clock.
pub const CLOCK_STEPS: &str = "clockSteps";

/// Counts how often the time of day has jumped against the time since the node's start.
#[derive(Clone, Copy, Debug)]
pub struct ClockSteps {
    /// The time of day at the start, by the last reading.
    start: UnixMicros,
    count: u64,
}

impl ClockSteps {
    /// Begins to count on a node that has started at this time of day, in microseconds since 1970.
    pub const fn since(start: u64) -> ClockSteps {
        ClockSteps { start: UnixMicros::new(start), count: 0 }
    }

    /// Notes a time of day, in microseconds since 1970, that was read within this time since the start. The process can be suspended
    /// between the readings of two clocks.
    pub fn note(&mut self, read: RangeInclusive<Duration>, time_of_day: u64) {
        let time_of_day = UnixMicros::new(time_of_day);
        let earliest = time_of_day.saturating_sub(*read.end());
        let latest = time_of_day.saturating_sub(*read.start());
        let start = self.start.clamp(earliest, latest.max(earliest));
        if start.get().abs_diff(self.start.get()) >= MIN_STEP {
            self.count += 1;
        }
        self.start = start;
    }

    /// Returns the number of steps.
    pub const fn count(self) -> u64 {
        self.count
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_step_in_either_direction_counts_once_and_a_pause_between_the_readings_does_not() {
        const START: u64 = 1_000_000_000_000;
        let mut steps = ClockSteps::since(START);
        let mut count_after = |before: u64, after: u64, shown: u64| {
            steps.note(Duration::from_secs(before)..=Duration::from_secs(after), START + shown * 1_000_000);
            steps.count()
        };
        assert_eq!(count_after(5, 5, 5), 0);
        assert_eq!(count_after(10, 70, 40), 0);
        assert_eq!(count_after(80, 80, 200), 1);
        assert_eq!(count_after(90, 90, 210), 1);
        assert_eq!(count_after(100, 100, 100), 2);
    }
}
