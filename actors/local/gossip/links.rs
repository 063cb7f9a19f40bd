//! Opens the links that arcs need, before a rumor needs them. [`Ring::links_for`](chinwag_protocol::rumor::Ring::links_for) decides which.

use super::{actor::Gossip, group::LinkPlan};
use crate::link::KEPT_LINKS;

/// The most links that a node opens at one look, which is once a second. A guess: a node of a hundred is done in a few seconds.
const MAX_LINKS_PER_LOOK: usize = 8;

/// The links that all members of a group open together per look, because they may share a machine. Each may open at least one. A guess.
const GROUP_LINKS_PER_LOOK: usize = 800;
/// The number of members beyond [`KEPT_LINKS`] that delay the opening of links by one look. A guess.
const MEMBERS_PER_LOOK: usize = 16;
/// The most looks by which the size of a group delays the opening of links. A guess.
const MAX_LOOKS: usize = 120;

impl Gossip {
    /// Opens some of the links that are missing, unless the machine `is_busy`. Returns whether there is more to do.
    ///
    /// Each member is tried once for each view, so that a dead one costs nothing at rest. A rumor opens what it finds missing.
    pub(super) fn keep_links(&self, is_busy: bool) -> bool {
        let Some(linked) = self.state.transport.linked() else { return false };
        let groups = self.state.groups.borrow();
        let mut room = if is_busy { 0 } else { MAX_LINKS_PER_LOOK };
        let mut has_more = false;
        for (gid, group) in &mut *self.shared.groups.borrow_mut() {
            let Some(members) = groups.get(gid).ok().filter(|members| group.has_arcs(members)) else { continue };
            let zoned = group.zones.ring(&self.state, &members);
            let ring = zoned.as_deref().unwrap_or_else(|| members.ring());
            let fanout = group.fanout(members.len());
            let plan = &mut group.links;
            if plan.view != ring.digest() {
                let looks = 1 + (members.len().saturating_sub(KEPT_LINKS) / MEMBERS_PER_LOOK).min(MAX_LOOKS);
                *plan = LinkPlan { view: ring.digest(), looks, rest: None };
            }
            if plan.looks > 0 {
                plan.looks -= 1;
                has_more = true;
                continue;
            }
            room = room.min((GROUP_LINKS_PER_LOOK / members.len().max(1)).max(1));
            let needed = || self.state.chance(|chance| ring.links_for(self.state.nid, fanout, &linked, chance));
            let rest = plan.rest.get_or_insert_with(|| needed().into_iter().rev().collect());
            while let Some(peer) = rest.pop_if(|peer| room > 0 || linked.contains(*peer)) {
                if let Some(member) = members.by_nid(&peer) {
                    room -= usize::from(room > 0 && !self.state.transport.is_linked(&member.node));
                    self.state.transport.keep_link(&member.node);
                }
            }
            rest.shrink_to_fit();
            has_more |= !rest.is_empty();
        }
        has_more
    }
}
