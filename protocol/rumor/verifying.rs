//! Asking an origin whether a rumor is its own.
//!
//! Any member can send a rumor with an id that its origin is about to use. A node that marks that id as seen would ignore
//! the real rumor. It therefore pulls a rumor again, from the origin itself, if:
//!
//! - a push or a comparison shows that a peer holds another message under the same id;
//! - no comparison could show that, because the rumor is about to expire, or states a former id.
//!
//! Nobody else can answer a request to the origin's address, so the answer decides. If it has another message, the node
//! runs that one, too, and holds it instead. If the origin has not used the id yet, it skips the id.
//!
//! Running nothing twice has priority. A node therefore runs the origin's message only if it can tell that this differs from the
//! message that it has run under the same id. `SECURITY.md` lists the cases in which it cannot tell.

use super::{
    Output,
    doubts::{Doubt, MarkedFor},
    gossip::{Gossip, SEQUENCES_AHEAD},
    history::store::{HeldRumor, RumorSource},
    message::{Answer, Content, Id, Page, Rumor, Stretch, stable_hash},
    push::traffic::RequestKind,
    turn::Turn,
};
use crate::{peer_id::PeerId, time::micros};

impl<P: PeerId, M: Content> Gossip<P, M> {
    /// Notes that the origin has to be asked about an id.
    pub(super) fn doubt(&mut self, turn: &Turn<'_, P, M>, id: &Id<P>, marked_for: MarkedFor) {
        if id.origin().is_some_and(|origin| origin != self.me && turn.view.can_ask(origin)) {
            let until = micros(turn.now) + micros(self.config.retained_age);
            let limit = self.config.wanted.max(1);
            self.traffic_mut().doubts.get_or_insert_default().add(id, Doubt { marked_for, until }, limit);
        }
    }

    /// Doubts a rumor that is held, unless its origin has been asked already.
    pub(super) fn doubt_held(&mut self, turn: &Turn<'_, P, M>, id: &Id<P>) {
        let Some(held) = self.store.get(id) else { return };
        match held.source {
            RumorSource::Relay => self.doubt(turn, id, MarkedFor::Message(held.hash(id))),
            RumorSource::Regained => self.doubt(turn, id, MarkedFor::Unknown),
            RumorSource::Own | RumorSource::Verified => {}
        }
    }

    /// Doubts the rumors in those parts of a peer's page for which this node holds the same ids and other messages.
    pub(super) fn compare_messages(&mut self, turn: &Turn<'_, P, M>, page: &Page<P>) {
        for id in self.store.differing(page) {
            self.doubt_held(turn, &id);
        }
    }

    /// Tells an origin of a number that keeps this node from accepting its rumors, if a peer's page shows one.
    ///
    /// A node drops the oldest rumors first. If it has dropped a later one than the last that a peer holds,
    /// the later one may have been forged, and may have been dropped before the origin heard of it. A peer that has had a gap shows
    /// the same number in every comparison, so the origin is told only once.
    pub(super) fn report_used_number(&mut self, turn: &mut Turn<'_, P, M>, page: &Page<P>) {
        let doubts = self.traffic.as_deref().and_then(|traffic| traffic.doubts.as_deref());
        let used = page.held.iter().find_map(|stretch| {
            let Stretch::Numbered { origin, incarnation, last, .. } = *stretch else { return None };
            let id = |sequence| Id::Numbered { origin, incarnation, sequence };
            let is_dropped = |id| self.store.get(&id).is_none() && self.seen.is_marked(&id) && !self.lacks_again(&id);
            if origin == self.me || !is_dropped(id(last)) {
                return None;
            }
            let highest = self.seen.highest(origin, incarnation);
            let is_current = turn.view.life(origin).is_none_or(|life| life == incarnation);
            // the origin would not believe a number that is further ahead
            let reported = id(highest.min(last.saturating_add(SEQUENCES_AHEAD)));
            let is_news = doubts.is_none_or(|doubts| !doubts.has_reported(&reported));
            (is_current && is_news && highest > last && is_dropped(id(highest))).then_some(reported)
        });
        let Some(id) = used else { return };
        self.doubt(turn, &id, MarkedFor::Unknown);
        let limit = self.config.wanted;
        if let Some(doubts) = self.doubts() {
            doubts.note_report(&id, limit);
        }
    }

    /// Asks the next origin, if it is time for that. Returns whether it was.
    pub(super) fn ask_origin(&mut self, turn: &mut Turn<'_, P, M>) -> bool {
        let batch = self.config.batch;
        let Some((origin, ids)) = self.doubts().and_then(|doubts| doubts.begin_request(batch)) else { return false };
        self.send(turn, origin, RequestKind::Verify(ids));
        true
    }

    /// Handles the answer of an origin, or `None` if the request has failed.
    pub(super) fn origin_answered(&mut self, turn: &mut Turn<'_, P, M>, ids: &[Id<P>], answer: Option<Answer<P, M>>) {
        let mut has_settled = false;
        if let Some(Answer::Rumors { rumors, more }) = answer {
            for id in ids {
                let supplied = rumors.iter().find(|rumor| rumor.id == *id);
                // an origin that was restarted holds only what relays have sent it
                let real = supplied.filter(|rumor| rumor.hop == 1);
                let can_settle = real.map_or(supplied.is_some() || !more, |real| {
                    self.has_room(real.size) && !turn.view.is_over_share(id)
                });
                if can_settle && let Some(doubt) = self.doubts().and_then(|doubts| doubts.remove(id)) {
                    has_settled = true;
                    if let Some(real) = real {
                        self.correct(turn, real, doubt);
                    }
                    if let Some(held) = self.store.get_mut(id) {
                        held.source = RumorSource::Verified;
                    }
                }
            }
        }
        if let Some(doubts) = self.doubts() {
            doubts.end_request(has_settled);
        }
    }

    /// Runs and holds the origin's own version of a rumor, if this node had another one.
    fn correct(&mut self, turn: &mut Turn<'_, P, M>, real: &Rumor<P, M>, doubt: Doubt) {
        let id = &real.id;
        let born = micros(turn.now) - micros(real.age);
        let hash = stable_hash(id, &real.message);
        let held = self.store.get(id);
        let is_missed = match doubt.marked_for {
            // A message without a digest may have been changed by an honest relay, so it may have been run.
            MarkedFor::Message(had) => had != hash && real.message.digest().is_some(),
            MarkedFor::Former(stated) => real.former != Some(stated),
            MarkedFor::Unknown => false,
        };
        if !is_missed && held.is_none_or(|held| held.hash(id) == hash) {
            return;
        }
        let waiting = held.is_some_and(|held| held.waiting);
        // the forgery may have moved the cursor of its stream, so only the age counts
        let claim = self.stay.claim_by_age(born);
        if is_missed && !self.has_run_under_former_id(turn, real, born) && self.should_run(real, claim) {
            turn.out.push(Output::Perform { id: id.clone(), message: real.message.clone() });
        }
        self.hold(id, HeldRumor { waiting, ..HeldRumor::new(real.clone(), born, RumorSource::Verified) });
        self.quicken_comparisons(turn);
    }
}
