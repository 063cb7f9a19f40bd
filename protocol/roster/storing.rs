//! Rosters across a restart.
//!
//! The state file has each view, and the roster beside it. The files of releases without rosters have only current views, so a
//! view without a matching roster counts as a private put, at the time of the last write: the node had the earlier edits as plain
//! calls, and has missed the later ones.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
};

use serde::{Deserialize, Serialize};

use super::{
    declarations::Declaration,
    layer::{Base, Layer, Mark},
    layers::Side,
    machine::Rosters,
    snapshot::Snapshot,
    stamp::Stamp,
    written::{self, WrittenNode},
};
use crate::{
    call::CallError,
    group::{Group, GroupConfig, Groups},
    identity::{Gid, Nid, NodeAddr},
    time::UnixMicros,
};

/// A roster in the state file.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct StoredRoster {
    /// Both layers, and the declarers.
    pub roster: Snapshot,
    /// The hash of the entry of the view that was stored with it, if there was one.
    view: Option<Nid>,
    /// Whether the file has another view now.
    #[serde(skip)]
    is_outdated: bool,
}

/// What the state file has of the groups.
#[derive(Debug)]
pub struct StoredGroups<'a> {
    /// The views, `all` first, with the members that had failed.
    pub views: Vec<(GroupConfig, Group)>,
    /// The rosters.
    pub rosters: BTreeMap<Gid, StoredRoster>,
    /// The members that had left each group.
    pub left: &'a BTreeMap<Gid, Group>,
    /// The lives of the members of the cluster.
    pub lives: &'a BTreeMap<Nid, u64>,
    /// When the file was last written, in microseconds since 1970.
    pub written_at: Option<u64>,
}

impl StoredRoster {
    /// Reads an entry, given that of the view. Returns `None` if it is invalid.
    pub(crate) fn read(text: &str, view: Option<&str>) -> Option<StoredRoster> {
        let stored: StoredRoster = written::read(Some(text)).ok()?;
        stored.roster.check(UnixMicros::new(u64::MAX / 2)).ok()?;
        Some(StoredRoster { is_outdated: stored.view != view.map(Nid::of_json), ..stored })
    }
}

impl Rosters {
    pub(crate) fn names(&self) -> impl Iterator<Item = &Gid> {
        self.rosters.all().map(|roster| &roster.gid)
    }

    /// Iterates over the groups whose rosters have changed or gone after a [version](Self::version), if these are known.
    pub(crate) fn changed_since(&self, version: u64) -> Option<impl Iterator<Item = &Gid>> {
        self.journal.since(version)
    }

    /// Returns the [version](Self::version) of the last change of a roster.
    pub(crate) fn version_of(&self, gid: &Gid) -> Option<u64> {
        self.rosters.get(gid).map(|roster| roster.version)
    }

    /// Returns the entry of a roster, given the hash of that of its view.
    pub(crate) fn store(&self, gid: &Gid, view: Option<Nid>) -> Result<String, CallError> {
        let mut snapshot = Snapshot::new(gid.clone());
        if let Some(roster) = self.rosters.get(gid) {
            snapshot.shared = roster.shared().clone();
            snapshot.private = roster.private.clone();
            snapshot.declarers = self.declarers(roster, |_| view.is_some() || roster.has_dropped_view);
            snapshot.is_restricted = [roster.shared(), &roster.private]
                .into_iter()
                .filter_map(Layer::put)
                .any(|put| put.restricted.is_some());
        }
        written::write(&StoredRoster { roster: snapshot, view, is_outdated: false })
    }

    /// Continues with what a former process has left, at a time of day in microseconds. Returns the groups for which there is no room.
    pub fn restore(&mut self, stored: StoredGroups<'_>, clock: u64, groups: &mut Groups) -> Vec<(Gid, CallError)> {
        let StoredGroups { views, mut rosters, left, lives, written_at } = stored;
        let written = Stamp::relayed(UnixMicros::new(written_at.unwrap_or(0).min(clock))).max(Stamp::UNDATED);
        self.undeclared.clone_from(lives);
        let mut names = BTreeSet::from_iter(rosters.keys().cloned());
        let mut refused = Vec::new();
        let mut all = Arc::default();
        for (config, members) in views {
            let gid = config.gid.clone();
            match groups.put(config, members) {
                Ok(view) if gid.is_all() => all = view,
                Ok(_) => {}
                Err(why) => refused.push((gid.clone(), why)),
            }
            names.insert(gid);
        }
        let is_of_earlier_release = rosters.is_empty();
        for gid in names {
            self.restore_group(
                &gid,
                rosters.remove(&gid),
                left.get(&gid).unwrap_or(&Group::default()),
                lives,
                written,
                groups,
            );
        }
        self.restore_expulsions(&all, is_of_earlier_release, UnixMicros::new(clock), groups);
        self.set_clock(clock);
        refused
    }

    /// Takes the stored members out of the views that are not known to be alive.
    pub fn restore_absences<'a>(&mut self, nodes: impl Iterator<Item = &'a NodeAddr>, groups: &mut Groups) {
        if self.is_watching {
            for node in nodes {
                self.depart(node, groups);
            }
        }
    }

    fn restore_group(
        &mut self,
        gid: &Gid,
        stored: Option<StoredRoster>,
        left: &Group,
        lives: &BTreeMap<Nid, u64>,
        written: Stamp,
        groups: &mut Groups,
    ) {
        let is_current = stored.as_ref().is_some_and(|stored| !stored.is_outdated);
        let mut snapshot = match stored {
            Some(stored) => stored.roster,
            None => Snapshot::new(gid.clone()),
        };
        if !is_current && !gid.is_all() {
            let latest = snapshot.shared.latest(None).max(snapshot.private.latest(None));
            let stamp = Stamp::relayed(latest.next().time).max(written);
            snapshot.private = private_put(gid, stamp, lives, groups);
            // a node that has left returns only if it remembers the group, as one does that has declared it
            snapshot.declarers = left.iter().map(|(_, member)| (WrittenNode(member.node.clone()), 0)).collect();
        }
        for (_, member) in left.iter() {
            if !groups.has_met(&member.nid) {
                self.depart(&member.node, groups);
            }
        }
        let has_dropped_view = !groups.has(gid) && !snapshot.declarers.is_empty();
        for (WrittenNode(node), started) in snapshot.declarers {
            let declaration = Declaration::partial(node, started, gid.clone());
            let declaration = match self.declarations.of(&declaration.nid) {
                Some(held) => declaration.unite(held),
                None => declaration,
            };
            self.declarations.replace(declaration);
        }
        self.rosters.remove(gid);
        let roster = self.roster_mut(gid);
        roster.is_stored = true;
        roster.has_dropped_view = has_dropped_view;
        roster.merge(Side::Shared, snapshot.shared);
        roster.merge(Side::Private, snapshot.private);
        if let Some(roster) = self.rosters.get_mut(gid) {
            roster.settle(&self.me, &self.declarations);
            roster.shown = roster.base().map(|base| base.stamp);
        }
        self.update_own_membership(gid, groups);
        self.update_era(gid, groups);
    }

    /// Expels the nodes again that were removed from `all`, given its stored view.
    fn restore_expulsions(
        &mut self,
        stored: &Group,
        is_of_earlier_release: bool,
        clock: UnixMicros,
        groups: &mut Groups,
    ) {
        let all = Gid::all();
        let Some(roster) = self.rosters.get(&all) else { return };
        let marked = roster.layers().flat_map(Layer::marked).collect();
        // an earlier release has stored a removal only as a member of another group that `all` lacks
        let met = groups.get(&all).unwrap_or_default().only(|member| !stored.contains(&member.nid));
        let removed =
            met.iter().map(|(_, member)| member.nid).filter(|nid| is_of_earlier_release && roster.mark(nid).is_none());
        let marks = removed.map(|nid| (nid, Mark::out(Stamp::relayed(clock)))).collect();
        self.write(&all, Side::Private, Layer { marks, ..Layer::default() }, groups);
        self.refresh(&all, marked, groups);
    }
}

/// Returns the layer that keeps a view as it is. The members that it lacks may have declared the group.
fn private_put(gid: &Gid, stamp: Stamp, lives: &BTreeMap<Nid, u64>, groups: &Groups) -> Layer {
    let base = match groups.entry(gid) {
        Ok(entry) => Base::of(stamp, entry.config.clone(), Arc::clone(&entry.members)),
        Err(_) => Base { stamp, put: None },
    };
    let omitted = lives.iter().filter(|(nid, _)| !base.contains(nid));
    let overruled = omitted.map(|(nid, life)| ((*nid, *life), stamp)).collect();
    Layer { overruled, ..Layer::of_base(base) }
}
