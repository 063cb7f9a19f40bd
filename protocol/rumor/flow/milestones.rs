//! [`Milestones`]: how far an origin had come at earlier times.
//!
//! A node that enters during a partition learns nothing of the rumors on the other side. Once these are dropped, only their origin can
//! tell it which ones were sent before its entry, and so are no part of its gap.

use std::time::Duration;

use super::positions::Position;
use crate::rumor::Place;

/// With this many milestones, they are thinned out. A guess: at most about 400 remain, even after a year of rumors.
pub(super) const MAX_MILESTONES: usize = 1_024;

/// Thinning may leave a hole of this share of its age, or of [`MIN_HOLE`]. Both are guesses.
const HOLE_PER_AGE: f64 = 0.125;
const MIN_HOLE: Duration = Duration::from_millis(1);

/// How many consecutive milestones an answer begins with. A guess.
const CONSECUTIVE_IN_ANSWER: usize = 32;

/// How far this node had come in a group at some time.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Milestone {
    /// When it started a rumor.
    pub started: Duration,
    /// The place after that rumor.
    pub place: Place,
}

/// The oldest is first.
#[derive(Debug, Default)]
pub(super) struct Milestones(Vec<Milestone>);

impl Milestones {
    /// Notes the place after an own rumor that starts now.
    pub(super) fn note(&mut self, now: Duration, place: Place, most: usize) {
        if self.0.len() >= most {
            self.thin_out(now);
        }
        self.0.push(Milestone { started: now, place });
    }

    pub(super) fn last(&self) -> Option<Milestone> {
        self.0.last().copied()
    }

    /// Drops each milestone whose neighbours are close together.
    fn thin_out(&mut self, now: Duration) {
        for next in std::mem::take(&mut self.0) {
            let max_hole = MIN_HOLE.max(now.saturating_sub(next.started).mul_f64(HOLE_PER_AGE));
            if let [.., earlier, _] = self.0[..]
                && next.started.saturating_sub(earlier.started) < max_hole
            {
                self.0.pop();
            }
            self.0.push(next);
        }
    }

    /// Returns positions that have at least this age: the youngest ones, and ever fewer of the older ones. The asker needs several,
    /// because its question has taken an unknown time.
    pub(super) fn older_than<P: Copy>(&self, now: Duration, age: Duration, origin: P) -> Vec<Position<P>> {
        let position = |milestone: &Milestone| Position {
            origin,
            place: milestone.place,
            age: now.saturating_sub(milestone.started),
        };
        let old_enough = self.0.iter().rev().map(position).filter(|position| position.age >= age);
        let chosen =
            old_enough.enumerate().filter(|(index, _)| *index < CONSECUTIVE_IN_ANSWER || index.is_power_of_two());
        chosen.map(|(_, position)| position).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns the milestones of an origin that has started a rumor in each of so many seconds.
    fn after(seconds: u64) -> Milestones {
        let mut milestones = Milestones::default();
        for second in 1..=seconds {
            milestones.note(
                Duration::from_secs(second),
                Place { life: 1, previous: second, number: second },
                MAX_MILESTONES,
            );
            assert!(milestones.0.len() <= MAX_MILESTONES);
        }
        milestones
    }

    #[test]
    fn few_rumors_are_dated_exactly() {
        let positions = after(1_000).older_than(Duration::from_secs(1_000), Duration::from_secs(700), 0);
        assert_eq!(positions[0].place.number, 300);
    }

    #[test]
    fn many_rumors_are_dated_to_within_a_share_of_their_age() {
        let milestones = after(100_000);
        for age in (1..80_000).step_by(997).map(Duration::from_secs) {
            let found = milestones.older_than(Duration::from_secs(100_000), age, 0)[0].age;
            assert!((age..=age + age / 8).contains(&found), "{found:?} for {age:?}");
        }
    }
}
