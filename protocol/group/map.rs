//! [`Groups`]: a node's map from names to groups.

use std::{collections::BTreeMap, ops::Bound, sync::Arc};

use super::{
    config::GroupConfig,
    members::{Group, MAX_MEMBERS},
    seat::{Seat, is_sid_of},
    sharing::{SetChange, Sharing},
    table::SharedMembers,
};
use crate::{
    bounds::{Bounded, Bounds},
    call::{CallError, ErrorKind},
    identity::{Gid, Nid, NodeAddr, SID_DIGITS, Sid},
    value::Text,
};

/// The most groups of a node. A guess: enough for one group per user, and few enough to hold.
pub const MAX_GROUPS: usize = 4_096;

/// The most members that the groups of a node have together, beside those of `all`. Each takes a few hundred bytes.
pub const MAX_TOTAL_MEMBERS: usize = MAX_MEMBERS;

/// The most memory that the options of one group take together with the extra fields of its nodes, in bytes. A guess:
/// a message of the largest size, or a key with a short function for each of twenty thousand nodes.
pub const MAX_OPTION_BYTES: usize = 8 << 20;

/// The most memory that the options and extra fields of all groups take together, in bytes. A guess. The nodes of a group
/// are also in `all`, so their keys count twice.
pub const MAX_TOTAL_OPTION_BYTES: usize = 64 << 20;

/// A group of a node.
#[derive(Clone, Debug)]
pub struct Entry {
    /// The members.
    pub members: Arc<Group>,
    /// The configuration that the group was put with. Each put creates a new one, even if it is equal.
    pub config: Arc<GroupConfig>,
}

impl Entry {
    fn option_bytes(&self) -> usize {
        option_bytes(&self.config) + self.members.extra_bytes()
    }
}

/// The times that decide which values of a group outlast its deletion, in microseconds since 1970. 0 stands for an unknown one.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Era {
    /// The put or the declaration by which the node is in the group, or the last deletion if that is later.
    pub began: u64,
    /// The last shared deletion.
    pub deleted: u64,
}

/// A node's map from names to groups.
///
/// ```
/// use chinwag_protocol::{group::Groups, prelude::{Gid, GroupConfig, NodeAddr}};
/// let me = NodeAddr::new("127.0.0.1", 8080);
/// let mut groups = Groups::new(me.clone());
/// let browncs = Gid::new("browncs").unwrap();
/// groups.put(GroupConfig::new(browncs.clone()), [me, NodeAddr::new("127.0.0.1", 8081)].into_iter().collect()).unwrap();
/// assert_eq!(groups.get(&browncs).unwrap().len(), 2);
/// assert_eq!(groups.get(&Gid::all()).unwrap().len(), 2);
/// ```
#[derive(Debug)]
pub struct Groups {
    me: NodeAddr,
    local: Arc<Group>,
    entries: BTreeMap<Gid, Entry>,
    eras: BTreeMap<Gid, Era>,
    storage: SharedStorage,
    bounds: Bounds,
}

/// The memory that this node's sets share with each other, and with those of other nodes of the program.
#[derive(Debug, Default)]
struct SharedStorage {
    table: SharedMembers,
    sharing: Option<Sharing>,
}

impl Groups {
    /// Creates the map of a node that has not met any other.
    pub fn new(me: NodeAddr) -> Groups {
        let local: Arc<Group> = Arc::new([me.clone()].into_iter().collect());
        let all = Entry { members: local.clone(), config: Arc::new(GroupConfig::new(Gid::all())) };
        Groups {
            me,
            local,
            entries: BTreeMap::from([(Gid::all(), all)]),
            eras: BTreeMap::new(),
            storage: SharedStorage::default(),
            bounds: Bounds::default(),
        }
    }

    /// Returns the map with other bounds, which also hold for its rosters.
    #[must_use]
    pub fn within(self, bounds: Bounds) -> Groups {
        Groups { bounds, ..self }
    }

    pub(crate) fn bounds(&self) -> Bounds {
        self.bounds
    }

    /// Returns the most groups.
    pub fn capacity(&self) -> usize {
        self.bounds.or(Bounded::Groups, MAX_GROUPS)
    }

    pub(crate) fn is_full(&self) -> bool {
        self.entries.len() >= self.capacity()
    }

    /// Returns the map, which from now on shares its sets with the maps of other nodes of this program.
    #[must_use]
    pub fn sharing(mut self, sharing: Sharing) -> Groups {
        self.storage.sharing = Some(sharing);
        self
    }

    pub(crate) fn use_table(&mut self, table: SharedMembers) {
        self.storage.table = table;
    }

    /// Returns the members of a group.
    ///
    /// # Errors
    /// [`ErrorKind::UnknownGroup`].
    pub fn get(&self, gid: &Gid) -> Result<Arc<Group>, CallError> {
        if gid.is_local() {
            return Ok(self.local.clone());
        }
        Ok(self.entry(gid)?.members.clone())
    }

    /// Returns a group with its configuration.
    ///
    /// # Errors
    /// [`ErrorKind::UnknownGroup`], also for `local`, which has no configuration.
    pub fn entry(&self, gid: &Gid) -> Result<&Entry, CallError> {
        self.entries.get(gid).ok_or_else(|| unknown(gid))
    }

    /// Returns the era of a group.
    pub fn era(&self, gid: &Gid) -> Era {
        self.eras.get(gid).copied().unwrap_or_default()
    }

    /// Sets the era of a group, or forgets it if the group is gone.
    pub(crate) fn set_era(&mut self, gid: &Gid, era: Era) {
        if self.has(gid) && era != Era::default() {
            self.eras.insert(gid.clone(), era);
        } else {
            self.eras.remove(gid);
        }
    }

    /// Iterates over the names of all groups except `local`.
    pub fn names(&self) -> impl Iterator<Item = &Gid> {
        self.entries.keys()
    }

    /// Iterates over the same names once, starting after `last`.
    pub fn names_after(&self, last: &Gid) -> impl Iterator<Item = &Gid> {
        let after = self.entries.range::<Gid, _>((Bound::Excluded(last), Bound::Unbounded));
        after.chain(self.entries.range::<Gid, _>(..=last)).map(|(gid, _)| gid)
    }

    /// Iterates over the groups, including `all`, that the node with this [`key`](NodeAddr::key) is in.
    pub fn listing(&self, nid: &Nid) -> impl Iterator<Item = (&Gid, &Entry)> {
        self.entries.iter().filter(|(_, entry)| entry.members.contains(nid))
    }

    /// Creates or replaces a group. Its members join `all`. A new set for `all` always keeps this node. Returns the
    /// set.
    ///
    /// # Errors
    /// [`ErrorKind::Reserved`] for `local`, `node` and `util`, [`ErrorKind::BadArgument`] past [`MAX_OPTION_BYTES`], and
    /// [`ErrorKind::Busy`] past [`MAX_GROUPS`], [`MAX_TOTAL_MEMBERS`] or [`MAX_TOTAL_OPTION_BYTES`]. Nothing has changed then.
    pub fn put(&mut self, config: GroupConfig, mut members: Group) -> Result<Arc<Group>, CallError> {
        self.check_put(&config, &members)?;
        if config.gid.is_all() {
            members.add(self.me.clone());
        } else {
            self.meet(members.iter().map(|(_, member)| member.node.clone()));
        }
        Ok(self.replace(config, self.share_set(&members)))
    }

    /// Returns a set whose members are the records of this node.
    pub(crate) fn share_set(&self, set: &Group) -> Arc<Group> {
        Arc::new(set.in_table(&self.storage.table))
    }

    /// Reads the [text](Group::to_text) of a set. Nodes that share their sets read it once.
    pub(crate) fn read_set(&self, text: &Text) -> Result<Arc<Group>, CallError> {
        match &self.storage.sharing {
            Some(sharing) => sharing.read(text),
            None => Ok(self.share_set(&Group::from_text(text)?)),
        }
    }

    /// Adds the members of a set to `all`. Nodes that share their sets do that once for the same text.
    pub(crate) fn meet_set(&mut self, set: &Group, text: Option<&Text>) {
        let nodes = set.iter().map(|(_, member)| member.node.clone());
        if let Some(text) = text
            && let Some(all) = self.entries.get_mut("all")
            && set.extra_bytes() == 0
            && all.members.len() + set.len() <= MAX_MEMBERS
        {
            edit(&self.storage, &mut all.members, SetChange::Meet(text.clone()), |all| {
                for node in nodes {
                    all.add(node);
                }
            });
        } else {
            self.meet(nodes);
        }
    }

    /// Creates or replaces a group, and changes no other.
    pub(crate) fn set_entry(&mut self, entry: Entry) -> Result<(), CallError> {
        self.check_put(&entry.config, &entry.members)?;
        self.entries.insert(entry.config.gid.clone(), entry);
        Ok(())
    }

    /// Gives a node a seat in one group. Returns whether that has changed it.
    pub(crate) fn seat(&mut self, gid: &Gid, seat: &Seat) -> bool {
        let Some(Entry { members, .. }) = self.entries.get_mut(gid) else { return false };
        let is_change = match members.seat_of(&seat.node.key()) {
            Some(held) => held != members.resolve(seat),
            None => members.len() < MAX_MEMBERS,
        };
        if is_change {
            edit(&self.storage, members, SetChange::Seat(seat.clone()), |members| members.seat(seat));
        }
        is_change
    }

    /// Takes a node out of one group. Returns whether it was in it.
    pub(crate) fn unseat(&mut self, gid: &Gid, nid: &Nid) -> bool {
        let Some(entry) = self.entries.get_mut(gid) else { return false };
        if !entry.members.contains(nid) {
            return false;
        }
        edit(&self.storage, &mut entry.members, SetChange::Forget(*nid), |members| members.unseat(nid));
        true
    }

    pub(crate) fn has(&self, gid: &Gid) -> bool {
        self.entries.contains_key(gid)
    }

    /// Returns whether a node is in the view of a group.
    pub fn lists(&self, gid: &Gid, nid: &Nid) -> bool {
        self.entries.get(gid).is_some_and(|entry| entry.members.contains(nid))
    }

    /// Returns whether a node is in `all`.
    pub(crate) fn has_met(&self, nid: &Nid) -> bool {
        self.entries.get("all").is_some_and(|all| all.members.contains(nid))
    }

    fn replace(&mut self, config: GroupConfig, members: Arc<Group>) -> Arc<Group> {
        self.entries.insert(config.gid.clone(), Entry { members: members.clone(), config: Arc::new(config) });
        members
    }

    pub(crate) fn check_put(&self, config: &GroupConfig, members: &Group) -> Result<(), CallError> {
        let gid = &config.gid;
        self.check_name(gid)?;
        if !self.entries.contains_key(gid) && self.is_full() {
            return Err(CallError::new(ErrorKind::Busy, format!("a node keeps at most {} groups", self.capacity())));
        }
        let options = option_bytes(config);
        let bytes = options + members.extra_bytes();
        if bytes > MAX_OPTION_BYTES {
            let message = format!(
                "the options of {gid} and its nodes' keys beside ip and port take {bytes} bytes of memory, and a group may \
                 take {MAX_OPTION_BYTES} at the most"
            );
            return Err(CallError::new(ErrorKind::BadArgument, message));
        }
        let replaced = self.entries.get(gid).map_or(0, Entry::option_bytes);
        self.check_room(gid, replaced, options, members.extra_bytes())?;
        self.check_members(gid, members.len())
    }

    /// Like [`put`](Groups::put), but without copying the set, so that many nodes of one program can share it. If this
    /// node is in the set and has not met any other, the set also becomes its `all`.
    ///
    /// # Errors
    /// As [`put`](Groups::put).
    pub fn share(&mut self, config: Arc<GroupConfig>, members: Arc<Group>) -> Result<(), CallError> {
        if config.gid.is_all() {
            return self.put((*config).clone(), (*members).clone()).map(drop);
        }
        self.check_name(&config.gid)?;
        let has_met_nobody = self.entries.get("all").is_some_and(|all| all.members.len() <= 1);
        match self.entries.get_mut("all") {
            Some(all) if has_met_nobody && members.contains(&self.me.key()) => all.members = members.clone(),
            _ => self.meet(members.iter().map(|(_, member)| member.node.clone())),
        }
        self.entries.insert(config.gid.clone(), Entry { members, config });
        Ok(())
    }

    /// Adds a node to a group and to `all`. A member under a key that a caller chose is also added under its SID.
    /// Returns the new set.
    ///
    /// # Errors
    /// [`ErrorKind::UnknownGroup`], [`ErrorKind::Reserved`] for `local`, and [`ErrorKind::Busy`] past [`MAX_MEMBERS`].
    /// Nothing has changed then.
    pub fn add(&mut self, gid: &Gid, node: NodeAddr) -> Result<Arc<Group>, CallError> {
        self.check_writable(gid)?;
        self.check_add(gid, &node)?;
        let entry = self.entries.get_mut(gid).ok_or_else(|| unknown(gid))?;
        let members = &mut entry.members;
        let nid = node.nid();
        let is_under_own_sid = members.sid_of(&nid).is_some_and(|sid| is_sid_of(sid, &nid));
        if !is_under_own_sid || members.by_nid(&nid).is_none_or(|held| held.node != node) {
            Arc::make_mut(members).add_under_sid(node.clone());
        }
        self.meet([node]);
        self.get(gid)
    }

    /// Checks that a group has room for one more node.
    pub(crate) fn check_add(&self, gid: &Gid, node: &NodeAddr) -> Result<(), CallError> {
        let members = self.entries.get(gid).map_or(0, |entry| entry.members.len());
        if members >= MAX_MEMBERS {
            return Err(CallError::new(ErrorKind::Busy, format!("a group has at most {MAX_MEMBERS} members")));
        }
        self.check_members(gid, members + 1)?;
        self.check_room(gid, 0, 0, node.extra_bytes())
    }

    /// Removes a node from this group alone, by its key, or by its SID if the group was put as an array. Returns the new set, even if the
    /// node was not a member. This node stays in its own `all`.
    ///
    /// # Errors
    /// [`ErrorKind::UnknownGroup`], and [`ErrorKind::Reserved`] for `local`.
    pub fn rem(&mut self, gid: &Gid, sid: &str) -> Result<Arc<Group>, CallError> {
        self.check_writable(gid)?;
        let own_key = self.me.key();
        let entry = self.entries.get_mut(gid).ok_or_else(|| unknown(gid))?;
        while let Some(key) = entry.members.key_for(sid).cloned()
            && let Some(member) = entry.members.get(key.as_str())
        {
            if gid.is_all() && member.nid == own_key {
                break;
            }
            Arc::make_mut(&mut entry.members).remove(key.as_str());
        }
        Ok(entry.members.clone())
    }

    /// Deletes a group, and returns its set.
    ///
    /// # Errors
    /// [`ErrorKind::UnknownGroup`], and [`ErrorKind::Reserved`] for `local` and `all`.
    pub fn del(&mut self, gid: &Gid) -> Result<Arc<Group>, CallError> {
        self.check_deletable(gid)?;
        Ok(self.entries.remove(gid).ok_or_else(|| unknown(gid))?.members)
    }

    /// Adds nodes to `all`. A node whose extra fields have no room is added with its address alone.
    pub fn meet(&mut self, nodes: impl IntoIterator<Item = NodeAddr>) {
        let mut room: Option<usize> = None;
        for mut node in nodes {
            let keys = node.extra_bytes();
            if keys > 0 {
                // counting takes a moment, and most nodes have no such keys
                let left = room.unwrap_or_else(|| MAX_TOTAL_OPTION_BYTES.saturating_sub(self.option_bytes()));
                room = Some(left.saturating_sub(keys));
                if keys > left {
                    node = node.bare();
                }
            }
            if let Some(all) = self.entries.get_mut("all")
                && all.members.len() < MAX_MEMBERS
            {
                insert(&self.storage, &mut all.members, node);
            }
        }
    }

    /// Notes how a node spells its own address, and its prefix. `all` adopts them and the SID that follows, unless a
    /// caller chose the node's SID there. Other groups stay as they were put. Returns whether `all` has changed.
    pub fn stated(&mut self, node: &NodeAddr) -> bool {
        let Some(all) = self.entries.get_mut("all") else { return false };
        let key = node.key();
        let Some(sid) = all.members.sid_of(&key) else { return false };
        let Some(held) = all.members.get(sid.as_str()) else { return false };
        let is_known = held.node.is_spelled_like(node) && held.node.prefix() == node.prefix();
        if is_known || key == self.me.key() {
            return false;
        }
        let digits = sid.as_str().len();
        if digits < SID_DIGITS || *sid != held.node.nid().sid_of(digits) {
            return false;
        }
        let sid = sid.clone();
        let node = held.node.spelled_like(node);
        let members = Arc::make_mut(&mut all.members);
        members.remove(sid.as_str());
        members.add(node);
        true
    }

    /// Removes the node with this [`key`](NodeAddr::key) from every group, under all its SIDs. Returns the groups that
    /// it was in, each with the SID under which it was found.
    pub fn forget(&mut self, nid: &Nid) -> Vec<(Gid, Sid)> {
        let mut removed_from = Vec::new();
        if *nid == self.me.key() {
            return removed_from;
        }
        for (gid, entry) in &mut self.entries {
            if let Some(sid) = entry.members.sid_of(nid).cloned() {
                edit(&self.storage, &mut entry.members, SetChange::Forget(*nid), |members| members.unseat(nid));
                removed_from.push((gid.clone(), sid));
            }
        }
        removed_from
    }

    /// Adds a node again to a group that it was removed from, under its former SID unless another node has that now.
    /// Returns whether the group exists and the node was missing in it.
    pub fn restore(&mut self, gid: &Gid, sid: &Sid, node: &NodeAddr) -> bool {
        !self.lists(gid, &node.key()) && self.seat(gid, &Seat { node: node.clone(), keys: vec![sid.clone()] })
    }

    /// Checks that a group can have this name.
    fn check_name(&self, gid: &Gid) -> Result<(), CallError> {
        if gid.is_entry_of_distribution() {
            let message =
                format!("`distribution.{gid}` is built in, so no group can be named {gid}; choose another name");
            return Err(CallError::new(ErrorKind::Reserved, message));
        }
        self.check_writable(gid)
    }

    /// Checks that there is room for `options` bytes of options and `keys` bytes of nodes' extra fields once `freed` bytes are
    /// free. The nodes are also added to `all`.
    fn check_room(&self, gid: &Gid, freed: usize, options: usize, keys: usize) -> Result<(), CallError> {
        // most groups have neither
        if options + keys == 0 {
            return Ok(());
        }
        let held = self.option_bytes() - freed;
        if held + options + 2 * keys > MAX_TOTAL_OPTION_BYTES {
            let message = format!(
                "the options of {gid} and its nodes' keys beside ip and port take {} bytes of memory, and those of all groups \
                 take {held} of {MAX_TOTAL_OPTION_BYTES} bytes already",
                options + keys
            );
            return Err(CallError::new(ErrorKind::Busy, message));
        }
        Ok(())
    }

    /// Checks that there is room for a group to have this number of members.
    fn check_members(&self, gid: &Gid, members: usize) -> Result<(), CallError> {
        if gid.is_all() {
            return Ok(());
        }
        let others = self.total_members() - self.entries.get(gid).map_or(0, |entry| entry.members.len());
        if others + members > MAX_TOTAL_MEMBERS {
            let message = format!(
                "{gid} would have {members} members, and the other groups have {others} of {MAX_TOTAL_MEMBERS} already"
            );
            return Err(CallError::new(ErrorKind::Busy, message));
        }
        Ok(())
    }

    /// Returns how many members the groups have together, beside those of `all`.
    pub fn total_members(&self) -> usize {
        self.entries.iter().filter(|(gid, _)| !gid.is_all()).map(|(_, entry)| entry.members.len()).sum()
    }

    /// Returns about how many bytes of memory the options of all groups and the extra fields of their nodes take.
    pub fn option_bytes(&self) -> usize {
        self.entries.values().map(Entry::option_bytes).sum()
    }

    pub(crate) fn check_deletable(&self, gid: &Gid) -> Result<(), CallError> {
        if gid.is_all() { Err(reserved(gid)) } else { self.check_writable(gid) }
    }

    pub(crate) fn check_writable(&self, gid: &Gid) -> Result<(), CallError> {
        if gid.is_local() { Err(reserved(gid)) } else { Ok(()) }
    }
}

/// Returns about how many bytes of memory the options of a group take.
fn option_bytes(config: &GroupConfig) -> usize {
    if config.options.is_empty() { 0 } else { config.options.memory_bytes() }
}

/// Adds a node, and copies a shared set only if that changes it.
fn insert(storage: &SharedStorage, members: &mut Arc<Group>, node: NodeAddr) {
    let is_change = match members.by_nid(&node.key()) {
        None => true,
        // A member keeps its spelling, so only its extra fields can change.
        Some(held) => held.node.is_spelled_like(&node) && held.node != node,
    };
    if is_change {
        edit(storage, members, SetChange::Add(node.clone()), |members| {
            members.add(node);
        });
    }
}

/// Changes a set. Nodes that share their changes make the change once.
fn edit(storage: &SharedStorage, members: &mut Arc<Group>, change: SetChange, make: impl FnOnce(&mut Group)) {
    let make = |members: &mut Group| {
        members.use_table(&storage.table);
        make(members);
    };
    match &storage.sharing {
        Some(sharing) => sharing.change(members, change, make),
        None => make(Arc::make_mut(members)),
    }
}

fn unknown(gid: &Gid) -> CallError {
    CallError::new(ErrorKind::UnknownGroup, format!("this node knows no group {gid}"))
}

fn reserved(gid: &Gid) -> CallError {
    CallError::new(ErrorKind::Reserved, format!("the group {gid} is built in"))
}
