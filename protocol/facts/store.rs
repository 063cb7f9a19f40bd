//! [`FactStore`]: the facts that one node holds, its own and those of others.

use std::cmp::Ordering;
use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;
use std::time::Duration;

use super::entries::{FactError, MAX_NODE_BYTES, NodeFacts, Version, bytes};
use super::own::{Changes, Own};
use crate::digest::Drift;
use crate::identity::{Nid, NodeAddr};
use crate::peer_id::{PeerId, mix};
use crate::value::{Text, Value};

/// The most bytes of facts of other nodes that a node holds. A guess: a thousand nodes with as many as each may have.
pub const MAX_TOTAL_BYTES: usize = 1_024 * MAX_NODE_BYTES;

/// How long the facts of a node that is not a member are kept. A guess: longer than the news of a newcomer or of a return
/// takes.
pub const STRANGER_TIME: Duration = Duration::from_secs(30);

/// How many changes of a member's facts this node can miss at once. A guess: more than a node makes in years, and few enough
/// that no false version comes near the last one that is exact on the wire.
pub(super) const CHANGES_AHEAD: u64 = 1 << 32;

/// The most bytes of such facts.
const MAX_STRANGER_BYTES: usize = MAX_TOTAL_BYTES / 16;

/// What each node takes beside its facts, in bytes. An estimate.
const NODE_BYTES: usize = 256;

/// The members, as far as this node knows.
#[derive(Clone, Copy)]
pub struct View<'a> {
    /// Returns the life of a member, or `None` if the node is not a member.
    pub life_of: &'a dyn Fn(&Nid) -> Option<u64>,
    /// The number of members, which decides into how many parts a comparison divides the facts.
    pub members: usize,
    /// The hash of the members and their incarnations.
    pub hash: u64,
    /// The latest life that is accepted.
    pub latest_life: u64,
}

/// What a message changed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Learned {
    /// Nothing that is shown: the message is old, begins too late, or is about a node that is not a member.
    Nothing,
    /// The facts of this member.
    Facts(Nid),
    /// Nothing yet, but others know facts of this node in this life, which is later than its own. Usually they are those of
    /// an earlier start whose clock was ahead. This node has to take a life after this one.
    OwnLater(u64),
}

/// The facts of another node.
#[derive(Clone, Debug)]
pub(super) struct PeerFacts {
    pub(super) version: Version,
    pub(super) facts: Arc<NodeFacts>,
    bytes: usize,
    /// Since when the node is not a member, or `None` for a member.
    stranger_since: Option<Duration>,
    /// Whether there was no room for the facts, so that only their version is kept.
    pub(super) omitted: bool,
}

/// The facts that one node holds.
#[derive(Clone, Debug)]
pub struct FactStore {
    pub(super) me: Nid,
    pub(super) own: Own,
    latest_life: u64,
    others: BTreeMap<Nid, PeerFacts>,
    /// The bytes of all facts of other nodes, and the most that they may take.
    bytes: usize,
    pub(super) most_bytes: usize,
    strangers: usize,
    /// The hash of the facts of the other members.
    others_hash: u64,
    pub(super) drift: Drift,
    /// The differences that a comparison did not settle, the latest last.
    pub(super) compared: VecDeque<u64>,
    /// The time at which the comparison under way is given up.
    pub(super) comparing: Option<Duration>,
}

impl FactStore {
    /// Creates the store of a node that has no facts and knows none, in this life.
    pub fn new(me: &NodeAddr, life: u64) -> Self {
        Self {
            me: me.key(),
            own: Own::new(me.clone(), life),
            latest_life: life,
            others: BTreeMap::new(),
            bytes: 0,
            most_bytes: MAX_TOTAL_BYTES,
            strangers: 0,
            others_hash: 0,
            drift: Drift::default(),
            compared: VecDeque::new(),
            comparing: None,
        }
    }

    /// Returns the facts of this node, or of another member that has any.
    pub fn facts_of(&self, nid: &Nid) -> Option<&Arc<NodeFacts>> {
        if *nid == self.me {
            return Some(&self.own.facts);
        }
        self.others.get(nid).filter(|held| held.stranger_since.is_none() && !held.omitted).map(|held| &held.facts)
    }

    /// Returns the bytes that the facts of this node take, and those of all others.
    pub fn bytes(&self) -> (usize, usize) {
        (self.own.bytes, self.bytes)
    }

    /// Returns of how many removed facts this node still has to tell others.
    #[cfg(test)]
    pub(super) fn removed_keys(&self) -> usize {
        self.own.removed_keys()
    }

    /// Sets a fact of this node, or removes it. Returns whether that changed anything.
    ///
    /// # Errors
    /// [`FactError`], if the fact is too large. Nothing has changed then.
    pub fn set(&mut self, key: impl Into<Text>, value: Option<Value>) -> Result<bool, FactError> {
        self.own.set(key.into(), value)
    }

    /// Returns the life of this node.
    pub fn life(&self) -> u64 {
        self.own.version.life
    }

    /// Returns the latest life that a node can state at present.
    pub fn latest_life(&self) -> u64 {
        self.latest_life
    }

    /// Takes note of the life of this node, and of the latest that a node can state at present.
    pub fn live(&mut self, life: u64, latest: u64) {
        self.latest_life = latest;
        if life != self.own.version.life {
            self.own.begin_life(life);
        }
    }

    /// Sends all facts of this node to all members soon, because some members may lack them: this node has joined, or has
    /// returned.
    pub fn announce(&mut self) {
        self.own.send_all();
    }

    /// Like [`announce`](Self::announce), but not before `until`, and not at all if this node is [introduced](Self::introduced)
    /// with its facts by then. Many newcomers then cost one rumor instead of one each.
    pub fn await_introduction(&mut self, until: Duration) {
        self.own.awaited = Some(until);
    }

    /// Returns whether this node [waits](Self::await_introduction) for news that introduces it.
    pub fn awaits_introduction(&self) -> bool {
        self.own.awaited.is_some()
    }

    /// Handles news that introduces this node to all members, with this version of its facts or without them.
    pub fn introduced(&mut self, version: Option<Version>) {
        if self.own.awaited.take().is_some() && version != Some(self.own.version) {
            self.own.send_all();
        }
    }

    /// Returns all facts of a node in this life, for the news that introduces it. The node need not be a member yet.
    pub fn introduction_of(&self, nid: &Nid, life: u64) -> Option<Changes> {
        let (facts, version) = match self.others.get(nid) {
            Some(held) if !held.omitted => (&held.facts, held.version),
            None if *nid == self.me && self.awaits_introduction() => (&self.own.facts, self.own.version),
            _ => return None,
        };
        (version.life == life && version.change > 0).then(|| Changes::all(facts, version))
    }

    /// Returns when the next message to all members is due, if there is one to send.
    pub fn due(&mut self, now: Duration) -> Option<Duration> {
        self.own.due(now)
    }

    /// Returns the changes to send to all members now, if they are due. A node that knows no other sends nothing, and calls
    /// [`announce`](Self::announce) when it does.
    pub fn take_changes(&mut self, now: Duration, alone: bool) -> Option<Changes> {
        if alone {
            self.own.keep_to_itself();
            return None;
        }
        let changes = self.own.take(now)?;
        self.drift.changed = now;
        Some(changes)
    }

    /// Takes in facts of any node, from gossip or a comparison.
    pub fn learn(&mut self, now: Duration, changes: Changes, view: View<'_>) -> Learned {
        let nid = changes.node.key();
        let version = changes.version;
        if nid == self.me {
            return self.learn_of_own(version);
        }
        let life = (view.life_of)(&nid);
        // A member that had to contradict others states a later life than others could claim for it.
        let latest = view.latest_life.max(life.unwrap_or(0));
        if version.life > latest || life.is_some_and(|life| version.life < life) {
            return Learned::Nothing;
        }
        // the node has abandoned a life that is beyond the latest
        let held = self.others.get(&nid).filter(|held| held.version.life <= latest);
        let known = held.filter(|held| held.version.life == version.life).map_or(0, |held| held.version.change);
        if version.change.saturating_sub(known) > CHANGES_AHEAD {
            return Learned::Nothing;
        }
        let continues = |held: &PeerFacts| {
            held.version.life == version.life && held.version.change >= changes.since && !held.omitted
        };
        if held.is_some_and(|held| held.version >= version) || changes.since > 0 && !held.is_some_and(continues) {
            return Learned::Nothing;
        }
        let mut held = match self.take(&nid) {
            Some(held) if changes.since > 0 => held,
            before => {
                let facts = NodeFacts { node: changes.node, entries: BTreeMap::new() };
                let stranger_since = before.and_then(|before| before.stranger_since);
                PeerFacts { version, facts: Arc::new(facts), bytes: NODE_BYTES, stranger_since, omitted: false }
            }
        };
        let entries = &mut Arc::make_mut(&mut held.facts).entries;
        for (key, value) in changes.entries {
            if let Some(before) = entries.remove(&key) {
                held.bytes -= bytes(&key, &before);
            }
            if let Some(value) = value {
                held.bytes += bytes(&key, &value);
                entries.insert(key, value);
            }
        }
        // Another build of this program may count somewhat more memory for a value.
        let too_large = held.bytes > NODE_BYTES + 2 * MAX_NODE_BYTES;
        if too_large || self.bytes + held.bytes > self.most_bytes {
            entries.clear();
            held.bytes = NODE_BYTES;
            held.omitted = true;
        }
        held.version = version;
        held.stranger_since = if life.is_some() { None } else { held.stranger_since.or(Some(now)) };
        self.put(nid, held);
        if life.is_none() {
            self.drop_strangers(now);
            return Learned::Nothing;
        }
        self.drift.changed = now;
        Learned::Facts(nid)
    }

    /// Handles a version of this node's own facts that others hold. If this node has not made it, its next version is above
    /// it, and replaces it everywhere.
    pub(super) fn learn_of_own(&mut self, version: Version) -> Learned {
        match version.life.cmp(&self.own.version.life) {
            Ordering::Greater => Learned::OwnLater(version.life),
            Ordering::Equal if version.change > self.own.version.change => {
                // No member holds a version that is further ahead.
                if version.change - self.own.version.change <= 2 * CHANGES_AHEAD {
                    self.own.continue_after(version.change);
                }
                Learned::Nothing
            }
            Ordering::Less | Ordering::Equal => Learned::Nothing,
        }
    }

    /// Shows the facts of members alone. Call this when the members have changed. Returns those nodes whose facts are now
    /// shown or no longer shown.
    pub fn review(&mut self, now: Duration, view: View<'_>) -> Vec<Nid> {
        let is_former = |held: &PeerFacts, life: Option<u64>| {
            life.is_some_and(|life| !(life..=life.max(view.latest_life)).contains(&held.version.life))
        };
        let differs = |(nid, held): (&Nid, &PeerFacts)| {
            let life = (view.life_of)(nid);
            (is_former(held, life) || life.is_some() != held.stranger_since.is_none()).then_some((*nid, life))
        };
        let differing: Vec<_> = self.others.iter().filter_map(differs).collect();
        let mut changed = Vec::new();
        for (nid, life) in differing {
            let Some(held) = self.take(&nid) else { continue };
            let was_shown = held.stranger_since.is_none();
            if is_former(&held, life) {
                changed.extend(was_shown.then_some(nid));
                continue;
            }
            changed.push(nid);
            self.put(nid, PeerFacts { stranger_since: if life.is_some() { None } else { Some(now) }, ..held });
        }
        self.drop_strangers(now);
        if !changed.is_empty() {
            self.drift.changed = now;
            // There may be room now. The next comparison brings what was omitted.
            let omitted = self.others.iter().filter(|(_, held)| held.omitted).map(|(nid, _)| *nid);
            for nid in omitted.collect::<Vec<_>>() {
                self.take(&nid);
            }
        }
        changed
    }

    /// Drops the facts of nodes that have not become members in time. Call this now and then.
    pub fn expire(&mut self, now: Duration) {
        if self.strangers > 0 {
            self.drop_strangers(now);
        }
    }

    /// Drops the facts of strangers that are old, or too many: the oldest first.
    fn drop_strangers(&mut self, now: Duration) {
        let since = |(nid, held): (&Nid, &PeerFacts)| Some((held.stranger_since?, *nid, held.bytes));
        let mut strangers: Vec<_> = self.others.iter().filter_map(since).collect();
        let mut bytes: usize = strangers.iter().map(|(_, _, bytes)| bytes).sum();
        strangers.sort_unstable();
        for (since, nid, size) in strangers {
            if now.saturating_sub(since) < STRANGER_TIME && bytes <= MAX_STRANGER_BYTES {
                return;
            }
            bytes -= size;
            self.take(&nid);
        }
    }

    fn take(&mut self, nid: &Nid) -> Option<PeerFacts> {
        let held = self.others.remove(nid)?;
        self.bytes -= held.bytes;
        match held.stranger_since {
            Some(_) => self.strangers -= 1,
            None => self.others_hash ^= entry_hash(nid, held.version),
        }
        Some(held)
    }

    fn put(&mut self, nid: Nid, held: PeerFacts) {
        self.bytes += held.bytes;
        match held.stranger_since {
            Some(_) => self.strangers += 1,
            None => self.others_hash ^= entry_hash(&nid, held.version),
        }
        self.others.insert(nid, held);
    }

    /// Returns the hash of the facts of all members, this node included. Equal facts have equal hashes on all nodes.
    pub fn hash(&self) -> u64 {
        let own = if self.own.version.change > 0 { entry_hash(&self.me, self.own.version) } else { 0 };
        self.others_hash ^ own
    }

    /// Returns the versions of the facts of all members that ever had one.
    pub(super) fn versions(&self) -> impl Iterator<Item = (Nid, Version)> + '_ {
        let own = (self.own.version.change > 0).then_some((self.me, self.own.version));
        let members = self.others.iter().filter(|(_, held)| held.stranger_since.is_none());
        own.into_iter().chain(members.map(|(nid, held)| (*nid, held.version)))
    }

    /// Returns all facts of a member, and the bytes that they take.
    pub(super) fn all_of(&self, nid: &Nid) -> Option<(Changes, usize)> {
        if *nid == self.me {
            return Some((Changes::all(&self.own.facts, self.own.version), self.own.bytes + NODE_BYTES));
        }
        let held = self.others.get(nid).filter(|held| held.stranger_since.is_none() && !held.omitted)?;
        Some((Changes::all(&held.facts, held.version), held.bytes))
    }
}

/// Returns the hash of one node's facts. The hash of all is the exclusive or of these.
pub(super) fn entry_hash(nid: &Nid, version: Version) -> u64 {
    mix(mix(nid.bits() ^ 0xd1b5_4a32_d192_ed03) ^ mix(version.life.rotate_left(32) ^ version.change))
}
