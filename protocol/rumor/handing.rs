//! Handing [arcs](super::arcs) over, taking them, and waiting for their receipts.
//!
//! ```text
//! A ── Push(rumor) + arc ──▶ B    A ◀── receipt ── B     B has the rumor, and brings it to the members in the arc
//!                                 any other answer       B is full or knows no arcs: A serves the arc without B
//!                                 none in time           A serves the arc again, and B is no relay in it
//! ```
//!
//! A sender that misses a receipt takes the place of its peer: it splits the part itself. So each silent relay on a path costs one wait,
//! and brings the rumor one level down. If only the silent member is left, one other node tries to reach it, because the link may be cut.

use std::time::Duration;

use super::{
    Context, Output, Token, View,
    arcs::{Handover, Part, RingView},
    choice::choose,
    gossip::Gossip,
    message::{Answer, Content, Id, Request, Size},
    micros,
    seen::Birth,
    store::{Held, Served},
    traffic::{Queue, QueuedRumor, Sending, Sent},
    turn::Turn,
};
use crate::{peer_id::PeerId, ring::Ring};

/// The least time for a receipt on a link, and the time until a round trip has been measured. It is the least retransmission timeout of
/// Linux. A link loses nothing, so a shorter time would only mistake a busy machine for a silent peer.
const PATIENCE: Duration = Duration::from_millis(200);

/// The least time for a receipt without links. A guess.
const LEAST_PATIENCE: Duration = Duration::from_millis(20);

/// How much longer a receipt may take for each byte of a push. A guess: a megabyte each second.
const PER_BYTE: Duration = Duration::from_micros(1);

/// How often a member is tried on a network that loses requests. At 30% loss, one in 200 million misses that many.
const TRIES: u8 = 16;

/// The repeats of an arc that another node is asked to serve. Arcs with as many are passed to no further node.
const DETOUR: u8 = 2;

/// The most requests under way to a silent member. A guess: enough for the retries of a rumor, and few of a stream.
const MOST_TO_SILENT: usize = 8;

impl<P: PeerId, M: Content> Gossip<P, M> {
    /// Returns the arc that goes with a request under way. Pass it to the peer's [`take_over`](Self::take_over).
    pub fn handover(&self, token: Token) -> Option<&Handover> {
        self.traffic.as_deref()?.find(token)?.arc.as_ref()
    }

    /// Returns whether a request under way is answered by a [receipt](Self::receipt), and not by the result of its rumor's call.
    pub fn awaits_receipt(&self, token: Token) -> bool {
        self.traffic.as_deref().and_then(|traffic| traffic.find(token)).is_some_and(Sent::awaits_receipt)
    }

    /// Does what [`respond`](Self::respond) does for a request that has come with an arc. Also returns whether this node has taken the arc.
    /// The sender then needs a [receipt](Self::receipt) in place of the answer, unless it waits for the result of its own rumor.
    pub fn take_over<V: View<P> + ?Sized>(
        &mut self,
        context: &mut Context<'_, V>,
        from: Option<P>,
        (request, arc): (Request<P, M>, Handover),
        out: &mut Vec<Output<P, M>>,
    ) -> (Answer<P, M>, bool) {
        self.answer(&mut context.turn(out), from, request, Some(arc))
    }

    /// Reports that a peer has taken the arc of a request. This ends the request, as an answer would.
    pub fn receipt<V: View<P> + ?Sized>(
        &mut self,
        context: &mut Context<'_, V>,
        token: Token,
        out: &mut Vec<Output<P, M>>,
    ) {
        let turn = &mut context.turn(out);
        if let Some(sent) = self.finish(token, turn.now, turn.out) {
            self.note_answer(turn, &sent);
        }
        self.work(turn);
    }

    /// Returns how long a rumor that is under way on its arcs may take until it counts as missing. It grows with the load.
    pub fn lateness(&self) -> Duration {
        self.round_trips.longest().unwrap_or_default()
    }

    /// Returns what arcs need, if the group uses them. `hopLimit` and `round` describe an epidemic, and a fan-out of 1 would make a chain.
    pub(super) fn ring<'a>(&self, turn: &Turn<'a, P, M>) -> Option<RingView<'a, P>> {
        let is_suited = self.config.hop_limit.is_none() && self.config.round.is_none() && turn.fanout > 1;
        is_suited.then(|| turn.view.ring()).flatten().filter(|ring| !ring.members.is_empty())
    }

    /// Returns whether the sender of an arc has the view of this node, so that the arcs of its rumor leave out no member.
    pub(super) fn covers(&self, turn: &Turn<'_, P, M>, arc: &Handover) -> bool {
        self.ring(turn).is_some_and(|ring| ring.members.digest() == arc.view)
    }

    /// Returns whether rumors have come by arcs a moment ago, so that nodes differ without any loss.
    pub(super) fn has_arcs_under_way(&self, now: Duration) -> bool {
        self.schedule.has_had_arc(now, self.arrival_time())
    }

    /// Returns the time since which the arcs of a rumor may still bring it to members.
    pub(super) fn arriving_since(&self, now: Duration) -> Birth {
        micros(now) - micros(self.arrival_time())
    }

    fn arrival_time(&self) -> Duration {
        self.tick_length().max(2 * self.lateness())
    }

    /// Takes an arc for a rumor that is held or has been requested. Returns whether it has.
    pub(super) fn take_arc(&mut self, turn: &Turn<'_, P, M>, id: &Id<P>, mut arc: Handover) -> bool {
        let Some(ring) = self.ring(turn) else { return false };
        let Some(&Held { size, served, .. }) = self.store.get(id) else {
            return self.traffic.as_deref_mut().is_some_and(|traffic| traffic.wants.add_arc(id, arc));
        };
        if arc.view != ring.members.digest() {
            // the epidemic brings the rumor to these members, too
            (arc.view, arc.repeats) = (ring.members.digest(), arc.repeats.max(1));
        }
        let (is_own, is_first) = (arc.contains(self.me.bits()), arc.repeats == 0);
        // A first arc has come here through the relay whose receipt is missing. That relay therefore has the rumor, and serves the others.
        if is_own && served.is_some_and(|served| arc.is_within(served.arc) || served.is_first && !is_first) {
            return true;
        }
        arc.skip(self.me);
        let is_leaf = arc.members(ring.members).next().is_none();
        if !is_leaf && !self.has_room(size) {
            return false;
        }
        self.note_served(turn.now, id, is_own.then_some(Served { arc: (arc.first, arc.last), is_first }));
        if !is_leaf {
            self.enqueue_arc(id, size, arc, None);
        }
        true
    }

    fn note_served(&mut self, now: Duration, id: &Id<P>, served: Option<Served>) {
        self.schedule.note_arc(now);
        if let Some(held) = self.store.get_mut(id) {
            held.served = served.or(held.served);
        }
    }

    fn enqueue_arc(&mut self, id: &Id<P>, size: Size, arc: Handover, failed: Option<P>) {
        self.store.get_mut(id).into_iter().for_each(|held| held.waiting = true);
        self.enqueue(Queue::Main, QueuedRumor { id: id.clone(), size, from: failed, arc: Some(arc) });
    }

    /// Sends an own rumor to its first peers, and returns their number. The answer to such a push is the result of the rumor's call, which
    /// can take any time. If it is not there soon, an offer of the same arc [asks for a receipt](Self::follow_up).
    pub(super) fn start_arcs(&mut self, turn: &mut Turn<'_, P, M>, ring: &RingView<'_, P>, id: &Id<P>) -> usize {
        let mut whole = Handover::whole(ring.members, turn.chance);
        whole.skip(self.me);
        self.note_served(turn.now, id, Some(Served { arc: (whole.first, whole.last), is_first: true }));
        let silent = Vec::from_iter(ring.silent.iter().copied());
        // a node outside the group keeps no links to it, and would always draw those of its first rumor
        let drawn_from = RingView { linked: ring.linked.filter(|_| ring.members.contains(self.me)), ..*ring };
        let mut parts = whole.split(&drawn_from, (turn.fanout, false), &silent, turn.chance);
        if parts.is_empty() {
            parts = whole.split(&drawn_from, (turn.fanout, false), &[], turn.chance);
        } else {
            self.probe_silent(turn, ring, id, &whole);
        }
        let count = parts.len();
        for (peer, part) in parts {
            let extra = self.extra_time(ring, id, peer);
            self.push(turn, peer, id, true).into_iter().for_each(|sent| sent.arc = Some(part.clone()));
            self.watch_last(turn, ring, extra);
        }
        count
    }

    /// Goes on with the arc of a request that has brought no receipt.
    pub(super) fn follow_up(&mut self, turn: &mut Turn<'_, P, M>, sent: Sent<P>, why: Missing) {
        match (self.ring(turn), sent.what.id(), &sent.arc) {
            (Some(ring), Some(id), Some(arc)) if !sent.awaits_receipt() => {
                self.give(turn, &ring, id, (sent.to, arc.clone()), true);
            }
            _ => self.serve_again(turn, sent, why),
        }
    }

    /// Brings a rumor to the members in an arc. The request to `failed` has just ended in a way that another one would, too.
    pub(super) fn serve(&mut self, turn: &mut Turn<'_, P, M>, id: &Id<P>, mut arc: Handover, failed: Option<P>) {
        let Some((ring, size)) = self.ring(turn).zip(self.store.get(id).map(|held| held.size)) else { return };
        let late = self
            .traffic
            .iter()
            .flat_map(|traffic| &traffic.sent)
            .filter(|(_, sent)| sent.is_late && sent.awaits_receipt());
        let unfit = Vec::from_iter(late.map(|(_, sent)| sent.to).chain(ring.silent.iter().copied()).chain(failed));
        let is_large = size.wire > self.config.eager_bytes;
        let parts = arc.split(&ring, (turn.fanout, true), &unfit, turn.chance);
        if !parts.is_empty() {
            if arc.repeats == 0 {
                self.probe_silent(turn, &ring, id, &arc);
            }
            return parts.into_iter().for_each(|part| self.give(turn, &ring, id, part, is_large && arc.repeats > 0));
        }
        let members = Vec::from_iter(arc.members(ring.members));
        if members.is_empty() {
            return;
        }
        let is_other = |peer: P| peer != self.me && !unfit.contains(&peer) && ring.members.contains(peer);
        let helper = (arc.repeats < DETOUR).then(|| {
            let linked = ring.linked.and_then(|linked| linked.draw(0..linked.len(), turn.chance, is_other));
            linked.or_else(|| choose(turn.view, self.me, 4, None, turn.chance).into_iter().find(|peer| is_other(*peer)))
        });
        if let Some(helper) = helper.flatten() {
            self.give(turn, &ring, id, (helper, Handover { repeats: DETOUR, ..arc.clone() }), is_large);
        }
        arc.repeats = arc.repeats.max(1);
        for member in members.into_iter().filter(|member| Some(*member) != failed) {
            let to_it = || self.traffic.iter().flat_map(|traffic| &traffic.sent).filter(|(_, sent)| sent.to == member);
            let is_under_way =
                to_it().any(|(_, sent)| sent.awaits_receipt() && !sent.is_late && sent.what.id() == Some(id));
            if !is_under_way && (!ring.silent.contains(&member) || to_it().count() < MOST_TO_SILENT) {
                self.give(turn, &ring, id, (member, arc.part(member.bits(), member.bits())), is_large);
            }
        }
    }

    /// Offers a rumor to one of the silent members in an arc, because only an answer shows that such a member is back.
    fn probe_silent(&mut self, turn: &mut Turn<'_, P, M>, ring: &RingView<'_, P>, id: &Id<P>, arc: &Handover) {
        let is_served = |peer: &&P| arc.contains(peer.bits()) && ring.members.contains(**peer);
        let silent = Ring::from_iter(ring.silent.iter().filter(is_served).copied());
        if let Some(peer) = silent.draw(0..silent.len(), turn.chance, |_| true) {
            self.offer(turn, peer, &[id.clone()].into(), 0);
        }
    }

    /// Hands a part to a member, and begins to wait for the receipt.
    fn give(
        &mut self,
        turn: &mut Turn<'_, P, M>,
        ring: &RingView<'_, P>,
        id: &Id<P>,
        (to, arc): Part<P>,
        offers: bool,
    ) {
        if self.store.get(id).is_none() {
            return;
        }
        let backoff = self.patience(ring, true) * ((1 << (arc.repeats.min(TRIES) / 6)) - 1);
        let extra = self.extra_time(ring, id, to) + backoff;
        let sent = match offers {
            true => self.send(turn, to, Sending::Offer { ids: [id.clone()].into(), replacements: 0 }),
            false => self.push(turn, to, id, false),
        };
        if let Some(sent) = sent {
            sent.arc = Some(arc);
            self.watch_last(turn, ring, extra);
        }
    }

    /// Returns the time that a rumor may take to reach a peer beyond a round trip.
    fn extra_time(&self, ring: &RingView<'_, P>, id: &Id<P>, to: P) -> Duration {
        let bytes = self.store.get(id).map_or(0, |held| u32::try_from(held.size.wire).unwrap_or(u32::MAX));
        let lacks_link = ring.linked.is_some_and(|linked| !linked.contains(to));
        PER_BYTE * bytes + self.patience(ring, true) * lacks_link.into()
    }

    /// Makes the last request count as late after the usual time, and this much more.
    pub(super) fn watch_last(&mut self, turn: &mut Turn<'_, P, M>, ring: &RingView<'_, P>, extra: Duration) {
        let patience = [false, true].map(|for_receipt| self.patience(ring, for_receipt));
        let traffic = self.traffic_mut();
        let Some((_, sent)) = traffic.sent.last_mut() else { return };
        sent.waits_from = Some(micros(turn.now + extra));
        let due = micros(turn.now + extra + patience[usize::from(sent.awaits_receipt())]);
        traffic.wake_at(micros(turn.now), due, turn.out);
    }

    /// Returns the usual time for an answer. A late result only costs an offer, so the time for it is shorter than that for a receipt.
    fn patience(&self, ring: &RingView<'_, P>, for_receipt: bool) -> Duration {
        let least = if for_receipt && ring.linked.is_some() { PATIENCE } else { LEAST_PATIENCE };
        self.round_trips.longest().map_or(PATIENCE, |longest| longest.max(least))
    }

    /// Learns from an answer how long peers take. On a link, it also shows that the later requests to the same peer make progress.
    pub(super) fn note_answer(&mut self, turn: &Turn<'_, P, M>, answered: &Sent<P>) {
        // a result that is not late says little more of its handler than of the way
        if answered.is_notice || matches!(answered.what, Sending::Push { first: true, .. }) && !answered.is_watched() {
            return;
        }
        self.round_trips.note(turn.now.saturating_sub(answered.at));
        if self.ring(turn).is_some_and(|ring| ring.linked.is_some()) {
            for (_, sent) in self.traffic_mut().sent.iter_mut().filter(|(_, sent)| sent.to == answered.to) {
                sent.waits_from = sent.waits_from.map(|from| from.max(micros(turn.now)));
            }
        }
    }

    /// Goes on with the requests that are late, and sets the timer for the next one.
    pub(super) fn check_receipts(&mut self, turn: &mut Turn<'_, P, M>) {
        let Some(ring) = self.ring(turn) else { return };
        let (now, patience) = (micros(turn.now), [false, true].map(|of_arc| micros(self.patience(&ring, of_arc))));
        let Some(traffic) = self.traffic.as_deref_mut() else { return };
        let (mut late, mut next) = (Vec::new(), Birth::MAX);
        for (number, sent) in traffic.sent.iter_mut().filter(|(_, sent)| !sent.is_late) {
            let Some(due) = sent.waits_from.map(|from| from + patience[usize::from(sent.awaits_receipt())]) else {
                continue;
            };
            sent.is_late = due <= now;
            if sent.is_late {
                late.push((Token { number: *number }, sent.clone()));
            } else {
                next = next.min(due);
            }
        }
        if next < Birth::MAX {
            traffic.wake_at(now, next, turn.out);
        }
        for (token, sent) in late {
            match sent.what {
                Sending::Pull(_) => self.failed(turn, token, sent),
                _ => self.follow_up(turn, sent, Missing::Lost),
            }
        }
    }

    /// Serves an arc again whose peer has given no receipt.
    fn serve_again(&mut self, turn: &Turn<'_, P, M>, Sent { to, what, arc, .. }: Sent<P>, why: Missing) {
        let (Some(ring), Some(id), Some(mut arc)) = (self.ring(turn), what.id(), arc) else { return };
        let Some(size) = self.store.get(id).map(|held| held.size) else { return };
        arc.repeats = arc.repeats.saturating_add(1);
        if why == Missing::Declined {
            arc.skip(to);
        }
        // comparisons make up for what finds no room
        if arc.repeats < TRIES && self.has_room(size) {
            let tries_again = why == Missing::Lost && ring.linked.is_none();
            self.enqueue_arc(id, size, arc, Some(to).filter(|_| !tries_again));
        }
    }
}

/// Why there is no receipt.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Missing {
    /// The peer has answered. It is full, lacks the group, or knows no arcs.
    Declined,
    /// The connection was refused or has broken.
    Failed,
    /// There was no answer in time.
    Lost,
}
