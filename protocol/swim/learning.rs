//! News and signs of life: how they change the view, and what this node says in return.

use std::time::Duration;

use super::{
    interface::{MemberEvent, Output},
    machine::Swim,
    member::{Contact, MemberRecord, PeerIntroduction, PriorStanding},
    rejoin::RETURNING,
    standing::{Claim, Incarnation, Status, Update},
    statement::{Hearing, Relation, Statement},
    sync::entry_hash,
};
use crate::{Chance, peer_id::PeerId, time::Seconds, tree::MOST_DIRECT};

/// How many turns of a peer this node believes from others, since it last heard from the peer itself. A guess: more than a
/// peer takes in that time, and few enough that no claim comes near the last turn, which a peer could not contradict.
pub(super) const TURNS_AHEAD: u32 = 1_000;

impl<P: PeerId> Swim<P> {
    /// Merges a piece of news into the view. Returns whether it was new.
    pub(super) fn learn(&mut self, now: Duration, update: Update<P>, chance: &mut Chance) -> bool {
        if update.peer == self.me {
            self.introducing.is_introduced = true;
            return self.learn_of_self(now, update);
        }
        self.note_early_news();
        if !self.believes(now, &update) {
            self.ask_itself(now, update);
            let believable = self.as_confirmation(update).or_else(|| self.as_end_of_unheard(now, update));
            return believable.is_some_and(|update| self.learn(now, update, chance));
        }
        let update = self.as_vote(now, update).unwrap_or(update);
        if update.claim == Claim::Left && self.doubts_farewell(now, update) || self.doubts_accuser(now, update, chance)
        {
            return false;
        }
        let mut news = self.merge_claim(now, update);
        if update.claim == Claim::Suspect && self.count_accuser(now, update) {
            news = true;
            self.judge(now, update.peer);
        }
        news
    }

    /// Returns whether others can know this incarnation of a peer. If not, only the peer itself can state it, because the
    /// peer could not contradict a claim about the last life or the last turn.
    fn believes(&self, now: Duration, update: &Update<P>) -> bool {
        let Incarnation { life, turn } = update.incarnation;
        let (known, ahead) = match self.find(&update.peer) {
            Some(member) if member.incarnation.life == life => (member.incarnation.turn, u32::from(member.ahead)),
            _ => (0, 0),
        };
        let is_known = self.find(&update.peer).is_some_and(|member| member.incarnation.life == life);
        (is_known || life <= self.lives.limits(now).claimed) && turn.saturating_sub(known) + ahead <= TURNS_AHEAD
    }

    /// Applies an accusation to the incarnation that this node knows, if it cannot reach the peer either. The peer may have stated the
    /// later one to others and then died. A liar gains nothing, because it can accuse the known incarnation itself.
    fn as_confirmation(&self, update: Update<P>) -> Option<Update<P>> {
        let suspicion = self.suspicions.get(&update.peer).filter(|suspicion| suspicion.mine)?;
        let confirms = update.claim != Claim::Alive && update.incarnation > suspicion.incarnation;
        confirms.then_some(Update { incarnation: suspicion.incarnation, ..update })
    }

    /// Applies the end of a life that is too late for this node's clock to the earliest life, if this node has never heard of the peer.
    /// It would otherwise list the peer permanently. Any process at that address exceeds this life, and a liar can claim it anyway.
    fn as_end_of_unheard(&self, now: Duration, update: Update<P>) -> Option<Update<P>> {
        let is_unheard = matches!(self.status(&update.peer), Some(Status::Pending | Status::Unreachable));
        let has_ended = matches!(update.claim, Claim::Dead | Claim::Left);
        let is_too_late = update.incarnation.life > self.lives.limits(now).claimed;
        (is_unheard && has_ended && is_too_late).then_some(Update { incarnation: Incarnation::of_life(1), ..update })
    }

    /// Counts an accusation of an earlier life for this node's own case, if others cannot believe the life in that case. The peer may have
    /// stated it to this node alone and then died.
    fn as_vote(&self, now: Duration, update: Update<P>) -> Option<Update<P>> {
        let incarnation = self.suspicions.get(&update.peer).filter(|suspicion| suspicion.mine)?.incarnation;
        let is_unbelieved = incarnation.life > self.lives.limits(now).claimed.max(update.incarnation.life);
        let accuses = matches!(update.claim, Claim::Suspect | Claim::Dead);
        (is_unbelieved && accuses).then_some(Update { incarnation, claim: Claim::Suspect, ..update })
    }

    /// Asks a peer itself, because others claim an incarnation that only the peer can state. It did so if it had to
    /// contradict many claims.
    fn ask_itself(&mut self, now: Duration, update: Update<P>) {
        let Update { peer, incarnation, claim, .. } = update;
        let limits = self.lives.limits(now);
        if incarnation.life > self.lives.possible(now) || !self.running {
            return;
        }
        if self.position(&peer).is_err() && claim == Claim::Alive {
            let incarnation = if incarnation.life > limits.claimed {
                Incarnation::of_life(limits.claimed)
            } else {
                Incarnation { turn: TURNS_AHEAD, ..incarnation }
            };
            self.merge(now, Update { incarnation, ..update });
        }
        if let Ok(at) = self.position(&peer)
            && match self.members[at].status() {
                Status::Alive | Status::Suspect | Status::Failed => true,
                // It has started again, as others say.
                Status::Left => claim == Claim::Alive && incarnation > self.members[at].incarnation,
                Status::Pending | Status::Unreachable | Status::Expelled => false,
            }
        {
            self.probe_for_claim(now, at);
        }
    }

    /// Probes a peer at most once a second, because every claim would otherwise make each node send it a request.
    fn probe_for_claim(&mut self, now: Duration, at: usize) {
        if self.members[at].nudge(Seconds::of(now)) {
            self.probe(now, self.members[at].peer);
        }
    }

    /// Merges what others claim of a peer, and counts the turns that the peer itself has not stated.
    fn merge_claim(&mut self, now: Duration, update: Update<P>) -> bool {
        let before = self.find(&update.peer).map(|member| member.incarnation);
        let news = self.merge(now, update);
        // Only the peer's own answer replaces a life that it may have been unable to exceed.
        let may_replace = |known: Incarnation| known.life > self.lives.held(now).max(update.incarnation.life);
        if !news
            && update.claim == Claim::Alive
            && before.is_some_and(may_replace)
            && let Ok(at) = self.position(&update.peer)
            && !self.members[at].expelled
        {
            self.probe_for_claim(now, at);
        }
        if news && let Ok(at) = self.position(&update.peer) {
            let member = &mut self.members[at];
            let same = before.filter(|before| before.life == member.incarnation.life);
            let (turn, ahead) = same.map_or((0, 0), |before| (before.turn, member.ahead));
            let more = member.incarnation.turn.saturating_sub(turn);
            member.ahead = ahead.saturating_add(u16::try_from(more).unwrap_or(u16::MAX));
        }
        news
    }

    /// Merges a claim into what is known of a peer, with all effects except the counting of accusers.
    pub(super) fn merge(&mut self, now: Duration, update: Update<P>) -> bool {
        self.merge_within(now, update, self.lives.limits(now).stated)
    }

    /// Like [`merge`](Self::merge). A known life after `latest` gives way to one that is not.
    fn merge_within(&mut self, now: Duration, update: Update<P>, latest: u64) -> bool {
        let Update { peer, incarnation, claim, by } = update;
        if matches!(claim, Claim::Alive | Claim::Suspect) {
            self.make_room_for(&peer);
        }
        let was_stored = self.find(&peer).is_some_and(|member| member.contact == Contact::Stored);
        let (standing, before, life, at) = match self.position(&peer) {
            Ok(at) => {
                let standing = self.standing(at);
                let member = &mut self.members[at];
                let before = member.status();
                let life = member.incarnation.life;
                if before == Status::Expelled {
                    return false;
                }
                if life > latest && (1..=latest).contains(&incarnation.life) {
                    // This node believed it while it had no better clock than that of one peer.
                    member.incarnation = Incarnation::default();
                }
                if !member.merge(incarnation, claim) {
                    return false;
                }
                (standing, Some(before), life, at)
            }
            Err(_) if !self.has_room_for(claim) => {
                self.turned_away += 1;
                self.vouching.lacks_some = true;
                return false;
            }
            Err(at) => {
                self.vouching.vouched += usize::from(self.comparing.takes_over);
                self.insert(at, MemberRecord::reported(peer, incarnation, claim));
                (None, None, incarnation.life, at)
            }
        };
        let member = &mut self.members[at];
        if member.incarnation.life != life {
            // Another process answers there now. It knows no peers, unless it has joined by itself. Its answer to the welcome names
            // its groups, which this node may not have heard: the member through which it joined may have ended.
            member.contact = Contact::Reported;
            member.extras.welcome = life > 0;
        }
        member.extras.inquire |=
            (before.is_none() || member.incarnation.life != life) && !member.incarnation.is_passive();
        let after = member.status();
        let incarnation = member.incarnation;
        let claim = member.claim;
        if before == Some(Status::Failed) && after.is_known() && incarnation.life == life && !was_stored {
            member.believed_from = Seconds::of(now + self.config.probe_interval * RETURNING).saturating_add(1);
        }
        if incarnation.life != life && life > 0 {
            // the former process can still answer
            self.void_welcomes(&peer);
        }
        self.drift.changed = now;
        self.count(standing, at);
        if after.is_known() && matches!(before, None | Some(Status::Pending)) {
            self.note_arrival();
        }
        self.tell_application(peer, incarnation, by, before, after, incarnation.life != life);
        if self
            .suspicions
            .get(&peer)
            .is_some_and(|suspicion| suspicion.incarnation != incarnation || claim != Claim::Suspect)
        {
            self.suspicions.remove(&peer);
        }
        if matches!(after, Status::Failed | Status::Left) {
            self.members[at].date(Seconds::of(now));
            self.note_announced(now, &peer);
            self.forget_some(now);
            self.keep_reconnecting(now);
        }
        true
    }

    /// Returns whether this node can take in a peer that it knows from others alone.
    fn has_room_for(&self, claim: Claim) -> bool {
        let (reported, most) = self.reported();
        let is_gone = matches!(claim, Claim::Dead | Claim::Left);
        self.members.len() < self.config.members as usize && (is_gone || self.comparing.takes_over || reported < most)
    }

    /// Takes in a peer that joins through this node, and tells the others.
    pub(super) fn meet(&mut self, now: Duration, peer: P, incarnation: Incarnation) {
        if peer == self.me {
            return;
        }
        let update = Update { peer, incarnation, claim: Claim::Alive, by: peer };
        self.make_room_for(&peer);
        match self.position(&peer) {
            Err(at) if self.members.len() < self.config.members as usize => {
                let member =
                    MemberRecord { introduction: PeerIntroduction::Owed, ..MemberRecord::met(peer, incarnation) };
                self.insert(at, member);
                self.drift.changed = now;
                self.count(None, at);
                self.outbox.push(Output::Event(MemberEvent::Joined { peer, incarnation }));
                self.hold_newcomer(now, peer, peer);
            }
            _ => {
                if self.merge_within(now, update, self.lives.held(now)) {
                    self.note_announced(now, &peer);
                    self.broadcast(update);
                }
                self.count_answer(now, peer);
            }
        }
    }

    /// Makes the next probe of a restarted peer a welcome, because further groups list the peer now.
    pub fn welcome_again(&mut self, peer: &P) {
        if let Ok(at) = self.position(peer) {
            self.members[at].extras.welcome = true;
        }
        self.void_welcomes(peer);
    }

    /// Lets the answers to the welcomes that are under way not count for the next one.
    fn void_welcomes(&mut self, peer: &P) {
        for flight in self.flights.values_mut().filter(|flight| flight.peer == *peer) {
            flight.welcome = false;
        }
    }

    /// Reports a change of status as events.
    fn tell_application(
        &mut self,
        peer: P,
        incarnation: Incarnation,
        by: P,
        before: Option<Status>,
        after: Status,
        restarted: bool,
    ) {
        use Status::{Alive, Expelled, Failed, Left, Pending, Suspect, Unreachable};
        let joined = MemberEvent::Joined { peer, incarnation };
        let rejoined = MemberEvent::Rejoined { peer, incarnation };
        let suspected = MemberEvent::Suspected { peer, incarnation, by };
        let events: [Option<MemberEvent<P>>; 2] = match (before, after) {
            (_, Pending | Unreachable | Expelled) | (Some(Expelled), _) => [None, None],
            (None | Some(Pending | Unreachable | Left), Alive) => [Some(joined), None],
            (None | Some(Pending | Unreachable | Left), Suspect) => [Some(joined), Some(suspected)],
            // The loss of a peer that was never known is no news, nor is the farewell of one that is considered dead.
            (None | Some(Failed | Left), Failed | Left) => [None, None],
            (Some(Alive | Suspect), Alive) if restarted => [Some(rejoined), None],
            (Some(Alive | Suspect), Suspect) if restarted => [Some(rejoined), Some(suspected)],
            (Some(Alive), Alive) | (Some(Suspect), Suspect) => [None, None],
            (Some(Alive), Suspect) => [Some(suspected), None],
            (Some(Suspect), Alive) => [Some(MemberEvent::Refuted { peer, incarnation }), None],
            (Some(Failed), Alive) => [Some(rejoined), None],
            (Some(Failed), Suspect) => [Some(rejoined), Some(suspected)],
            (Some(Pending | Unreachable | Alive | Suspect), Failed) => {
                [Some(MemberEvent::Failed { peer, incarnation, by }), None]
            }
            (Some(Pending | Unreachable | Alive | Suspect), Left) => {
                [Some(MemberEvent::Left { peer, incarnation }), None]
            }
        };
        self.outbox.extend(events.into_iter().flatten().map(Output::Event));
    }

    /// Handles news about this node itself, and contradicts it unless it is true or old.
    pub(super) fn learn_of_self(&mut self, now: Duration, update: Update<P>) -> bool {
        let contradicted = match update.claim {
            Claim::Alive => update.incarnation > self.incarnation,
            Claim::Suspect | Claim::Dead | Claim::Left => update.incarnation >= self.incarnation,
        };
        if !self.running || !contradicted {
            return false;
        }
        let own = self.incarnation;
        let claimed = update.incarnation;
        // No node believes a claim that this one does not answer.
        let next = if claimed.life == own.life {
            (claimed.turn.saturating_sub(own.turn) <= 2 * TURNS_AHEAD).then(|| claimed.next())
        } else {
            // The clock of this node may have been set back between two starts. The node takes a later life, and not a turn of
            // a life that is not its own, because others number its rumors by life.
            self.lives.limits(now).above(claimed.life).map(Incarnation::of_life)
        };
        let Some(next) = next else {
            return false;
        };
        if self.postpones_refutation(now, update) {
            return false;
        }
        if claimed.life != own.life {
            self.outbox.push(Output::Event(MemberEvent::AddressTaken { incarnation: claimed }));
            self.lives.raised();
        }
        self.change_incarnation(now, next);
        match update.claim {
            Claim::Alive | Claim::Left => {}
            // Lifeguard, IV-A: a node that has to refute probably answers too slowly.
            Claim::Suspect => self.worsen(1),
            // Nodes that removed this node may no longer accept its gossip, so it tells one of them directly.
            Claim::Dead if update.by != self.me => {
                let by = update.by;
                let peer = self.me;
                let incarnation = self.incarnation;
                let update = Update { peer, incarnation, claim: Claim::Alive, by: peer };
                self.tell(by, update);
            }
            Claim::Dead => {}
        }
        true
    }

    /// Sends a peer a piece of news, unless the peer is passive.
    pub(super) fn tell(&mut self, peer: P, update: Update<P>) {
        let passive = self.find(&peer).is_none_or(|member| member.incarnation.is_passive());
        if self.running && !passive {
            self.outbox.push(Output::Tell { peer, update, timeout: self.whole_timeout() });
        }
    }

    /// Handles a request from `peer`, or an answer to a request of this node.
    pub(super) fn heard(&mut self, now: Duration, peer: P, stated: &Statement, hearing: Hearing) {
        let answers = hearing == Hearing::Answer;
        let Ok(at) = self.position(&peer) else {
            return;
        };
        if self.relate(stated, self.merges(&peer, stated)) == Relation::Stranger {
            return;
        }
        if answers {
            self.compare_clocks(now, &peer, stated);
        }
        let before = self.members[at].status();
        let life = self.members[at].incarnation.life;
        if before == Status::Expelled {
            return;
        }
        let limits = self.lives.limits(now);
        let incarnation = stated.incarnation;
        let update = Update { peer, incarnation, claim: Claim::Alive, by: self.me };
        // Anybody can send a request in the name of the peer, but only the peer answers at its address.
        let believed = if answers {
            incarnation.life <= limits.stated || incarnation.life == life
        } else {
            self.believes(now, &update) && !self.needs_call_back(&update)
        };
        if !believed && incarnation > self.members[at].incarnation {
            if answers {
                self.withdraw(&peer);
            } else {
                self.ask_itself(now, update);
            }
            return;
        }
        // A request does not show that its sender can be reached. One that can be refutes the accusation.
        if answers || stated.is_passive() {
            self.withdraw(&peer);
        }
        if answers && incarnation.life < life && stated.view == entry_hash(&peer, incarnation) {
            // It was restarted with its clock set back, and knows nobody who could tell it.
            self.members[at].extras.welcome = true;
        }
        if stated.is_passive() {
            self.speak_for(now, peer);
        } else {
            let news = if answers {
                self.merge_within(now, update, self.lives.held(now))
            } else {
                self.merge_claim(now, update)
            };
            if let Ok(at) = self.position(&peer)
                && answers
                && self.members[at].incarnation == incarnation
            {
                self.members[at].ahead = 0;
            }
            let restarted = news && life > 0 && stated.incarnation.life != life && before.is_known();
            match (before, self.status(&peer)) {
                // Every node has to ask the peer itself.
                _ if incarnation.life > limits.claimed => {}
                // The others learn from this node what it is the first to hear: that a peer that was put is alive, has
                // returned, or was restarted. A request is no news, because the node whose turn it is will ask its sender:
                // otherwise a peer that sends many requests would cause as many rumors.
                (Status::Pending | Status::Unreachable, Some(Status::Alive)) if news && answers => {
                    self.hold_newcomer(now, peer, self.me);
                }
                (Status::Failed | Status::Left, Some(Status::Alive)) if news => self.broadcast(update),
                (Status::Alive | Status::Suspect, Some(Status::Alive)) if restarted => self.broadcast(update),
                // The peer does not know that it was removed.
                (_, Some(Status::Failed)) => self.remind_removed(now, peer),
                _ => {}
            }
            // The peer may have joined by itself, and then needs no welcome.
            if news && self.find(&peer).is_some_and(|member| member.extras.welcome) {
                self.probe(now, peer);
            }
        }
        if answers {
            self.count_answer(now, peer);
        }
    }

    /// Notes that a member has answered this node, so that it has a vote from now on.
    pub(super) fn count_answer(&mut self, now: Duration, peer: P) {
        let Ok(at) = self.position(&peer) else {
            return;
        };
        let member = &mut self.members[at];
        member.indirect = false;
        if member.status().is_known() && std::mem::replace(&mut member.contact, Contact::Answered) != Contact::Answered
        {
            self.vouching.reported -= 1;
            self.note_verified(now, peer);
            self.admit_votes(now, peer);
        }
    }

    /// Handles a sign of life of a passive peer. The peer cannot refute, so this node does that for it.
    fn speak_for(&mut self, now: Duration, peer: P) {
        let Some(member) = self.find(&peer) else {
            return;
        };
        let before = member.status();
        // An operator may have put a peer again that an operator had made leave.
        let contradict = matches!(before, Status::Suspect | Status::Failed) || member.claim == Claim::Left;
        let incarnation = if contradict { member.incarnation.next() } else { member.incarnation };
        let update = Update { peer, incarnation, claim: Claim::Alive, by: self.me };
        let first = matches!(before, Status::Pending | Status::Unreachable);
        let news = before != Status::Left && self.merge(now, update);
        if news && contradict {
            self.broadcast(update);
        } else if news && first {
            self.hold_newcomer(now, peer, self.me);
        }
    }

    /// Handles an answer without a statement.
    pub(super) fn answered(&mut self, now: Duration, peer: P, chance: &mut Chance) {
        self.set_past(&peer, PriorStanding::Member);
        match self.status(&peer) {
            // Calls on large groups travel down trees. If each relay introduced those that answer it, every member
            // would get hundreds of rumors.
            Some(Status::Pending) if self.asking.most > MOST_DIRECT => {}
            // A probe shows whether the peer is passive.
            Some(Status::Pending | Status::Unreachable) => self.ask_soon(now, peer, chance),
            Some(_) => {
                let is_direct = true;
                self.heard_without_statement(now, peer, is_direct);
            }
            None => {}
        }
    }
}
