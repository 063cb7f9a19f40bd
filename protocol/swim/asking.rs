//! Asking peers that an operator put in a group and that no member has heard from.
//!
//! Until a member has an answer from it, a peer that was put is neither probed in turn nor accused, because a group can
//! list nodes that were never started. But it must be asked soon: otherwise the failure of a node soon after it was put
//! would never be noticed.
//!
//! ```text
//! put        every node that lists the peers waits for its turn, the node with the lowest id for the shortest time
//! ask        A -- ping ------------------> each peer    the first node whose turn comes
//! introduce  A -- alive(P, Q, R, ...) ---> all          once the peers have answered, see `introducing.rs`
//! ```
//!
//! The news ends the wait of all other nodes, so a group of any size costs one request per member and one rumor. No node
//! knows whether the others list the same peers, so each has a turn. The number of nodes whose turn has come grows fourfold
//! with each step: few nodes ask if the first is slow, and a node that lists the peers alone waits for a few steps.
//!
//! On a slow machine, all turns would come before the first news. Every node would then ask every other and spread news of its own, which
//! keeps the machine busy. A step therefore also lasts for some of the slowest answers that the node has had since the put.
//!
//! A node has at most [`SwimConfig::asks`](super::SwimConfig::asks) requests per period without an answer. A peer that does
//! not answer is reported as unreachable, and asked again after a pause that grows with the number of members that share
//! the work. If it has lived before, it is removed instead.

use std::time::Duration;

use rand::RngExt;

use super::flight::Flight;
use super::interface::{Evidence, MemberEvent, Output, Timer};
use super::machine::Swim;
use super::member::{Contact, MemberRecord, PeerIntroduction, PriorStanding};
use super::standing::Status;
use crate::peer_id::PeerId;
use crate::{Chance, time::Seconds};

/// The least time, in periods, that the first node waits before it asks. A guess: with a period of one second, it is one gossip
/// tick.
const MIN_WAIT_PERIODS: f64 = 0.2;

/// The size of a group whose put reaches all members within a period. The time grows with the square of the size, because one node
/// sends the whole group to each member. A guess, with room to spare if all nodes share two cores.
const PUT_IN_A_PERIOD: f64 = 200.0;

/// The most periods that a node waits for a put to reach the others.
const LONGEST_PUT: f64 = 20.0;

/// The number of peers for which a step between turns lasts one period. A guess: if all nodes share two cores, news of
/// this many peers is everywhere in less than half of that time.
const PEERS_PER_PERIOD: f64 = 128.0;

/// The shortest step between turns, in periods. A guess: longer than a rumor takes.
const LEAST_STEP: f64 = 0.25;

/// The number of answers for which a step lasts at least, and the most periods that these make it. Guesses: asking and spreading the news
/// take about as many requests in a row.
const ANSWERS_PER_STEP: u32 = 8;
const LONGEST_STEP: u32 = 16;

/// The periods that a new node leaves to another one that has asked it. A guess: enough for the news if the machine is ten times
/// slower than the steps assume.
const PERIODS_LEFT_TO_ASKER: u32 = 3;

/// The average number of nodes that ask an unreachable peer in one period. A guess.
const ASKERS: f64 = 5.0;

impl<P: PeerId> Swim<P> {
    /// Returns whether the members may lack news of a peer that an operator put, so that its answer to a probe is news.
    pub fn is_unannounced(&self, peer: &P) -> bool {
        self.find(peer).is_some_and(|member| member.introduction != PeerIntroduction::Done)
    }

    /// Notes that a member has probed this node. If that is the first probe, another node has begun to ask, and this one waits longer.
    pub fn note_probed(&mut self, now: Duration) {
        self.asking.first_probed.get_or_insert(now);
    }

    /// Notes that a peer has taken so long to answer any request.
    pub fn note_round_trip(&mut self, took: Duration) {
        self.asking.slowest = self.asking.slowest.max(took);
    }

    /// Makes a peer that was just put wait for this node's turn.
    pub(super) fn await_turn(&mut self, now: Duration, at: usize) {
        if self.asking.waiting == 0 {
            self.asking.quiet_since = now;
            self.asking.most = 0;
            self.asking.slowest = Duration::ZERO;
        }
        let former = std::mem::replace(&mut self.members[at].introduction, PeerIntroduction::Waiting);
        self.asking.waiting += usize::from(former != PeerIntroduction::Waiting);
        self.asking.most = self.asking.most.max(self.asking.waiting);
    }

    /// Notes that the members have news of a peer, or that it was removed, so that this node need not ask it.
    pub(super) fn note_announced(&mut self, now: Duration, peer: &P) {
        // a peer stays unheard if this node does not believe the news
        if let Ok(at) = self.position(peer)
            && !matches!(self.members[at].status(), Status::Pending | Status::Unreachable)
        {
            if self.end_wait(at) {
                // another node is at work
                self.asking.quiet_since = now;
            }
            self.members[at].introduction = PeerIntroduction::Done;
        }
    }

    /// Returns whether the member waited for this node's turn.
    pub(super) fn end_wait(&mut self, at: usize) -> bool {
        let waited = self.members[at].introduction == PeerIntroduction::Waiting;
        if waited {
            self.members[at].introduction = PeerIntroduction::Owed;
            self.asking.waiting -= 1;
        }
        waited
    }

    /// Returns the time between two steps of turns.
    pub(super) fn step(&self) -> Duration {
        let periods = (self.asking.most as f64 / PEERS_PER_PERIOD).max(LEAST_STEP);
        let interval = self.config.probe_interval;
        interval.mul_f64(periods).max(self.asking.slowest.saturating_mul(ANSWERS_PER_STEP).min(interval * LONGEST_STEP))
    }

    /// Returns when this node asks the peers that wait for its turn.
    fn turn(&self) -> Option<Duration> {
        if self.asking.waiting == 0 {
            return None;
        }
        let rank = self.position(&self.me).unwrap_or_else(|at| at);
        let put = (self.asking.most as f64 / PUT_IN_A_PERIOD).powi(2).min(LONGEST_PUT);
        let steps = libm::log2(1.0 + rank as f64) / 2.0;
        // Only a node that asks in its turn probes a member of which nobody has had news.
        let asked = if self.introducing.is_introduced { None } else { self.asking.first_probed };
        let since = self
            .asking
            .quiet_since
            .max(asked.map_or(Duration::ZERO, |at| at + self.config.probe_interval * PERIODS_LEFT_TO_ASKER));
        Some(since + self.config.probe_interval.mul_f64(MIN_WAIT_PERIODS + put) + self.step().mul_f64(steps))
    }

    /// Asks a peer soon that no member has heard from, because it has answered a call without a statement and so is
    /// alive. Several nodes may see this at once. Each waits for a random time, in which another may ask and tell it.
    pub(super) fn ask_soon(&mut self, now: Duration, peer: P, chance: &mut Chance) {
        let Ok(at) = self.position(&peer) else { return };
        self.end_wait(at);
        // the peers that answer until then are asked together
        if self.asking.soon <= now {
            self.asking.soon = now + self.config.probe_interval.mul_f64(chance.random_range(0.0..MIN_WAIT_PERIODS));
        }
        let soon = self.asking.soon;
        let planned = self.asking.due.iter().find(|(_, other)| *other == peer).copied();
        let at = planned.map_or(soon, |planned| {
            self.asking.due.remove(&planned);
            soon.min(planned.0)
        });
        self.asking.due.insert((at, peer));
    }

    /// Sets the timer for the next ask, or for the end of the time for which newcomers are `held`, unless it is set.
    pub(super) fn arm_ask(&mut self, now: Duration, held: Option<Duration>) {
        let spent = self.asking.budget.1 >= self.config.asks;
        let budget = if spent { self.asking.budget.0 + self.config.probe_interval } else { Duration::ZERO };
        let next = self.asking.due.first().map(|(at, _)| *at).into_iter().chain(self.turn()).min();
        let next = next.map(|at| at.max(budget)).into_iter().chain(held).min().map(|at| at.max(now));
        if let Some(at) = next.filter(|at| self.running && self.asking.timer.is_none_or(|due| *at < due)) {
            self.asking.timer = Some(at);
            self.set_timer(at, Timer::Ask);
        }
    }

    /// Asks the peers that are due, within the budget of this period.
    pub(super) fn ask_unheard(&mut self, now: Duration, chance: &mut Chance) {
        if self.asking.timer.is_none_or(|due| now < due) {
            // An earlier timer has replaced this one.
            return;
        }
        self.asking.timer = None;
        let is_turn = self.turn().is_some_and(|turn| turn <= now);
        // A node that asks before its turn also asks the peers that it knows from their requests, so that its news is complete.
        if is_turn || self.asking.waiting > 0 && self.asking.due.first().is_some_and(|(at, _)| *at <= now) {
            for at in 0..self.members.len() {
                if (is_turn || self.members[at].status().is_known()) && self.end_wait(at) {
                    self.asking.due.insert((now, self.members[at].peer));
                }
            }
        }
        let interval = self.config.probe_interval;
        if now >= self.asking.budget.0 + interval {
            self.asking.budget = (now, 0);
        }
        while let Some((at, peer)) = self.asking.due.first().copied()
            && at <= now
            && self.asking.budget.1 < self.config.asks
        {
            self.asking.due.pop_first();
            let is_unheard = matches!(self.status(&peer), Some(Status::Pending | Status::Unreachable));
            // A peer that this node knows from its requests alone is asked, too, because the others lack news of it.
            if !(is_unheard || self.is_unannounced(&peer) && self.is_member(&peer)) {
                continue;
            }
            self.asking.budget.1 += 1;
            self.probe(now, peer);
            for flight in self.flights.values_mut().filter(|flight| flight.peer == peer) {
                flight.introduces = true;
            }
            if is_unheard {
                // Ask again after a while. All nodes that list the peer take turns.
                let listed = (self.known + self.unheard + 1) as f64;
                let pause = self.config.reconnect_interval.max(interval.mul_f64(listed / ASKERS));
                self.asking.due.insert((now + pause.mul_f64(chance.random_range(0.75..1.25)), peer));
            }
        }
    }

    /// Handles the answer of a peer that this node has asked in its turn.
    pub(super) fn ask_answered(&mut self, now: Duration, flight: &Flight<P>) {
        self.asking.budget.1 = self.asking.budget.1.saturating_sub(1);
        self.hold_newcomer(now, flight.peer, self.me);
        if flight.asked && flight.health == self.probing.health {
            // The machine is busy, and the next peers get more time.
            self.worsen(1);
        }
    }

    /// Handles the failure to reach a peer that no member has heard from since it was put.
    pub(super) fn not_heard(&mut self, now: Duration, flight: &Flight<P>, chance: &mut Chance) {
        let peer = flight.peer;
        let Ok(at) = self.position(&peer) else {
            return;
        };
        // Another member may have heard from it, or have removed it before this node listed it.
        let able = |member: &&MemberRecord<P>| member.status() == Status::Alive && !member.incarnation.is_passive();
        let count = self.members.iter().filter(able).count();
        if count > 0
            && let Some(via) = self.members.iter().filter(able).nth(chance.random_range(0..count))
        {
            let via = via.peer;
            self.outbox.push(Output::Inquire { via, peer, timeout: self.whole_timeout() });
        }
        let member = &mut self.members[at];
        if let Contact::Pending(past) = member.contact {
            member.contact = Contact::Unreachable(past);
            member.date(Seconds::of(now));
            if past == PriorStanding::Unknown {
                self.outbox.push(Output::Event(MemberEvent::Unreachable { peer }));
            }
        }
        if member.contact == Contact::Unreachable(PriorStanding::Member) {
            self.judge_former_member(now, at, flight, chance);
        }
    }

    /// Removes a peer that has lived, and does not answer since it was put. If it had been removed before, one probe restores that.
    fn judge_former_member(&mut self, now: Duration, at: usize, flight: &Flight<P>, chance: &mut Chance) {
        if flight.refused {
            return self.refused(now, flight.peer, chance);
        }
        let member = &self.members[at];
        let time = now - flight.began + Duration::from_secs(member.age(Seconds::of(now)));
        if member.has_ended() || time >= self.config.suspicion_time(1 + self.known, 0, usize::MAX) {
            let probes = if member.has_ended() { 1 } else { 2 };
            let evidence = Evidence::Silent { time, probes, confirmed_by: Vec::new() };
            self.give_verdict(now, flight.peer, member.incarnation, evidence);
        }
    }

    /// Notes that a node of another cluster runs at an address. Its answers to calls do not show that a member has lived there.
    pub fn note_stranger(&mut self, peer: &P) {
        self.set_past(peer, PriorStanding::Unknown);
    }

    /// Notes what a peer is of which nobody has had news.
    pub(super) fn set_past(&mut self, peer: &P, known: PriorStanding) {
        if let Ok(at) = self.position(peer)
            && !self.members[at].has_ended()
            && let Contact::Pending(past) | Contact::Unreachable(past) = &mut self.members[at].contact
        {
            *past = known;
        }
    }

    /// Returns whether a peer is only an address that an operator has put, at which no node has ever answered.
    pub(crate) fn has_never_answered(&self, peer: &P) -> bool {
        self.find(peer).is_some_and(|member| {
            matches!(
                member.contact,
                Contact::Pending(PriorStanding::Unknown) | Contact::Unreachable(PriorStanding::Unknown)
            ) && !member.expelled
        })
    }

    /// Stops asking an address at which no node has ever answered.
    pub fn stop_asking(&mut self, peer: &P) {
        if let Ok(at) = self.position(peer)
            && self.has_never_answered(peer)
        {
            self.end_wait(at);
            self.members.remove(at);
            self.unheard -= 1;
        }
    }
}
