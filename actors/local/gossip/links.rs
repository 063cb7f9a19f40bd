//! Opens the links that arcs need, before a rumor needs them. [`Ring::links_for`](chinwag_protocol::rumor::Ring::links_for) decides which.

use super::{actor::Gossip, group::LinkPlan};

/// The most links that a node opens at one look, which is once a second. A guess: a node of a hundred is done in a few seconds.
const AT_ONCE: usize = 8;

impl Gossip {
    /// Opens some of the links that are missing, unless the machine `is_busy`. Returns whether there is more to do.
    ///
    /// Each member is tried once for each view, so that a dead one costs nothing at rest. A rumor opens what it finds missing.
    pub(super) fn keep_links(&self, is_busy: bool) -> bool {
        let Some(linked) = self.state.transport.linked() else { return false };
        let (groups, mut room, mut has_more) = (self.state.groups.borrow(), if is_busy { 0 } else { AT_ONCE }, false);
        for (gid, group) in &mut *self.shared.groups.borrow_mut() {
            let Some(members) = groups.get(gid).ok().filter(|members| group.has_arcs(members)) else { continue };
            let (ring, fanout, plan) = (members.ring(), group.fanout(members.len()), &mut group.links);
            if plan.view != ring.digest() {
                (*plan, has_more) = (LinkPlan { view: ring.digest(), rest: None }, true);
                continue;
            }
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
