//! Leaves a rumor to its arcs for as long as these may still bring it. A comparison would find it missing, and fetch a second copy.

use std::time::Duration;

use crate::{
    peer_id::PeerId,
    rumor::{
        gossip::Gossip,
        invocation::Invocation,
        message::{Content, Id, Size},
        push::{arcs::Handover, traffic::SentRequest},
        store::Served,
    },
    time::{Micros, micros},
};

/// The size from which on a push takes several frames, so that a small request can overtake it.
pub(crate) const LONG_PUSH: usize = crate::link::BATCH / 2;

/// The longest time for which comparisons leave a long rumor to its arcs. A guess: the largest rumor takes that on a few Mbit/s.
const MAX_SLOW_TIME: Duration = Duration::from_secs(30);

/// The round trips in which an idle TCP connection carries the largest rumor. A guess.
const CROSSING_TRIPS: u32 = 12;

impl<P: PeerId, M: Content> Gossip<P, M> {
    /// Returns how long a rumor that is under way on its arcs may take until it counts as missing. It grows with the load.
    pub fn lateness(&self) -> Duration {
        self.paths().lateness()
    }

    pub(crate) fn arrival_time(&self) -> Duration {
        self.tick_length().max(2 * self.lateness())
    }

    /// Returns whether rumors have come by arcs a moment ago, so that nodes differ without any loss.
    pub(crate) fn has_arcs_under_way(&self, now: Duration) -> bool {
        self.schedule.has_had_arc(now, self.arrival_time())
    }

    /// Returns the time since which the arcs of a rumor may still bring it to members.
    pub(crate) fn arriving_since(&self, now: Duration) -> Micros {
        micros(now) - micros(self.arrival_time())
    }

    /// Returns how long a long push may take into another zone.
    pub(crate) fn long_crossing_time(&self) -> Duration {
        (self.lateness() * CROSSING_TRIPS).max(self.paths().patience(None).long_timeout())
    }

    /// Returns how much longer a rumor takes into other zones than a short one, if it is long and there are zones.
    pub(crate) fn crossing_time(&self, invocation: &Invocation<'_, P, M>, id: &Id<P>) -> Option<Duration> {
        let is_long = self.ring(invocation)?.members.has_zones() && self.store.get(id)?.size.wire >= LONG_PUSH;
        is_long.then(|| self.long_crossing_time())
    }

    /// Notes that this node has taken an arc. `own` is that arc if it includes this node.
    pub(crate) fn note_served(
        &mut self,
        invocation: &Invocation<'_, P, M>,
        id: &Id<P>,
        own: Option<&Handover>,
        is_first: bool,
    ) {
        let now = invocation.now;
        self.schedule.note_arc(now);
        let crossing = self.crossing_time(invocation, id);
        let Some((held, arc)) = self.store.get_mut(id).zip(own) else { return };
        let slow_until = crossing.map_or(Micros::MIN, |time| micros(now + time));
        held.served = Some(Served { arc_start: arc.first, arc_end: arc.last, is_first, slow_until });
        if held.size.wire >= LONG_PUSH {
            // the age leaves out the time in transit
            let took = Duration::from_micros(invocation.view.clock(now).get().saturating_sub(held.stamp.get()));
            self.note_hop(now, id, took);
        }
    }

    /// Notes how long a rumor has taken for one hop or several. A long one gets the time for some more of these, because a member cannot
    /// tell that it is arriving.
    pub(crate) fn note_hop(&mut self, now: Duration, id: &Id<P>, took: Duration) {
        let long = self.store.get_mut(id).filter(|held| held.size.wire >= LONG_PUSH);
        if let Some(served) = long.and_then(|held| held.served.as_mut()) {
            served.slow_until = served.slow_until.max(micros(now + took.saturating_mul(3).min(MAX_SLOW_TIME)));
        }
    }

    /// Notes that a long push is still under way. A probe shows whether its peer answers, unless another request has.
    pub(crate) fn note_long_push(&mut self, invocation: &mut Invocation<'_, P, M>, push: &SentRequest<P>) {
        if let Some(id) = push.what.id() {
            self.note_hop(invocation.now, id, invocation.now.saturating_sub(push.at));
        }
        if !self.paths().has_answered(push.to, push.at) {
            self.probe(invocation, push.to);
        }
    }

    /// Returns whether a long push is under way that brings a rumor to this peer, or to the relay of its arc.
    pub(crate) fn is_on_its_way(&self, invocation: &Invocation<'_, P, M>, id: &Id<P>, size: Size, peer: P) -> bool {
        let brings = |sent: &SentRequest<P>| {
            let serves = |arc: &Handover| {
                self.ring_of(invocation, arc).is_some_and(|ring| arc.serves(ring.members.position_of(peer)))
            };
            let is_relayed = !sent.is_late && sent.arc.as_ref().is_some_and(serves);
            let moves = |stalled| stalled < self.paths().patience(Some(sent.to)).long_timeout() / 2;
            (sent.to == peer || is_relayed) && invocation.view.stalled_for(sent.to).is_some_and(moves)
        };
        let mut sent = self.traffic.iter().flat_map(|traffic| &traffic.sent);
        size.wire >= LONG_PUSH && sent.any(|(_, sent)| sent.bytes > 0 && sent.what.id() == Some(id) && brings(sent))
    }
}
