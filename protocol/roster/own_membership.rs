//! The [`OwnMembership`] of this node in each group, from which gossip takes the beginning and the end of its stay.

use std::time::Duration;

use super::{layers::Roster, machine::Rosters};
use crate::{
    clock::HybridTime,
    group::Groups,
    identity::{Gid, Nid},
    own_membership::{Interruption, OwnMembership},
    time::UnixMicros,
};

impl Rosters {
    /// Notes the time since the node started, and that of its hybrid clock. Call this before each input.
    pub const fn set_time(&mut self, now: Duration, stamp: HybridTime) {
        self.now = now;
        self.hybrid_time = stamp;
    }

    /// Returns what the views of a group have said of this node.
    pub fn own_membership(&self, gid: &Gid) -> OwnMembership {
        if gid.is_all() {
            // a node that was removed from `all` still needs the news of membership
            return self.own_membership_in_all;
        }
        self.rosters.get(gid).map_or(OwnMembership::NONE, |roster| roster.own_membership)
    }

    /// Returns the last time in which shared edits had a node out of a group that it is in now.
    pub fn interruption(&self, gid: &Gid, nid: &Nid) -> Option<Interruption> {
        let roster = self.rosters.get(gid).filter(|roster| roster.follows && !gid.is_all())?;
        let hybrid = |time: UnixMicros| HybridTime::new(time.get());
        if let Some(removed) = roster.shared().removal(nid) {
            let has_declared = roster.shares(nid, &self.declarations);
            return has_declared.then(|| Interruption { removed: hybrid(removed), returned: None });
        }
        let back = roster.shared().returns.get(nid)?;
        Some(Interruption { removed: hybrid(back.removed), returned: Some(hybrid(back.listed)) })
    }

    /// Returns the stamp of the shared edit that lists a node in a group, if it is later than `stamp`.
    pub fn shared_listing_after(&self, gid: &Gid, nid: &Nid, stamp: HybridTime) -> Option<HybridTime> {
        let roster = self.rosters.get(gid).filter(|roster| roster.follows && !gid.is_all())?;
        let shared = roster.shared();
        let edit = shared.marks.get(nid).map(|mark| mark.stamp).max(shared.base_stamp())?.hybrid_time();
        (edit > stamp && roster.listing(nid) == Some(edit)).then_some(edit)
    }

    /// Returns the stamp of the last edit of a group that this node has heard of.
    pub fn last_edit(&self, gid: &Gid) -> HybridTime {
        self.rosters.get(gid).map_or(HybridTime::ZERO, |roster| roster.latest(None).hybrid_time())
    }

    /// Returns the stamp of the last private edit that has listed nodes in a group.
    pub fn last_private_listing(&self, gid: &Gid) -> HybridTime {
        let Some(Roster { private, .. }) = self.rosters.get(gid) else { return HybridTime::ZERO };
        let adds = private.marks.values().filter(|mark| mark.seat.is_some()).map(|mark| mark.stamp);
        adds.chain(private.base_stamp()).max().unwrap_or_default().hybrid_time()
    }

    fn enter_all(&mut self) {
        self.own_membership_in_all = OwnMembership::Listed { since: self.now, edit: Some(self.hybrid_time) };
    }

    /// Notes that an operator brings this node together with others. If it has always been alone, it is a newcomer in their `all`.
    pub fn note_introduction(&mut self, groups: &Groups) {
        let is_alone = groups.entry(&Gid::all()).is_ok_and(|all| all.members.len() <= 1);
        if self.is_watching && is_alone && self.absent.is_empty() && self.expelled.is_empty() {
            self.enter_all();
        }
    }

    /// Returns whether a shared edit has removed this node from a group other than `all`.
    pub fn has_left_gossip(&self, gid: &Gid) -> bool {
        !gid.is_all() && self.has_removed(gid, &self.me)
    }

    /// Returns whether a shared put has left this member out. That shows its removal even without a mark: the bound on removals
    /// may have dropped that, or the caller's view no longer listed the member.
    fn has_lost_seat(&self, gid: &Gid) -> bool {
        self.rosters.get(gid).is_some_and(|roster| {
            (roster.has_lost_seat || matches!(roster.own_membership, OwnMembership::Listed { .. }))
                && roster.follows
                && roster.private.base.is_none()
                && !roster.private.marks.contains_key(&self.me)
                && roster.shared().put().is_some()
                && !roster.shares(&self.me, &self.declarations)
        })
    }

    /// Brings this node's membership up to date after a view has come or gone, or the seat of this node may have changed.
    pub(super) fn update_own_membership(&mut self, gid: &Gid, groups: &Groups) {
        if gid.is_all() {
            return self.update_own_membership_in_all(gid);
        }
        let is_listed = groups.lists(gid, &self.me);
        let has_lost_seat = groups.has(gid) && !is_listed && self.has_lost_seat(gid);
        let is_removed = !groups.has(gid) || self.has_left_gossip(gid) || has_lost_seat;
        let Some(roster) = self.rosters.get_mut(gid) else { return };
        roster.has_lost_seat = has_lost_seat;
        let since = roster.own_membership.since().unwrap_or(self.now);
        let own_membership = match roster.own_membership {
            _ if is_removed => OwnMembership::Removed { edit: roster.removal(&self.me) },
            listed @ OwnMembership::Listed { .. } => listed,
            _ if is_listed => OwnMembership::Listed { since, edit: roster.listing(&self.me) },
            _ => OwnMembership::Unlisted { since, own_put: roster.own_put() },
        };
        if std::mem::replace(&mut roster.own_membership, own_membership).since().is_some()
            && is_removed
            && groups.has(gid)
        {
            self.services.entered.insert(gid.clone());
        }
    }

    /// Begins a new membership when this node returns to `all`, so that it is not owed the rumors of the time between.
    fn update_own_membership_in_all(&mut self, all: &Gid) {
        let is_removed = self.has_removed(all, &self.me);
        if std::mem::replace(&mut self.is_removed_from_all, is_removed) && !is_removed {
            self.enter_all();
            self.services.entered.insert(all.clone());
        }
    }
}

impl Roster {
    /// Returns the stamp of the shared edit that has removed a node.
    fn removal(&self, nid: &Nid) -> Option<HybridTime> {
        Some(HybridTime::new(self.shared().removal(nid)?.get()))
    }

    /// Returns the stamp of the edit that lists a node, or `None` if only its declaration does.
    fn listing(&self, nid: &Nid) -> Option<HybridTime> {
        self.assigned_seat(nid)?;
        let stamp = self.mark(nid).map(|mark| mark.stamp).max(self.base().map(|base| base.stamp))?;
        Some(stamp.hybrid_time())
    }

    /// Returns the stamp of a put that this node has made for itself. The members of a shared put come to list this node only by a
    /// further edit, whatever it has put.
    fn own_put(&self) -> Option<HybridTime> {
        self.private.base_stamp().filter(|_| self.shared().put().is_none()).map(|stamp| stamp.hybrid_time())
    }
}
