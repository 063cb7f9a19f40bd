//! Answering offers and pulls, and handling the ends of requests.

use std::{sync::Arc, time::Duration};

use super::{
    Output, Token,
    gossip::Gossip,
    invocation::Invocation,
    message::{Answer, Content, Id, Size},
    push::{
        choice::choose,
        handing::NoReceipt,
        spreading::{REPLACEMENTS, outgoing_rumor},
        traffic::{QueueKind, QueuedRumor, RequestKind, SentRequest},
    },
    repair::wants::{Discovery, Expected, PullFailure},
    store::HeldRumor,
};
use crate::{peer_id::PeerId, time::micros};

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

    /// Notes that a peer holds a rumor, if this node is in the group and lacks it. Returns whether it does.
    pub(super) fn note_holder(
        &mut self,
        invocation: &Invocation<'_, P, M>,
        id: &Id<P>,
        from: P,
        discovery: Discovery,
    ) -> bool {
        self.close_if_forged(id);
        if !self.is_in_group() || self.stay.awaits_stamp() || from == self.me || !self.lacks(id) {
            return false;
        }
        self.schedule.note_progress();
        if !self.is_over_share(invocation, id) {
            let limit = self.config.wanted;
            self.traffic_mut().wants.note(id, from, discovery, limit);
        }
        true
    }

    /// Notes that `peers` hold a rumor, if this node lacks it. They are asked in this order.
    pub(super) fn note_holders(
        &mut self,
        invocation: &Invocation<'_, P, M>,
        id: &Id<P>,
        peers: &[P],
        discovery: Discovery,
    ) {
        for peer in peers {
            if !self.note_holder(invocation, id, *peer, discovery) {
                break;
            }
        }
    }

    pub(super) fn offered(&mut self, invocation: &Invocation<'_, P, M>, from: Option<P>, ids: &[Id<P>]) {
        let Some(from) = from else { return };
        let mut sources = None;
        for id in ids {
            // A rumor that the cursor has passed is pulled within this node's zone if possible. A new one may not be there yet.
            if self.is_far(invocation, from) && self.has_seen(id) && self.lacks(id) {
                let sources = sources.get_or_insert_with(|| self.sources(invocation, from));
                self.note_holders(invocation, id, sources, Discovery::Offered);
            } else {
                self.note_holder(invocation, id, from, Discovery::Offered);
            }
        }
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
        self.trim_store();
    }

    /// Drops the oldest rumors until count and bytes are within bounds, except those that still have to be spread and the last one.
    pub(super) fn trim_store(&mut self) {
        let count = 1..=self.config.retained_count;
        self.store.trim_to(count, self.config.retained_bytes, |id| self.ledger.note_release(id));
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

    pub(super) fn supply(&mut self, invocation: &Invocation<'_, P, M>, to: Option<P>, ids: &[Id<P>]) -> Answer<P, M> {
        for id in ids {
            self.close_if_forged(id);
        }
        let mut rumors = Vec::new();
        let mut total = 0usize;
        let mut more = false;
        for id in ids {
            let supplied = match self.store.get(id) {
                Some(held) if to.is_some_and(|to| self.is_on_its_way(invocation, id, held.size, to)) => {
                    more = true;
                    continue;
                }
                Some(held) => outgoing_rumor(id, held, micros(invocation.now)),
                None => continue,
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
        Answer::Rumors { rumors, more, interruption: to.and_then(|to| invocation.view.interruption(to)) }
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
        invocation: &mut Invocation<'_, P, M>,
        token: Token,
        sent: SentRequest<P>,
        answer: Answer<P, M>,
    ) {
        self.note_answer(invocation, &sent);
        let ids = match &sent.what {
            RequestKind::Pull(ids) => ids,
            RequestKind::Verify(ids) => return self.origin_answered(invocation, ids, Some(answer)),
            RequestKind::Push { .. } | RequestKind::Offer { .. } => {
                return self.push_answered(invocation, sent, &answer);
            }
        };
        let Answer::Rumors { rumors, more, interruption } = answer else {
            return self.failed(invocation, token, sent);
        };
        if let Some(interruption) = interruption
            && invocation.view.believes(interruption.returned.unwrap_or_default())
        {
            self.note_interruption(interruption);
        }
        let progress = !rumors.is_empty();
        if progress {
            self.traffic_mut().wants.note_answer(rumors.len(), more);
        }
        for rumor in rumors {
            // Accept only what was asked for, so that an answer cannot bypass a full queue.
            if ids.contains(&rumor.id) {
                let is_covered = false;
                self.accept(invocation, Some(sent.to), rumor, is_covered);
            }
        }
        let outcome = if more && progress { PullFailure::LeftOver } else { PullFailure::NotHeld };
        for id in ids.iter().rev() {
            self.traffic_mut().wants.unanswered(id, sent.to, token.number, outcome);
        }
    }

    /// Handles the answer to a push or an offer that is no receipt.
    fn push_answered(&mut self, invocation: &mut Invocation<'_, P, M>, sent: SentRequest<P>, answer: &Answer<P, M>) {
        // A first peer that has the rumor has its arc, too, or starts an epidemic. One without a link may be a reference node.
        let is_linked =
            self.ring(invocation).is_some_and(|ring| ring.linked.is_none_or(|linked| linked.contains(sent.to)));
        let is_served = !sent.awaits_receipt() && is_linked && matches!(answer, Answer::Fresh | Answer::Had);
        if sent.is_watched() && !is_served {
            self.follow_up(invocation, sent, NoReceipt::Declined);
        }
    }

    /// Notes that nothing listens at the address of a peer, so that it is not asked again for what it has offered.
    pub fn forget_offerer(&mut self, peer: P) {
        if let Some(traffic) = &mut self.traffic {
            traffic.wants.forget_offerer(peer);
        }
    }

    pub(super) fn failed(&mut self, invocation: &mut Invocation<'_, P, M>, token: Token, sent: SentRequest<P>) {
        if sent.is_watched() {
            let why = if invocation.view.is_silent(sent.to) { NoReceipt::Lost } else { NoReceipt::Failed };
            return self.follow_up(invocation, sent, why);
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
                self.quicken_comparisons(invocation);
            }
            RequestKind::Verify(ids) => self.origin_answered(invocation, &ids, None),
            // the next rounds draw other peers
            RequestKind::Push { .. } if sent.is_notice && self.has_rounds() => {}
            RequestKind::Push { id, .. } => self.replace_failed(invocation, sent.to, Arc::new([*id]), REPLACEMENTS),
            RequestKind::Offer { ids, replacements } => self.replace_failed(invocation, sent.to, ids, replacements),
        }
    }

    /// Replaces a push or an offer that failed by an offer to another peer, so that the loss of a request does not
    /// narrow the spreading. If the rumor goes to the whole group, the same peer gets the offer.
    pub(super) fn replace_failed(
        &mut self,
        invocation: &mut Invocation<'_, P, M>,
        failed: P,
        ids: Arc<[Id<P>]>,
        replacements: u8,
    ) {
        // nothing replaces a rumor that is no longer held, and comparison replaces calm rumors
        let calm = |id| self.store.get(id).is_none_or(|held| held.urgency.is_calm());
        if replacements == 0 || ids.iter().all(calm) {
            return;
        }
        let goes_to_all = invocation.view.len() <= invocation.fanout + 1;
        let peer = if goes_to_all && !invocation.view.is_reference(failed) {
            Some(failed)
        } else {
            choose(invocation.view, self.me, 1, Some(failed), invocation.chance).first().copied()
        };
        if let Some(peer) = peer {
            self.offer(invocation, peer, &ids, replacements - 1);
        }
    }
}
