//! Compares shared layers with a peer.
//!
//! ```text
//! A -- RosterQuery(the hash of each layer that concerns B) --> B
//! A <-- RosterPage(the layers that concern A, and differ) ---- B    and so on, page by page
//! ```
//!
//! A node only takes layers from answers, so they come from the address that it has chosen. If the hashes show that A knows more, B
//! asks in return.

use std::{collections::BTreeMap, ops::Bound};

use serde::{Deserialize, Serialize};

use super::{
    declarations::Declaration,
    layer::{Layer, fold},
    layers::{Roster, Side},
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
}

/// Asks for the layers that differ.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct RosterQuery {
    purpose: Purpose,
    /// The last group of the previous page.
    after: Option<Gid>,
    /// The hash of each layer, and the stamp of its base.
    held: BTreeMap<Gid, (u64, Option<Stamp>)>,
}

/// The answer to a [`RosterQuery`].
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct RosterPage {
    /// The rosters that differ. For a node that joins, also all that list it.
    pub rosters: Vec<Snapshot>,
    /// Whether further ones follow.
    pub has_more: bool,
}

impl RosterQuery {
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
            snapshot.check(clock)?;
        }
        Ok(page)
    }
}

impl Rosters {
    /// Returns the hash of the shared layers that concern both this node and a peer, or 0 if there are none.
    pub fn hash_for(&self, peer: &Nid) -> u64 {
        let common = self.concerning(peer, None).filter(|roster| roster.concerns(&self.me, &self.declarations));
        let named = |roster: &Roster| fold(roster.gid.as_str().bytes().map(u64::from).chain([roster.hash()]));
        common.map(named).fold(0, u64::wrapping_add)
    }

    fn rosters_after(&self, after: Option<&Gid>) -> impl Iterator<Item = &Roster> + use<'_> {
        let start = after.map_or(Bound::Unbounded, Bound::Excluded);
        self.rosters.range::<Gid, _>((start, Bound::Unbounded)).map(|(_, roster)| &**roster)
    }

    fn concerning(&self, peer: &Nid, after: Option<&Gid>) -> impl Iterator<Item = &Roster> {
        self.rosters_after(after)
            .filter(|roster| !roster.shared().is_empty() && roster.concerns(peer, &self.declarations))
    }

    /// Creates the query for the first page, or for the one after a group.
    pub fn query(&self, peer: &Nid, purpose: Purpose, after: Option<Gid>) -> RosterQuery {
        let held = self.concerning(peer, after.as_ref());
        let held = held.map(|roster| (roster.gid.clone(), (roster.hash(), roster.shared().base_stamp()))).collect();
        RosterQuery { purpose, after, held }
    }

    /// Returns whether this node has to ask the sender of a query in return.
    pub fn owes_query(&self, query: &RosterQuery) -> bool {
        let differs = |gid: &Gid, hash: u64| self.rosters.get(gid).is_none_or(|roster| roster.hash() != hash);
        query.purpose != Purpose::Reply && query.held.iter().any(|(gid, (hash, _))| differs(gid, *hash))
    }

    /// Answers the query of a peer.
    pub fn answer(&self, peer: &Nid, query: &RosterQuery, groups: &Groups) -> RosterPage {
        let mut page = RosterPage::default();
        let mut size = 0;
        for snapshot in
            self.rosters_after(query.after.as_ref()).filter_map(|roster| self.difference(roster, peer, query, groups))
        {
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
        let differs = ![0, hash].contains(&roster.hash()) && (hash != 0 || roster.concerns(peer, &self.declarations));
        let is_listed = groups.has(gid) && roster.lists(peer, &self.declarations);
        let joins = query.purpose == Purpose::Join;
        if !(differs || joins && is_listed) {
            return None;
        }
        let mut snapshot = self.snapshot(roster, groups);
        if !differs {
            snapshot.shared = Layer::default();
        }
        snapshot.shared.base.take_if(|held| Some(held.stamp) == base);
        if joins || hash == 0 {
            snapshot.private = roster.inheritance();
            if gid.is_all() {
                // a put of `all` on one node says nothing about the cluster
                snapshot.private.base = None;
                snapshot.private.marks.retain(|_, mark| mark.stamp.is_relayed() && roster.private.base.is_none());
            }
        }
        if is_listed && (joins || hash == 0) {
            let is_wanted = |declaration: &Declaration| !(joins && self.is_on_pages(declaration));
            snapshot.declarers =
                self.declarers(roster, |declaration| is_wanted(declaration) && groups.lists(gid, &declaration.nid));
        }
        Some(snapshot)
    }

    /// Returns whether a newcomer gets a declaration with the pages of this node's members.
    pub(super) fn is_on_pages(&self, declaration: &Declaration) -> bool {
        !declaration.is_partial && declaration.groups.len() < peer::MAX_GROUPS && !self.is_expelled(&declaration.nid)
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
        for mut snapshot in page.rosters {
            let gid = snapshot.gid.clone();
            let hash = self.rosters.get(&gid).map_or(0, |roster| roster.hash());
            if !self.inherits(&snapshot, purpose, groups) {
                let relayed = std::mem::take(&mut snapshot.private);
                if self.rosters.contains_key(&gid) {
                    self.date_view(&gid, &relayed);
                }
            }
            self.take_in(snapshot, watch, groups);
            if purpose != Purpose::Join && self.rosters[&gid].hash() != hash {
                let neighbours = groups.entry(&gid).ok().and_then(|entry| entry.members.around(&self.me));
                for neighbour in neighbours.into_iter().flatten() {
                    self.note_behind(&gid, &neighbour, groups);
                }
            }
        }
        Ok(())
    }

    /// Returns whether this node copies the private edits in a snapshot: it is new in the group, and they keep it there.
    fn inherits(&self, snapshot: &Snapshot, purpose: Purpose, groups: &Groups) -> bool {
        let gid = &snapshot.gid;
        let mut offered = Roster::new(gid.clone());
        offered.private = snapshot.private.clone();
        offered.merge(Side::Shared, snapshot.shared.clone());
        let roster = self.rosters.get(gid);
        if let Some(roster) = roster {
            offered.merge(Side::Shared, roster.shared().clone());
        }
        let is_new = match roster {
            // it has deleted the group for itself, so only a later edit brings it back
            Some(roster) if roster.private.base.is_some() => {
                !groups.has(gid) && offered.shared().latest(Some(&self.me)) > roster.private.latest(None)
            }
            Some(roster) => !groups.has(gid) || purpose == Purpose::Join && !roster.is_stored,
            None => true,
        };
        is_new && offered.lists(&self.me, &self.declarations)
    }
}
