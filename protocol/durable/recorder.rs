//! [`Recorder`]: which changes of a node's state the file lacks.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::{Arc, Weak},
    time::Duration,
};

use super::{
    departures::{DepartureLog, StoredDepartures},
    entry::{self, Change, StateEntry},
    gossip::GossipLog,
    memory::{Memory, RESERVED_LIVES, Service},
    rumors::{self, LeftRumor},
    timers::{self, Timers},
    values,
};
use crate::{
    call::Rights,
    clock::HybridTime,
    facts::NodeFacts,
    group::{Group, GroupConfig, Groups},
    identity::{Gid, Nid, NodeAddr},
    member_list::AddressBook,
    roster::Rosters,
    rumor::Ledger,
    swim::{ClusterId, Status, Swim},
    time::UnixMicros,
    value::{Text, Value},
    values::Replica,
    wire::EncodeError,
};

/// A group as it was stored. Weak references do not keep a set alive, and a set that is changed gets another address.
#[derive(Debug, Default)]
struct Stored {
    config: Weak<GroupConfig>,
    members: Weak<Group>,
    /// The members that a verdict removed, and those that left.
    expected: [Group; 2],
    /// The hash of the entry.
    hash: Option<Nid>,
}

/// Compares a node's state with what is stored, and collects the changes. It is told of each part of the state that may have
/// changed, and costs little if that has not.
#[derive(Debug)]
pub struct Recorder {
    reserved: u64,
    cluster: Vec<ClusterId>,
    performing: u64,
    is_new: bool,
    lives: BTreeMap<Nid, u64>,
    groups: BTreeMap<Gid, Stored>,
    /// The version of each stored roster, and the hash of the view that it was stored with.
    rosters: BTreeMap<Gid, (Option<u64>, Option<Nid>)>,
    /// The version of all rosters when they were last looked at.
    rosters_seen: Option<u64>,
    departures: DepartureLog,
    tags: BTreeMap<String, Value>,
    /// The keys of the permanent services.
    services: BTreeSet<String>,
    gossip: GossipLog,
    /// The beginnings of keys that go before anything in `pending` comes.
    cleared: BTreeSet<String>,
    /// The values that entries have to get, or `None` for those to remove.
    pending: BTreeMap<String, Option<String>>,
}

impl Recorder {
    /// Creates the recorder of a node whose file holds this memory. The memory has [begun](Memory::begin) the present process.
    pub fn new(memory: &Memory) -> Recorder {
        let stored = |(config, _): &(GroupConfig, Group)| (config.gid.clone(), Stored::default());
        Recorder {
            reserved: memory.life,
            cluster: memory.cluster.clone(),
            performing: 0,
            is_new: memory.is_new,
            lives: memory.lives.clone(),
            groups: memory.groups.iter().map(stored).collect(),
            rosters: BTreeMap::new(),
            rosters_seen: None,
            departures: DepartureLog::default(),
            tags: memory.tags.clone(),
            services: memory.services.iter().map(Service::key).collect(),
            gossip: GossipLog::of(&memory.gossip),
            cleared: BTreeSet::new(),
            pending: BTreeMap::new(),
        }
    }

    /// Returns the recorder of a file that has these departures, and the rosters of these groups.
    #[must_use]
    pub fn with_history<'a>(self, departures: &StoredDepartures, rosters: impl Iterator<Item = &'a Gid>) -> Recorder {
        let rosters = rosters.map(|gid| (gid.clone(), (None, None))).collect();
        Recorder { departures: DepartureLog::of(departures), rosters, ..self }
    }

    /// Records the present life of the node, and reserves the next ones when it has used up those that are reserved, or has given
    /// up a life that came from a clock that was far ahead.
    pub fn life(&mut self, life: u64) {
        if life > self.reserved || life.saturating_add(RESERVED_LIVES) < self.reserved {
            self.reserved = life.saturating_add(RESERVED_LIVES);
            self.push(&StateEntry::Life(self.reserved));
        }
    }

    /// Records how many messages of gossip are being run.
    pub fn performing(&mut self, count: u64) {
        if count != self.performing {
            self.performing = count;
            self.push(&StateEntry::Performing(count));
        }
    }

    /// Records whether the node is [still new](crate::join::Joining::is_new).
    pub fn newness(&mut self, is_new: bool) {
        if is_new != self.is_new {
            self.is_new = is_new;
            self.push(&StateEntry::IsNew(is_new));
        }
    }

    /// Records the cluster, and the members that somebody has heard from. Call this when the view has changed.
    pub fn members(&mut self, swim: &Swim<Nid>) {
        let stated = swim.statement();
        // a node without other members states no cluster, and returns to the one that it was in
        if let Some(id) = stated.cluster {
            let ids: Vec<ClusterId> = [id].into_iter().chain(stated.formerly.into_iter().flatten()).collect();
            if self.cluster != ids {
                self.push(&StateEntry::Cluster(ids.clone()));
                self.cluster = ids;
            }
        }
        // an edit of the next process has to overrule what a failed member has declared in its life
        let known = swim.peers().filter(|(_, status, _)| status.is_known() || *status == Status::Failed);
        let lives: BTreeMap<Nid, u64> = known.map(|(nid, _, incarnation)| (nid, incarnation.life)).collect();
        let before = std::mem::take(&mut self.lives);
        for nid in before.keys().filter(|nid| !lives.contains_key(nid)) {
            self.remove(entry::member_key(nid));
        }
        for (nid, life) in lives.iter().filter(|(nid, life)| before.get(nid) != Some(life)) {
            self.push(&StateEntry::Member(*nid, *life));
        }
        self.lives = lives;
    }

    /// Records the members that have failed or left. `clock` is the time of day in microseconds.
    pub fn departures(&mut self, swim: &Swim<Nid>, addresses: &AddressBook, now: Duration, clock: u64) {
        for change in self.departures.changes(swim, addresses, now, UnixMicros::new(clock)) {
            self.take_in(change);
        }
    }

    /// Records only the members that have failed. A node that is stopping keeps those that stop with it, and later joins through them.
    /// `clock` is the time of day in microseconds.
    pub fn failures(&mut self, swim: &Swim<Nid>, addresses: &AddressBook, now: Duration, clock: u64) {
        for change in self.departures.failures(swim, addresses, now, UnixMicros::new(clock)) {
            self.take_in(change);
        }
    }

    /// Records the rosters and their views. Returns the groups that are too large to be stored.
    pub fn rosters(&mut self, rosters: &Rosters, groups: &Groups) -> Vec<Gid> {
        let seen = self.rosters_seen.replace(rosters.version());
        if seen == self.rosters_seen {
            return Vec::new();
        }
        let mut names = BTreeSet::from_iter(self.groups.keys().chain(groups.names()).cloned());
        match seen.and_then(|seen| rosters.changed_since(seen)) {
            Some(changed) => names.extend(changed.cloned()),
            None => names.extend(rosters.names().chain(self.rosters.keys()).cloned()),
        }
        let mut too_large = self.views(groups, |_| Default::default());
        for gid in names {
            let view = self.groups.get(&gid).and_then(|stored| stored.hash);
            let version = rosters.version_of(&gid);
            if version.is_none() && !groups.has(&gid) {
                self.rosters.remove(&gid);
                self.remove(entry::roster_key(&gid));
            } else if self.rosters.insert(gid.clone(), (version, view)) != Some((version, view)) {
                match rosters.store(&gid, view) {
                    Ok(text) => self.take_in(Change::Set(entry::roster_key(&gid), text)),
                    Err(_) => too_large.push(gid),
                }
            }
        }
        too_large
    }

    /// Records the views. Returns those that are too large to be stored.
    ///
    /// A caller that records no departures gives the failed members of each view, which are stored as members, and those that left.
    pub(crate) fn views(&mut self, groups: &Groups, away: impl Fn(&Gid) -> [Group; 2]) -> Vec<Gid> {
        let mut too_large = Vec::new();
        let gone: Vec<Gid> = self.groups.keys().filter(|gid| groups.entry(gid).is_err()).cloned().collect();
        for gid in gone {
            self.groups.remove(&gid);
            self.remove(entry::group_key(&gid));
            let beginning = entry::service_key(&gid, "");
            let before = self.services.len();
            self.services.retain(|key| !key.starts_with(&beginning));
            if self.services.len() < before {
                self.clear(entry::rights_key(&beginning));
                self.clear(beginning);
            }
        }
        for gid in groups.names() {
            let Ok(entry) = groups.entry(gid) else { continue };
            let expected = away(gid);
            let is_stored = |stored: &Stored| {
                std::ptr::eq(stored.config.as_ptr(), Arc::as_ptr(&entry.config))
                    && std::ptr::eq(stored.members.as_ptr(), Arc::as_ptr(&entry.members))
                    && stored.expected == expected
            };
            if self.groups.get(gid).is_some_and(is_stored) {
                continue;
            }
            let [failed, left] = &expected;
            let mut members = Group::clone(&entry.members);
            for (sid, member) in failed.iter() {
                members.restore(sid, member.node.clone());
            }
            let mut hash = self.groups.get(gid).and_then(|stored| stored.hash);
            match (StateEntry::Group { config: (*entry.config).clone(), members, left: left.clone() }).change() {
                Ok(Change::Set(key, value)) => {
                    hash = Some(Nid::of_json(&value));
                    self.take_in(Change::Set(key, value));
                }
                _ => too_large.push(gid.clone()),
            }
            let stored = Stored {
                config: Arc::downgrade(&entry.config),
                members: Arc::downgrade(&entry.members),
                expected,
                hash,
            };
            self.groups.insert(gid.clone(), stored);
        }
        too_large
    }

    /// Records the node's own tags, except those that its configuration sets at each start.
    pub fn tags(&mut self, own: &NodeFacts, configured: &BTreeMap<String, Value>) {
        let tags = own.entries.iter().filter_map(|(key, value)| Some((key.strip_prefix("tag/")?, value)));
        let tags = tags.filter(|(name, value)| configured.get(*name) != Some(value));
        let tags: BTreeMap<String, Value> = tags.map(|(name, value)| (name.to_owned(), value.clone())).collect();
        if tags == self.tags {
            return;
        }
        let before = std::mem::take(&mut self.tags);
        for name in before.keys().filter(|name| !tags.contains_key(*name)) {
            self.remove(entry::tag_key(name));
        }
        for (name, value) in tags.iter().filter(|(name, value)| before.get(*name) != Some(value)) {
            self.push(&StateEntry::Tag(name.clone(), value.clone()));
        }
        self.tags = tags;
    }

    /// Records a service that is put permanently, in place of one that had its name.
    ///
    /// # Errors
    /// [`EncodeError`] if its text is too long. Nothing has changed then.
    pub fn put_service(&mut self, service: &Service) -> Result<(), EncodeError> {
        let Service { gid, name, service: functions, offered, rights } = service;
        let entry = if *offered {
            StateEntry::Offered(name.clone(), functions.clone())
        } else {
            StateEntry::Service(gid.clone(), name.clone(), functions.clone())
        };
        let change = entry.change()?;
        self.remove_service(gid, name);
        self.services.insert(service.key());
        self.take_in(change);
        if *rights != Rights::ALL {
            self.take_in(Change::Set(entry::rights_key(&service.key()), rights.to_string()));
        }
        Ok(())
    }

    /// Records that a service is no longer permanent, if it was.
    pub fn remove_service(&mut self, gid: &Gid, name: &str) {
        let offered = gid.is_local().then(|| entry::offered_key(name));
        for key in [entry::service_key(gid, name)].into_iter().chain(offered) {
            if self.services.remove(&key) {
                self.remove(entry::rights_key(&key));
                self.remove(key);
            }
        }
    }

    /// Records all permanent timers, in place of those that there were.
    pub fn timers(&mut self, timers: &Timers) {
        for change in timers::changes(timers) {
            self.take_in(change);
        }
    }

    /// Records the birth of the node's state.
    pub fn birth(&mut self, born: HybridTime) {
        if let Some(change) = self.gossip.note_birth(born) {
            self.take_in(change);
        }
    }

    /// Records the names under which the node has offered actors.
    pub fn offered_names(&mut self, names: BTreeSet<Text>) {
        for change in self.gossip.note_offered(names) {
            self.take_in(change);
        }
    }

    /// Records the stamp of the node's stay in a group, and how its ledger has changed.
    pub fn gossip(&mut self, gid: &Gid, stay: Option<HybridTime>, ledger: &mut Ledger<Nid>) {
        for change in self.gossip.note_group(gid, stay, ledger) {
            self.take_in(change);
        }
    }

    /// Records a rumor that the node `me` leaves to its next process.
    ///
    /// # Errors
    /// [`EncodeError`] if its text is too long. Nothing has changed then.
    pub fn leave_rumor(&mut self, me: &NodeAddr, left: &LeftRumor) -> Result<(), EncodeError> {
        rumors::change(me, left).map(|change| self.take_in(change))
    }

    /// Removes a rumor that a process has left.
    pub fn remove_rumor(&mut self, number: u64) {
        self.remove(rumors::key(number));
    }

    /// Records the shared values of a group.
    pub fn values(&mut self, gid: &Gid, replica: &mut Replica) {
        for change in values::changes(gid, replica) {
            self.take_in(change);
        }
    }

    /// Forgets the gossip of groups that the node no longer remembers. Their rumors had stamps below `forgotten`.
    pub fn forget_gossip(&mut self, remembers: impl Fn(&Gid) -> bool, forgotten: HybridTime) {
        for change in self.gossip.forget(remembers, forgotten) {
            self.take_in(change);
        }
    }

    /// Returns how many entries wait to be stored.
    pub fn waiting(&self) -> usize {
        self.cleared.len() + self.pending.len()
    }

    /// Returns the changes since the last call, as one batch.
    pub fn take(&mut self) -> Vec<Change> {
        let cleared = std::mem::take(&mut self.cleared).into_iter().map(Change::RemoveAll);
        let pending = std::mem::take(&mut self.pending).into_iter().map(|(key, value)| match value {
            Some(value) => Change::Set(key, value),
            None => Change::Remove(key),
        });
        cleared.chain(pending).collect()
    }

    /// Takes back a batch that could not be stored. What has changed since is newer.
    pub fn put_back(&mut self, batch: Vec<Change>) {
        let mut cleared = Vec::new();
        for change in batch {
            let (key, value) = match change {
                Change::RemoveAll(beginning) => {
                    cleared.push(beginning);
                    continue;
                }
                Change::Set(key, value) => (key, Some(value)),
                Change::Remove(key) => (key, None),
            };
            if !self.cleared.iter().any(|beginning| key.starts_with(beginning)) {
                self.pending.entry(key).or_insert(value);
            }
        }
        self.cleared.extend(cleared);
    }

    /// Returns whether the entry could be written.
    fn push(&mut self, entry: &StateEntry) -> bool {
        let change = entry.change();
        change.map(|change| self.take_in(change)).is_ok()
    }

    fn take_in(&mut self, change: Change) {
        match change {
            Change::Set(key, value) => drop(self.pending.insert(key, Some(value))),
            Change::Remove(key) => self.remove(key),
            Change::RemoveAll(beginning) => self.clear(beginning),
        }
    }

    fn remove(&mut self, key: String) {
        self.pending.insert(key, None);
    }

    fn clear(&mut self, beginning: String) {
        self.pending.retain(|key, _| !key.starts_with(&beginning));
        self.cleared.insert(beginning);
    }
}
