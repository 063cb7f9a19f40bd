//! The hashes of gossip that probes carry. A node that missed rumors learns it from the next probe that it sends or
//! answers, even when comparisons are rare because there is little news.
//!
//! The hash of the rosters that concern both nodes stands under the name `local`, which has no gossip.

use chinwag_protocol::{
    identity::{Gid, Nid},
    peer::MAX_HEARD,
};
use futures_util::FutureExt as _;

use super::actor::Membership;
use crate::{runtime::task::spawn, wiring::messages::StatedHashes};

/// The most groups that are checked for one probe. The next probe continues after them, so the cost of a probe does not
/// depend on the number of groups.
const MAX_CHECKED_GROUPS: usize = 64;

/// A group, and the hash of the rumors and heads that a node has in it.
pub(super) type GroupHash = (Gid, u64);

impl Membership {
    /// Returns the hashes for a probe of a peer: always that of `all`, and those of other groups with both nodes in turn.
    pub(super) fn gossip_hashes(&self, peer: &Nid) -> Vec<GroupHash> {
        let groups = self.state.groups.borrow();
        let both = |gid: &Gid| {
            let members = groups.entry(gid).map(|entry| &entry.members);
            members.is_ok_and(|members| members.contains(peer) && members.contains(&self.state.nid))
        };
        let rosters = Some(self.state.rosters.borrow().hash_for(peer)).filter(|hash| *hash != 0);
        let mut listed: Vec<Gid> = vec![Gid::all()];
        let last = self.last_hashed_group.borrow().clone();
        let mut last_checked = last.clone();
        for gid in groups.names_after(&last).take(MAX_CHECKED_GROUPS).filter(|gid| !gid.is_all()) {
            last_checked.clone_from(gid);
            if both(gid) {
                listed.push(gid.clone());
                if listed.len() + usize::from(rosters.is_some()) == MAX_HEARD {
                    break;
                }
            }
        }
        self.last_hashed_group.replace(last_checked);
        let now = self.state.now();
        let of_gossip = listed.into_iter().map(|gid| (gid.clone(), self.gossip.hash(&gid, now)));
        of_gossip.chain(rosters.map(|hash| (Gid::local(), hash))).collect()
    }

    /// Passes the hashes in the probe of a peer to gossip, and compares the rosters if theirs differs.
    pub(super) fn compare_gossip_hashes(&self, peer: Nid, hashes: Vec<GroupHash>) {
        if let Some((_, stated)) = hashes.iter().find(|(gid, _)| gid.is_local()) {
            let mut membership = self.membership.borrow_mut();
            membership.comparisons.note_hash(peer, *stated, self.state.rosters.borrow().hash_for(&peer));
            self.compare_rosters(&mut membership);
        }
        if !hashes.is_empty() {
            // Delivery fails if the node has ended.
            spawn(self.handle.caller.wiring().actors.gossip.deliver(StatedHashes { peer, hashes }).map(drop));
        }
    }
}
