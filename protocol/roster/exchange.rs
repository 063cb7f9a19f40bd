//! Compares shared layers with a peer.
//!
//! ```text
//! A -- RosterQuery(the hash of each layer that concerns B) --> B
//! A <-- RosterPage(the layers that concern A, and differ) ---- B    and so on, page by page
//! ```
//!
//! A node only takes layers from answers, so they come from the address that it has chosen. If the hashes show that A knows more, B
//! asks in return.

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};

use super::{
    declarations::Declaration,
    layer::{Layer, fold},
    layers::Roster,
    machine::Rosters,
    snapshot::Snapshot,
    stamp::Stamp,
    written,
};
use crate::{
    call::CallError,
    group::Groups,
    identity::{Gid, Nid, NodeAddr},
    peer,
    swim::PAGE,
    time::UnixMicros,
    value::Value,
};

/// The bytes of options that take the room of one node on a page.
const BYTES_PER_NODE: usize = 128;

/// Why a node asks for layers.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Purpose {
    /// It has just started, and also needs the groups that were only put locally.
    Join,
    /// One of the two may lack an edit.
    Repair,
    /// The peer has asked first, and need not ask again.
    Reply,
    /// It has joined through the receiver, which is to hold the groups that it was started in. The answer has no layers.
    Hold,
}

/// Asks for the layers that differ.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct RosterQuery {
    purpose: Purpose,
    /// The last group of the previous page.
    after: Option<Gid>,
    /// The hash of each layer, and the stamp of its base.
    held: BTreeMap<Gid, (u64, Option<Stamp>)>,
    /// The groups that were only put locally, and that the receiver has entered later.
    offered_sets: BTreeSet<Gid>,
    /// The sender's groups of which it knows no put.
    lacking_sets: BTreeSet<Gid>,
    /// Whether the sender has its members from a disk, and so not from pages that carry their declarations.
    is_restored: bool,
    /// The time before which the sender's deletions are dormant.
    #[serde(default, skip_serializing_if = "UnixMicros::is_zero")]
    horizon: UnixMicros,
    /// The further groups of which the sender has a view. The receiver may have their dormant deletions.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    shown: BTreeSet<Gid>,
    /// Those of `lacking_sets` that a joining sender was started in. The news of its start may reach the receiver after the query.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    declared: BTreeSet<Gid>,
}

/// The answer to a [`RosterQuery`].
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct RosterPage {
    /// The rosters that differ. For a node that joins, also all that list it.
    pub rosters: Vec<Snapshot>,
    /// Whether further ones follow.
    pub has_more: bool,
    /// The time before which the sender's deletions are dormant.
    #[serde(default, skip_serializing_if = "UnixMicros::is_zero")]
    horizon: UnixMicros,
}

impl RosterQuery {
    /// Returns why the sender asks.
    pub const fn purpose(&self) -> Purpose {
        self.purpose
    }

    /// Returns the query as an argument of a call.
    pub fn to_value(&self) -> Value {
        // numbers and names can always be written
        written::write(self).unwrap_or_default().into()
    }

    /// Reads such an argument.
    ///
    /// # Errors
    /// If it is malformed.
    pub fn from_value(value: &Value) -> Result<RosterQuery, CallError> {
        written::read(value.as_str())
    }
}

impl RosterPage {
    /// Returns the page as an answer.
    ///
    /// # Errors
    /// If options are too long.
    pub fn to_value(&self) -> Result<Value, CallError> {
        written::write(self).map(Value::from)
    }

    /// Reads such an answer, at a time of day in microseconds.
    ///
    /// # Errors
    /// If it is malformed.
    pub fn from_value(value: &Value, clock: u64) -> Result<RosterPage, CallError> {
        let page: RosterPage = written::read(value.as_str())?;
        for snapshot in &page.rosters {
            snapshot.check(UnixMicros::new(clock))?;
        }
        Ok(page)
    }
}

impl Rosters {
    /// Returns the hash of the shared layers that concern both this node and a peer, and of the locally put sets that one of them has to
    /// copy. It is 0 if there are none.
    pub fn hash_for(&self, peer: &Nid) -> u64 {
        let common =
            self.concerning(peer, None, self.horizon).filter(|roster| roster.concerns(&self.me, &self.declarations));
        let named = |roster: &Roster| {
            // this differs if one of two members has not copied the set yet
            let has_set = roster.founding_put().is_some()
                && [peer, &self.me].iter().all(|nid| roster.lists(nid, &self.declarations));
            fold(roster.gid.as_str().bytes().map(u64::from).chain([roster.hash(), has_set.into()]))
        };
        let copied = self.rosters.active().filter(|roster| roster.shared().is_empty() && self.is_copied(roster, peer));
        common.chain(copied).map(named).fold(0, u64::wrapping_add)
    }

    fn concerning(&self, peer: &Nid, after: Option<&Gid>, horizon: UnixMicros) -> impl Iterator<Item = &Roster> {
        self.compared(peer, horizon, []).into_iter().filter(move |roster| {
            Some(&roster.gid) > after && !roster.shared().is_empty() && roster.concerns(peer, &self.declarations)
        })
    }

    /// Creates the query for the first page, or for the one after a group.
    pub fn query(&self, peer: &Nid, purpose: Purpose, after: Option<Gid>, groups: &Groups) -> RosterQuery {
        let held = self.concerning(peer, after.as_ref(), self.horizon_for(purpose, self.horizon));
        let held =
            BTreeMap::from_iter(held.map(|roster| (roster.gid.clone(), (roster.hash(), roster.shared().base_stamp()))));
        let shown =
            groups.names().filter(|gid| !gid.is_all() && Some(*gid) > after.as_ref() && !held.contains_key(*gid));
        let names = |is_meant: &dyn Fn(&Roster) -> bool| {
            self.rosters
                .active()
                .filter(|roster| Some(&roster.gid) > after.as_ref() && is_meant(roster))
                .map(|roster| roster.gid.clone())
                .collect()
        };
        RosterQuery {
            purpose,
            horizon: self.horizon,
            shown: shown.cloned().collect(),
            held,
            offered_sets: names(&|roster| self.offers_set(roster, peer)),
            lacking_sets: names(&|roster| self.lacks_set(roster)),
            declared: names(&|roster| purpose == Purpose::Join && self.is_new_in(roster)),
            is_restored: self.rosters.active().any(|roster| roster.is_stored),
            after,
        }
    }

    /// Returns whether this node has to ask the sender of a query in return.
    pub fn owes_query(&self, query: &RosterQuery) -> bool {
        let differs = |gid: &Gid, hash: u64| self.rosters.get(gid).is_none_or(|roster| roster.hash() != hash);
        let lacks_set = |gid: &Gid| self.rosters.get(gid).is_some_and(|roster| self.lacks_set(roster));
        let may_hide_deletions = !query.horizon.is_zero();
        query.purpose != Purpose::Reply
            && (may_hide_deletions
                || query.held.iter().any(|(gid, (hash, _))| differs(gid, *hash))
                || query.offered_sets.iter().any(lacks_set))
    }

    /// Answers the query of a peer.
    pub fn answer(&self, peer: &Nid, query: &RosterQuery, groups: &Groups) -> RosterPage {
        let mut page = RosterPage { horizon: self.horizon, ..RosterPage::default() };
        let mut size = 0;
        let horizon = self.horizon.max(query.horizon);
        let named = query.held.keys().chain(&query.shown);
        let compared = self.compared(peer, self.horizon_for(query.purpose, horizon), named);
        let wanted = compared.into_iter().filter(|roster| Some(&roster.gid) > query.after.as_ref());
        for snapshot in wanted.filter_map(|roster| self.difference(roster, peer, query, groups)) {
            size += 1
                + snapshot.len()
                + (snapshot.shared.option_bytes() + snapshot.private.option_bytes()) / BYTES_PER_NODE;
            if size > PAGE && !page.rosters.is_empty() {
                page.has_more = true;
                break;
            }
            page.rosters.push(snapshot);
        }
        page
    }

    /// Returns what a peer may lack of a roster.
    fn difference(&self, roster: &Roster, peer: &Nid, query: &RosterQuery, groups: &Groups) -> Option<Snapshot> {
        let gid = &roster.gid;
        let (hash, base) = query.held.get(gid).copied().unwrap_or_default();
        let enters = query.declared.contains(gid) && groups.lists(gid, &self.me);
        let differs =
            ![0, hash].contains(&roster.hash()) && (hash != 0 || enters || roster.concerns(peer, &self.declarations));
        let is_listed = enters || groups.has(gid) && roster.lists(peer, &self.declarations);
        let joins = query.purpose == Purpose::Join;
        let needs_set = query.lacking_sets.contains(gid) && self.offers_set(roster, peer);
        if !(differs || needs_set || joins && is_listed) {
            return None;
        }
        let mut snapshot = self.snapshot(roster, groups);
        if !differs {
            snapshot.shared = Layer::default();
        }
        snapshot.shared.base.take_if(|held| Some(held.stamp) == base);
        if joins || needs_set || hash == 0 {
            snapshot.private = roster.inheritance();
            if gid.is_all() {
                // a put of `all` on one node says nothing about the cluster
                snapshot.private.base = None;
                snapshot.private.marks.retain(|_, mark| mark.stamp.is_relayed() && roster.private.base.is_none());
            }
        }
        if is_listed && (joins || hash == 0) {
            let is_wanted = |declaration: &Declaration| !joins || query.is_restored || !self.is_on_pages(declaration);
            snapshot.declarers =
                self.declarers(roster, |declaration| is_wanted(declaration) && groups.lists(gid, &declaration.nid));
        }
        Some(snapshot)
    }

    /// Returns whether a newcomer gets a declaration with the pages of this node's members.
    fn is_on_pages(&self, declaration: &Declaration) -> bool {
        !declaration.is_partial && declaration.groups.len() <= peer::MAX_LISTED_GROUPS
    }

    /// Takes the rosters of a page. `watch` is asked for each member that this node has not met, and says whether the membership has
    /// room for it.
    ///
    /// # Errors
    /// [`Busy`](crate::call::ErrorKind::Busy) if there is no room. Nothing has changed then.
    pub fn take_page(
        &mut self,
        page: RosterPage,
        purpose: Purpose,
        watch: &mut dyn FnMut(&NodeAddr) -> bool,
        groups: &mut Groups,
    ) -> Result<(), CallError> {
        self.check_room(&page.rosters)?;
        self.raise_horizon(page.horizon);
        for mut snapshot in page.rosters {
            let gid = snapshot.gid.clone();
            if self.has_forgotten(&snapshot, purpose) {
                continue;
            }
            let hash = self.rosters.get(&gid).map_or(0, |roster| roster.hash());
            let joins = purpose == Purpose::Join;
            let inherits = self.inherits(&snapshot, joins, groups);
            if !inherits {
                let relayed = std::mem::take(&mut snapshot.private);
                if self.rosters.contains_key(&gid) {
                    self.date_view(&gid, &relayed);
                }
            }
            if let Some(stamp) = snapshot.shared.base_stamp()
                && snapshot.shared.mentions(&self.me)
                && let Some(roster) = self.rosters.get_mut(&gid)
            {
                roster.drop_copy_before(stamp, &self.me);
            }
            self.take_in(snapshot, watch, groups);
            self.yield_to_late_edit(&gid, groups);
            if !joins && (inherits || self.rosters.get(&gid).is_some_and(|roster| roster.hash() != hash)) {
                let neighbours = groups.entry(&gid).ok().and_then(|entry| entry.members.around(&self.me));
                for neighbour in neighbours.into_iter().flatten() {
                    self.note_behind(&gid, &neighbour, groups);
                }
            }
        }
        Ok(())
    }
}
