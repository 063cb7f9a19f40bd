//! A node that stops without a data directory removes itself from the groups in which an edit has seated it.
//!
//! Its mark has the time at which the node was told to stop, so every edit after that wins. It goes to the layer that has the seat. Not all
//! members may hear the farewell, so a private mark also becomes a shared one as soon as members compare the group, or a member
//! turns out to have been away.

use super::{
    layer::{Base, Layer, Mark},
    layers::{Roster, SelfRemoval, Side},
    machine::Rosters,
    stamp::Stamp,
};
use crate::{group::Groups, identity::Nid, time::UnixMicros};

impl Rosters {
    /// Returns the stamp with which this node removes itself. `clock` is the time of day in microseconds since 1970.
    pub fn self_removal_stamp(&self, clock: u64) -> Stamp {
        let latest = self.rosters.all().map(|roster| roster.latest(Some(&self.me))).max().unwrap_or_default();
        Stamp::relayed(UnixMicros::new(clock).max(latest.next().time))
    }

    /// Returns whether a node has gone, and has kept no state with which it could return.
    pub fn has_removed_itself(&self, nid: &Nid) -> bool {
        self.absent.contains_key(nid)
            && self.self_removals.get(nid).is_some_and(|stamp| !self.has_started_after(nid, *stamp))
    }

    fn has_started_after(&self, nid: &Nid, stamp: Stamp) -> bool {
        self.declarations.of(nid).is_some_and(|declaration| declaration.has_started_after(stamp))
    }

    /// Takes the marks of a node that removes itself. A group that it is given or declares at each start needs none. `clock` is the time
    /// of day in microseconds since 1970.
    pub fn apply_self_removal(&mut self, nid: &Nid, stamp: Stamp, clock: u64, groups: &mut Groups) {
        if *nid == self.me || !stamp.is_possible(UnixMicros::new(clock)) {
            return;
        }
        let is_late = self.has_started_after(nid, stamp);
        for side in [Side::Shared, Side::Private] {
            let seats = |layer: &Layer| layer.seats(nid) && layer.latest(Some(nid)) != Stamp::GIVEN;
            let seating = self.rosters.active().filter(|roster| seats(roster.layer(side)) && !roster.gid.is_all());
            for gid in Vec::from_iter(seating.map(|roster| roster.gid.clone())) {
                if side == Side::Private {
                    let roster = &self.rosters[&gid];
                    let may_be_missed =
                        is_late || self.absent.keys().any(|away| away != nid && roster.private.seats(away));
                    self.roster_mut(&gid).self_removals.insert(*nid, SelfRemoval { stamp, may_be_missed });
                }
                self.write(&gid, side, Layer::of_mark(*nid, Mark::out(stamp)), groups);
            }
        }
        if !is_late && self.declarations.of(nid).is_some() {
            self.self_removals.insert(*nid, stamp);
            self.review_empty_views(nid, groups);
        }
    }

    /// Shares the marks of the farewells that a member may have missed, because it has failed or restarted since.
    pub(super) fn remind_of_self_removals(&mut self, member: &Nid, groups: &mut Groups) {
        let due = self.rosters.active().filter(|roster| {
            roster.self_removals.iter().any(|(nid, self_removal)| nid != member && !self_removal.may_be_missed)
                && roster.lists(member, &self.declarations)
        });
        for gid in Vec::from_iter(due.map(|roster| roster.gid.clone())) {
            for self_removal in self.roster_mut(&gid).self_removals.values_mut() {
                self_removal.may_be_missed = true;
            }
            self.conclude(&gid, Vec::new(), groups);
            self.note_behind(&gid, member, groups);
        }
    }
}

impl Roster {
    /// Makes the private marks of self-removals shared ones, if members compare this roster, or have to from now on.
    pub(super) fn share_self_removals(&mut self) {
        for (nid, self_removal) in std::mem::take(&mut self.self_removals) {
            if self.private.latest(Some(&nid)) != self_removal.stamp {
                continue;
            }
            let mut layer = Layer::of_mark(nid, Mark::out(self_removal.stamp));
            if self_removal.may_be_missed && self.shared().is_empty() {
                let put = self.founding_put().filter(|put| put.stamp != Stamp::GIVEN);
                layer.local_sets.extend(put.and_then(Base::set).map(|set| set.digest()));
                self.follows |= !layer.local_sets.is_empty();
            }
            if self.follows && !(self.shared().is_empty() && layer.local_sets.is_empty()) {
                self.merge(Side::Shared, layer);
            } else {
                self.self_removals.insert(nid, self_removal);
            }
        }
    }
}
