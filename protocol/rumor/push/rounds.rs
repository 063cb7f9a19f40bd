//! Pushing small rumors together, in [rounds](crate::rumor::GossipConfig::round).

use super::choice::choose;
use crate::{
    peer_id::PeerId,
    rumor::{
        gossip::Gossip,
        invocation::Invocation,
        message::{Content, Id, Size},
    },
    time::micros,
};

/// In how many rounds a node pushes each rumor. A guess; comparisons bring a rumor to the members that these miss.
const ROUNDS: u8 = 3;

impl<P: PeerId, M: Content> Gossip<P, M> {
    /// Adds a rumor to the next rounds, if the group has rounds and they have room for it. Returns whether it has.
    pub(crate) fn join_rounds(&mut self, id: &Id<P>, size: Size, fanout: usize) -> bool {
        if self.config.round.is_none() || size.wire > self.config.eager_bytes {
            return false;
        }
        let most = self.config.requests / 2 / fanout.max(1);
        let young = &mut self.traffic_mut().young;
        (young.len() < most).then(|| young.push((id.clone(), ROUNDS))).is_some()
    }

    /// Pushes all young rumors to the same peers, if a round is due.
    pub(crate) fn spread_young(&mut self, invocation: &mut Invocation<'_, P, M>) {
        let Some(traffic) = self.traffic.as_deref_mut().filter(|traffic| !traffic.young.is_empty()) else { return };
        let now = micros(invocation.now);
        let fanout = invocation.fanout.max(1);
        if now >= traffic.next_round {
            traffic.next_round = now + micros(self.config.round.unwrap_or(self.config.tick));
            // comparisons make up for a round that finds no room
            let has_room = traffic.sent.len() + traffic.young.len() * fanout <= self.config.requests;
            let mut young = std::mem::take(&mut traffic.young);
            for peer in choose(invocation.view, self.me, fanout, None, invocation.chance) {
                let is_notice = !invocation.view.is_reference(peer);
                if has_room && !invocation.view.is_silent(peer) {
                    for (id, _) in &young {
                        if let Some(sent) = self.push(invocation, peer, id) {
                            sent.is_notice = is_notice;
                        }
                    }
                }
            }
            young.retain_mut(|(_, rounds)| {
                *rounds -= 1;
                *rounds > 0
            });
            self.traffic_mut().young = young;
        }
        let traffic = self.traffic_mut();
        if !traffic.young.is_empty() {
            traffic.wake_at(now, traffic.next_round, invocation.out);
        }
    }

    pub(crate) fn has_rounds(&self) -> bool {
        self.traffic.as_deref().is_some_and(|traffic| !traffic.young.is_empty())
    }
}
