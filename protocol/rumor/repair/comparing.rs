//! Comparing with a random peer once per tick.

use std::ops::Range;
use std::time::Duration;

use rand::RngExt;

use super::{schedule::Occasion, wants::Discovery};
use crate::{
    peer_id::PeerId,
    rumor::{
        Output, Timer, Token,
        gossip::Gossip,
        invocation::Invocation,
        message::{Answer, Content, Id, Page, Request, Stretch},
        push::{
            choice::{choose, following},
            traffic::RequestKind,
        },
    },
    time::{Micros, micros},
};

/// The number of the youngest rumors that a reference node may be sent in a tick. It remembers its last ten ids. If
/// both nodes receive about the same rumors, it has not forgotten the last five of this node.
const REFERENCE_YOUNGEST: usize = 5;

/// The number of ticks after a rumor's start during which it is sent to reference nodes in this way. Some node draws
/// each of them about once per tick.
const REFERENCE_TICKS: u32 = 10;

/// The ticks between two comparisons while rumors are under way on arcs or in rounds. Nodes then differ without any loss. A guess.
const STREAM_TICKS: u32 = 8;

/// How many peers are drawn to find one that is no reference node.
const DRAWN_PEERS: usize = 4;

impl<P: PeerId, M: Content> Gossip<P, M> {
    pub(crate) fn tick(&mut self, invocation: &mut Invocation<'_, P, M>) {
        let members = invocation.view.len();
        self.note_timer(invocation.now, self.schedule.overdue(micros(invocation.now)));
        let stretch = self.schedule.stretch(members, &self.config);
        let ticks = self.schedule.ticks(members, &self.config).saturating_mul(stretch);
        let interval =
            (self.tick_length() * ticks).max(self.schedule.relief(micros(invocation.now), members, &self.config));
        let after = interval.mul_f64(invocation.chance.random_range(0.9..1.1));
        self.set_tick(invocation, after);
        self.expire(invocation.now);
        let retained = invocation.view.clock(invocation.now).saturating_sub(self.config.retained_age);
        self.ledger.drop_past(self.config.past_streams, retained);
        if let Some(queue) = self.verification_queue() {
            queue.tick(micros(invocation.now));
        }
        if !self.stay.may_fetch() && !self.hands_out_rumors() {
            return self.schedule.rest();
        }
        if stretch > 1 || self.would_only_find_traffic(invocation.now) {
            return;
        }
        // Usually one peer is drawn. A reference node cannot compare: it is sent what it may have missed, and another
        // peer is drawn.
        let mut missed = false;
        for peer in choose(invocation.view, self.me, DRAWN_PEERS, None, invocation.chance) {
            if invocation.view.is_reference(peer) {
                missed |= self.push_missed(invocation, peer);
            } else {
                let occasion = if self.stay.may_fetch() { Occasion::Routine } else { Occasion::HandingOut };
                return self.compare_with(invocation, peer, occasion);
            }
        }
        // there is no peer to compare with
        if missed {
            self.schedule.quicken();
        } else {
            self.schedule.same();
        }
    }

    /// Returns whether this node holds rumors of its own, which members may lack. Outside the group, it compares only for these.
    fn hands_out_rumors(&self) -> bool {
        self.store.own(self.me).next().is_some()
    }

    fn note_agreement(&mut self) {
        self.has_differed = false;
        self.compare_after = None;
        self.schedule.note_agreement();
    }

    /// Notes that a peer holds other rumors. That is no sign of loss outside the group, where a node holds only a few.
    fn note_difference(&mut self, invocation: &mut Invocation<'_, P, M>) {
        self.has_differed = true;
        if self.occasion == Occasion::Entry {
            self.quicken_comparisons(invocation);
        }
        self.schedule.note_difference();
        if self.is_in_group() && !self.schedule.is_fruitless() {
            self.tick_within(invocation, 0.9..1.0);
        } else {
            self.schedule.same();
        }
    }

    /// Returns whether rumors are under way, and the last comparison was recent.
    fn would_only_find_traffic(&self, now: Duration) -> bool {
        let pause = self.tick_length().max(self.lateness()) * STREAM_TICKS;
        micros(now).saturating_sub(self.schedule.compared) < micros(pause)
            && (self.has_arcs_under_way(now) || self.has_rounds())
    }

    pub(crate) fn compare_with(&mut self, invocation: &mut Invocation<'_, P, M>, peer: P, occasion: Occasion) {
        self.occasion = occasion;
        self.schedule.compared = micros(invocation.now);
        self.last_request += 1;
        self.comparison = self.last_request as u32;
        let after = self.compare_after.as_deref().cloned();
        self.request_page(peer, after, invocation.out);
    }

    /// Compares with a member at once, because this node has entered the group and may lack what it is owed. If the two agree, the group
    /// is new or has been quiet, and further comparisons are rare.
    pub(crate) fn enter(&mut self, invocation: &mut Invocation<'_, P, M>, through: Option<P>) {
        if !self.is_in_group() {
            return;
        }
        if self.store.len() > 0 || !self.ledger.is_empty() || self.config.replay {
            self.quicken_comparisons(invocation);
        } else {
            self.rest(invocation);
        }
        let mut peers = through.into_iter().chain(following(invocation.view, self.me, DRAWN_PEERS, None));
        if let Some(peer) = peers.find(|peer| *peer != self.me && !invocation.view.is_reference(*peer)) {
            self.compare_with(invocation, peer, Occasion::Entry);
        }
    }

    /// Handles the statement of a peer that it holds something else.
    pub(crate) fn differs(&mut self, invocation: &mut Invocation<'_, P, M>, peer: P) {
        let since = micros(invocation.now).saturating_sub(self.schedule.compared);
        let usable = peer != self.me
            && !invocation.view.is_reference(peer)
            && self.is_in_group()
            && !self.schedule.is_fruitless();
        if usable && since >= micros(self.tick_length()) && !self.would_only_find_traffic(invocation.now) {
            self.tick_within(invocation, 0.9..1.0);
            self.compare_with(invocation, peer, Occasion::Routine);
        }
    }

    /// Notes that something is new, so that the node compares once per tick again.
    pub(crate) fn quicken_comparisons(&mut self, invocation: &mut Invocation<'_, P, M>) {
        self.schedule.quicken();
        // any time within a tick, because all nodes that receive the same rumor are woken at about the same time
        self.tick_within(invocation, 0.0..1.0);
    }

    /// Notes that the group has had no rumor, so that there is nothing to compare.
    fn rest(&mut self, invocation: &mut Invocation<'_, P, M>) {
        self.schedule.rest();
        let longest = self.tick_length() * self.schedule.ticks(invocation.view.len(), &self.config);
        let after = longest.mul_f64(invocation.chance.random_range(0.5..1.0));
        self.set_tick(invocation, after);
    }

    pub(crate) fn set_tick(&mut self, invocation: &mut Invocation<'_, P, M>, after: Duration) {
        self.schedule.set(micros(invocation.now + after));
        invocation.out.push(Output::Timer { after, timer: Timer::Tick });
    }

    /// Makes the next comparison begin after a random part of a tick, unless it begins within a tick anyway.
    fn tick_within(&mut self, invocation: &mut Invocation<'_, P, M>, part: Range<f64>) {
        let now = micros(invocation.now);
        let tick = self.tick_length();
        if self.schedule.is_late(now + micros(tick.mul_f64(1.1))) {
            let after = tick.mul_f64(invocation.chance.random_range(part));
            self.set_tick(invocation, after);
        }
    }

    pub(crate) fn request_page(&self, to: P, after: Option<Id<P>>, out: &mut Vec<Output<P, M>>) {
        let token = Token { number: self.last_request };
        let hash = self.store.hash().wrapping_add(self.ledger.digest());
        out.push(Output::Send {
            token,
            to,
            request: Request::Compare { hash, after, buckets: self.ledger.buckets(self.has_differed) },
        });
    }

    pub(crate) fn compared(&mut self, invocation: &mut Invocation<'_, P, M>, from: P, answer: Answer<P, M>) {
        self.comparison = 0;
        match answer {
            Answer::Differs(page) => {
                self.note_difference(invocation);
                if let Some(next) = self.compare(invocation, from, page) {
                    self.last_request += 1;
                    self.comparison = self.last_request as u32;
                    self.request_page(from, Some(next), invocation.out);
                }
            }
            Answer::Same => {
                let sent = self.schedule.compared.to_duration();
                let paths = self.paths();
                // the peer was drawn from all, and may have had no link
                let has_links = invocation.has_links();
                paths.note_round_trip(
                    invocation.now,
                    from,
                    sent,
                    paths.patience(Some(from)).opening() * has_links.into(),
                );
                self.note_agreement();
            }
            _ => self.comparison_failed(invocation),
        }
    }

    /// Members do not tell a removed node what they hold, so it offers its youngest rumors unasked. Their receiver seeks the older ones.
    pub(crate) fn comparison_failed(&mut self, invocation: &mut Invocation<'_, P, M>) {
        self.comparison = 0;
        self.schedule.failed();
        if self.is_in_group() {
            return;
        }
        self.schedule.note_difference();
        if !self.schedule.is_worth_an_offer() {
            return;
        }
        let peers = choose(invocation.view, self.me, DRAWN_PEERS, None, invocation.chance);
        if let Some(peer) = peers.into_iter().find(|peer| !invocation.view.is_reference(*peer)) {
            self.offer_own(invocation, peer);
        }
    }

    /// A member does the same for a peer that takes it for removed, because that peer never compares with it.
    pub(crate) fn comparison_refused(&mut self, invocation: &mut Invocation<'_, P, M>, peer: P) {
        self.comparison_failed(invocation);
        if self.is_in_group() {
            self.offer_own(invocation, peer);
        }
    }

    fn offer_own(&mut self, invocation: &mut Invocation<'_, P, M>, peer: P) {
        let own = self.store.youngest().filter(|id| id.origin() == Some(self.me));
        let mut ids = Vec::from_iter(own.take(self.config.batch.max(1)).cloned());
        ids.sort();
        if !ids.is_empty() {
            self.send(invocation, peer, RequestKind::Offer { ids: ids.into(), replacements: 0 });
        }
    }

    /// Handles the answer to a comparison that a later one has replaced, as all are if a round trip takes longer than a tick. The next
    /// comparison goes on after its page.
    pub(crate) fn compared_late(&mut self, invocation: &mut Invocation<'_, P, M>, from: P, answer: Answer<P, M>) {
        match answer {
            Answer::Differs(page) => {
                self.note_difference(invocation);
                self.compare(invocation, from, page);
            }
            Answer::Same => {
                self.note_agreement();
            }
            _ => {}
        }
    }

    /// Handles a page of what a peer holds: pulls what this node lacks, and offers what the peer lacks. Returns where the next page begins.
    fn compare(&mut self, invocation: &mut Invocation<'_, P, M>, from: P, page: Page<P>) -> Option<Id<P>> {
        self.compare_messages(invocation, &page);
        let Page { after, held, next, heads, .. } = page;
        let may_fetch = self.occasion != Occasion::HandingOut;
        if may_fetch && self.take_heads(invocation.view, &heads) {
            self.quicken_comparisons(invocation);
        }
        let mut lacking = Vec::new();
        let since = self.arriving_since(invocation.now);
        let mut room = self.config.wanted;
        {
            let mut theirs = held.iter().peekable();
            for id in self.store.between(after.as_ref(), next.as_ref()) {
                while theirs.next_if(|stretch| is_below(stretch, id)).is_some() {}
                if !theirs.peek().is_some_and(|stretch| holds(stretch, id))
                    && !self.store.is_arriving(id, since)
                    && (self.is_in_group() || id.origin() == Some(self.me))
                {
                    lacking.push(id.clone());
                }
            }
        }
        // A calm rumor is worth one more comparison. One that this node lacks wakes it when it arrives, unless it is calm.
        if !self.schedule.is_fruitless()
            && lacking.iter().any(|id| self.store.get(id).is_some_and(|held| !held.urgency.is_calm()))
        {
            self.schedule.quicken();
        }
        let sources = self.sources(invocation, from);
        for stretch in held.into_iter().filter(|_| may_fetch) {
            match stretch {
                Stretch::Opaque(text) => {
                    self.note_holders(invocation, &Id::Opaque(text), &sources, Discovery::Compared)
                }
                Stretch::Numbered { origin, token, first, last } => {
                    for sequence in first..=last {
                        // A stretch of any length takes a few bytes, so handling it is bounded separately.
                        if room == 0 {
                            break;
                        }
                        room -= 1;
                        self.note_holders(
                            invocation,
                            &Id::Numbered { origin, token, sequence },
                            &sources,
                            Discovery::Compared,
                        );
                    }
                }
            }
        }
        // Offer one batch per page: the next tick finds the rest.
        lacking.truncate(self.config.batch.max(1));
        // An offer would begin the stay of a sender outside.
        let is_listed = || match invocation.view.ring() {
            Some(ring) => ring.members.contains(from),
            None => (0..invocation.view.len()).any(|place| invocation.view.peer(place) == from),
        };
        if !lacking.is_empty() && is_listed() && self.schedule.is_worth_an_offer() {
            self.send(invocation, from, RequestKind::Offer { ids: lacking.into(), replacements: 0 });
        }
        // A page that does not advance would make the comparison endless.
        let next = next.filter(|next| after.is_none_or(|after| *next > after));
        self.compare_after = next.clone().map(Box::new);
        next
    }

    /// Pushes the youngest rumors to a reference node, which ignores those that it remembers. Returns whether there are
    /// such young rumors.
    pub(crate) fn push_missed(&mut self, invocation: &mut Invocation<'_, P, M>, peer: P) -> bool {
        let oldest: Micros = micros(invocation.now) - micros(self.tick_length() * REFERENCE_TICKS);
        let ids: Vec<_> = self.store.youngest().take(REFERENCE_YOUNGEST).cloned().collect();
        let mut young = false;
        for id in ids {
            let Some(held) = self.store.get(&id).filter(|held| held.started >= oldest) else { continue };
            young = true;
            if !held.waiting {
                self.push(invocation, peer, &id);
            }
        }
        young
    }
}

/// Returns whether all ids of a stretch are less than an id.
fn is_below<P: Ord>(stretch: &Stretch<P>, id: &Id<P>) -> bool {
    match (stretch, id) {
        (Stretch::Numbered { origin, token, last, .. }, Id::Numbered { origin: of, token: other, sequence }) => {
            (origin, token, last) < (of, other, sequence)
        }
        (Stretch::Opaque(text), Id::Opaque(other)) => text < other,
        (Stretch::Numbered { .. }, Id::Opaque(_)) => true,
        (Stretch::Opaque(_), Id::Numbered { .. }) => false,
    }
}

/// Returns whether a stretch that is not below an id contains the id.
fn holds<P: Ord>(stretch: &Stretch<P>, id: &Id<P>) -> bool {
    match (stretch, id) {
        (Stretch::Numbered { origin, token, first, .. }, Id::Numbered { origin: of, token: other, sequence }) => {
            origin == of && token == other && first <= sequence
        }
        (Stretch::Opaque(text), Id::Opaque(other)) => text == other,
        _ => false,
    }
}
