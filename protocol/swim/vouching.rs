//! Members that a node knows from others alone. Anybody can make up such members, so a node lists a bounded number of them.
//!
//! The bound grows with the members that have answered, with those that an operator, the seed or the node's own introduction names,
//! and with each random sample that answers in full. A cluster can therefore triple for the cost of one sample. If members stay silent, the node
//! probes more of them, and those that nobody reaches are removed like any other member.

use std::time::Duration;

use rand::seq::SliceRandom;

use super::machine::Swim;
use super::standing::Member;
use crate::Chance;
use crate::peer_id::PeerId;

/// How many members a node accepts from others before any has answered it. A guess: this many can start at once and know each
/// other at once.
const REPORTED: usize = 512;

/// How many more a node accepts for each member that has answered it. A guess.
const REPORTED_PER_MEMBER: usize = 4;

/// The size of a sample. If half of the members are made up, one sample in 256 answers in full.
const SAMPLE: usize = 8;

/// How many members a node accepts for each that it listed when it drew a sample that answered in full. With the members
/// that are real among those, this stays within [`REPORTED_PER_MEMBER`].
const GROWTH: usize = 3;

/// How many members have to be silent for a node to probe others before it is their turn. A guess: more than usually fail at
/// once.
const SILENT: usize = 4;

impl<P: PeerId> Swim<P> {
    /// Returns how many members this node knows from others alone, and how many it accepts at present.
    pub fn reported(&self) -> (usize, usize) {
        (
            self.vouching.reported,
            REPORTED + self.vouching.vouched + REPORTED_PER_MEMBER * (self.known - self.vouching.reported),
        )
    }

    /// Makes room for this many members, which an operator has named, or the news that introduces this node to its cluster.
    pub fn vouch_for(&mut self, members: usize) {
        // they also cause no sample
        self.vouching.vouched = self.vouching.vouched.max(2 * members);
    }

    /// Probes some of the members that this node knows from others alone: a sample if they take half of the room, and more if
    /// several of them are silent. Otherwise made-up members would stay until it is their turn.
    pub(super) fn verify_reported(&mut self, now: Duration, chance: &mut Chance) {
        let (reported, most) = self.reported();
        let suspects = self.suspicions.keys().filter_map(|peer| self.find(peer)).filter(|member| !member.answered);
        // If others accuse most of them, the verdicts may need this node's vote.
        let are_most = 2 * suspects.clone().count() > reported;
        let silent = suspects.filter(|member| are_most || self.accuses(member));
        // Silence says little while this node is slow itself, unless the members are so many that they can be the cause.
        let silent = if self.probing.health == 0 || reported > REPORTED / 2 { silent.count() } else { 0 };
        let count = match silent {
            SILENT.. => silent * SILENT,
            _ if reported > most / 2 => SAMPLE,
            _ => return,
        };
        let unverified = |member: &&Member<P>| member.status().is_known() && !member.answered && !self.doubts(member);
        let mut peers: Vec<P> = self.members.iter().filter(unverified).map(|member| member.peer).collect();
        let (chosen, _) = peers.partial_shuffle(chance, count.min(self.config.asks as usize));
        self.vouching.sample = (if silent < SILENT { chosen.to_vec() } else { Vec::new() }, reported);
        for &mut peer in chosen {
            self.probe(now, peer, false);
        }
    }

    /// Notes the first answer of a member, which may complete a sample.
    pub(super) fn note_verified(&mut self, peer: &P) {
        let (open, listed) = &mut self.vouching.sample;
        if let Some(at) = open.iter().position(|other| other == peer) {
            open.swap_remove(at);
            if open.is_empty() {
                self.vouching.vouched = self.vouching.vouched.max(GROWTH * *listed);
            }
        }
    }
}
