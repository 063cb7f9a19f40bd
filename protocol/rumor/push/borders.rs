//! Keeps the payloads of epidemics and comparisons from crossing the borders of [zones](crate::zone) more often than those of arcs.
//!
//! - An offer into another zone waits until the arcs have had their time. It would otherwise arrive with them, and be pulled.
//! - A node that finds a rumor at a member of another zone asks two members of its own zone first.

use std::sync::Arc;

use super::{spreading::REPLACEMENTS, traffic::Traffic};
use crate::{
    peer_id::{PeerId, mix},
    rumor::{
        gossip::Gossip,
        invocation::Invocation,
        message::{Content, Id},
    },
    time::micros,
};

/// How many members of its own zone a node asks first. A guess: one of them may be as new as the node.
const NEAR_SOURCES: usize = 2;

impl<P: PeerId, M: Content> Gossip<P, M> {
    /// Returns whether a peer is in another zone. A group without arcs ignores zones.
    pub(crate) fn is_far(&self, invocation: &Invocation<'_, P, M>, peer: P) -> bool {
        self.ring(invocation).is_some_and(|ring| ring.members.separates(self.me, peer))
    }

    /// Offers rumors as a step of their epidemic. Comparisons make up for an offer that finds no room to wait.
    pub(crate) fn offer_in_time(&mut self, invocation: &mut Invocation<'_, P, M>, to: P, ids: &Arc<[Id<P>]>) {
        if !self.is_far(invocation, to) {
            return self.offer(invocation, to, ids, REPLACEMENTS);
        }
        let longest = ids.iter().filter_map(|id| self.crossing_time(invocation, id)).max().unwrap_or_default();
        let due = micros(invocation.now + self.arrival_time() + longest);
        let most = self.config.queue_count;
        let traffic = self.traffic_mut();
        if traffic.far_offers.len() < most {
            traffic.far_offers.push((due, to, ids.clone()));
            traffic.wake_at(micros(invocation.now), due, invocation.out);
        }
    }

    /// Makes the offers into other zones that are due, and sets the timer for the next one.
    pub(crate) fn offer_far(&mut self, invocation: &mut Invocation<'_, P, M>) {
        let Some(traffic) = self.traffic.as_deref_mut() else { return };
        let now = micros(invocation.now);
        let due = Vec::from_iter(traffic.far_offers.extract_if(.., |(due, ..)| *due <= now));
        if let Some(next) = traffic.far_offers.iter().map(|(due, ..)| *due).min() {
            traffic.wake_at(now, next, invocation.out);
        }
        for (_, to, ids) in due {
            let limit = self.config.requests.max(1);
            if !self.traffic_mut().is_at_limit(limit) {
                self.offer(invocation, to, &ids, REPLACEMENTS);
            }
        }
    }

    /// Returns the members to ask for what a peer holds, in this order. They stay the same for a second, so that pulls are full.
    pub(crate) fn sources(&self, invocation: &Invocation<'_, P, M>, holder: P) -> Vec<P> {
        let Some(ring) = self.ring(invocation).filter(|ring| ring.members.separates(self.me, holder)) else {
            return vec![holder];
        };
        let zone = ring.members.zone_of(self.me);
        let late_peers = self.traffic.as_deref().map(Traffic::late_peers).unwrap_or_default();
        let first = mix(self.me.bits().wrapping_add(invocation.now.as_secs())) % zone.len().max(1) as u64;
        let near = zone.clone().cycle().skip(first as usize).take(zone.len()).map(|place| ring.members.at(place));
        let near = near.filter(|peer| *peer != self.me && !ring.silent.contains(peer) && !late_peers.contains(peer));
        near.take(NEAR_SOURCES).chain([holder]).collect()
    }
}
