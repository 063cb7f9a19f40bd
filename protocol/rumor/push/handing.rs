//! Handing [arcs](super::arcs) over, and taking them.
//!
//! ```text
//! A ── Push(rumor) + arc ──▶ B    A ◀── receipt ── B     B has the rumor, and brings it to the members in the arc
//!                                 any other answer       B is full or knows no arcs: A serves the arc without B
//!                                 none in time           A serves the arc again, and B is no relay in it
//! ```
//!
//! A sender stops waiting when the link to its peer has made no progress for the time that the [path](crate::path) gives. That is the
//! round trip and 20 ms if members depend on the peer, other peers answer, and the node has a hedge left. Otherwise it is 200 ms.
//! `receipts.rs` keeps that time. The sender then splits the part itself, so each silent relay costs one wait, and brings the rumor one
//! level down.
//!
//! A peer is *late* while it owes a late receipt, and *silent* while its path has stalled. Both are *unfit* as relays: they get rumors,
//! and relay none. If only unfit members are left, a third member tries to reach them, because the link may be cut.
//! It also gets the whole part of a zone that is cut off.

use super::{
    arcs::{ArcPart, Handover, RingView, UnlinkedParts},
    choice::choose,
    traffic::{LATE_SHARE, QueueKind, QueuedRumor, RequestKind, SentRequest, Traffic},
};
use crate::{
    peer_id::PeerId,
    ring::Ring,
    rumor::{
        Context, Output, Token, View,
        gossip::Gossip,
        invocation::Invocation,
        message::{Answer, Content, Id, Request, Size},
        repair::arriving::LONG_PUSH,
        store::HeldRumor,
    },
};

/// How often a member is tried on a network that loses requests. At 30% loss, one in 200 million misses that many.
pub(crate) const TRIES: u8 = 16;

/// The repeats of an arc that a third member is asked to serve. It passes the arc to no further one, and has half of the tries.
const DETOUR_REPEATS: u8 = TRIES / 2;

/// The most requests under way to a silent member. A guess: enough for the retries of a rumor, and few of a stream.
const MAX_TO_SILENT: usize = 8;

/// Whether the member that is handed a part has the rumor already.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Possession {
    /// The member may have the rumor, so a large one is only offered.
    Possible,
    /// The rumor is pushed at any size.
    Unlikely,
}

impl<P: PeerId, M: Content> Gossip<P, M> {
    /// Returns the arc that goes with a request under way. Pass it to the peer's [`take_over`](Self::take_over).
    pub fn handover(&self, token: Token) -> Option<&Handover> {
        self.traffic.as_deref()?.find(token)?.arc.as_ref()
    }

    /// Answers a request that has come with an arc. Also returns whether this node has taken the arc.
    /// The sender then needs a [receipt](Self::receipt) in place of the answer, unless it waits for the result of its own rumor.
    pub fn take_over<V: View<P> + ?Sized>(
        &mut self,
        context: &mut Context<'_, V>,
        from: Option<P>,
        (request, arc): (Request<P, M>, Handover),
        out: &mut Vec<Output<P, M>>,
    ) -> (Answer<P, M>, bool) {
        self.answer(&mut context.invocation(out), from, request, Some(arc))
    }

    /// Returns what arcs need, if the group uses them. `hopLimit` and `round` describe an epidemic, and a fan-out of 1 would make a chain.
    pub(crate) fn ring<'a>(&self, invocation: &Invocation<'a, P, M>) -> Option<RingView<'a, P>> {
        let is_suited = self.config.hop_limit.is_none() && self.config.round.is_none() && invocation.fanout > 1;
        is_suited.then(|| invocation.view.ring()).flatten().filter(|ring| !ring.members.is_empty())
    }

    /// Returns the ring in the order that `arc` has, if the group uses arcs. A sender that knows no zones has the order of the ids.
    pub(crate) fn ring_of<'a>(&self, invocation: &Invocation<'a, P, M>, arc: &Handover) -> Option<RingView<'a, P>> {
        let ring = self.ring(invocation)?;
        let plain = ring.members.plain();
        Some(if plain.digest() == arc.view { RingView { members: plain, ..ring } } else { ring })
    }

    /// Returns whether the sender of an arc has the view of this node, so that the arcs of its rumor leave out no member.
    pub(crate) fn covers(&self, invocation: &Invocation<'_, P, M>, arc: &Handover) -> bool {
        self.ring_of(invocation, arc).is_some_and(|ring| ring.members.digest() == arc.view)
    }

    /// Sends an own rumor to its first peers, and returns their number. The answer to such a push is the result of the rumor's call, which
    /// can take any time. If it is not there soon, an offer of the same arc [asks for a receipt](Self::follow_up).
    pub(crate) fn start_arcs(
        &mut self,
        invocation: &mut Invocation<'_, P, M>,
        ring: &RingView<'_, P>,
        id: &Id<P>,
    ) -> usize {
        let mut whole = Handover::whole(ring.members, self.me, invocation.chance);
        whole.skip(ring.members.position_of(self.me));
        let is_first = true;
        self.note_served(invocation, id, Some(&whole), is_first);
        // a node outside the group keeps no links to it, and would always draw those of its first rumor
        let linked = if ring.linked.is_some() && ring.members.contains(self.me) { ring.linked } else { None };
        let drawn_from = RingView { linked, ..*ring };
        let mut parts = self.split(invocation, &drawn_from, id, &whole, &self.unfit(ring), UnlinkedParts::Separate);
        if parts.is_empty() {
            parts =
                whole.split(&drawn_from, self.me, invocation.fanout, UnlinkedParts::Separate, &[], invocation.chance);
        }
        let count = parts.len();
        for (peer, part) in parts {
            if let Some(sent) = self.push_first(invocation, peer, id) {
                sent.arc = Some(part.clone());
            }
            self.watch_last(invocation, ring);
        }
        count
    }

    /// Takes an arc for a rumor that is held or has been requested. Returns whether it has.
    pub(crate) fn take_arc(&mut self, invocation: &Invocation<'_, P, M>, id: &Id<P>, mut arc: Handover) -> bool {
        let Some(ring) = self.ring_of(invocation, &arc) else { return false };
        let Some(&HeldRumor { size, served, .. }) = self.store.get(id) else {
            return self.traffic.as_deref_mut().is_some_and(|traffic| traffic.wants.add_arc(id, arc));
        };
        if arc.view != ring.members.digest() {
            // The epidemic brings the rumor to these members, too. Two views can each see the other's node in the arc, so it has to end.
            arc.view = ring.members.digest();
            arc.repeats = arc.repeats.saturating_add(1);
            if arc.repeats >= TRIES {
                return true;
            }
        }
        let position = ring.members.position_of(self.me);
        let is_own = arc.contains(position);
        let is_first = arc.repeats == 0;
        // A first arc has come here through the relay whose receipt is missing. That relay therefore has the rumor, and serves the others.
        if is_own
            && served
                .is_some_and(|served| arc.is_within(served.arc_start, served.arc_end) || served.is_first && !is_first)
        {
            return true;
        }
        arc.skip(position);
        let is_leaf = arc.members(ring.members).next().is_none();
        if !is_leaf && !self.has_room(size) {
            return false;
        }
        self.note_served(invocation, id, is_own.then_some(&arc), is_first);
        if !is_leaf {
            self.enqueue_arc(id, size, arc, None);
        }
        true
    }

    fn enqueue_arc(&mut self, id: &Id<P>, size: Size, arc: Handover, failed: Option<P>) {
        if let Some(held) = self.store.get_mut(id) {
            held.waiting = true;
        }
        self.enqueue(QueueKind::Main, QueuedRumor { id: id.clone(), size, from: failed, arc: Some(arc) });
    }

    /// Brings a rumor to the members in an arc. The request to `failed` has just ended in a way that another one would, too.
    pub(crate) fn serve(
        &mut self,
        invocation: &mut Invocation<'_, P, M>,
        id: &Id<P>,
        arc: Handover,
        failed: Option<P>,
    ) {
        let Some(ring) = self.ring_of(invocation, &arc) else { return };
        let mut unfit = self.unfit(&ring);
        unfit.extend(failed);
        let parts = self.split(invocation, &ring, id, &arc, &unfit, UnlinkedParts::Joined);
        if parts.is_empty() {
            return self.serve_unfit(invocation, &ring, id, arc, &unfit, failed);
        }
        // After two relays without a receipt, the members probably lack the rumor, and an offer would cost another round trip.
        let is_short = self.store.get(id).is_some_and(|held| held.size.wire < LONG_PUSH);
        let is_overdue = arc.repeats == 2 && failed.is_some() && is_short && ring.linked.is_some();
        for (peer, part) in parts {
            // this node is then the first one to try the zone
            let is_detour = arc.repeats == DETOUR_REPEATS && ring.members.separates(self.me, peer);
            let may_have = arc.repeats > 0 && !is_detour && !is_overdue;
            let possession = if may_have { Possession::Possible } else { Possession::Unlikely };
            self.give(invocation, &ring, id, (peer, part), possession);
        }
    }

    /// Returns the members that must not be relays: the late and the silent ones.
    fn unfit(&self, ring: &RingView<'_, P>) -> Vec<P> {
        let mut unfit = self.traffic.as_deref().map(Traffic::late_peers).unwrap_or_default();
        unfit.extend(ring.silent);
        unfit
    }

    /// Divides an arc among fit members. The part of a zone that is cut off goes to a third zone at once, and is not returned.
    fn split(
        &mut self,
        invocation: &mut Invocation<'_, P, M>,
        ring: &RingView<'_, P>,
        id: &Id<P>,
        arc: &Handover,
        unfit: &[P],
        unlinked: UnlinkedParts,
    ) -> Vec<ArcPart<P>> {
        let may_detour = arc.repeats < DETOUR_REPEATS && ring.members.has_three_zones();
        let is_cut_off = |gossip: &Self, peer| {
            may_detour && ring.members.separates(gossip.me, peer) && gossip.paths().is_zone_cut_off(peer)
        };
        let passed_over = Vec::from_iter(unfit.iter().copied().filter(|peer| !is_cut_off(self, *peer)));
        let mut parts = arc.split(ring, self.me, invocation.fanout, unlinked, &passed_over, invocation.chance);
        if arc.repeats == 0 && !parts.is_empty() {
            self.probe_silent(invocation, ring, id, arc);
        }
        parts.retain(|(peer, part)| {
            let helper = is_cut_off(self, *peer).then(|| self.helper(invocation, ring, *peer, unfit)).flatten();
            if let Some(helper) = helper {
                self.give(
                    invocation,
                    ring,
                    id,
                    (helper, Handover { repeats: DETOUR_REPEATS, ..part.clone() }),
                    Possession::Unlikely,
                );
                self.probe(invocation, *peer);
            }
            helper.is_none()
        });
        parts
    }

    /// Serves an arc in which no member is fit: through a third member, and each of them directly.
    fn serve_unfit(
        &mut self,
        invocation: &mut Invocation<'_, P, M>,
        ring: &RingView<'_, P>,
        id: &Id<P>,
        mut arc: Handover,
        unfit: &[P],
        failed: Option<P>,
    ) {
        let members = Vec::from_iter(arc.members(ring.members));
        let Some(&first) = members.first() else { return };
        let has_helper_failed = failed.is_some_and(|peer| !arc.contains(ring.members.position_of(peer)));
        let needs_helper = arc.repeats < DETOUR_REPEATS || has_helper_failed;
        if needs_helper
            && !members.iter().all(|member| self.is_slow(invocation, *member))
            && let Some(helper) = self.helper(invocation, ring, first, unfit)
        {
            arc.repeats = arc.repeats.max(DETOUR_REPEATS);
            self.give(invocation, ring, id, (helper, arc.clone()), Possession::Possible);
        }
        arc.repeats = arc.repeats.max(1);
        for member in members.into_iter().filter(|member| Some(*member) != failed) {
            if self.may_try(ring, id, member) {
                let position = ring.members.position_of(member);
                let sent =
                    self.give(invocation, ring, id, (member, arc.part(position, position)), Possession::Possible);
                if let Some(sent) = sent {
                    sent.excused = None;
                }
            }
        }
    }

    /// Returns whether an unfit member can get one more request, and has none for this rumor that may still be in time.
    fn may_try(&self, ring: &RingView<'_, P>, id: &Id<P>, member: P) -> bool {
        let Some(traffic) = self.traffic.as_deref() else { return true };
        let has_room = if ring.silent.contains(&member) {
            traffic.sent_to(member).count() < MAX_TO_SILENT
        } else {
            traffic.requests_to_late_peers() < LATE_SHARE * self.config.requests.max(1)
        };
        has_room
            && !traffic.sent_to(member).any(|sent| sent.awaits_receipt() && !sent.is_late && sent.what.id() == Some(id))
    }

    /// Draws a member that may reach a peer which this node does not: one that has, or else one of a third zone if the peer is far.
    fn helper(&self, invocation: &mut Invocation<'_, P, M>, ring: &RingView<'_, P>, peer: P, unfit: &[P]) -> Option<P> {
        /// How many members without a link are drawn at most. A guess: enough for one of a third zone.
        const DRAWN: usize = 12;
        let members = ring.members;
        let paths = self.paths();
        let is_fit = |other: P| other != self.me && other != peer && !unfit.contains(&other) && members.contains(other);
        let is_well_placed = |other: P| {
            if members.separates(self.me, peer) {
                members.separates(self.me, other) && members.separates(peer, other) && !paths.is_zone_cut_off(other)
            } else {
                !members.separates(self.me, other)
            }
        };
        let mut draw = |fits: &dyn Fn(P) -> bool| {
            let linked = ring.linked.and_then(|linked| linked.draw(0..linked.len(), invocation.chance, fits));
            linked.or_else(|| {
                choose(invocation.view, self.me, DRAWN, None, invocation.chance).into_iter().find(|other| fits(*other))
            })
        };
        let known = paths.via(peer).filter(|via| is_fit(*via));
        known.or_else(|| draw(&|other| is_fit(other) && is_well_placed(other))).or_else(|| draw(&is_fit))
    }

    /// Offers a rumor to one of the silent members in an arc, because only an answer shows that such a member is back.
    fn probe_silent(
        &mut self,
        invocation: &mut Invocation<'_, P, M>,
        ring: &RingView<'_, P>,
        id: &Id<P>,
        arc: &Handover,
    ) {
        let is_served = |peer: &&P| arc.contains(ring.members.position_of(**peer)) && ring.members.contains(**peer);
        let silent = Ring::from_iter(ring.silent.iter().filter(is_served).copied());
        if let Some(peer) = silent.draw(0..silent.len(), invocation.chance, |_| true) {
            self.offer(invocation, peer, &[id.clone()].into(), 0);
        }
    }

    /// Hands a part to a member, and begins to wait for the receipt.
    fn give(
        &mut self,
        invocation: &mut Invocation<'_, P, M>,
        ring: &RingView<'_, P>,
        id: &Id<P>,
        (to, arc): ArcPart<P>,
        possession: Possession,
    ) -> Option<&mut SentRequest<P>> {
        let sent = if possession == Possession::Possible && self.store.get(id)?.size.wire > self.config.eager_bytes {
            self.offer_one(invocation, to, id)
        } else {
            self.push(invocation, to, id)
        };
        sent?.arc = Some(arc);
        self.watch_last(invocation, ring);
        self.traffic_mut().sent.last_mut().map(|(_, sent)| sent)
    }

    fn offer_one(&mut self, invocation: &mut Invocation<'_, P, M>, to: P, id: &Id<P>) -> Option<&mut SentRequest<P>> {
        self.store.get(id)?;
        self.send(invocation, to, RequestKind::Offer { ids: [id.clone()].into(), replacements: 0 })
    }

    /// Goes on with the arc of a request that has brought no receipt.
    pub(crate) fn follow_up(&mut self, invocation: &mut Invocation<'_, P, M>, sent: SentRequest<P>, why: NoReceipt) {
        let has_room = self.traffic_mut().sent.len() < self.config.requests_in_all();
        match (self.ring(invocation), sent.what.id(), &sent.arc) {
            (Some(ring), Some(id), Some(arc)) if !sent.awaits_receipt() && has_room => {
                if let Some(offer) = self.offer_one(invocation, sent.to, id) {
                    offer.arc = Some(arc.clone());
                    self.watch_last(invocation, &ring);
                }
            }
            _ => self.serve_again(invocation, sent, why),
        }
    }

    /// Serves an arc again whose peer has given no receipt.
    pub(crate) fn serve_again(
        &mut self,
        invocation: &Invocation<'_, P, M>,
        SentRequest { to, what, arc, .. }: SentRequest<P>,
        why: NoReceipt,
    ) {
        let (Some(id), Some(mut arc)) = (what.id(), arc) else { return };
        let Some(ring) = self.ring_of(invocation, &arc) else { return };
        let Some(size) = self.store.get(id).map(|held| held.size) else { return };
        arc.repeats = arc.repeats.saturating_add(1);
        if why == NoReceipt::Declined {
            arc.skip(ring.members.position_of(to));
        }
        // comparisons make up for what finds no room
        if arc.repeats < TRIES && self.has_room(size) {
            let tries_again = why == NoReceipt::Lost && ring.linked.is_none();
            self.enqueue_arc(id, size, arc, if tries_again { None } else { Some(to) });
        }
    }
}

/// Why there is no receipt.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum NoReceipt {
    /// The peer has answered. It is full, lacks the group, or knows no arcs.
    Declined,
    /// The connection was refused or has broken.
    Failed,
    /// There was no answer in time.
    Lost,
}
