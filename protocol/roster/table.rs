//! [`RosterTable`]: the rosters of a node. Thousands of them can be [dormant](super::deletions), so it keeps these apart, and no probe
//! looks at them.

use std::{
    collections::{BTreeMap, BTreeSet, btree_map::Entry},
    ops::Index,
};

use super::layers::Roster;
use crate::{
    identity::{Gid, Nid},
    time::UnixMicros,
};

#[derive(Debug, Default)]
pub(super) struct RosterTable {
    active: BTreeMap<Gid, Box<Roster>>,
    /// `None` until a deletion is dormant, so that an idle node is small.
    archive: Option<Box<Archive>>,
}

/// The rosters that hold nothing but a dormant deletion. One that changes becomes active again.
#[derive(Debug, Default)]
struct Archive {
    rosters: BTreeMap<Gid, Box<Roster>>,
    by_time: BTreeSet<(UnixMicros, Gid)>,
    /// How often they mention each node.
    mentions: BTreeMap<Nid, usize>,
}

impl Archive {
    fn insert(&mut self, roster: Box<Roster>) {
        for nid in roster.shared().marked() {
            *self.mentions.entry(nid).or_default() += 1;
        }
        self.by_time.insert((roster.deleted_at().unwrap_or_default(), roster.gid.clone()));
        self.rosters.insert(roster.gid.clone(), roster);
    }

    fn remove(&mut self, gid: &Gid) -> Option<Box<Roster>> {
        let roster = self.rosters.remove(gid)?;
        for nid in roster.shared().marked() {
            if let Entry::Occupied(mut count) = self.mentions.entry(nid) {
                *count.get_mut() -= 1;
                if *count.get() == 0 {
                    count.remove();
                }
            }
        }
        self.by_time.remove(&(roster.deleted_at().unwrap_or_default(), gid.clone()));
        Some(roster)
    }
}

impl RosterTable {
    pub(super) fn len(&self) -> usize {
        self.active.len() + self.archive.as_ref().map_or(0, |archive| archive.rosters.len())
    }

    pub(super) fn get(&self, gid: &Gid) -> Option<&Roster> {
        self.active.get(gid).map(Box::as_ref).or_else(|| self.archived(gid))
    }

    pub(super) fn contains_key(&self, gid: &Gid) -> bool {
        self.get(gid).is_some()
    }

    pub(super) fn get_mut(&mut self, gid: &Gid) -> Option<&mut Roster> {
        self.activate(gid);
        self.active.get_mut(gid).map(Box::as_mut)
    }

    pub(super) fn get_or_create(&mut self, gid: &Gid) -> &mut Roster {
        self.activate(gid);
        self.active.entry(gid.clone()).or_insert_with(|| Box::new(Roster::new(gid.clone())))
    }

    pub(super) fn remove(&mut self, gid: &Gid) {
        self.activate(gid);
        self.active.remove(gid);
    }

    fn activate(&mut self, gid: &Gid) {
        if let Some(roster) = self.archive.as_mut().and_then(|archive| archive.remove(gid)) {
            self.active.insert(gid.clone(), roster);
        }
    }

    /// Archives the deletions before a time, unless this node has made private edits of their groups.
    pub(super) fn archive_before(&mut self, horizon: UnixMicros) {
        let is_dormant = |_: &Gid, roster: &mut Box<Roster>| {
            roster.deleted_at().is_some_and(|time| time < horizon)
                && roster.private.is_empty()
                && roster.self_removals.is_empty()
                && roster.barred.is_empty()
        };
        for (_, roster) in self.active.extract_if(.., is_dormant) {
            self.archive.get_or_insert_default().insert(roster);
        }
    }

    /// Iterates over the rosters that are not archived, in the order of their names. Only these seat a node or have private edits.
    pub(super) fn active(&self) -> impl Iterator<Item = &Roster> + Clone {
        self.active.values().map(Box::as_ref)
    }

    pub(super) fn active_mut(&mut self) -> impl Iterator<Item = &mut Roster> {
        self.active.values_mut().map(Box::as_mut)
    }

    pub(super) fn all(&self) -> impl Iterator<Item = &Roster> {
        self.active().chain(self.archive.iter().flat_map(|archive| archive.rosters.values().map(Box::as_ref)))
    }

    pub(super) fn archived(&self, gid: &Gid) -> Option<&Roster> {
        self.archive.as_ref()?.rosters.get(gid).map(Box::as_ref)
    }

    /// Iterates over the archived rosters, from the one that was deleted first.
    pub(super) fn archived_by_time(&self) -> impl DoubleEndedIterator<Item = &Roster> {
        self.archive.iter().flat_map(|archive| archive.by_time.iter().map(|(_, gid)| &*archive.rosters[gid]))
    }

    /// Iterates over the archived rosters that were deleted at this time or later.
    pub(super) fn archived_since(&self, since: UnixMicros) -> impl Iterator<Item = &Roster> {
        self.archived_by_time().rev().take_while(move |roster| roster.deleted_at() >= Some(since))
    }

    pub(super) fn archive_mentions(&self, nid: &Nid) -> bool {
        self.archive.as_ref().is_some_and(|archive| archive.mentions.contains_key(nid))
    }

    /// Returns how many nodes the archived rosters name together.
    pub(super) fn archived_nodes(&self) -> usize {
        self.archive.as_ref().map_or(0, |archive| archive.mentions.values().sum())
    }
}

impl Index<&Gid> for RosterTable {
    type Output = Roster;

    fn index(&self, gid: &Gid) -> &Roster {
        self.archived(gid).unwrap_or_else(|| &self.active[gid])
    }
}
