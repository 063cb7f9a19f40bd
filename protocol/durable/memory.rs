//! [`Memory`]: what the former process of a node has left to the next one.

use std::{collections::BTreeMap, ops::RangeInclusive};

use super::{
    entry::{self, Change, Entries, StateEntry},
    file::FileError,
    gossip::{self, GossipMemory},
    timers::{self, Timers},
};
use crate::{
    call::Rights,
    clock::HybridTime,
    group::{Group, GroupConfig},
    identity::{Gid, Nid, NodeAddr},
    roster::StoredRoster,
    swim::ClusterId,
    value::Value,
};

/// How many lives are reserved after the present one. A node takes a later life when peers know one that is not earlier than its
/// own, which happens about once after a start whose clock was behind. A guess.
pub const RESERVED_LIVES: u64 = 16;

const FIRST_LIFE: &str = "first-life";

/// Reads the life in which the data directory began. Peers may know the node in any life since.
pub fn read_first_life(entries: &Entries) -> Option<u64> {
    entries.get(FIRST_LIFE)?.parse().ok()
}

/// Reads the rosters among the entries of a file.
///
/// # Errors
/// [`FileError::Invalid`], which names the entry.
pub fn read_rosters(entries: &Entries) -> Result<BTreeMap<Gid, StoredRoster>, FileError> {
    let read = |name: &str, text: &str| {
        let gid = Gid::new(name).ok()?;
        let roster = StoredRoster::read(text, entries.get(&entry::group_key(&gid)).map(String::as_str))?;
        Some((gid, roster))
    };
    let rosters = entries.iter().filter_map(|(key, text)| Some((key, read(key.strip_prefix("roster/")?, text))));
    rosters
        .map(|(key, roster)| roster.ok_or_else(|| FileError::Invalid { key: key.chars().take(128).collect() }))
        .collect()
}

/// A service that was put permanently.
#[derive(Clone, Debug, PartialEq)]
pub struct Service {
    /// The group that it was put for, or `local`.
    pub gid: Gid,
    /// The name of the service.
    pub name: String,
    /// The object of functions.
    pub service: Value,
    /// Whether the node offers it to the members. It is then a service of the node itself.
    pub offered: bool,
    /// The rights of the caller that put it.
    pub rights: Rights,
}

impl Service {
    /// Returns the key of the entry that holds the service.
    pub(super) fn key(&self) -> String {
        if self.offered { entry::offered_key(&self.name) } else { entry::service_key(&self.gid, &self.name) }
    }
}

/// What the former process of a node has left to the next one.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Memory {
    /// The address of the node, or `None` if there was no former process.
    pub node: Option<NodeAddr>,
    /// The last life that a process of the node may have used. [`begin`](Memory::begin) adds those that the next process may use.
    pub life: u64,
    /// The last life that a former process may have used, or 0 if there was none.
    pub former_life: u64,
    /// The id of the cluster, and after it the former ids.
    pub cluster: Vec<ClusterId>,
    /// How many messages of gossip were being run when the process ended. They are not run again.
    pub performing: u64,
    /// Whether the node was [still new](crate::join::Joining::is_new) when the process ended.
    pub is_new: bool,
    /// The lives of the members that somebody has heard from.
    pub lives: BTreeMap<Nid, u64>,
    /// The groups, `all` first.
    pub groups: Vec<(GroupConfig, Group)>,
    /// The nodes that said farewell while they were in a group, and that rejoin it if they return and remember it.
    pub left: BTreeMap<Gid, Group>,
    /// The tags that were set while the node ran.
    pub tags: BTreeMap<String, Value>,
    /// The services that were put permanently.
    pub services: Vec<Service>,
    /// The timers that were set permanently.
    pub timers: Timers,
    /// What the node has seen of the gossip in each group.
    pub gossip: GossipMemory,
}

impl Memory {
    /// Reads the entries of a file.
    ///
    /// # Errors
    /// [`FileError::Invalid`], which names the entry.
    pub fn read(entries: &Entries) -> Result<Memory, FileError> {
        let mut memory = Memory::default();
        let invalid = |key: &str| FileError::Invalid { key: key.chars().take(128).collect() };
        for (key, value) in entries {
            if let entry::ReadEntry::Known(entry) = StateEntry::read(key, value).ok_or_else(|| invalid(key))? {
                memory.take(entry);
            }
        }
        for service in &mut memory.services {
            if let Some((key, rights)) = entries.get_key_value(&entry::rights_key(&service.key())) {
                service.rights = rights.parse().map_err(|_| invalid(key))?;
            }
        }
        memory.groups.sort_by_key(|(config, _)| !config.gid.is_all());
        memory.former_life = memory.life;
        memory.timers = timers::read(entries)?;
        memory.gossip = GossipMemory::read(entries)?;
        Ok(memory)
    }

    fn take(&mut self, entry: StateEntry) {
        match entry {
            StateEntry::Node(node) => self.node = Some(node),
            StateEntry::Life(life) => self.life = life,
            StateEntry::Cluster(ids) => self.cluster = ids,
            StateEntry::Performing(count) => self.performing = count,
            StateEntry::IsNew(is_new) => self.is_new = is_new,
            StateEntry::Member(nid, life) => drop(self.lives.insert(nid, life)),
            StateEntry::Group { config, members, left } => {
                if !left.is_empty() {
                    self.left.insert(config.gid.clone(), left);
                }
                self.groups.push((config, members));
            }
            StateEntry::Tag(name, value) => drop(self.tags.insert(name, value)),
            StateEntry::Service(gid, name, service) => {
                self.services.push(Service { gid, name, service, offered: false, rights: Rights::ALL });
            }
            StateEntry::Offered(name, service) => {
                self.services.push(Service { gid: Gid::local(), name, service, offered: true, rights: Rights::ALL });
            }
        }
    }

    /// Begins the next process of the node, at this time in milliseconds since 1970. Returns its life, which is later than every
    /// life that was used, even if the clock was set back. The changed entries have to be stored before the node states that life.
    pub fn begin(&mut self, entries: &mut Entries, me: &NodeAddr, now: u64) -> u64 {
        let life = now.max(self.life.saturating_add(1));
        let first = if self.node.is_some() { *self.former_lives().start() } else { life };
        let first = read_first_life(entries).map_or(first, |stored| stored.min(first));
        entries.insert(FIRST_LIFE.to_owned(), first.to_string());
        if self.gossip.born.is_none() {
            gossip::migrate(entries, HybridTime::new(first.min(now).saturating_mul(1_000)));
            // the entries were valid before
            self.gossip = GossipMemory::read(entries).unwrap_or_default();
        }
        self.life = life.saturating_add(RESERVED_LIVES);
        for entry in [StateEntry::Node(me.bare()), StateEntry::Life(self.life), StateEntry::Performing(0)] {
            if let Ok(Change::Set(key, value)) = entry.change() {
                entries.insert(key, value);
            }
        }
        life
    }

    /// Returns the lives that the last process may have stated.
    pub fn former_lives(&self) -> RangeInclusive<u64> {
        self.former_life.saturating_sub(RESERVED_LIVES)..=self.former_life
    }

    /// Returns the groups that the node with this [`key`](NodeAddr::key) was in, except `all`.
    pub fn groups_of(&self, key: &Nid) -> impl Iterator<Item = &Gid> {
        let listed = self.groups.iter().filter(|(config, members)| !config.gid.is_all() && members.contains(key));
        listed.map(|(config, _)| &config.gid)
    }
}
