//! Probes of removed peers, and messages to those that do not know that they were removed.
//!
//! Most peers that verdicts removed are dead for good, and a cluster whose nodes come and go remembers hundreds of them. A few are
//! behind a partition. A node therefore draws whom it probes in three ways: it prefers the peers that failed last, it prefers those
//! that had lived longest, and it takes any.
//!
//! A peer that has left finds the members by itself when it returns, and they tell each other. That fails if the last member that two nodes
//! both list is gone, and each knows the other only as having left. A node that failures have left without members therefore also probes
//! the peers that have left.
//!
//! When a partition heals, gossip and comparisons bring each side the verdicts that the other has given on it. A node therefore does not
//! believe the accusations of a peer that it has removed, or that has just returned. A few members check for themselves instead.

use std::cmp::Reverse;
use std::time::Duration;

use rand::RngExt;

use super::interface::Timer;
use super::machine::Swim;
use super::member::MemberRecord;
use super::standing::{Claim, Status, Update};
use crate::peer_id::{PeerId, mix};
use crate::{Chance, time::Seconds};

/// The number of failed peers up to which a node takes any. A guess: each is then probed often enough.
const FEW_FAILED_PEERS: usize = 3;

/// About how many members of a large cluster probe a failed peer in a reconnect interval. Each of them that finds it back tells all
/// members, unless it has heard that already. A guess: one for each hop that this news takes.
const PROBERS: usize = 25;

/// For how many reconnect intervals after a failure a node probes a peer of each draw. Later it probes one peer in an interval. A
/// guess: most partitions are over by then.
const EAGER_INTERVALS: u32 = 60;

/// For how many periods a peer counts as having just returned. A guess: the accused have refuted its accusations by then.
pub(super) const RETURNING: u32 = 20;

/// A way to draw a failed peer.
#[derive(Clone, Copy)]
enum Draw {
    Latest,
    LongestLived,
    Any,
}

const DRAWS: [Draw; 3] = [Draw::Latest, Draw::LongestLived, Draw::Any];

impl<P: PeerId> Swim<P> {
    /// Returns whether an accusation of a member may come from the other side of a partition. About
    /// [`witnesses`](super::SwimConfig::witnesses) of the nodes that hear it then probe the member.
    pub(super) fn doubts_accuser(&mut self, now: Duration, update: Update<P>, chance: &mut Chance) -> bool {
        if !self.running || !matches!(update.claim, Claim::Suspect | Claim::Dead) {
            return false;
        }
        let was_apart = |by: &MemberRecord<P>| by.status() == Status::Failed || Seconds::of(now) < by.believed_from;
        let Some(member) = self.find(&update.by).filter(|by| was_apart(by)).and_then(|_| self.find(&update.peer))
        else {
            return false;
        };
        if !member.status().is_known() || self.accuses(member) {
            return false;
        }
        let is_current = update.claim == Claim::Dead && update.incarnation >= member.incarnation;
        if is_current && chance.random_range(0..self.known as u64) < u64::from(self.config.witnesses) {
            self.probe(now, update.peer);
        }
        true
    }

    /// Tells a peer, at most once a second, that it was removed, because it seems not to know.
    pub(super) fn remind_removed(&mut self, now: Duration, peer: P) {
        let Ok(at) = self.position(&peer) else {
            return;
        };
        if self.members[at].nudge(Seconds::of(now))
            && let Some(held) = self.held_against(&peer)
        {
            self.tell(peer, held);
        }
    }

    pub(super) fn reconnect(&mut self, now: Duration, chance: &mut Chance) {
        self.reconnecting = false;
        let mut failed: Vec<&MemberRecord<P>> =
            self.members.iter().filter(|member| member.status() == Status::Failed).collect();
        let Some(youngest) = failed.iter().map(|member| member.age(Seconds::of(now))).min() else { return };
        let is_eager = Duration::from_secs(youngest + 1) < self.config.reconnect_interval * EAGER_INTERVALS;
        let draws =
            if self.known > failed.len() * PROBERS && chance.random_range(0..self.known) >= failed.len() * PROBERS {
                &[][..]
            } else if failed.len() <= FEW_FAILED_PEERS {
                // With few probers, all of them can draw a dead peer for several intervals in a row, so each probes all failed peers.
                if is_eager && self.known < PROBERS { &[Draw::Any; FEW_FAILED_PEERS][..] } else { &[Draw::Any] }
            } else if is_eager {
                &DRAWS[..]
            } else {
                std::slice::from_ref(&DRAWS[chance.random_range(0..DRAWS.len())])
            };
        let mut peers: Vec<P> = draws.iter().filter_map(|draw| take(*draw, &mut failed, chance)).collect();
        if self.known == 0 {
            // The farewell of a passive peer holds until an operator adds it, whatever it answers.
            let may_return =
                |member: &&MemberRecord<P>| member.status() == Status::Left && !member.incarnation.is_passive();
            let mut left = self.members.iter().filter(may_return).collect();
            peers.extend(take(Draw::Latest, &mut left, chance));
        }
        for peer in peers {
            self.probe(now, peer);
        }
        self.keep_reconnecting(now);
    }

    /// Sets the timer for probing removed peers, unless it is set or there are no such peers.
    pub(super) fn keep_reconnecting(&mut self, now: Duration) {
        let wanted = self.running && !self.reconnecting;
        if wanted && self.members.iter().any(|member| member.status() == Status::Failed) {
            self.reconnecting = true;
            self.set_timer(now + self.config.reconnect_interval, Timer::Reconnect);
        }
    }
}

/// Draws a peer, and removes it from the list. A draw that prefers some peers takes the first of them with probability 1/2, the second
/// with 1/4, and so on, however many there are.
fn take<P: PeerId>(draw: Draw, failed: &mut Vec<&MemberRecord<P>>, chance: &mut Chance) -> Option<P> {
    let last = failed.len().checked_sub(1)?;
    let mut preferring = |key: fn(&MemberRecord<P>) -> i128| {
        let rank = last.min(chance.random::<u32>().trailing_zeros() as usize);
        // equal peers have equal chances
        let salt = chance.random::<u64>();
        failed.select_nth_unstable_by_key(rank, |member| (Reverse(key(member)), mix(member.peer.bits() ^ salt)));
        rank
    };
    let at = match draw {
        Draw::Latest => preferring(|member| member.since.get().into()),
        // the length of its life in milliseconds, less a time that is the same for all
        Draw::LongestLived => {
            preferring(|member| i128::from(member.since.get()) * 1_000 - i128::from(member.incarnation.life))
        }
        Draw::Any => chance.random_range(0..last + 1),
    };
    Some(failed.swap_remove(at).peer)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::swim::{Incarnation, Input, Output, SwimConfig};

    /// The peer that is behind a partition.
    const CUT_OFF: u32 = 1;

    /// Returns the probes of a node in 60 reconnect intervals from a second on. Two hundred peers have lived for a second each, from
    /// second 100 to second 300, and another one from the start until it was cut off.
    fn probes(cut_off: u64, from: u64) -> Vec<u32> {
        let mut swim = Swim::new(0, 1, SwimConfig::default()).unwrap();
        let mut chance = Chance::new(1);
        let mut deaths: Vec<_> = (100..300).map(|second| (second + 1, second as u32, second * 1_000)).collect();
        deaths.push((cut_off, CUT_OFF, 1));
        deaths.sort_unstable();
        for (second, peer, life) in deaths {
            let update = Update { peer, incarnation: Incarnation::of_life(life), claim: Claim::Dead, by: 2 };
            let _ = swim.handle(Duration::from_secs(second), Input::Update(update), &mut chance);
        }
        let _ = swim.handle(Duration::from_secs(from), Input::Start, &mut chance);
        for interval in 0..60 {
            swim.flights.clear();
            swim.reconnect(Duration::from_secs(from + 5 * interval), &mut chance);
        }
        let probed = |output: &Output<u32>| if let Output::Probe { peer, .. } = output { Some(*peer) } else { None };
        swim.outbox.iter().filter_map(probed).collect()
    }

    #[test]
    fn a_peer_that_has_left_is_probed_only_once_the_last_member_has_failed() {
        let mut swim = Swim::new(0, 1, SwimConfig::default()).unwrap();
        let mut chance = Chance::new(1);
        let mut probed_after = |peer: u32, claim| {
            let update = Update { peer, incarnation: Incarnation::of_life(1), claim, by: peer };
            let _ = swim.handle(Duration::ZERO, Input::Start, &mut chance);
            let _ = swim.handle(Duration::ZERO, Input::Update(update), &mut chance);
            swim.flights.clear();
            swim.reconnect(Duration::ZERO, &mut chance);
            swim.flights.values().any(|flight| flight.peer == 1)
        };
        assert!(!probed_after(1, Claim::Left));
        assert!(!probed_after(2, Claim::Alive));
        assert!(!probed_after(3, Claim::Dead));
        assert!(probed_after(2, Claim::Dead));
    }

    #[test]
    fn a_small_cluster_probes_each_of_a_few_failed_peers_soon_after_a_failure_and_one_later() {
        let mut swim = Swim::new(0, 1, SwimConfig::default()).unwrap();
        let mut chance = Chance::new(1);
        let _ = swim.handle(Duration::ZERO, Input::Start, &mut chance);
        for peer in 1..=3 {
            let update = Update { peer, incarnation: Incarnation::of_life(1), claim: Claim::Dead, by: 4 };
            let _ = swim.handle(Duration::ZERO, Input::Update(update), &mut chance);
        }
        for (second, probes) in [(5, 3), (1_000, 1)] {
            swim.flights.clear();
            swim.reconnect(Duration::from_secs(second), &mut chance);
            assert_eq!(swim.flights.values().count(), probes);
        }
    }

    #[test]
    fn a_peer_that_is_cut_off_is_probed_often_among_two_hundred_dead_ones() {
        let count = |probes: &[u32]| probes.iter().filter(|peer| **peer == CUT_OFF).count();
        for cut_off in [50, 302] {
            let soon = probes(cut_off, 302);
            assert!(soon.len() <= 3 * 60 && count(&soon) >= 20, "{soon:?}");
            let later = probes(cut_off, 1_000);
            assert!(later.len() == 60 && count(&later) >= 5, "{later:?}");
        }
    }
}
