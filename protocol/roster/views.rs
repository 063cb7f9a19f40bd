//! Computes the views: each is its roster without the nodes that are gone.

use std::sync::Arc;

use super::{
    layer::{Base, Layer, MAX_REMOVALS},
    layers::{Roster, Side},
    machine::Rosters,
};
use crate::{
    bounds::Bounded,
    call::CallError,
    group::{Entry, Era, Group, GroupConfig, Groups, MAX_GROUPS},
    identity::{Gid, Nid},
    time::UnixMicros,
};

/// The most rosters, with those of deleted groups and of other nodes' groups. A guess: as many of these as a node has groups.
pub(super) const MAX_ROSTERS: usize = 2 * MAX_GROUPS;

/// The most removals in a layer on a node that has heard of no member yet: as many as a cluster can have by default.
const MAX_UNJUDGED_REMOVALS: usize = 262_144;

impl Rosters {
    /// Returns how many rosters there are, and their bound. That exceeds the bound on groups, because the roster of a view has to stay.
    pub fn fill(&self) -> (usize, usize) {
        let most_groups = self.bounds.or(Bounded::Groups, MAX_GROUPS);
        (self.rosters.len(), self.bounds.or(Bounded::Rosters, MAX_ROSTERS).max(most_groups + 1))
    }

    /// Returns how often rosters or removals were forgotten for lack of room.
    pub const fn overflows(&self) -> u64 {
        self.overflows
    }

    /// Merges edits into a layer, and brings the view up to date.
    pub(super) fn write(&mut self, gid: &Gid, side: Side, edits: Layer, groups: &mut Groups) {
        let touched = self.merge(gid, side, edits, groups);
        self.conclude(gid, touched, groups);
    }

    /// Ends an input that has changed a roster for some nodes: makes the edits that follow from it, and then the view.
    pub(super) fn conclude(&mut self, gid: &Gid, mut touched: Vec<Nid>, groups: &mut Groups) {
        if self.rosters.contains_key(gid) {
            // a declaration makes a roster without a merge
            self.make_room_for_roster(gid, groups);
        }
        let Some(roster) = self.rosters.get_mut(gid) else { return };
        let followed = roster.follows;
        roster.settle(&self.me, &self.declarations);
        roster.share_self_removals();
        if !roster.shared().is_public
            && !roster.shared().is_empty()
            && self.declarations.naming(gid, &self.me).is_some()
        {
            // the edits are from before this node's start, and its seed holds the group too
            roster.merge(Side::Shared, Layer { is_public: true, ..Layer::default() });
        }
        if roster.follows != followed {
            touched.extend(roster.shared().marked());
        }
        self.refresh(gid, touched, groups);
    }

    /// Merges edits into a layer, within the bounds. Returns the nodes whose seats may have changed although the base has not.
    pub(super) fn merge(&mut self, gid: &Gid, side: Side, edits: Layer, groups: &Groups) -> Vec<Nid> {
        self.make_room_for_roster(gid, groups);
        self.note_unseated(gid, &edits);
        let mut touched: Vec<Nid> = edits.marked().collect();
        let roster = self.roster_mut(gid);
        let drops_removals = edits.horizon > roster.layer(side).horizon;
        if drops_removals {
            touched.extend(roster.layer(side).marked());
        }
        roster.merge(side, edits);
        self.overflows += u64::from(drops_removals);
        let layer = self.rosters[gid].layer(side);
        let matters = |nid: &Nid| self.declarations.of(nid).is_some() || groups.has_met(nid);
        // a roster can reach a newcomer before the members of its seed, and all of them would look forgotten
        let knows_members = side == Side::Private || self.declarations.len() > 1 || self.expired_at_last_prune > 0;
        let most = self.bounds.or(Bounded::Removals, MAX_REMOVALS);
        if let Some(compaction) = layer.compaction(if knows_members { most } else { MAX_UNJUDGED_REMOVALS }, matters) {
            touched.extend(layer.marked());
            self.roster_mut(gid).merge(side, compaction);
            self.overflows += 1;
        }
        touched
    }

    /// Brings a view up to date after its roster has changed for some nodes. A node has a view from when it is in the group, or is
    /// told to [`show`](Self::show) it, until the group is deleted. This only reads the layers.
    pub(super) fn refresh(&mut self, gid: &Gid, touched: Vec<Nid>, groups: &mut Groups) {
        let Some(roster) = self.rosters.get_mut(gid) else { return };
        let stamp = roster.base().map(|base| base.stamp);
        let has_new_base = std::mem::replace(&mut roster.shown, stamp) != stamp;
        let is_deleted = roster.base().is_some_and(|base| base.put.is_none());
        let is_member = roster.lists(&self.me, &self.declarations);
        roster.has_dropped_view &= !(has_new_base && is_deleted);
        match (groups.has(gid), has_new_base) {
            (false, _) if !is_member => {}
            (true, true) if is_deleted && !is_member => {
                let was_full = groups.is_full();
                self.last_deleted = self.hide(gid, groups).map(|view| (gid.clone(), view));
                if was_full {
                    self.show_refused(groups);
                }
            }
            (false, _) | (true, true) => {
                if let Err(why) = self.show(gid, groups) {
                    self.services.refused.push((gid.clone(), why));
                }
            }
            (true, false) => self.update_in_order(gid, touched, groups),
        }
        self.update_own_membership(gid, groups);
        self.update_era(gid, groups);
    }

    /// Gives the room of a deleted view to a group that has this node as a member, and that had none.
    fn show_refused(&mut self, groups: &mut Groups) {
        let is_refused = |roster: &&Roster| !groups.has(&roster.gid) && roster.lists(&self.me, &self.declarations);
        let refused = self.rosters.all().find(is_refused).map(|roster| roster.gid.clone());
        if let Some(gid) = refused {
            self.refresh(&gid, Vec::new(), groups);
        }
    }

    /// Drops a view, and returns it.
    pub(super) fn hide(&mut self, gid: &Gid, groups: &mut Groups) -> Option<Arc<Group>> {
        let view = groups.del(gid).ok()?;
        self.services.replaced.insert(gid.clone());
        self.note_change(gid);
        Some(view)
    }

    /// Makes a view anew. It shares the memory of the set that was put for as long as it equals that.
    pub(super) fn show(&mut self, gid: &Gid, groups: &mut Groups) -> Result<(), CallError> {
        self.make_room_for_view(gid, groups);
        self.roster_mut(gid).has_dropped_view = false;
        let roster = &self.rosters[gid];
        let mut entry = match roster.base().and_then(|base| base.put.as_ref()) {
            Some(put) => {
                Entry { config: put.restricted.as_ref().unwrap_or(&put.config).clone(), members: put.set.clone() }
            }
            None => Entry { config: Arc::new(GroupConfig::new(gid.clone())), members: Arc::default() },
        };
        let mut touched: Vec<Nid> = roster.layers().flat_map(Layer::marked).collect();
        if gid.is_all() {
            touched.extend(&self.expelled);
            entry.members = Arc::new(under_keys_of(&entry.members, &groups.entry(gid)?.members));
        } else if self.is_watching {
            touched.extend(self.declarations.all_naming(gid).map(|declaration| declaration.nid));
            touched
                .extend(roster.base().into_iter().flat_map(Base::nodes).filter(|nid| !self.is_there(gid, nid, groups)));
        }
        groups.set_entry(entry)?;
        self.update_in_order(gid, touched, groups);
        self.services.replaced.insert(gid.clone());
        if groups.lists(gid, &self.me) {
            self.services.entered.insert(gid.clone());
        }
        self.update_own_membership(gid, groups);
        self.update_era(gid, groups);
        self.note_change(gid);
        Ok(())
    }

    /// Updates the seats of nodes in the order in which they were added.
    fn update_in_order(&mut self, gid: &Gid, mut nodes: Vec<Nid>, groups: &mut Groups) {
        if let Some(roster) = self.rosters.get(gid) {
            nodes.sort_by_cached_key(|nid| (roster.mark(nid).map(|mark| mark.stamp), *nid));
        }
        nodes.dedup();
        for nid in nodes {
            self.update(gid, &nid, groups);
        }
    }

    /// Gives a node its seat in a view, or takes it out.
    pub(super) fn update(&mut self, gid: &Gid, nid: &Nid, groups: &mut Groups) {
        let is_expelled = gid.is_all() && self.update_expulsion(nid, groups);
        let Some(roster) = self.rosters.get(gid) else { return };
        let seat = if gid.is_all() {
            match roster.assigned_seat(nid) {
                Some(seat) if groups.has_met(nid) => Some(seat),
                _ if is_expelled => None,
                _ => return,
            }
        } else if let Some(seat) = roster.seat(nid, &self.declarations)
            && self.is_there(gid, nid, groups)
        {
            Some(seat)
        } else {
            None
        };
        let has_changed = match &seat {
            Some(seat) => groups.seat(gid, seat),
            None => groups.unseat(gid, nid),
        };
        if has_changed {
            self.note_change(gid);
            if *nid == self.me && seat.is_some() {
                self.services.entered.insert(gid.clone());
            }
        }
        if *nid == self.me {
            self.update_own_membership(gid, groups);
        }
    }

    /// Tells the values of a group under which put or declaration they are written, and when the group was last deleted.
    pub(super) fn update_era(&self, gid: &Gid, groups: &mut Groups) {
        let Some(roster) = self.rosters.get(gid).filter(|_| !gid.is_all()) else { return };
        let edits = [roster.base().map(|base| base.stamp), roster.mark(&self.me).map(|mark| mark.stamp)];
        let edited = edits.into_iter().flatten().filter(|stamp| stamp.is_dated()).map(|stamp| stamp.time).max();
        let declared = self.declarations.naming(gid, &self.me).map(|own| UnixMicros::from_millis(own.started));
        let deleted = if roster.follows { roster.shared().deleted } else { UnixMicros::ZERO };
        let began = edited.max(declared).unwrap_or_default().max(deleted);
        groups.set_era(gid, Era { began: began.get(), deleted: deleted.get() });
    }

    /// Returns whether a view shows a node of its roster.
    pub(super) fn is_there(&self, gid: &Gid, nid: &Nid, groups: &Groups) -> bool {
        match self.absent.get(nid) {
            Some(absence) => absence.named_in.contains(gid),
            None => !self.is_watching || groups.has_met(nid) || self.hidden.contains_key(nid),
        }
    }

    pub(super) fn note_change(&mut self, gid: &Gid) {
        self.version += 1;
        if self.is_watching {
            self.news.changed.insert(gid.clone());
        }
    }

    pub(super) fn note_behind(&mut self, gid: &Gid, nid: &Nid, groups: &Groups) {
        let Some(roster) = self.rosters.get(gid) else { return };
        let shared = roster.shared();
        let may_lack_edits = !shared.is_empty() && !shared.is_public && roster.concerns(nid, &self.declarations);
        let may_lack_set = self.offers_set(roster, nid);
        if !may_lack_edits && !may_lack_set {
            return;
        }
        let neighbours = groups.entry(gid).ok().and_then(|entry| entry.members.around(nid));
        if neighbours.is_some_and(|neighbours| neighbours.contains(&self.me)) {
            self.news.behind.insert(*nid);
            if may_lack_set && self.declarations.naming(gid, nid).is_some() {
                self.news.lacking_sets.insert(*nid);
            }
        }
    }
}

/// Returns the members of a view, with the keys and the order of a set as far as that has them.
fn under_keys_of(set: &Group, view: &Group) -> Group {
    let mut members = set.only(|member| view.contains(&member.nid));
    for (_, member) in view.iter().filter(|(_, member)| !set.contains(&member.nid)) {
        members.add(member.node.clone());
    }
    members
}
