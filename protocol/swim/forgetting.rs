//! Forgetting the peers that have failed or left.
//!
//! ```text
//! record --- too old, or the oldest of too many ---> tombstone --- of no more use ---> nothing
//! ```
//!
//! A *record* is listed, and the rest of the node keeps what it knows of that peer. A *tombstone* serves only this machine. That of a
//! failed peer is still probed, so that a partition heals however long it lasts. That of a farewell outlasts the news that the peer was
//! alive.
//!
//! Ages count the time in which this node runs, so no wrong clock ends a record early. Removed peers are in no hash, so forgetting one
//! starts no comparison.

use std::time::Duration;

use super::{
    machine::Swim,
    member::MemberRecord,
    standing::{Claim, Incarnation, Status},
};
use crate::{peer_id::PeerId, time::Seconds};

/// For how many seconds older news of a member that is gone can still arrive: twice as long as gossip holds news of members.
pub(super) const RECENTLY_GONE_SECONDS: u64 = 120;

/// The most tombstones of failed peers, and as many of those that left, unless the node remembers more records than this. A guess.
const MAX_TOMBSTONES: usize = 1_024;

/// What a node knows of a peer that has failed or left.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Departure {
    /// Its last incarnation.
    pub incarnation: Incarnation,
    /// Whether it has said farewell.
    pub has_left: bool,
    /// When this node heard of it, in seconds since the start of its process.
    pub since: i32,
}

impl<P: PeerId> Swim<P> {
    /// Returns how many removed peers this node remembers: [`remembered`](super::SwimConfig::remembered), or as many as it has had
    /// members at once.
    pub fn most_remembered(&self) -> usize {
        self.most_known.max(self.config.remembered as usize)
    }

    /// Returns whether this node has a record of a peer, and not just a tombstone.
    pub fn remembers(&self, peer: &P) -> bool {
        self.remembered_incarnation(peer).is_some()
    }

    /// Returns the incarnation in such a record.
    pub fn remembered_incarnation(&self, peer: &P) -> Option<Incarnation> {
        self.find(peer).filter(|member| !member.is_tombstone).map(|member| member.incarnation)
    }

    /// Returns how many removed peers were forgotten early, for lack of room.
    pub const fn overflows(&self) -> u64 {
        self.forgetting.overflows
    }

    /// Returns how many records have expired so far.
    pub(crate) fn expired(&self) -> u64 {
        self.forgetting.expired
    }

    /// Returns the number of records and tombstones.
    pub(crate) fn size_with_tombstones(&self) -> usize {
        self.members.len()
    }

    /// Iterates over the peers that have failed or left, tombstones included, in the order of their ids.
    pub(crate) fn departed(&self) -> impl Iterator<Item = (P, Departure)> {
        self.members.iter().filter(|member| member.has_ended()).map(|member| {
            let has_left = member.claim == Claim::Left;
            (member.peer, Departure { incarnation: member.incarnation, has_left, since: member.since.get() })
        })
    }

    /// Turns a tombstone into a record again, because there is news of the peer. The rest of the node has forgotten its groups.
    pub(super) fn renew(&mut self, at: usize) {
        let member = &mut self.members[at];
        if std::mem::take(&mut member.is_tombstone) {
            member.extras.inquire = !member.incarnation.is_passive();
            self.forgetting.tombstones -= 1;
            // a probe that is under way may have left while the node still knew these groups, and then does not ask for them
            for flight in self.flights.values_mut().filter(|flight| flight.peer == member.peer) {
                flight.inquire = false;
            }
        }
    }

    /// Ends the records and tombstones that are too old.
    pub(super) fn forget_old(&mut self, now: Duration) {
        let second = Seconds::of(now);
        if second < self.forgetting.due || self.members.len() == self.present() {
            return;
        }
        let lasts = self.config.forget_after.as_secs();
        let mut pause = lasts.min(RECENTLY_GONE_SECONDS);
        for at in 0..self.members.len() {
            let member = &self.members[at];
            if matches!(member.status(), Status::Failed | Status::Left) && !member.is_tombstone {
                match lasts.saturating_sub(member.age(second)) {
                    0 => self.expire(at),
                    rest => pause = pause.min(rest),
                }
            }
        }
        self.forgetting.due = second.saturating_add(pause as u32);
        self.drop_tombstones(now);
    }

    /// Ends the oldest records past the bound.
    pub(super) fn forget_some(&mut self, now: Duration) {
        while self.size() - self.present() > self.most_remembered()
            && let Some(at) = self.oldest(|member| !member.is_tombstone)
        {
            self.expire(at);
            self.forgetting.overflows += 1;
            self.drop_tombstones(now);
        }
    }

    /// Forgets removed peers if they would keep an unknown one out.
    pub(super) fn make_room_for(&mut self, peer: &P) {
        while self.members.len() >= self.config.members as usize
            && self.position(peer).is_err()
            && !self.is_full()
            && let Some(at) = self.oldest(|_| true)
        {
            self.forgetting.overflows += u64::from(!self.members[at].is_tombstone);
            self.remove(at);
        }
    }

    fn drop_tombstones(&mut self, now: Duration) {
        let is_of_use = |member: &MemberRecord<P>| match member.status() {
            Status::Left => member.age(Seconds::of(now)) < RECENTLY_GONE_SECONDS,
            status => status == Status::Failed,
        };
        let before = self.members.len();
        self.members.retain(|member| !member.is_tombstone || is_of_use(member));
        self.forgetting.tombstones -= before - self.members.len();
        for status in [Status::Failed, Status::Left] {
            let is_meant = |member: &MemberRecord<P>| member.is_tombstone && member.status() == status;
            let count = self.members.iter().filter(|member| is_meant(member)).count();
            for _ in MAX_TOMBSTONES.max(self.most_remembered())..count {
                if let Some(at) = self.oldest(is_meant) {
                    self.remove(at);
                }
            }
        }
    }

    /// Returns the place of the peer that was removed first, among some. One that an operator has removed comes last.
    fn oldest(&self, is_meant: impl Fn(&MemberRecord<P>) -> bool) -> Option<usize> {
        let removed =
            self.members.iter().enumerate().filter(|(_, member)| !member.status().is_present() && is_meant(member));
        removed.min_by_key(|(_, member)| (member.expelled, member.since)).map(|(at, _)| at)
    }

    fn expire(&mut self, at: usize) {
        if !std::mem::replace(&mut self.members[at].is_tombstone, true) {
            self.forgetting.tombstones += 1;
            self.forgetting.expired += 1;
        }
    }

    /// Forgets all of a peer that is not present.
    fn remove(&mut self, at: usize) {
        self.expire(at);
        self.members.remove(at);
        self.forgetting.tombstones -= 1;
    }
}
