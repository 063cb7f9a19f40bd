//! Asking an origin whether a rumor is its own.
//!
//! Any member can send a rumor with an id that its origin is about to use. A node that takes that id would ignore
//! the real rumor. It therefore pulls a rumor again, from the origin itself, if:
//!
//! - a push or a comparison shows that a peer holds another message under the same id;
//! - no comparison could show that, because the rumor is about to expire.
//!
//! Nobody else can answer a request to the origin's address, so the answer decides. If it has another message, the node
//! runs that one, too, and holds it instead. If the origin has not used the id yet, it opens a new stream.
//!
//! Running nothing twice has priority. A node therefore runs the origin's message only if it can tell that this differs from the
//! message that it has run under the same id. `SECURITY.md` lists the cases in which it cannot tell.

use super::{
    gossip::Gossip,
    invocation::Invocation,
    message::{Answer, Content, Id, Page, Rumor, stable_hash},
    push::traffic::RequestKind,
    store::{HeldRumor, RumorSource},
    streams::{Delivery, Verdict},
    verification_queue::PendingVerification,
};
use crate::{clock::HybridTime, peer_id::PeerId, time::micros};

impl<P: PeerId, M: Content> Gossip<P, M> {
    /// Notes that the origin has to be asked about an id, under which this node has `taken` a message with that digest.
    pub(super) fn verify_later(&mut self, invocation: &Invocation<'_, P, M>, id: &Id<P>, taken: Option<u64>) {
        if id.origin().is_some_and(|origin| origin != self.me && invocation.view.can_ask(origin)) {
            let until = micros(invocation.now) + micros(self.config.retained_age);
            let limit = self.config.wanted.max(1);
            self.traffic_mut().verification_queue.get_or_insert_default().add(
                id,
                PendingVerification { taken, until },
                limit,
            );
        }
    }

    /// Queues a held rumor for verification, unless its origin has been asked already.
    pub(super) fn verify_held_later(&mut self, invocation: &Invocation<'_, P, M>, id: &Id<P>) {
        let Some(held) = self.store.get(id) else { return };
        match held.source {
            RumorSource::Relay => self.verify_later(invocation, id, held.message.digest()),
            RumorSource::Regained => self.verify_later(invocation, id, None),
            RumorSource::Own | RumorSource::Verified => {}
        }
    }

    /// Queues the rumors in those parts of a peer's page for which this node holds the same ids and other messages.
    pub(super) fn compare_messages(&mut self, invocation: &Invocation<'_, P, M>, page: &Page<P>) {
        for id in self.store.differing(page) {
            self.verify_held_later(invocation, &id);
        }
    }

    /// Asks the next origin, if it is time for that. Returns whether it was.
    pub(super) fn ask_origin(&mut self, invocation: &mut Invocation<'_, P, M>) -> bool {
        let batch = self.config.batch;
        let Some((origin, ids)) = self.verification_queue().and_then(|queue| queue.begin_request(batch)) else {
            return false;
        };
        self.send(invocation, origin, RequestKind::Verify(ids));
        true
    }

    /// Handles the answer of an origin, or `None` if the request has failed.
    pub(super) fn origin_answered(
        &mut self,
        invocation: &mut Invocation<'_, P, M>,
        ids: &[Id<P>],
        answer: Option<Answer<P, M>>,
    ) {
        let mut has_verified = false;
        if let Some(Answer::Rumors { rumors, more, .. }) = answer {
            for id in ids {
                let supplied = rumors.iter().find(|rumor| rumor.id == *id);
                // an origin that was restarted holds only what relays have sent it
                let real = supplied.filter(|rumor| rumor.hop == 1);
                let can_verify = real.map_or(supplied.is_some() || !more, |real| {
                    self.has_room(real.size) && !self.is_over_share(invocation, id)
                });
                if can_verify && let Some(pending) = self.verification_queue().and_then(|queue| queue.remove(id)) {
                    has_verified = true;
                    if let Some(real) = real {
                        self.correct(invocation, real, pending);
                    }
                    if let Some(held) = self.store.get_mut(id) {
                        held.source = RumorSource::Verified;
                    }
                }
            }
        }
        if let Some(queue) = self.verification_queue() {
            queue.end_request(has_verified);
        }
    }

    /// Runs and holds the origin's own version of a rumor, if this node had another one.
    fn correct(&mut self, invocation: &mut Invocation<'_, P, M>, real: &Rumor<P, M>, pending: PendingVerification) {
        let id = &real.id;
        let held = self.store.get(id);
        // A message without a digest may have been changed by an honest relay, so it may have been run.
        let is_missed =
            matches!((pending.taken, real.message.digest()), (Some(taken), Some(digest)) if taken != digest);
        if !is_missed && held.is_none_or(|held| held.hash(id) == stable_hash(id, &real.message)) {
            return;
        }
        let waiting = held.is_some_and(|held| held.waiting);
        let verdict = self.claim().map(|claim| claim.on_rumor(real.stamp, real.replay, HybridTime::ZERO));
        if !self.order.replace(id, &real.message) && is_missed && verdict == Some(Verdict::Run) {
            self.order.push(Delivery::Run(id.clone(), real.message.clone()));
        }
        let started = micros(invocation.now) - micros(real.age);
        self.hold(id, HeldRumor { waiting, ..HeldRumor::new(real.clone(), started, RumorSource::Verified) });
        self.quicken_comparisons(invocation);
    }
}
