//! Looking for further failures when many members fail at once.
//!
//! Neighbours watch each other, so nobody watches a member whose neighbours have failed with it. The probes of any member in turn would
//! take minutes to find all of those. While many suspicions stay unrefuted, every node therefore *sweeps*: it probes a few random members
//! more in each period. It probes twice as many as it has just found silent, so that a few survivors soon cover a large cluster.

use std::time::Duration;

use super::machine::Swim;
use crate::{Chance, peer_id::PeerId};

/// A node sweeps if `LEAST_SUSPECTS` members, and one in `MEMBERS_PER_SUSPECT`, have been suspected for a period.
/// Guesses: more than usually fail at once, and more than a lossy network leaves unrefuted.
const LEAST_SUSPECTS: usize = 4;
const MEMBERS_PER_SUSPECT: usize = 64;

/// The fewest members that a sweep probes in a period. If half of the members have failed, each of them is then probed once in a period.
const LEAST_PROBES: usize = 2;

impl<P: PeerId> Swim<P> {
    /// Makes the probes of a sweep, at the beginning of a period.
    pub(super) fn sweep(&mut self, now: Duration, chance: &mut Chance) {
        let many = LEAST_SUSPECTS.max(self.known / MEMBERS_PER_SUSPECT);
        let unrefuted =
            self.suspicions.values().filter(|suspicion| now >= suspicion.since + self.config.probe_interval);
        if unrefuted.take(many).count() == many {
            // each period leaves less than half of the failures unnoticed
            self.sweeping.periods = self.known.max(1).ilog2();
        }
        let found = std::mem::take(&mut self.sweeping.found);
        let Some(periods) = self.sweeping.periods.checked_sub(1) else { return };
        self.sweeping.periods = periods;
        let count = LEAST_PROBES.max(2 * found).min(self.config.asks as usize);
        for peer in self.draw(count, chance, |_| true) {
            self.probe_on_schedule(now, peer);
        }
    }
}
