//! Farewells that others report. Only a member itself says farewell, so a node checks the report, or a sample of many reports.
//!
//! ```text
//! a report                    A -- ping(left(B)) --> B    B confirms it, is gone, or contradicts it
//! many reports                A asks a few members at a time
//! a few confirmed in a row    A believes the others, and further ones for a period
//! B tells A alone             A checks it as a report, and spreads it, because the first peers of B are leaving, too
//! A has missed it             A -- relay(B) --> R         R reports it, before A takes the closed port for a failure
//! ```
//!
//! If all members stop at once, each would otherwise ask every other one. A false report among many true ones removes a
//! living member until it contradicts the report, as a false verdict does.

use std::time::Duration;

use rand::seq::SliceRandom as _;

use super::interface::Output;
use super::machine::Swim;
use super::standing::{Claim, Incarnation, Status, Update, supersedes};
use crate::{Chance, peer_id::PeerId};

/// How many members are asked at a time, and how many have to confirm their farewells before others are believed. A guess:
/// more than leave at once in a rolling restart.
const SAMPLE: usize = 3;

/// How many members are asked whether they stay: the oldest few, which a scale-down usually keeps, and some at random for each doubling of
/// the cluster. Guesses: if all members stop together, each sends that many requests.
const OLDEST_MEMBERS_ASKED: usize = 4;
const PER_DOUBLING: usize = 3;

impl<P: PeerId> Swim<P> {
    /// Returns whether a peer would pass on news: it is alive, and not passive.
    pub fn spreads_news(&self, peer: &P) -> bool {
        self.status(peer) == Some(Status::Alive) && !self.is_passive(peer)
    }

    /// Chooses the peers that a leaving node asks to spread its farewell, when those that it has told first are leaving, too.
    pub fn draw_heirs(&self, mut peers: Vec<P>, chance: &mut Chance) -> Vec<P> {
        peers.retain(|peer| self.spreads_news(peer));
        peers.sort_by_cached_key(|peer| self.incarnation_of(peer));
        peers.get_mut(OLDEST_MEMBERS_ASKED..).unwrap_or_default().shuffle(chance);
        peers.truncate(OLDEST_MEMBERS_ASKED + PER_DOUBLING * (self.known + 1).ilog2() as usize);
        peers
    }

    /// Takes an operator's word that a peer has left, because the peer cannot say so itself. It no longer counts as failed, and is readmitted
    /// when it restarts. A peer that still runs contradicts this, unless it is passive.
    #[must_use = "the outputs are the protocol"]
    pub fn force_leave(&mut self, now: Duration, peer: P) -> Vec<Output<P>> {
        if let Some(incarnation) = self.incarnation_of(&peer) {
            self.merge(now, Update { peer, incarnation, claim: Claim::Left, by: self.me });
        }
        std::mem::take(&mut self.outbox)
    }

    /// Reports a peer's farewell to a member that asks this node to probe that peer. The rumor can miss a member, and its repair can take
    /// longer than a verdict. Every verdict asks relays first.
    #[must_use = "the outputs are the protocol"]
    pub fn report_farewell(&mut self, prober: P, peer: &P) -> Vec<Output<P>> {
        if let Some(farewell) = self.held_against(peer).filter(|held| held.claim == Claim::Left) {
            self.tell(prober, farewell);
        }
        std::mem::take(&mut self.outbox)
    }

    /// Handles a farewell that a peer has sent to this node alone.
    pub(super) fn pass_on_farewell(&mut self, now: Duration, update: Update<P>, chance: &mut Chance) {
        let is_doubted = |swim: &Self| swim.leaving.farewells.contains_key(&update.peer);
        let was_doubted = is_doubted(self);
        let before = self.status(&update.peer);
        let is_taken = self.learn(now, update, chance) || self.status(&update.peer) != before;
        if update.peer != self.me && !was_doubted && (is_taken || is_doubted(self)) {
            self.note_announced(now, &update.peer);
            self.broadcast(update);
        }
    }

    /// Handles a farewell that others report. Returns whether it needs a check, which this then arranges.
    pub(super) fn doubts_farewell(&mut self, now: Duration, update: Update<P>) -> bool {
        let Some(member) = self.find(&update.peer) else { return false };
        if !self.running {
            return false;
        }
        let is_news = supersedes((update.incarnation, update.claim), (member.incarnation, member.claim));
        if !is_news || !can_answer(member.status()) {
            return false;
        }
        let farewell = self.leaving.farewells.entry(update.peer).or_insert(update);
        *farewell = update.max(*farewell);
        self.check_farewells(now);
        true
    }

    /// Asks members whose farewells are in doubt, or believes the farewells if enough others have just been confirmed. No more are asked
    /// than it takes to complete the sample, unless they are late.
    pub(super) fn check_farewells(&mut self, now: Duration) {
        let mut farewells = std::mem::take(&mut self.leaving.farewells);
        farewells.retain(|peer, _| self.status(peer).is_some_and(can_answer));
        self.leaving.farewells = farewells;
        let doubted: Vec<P> = self.leaving.farewells.keys().copied().collect();
        let lacking = SAMPLE.saturating_sub(self.confirmed_farewells(now));
        for peer in doubted {
            let checks = || self.flights.values().filter(|flight| flight.farewell.is_some());
            if lacking == 0 {
                self.accept_farewell(now, &peer);
            } else if checks().count() < SAMPLE && checks().filter(|check| !check.asked).count() < lacking {
                self.probe(now, peer);
            }
        }
    }

    /// Returns how many members in a row have confirmed their farewells, the last of them within a period.
    fn confirmed_farewells(&self, now: Duration) -> usize {
        let (count, last) = self.leaving.confirmed;
        if now < last + self.config.probe_interval * (1 + self.probing.health) { count } else { 0 }
    }

    /// Accepts the farewell of a peer that has confirmed it or cannot be reached. Returns whether others have reported one.
    pub(super) fn confirm_farewell(&mut self, now: Duration, peer: &P) -> bool {
        let is_reported = self.accept_farewell(now, peer);
        if is_reported {
            self.count_confirmation(now);
        }
        is_reported
    }

    /// Notes that a reported farewell was true.
    pub(super) fn count_confirmation(&mut self, now: Duration) {
        self.leaving.confirmed = (self.confirmed_farewells(now) + 1, now);
        self.check_farewells(now);
    }

    fn accept_farewell(&mut self, now: Duration, peer: &P) -> bool {
        let Some(update) = self.leaving.farewells.remove(peer) else {
            return false;
        };
        // An operator put the peer here, and no member has heard from it, so nobody can have heard its farewell.
        let unheard = self.status(peer).is_some_and(|status| status.is_present() && !status.is_known());
        self.merge(now, if unheard { Update { claim: Claim::Dead, ..update } } else { update });
        true
    }

    /// Handles the answer of a member whose farewell others report. If they reported it after the member was `asked`, or one
    /// of a later incarnation, it may have left since, and is asked again.
    pub(super) fn deny_farewell(&mut self, now: Duration, peer: &P, asked: Option<Incarnation>) {
        let Some(farewell) = self.leaving.farewells.get(peer) else {
            return;
        };
        if asked.is_some_and(|asked| farewell.incarnation <= asked) {
            self.leaving.farewells.remove(peer);
            self.leaving.confirmed.0 = 0;
        }
        self.check_farewells(now);
    }
}

/// Returns whether a peer with this status may still be running.
fn can_answer(status: Status) -> bool {
    status.is_present() || status == Status::Failed
}
