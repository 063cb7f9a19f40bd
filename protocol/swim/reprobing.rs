//! The removed peers of a node that restarts from its disk. They stay removed until they answer.
//!
//! The node may have been cut off before it ended. It therefore probes some of them again at once, before it is ready:
//! the last that failed, those that its seed lists as alive, and those that an earlier release has stored without a status.

use std::{cmp::Reverse, time::Duration};

use super::{
    forgetting::Departure,
    machine::Swim,
    member::{Contact, MemberRecord},
    standing::{Claim, Incarnation, Status},
};
use crate::{peer_id::PeerId, time::SignedSeconds};

/// How many of the peers that failed last are reprobed. A guess: one that answers names the others.
const LAST_FAILED: usize = 8;

impl<P: PeerId> Swim<P> {
    /// Takes the removed peers that a former process has stored, and the lives of those whose status it has not stored.
    pub fn restore(
        &mut self,
        departed: impl Iterator<Item = (P, Departure)>,
        unjudged: impl Iterator<Item = (P, u64)>,
    ) {
        for (peer, Departure { incarnation, has_left, since }) in departed {
            let claim = if has_left { Claim::Left } else { Claim::Dead };
            let since = SignedSeconds::new(since);
            self.restore_one(MemberRecord { since, ..MemberRecord::reported(peer, incarnation, claim) });
        }
        self.forget_old(Duration::ZERO);
        self.forget_some(Duration::ZERO);
        let mut failed = Vec::from_iter(
            self.members.iter().filter(|member| member.status() == Status::Failed && !member.is_tombstone),
        );
        failed.sort_by_key(|member| Reverse(member.since));
        self.to_reprobe.extend(failed.iter().take(LAST_FAILED).map(|member| member.peer));
        for (peer, life) in unjudged {
            let member = MemberRecord::reported(peer, Incarnation::of_life(life), Claim::Dead);
            self.restore_one(MemberRecord { contact: Contact::Stored, ..member });
            self.to_reprobe.push(peer);
        }
    }

    fn restore_one(&mut self, member: MemberRecord<P>) {
        if let Err(at) = self.position(&member.peer)
            && member.peer != self.me
            && self.members.len() < self.config.members as usize
        {
            self.insert(at, member);
        }
    }

    /// Returns whether this node has yet to hear from peers that it reprobes.
    pub fn is_reprobing(&self) -> bool {
        !self.to_reprobe.is_empty() || self.flights.values().any(|flight| flight.is_reprobe)
    }

    /// Reprobes a peer that the seed lists as alive, if a former process has seen it fail.
    pub(super) fn reprobe(&mut self, now: Duration, peer: P) {
        let has_failed = self
            .find(&peer)
            .is_some_and(|member| member.status() == Status::Failed && member.since < SignedSeconds::ZERO);
        if has_failed && !self.to_reprobe.contains(&peer) {
            self.to_reprobe.push(peer);
            self.reprobe_some(now);
        }
    }

    /// Probes as many of the peers that wait as may be asked at a time.
    pub(super) fn reprobe_some(&mut self, now: Duration) {
        while self.running
            && self.flights.len() < self.config.asks as usize
            && let Some(peer) = self.to_reprobe.pop()
        {
            if self.status(&peer) == Some(Status::Failed) {
                self.probe(now, peer);
                for flight in self.flights.values_mut().filter(|flight| flight.peer == peer) {
                    flight.is_reprobe = true;
                }
            }
        }
    }
}
