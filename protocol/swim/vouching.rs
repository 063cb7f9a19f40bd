//! Members that a node knows from others alone. Anybody can make up such members, so a node lists a bounded number of them.
//!
//! The bound grows with the members that have answered, with those that an operator, the seed or the node's own introduction names,
//! and with each random sample that answers in full. A cluster can therefore triple for the cost of one sample. Members that stay silent
//! start a sweep (`sweeping.rs`), and are removed like any other.

use std::time::Duration;

use super::machine::Swim;
use super::standing::Status;
use crate::Chance;
use crate::peer_id::PeerId;

/// How many members a node accepts from others before any has answered it. A guess: this many can start at once and know each
/// other at once.
const INITIAL_REPORTED_MEMBERS: usize = 512;

/// How many more a node accepts for each member that has answered it. A guess.
const REPORTED_PER_MEMBER: usize = 4;

/// The size of a sample. If half of the members are made up, one sample in 256 answers in full.
const SAMPLE: usize = 8;

/// How many members a node accepts for each that it listed when it drew a sample that answered in full. With the members
/// that are real among those, this stays within [`REPORTED_PER_MEMBER`].
const GROWTH: usize = 3;

impl<P: PeerId> Swim<P> {
    /// Returns how many members this node knows from others alone, and how many it accepts at present.
    pub fn reported(&self) -> (usize, usize) {
        (
            self.vouching.reported,
            INITIAL_REPORTED_MEMBERS
                + self.vouching.vouched
                + REPORTED_PER_MEMBER * (self.known - self.vouching.reported),
        )
    }

    /// Makes room for this many members, which an operator has named, or the news that introduces this node to its cluster.
    pub fn vouch_for(&mut self, members: usize) {
        // they also cause no sample
        self.vouching.vouched = self.vouching.vouched.max(2 * members);
    }

    /// Waits for a peer that a roster names, and that this node has not heard of. Returns whether it belongs in the
    /// groups now. Unlike a peer that this node's operator names, it is asked for no merge, and needs room unless a seed has named it.
    pub fn expect(&mut self, now: Duration, peer: P, is_vouched: bool) -> bool {
        let (reported, most) = self.reported();
        let is_taken = self.find(&peer).is_none() && (is_vouched || reported + self.unheard < most);
        if is_taken {
            self.add(now, peer);
            if let Ok(at) = self.position(&peer) {
                self.members[at].extras.merge = false;
            }
            self.arm_ask(now, None);
        }
        self.status(&peer).is_some_and(Status::is_present)
    }

    /// Probes a sample of the members that this node knows from others alone, if they take half of the room.
    pub(super) fn verify_reported(&mut self, now: Duration, chance: &mut Chance) {
        let (reported, most) = self.reported();
        if reported > most / 2 {
            let sample = self.draw(SAMPLE.min(self.config.asks as usize), chance, |member| !member.has_answered());
            for peer in &sample {
                self.probe(now, *peer);
            }
            self.vouching.sample = (sample, reported);
        }
    }

    /// Notes the first answer of a member, which may complete a sample. News for which there was no room does not come again, so the node
    /// then compares with that member.
    pub(super) fn note_verified(&mut self, now: Duration, peer: P) {
        let (open, listed) = &mut self.vouching.sample;
        if let Some(at) = open.iter().position(|other| *other == peer) {
            open.swap_remove(at);
            if open.is_empty() {
                self.vouching.vouched = self.vouching.vouched.max(GROWTH * *listed);
                if self.vouching.lacks_some {
                    self.begin_comparison(now, peer);
                    // the members that it finds are no strangers, and need no rumor
                    self.comparing.company &= self.vouching.lacks_some;
                }
            }
        }
    }
}
