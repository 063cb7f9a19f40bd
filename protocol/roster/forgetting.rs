//! What goes with the record of a member: its declaration, and the views that only declarations have made.
//!
//! A seed holds the groups of its newcomers, so that they can be called through it. Such a view can become empty. The seed then drops it
//! once no declarer can return with its state, or when it needs the room, and makes it again for the next member. That is no edit.

use std::collections::BTreeSet;

use super::{
    declarations::Declaration,
    edit::{Edit, Order},
    layer::Layer,
    layers::{Roster, Side},
    machine::Rosters,
};
use crate::{
    bounds::Bounded,
    group::Groups,
    identity::{Gid, Nid},
    swim::Swim,
    time::UnixMicros,
};

/// How many nodes are remembered that the membership has never heard of, such as the gone members in a peer's roster. A guess.
const MAX_FORGOTTEN: usize = 1_024;

impl Rosters {
    /// Returns whether it is time to [`prune`](Self::prune).
    pub fn outlasts(&self, swim: &Swim<Nid>) -> bool {
        let most = swim.size() + self.bounds.or(Bounded::Declarations, MAX_FORGOTTEN);
        self.expired_at_last_prune != swim.expired()
            || self.declarations.len().max(self.absent.len() + swim.present()) > most
    }

    /// Forgets the nodes of which the membership has no record.
    pub fn prune(&mut self, swim: &Swim<Nid>, groups: &mut Groups) {
        self.expired_at_last_prune = swim.expired();
        self.version += 1;
        let is_kept = |nid: &Nid| swim.remembers(nid) || groups.has_met(nid);
        let all = Gid::all();
        let forgotten = self.declarations.all_naming(&all).filter(|declaration| !is_kept(&declaration.nid));
        let mut named = BTreeSet::new();
        for Declaration { groups, started, .. } in forgotten.filter(|declaration| !declaration.groups.is_empty()) {
            named.extend(groups.iter().cloned());
            // the listing of a node without rosters does not say when a member has started
            if *started > 0 {
                let span = self.forgotten_starts.get_or_insert(*started..=*started);
                *span = *started.min(span.start())..=*started.max(span.end());
            }
        }
        self.declarations.retain(is_kept);
        self.absent.retain(|nid, _| is_kept(nid));
        self.unasked_strays.retain(is_kept);
        self.self_removals.retain(|nid, _| is_kept(nid));
        self.undeclared.retain(|nid, _| is_kept(nid));
        for roster in self.rosters.active_mut().filter(|roster| !roster.barred.is_empty()) {
            roster.barred.retain(|nid| swim.status(nid).is_some());
        }
        for gid in named {
            if self.rosters.contains_key(&gid) {
                // the stored roster has the declarers
                self.roster_mut(&gid);
                self.review_empty_view(&gid, groups);
            }
        }
    }

    /// Reviews the groups that a node has declared, because it has come or gone.
    pub(super) fn review_empty_views(&mut self, nid: &Nid, groups: &mut Groups) {
        for gid in self.declarations.of(nid).map(|declaration| declaration.groups.clone()).unwrap_or_default() {
            self.review_empty_view(&gid, groups);
        }
    }

    /// Drops an empty view to which nobody can return, or makes it again for a member.
    pub(super) fn review_empty_view(&mut self, gid: &Gid, groups: &mut Groups) {
        let Some(roster) = self.rosters.get(gid) else { return };
        let may_return = |nid: Nid| self.declarations.of(&nid).is_some() && !self.has_removed_itself(&nid);
        if self.has_empty_view(roster, groups) && !roster.members(&self.declarations).any(may_return) {
            self.drop_empty_view(gid, groups);
        }
        let Some(roster) = self.rosters.get(gid).filter(|roster| roster.has_dropped_view) else { return };
        if roster.members(&self.declarations).any(|nid| self.is_there(gid, &nid, groups)) {
            if let Err(why) = self.show(gid, groups) {
                self.services.refused.push((gid.clone(), why));
            }
        } else if roster.is_unedited() && self.declarations.all_naming(gid).next().is_none() {
            self.remove_roster(gid);
        }
    }

    /// Drops an empty view if there would be no room for that of this group.
    pub(super) fn make_room_for_view(&mut self, gid: &Gid, groups: &mut Groups) {
        if groups.has(gid) || !groups.is_full() {
            return;
        }
        let empty = self.rosters.all().find(|roster| self.has_empty_view(roster, groups));
        if let Some(empty) = empty.map(|roster| roster.gid.clone()) {
            self.drop_empty_view(&empty, groups);
        }
    }

    fn has_empty_view(&self, roster: &Roster, groups: &Groups) -> bool {
        let has_seats =
            |layer: &Layer| layer.marks.values().any(|mark| mark.seat.is_some() && !mark.stamp.is_remembered());
        groups.entry(&roster.gid).is_ok_and(|view| view.members.is_empty())
            && roster.base().is_none_or(|base| base.put.is_none())
            && !roster.layers().any(|layer| has_seats(layer) || layer.mentions(&self.me))
    }

    fn drop_empty_view(&mut self, gid: &Gid, groups: &mut Groups) {
        self.hide(gid, groups);
        self.roster_mut(gid).has_dropped_view = true;
        self.update_own_membership(gid, groups);
    }

    /// Aims a `rem` at a member of which only the address is left, so that it stays out if a long partition heals.
    pub fn aim_at_forgotten(&self, edit: &Edit, order: &mut Order, swim: &Swim<Nid>, groups: &Groups) {
        let Edit::Rem(_, key) = edit else { return };
        if order.subject.is_some() {
            return;
        }
        // the members know better if the key can mean another node
        if self.seat_under(&Gid::all(), key, groups).is_some() {
            return;
        }
        let mut forgotten = swim.departed().filter(|(nid, _)| !swim.remembers(nid));
        if let Some((nid, departure)) = forgotten.find(|(nid, _)| nid.sid().as_str() == key.as_str()) {
            order.subject = Some(nid);
            order.lives.insert(nid, departure.incarnation.life);
        }
    }

    /// Overrules the declaration of a returning member for a private put or del that could not do so, because this node had forgotten
    /// the member. No other node knows of that edit, so the member cannot [yield](Self::yield_to_late_edit) to it.
    ///
    /// The member was running long before the edit, unless clocks differ by half of the time for which members are remembered. A new node
    /// whose clock is further behind only counts as such a member if its start lies among those that this node has forgotten.
    pub(super) fn overrule_forgotten(&mut self, gid: &Gid, declaration: &Declaration, groups: &Groups) {
        let Declaration { nid, started, .. } = *declaration;
        let Some(roster) = self.rosters.get(gid) else { return };
        let Some(stamp) = roster.private.base_stamp() else { return };
        let Some(age) = stamp.time.duration_since(UnixMicros::from_millis(started)) else { return };
        let Some(forgotten) = &self.forgotten_starts else { return };
        let was_forgotten = self.declarations.of(&nid).is_none() && forgotten.contains(&started);
        let is_left_out = declaration.starts_in(gid) && roster.assigned_seat(&nid).is_none();
        if was_forgotten && is_left_out && age >= self.forget_after / 2 {
            let overruled = [((nid, started), stamp)].into();
            self.merge(gid, Side::Private, Layer { overruled, ..Layer::default() }, groups);
        }
    }

    /// Overrules this node's own declaration for an edit that has left it out, because the other members may have forgotten this node by then.
    ///
    /// The node was running long before the edit, unless clocks differ by half of the time for which members are remembered.
    pub(super) fn yield_to_late_edit(&mut self, gid: &Gid, groups: &mut Groups) {
        let Some(roster) = self.rosters.get(gid) else { return };
        let Some(own) = self.declarations.naming(gid, &self.me) else { return };
        let Some(stamp) = roster.shared().base_stamp().filter(|_| !gid.is_all()) else { return };
        let Some(age) = self.clock.duration_since(stamp.time) else { return };
        let is_late = self.now.as_micros() >= age.as_micros() + self.forget_after.as_micros() / 2;
        if is_late && !roster.shared().seats(&self.me) && !roster.overrules(own) {
            let overruled = [((self.me, own.started), stamp)].into();
            self.write(gid, Side::Shared, Layer { overruled, is_public: true, ..Layer::default() }, groups);
        }
    }
}
