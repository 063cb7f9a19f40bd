//! The facts of the node itself, and when their changes are sent.
//!
//! ```text
//! at rest          the first change waits for LINGER, so that changes that belong together are sent together
//! after a message  changes are collected until INTERVAL after it
//! a newcomer       sends nothing if the news that introduces it to the members has its facts
//! ```
//!
//! A message has every key that changed since `OVERLAP` ago and not only since the last message. So a member that missed
//! some messages, or gets them in another order, can nevertheless apply the latest.

use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;
use std::time::Duration;

use super::entries::{FactError, MAX_DEPTH, MAX_NODE_BYTES, NodeFacts, Version, bytes, nests_within};
use crate::identity::NodeAddr;
use crate::value::{Text, Value};

/// How long the first change waits for others. A guess: a program sets its tags within one or two turns of a busy node.
const LINGER: Duration = Duration::from_millis(50);

/// The least time between two messages.
const INTERVAL: Duration = Duration::from_millis(200);

/// How far back the changes of a message reach. A guess: gossip has brought an earlier message to all members by then, even
/// if it needed a comparison for that.
const OVERLAP: Duration = Duration::from_secs(3);

/// Changes of the facts of one node, or all of its facts.
#[derive(Clone, Debug, PartialEq)]
pub struct Changes {
    /// The address of the node.
    pub node: NodeAddr,
    /// The version of the facts after the changes.
    pub version: Version,
    /// The number of the change after which these begin, or 0 if `entries` are all facts of the node.
    pub since: u64,
    /// The facts that have changed. `None` is a fact that was removed.
    pub entries: BTreeMap<Text, Option<Value>>,
}

impl Changes {
    /// Creates the message that has all facts of a node.
    pub(super) fn all(facts: &NodeFacts, version: Version) -> Self {
        let entries = facts.entries.iter().map(|(key, value)| (key.clone(), Some(value.clone())));
        Self { node: facts.node.clone(), version, since: 0, entries: entries.collect() }
    }
}

/// The facts of the node itself.
#[derive(Clone, Debug)]
pub(super) struct Own {
    pub(super) facts: Arc<NodeFacts>,
    pub(super) version: Version,
    pub(super) bytes: usize,
    /// The keys that have changed after `settled`, with the number of their last change.
    changed: BTreeMap<Text, u64>,
    /// The length of the keys in `changed` that were removed. It bounds them.
    removed_bytes: usize,
    /// The change up to which all members have the facts, as far as this node knows, or 0.
    settled: u64,
    /// The messages of the last [`OVERLAP`], with the number of the last change in each.
    sent: VecDeque<(Duration, u64)>,
    pending: bool,
    due: Option<Duration>,
    /// The time until which the node waits for news that introduces it.
    pub(super) awaited: Option<Duration>,
}

impl Own {
    pub(super) fn new(node: NodeAddr, life: u64) -> Self {
        Self {
            facts: Arc::new(NodeFacts { node, entries: BTreeMap::new() }),
            version: Version { life, change: 0 },
            bytes: 0,
            changed: BTreeMap::new(),
            removed_bytes: 0,
            settled: 0,
            sent: VecDeque::new(),
            pending: false,
            due: None,
            awaited: None,
        }
    }

    /// Sets a fact, or removes it. Returns whether that changes anything.
    pub(super) fn set(&mut self, key: Text, value: Option<Value>) -> Result<bool, FactError> {
        let before = self.facts.entries.get(&key);
        if before == value.as_ref() {
            return Ok(false);
        }
        if value.as_ref().is_some_and(|value| !nests_within(value, MAX_DEPTH)) {
            return Err(FactError::TooDeep { key });
        }
        let size = |value: Option<&Value>| value.map_or(0, |value| bytes(&key, value));
        let after = self.bytes - size(before) + size(value.as_ref());
        if after > MAX_NODE_BYTES && value.is_some() {
            return Err(FactError::TooLarge { key, bytes: after });
        }
        self.bytes = after;
        self.version.change += 1;
        self.changed.insert(key.clone(), self.version.change);
        let entries = &mut Arc::make_mut(&mut self.facts).entries;
        match value {
            Some(value) => drop(entries.insert(key, value)),
            None => {
                self.removed_bytes += key.len();
                entries.remove(&key);
            }
        }
        if self.removed_bytes > MAX_NODE_BYTES {
            self.forget_changes();
        }
        self.pending = true;
        Ok(true)
    }

    /// Begins another life of the node, whose facts replace those of the earlier one everywhere.
    pub(super) fn begin_life(&mut self, life: u64) {
        self.version.life = life;
        self.send_all();
    }

    /// Numbers the next change after this one, and sends all facts.
    pub(super) fn continue_after(&mut self, change: u64) {
        self.version.change = change.saturating_add(1);
        self.send_all();
    }

    /// Makes the next message have all facts, and sends it soon. A node that never had a fact has nothing to send.
    pub(super) fn send_all(&mut self) {
        self.forget_changes();
        self.pending = self.version.change > 0;
    }

    #[cfg(test)]
    pub(super) fn removed_keys(&self) -> usize {
        self.changed.keys().filter(|key| !self.facts.entries.contains_key(*key)).count()
    }

    fn forget_changes(&mut self) {
        self.changed.clear();
        self.sent.clear();
        self.removed_bytes = 0;
        self.settled = 0;
    }

    /// Returns when the next message is due, if there is one to send.
    pub(super) fn due(&mut self, now: Duration) -> Option<Duration> {
        if !self.pending {
            return None;
        }
        let next = self.sent.back().map_or(Duration::ZERO, |(last, _)| *last + INTERVAL);
        Some(*self.due.get_or_insert(next.max(now + LINGER)))
    }

    /// Returns the changes to send now, if they are due.
    pub(super) fn take(&mut self, now: Duration) -> Option<Changes> {
        if self.awaited.take_if(|until| *until <= now).is_some() {
            self.send_all();
        }
        if self.due(now).is_none_or(|due| now < due) {
            return None;
        }
        // The first message has all facts, so the node needs no introduction after it.
        self.pending = false;
        self.due = None;
        self.awaited = None;
        while let Some((at, change)) = self.sent.front()
            && now.saturating_sub(*at) >= OVERLAP
        {
            self.settled = *change;
            self.sent.pop_front();
        }
        self.sent.push_back((now, self.version.change));
        if self.settled == 0 {
            return Some(Changes::all(&self.facts, self.version));
        }
        self.changed.retain(|_, change| *change > self.settled);
        let entries = self.changed.keys().map(|key| (key.clone(), self.facts.entries.get(key).cloned()));
        let entries = entries.collect();
        Some(Changes { node: self.facts.node.clone(), version: self.version, since: self.settled, entries })
    }

    /// Drops the message that would be sent, because there is nobody to send it to. The next message has all facts.
    pub(super) fn keep_to_itself(&mut self) {
        self.forget_changes();
        self.pending = false;
        self.due = None;
        self.awaited = None;
    }
}
