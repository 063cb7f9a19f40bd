//! [`Milestones`]: how far an origin had come at earlier times.
//!
//! A node that enters during a partition learns nothing of the rumors on the other side. Once these are dropped, only their origin can
//! tell it which ones were sent before its entry, and so are no part of its gap.

use std::time::Duration;

use super::positions::Position;
use crate::rumor::Place;

/// With this many milestones, they are thinned out. A guess: about 400 are left of a year.
const MAX_MILESTONES: usize = 1_024;

/// Thinning leaves milestones that are their age divided by this apart, and at least [`MIN_SPACING`]. Both are guesses.
const AGE_PER_SPACING: u32 = 16;
const MIN_SPACING: Duration = Duration::from_millis(1);

/// The most milestones in an answer. The asker needs several, because its question has taken an unknown time. A guess.
const MAX_ANSWERED: usize = 64;

#[derive(Clone, Copy, Debug)]
struct Milestone {
    started: Duration,
    /// The place after the rumor that was started then.
    place: Place,
}

/// The oldest is first.
#[derive(Debug, Default)]
pub(super) struct Milestones(Vec<Milestone>);

impl Milestones {
    /// Notes the place after an own rumor that starts now.
    pub(super) fn note(&mut self, now: Duration, place: Place) {
        if self.0.len() >= MAX_MILESTONES {
            self.thin_out(now);
        }
        self.0.push(Milestone { started: now, place });
    }

    /// Of milestones that are close together, this keeps the last, which stays true until the next rumor.
    fn thin_out(&mut self, now: Duration) {
        self.0.reverse();
        self.0.dedup_by(|earlier, kept| {
            let spacing = MIN_SPACING.max(now.saturating_sub(earlier.started) / AGE_PER_SPACING);
            kept.started.saturating_sub(earlier.started) < spacing
        });
        self.0.reverse();
    }

    /// Returns the last positions that have at least this age, the youngest first.
    pub(super) fn older_than<P: Copy>(&self, now: Duration, age: Duration, origin: P) -> Vec<Position<P>> {
        let position = |milestone: &Milestone| Position {
            origin,
            place: milestone.place,
            age: now.saturating_sub(milestone.started),
        };
        self.0.iter().rev().map(position).filter(|position| position.age >= age).take(MAX_ANSWERED).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns the milestones of an origin that has started a rumor in each of so many seconds.
    fn after(seconds: u64) -> Milestones {
        let mut milestones = Milestones::default();
        for second in 1..=seconds {
            milestones.note(Duration::from_secs(second), Place { life: 1, previous: second, number: second });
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
            assert!((age..=age + age / 4).contains(&found), "{found:?} for {age:?}");
        }
    }
}
