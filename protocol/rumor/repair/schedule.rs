//! How often a node compares: once per tick after a sign of loss, and less often otherwise.

use std::{num::NonZeroU32, time::Duration};

use crate::{pause, rumor::config::GossipConfig, time::Micros};

/// The weights of a comparison without a difference and of one that failed. Failures count, so that a group of dead
/// nodes does not keep this node busy, but less, because loss is no reason to slow down.
const NO_DIFFERENCE_WEIGHT: u8 = 2;
const FAILURE_WEIGHT: u8 = 1;

/// The weight at which the interval doubles: two comparisons without a difference.
const DOUBLING_WEIGHT: u8 = 4;

/// The most ticks that a node waits, per peer. Guessed.
const TICKS_PER_PEER: usize = 4;

/// The factor by which a node at rest waits longer each time, and at most, while peers state that they hold the same.
/// Guessed: the maximum is the delay with which it notices that they no longer do.
const STRETCH: u8 = 4;
const LONGEST_STRETCH: u8 = 16;

/// After this many differences that have moved no rumor, a difference is no sign of loss: one node has seen rumors that it does not hold, as
/// after a deletion of the group. A guess.
const MAX_FRUITLESS: u8 = 24;

/// One in this many of the further differences leads to an offer.
const DIFFERENCES_PER_OFFER: u8 = 4;

/// Why a node compares.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Occasion {
    /// A tick has come, or a peer has stated that it holds something else.
    Routine,
    /// The node has entered the group.
    Entry,
    /// The node may not fetch from any member, and only hands out its own rumors.
    HandingOut,
}

#[derive(Clone, Copy, Debug)]
pub(crate) struct ComparisonSchedule {
    /// The end of the present tick.
    due: Micros,
    /// The beginning of the last comparison.
    pub(crate) compared: Micros,
    /// The millisecond in which the node has last taken an arc, if it has. It wraps around.
    last_arc: Option<NonZeroU32>,
    /// The sum of the weights of the comparisons since the last news.
    quiet: u8,
    /// How often peers have stated during the present tick that they hold the same.
    stated: u8,
    /// The factor by which the present tick is longer, because peers state that they hold the same.
    stretch: u8,
    /// The differences since a rumor has last come or been fetched.
    fruitless: u8,
}

impl Default for ComparisonSchedule {
    fn default() -> Self {
        ComparisonSchedule {
            due: Micros::MIN,
            compared: Micros::MIN,
            last_arc: None,
            quiet: 0,
            stated: 0,
            stretch: 1,
            fruitless: 0,
        }
    }
}

impl ComparisonSchedule {
    pub(crate) fn note_difference(&mut self) {
        self.fruitless = if self.fruitless < 2 * MAX_FRUITLESS {
            self.fruitless + 1
        } else {
            self.fruitless + 1 - DIFFERENCES_PER_OFFER
        };
    }

    /// Notes that a peer holds the same rumors. After enough of these, the lasting difference is over.
    pub(crate) fn note_agreement(&mut self) {
        self.same();
        if self.is_fruitless() {
            self.fruitless -= 1;
        }
    }

    /// Notes that a rumor has moved, or is about to.
    pub(crate) fn note_progress(&mut self) {
        self.fruitless = 0;
    }

    /// Returns whether differences have stopped moving rumors.
    pub(crate) fn is_fruitless(&self) -> bool {
        self.fruitless >= MAX_FRUITLESS
    }

    pub(crate) fn is_worth_an_offer(&self) -> bool {
        !self.is_fruitless() || self.fruitless.is_multiple_of(DIFFERENCES_PER_OFFER)
    }

    /// Returns the number of ticks until the next comparison.
    pub(crate) fn ticks(&self, members: usize, config: &GossipConfig) -> u32 {
        let doublings = u32::from(self.quiet / DOUBLING_WEIGHT).min(u32::BITS - 1);
        let most = if self.is_fruitless() { config.idle_ticks.max(1) } else { most_ticks(members, config) };
        (1u32 << doublings).min(most)
    }

    /// Notes that a peer has stated that it holds the same.
    pub(crate) fn stated(&mut self) {
        self.stated = self.stated.saturating_add(1);
    }

    /// Begins a tick. A node at rest need not compare if peers have stated often enough that they hold the same.
    /// Returns the factor by which it waits longer, or 1 if it has to compare.
    pub(crate) fn stretch(&mut self, members: usize, config: &GossipConfig) -> u32 {
        let at_rest = self.ticks(members, config) == most_ticks(members, config) && !self.is_fruitless();
        // as often as it would have compared meanwhile
        let enough = std::mem::take(&mut self.stated) >= self.stretch;
        self.stretch = if at_rest && enough { self.stretch.saturating_mul(STRETCH).min(LONGEST_STRETCH) } else { 1 };
        self.stretch.into()
    }

    /// Returns the least time until the next comparison, if a tick ends now. A late timer shows an overloaded machine, which comparisons at
    /// their usual pace would keep so. The time is at most that of a node at rest.
    pub(crate) fn relief(&self, now: Micros, members: usize, config: &GossipConfig) -> Duration {
        let late = self.overdue(now).to_duration();
        pause::for_late_timer(late).min(config.tick * most_ticks(members, config))
    }

    /// Sets the end of the present tick.
    pub(crate) fn set(&mut self, due: Micros) {
        self.due = due;
    }

    /// Returns whether the present tick ends after `latest`.
    pub(crate) fn is_late(&self, latest: Micros) -> bool {
        self.due > latest
    }

    /// Returns for how long the present tick has been over.
    pub(crate) fn overdue(&self, now: Micros) -> Micros {
        if self.due == Micros::MIN { Micros::ZERO } else { now.saturating_sub(self.due).max(Micros::ZERO) }
    }

    /// Notes that the node has taken an arc.
    pub(crate) fn note_arc(&mut self, now: Duration) {
        self.last_arc = Some(NonZeroU32::new(now.as_millis() as u32).unwrap_or(NonZeroU32::MAX));
    }

    /// Returns whether the node has taken an arc within this time.
    pub(crate) fn has_had_arc(&self, now: Duration, within: Duration) -> bool {
        self.last_arc
            .is_some_and(|last| u128::from((now.as_millis() as u32).wrapping_sub(last.get())) < within.as_millis())
    }

    /// Notes a sign of loss.
    pub(crate) fn quicken(&mut self) {
        self.quiet = 0;
        self.stretch = 1;
    }

    /// Makes comparisons as rare as they get.
    pub(crate) fn rest(&mut self) {
        self.quiet = u8::MAX;
    }

    /// Notes that a comparison found no difference, or that there was no peer to compare with.
    pub(crate) fn same(&mut self) {
        self.quiet = self.quiet.saturating_add(NO_DIFFERENCE_WEIGHT);
    }

    /// Notes that a comparison failed.
    pub(crate) fn failed(&mut self) {
        self.quiet = self.quiet.saturating_add(FAILURE_WEIGHT);
    }
}

/// Returns the number of ticks between two comparisons at rest.
fn most_ticks(members: usize, config: &GossipConfig) -> u32 {
    let most = match members.saturating_sub(1) {
        // there is no peer to compare with
        0 => config.idle_ticks,
        peers => {
            let for_peers = peers.saturating_mul(TICKS_PER_PEER);
            config.idle_ticks.min(u32::try_from(for_peers).unwrap_or(u32::MAX))
        }
    };
    most.max(1)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_late_timer_delays_the_next_comparison_up_to_the_interval_at_rest() {
        let mut schedule = ComparisonSchedule::default();
        let config = GossipConfig::default();
        schedule.set(Micros::new(1_000_000));
        let relief =
            [900, 1_000, 1_102, 60_000].map(|ms| schedule.relief(Micros::new(1_000 * ms), 100, &config).as_millis());
        assert_eq!(relief, [0, 0, 1_600, 3_200]);
    }
}
