//! The stages by which a node accepts a rumor, whether it was pushed or pulled.
//!
//! ```text
//! check_standing -> check_novelty -> check_room -> queue -> pass_on
//! in a stay?        is it new?       can it wait?  to run   hold, and spread
//! ```
//!
//! Each of the first three stages can end it with an answer.

use std::{
    ops::ControlFlow::{self, Break, Continue},
    time::Duration,
};

use super::{
    delivering::Receiver,
    gossip::Gossip,
    invocation::Invocation,
    message::{Answer, Content, Id, Rumor},
    push::{
        arcs::Handover,
        traffic::{QueueKind, QueuedRumor},
    },
    repair::{arriving::LONG_PUSH, wants::Expected},
    store::{HeldRumor, RumorSource},
    streams::{Delivery, Position, Verdict},
};
use crate::{clock::HybridTime, peer_id::PeerId, time::micros};

/// The length of the longest opaque id that is accepted, in bytes. Ids are kept for a long time, and real ones have 64
/// bytes.
pub const MAX_OPAQUE_ID: usize = 256;

/// A rumor that a comparison found is spread from here if it is younger than this many ticks. An older one has been
/// spread, and missed this node or could not reach it: comparison brings it to the few other such nodes without further
/// requests, and after a partition to many within a few ticks. Among other arcs, it may only be late.
const FRESH_TICKS: u32 = 5;

/// How a rumor has come.
struct Route<P> {
    from: Option<P>,
    /// Whether its arcs bring it to all members, so that it needs no epidemic.
    is_covered: bool,
    /// What the node knew of it before.
    expected: Expected,
}

impl<P: PeerId, M: Content> Gossip<P, M> {
    /// Takes a rumor. It `is_covered` if its arcs bring it to all members.
    pub(super) fn accept(
        &mut self,
        invocation: &mut Invocation<'_, P, M>,
        from: Option<P>,
        mut rumor: Rumor<P, M>,
        is_covered: bool,
    ) -> Answer<P, M> {
        if rumor.stamp == HybridTime::ZERO {
            // a reference node stamps nothing, so the first node that its rumor reaches does
            rumor.stamp = invocation.view.clock(invocation.now);
        }
        if let Break(answer) = self.admit(invocation, &rumor) {
            return answer;
        }
        let expected = self.arrived(&rumor.id, invocation.out);
        let is_covered = is_covered || expected.arcs.iter().any(|arc| self.covers(invocation, arc));
        self.queue(invocation, &rumor);
        self.pass_on(invocation, rumor, Route { from, is_covered, expected });
        Answer::Fresh
    }

    fn admit(&mut self, invocation: &mut Invocation<'_, P, M>, rumor: &Rumor<P, M>) -> ControlFlow<Answer<P, M>> {
        self.close_if_forged(&rumor.id);
        self.check_standing(invocation, rumor)?;
        self.check_novelty(invocation, rumor)?;
        self.check_room(invocation, rumor)
    }

    /// Refuses a rumor that this node has no stay for, or that no clock can have stamped.
    fn check_standing(
        &mut self,
        invocation: &mut Invocation<'_, P, M>,
        rumor: &Rumor<P, M>,
    ) -> ControlFlow<Answer<P, M>> {
        if !invocation.view.believes(rumor.stamp) {
            return Break(Answer::Disbelieved(rumor.stamp));
        }
        if self.stay.awaits_stamp() {
            // if this node is owed the rumor, a comparison brings it
            return if rumor.message.is_news() { Continue(()) } else { Break(Answer::Busy) };
        }
        if !self.is_in_group() {
            self.arrived(&rumor.id, invocation.out);
            return Break(Answer::Had);
        }
        Continue(())
    }

    /// Answers for a rumor that this node has had, or has no use for.
    fn check_novelty(
        &mut self,
        invocation: &mut Invocation<'_, P, M>,
        rumor: &Rumor<P, M>,
    ) -> ControlFlow<Answer<P, M>> {
        let id = &rumor.id;
        let has_expired = rumor.age > self.config.age_limit(rumor.urgency);
        // only a cursor remembers a rumor for longer than it is retained
        if self.is_new(id) && (rumor.previous.is_some() || !has_expired) {
            return Continue(());
        }
        self.arrived(id, invocation.out);
        if self.lacks(id) {
            if self.is_worth_holding(rumor) {
                let started = micros(invocation.now) - micros(rumor.age);
                self.hold(id, HeldRumor::new(rumor.clone(), started, RumorSource::Regained));
            } else {
                self.ledger.note_release(id);
            }
        } else if id.origin().is_some()
            && let Some(held) = self.store.get(id)
            && held.message.digest() != rumor.message.digest()
        {
            // One of the two messages is forged. An opaque id has no origin to ask, so its messages are not hashed.
            self.verify_held_later(invocation, id);
        }
        Break(Answer::Had)
    }

    fn is_worth_holding(&self, rumor: &Rumor<P, M>) -> bool {
        rumor.age <= self.config.age_limit(rumor.urgency) && self.config.hop_limit.is_none_or(|limit| rumor.hop < limit)
    }

    /// Refuses a rumor for now. A comparison brings it later.
    fn check_room(&mut self, invocation: &mut Invocation<'_, P, M>, rumor: &Rumor<P, M>) -> ControlFlow<Answer<P, M>> {
        let id = &rumor.id;
        let is_too_long = matches!(id, Id::Opaque(text) if text.len() > MAX_OPAQUE_ID);
        let can_wait = rumor.previous.is_some() && self.order.can_hold_back(&self.config);
        // a node that stops still runs the rumors that it has accepted, and so takes those that they wait for
        let is_too_late = invocation.view.is_stopping() && rumor.previous.is_some() && !self.order.is_awaited(id);
        if is_too_long || is_too_late || !self.has_room(rumor.size) || (!can_wait && self.is_over_share(invocation, id))
        {
            self.quicken_comparisons(invocation);
            return Break(Answer::Busy);
        }
        Continue(())
    }

    /// Returns whether the origin of a rumor has used up its share of the node. The node then neither accepts nor pulls the rumor.
    pub(super) fn is_over_share(&self, invocation: &Invocation<'_, P, M>, id: &Id<P>) -> bool {
        self.order.refuses(&self.ledger, id, &self.config) || !invocation.view.has_room_for(id.origin())
    }

    /// Gives a new rumor to its stream, or has it run at once if it has none.
    fn queue(&mut self, invocation: &Invocation<'_, P, M>, rumor: &Rumor<P, M>) {
        if let (Some((stream, sequence)), Some(previous), Some(claim)) =
            (rumor.id.place(), rumor.previous, self.claim())
        {
            let previous = Position { sequence: sequence.saturating_sub(1), ..previous };
            let node = Receiver { now: invocation.now, view: invocation.view, config: &self.config };
            self.order.add(&mut self.ledger, claim, &node, (stream, previous), rumor);
        } else {
            self.queue_streamless(invocation, rumor);
        }
        // Only the sender vouches for the age, and no comparison would show a forgery that is about to expire.
        if self.config.expires_soon(rumor.urgency, rumor.age) && self.is_from_stay(rumor) {
            self.verify_later(invocation, &rumor.id, rumor.message.digest());
        }
    }

    fn queue_streamless(&mut self, invocation: &Invocation<'_, P, M>, rumor: &Rumor<P, M>) {
        let verdict = match self.claim() {
            // membership tells old news from new by itself
            _ if rumor.message.is_news() => Verdict::Run,
            Some(claim) if rumor.id.origin() != Some(self.me) => {
                claim.on_rumor(rumor.stamp, rumor.replay, self.ledger.streamless.floor())
            }
            // a former process of this node has started the rumor, and has run it
            _ => Verdict::Skip,
        };
        self.cache_id(invocation.now, rumor);
        match verdict {
            Verdict::Run => self.order.push(Delivery::Run(rumor.id.clone(), rumor.message.clone())),
            Verdict::Overflow => self.order.note_overflow(),
            Verdict::Skip | Verdict::Gap => self.ledger.note_change_of_id(&rumor.id),
        }
    }

    /// Remembers a rumor without a stream for as long as a peer can send it.
    pub(super) fn cache_id(&mut self, now: Duration, rumor: &Rumor<P, M>) {
        let lasts = self.config.age_limit(rumor.urgency).saturating_sub(rumor.age) + 2 * self.config.transit;
        let stamp = if rumor.message.is_news() { None } else { Some(rumor.stamp) };
        self.ledger.note_stamp(stamp.unwrap_or_default());
        self.ledger.streamless.insert(rumor.id.clone(), stamp, micros(now + lasts));
        self.ledger.trim_streamless(micros(now), &self.config);
    }

    pub(super) fn is_from_stay(&self, rumor: &Rumor<P, M>) -> bool {
        self.stay.since().is_some_and(|since| rumor.stamp >= since)
    }

    /// Holds a rumor for others, also one from before the stay, and spreads it by its arcs or as an epidemic.
    fn pass_on(&mut self, invocation: &mut Invocation<'_, P, M>, rumor: Rumor<P, M>, route: Route<P>) {
        let Route { from, is_covered, expected } = route;
        let &Rumor { age, urgency, size, .. } = &rumor;
        if !urgency.is_calm() && !is_covered {
            self.quicken_comparisons(invocation);
        }
        if !self.is_worth_holding(&rumor) {
            return self.ledger.note_release(&rumor.id);
        }
        let is_young = age < self.fresh_age();
        let is_fresh = is_young && !self.has_arcs_under_way(invocation.now);
        // A rumor from before the stay has been spread, unless it has just started and its sender relies on this node. The nodes that have
        // entered with this one might take its push for the beginning of their stays.
        let is_spreading = self.is_from_stay(&rumor) || (is_young && !expected.compared);
        let spreads = is_spreading && !is_covered && (!expected.compared || is_fresh);
        let id = rumor.id.clone();
        // A reference node must not get the rumor back.
        let pushed_to = match from {
            Some(sender) if invocation.view.is_reference(sender) => vec![sender],
            _ => Vec::new(),
        };
        let started = micros(invocation.now) - micros(age);
        self.hold(&id, HeldRumor { waiting: spreads, pushed_to, ..HeldRumor::new(rumor, started, RumorSource::Relay) });
        if spreads {
            self.begin_epidemic(invocation, QueuedRumor { id: id.clone(), size, from, arc: None }, urgency.is_calm());
        }
        for arc in expected.arcs {
            self.serve_offered_arc(invocation, &id, size.wire, arc);
        }
    }

    /// Returns the age up to which a rumor is still being spread.
    fn fresh_age(&self) -> Duration {
        self.tick_length() * FRESH_TICKS
    }

    fn begin_epidemic(&mut self, invocation: &Invocation<'_, P, M>, queued: QueuedRumor<P>, is_calm: bool) {
        if is_calm && invocation.view.len() < 2 {
            // This node has nobody to pass it to, unless the rumor itself names members.
            self.calm_due = self.calm_due.max(micros(invocation.now) + micros(self.config.calm_interval));
        }
        self.enqueue(if is_calm { QueueKind::Calm } else { QueueKind::Main }, queued);
    }

    /// Serves an arc that came with the offer of a rumor of so many bytes.
    fn serve_offered_arc(
        &mut self,
        invocation: &mut Invocation<'_, P, M>,
        id: &Id<P>,
        bytes: usize,
        mut arc: Handover,
    ) {
        // The arc is handed over a second time, and this node lacked the rumor. Links lose nothing, so the first relay has probably
        // served nobody. The rumor is therefore pushed, because offers would cost a round trip on each level of the tree.
        if arc.repeats == 1 && bytes < LONG_PUSH && self.ring(invocation).is_some_and(|ring| ring.linked.is_some()) {
            arc.repeats = 0;
        }
        self.take_arc(invocation, id, arc);
    }
}
