//! Telling all members of newcomers: the peers that this node has asked, and those that have joined through it.
//!
//! A rumor costs every member a few requests, so a large cluster hears of a stream of newcomers when the stream pauses, or after a
//! time that grows with the number of members. The number of rumors then grows at most with the logarithm of the number of newcomers.
//! News of failures and returns does not wait. Views differ meanwhile, so nodes of a large cluster also wait longer before they
//! compare them.
//!
//! While a node holds newcomers back, it states no hash of its view. Otherwise members would learn of them by comparisons, and each would
//! spread them. While a large cluster grows fast, its members also give silent peers more time, because each false suspicion costs all of
//! them two more rumors.

use std::time::Duration;

use super::machine::Swim;
use super::member::{MemberRecord, PeerIntroduction};
use super::standing::{Status, Update};
use crate::peer_id::PeerId;

/// The number of members up to which a cluster hears of each newcomer at once, and the further ones that lengthen the longest hold
/// by a period. Guesses: if all nodes share two cores, they start faster than that.
const SMALL_CLUSTER_SIZE: usize = 128;
const MEMBERS_PER_PERIOD: f64 = 40.0;

/// The most periods for which newcomers are held. A guess.
const LONGEST_HOLD: f64 = 20.0;

/// The number of newcomers to a large cluster that keep its members busy for a period. A guess.
const NEWCOMERS_PER_BUSY_PERIOD: usize = 16;

impl<P: PeerId> Swim<P> {
    /// Returns whether this node waits for news of peers that an operator put, or is about to spread news of newcomers.
    pub fn is_forming(&self) -> bool {
        self.asking.waiting > 0 || !self.introducing.newcomers.is_empty()
    }

    /// Returns whether the members have had news that this node is alive.
    pub fn is_introduced(&self) -> bool {
        self.introducing.is_introduced
    }

    /// Returns the time within which the members usually hear of a newcomer.
    pub fn introduction_time(&self) -> Duration {
        self.config.probe_interval * self.patience() + 2 * self.longest_hold()
    }

    /// Returns whether news of newcomers probably explains why a peer knows other members or facts than this node.
    pub fn expects_news(&self, now: Duration) -> bool {
        // a view that changes all the time is compared after a while nevertheless
        let is_lasting = self.drift.differs_since.is_some_and(|since| now >= since + 3 * self.longest_hold());
        // a node that still waits for peers a step after the last news of them has probably missed some
        let has_missed = self.asking.waiting > 0 && now >= self.asking.quiet_since + self.step();
        // news for which there was no room does not come again
        let (reported, most) = self.reported();
        let has_missed = has_missed || self.vouching.lacks_some && reported < most;
        self.awaits_introduction() || now < self.drift.changed + self.longest_hold() && !is_lasting && !has_missed
    }

    /// Returns whether this node is new in a group that forms. It neither probes nor compares then: the news that it waits for
    /// has all that it could find, and a machine that runs all these nodes has enough to do.
    pub(super) fn awaits_introduction(&self) -> bool {
        (self.asking.waiting > 0 || self.introducing.early_periods > 0) && !self.introducing.is_introduced
    }

    /// Notes news of another node. If it reaches a node that knows nobody and joins nobody, such as one that was spawned, the news of
    /// that node itself is probably under way.
    pub(super) fn note_early_news(&mut self) {
        if self.members.is_empty() && self.comparing.seed.is_none() {
            self.introducing.early_periods = LONGEST_HOLD as u32;
        }
    }

    /// Notes that a peer has become a member. While a large cluster grows fast, all its members are busy with such news, and each
    /// false suspicion would cost all of them two more rumors. This node therefore gives silent peers more time for a while.
    pub(super) fn note_arrival(&mut self) {
        if !self.longest_hold().is_zero() && self.known.is_multiple_of(NEWCOMERS_PER_BUSY_PERIOD) {
            self.introducing.busy_periods = (self.introducing.busy_periods + 1).min(2 * LONGEST_HOLD as u32);
        }
    }

    /// Returns whether this node knows members of which it tells the others later. It states no view then: a member that compared
    /// with it would take the newcomers for another cluster, and spread them.
    pub(super) fn holds_newcomers(&self) -> bool {
        !self.introducing.newcomers.is_empty() && !self.longest_hold().is_zero()
    }

    /// Returns the longest time for which newcomers are held while further ones come. A small cluster holds none.
    fn longest_hold(&self) -> Duration {
        let periods = (self.known + self.unheard).saturating_sub(SMALL_CLUSTER_SIZE) as f64 / MEMBERS_PER_PERIOD;
        self.config.probe_interval.mul_f64(periods.min(LONGEST_HOLD))
    }

    /// Notes a newcomer of which this node has to tell the others, and the source of that news.
    pub(super) fn hold_newcomer(&mut self, now: Duration, peer: P, by: P) {
        self.introducing.newcomers_came =
            (if self.introducing.newcomers.is_empty() { now } else { self.introducing.newcomers_came.0 }, now);
        self.introducing.newcomers.insert(peer, by);
    }

    /// Introduces the newcomers if it is time. Otherwise returns the time until which they are held at most.
    pub(super) fn introduce_due(&mut self, now: Duration) -> Option<Duration> {
        if self.introducing.newcomers.is_empty() {
            return None;
        }
        let (first, last) = self.introducing.newcomers_came;
        // A peer that is late holds up the news of the others no longer than it takes to ask relays.
        let is_asking = self.flights.values().any(|flight| flight.introduces && !flight.asked)
            || self.asking.due.first().is_some_and(|(at, _)| *at <= now);
        // The members of one large put are no stream. A busy cluster slows a stream, and news would slow it further.
        let is_stream = self.asking.most <= SMALL_CLUSTER_SIZE;
        let pause = if is_stream { self.config.probe_interval / 2 * self.patience() } else { Duration::ZERO };
        let paused = (last + pause).min(first + self.longest_hold());
        let due = if is_asking { paused.max(first + self.step()) } else { paused };
        if now < due {
            return Some(due);
        }
        self.introduce();
        if self.asking.waiting == 0 {
            // the put is done
            self.asking.most = 0;
        }
        None
    }

    /// Tells all members of the newcomers, except those of which they have heard meanwhile.
    pub(super) fn introduce(&mut self) {
        for (peer, by) in std::mem::take(&mut self.introducing.newcomers) {
            if let Ok(at) = self.position(&peer)
                && self.members[at].status() == Status::Alive
                && self.members[at].introduction != PeerIntroduction::Done
            {
                self.end_wait(at);
                self.members[at].introduction = PeerIntroduction::Done;
                let MemberRecord { incarnation, claim, .. } = self.members[at];
                self.broadcast(Update { peer, incarnation, claim, by });
            }
        }
    }
}
