//! Applies the events of the state machine to this node's groups, and notifies the subscribers.

use chinwag_protocol::{
    identity::Nid,
    swim::{Incarnation, MemberEvent},
    value::Value,
};

use super::{actor::Membership, state::MembershipState};
use crate::{
    cluster::events::Event,
    outbound::stale_addresses::{Hint, review},
};

impl Membership {
    pub(super) fn event(&self, membership: &mut MembershipState, event: MemberEvent<Nid>) {
        let named = |nid, incarnation| membership.peer(nid, incarnation);
        match event {
            MemberEvent::Joined { peer, incarnation } => {
                let Some(named) = named(peer, incarnation) else { return };
                self.admit(membership, &peer, Event::Joined(named));
            }
            MemberEvent::Rejoined { peer, incarnation } => {
                let Some(named) = named(peer, incarnation) else { return };
                self.state.paths.note_restart(peer);
                self.admit(membership, &peer, Event::Rejoined(named));
            }
            MemberEvent::Unreachable { peer } => {
                let Some(named) = named(peer, Incarnation::default()) else { return };
                if membership.owned.groups.change(|rosters, views| rosters.note_unanswered(&peer, views)) {
                    return;
                }
                log::warn!(
                    target: "chinwag::members", peer:% = named.node;
                    "{} was put in a group, does not answer, and was never heard from; it stays in the group",
                    named.node
                );
                membership.notify(Event::Unreachable(named));
            }
            MemberEvent::AddressTaken { incarnation } => {
                log::error!(
                    target: "chinwag::membership",
                    "peers know a later start ({}) of a node at {}, the address of this node; if another node runs there, \
                     give each node its own --advertise",
                    incarnation.life,
                    self.state.me
                );
                membership.notify(Event::AddressTaken { life: incarnation.life });
            }
            MemberEvent::Merged { from, into } => {
                log::info!(target: "chinwag::membership", "this node's cluster was merged with another, as requested");
                membership.notify(Event::Merged { from, into });
            }
            MemberEvent::Suspected { peer, incarnation, by } => {
                if let Some(peer) = named(peer, incarnation) {
                    let by = self.find(membership, &by).map_or(by, |known| known.node.nid());
                    membership.notify(Event::Suspected { peer, by });
                }
            }
            MemberEvent::Refuted { peer, incarnation } => {
                if let Some(peer) = named(peer, incarnation) {
                    membership.notify(Event::Refuted(peer));
                }
            }
            MemberEvent::Failed { peer, incarnation, by } => {
                let own_verdict = by == self.state.nid;
                let evidence = membership.verdict.take().filter(|(accused, _)| own_verdict && *accused == peer);
                if let Some(peer) = named(peer, incarnation) {
                    let by = self.find(membership, &by).map_or(by, |known| known.node.nid());
                    membership.notify_of_failure(peer, by, evidence.map(|(_, evidence)| evidence));
                }
                let left = membership.dismiss(&peer);
                if own_verdict && membership.swim.passive_members().next().is_some() {
                    membership.told.retain(|told| membership.swim.status(told).is_some());
                    membership.told.insert(peer);
                    self.update_passive_members(membership, left, |sid| ("rem", Value::from(sid.as_str())));
                }
            }
            MemberEvent::Left { peer, incarnation } => {
                membership.owned.standing.note_farewell(self.handle.caller.wiring().time.now(), peer);
                if let Some(peer) = named(peer, incarnation) {
                    review(self.handle.caller.wiring(), &peer.node, Hint::Farewell);
                    membership.notify(Event::Left(peer));
                }
                membership.dismiss(&peer);
            }
        }
    }

    /// Notifies the subscribers of a peer that has joined or returned, and adds the peer to this node's groups.
    fn admit(&self, membership: &mut MembershipState, peer: &Nid, event: Event) {
        membership.notify(event);
        let Some(node) = membership.address(peer).cloned() else { return };
        let wiring = self.handle.caller.wiring();
        if let Some(left) = membership.owned.standing.note_arrival(&node) {
            // this news can overtake the end of the connection to the former process
            self.state.transport.renew_link(&node, wiring.time.now().saturating_sub(left));
        }
        review(wiring, &node, Hint::Arrival);
        membership.change_groups(|rosters, views, _| rosters.arrive(&node, views));
        if membership.told.remove(peer) {
            self.update_passive_members(membership, self.seats_of(peer), |_| ("add", node.to_value()));
        }
    }
}
