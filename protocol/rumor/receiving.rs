//! Answering offers and pulls, and handling the ends of requests.

use std::collections::BTreeMap;
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use super::{
    Output, Token,
    doubts::MarkedFor,
    gossip::Gossip,
    history::{
        seen::MarkOutcome,
        store::{HeldRumor, RumorSource},
    },
    message::{Answer, Content, Id, Rumor, Size, stable_hash},
    push::{
        choice::choose,
        handing::NoReceipt,
        spreading::{REPLACEMENTS, outgoing_rumor},
        traffic::{QueueKind, QueuedRumor, RequestKind, SentRequest},
    },
    repair::wants::{Discovery, Expected, PullFailure},
    turn::Turn,
};
use crate::{
    peer_id::PeerId,
    time::{Micros, micros},
};

impl<P: PeerId, M: Content> Gossip<P, M> {
    /// Ends the pull for a rumor that has arrived.
    pub(super) fn arrived(&mut self, id: &Id<P>, out: &mut Vec<Output<P, M>>) -> Expected {
        let Some(traffic) = self.traffic.as_deref_mut() else {
            return Expected::default();
        };
        let expected = traffic.wants.arrived(id);
        if let Some(number) = expected.pull
            && let Some(at) = traffic.sent.iter().position(|(sent, _)| *sent == number)
            && let RequestKind::Pull(ids) = &traffic.sent[at].1.what
            && !ids.iter().any(|id| traffic.wants.awaits(id, number))
        {
            traffic.sent.swap_remove(at);
            out.push(Output::Cancel { token: Token { number } });
        }
        expected
    }

    /// Notes that a peer holds a rumor, if this node lacks it. Returns whether it does. A node that has not entered
    /// wants only what is pushed: comparison brings the rest later.
    pub(super) fn note_holder(&mut self, turn: &Turn<'_, P, M>, id: &Id<P>, from: P, discovery: Discovery) -> bool {
        self.note_if_own(turn, id);
        if !self.has_entered() || from == self.me {
            return false;
        }
        let is_lacking = !self.has_seen(id) || (self.lacks_again(id) && self.superseding(id).is_none());
        if !is_lacking || self.disbelieves(turn.view, id).is_some() {
            return false;
        }
        self.schedule.note_progress();
        if !turn.view.is_over_share(id) {
            let limit = self.config.wanted;
            self.traffic_mut().wants.note(id, from, discovery, limit);
        }
        true
    }

    /// Notes that `peers` hold a rumor, if this node lacks it. They are asked in this order.
    pub(super) fn note_holders(&mut self, turn: &Turn<'_, P, M>, id: &Id<P>, peers: &[P], discovery: Discovery) {
        for peer in peers {
            if !self.note_holder(turn, id, *peer, discovery) {
                break;
            }
        }
    }

    /// Handles an id that a peer knows, if this node is its origin. See [`note_own`](Self::note_own).
    fn note_if_own(&mut self, turn: &Turn<'_, P, M>, id: &Id<P>) {
        if let Id::Numbered { origin, incarnation, sequence } = *id
            && origin == self.me
        {
            self.note_own(turn, incarnation, sequence);
        }
    }

    pub(super) fn offered(&mut self, turn: &Turn<'_, P, M>, from: Option<P>, ids: &[Id<P>]) -> Answer<P, M> {
        let Some(from) = from else { return Answer::Noted };
        let mut stale = None;
        let mut sources = None;
        for id in ids {
            // A rumor that is older than this process is pulled within this node's zone if possible. A new one may not be there yet.
            if self.is_far(turn, from) && (self.lacks_again(id) || self.stay.has_skipped(id)) {
                let sources = sources.get_or_insert_with(|| self.sources(turn, from));
                self.note_holders(turn, id, sources, Discovery::Offered);
            } else {
                self.note_holder(turn, id, from, Discovery::Offered);
            }
            if id.origin() == Some(from) {
                stale = stale.max(self.superseding(id));
            }
        }
        match stale {
            Some(incarnation) => Answer::Stale { incarnation },
            None => Answer::Noted,
        }
    }

    /// Returns the latest known life of the id's origin, if the id is rejected because it belongs to an earlier one.
    pub(crate) fn superseding(&self, id: &Id<P>) -> Option<u64> {
        if self.is_own(id) || self.started_formerly(id) { None } else { self.seen.superseding(id, &self.config) }
    }

    /// Returns whether a rumor that its origin started again was run here under its former id. From now on the
    /// former id is not run either.
    pub(super) fn has_run_under_former_id(&mut self, turn: &Turn<'_, P, M>, rumor: &Rumor<P, M>, born: Micros) -> bool {
        let Some(former) = rumor.id.formerly(rumor.former) else { return false };
        let known = former != rumor.id
            && (self.is_own(&former) || self.started_formerly(&former) || self.seen.is_marked(&former));
        let hash = stable_hash(&former, &rumor.message);
        // All nodes receive the new id instead, so that no comparison would show a forgery under the former one.
        self.doubt_held(turn, &former);
        if let Some(held) = self.store.get(&former)
            && !held.waiting
            && held.source != RumorSource::Own
            && held.hash(&former) == hash
        {
            self.store.remove(&former);
        }
        if !known && self.seen.mark(&former, born, micros(turn.now), &self.config) == MarkOutcome::New {
            self.doubt(turn, &former, MarkedFor::Message(hash));
        }
        known
    }

    /// Sends an own rumor again in a later life, because a peer rejected it and knows the life `known` of this node.
    pub(super) fn refused_as_stale(&mut self, turn: &mut Turn<'_, P, M>, id: &Id<P>, known: u64) {
        let Id::Numbered { incarnation: life, .. } = *id else { return };
        if self.started_formerly(id) {
            // Peers have replaced their record of its life by those of later lives, so they would run it again under a new id. It is
            // not sent again: it has had the time of all those lives to spread.
            if let Some(held) = self.store.get_mut(id) {
                held.source = RumorSource::Regained;
            }
            return;
        }
        // The rumor may have been sent again already.
        let Some(held) = self.store.get(id) else { return };
        if held.source != RumorSource::Own || held.waiting {
            return;
        }
        // Without room, the rumor waits until it is next offered.
        if known < life || !self.has_room(held.size) {
            return;
        }
        let includes_present = true;
        self.make_room_above(turn, known, includes_present);
        // there may be no later life
        if self.incarnation > known {
            self.reissue_earlier(turn);
            self.reissue(turn, id);
        }
    }

    /// Starts the rumors of this process's earlier lives again, before the first one of its present life. Members keep the order of each
    /// life alone, so these would otherwise be overtaken.
    pub(super) fn reissue_earlier(&mut self, turn: &mut Turn<'_, P, M>) {
        if self.sequence > 0 {
            return;
        }
        let own =
            self.store.between(None, None).filter(|id| id.origin() == Some(self.me) && !self.started_formerly(id));
        for id in Vec::from_iter(own.cloned()) {
            let is_ordered =
                |held: &HeldRumor<P, M>| held.source == RumorSource::Own && !held.waiting && !held.urgency.is_calm();
            if self.store.get(&id).is_some_and(|held| is_ordered(held) && self.has_room(held.size)) {
                self.reissue(turn, &id);
            }
        }
    }

    fn reissue(&mut self, turn: &mut Turn<'_, P, M>, id: &Id<P>) {
        let Id::Numbered { incarnation: life, sequence, .. } = *id else { return };
        let Some(held) = self.store.remove(id) else { return };
        let size = held.size;
        self.sequence += 1;
        let origin = self.me;
        let incarnation = self.incarnation;
        let sequence_now = self.sequence;
        let to = Id::Numbered { origin, incarnation, sequence: sequence_now };
        self.traffic_mut().own.insert((incarnation, sequence_now), 0);
        let former = held.former.or(Some((life, sequence)));
        self.hold(&to, HeldRumor { former, hash: OnceLock::new(), waiting: true, served: None, ..held });
        self.enqueue(QueueKind::Main, QueuedRumor { id: to.clone(), size, from: None, arc: None });
        turn.out.push(Output::Reissued { from: id.clone(), to });
        self.quicken_comparisons(turn);
    }

    pub(super) fn has_room(&self, size: Size) -> bool {
        if self.is_full {
            return false;
        }
        let Some(traffic) = self.traffic.as_deref() else { return true };
        // An empty queue takes a rumor of any size.
        if traffic.queued() == 0 {
            return true;
        }
        traffic.queued() < self.config.queue_count
            && traffic.queue_bytes.saturating_add(size.memory) <= self.config.queue_bytes
    }

    pub(super) fn hold(&mut self, id: &Id<P>, held: HeldRumor<P, M>) {
        self.schedule.note_progress();
        self.store.insert(id.clone(), held);
        self.store.trim(&self.config);
    }

    /// Adds a rumor to a queue.
    pub(super) fn enqueue(&mut self, queue: QueueKind, waiting: QueuedRumor<P>) {
        let traffic = self.traffic_mut();
        traffic.queue_bytes += waiting.size.memory;
        match queue {
            QueueKind::Main => traffic.queue.push_back(waiting),
            QueueKind::Calm => traffic.calm.push_back(waiting),
        }
    }

    pub(super) fn supply(&mut self, turn: &Turn<'_, P, M>, to: Option<P>, ids: &[Id<P>]) -> Answer<P, M> {
        for id in ids {
            self.note_if_own(turn, id);
        }
        let mut reissued = None;
        let mut rumors = Vec::new();
        let mut total = 0usize;
        let mut more = false;
        for id in ids {
            let supplied = match self.store.get(id) {
                Some(held) if to.is_some_and(|to| self.is_on_its_way(turn, id, held.size, to)) => {
                    more = true;
                    continue;
                }
                Some(held) => outgoing_rumor(id, held, micros(turn.now)),
                None if id.origin() != Some(self.me) => continue,
                // a node that doubts the former id of a rumor has to learn its message
                None => match reissued.get_or_insert_with(|| self.reissued()).get(id) {
                    Some(held) => Rumor { former: None, ..outgoing_rumor(id, held, micros(turn.now)) },
                    None => continue,
                },
            };
            if !rumors.is_empty() && total.saturating_add(supplied.size.wire) > self.config.transfer_bytes {
                more = true;
                break;
            }
            total = total.saturating_add(supplied.size.wire);
            rumors.push(supplied);
        }
        if !rumors.is_empty() {
            self.schedule.note_progress();
        }
        Answer::Rumors { rumors, more }
    }

    /// Returns the own rumors that were sent again, by their former ids.
    fn reissued(&self) -> BTreeMap<Id<P>, &HeldRumor<P, M>> {
        let id = |(incarnation, sequence)| Id::Numbered { origin: self.me, incarnation, sequence };
        self.store.own().filter_map(|held| Some((id(held.former?), held))).collect()
    }

    pub(super) fn finish_request(
        &mut self,
        token: Token,
        now: Duration,
        out: &mut Vec<Output<P, M>>,
    ) -> Option<SentRequest<P>> {
        self.calm_answered(now, token.number);
        let traffic = self.traffic.as_deref_mut()?;
        let at = traffic.sent.iter().position(|(number, _)| *number == token.number)?;
        let (_, sent) = traffic.sent.swap_remove(at);
        if let RequestKind::Push { id, first: true } = &sent.what {
            traffic.settle(id, out);
        }
        Some(sent)
    }

    pub(super) fn answered(
        &mut self,
        turn: &mut Turn<'_, P, M>,
        token: Token,
        sent: SentRequest<P>,
        answer: Answer<P, M>,
    ) {
        self.note_answer(turn, &sent);
        let ids = match &sent.what {
            RequestKind::Pull(ids) => ids,
            RequestKind::Verify(ids) => return self.origin_answered(turn, ids, Some(answer)),
            RequestKind::Push { id, .. } => return self.push_answered(turn, &[(**id).clone()], sent, &answer),
            RequestKind::Offer { ids, .. } => return self.push_answered(turn, &ids.clone(), sent, &answer),
        };
        let Answer::Rumors { rumors, more } = answer else {
            return self.failed(turn, token, sent);
        };
        let progress = !rumors.is_empty();
        if progress {
            self.traffic_mut().wants.note_answer(rumors.len(), more);
        }
        for rumor in rumors {
            // Accept only what was asked for, so that an answer cannot bypass a full queue.
            if ids.contains(&rumor.id) {
                let is_covered = false;
                self.accept(turn, Some(sent.to), rumor, is_covered);
            }
        }
        let outcome = if more && progress { PullFailure::LeftOver } else { PullFailure::NotHeld };
        for id in ids.iter().rev() {
            self.traffic_mut().wants.unanswered(id, sent.to, token.number, outcome);
        }
    }

    /// Handles the answer to a push or an offer that is no receipt.
    fn push_answered(&mut self, turn: &mut Turn<'_, P, M>, ids: &[Id<P>], sent: SentRequest<P>, answer: &Answer<P, M>) {
        if let Answer::Stale { incarnation } = *answer {
            // an offer is rejected as a whole, although only its rumors of earlier lives are stale
            for id in ids {
                let is_of_known_life = matches!(*id, Id::Numbered { incarnation: life, .. } if life == incarnation);
                if ids.len() == 1 || !is_of_known_life {
                    self.refused_as_stale(turn, id, incarnation);
                }
            }
        }
        // A first peer that has the rumor has its arc, too, or starts an epidemic. One without a link may be a reference node.
        let is_linked = self.ring(turn).is_some_and(|ring| ring.linked.is_none_or(|linked| linked.contains(sent.to)));
        let is_served = !sent.awaits_receipt() && is_linked && matches!(answer, Answer::Fresh | Answer::Had);
        if sent.is_watched() && !is_served {
            self.follow_up(turn, sent, NoReceipt::Declined);
        }
    }

    /// Notes that nothing listens at the address of a peer, so that it is not asked again for what it has offered.
    pub fn forget_offerer(&mut self, peer: P) {
        if let Some(traffic) = &mut self.traffic {
            traffic.wants.forget_offerer(peer);
        }
    }

    pub(super) fn failed(&mut self, turn: &mut Turn<'_, P, M>, token: Token, sent: SentRequest<P>) {
        if sent.is_watched() {
            let why = if turn.view.is_silent(sent.to) { NoReceipt::Lost } else { NoReceipt::Failed };
            return self.follow_up(turn, sent, why);
        }
        // The request was late, so another one serves its arc already.
        if sent.arc.is_some() {
            return;
        }
        match sent.what {
            RequestKind::Pull(ids) => {
                for id in ids.iter() {
                    self.traffic_mut().wants.unanswered(id, sent.to, token.number, PullFailure::Failed);
                }
                // there may be no other peer to ask
                self.quicken_comparisons(turn);
            }
            RequestKind::Verify(ids) => self.origin_answered(turn, &ids, None),
            // the next rounds draw other peers
            RequestKind::Push { .. } if sent.is_notice && self.has_rounds() => {}
            RequestKind::Push { id, .. } => self.replace_failed(turn, sent.to, Arc::new([*id]), REPLACEMENTS),
            RequestKind::Offer { ids, replacements } => self.replace_failed(turn, sent.to, ids, replacements),
        }
    }

    /// Replaces a push or an offer that failed by an offer to another peer, so that the loss of a request does not
    /// narrow the spreading. If the rumor goes to the whole group, the same peer gets the offer.
    pub(super) fn replace_failed(&mut self, turn: &mut Turn<'_, P, M>, failed: P, ids: Arc<[Id<P>]>, replacements: u8) {
        // nothing replaces a rumor that is no longer held, and comparison replaces calm rumors
        let calm = |id| self.store.get(id).is_none_or(|held| held.urgency.is_calm());
        if replacements == 0 || ids.iter().all(calm) {
            return;
        }
        let goes_to_all = turn.view.len() <= turn.fanout + 1;
        let peer = if goes_to_all && !turn.view.is_reference(failed) {
            Some(failed)
        } else {
            choose(turn.view, self.me, 1, Some(failed), turn.chance).first().copied()
        };
        if let Some(peer) = peer {
            self.offer(turn, peer, &ids, replacements - 1);
        }
    }
}
