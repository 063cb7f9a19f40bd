//! How a later member gets a group that was only put locally: it copies the private layer of one member, once. The sets of further
//! members change nothing, because views may differ on purpose.

use super::{
    declarations::{Declaration, Declarations},
    layer::{Base, Layer},
    layers::{Roster, Side},
    machine::Rosters,
    snapshot::Snapshot,
    stamp::Stamp,
};
use crate::{group::Groups, identity::Nid};

impl Roster {
    /// Returns the private edits that a node without a view copies: all of them if the group was only put locally, and otherwise those
    /// that came through another node, such as one of the reference.
    pub(super) fn inheritance(&self) -> Layer {
        let mut edits = self.private.clone();
        if edits.put().is_none() || self.follows && self.shared().put().is_some() {
            edits.base.take_if(|base| !base.stamp.is_relayed());
            edits.marks.retain(|_, mark| mark.stamp.is_relayed());
            edits.overruled.retain(|_, stamp| stamp.is_relayed());
        }
        edits
    }

    /// Returns the local put that has made the group. One that narrows a shared or declared group is only a view of that.
    pub(super) fn founding_put(&self) -> Option<&Base> {
        let base = self.private.base.as_ref().filter(|base| base.put.is_some() && self.shared().base.is_none())?;
        self.private.overruled.values().all(|stamp| *stamp != base.stamp).then_some(base)
    }

    /// Drops the edits that came with a copied put, once a shared put or del shows that the group was not only put locally.
    pub(super) fn drop_copy_before(&mut self, shared: Stamp, me: &Nid) {
        let Some(copied) = self.founding_put().map(|base| base.stamp).filter(|stamp| *stamp < shared) else { return };
        if !copied.is_relayed() && copied != Stamp::by(me, copied.time) {
            self.private.marks.retain(|_, mark| mark.stamp.author != copied.author);
        }
    }

    /// Returns whether a member of the founding put has started without its state since, which only a former process of this node may have seen.
    pub(super) fn was_lost_by(&self, declaration: &Declaration) -> bool {
        self.is_stored
            && declaration.remembered.is_none()
            && self.founding_put().is_some_and(|base| declaration.has_started_after(base.stamp))
            && self.private.seats(&declaration.nid)
    }

    /// Returns whether a node has come into the group after that put, and can learn of some members from nothing else.
    fn has_set_for(&self, nid: &Nid, declarations: &Declarations) -> bool {
        self.founding_put().is_some_and(|base| {
            let has_restarted =
                declarations.of(nid).is_some_and(|declaration| declaration.has_started_after(base.stamp));
            // a clean stop takes a node's seat, and its next start can declare the group
            let has_returned = has_restarted && (self.private.seats(nid) || self.lists(nid, declarations));
            (!self.private.mentions(nid) || has_returned)
                && self.shares(nid, declarations)
                && base.nodes().any(|member| !self.shares(&member, declarations))
        })
    }
}

impl Rosters {
    /// Returns whether this member has a set that a peer needs, unless the peer has copied one.
    pub(super) fn offers_set(&self, roster: &Roster, peer: &Nid) -> bool {
        roster.has_set_for(peer, &self.declarations) && roster.lists(&self.me, &self.declarations)
    }

    /// Returns whether this member and another one are in a locally put group, and one of them can have its set only as a copy.
    pub(super) fn is_copied(&self, roster: &Roster, peer: &Nid) -> bool {
        let pair = [peer, &self.me];
        !roster.gid.is_all()
            && pair.iter().any(|nid| roster.has_set_for(nid, &self.declarations))
            && pair.iter().all(|nid| roster.lists(nid, &self.declarations))
    }

    /// Returns whether this node is in a group of which it knows no put.
    pub(super) fn lacks_set(&self, roster: &Roster) -> bool {
        !roster.gid.is_all() && roster.base().is_none() && roster.lists(&self.me, &self.declarations)
    }

    /// Returns whether this node was started in a group that it does not have from a disk, and of which it knows no put.
    pub(super) fn is_new_in(&self, roster: &Roster) -> bool {
        !roster.is_stored && self.lacks_set(roster) && self.declarations.naming(&roster.gid, &self.me).is_some()
    }

    /// Returns whether this node copies the private edits in a snapshot: it is new in the group, and they keep it there.
    pub(super) fn inherits(&self, snapshot: &Snapshot, joins: bool, groups: &Groups) -> bool {
        let gid = &snapshot.gid;
        let mut offered = Roster::new(gid.clone());
        offered.private = snapshot.private.clone();
        offered.merge(Side::Shared, snapshot.shared.clone());
        let roster = self.rosters.get(gid);
        if let Some(roster) = roster {
            offered.merge(Side::Shared, roster.shared().clone());
        }
        let is_replaced = |put: &Base| !put.stamp.is_relayed() && Some(put.stamp) < offered.shared().base_stamp();
        if offered.private.base.as_ref().is_some_and(is_replaced) && offered.shared().mentions(&self.me) {
            return false;
        }
        let is_new = match roster {
            // it has deleted the group for itself, so only a later edit brings it back
            Some(roster) if roster.private.base.is_some() => {
                !groups.has(gid) && offered.shared().latest(Some(&self.me)) > roster.private.latest(None)
            }
            Some(roster) => {
                !groups.has(gid) || joins && !roster.is_stored || offered.has_set_for(&self.me, &self.declarations)
            }
            None => true,
        };
        // another node's private add brings no running node into the group
        is_new && (joins || offered.shares(&self.me, &self.declarations)) && offered.lists(&self.me, &self.declarations)
    }
}
