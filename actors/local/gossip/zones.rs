//! Gives the ring of a group the order of the [zones](chinwag_protocol::zone), and says so if the group has to ignore them.

use std::{cell::RefCell, sync::Arc};

use chinwag_protocol::{group::Group, identity::Nid, rumor::Ring, zone::Zoning};

use crate::wiring::state::NodeState;

/// The order of one group, and whether the log says that it ignores zones. It takes no memory in a cluster without zones.
#[derive(Default)]
pub(super) struct GroupZones(RefCell<Option<Box<(Zoning, bool)>>>);

impl GroupZones {
    /// Returns the members in the order of their zones, or `None` if the group has none or ignores them.
    pub(super) fn ring(&self, state: &NodeState, members: &Group) -> Option<Arc<Ring<Nid>>> {
        let zones = state.facts.zones()?;
        let now = state.now();
        let mut known = self.0.borrow_mut();
        let (zoning, is_logged) = &mut **known.get_or_insert_default();
        let ring = zoning.ring(now, &zones, members.ring());
        let obstacle = zoning.obstacle(now).and_then(|member| members.by_nid(&member));
        let was_logged = std::mem::replace(is_logged, obstacle.is_some());
        if let Some(member) = obstacle
            && !was_logged
        {
            log::warn!(
                target: "chinwag::gossip", peer:% = member.node;
                "rumors ignore zones in a group with {}, which takes no part in membership", member.node
            );
        }
        ring
    }
}
