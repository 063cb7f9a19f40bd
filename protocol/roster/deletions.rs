//! Deleted groups. A node keeps thousands of them, and compares only the last few.
//!
//! A deletion before the *horizon* is *dormant*: it is in no hash, no query lists it, and a node that has forgotten it does not take it back.
//! The horizon is the time of a stamp, and merges by maximum. It drops nothing, so a wrong clock can do no harm by it.
//!
//! A node that has missed a dormant deletion still holds the group, and so names it in each query. The answer has the deletion.
//! A newcomer also gets those that have not expired, so that they outlast a rolling restart without disks.

use super::{exchange::Purpose, layers::Roster, machine::Rosters, snapshot::Snapshot};
use crate::{
    bounds::Bounded,
    group::Groups,
    identity::{Gid, Nid},
    time::UnixMicros,
};

/// The most deletions after the horizon. Half of them stay when it moves. A guess: a query then lists less than one edit sends.
const MAX_FRESH_DELETIONS: usize = 16;

impl Rosters {
    /// Returns the time before which deletions are left out of a comparison, given the horizon.
    pub(super) fn horizon_for(&self, purpose: Purpose, horizon: UnixMicros) -> UnixMicros {
        match purpose {
            Purpose::Join => horizon.min(self.expiry()),
            Purpose::Repair | Purpose::Reply | Purpose::Hold => horizon,
        }
    }

    /// Returns the time before which deletions have expired.
    fn expiry(&self) -> UnixMicros {
        self.clock.saturating_sub(self.forget_after)
    }

    /// Returns whether a peer offers a dormant deletion that this node has no use for. The peer can have an earlier horizon.
    pub(super) fn has_forgotten(&self, offered: &Snapshot, purpose: Purpose) -> bool {
        offered.shared.deleted_at().is_some_and(|time| time < self.horizon_for(purpose, self.horizon))
            && !self.rosters.contains_key(&offered.gid)
            && self.declarations.all_naming(&offered.gid).next().is_none()
    }

    /// Returns the rosters that are compared with a peer, in the order of their names. A deletion before the horizon is left out, unless
    /// its group is `named`, or either node declares it.
    pub(super) fn compared<'a>(
        &'a self,
        peer: &Nid,
        horizon: UnixMicros,
        named: impl IntoIterator<Item = &'a Gid>,
    ) -> Vec<&'a Roster> {
        let is_dormant = |roster: &Roster| roster.deleted_at().is_some_and(|time| time < horizon);
        let declarations = [&self.me, peer].map(|nid| self.declarations.of(nid));
        let declared = declarations.into_iter().flatten().flat_map(|declaration| &declaration.groups);
        let woken = declared.chain(named).filter_map(|gid| self.rosters.get(gid)).filter(|roster| is_dormant(roster));
        let mut rosters = Vec::from_iter(self.rosters.active().filter(|roster| !is_dormant(roster)));
        rosters.extend(self.rosters.archived_since(horizon).chain(woken));
        rosters.sort_by_key(|roster| &roster.gid);
        rosters.dedup_by(|one, other| one.gid == other.gid);
        rosters
    }

    /// Takes a later horizon. One from a clock that is ahead would make every new deletion dormant.
    pub(super) fn raise_horizon(&mut self, horizon: UnixMicros) {
        self.horizon = self.horizon.max(horizon).min(self.clock);
    }

    /// Moves the horizon if too many deletions follow it, or some of them have expired.
    pub(super) fn advance_horizon(&mut self) {
        let times =
            self.rosters.active().chain(self.rosters.archived_since(self.horizon)).filter_map(Roster::deleted_at);
        let mut fresh = Vec::from_iter(times.filter(|time| *time >= self.horizon));
        fresh.sort_unstable();
        let most = self.bounds.or(Bounded::FreshDeletions, MAX_FRESH_DELETIONS);
        let excess = if fresh.len() > most { fresh.len() - most / 2 } else { 0 };
        let expired = fresh.partition_point(|time| *time < self.expiry());
        if let Some(last) = fresh[..excess.max(expired)].last() {
            self.raise_horizon(last.next());
        }
        self.rosters.archive_before(self.horizon);
    }

    /// Plans a comparison with a peer that has arrived, if it was in a group whose deletion no hash shows.
    pub(super) fn remind_of_deletions(&mut self, peer: &Nid) {
        let is_missed = |roster: &Roster| {
            roster.deleted_at().is_some_and(|time| time < self.horizon) && roster.shared().mentions(peer)
        };
        if !self.horizon.is_zero() && (self.rosters.archive_mentions(peer) || self.rosters.active().any(is_missed)) {
            self.news.behind.insert(*peer);
        }
    }

    /// Keeps the number of rosters within its bound, with that of this group.
    pub(super) fn make_room_for_roster(&mut self, gid: &Gid, groups: &Groups) {
        let (held, most) = self.fill();
        for _ in most..held + usize::from(!self.rosters.contains_key(gid)) {
            self.forget_oldest_roster(gid, groups);
        }
    }

    /// Forgets a group that has no view here: one without edits, or else the one that was deleted first, or else the one that was put first.
    /// One that overrules a declaration comes last, because that would count again.
    fn forget_oldest_roster(&mut self, spared: &Gid, groups: &Groups) {
        let may_go = |roster: &&Roster| !groups.has(&roster.gid) && roster.gid != *spared;
        let overrules = |roster: &Roster| {
            let overruled = roster.shared().overruled.keys();
            let mut declared = overruled.filter_map(|(nid, _)| self.declarations.naming(&roster.gid, nid));
            declared.any(|declaration| roster.overrules(declaration))
        };
        let rank = |roster: &&Roster| {
            let is_gone = roster.base().map_or(roster.is_unedited(), |base| base.put.is_none());
            (overrules(roster), !is_gone, roster.shown)
        };
        let archived = || self.rosters.archived_by_time().filter(may_go);
        let of_archive = archived().find(|roster| !overrules(roster)).or_else(|| archived().next());
        let Some(roster) = self.rosters.active().filter(may_go).chain(of_archive).min_by_key(rank) else { return };
        let gid = roster.gid.clone();
        if let Some(time) = roster.deleted_at() {
            self.raise_horizon(time.next());
        }
        self.remove_roster(&gid);
        self.overflows += 1;
    }
}
