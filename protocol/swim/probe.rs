//! Probing: which peer, how, and what the outcome says about the peer and about this node.
//!
//! In seven of eight periods a node probes one of its *neighbours*, the next members after it in the order of their
//! ids, over a connection that it keeps open. In the eighth it probes any member, in turn. A few nodes therefore watch
//! each member all the time, at the cost of a small request on an open connection, and notice at once when the
//! connection closes. The probes in turn notice the failure of a whole neighbourhood.

use std::time::Duration;

use rand::RngExt;
use rand::seq::SliceRandom;

use super::flight::Flight;
use super::interface::{Outcome, Output, Timer, Token};
use super::machine::Swim;
use super::member::MemberRecord;
use super::standing::{Claim, Status, Update};
use super::statement::{Hearing, Relation, Statement};
use crate::Chance;
use crate::peer_id::PeerId;

/// The bits of a token that number the requests of a probe: 0 is the first request, then come the relays, then further
/// direct requests. The upper bits are those of the probe.
const REQUEST_BITS: u32 = 8;

/// A timer that is late by more than this part of [`stall_tolerance`](super::SwimConfig::stall_tolerance), a fifth, is
/// a sign that this node is slow. A guess: on an idle machine no timer is that late, and if a hundred processes start
/// at once on two cores, most are.
const TOLERANCE_PARTS: u32 = 5;

/// How much an answer that comes after relays were asked worsens local health. A guess: an answer in time improves it
/// by one, so that one probe in three may be late.
const LATE_ANSWER_PENALTY: u32 = 2;

/// An answer within this part of the probe timeout shows that the members are not busy with news of newcomers. A guess.
const PROMPT_ANSWER_DIVISOR: u32 = 10;

/// One of this many periods probes any member in turn; the others probe a neighbour.
const PERIODS_PER_ROUND_ROBIN_PROBE: u64 = 8;

impl<P: PeerId> Swim<P> {
    /// Returns the factor by which a peer has more time to answer, because this node or the cluster is busy.
    pub(super) fn patience(&self) -> u32 {
        1 + self.probing.health.max(self.introducing.busy_periods.min(self.config.health_max))
    }

    /// Returns the time that a scheduled probe may take at present.
    pub(super) fn whole_timeout(&self) -> Duration {
        (self.config.probe_timeout + self.config.relay_timeout) * self.patience()
    }

    /// Lifeguard, IV-A: slower when there is reason to think that the fault is here.
    pub(super) fn worsen(&mut self, by: u32) {
        self.probing.health = self.probing.health.saturating_add(by).min(self.config.health_max);
    }

    pub(super) fn begin_period(&mut self, now: Duration, number: u64, chance: &mut Chance) {
        if !self.is_current(number) {
            return;
        }
        self.set_period(now + self.config.probe_interval * (1 + self.probing.health));
        self.probing.walked = 0;
        self.introducing.busy_periods = self.introducing.busy_periods.saturating_sub(1);
        self.introducing.early_periods = self.introducing.early_periods.saturating_sub(1);
        // The transport reports on every request. A missing report has no effect.
        let tolerance = self.config.stall_tolerance;
        self.flights.retain(|_, flight| now <= flight.due + tolerance);
        self.forget_old(now);
        self.found_given_cluster();
        self.check_farewells(now);
        if self.awaits_introduction() {
            return;
        }
        self.verify_reported(now, chance);
        self.sweep(now, chance);
        let neighbours = self.neighbours();
        let turn = self.period();
        let everybody = self.known <= self.config.neighbours as usize;
        let next = match turn.checked_rem(neighbours.len() as u64) {
            Some(_) if !everybody && !turn.is_multiple_of(PERIODS_PER_ROUND_ROBIN_PROBE) => {
                // The last period of each round probes any member, so it does not advance the turns of the neighbours.
                let turn = turn - turn / PERIODS_PER_ROUND_ROBIN_PROBE;
                neighbours.get((turn % neighbours.len() as u64) as usize).copied()
            }
            _ => self.next_in_turn(chance),
        };
        if let Some(peer) = next {
            self.probe_on_schedule(now, peer);
        }
    }

    /// Probes the next member in the same period, because nobody listens at the address of the last one. Otherwise a few hundred
    /// fictitious members would take up all probes for minutes, and so would the dead members of a cluster that hardly anybody
    /// has survived.
    fn walk_on(&mut self, now: Duration) {
        if self.probing.walked >= self.config.asks {
            return;
        }
        self.probing.walked += 1;
        let probed = |peer: &P| self.flights.values().any(|flight| flight.peer == *peer);
        let next = self.round().find(|member| !self.accuses(member) && !probed(&member.peer)).map(|member| member.peer);
        if let Some(next) = next {
            self.probe_on_schedule(now, next);
        }
    }

    /// Returns whether this node itself has failed to reach a member.
    pub(super) fn accuses(&self, member: &MemberRecord<P>) -> bool {
        self.suspicions.get(&member.peer).is_some_and(|suspicion| suspicion.is_held_by(&self.me))
    }

    /// Returns the other members, in the order of their ids from this node on.
    fn round(&self) -> impl Iterator<Item = &MemberRecord<P>> {
        let here = self.position(&self.me).unwrap_or_else(|at| at);
        let (before, after) = self.members.split_at(here);
        after.iter().chain(before).filter(|member| member.status().is_known())
    }

    /// Returns the members to which this node keeps a connection: the next ones in the order of their ids that it does not accuse.
    pub fn neighbours(&self) -> Vec<P> {
        let wanted = self.config.neighbours as usize;
        self.round().filter(|member| !self.accuses(member)).take(wanted).map(|member| member.peer).collect()
    }

    /// Draws up to `count` members that fit and are not under suspicion.
    pub(super) fn draw(&self, count: usize, chance: &mut Chance, fits: impl Fn(&MemberRecord<P>) -> bool) -> Vec<P> {
        if count == 0 {
            return Vec::new();
        }
        let fitting = self.members.iter().filter(|member| member.status() == Status::Alive && fits(member));
        let mut peers: Vec<P> = fitting.map(|member| member.peer).collect();
        peers.partial_shuffle(chance, count).0.to_vec()
    }

    /// Returns the next member in turn. SWIM, 4.3: each pass visits every member once, in a random order. A member that
    /// joins is visited in the present pass. Members are drawn one by one, so that no second list is needed.
    fn next_in_turn(&mut self, chance: &mut Chance) -> Option<P> {
        let waiting = self.members.iter().filter(|member| member.status().is_known() && !member.visited);
        let mut count = waiting.count();
        if count == 0 {
            for member in &mut self.members {
                member.visited = false;
            }
            count = self.known;
        }
        if count == 0 {
            return None;
        }
        let chosen = chance.random_range(0..count);
        let mut waiting = self.members.iter_mut().filter(|member| member.status().is_known() && !member.visited);
        let member = waiting.nth(chosen)?;
        member.visited = true;
        Some(member.peer)
    }

    /// Probes a peer at once whose kept connection to this node has closed, because that happens when a process ends.
    pub(super) fn closed(&mut self, now: Duration, peer: P) {
        if self.is_member(&peer) {
            self.probe(now, peer);
        }
    }

    /// Begins a probe outside the schedule, unless one of the same peer is under way.
    pub(super) fn probe(&mut self, now: Duration, peer: P) {
        let scheduled = false;
        self.begin_probe(now, peer, scheduled);
    }

    /// Begins a scheduled probe, unless one of the same peer is under way.
    pub(super) fn probe_on_schedule(&mut self, now: Duration, peer: P) {
        let scheduled = true;
        self.begin_probe(now, peer, scheduled);
    }

    fn begin_probe(&mut self, now: Duration, peer: P, scheduled: bool) {
        let Some(member) = self.find(&peer) else {
            return;
        };
        let incarnation = member.incarnation;
        let welcome = member.extras.welcome;
        let inquire = member.extras.inquire;
        if !self.running || self.flights.values().any(|flight| flight.peer == peer) {
            return;
        }
        self.probing.probes += 1;
        let probe = self.probing.probes;
        let timeout = self.whole_timeout();
        let second_stage = now + self.config.probe_timeout * self.patience();
        self.flights.insert(
            probe,
            Flight {
                peer,
                incarnation,
                scheduled,
                began: now,
                due: now + timeout,
                second_stage,
                asked: false,
                relays: Vec::new(),
                open: 1,
                refused: false,
                welcome,
                inquire,
                farewell: self.leaving.farewells.get(&peer).map(|farewell| farewell.incarnation),
                introduces: false,
                is_reprobe: false,
                health: self.probing.health,
                hasty: false,
                void: false,
            },
        );
        let token = Token(probe << REQUEST_BITS);
        self.request(token, peer, timeout);
        self.set_timer(second_stage, Timer::Relays { token });
    }

    fn request(&mut self, token: Token, peer: P, timeout: Duration) {
        let (welcome, inquire) =
            self.find(&peer).map_or((false, false), |member| (member.extras.welcome, member.extras.inquire));
        let merge = self.asks_to_merge(&peer);
        let kept = self.neighbours().contains(&peer);
        let about = self.leaving.farewells.get(&peer).copied().or_else(|| self.held_against(&peer));
        self.outbox.push(Output::Probe { token, peer, timeout, kept, merge, welcome, inquire, about });
    }

    /// Begins the second stage: k relays, and direct requests in place of missing relays. A late answer to the first
    /// request still counts.
    pub(super) fn ask_relays(&mut self, now: Duration, token: Token, chance: &mut Chance) {
        let probe = token.0 >> REQUEST_BITS;
        let Some(flight) = self.flights.get(&probe) else {
            return;
        };
        if flight.asked {
            return;
        }
        let peer = flight.peer;
        let refused = flight.refused;
        // A peer that was removed, or that no member has heard from, is asked but not judged, so it needs no relays.
        // Nor would relays help on an overloaded machine.
        let judged = self.is_member(&peer) && (refused || !flight.hasty);
        let wanted = if judged { self.config.relays as usize } else { 0 };
        // If the peer is made up, so are other members. Their silence as relays would make this node think that it is slow itself.
        let is_reported = self.find(&peer).is_some_and(|member| !member.has_answered());
        let mut relays = self.draw(if is_reported { wanted } else { 0 }, chance, |member| member.has_answered());
        if relays.is_empty() {
            relays = self.draw(wanted, chance, |member| member.peer != peer);
        }
        // A refused connection would be refused again.
        let direct = if judged && !refused { 1 + wanted - relays.len() } else { 0 };
        let Some(flight) = self.flights.get_mut(&probe) else {
            return;
        };
        let timeout = flight.due.saturating_sub(now);
        flight.asked = true;
        flight.open += (relays.len() + direct) as u32;
        flight.relays.clone_from(&relays);
        let mut request = token.0;
        for via in relays {
            request += 1;
            let token = Token(request);
            self.outbox.push(Output::Relay { token, via, peer, timeout, budget: timeout * 3 / 4 });
        }
        for _ in 0..direct {
            request += 1;
            self.request(Token(request), peer, timeout);
        }
    }

    pub(super) fn outcome(&mut self, now: Duration, token: Token, outcome: Outcome, chance: &mut Chance) {
        let probe = token.0 >> REQUEST_BITS;
        let number = (token.0 & ((1 << REQUEST_BITS) - 1)) as usize;
        let Some(flight) = self.flights.get(&probe) else {
            return;
        };
        let peer = flight.peer;
        let via = number.checked_sub(1).and_then(|at| flight.relays.get(at)).copied();
        // Another cluster's node on a member's address is not that member.
        let outcome = match outcome {
            Outcome::Answered(stated) | Outcome::Left(stated) => {
                let merge = via.is_none() && self.merges(&peer, &stated);
                match (self.relate(&stated, merge), via) {
                    (Relation::Member, _) => outcome,
                    (Relation::Stranger, None) => Outcome::Refused,
                    (Relation::Stranger, Some(_)) => Outcome::Lost,
                }
            }
            outcome => outcome,
        };
        let Some(flight) = self.flights.get_mut(&probe) else {
            return;
        };
        flight.open = flight.open.saturating_sub(1);
        let is_refused_now = via.is_none() && outcome == Outcome::Refused && !flight.refused;
        flight.refused |= is_refused_now;
        let open = flight.open;
        let asked = flight.asked;
        let refused = flight.refused;
        let token = Token(probe << REQUEST_BITS);
        let walks_on = is_refused_now && flight.scheduled;
        let asked_about_farewell = flight.farewell;
        if !matches!(outcome, Outcome::Lost | Outcome::Refused) {
            self.probing.answered = Some(now);
        }
        match (outcome, via) {
            (Outcome::Left(stated), _) => {
                self.succeed(now, probe, number == 0);
                let is_reported = self.leaving.farewells.remove(&peer).is_some();
                let incarnation = stated.incarnation;
                let claim = Claim::Left;
                self.merge(now, Update { peer, incarnation, claim, by: peer });
                if is_reported {
                    self.count_confirmation(now);
                }
                return;
            }
            (Outcome::Answered(stated), None) => {
                // A peer that is still about to join others does not accept the welcome yet.
                let joins = stated.cluster.is_none() && self.cluster.id.is_some();
                let told = self.flights.get(&probe).map(|flight| (flight.welcome && !joins, flight.inquire));
                if let (Ok(at), Some((welcomed, inquired))) = (self.position(&peer), told) {
                    self.members[at].extras.welcome &= !welcomed;
                    self.members[at].extras.inquire &= !inquired;
                }
                self.succeed(now, probe, number == 0);
                self.deny_farewell(now, &peer, asked_about_farewell);
                self.heard(now, peer, &stated, Hearing::Answer);
                self.remind(&peer);
                self.compare_hashes(now, peer, stated.view);
                return;
            }
            (Outcome::Answered(stated), Some(via)) => {
                let is_first_request = false;
                self.succeed(now, probe, is_first_request);
                self.deny_farewell(now, &peer, asked_about_farewell);
                self.heard(now, via, &stated, Hearing::Answer);
                let is_direct = false;
                self.heard_without_statement(now, peer, is_direct);
                if let Ok(at) = self.position(&peer) {
                    self.members[at].indirect = true;
                }
                return;
            }
            (Outcome::Unreachable(stated), Some(via)) => self.heard(now, via, &stated, Hearing::Answer),
            (Outcome::Unreachable(_), None) | (Outcome::Lost | Outcome::Refused, _) => {}
        }
        if refused && self.leaving.farewells.contains_key(&peer) {
            // Nobody listens at the address, as is to be expected after a farewell.
            self.flights.remove(&probe);
            self.confirm_farewell(now, &peer);
            return;
        }
        if walks_on {
            self.walk_on(now);
        }
        if !asked && (open == 0 || refused) {
            self.ask_relays(now, token, chance);
        }
        if self.flights.get(&probe).is_some_and(|flight| flight.open == 0) {
            self.conclude(now, probe, chance);
        }
    }

    /// Ends a probe that has reached its peer, with its `first` request or a later one.
    fn succeed(&mut self, now: Duration, probe: u64, first: bool) {
        let Some(flight) = self.flights.remove(&probe) else {
            return;
        };
        if flight.introduces {
            self.ask_answered(now, &flight);
        }
        if flight.scheduled && now < flight.began + self.config.probe_timeout / PROMPT_ANSWER_DIVISOR {
            self.introducing.busy_periods /= 2;
        }
        match (flight.scheduled, flight.asked) {
            (true, false) => self.probing.health = self.probing.health.saturating_sub(1),
            // The first request was not lost, so this node or the network is slower than this node assumes, and the
            // relays were asked in vain.
            (true, true) if first => self.worsen(LATE_ANSWER_PENALTY),
            (true, true) | (false, _) => {}
        }
        if !flight.asked {
            let timer = Timer::Relays { token: Token(probe << REQUEST_BITS) };
            self.outbox.push(Output::Cancel { at: flight.second_stage, timer });
        }
    }

    /// Handles an answer without a statement, to this node (`direct`) or through a relay. The peer is alive.
    pub(super) fn heard_without_statement(&mut self, now: Duration, peer: P, direct: bool) {
        let Some(member) = self.find(&peer) else {
            return;
        };
        if member.incarnation.is_passive() {
            // A relayed answer proves no more than a request does.
            let hearing = if direct { Hearing::Answer } else { Hearing::Request };
            self.heard(now, peer, &Statement::default(), hearing);
        } else {
            self.withdraw(&peer);
            self.remind(&peer);
            if direct {
                self.count_answer(now, peer);
            }
        }
    }

    /// Tells a peer that answers although it is under suspicion, because it cannot know of the suspicion.
    fn remind(&mut self, peer: &P) {
        if self.status(peer) == Some(Status::Suspect)
            && let Some(held) = self.held_against(peer)
        {
            self.tell(*peer, held);
        }
    }

    /// Ends a probe of which every request has failed or been given up.
    fn conclude(&mut self, now: Duration, probe: u64, chance: &mut Chance) {
        let Some(due) = self.flights.get(&probe).map(|flight| flight.due) else {
            return;
        };
        // The timeout of the request is a timer, too.
        self.notice_delay(due, now.saturating_sub(due));
        let Some(flight) = self.flights.remove(&probe) else {
            return;
        };
        let Some(member) = self.find(&flight.peer) else {
            return;
        };
        let status = member.status();
        let current = member.incarnation == flight.incarnation;
        // A failure that is reported late means that this node, or its network, stood still meanwhile.
        let late = now > flight.due + self.config.stall_tolerance;
        if flight.introduces
            && !flight.refused
            && (flight.void || flight.hasty || late || flight.health < self.probing.health)
        {
            // The peer had too little time.
            self.asking.due.insert((now, flight.peer));
            return;
        }
        if flight.void || late || self.confirm_farewell(now, &flight.peer) {
            return;
        }
        if flight.hasty && !flight.refused {
            return self.arm_retry(now, flight.peer);
        }
        if matches!(status, Status::Pending | Status::Unreachable) {
            return self.not_heard(now, &flight, chance);
        }
        if !status.is_known() {
            return;
        }
        // Any answer meanwhile, such as that of a relay, shows that this node is reachable. Silent relays may have failed with the peer.
        if flight.scheduled && !flight.refused && self.probing.answered < Some(flight.began) {
            self.worsen(flight.relays.len().max(1) as u32);
        }
        match (current, flight.refused) {
            (true, true) => self.refused(now, flight.peer, chance),
            (true, false) => self.accuse(now, flight.peer, chance),
            (false, _) => {}
        }
    }

    /// Handles a timer that was `due` and is `late`. If the machine is overloaded, answers are as late, several times over, and no
    /// sign that a peer failed.
    fn notice_delay(&mut self, due: Duration, late: Duration) {
        let unit = self.config.stall_tolerance / TOLERANCE_PARTS;
        if late <= unit || std::mem::replace(&mut self.probing.late_timer, due) == due {
            return;
        }
        let units = u32::try_from(late.as_nanos() / unit.as_nanos().max(1)).unwrap_or(u32::MAX);
        self.worsen(units);
        for flight in self.flights.values_mut().filter(|flight| flight.health < units) {
            flight.hasty = true;
        }
    }

    /// Notices that this node's own process stood still, which Lifeguard leaves to its health counter. If an own timer
    /// is later than the tolerance, this node stood still, and failures in the meantime prove nothing.
    pub(super) fn notice_stall(&mut self, now: Duration) {
        let relays = self.flights.values().filter(|flight| !flight.asked);
        let relays = relays.map(|flight| flight.second_stage);
        let retries = self.probing.retries.first().copied();
        let earliest = relays.chain(retries).fold(self.probing.period_due, Duration::min);
        let late = now.saturating_sub(earliest);
        if late <= self.config.stall_tolerance {
            self.notice_delay(earliest, late);
            return;
        }
        self.notice_delay(earliest, late);
        for flight in self.flights.values_mut() {
            flight.void = true;
            flight.due = now + self.config.probe_interval;
            flight.second_stage = flight.due;
        }
        self.probing.retries.clear();
        for suspicion in self.suspicions.values_mut() {
            suspicion.begin_again(now, self.me);
        }
        self.set_period(now + self.config.probe_interval);
    }
}
