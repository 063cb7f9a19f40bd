//! Accusations, and how they lead to a verdict or are withdrawn.
//!
//! The first node that fails to reach a member *leads* the case. It alone tells all members, asks witnesses, tries again, and gives the
//! verdict. The witnesses report to it. A death thus costs every member two pieces of news, however many nodes have checked it. Any other
//! accuser takes the lead if the case is still open after the longest suspicion time, because the leader may have failed, too.

use std::time::Duration;

use rand::RngExt;

use super::interface::{Evidence, Output, Timer};
use super::machine::Swim;
use super::member::MemberRecord;
use super::standing::{Claim, Incarnation, Status, Update};
use super::suspicion::Suspicion;
use crate::Chance;
use crate::peer_id::PeerId;

impl<P: PeerId> Swim<P> {
    /// Accuses a member that this node could not reach, directly or through others.
    pub(super) fn accuse(&mut self, now: Duration, peer: P, chance: &mut Chance) {
        let Some(member) = self.find(&peer) else {
            return;
        };
        if !member.status().is_known() {
            return;
        }
        let update = Update { peer, incarnation: member.incarnation, claim: Claim::Suspect, by: self.me };
        self.merge(now, update);
        let is_new = self.count_accuser(now, update);
        let longest = self.config.suspicion_time(1 + self.known, 0, usize::MAX);
        let Some(suspicion) = self.suspicions.get_mut(&peer) else { return };
        let others: Vec<P> = suspicion.sources().filter(|accuser| *accuser != update.by).collect();
        let takeover = suspicion.since + longest;
        suspicion.leads |= others.is_empty() || now >= takeover;
        let leads = suspicion.leads;
        if std::mem::replace(&mut suspicion.mine, true) {
            suspicion.failures += 1;
        } else {
            for accuser in suspicion.unverified.clone() {
                self.verify(now, accuser);
            }
        }
        if is_new && others.is_empty() {
            self.sweeping.found += 1;
            self.broadcast(update);
        }
        self.tell(peer, update);
        if leads {
            self.call_witnesses(update, &others, chance);
            self.arm_retry(now, peer);
        } else {
            for leader in others {
                self.tell(leader, update);
            }
            self.retry_at(takeover, peer);
        }
        self.judge(now, peer);
    }

    /// Asks members to probe an accused peer, unless enough of them have confirmed the accusation.
    fn call_witnesses(&mut self, accusation: Update<P>, confirmed: &[P], chance: &mut Chance) {
        let votes = self.suspicions.get(&accusation.peer).map_or(0, |suspicion| suspicion.accusers.len());
        if votes >= self.accusers_needed(&accusation.peer) {
            return;
        }
        let can_confirm = |member: &MemberRecord<P>| {
            !member.incarnation.is_passive() && member.peer != accusation.peer && !confirmed.contains(&member.peer)
        };
        // during a sweep, many of them have failed, too
        let wanted = self.config.witnesses as usize * if self.sweeping.periods > 0 { 2 } else { 1 };
        // those that have answered this node have a vote at once
        let mut witnesses = self.draw(wanted, chance, |member| can_confirm(member) && member.has_answered());
        witnesses.extend(
            self.draw(wanted - witnesses.len(), chance, |member| can_confirm(member) && !member.has_answered()),
        );
        for witness in witnesses {
            self.tell(witness, accusation);
        }
    }

    /// Probes a peer that another node accuses, unless this node leads a case of its own, to which the other node has just contributed.
    pub(super) fn bear_witness(&mut self, now: Duration, accusation: Update<P>) {
        let peer = accusation.peer;
        if let Some(member) = self.find(&peer)
            && member.status() == Status::Failed
            && member.incarnation.life < accusation.incarnation.life
        {
            // This node has not believed that life, so its verdict on the earlier one is the only vote that it can give.
            self.tell(accusation.by, Update { peer, incarnation: member.incarnation, claim: Claim::Dead, by: self.me });
        } else if self.is_member(&peer) && !self.suspicions.get(&peer).is_some_and(|suspicion| suspicion.leads) {
            self.probe(now, peer);
        }
    }

    /// Handles a refused connection to a peer that no relay reached either. Unlike silence, a refusal is evidence, so
    /// no other node has to confirm it. But a process may be restarting, so there has to be another refusal after
    /// [`restart_time`](super::SwimConfig::restart_time).
    pub(super) fn refused(&mut self, now: Duration, peer: P, chance: &mut Chance) {
        let Some(member) = self.find(&peer) else {
            return;
        };
        let incarnation = member.incarnation;
        let by = self.me;
        if member.status().is_known() {
            // The others notice by themselves, or hear the verdict.
            self.merge(now, Update { peer, incarnation, claim: Claim::Suspect, by });
        }
        let suspicion = self.suspicions.entry(peer).or_insert_with(|| Suspicion::new(incarnation, now));
        let since = *suspicion.refused_since.get_or_insert(now);
        if now >= since + self.config.restart_time {
            self.suspicions.remove(&peer);
            self.give_verdict(now, peer, incarnation, Evidence::Refused { time: now - since });
            return;
        }
        // Nodes that notice at the same time should not all decide at the same time.
        let at = since + self.config.restart_time + self.config.probe_interval.mul_f64(chance.random_range(0.0..0.2));
        suspicion.retry_due = None;
        self.retry_at(at, peer);
    }

    pub(super) fn arm_retry(&mut self, now: Duration, peer: P) {
        self.retry_at(now + self.config.probe_interval / 2 * (1 + self.probing.health), peer);
    }

    /// Sets the timer for the next retry, unless there is an earlier one.
    fn retry_at(&mut self, at: Duration, peer: P) {
        if let Some(suspicion) = self.suspicions.get_mut(&peer)
            && suspicion.retry_due.is_none_or(|due| at < due)
        {
            suspicion.retry_due = Some(at);
            self.probing.retries.insert(at);
            self.set_timer(at, Timer::Retry { peer });
        }
    }

    /// Probes an accused peer again. Each failure is further evidence, and one success ends the accusation.
    pub(super) fn retry(&mut self, now: Duration, peer: P) {
        self.probing.retries.retain(|due| *due > now);
        let Some(suspicion) = self.suspicions.get_mut(&peer) else {
            return;
        };
        let Some(due) = suspicion.retry_due else {
            return;
        };
        if now < due {
            self.set_timer(due, Timer::Retry { peer });
            return;
        }
        suspicion.retry_due = None;
        if suspicion.mine || suspicion.refused_since.is_some() {
            let under_way = self.flights.values().any(|flight| flight.peer == peer);
            self.probe(now, peer);
            if under_way {
                self.arm_retry(now, peer);
            }
        }
    }

    /// Ends this node's own accusation, because it has reached the peer or heard from it.
    pub(super) fn withdraw(&mut self, peer: &P) {
        let me = self.me;
        if let Some(suspicion) = self.suspicions.get_mut(peer) {
            suspicion.withdraw(me);
        }
    }

    /// Counts the source of a suspicion that is in force. Returns whether the source is new. Nodes that share the
    /// suspicion first probe a source that has never answered them, because a node that is known from others alone has
    /// no vote.
    pub(super) fn count_accuser(&mut self, now: Duration, update: Update<P>) -> bool {
        let bound = self.accusers_enough();
        let in_force = self.find(&update.peer).is_some_and(|member| {
            let known = (member.claim, member.incarnation);
            !member.expelled && known == (Claim::Suspect, update.incarnation)
        });
        if !in_force {
            return false;
        }
        let suspicion = self.suspicions.entry(update.peer).or_insert_with(|| Suspicion::new(update.incarnation, now));
        // Beyond the bound, further accusers do not matter, except this node itself.
        let own = update.by == self.me;
        let verified = own
            || self.members.binary_search_by(|member| member.peer.cmp(&update.by)).is_ok_and(|at| {
                let member = &self.members[at];
                member.has_answered() && member.status().is_known()
            });
        if !verified {
            let fresh = suspicion.unverified.len() <= bound && !suspicion.unverified.contains(&update.by);
            if fresh {
                suspicion.unverified.push(update.by);
                // Only an accuser gives a verdict. If all others probed as well, each accuser in a large group would
                // have to answer the whole group.
                if suspicion.mine {
                    self.verify(now, update.by);
                }
            }
            return fresh;
        }
        match suspicion.accusers.binary_search(&update.by) {
            Err(at) if own || suspicion.accusers.len() <= bound => {
                suspicion.accusers.insert(at, update.by);
                true
            }
            Ok(_) | Err(_) => false,
        }
    }

    /// Probes an accuser that has never answered this node.
    fn verify(&mut self, now: Duration, accuser: P) {
        if self.is_member(&accuser) {
            self.probe(now, accuser);
        }
    }

    /// Counts the accusations of a peer that has answered this node for the first time.
    pub(super) fn admit_votes(&mut self, now: Duration, voter: P) {
        let waiting = self.suspicions.iter_mut().filter(|(_, suspicion)| suspicion.unverified.contains(&voter));
        let accused: Vec<(P, Incarnation)> = waiting
            .map(|(peer, suspicion)| {
                suspicion.unverified.retain(|by| *by != voter);
                (*peer, suspicion.incarnation)
            })
            .collect();
        for (peer, incarnation) in accused {
            self.count_accuser(now, Update { peer, incarnation, claim: Claim::Suspect, by: voter });
            self.judge(now, peer);
        }
    }

    /// Handles a timer for the verdict, which can be an earlier one.
    pub(super) fn verdict_due(&mut self, now: Duration, peer: P) {
        if let Some(suspicion) = self.suspicions.get_mut(&peer) {
            suspicion.verdict_due = None;
        }
        self.judge(now, peer);
    }

    /// Gives the verdict if this node may and it is time. Otherwise makes sure that it checks again.
    pub(super) fn judge(&mut self, now: Duration, peer: P) {
        if !self.suspicions.get(&peer).is_some_and(|suspicion| suspicion.mine) {
            return;
        }
        let needed = self.accusers_needed(&peer);
        let group = 1 + self.known;
        let at_last = self.accusers_needed_at_last(&peer);
        let longest = self.config.suspicion_time(group, 0, usize::MAX);
        let Some(suspicion) = self.suspicions.get_mut(&peer) else { return };
        let confirmed = suspicion.accusers.len().saturating_sub(1);
        let due = suspicion.since + self.config.suspicion_time(group, confirmed, needed - 1);
        if now < due {
            if suspicion.verdict_due != Some(due) {
                suspicion.verdict_due = Some(due);
                self.set_timer(due, Timer::Verdict { peer });
            }
            return;
        }
        let needed = if now >= suspicion.since + longest { at_last } else { needed };
        if suspicion.accusers.len() < needed || suspicion.failures == 0 {
            // This is checked again with each confirmation and each failed retry.
            return;
        }
        let incarnation = suspicion.incarnation;
        let time = now - suspicion.since;
        let probes = suspicion.failures + 1;
        let confirmed_by = suspicion.accusers.iter().filter(|accuser| **accuser != self.me).copied().collect();
        self.give_verdict(now, peer, incarnation, Evidence::Silent { time, probes, confirmed_by });
    }

    /// Declares a peer dead.
    pub(super) fn give_verdict(&mut self, now: Duration, peer: P, incarnation: Incarnation, evidence: Evidence<P>) {
        let update = Update { peer, incarnation, claim: Claim::Dead, by: self.me };
        let before = self.outbox.len();
        if self.merge(now, update) {
            self.outbox.insert(before, Output::Verdict { peer, evidence });
            self.broadcast(update);
        }
    }

    /// Returns how many accusers a verdict on `peer` needs: as many as are configured, or this node and all that could confirm.
    fn accusers_needed(&self, peer: &P) -> usize {
        1 + self.voters(peer).take(self.config.confirmations as usize).count()
    }

    /// Returns how many accusers a verdict on `peer` needs after the longest suspicion time, when half of those that
    /// could confirm are enough. A member in whose view an operator
    /// has removed the peer never votes, and a small group has no other to ask.
    fn accusers_needed_at_last(&self, peer: &P) -> usize {
        1 + self.voters(peer).take(2 * self.config.confirmations as usize).count() / 2
    }

    /// Iterates over the members that could confirm an accusation: they are not passive, have answered this node, and are not under
    /// suspicion themselves.
    fn voters(&self, peer: &P) -> impl Iterator<Item = &MemberRecord<P>> {
        self.members.iter().filter(move |member| {
            let takes_part = member.has_answered() && !member.incarnation.is_passive();
            member.status() == Status::Alive && takes_part && member.peer != *peer
        })
    }

    /// Returns how many accusers a verdict needs in a large group.
    fn accusers_enough(&self) -> usize {
        self.config.confirmations as usize + 1
    }
}
