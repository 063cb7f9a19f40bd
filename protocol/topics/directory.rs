//! [`Directory`]: who subscribes to each topic and who is present in it, and the changes of this node's own statements.

use std::{
    collections::{BTreeMap, BTreeSet, VecDeque},
    ops::Bound,
};

use super::wire::{ITEM_BYTES, Item};
use crate::{identity::Nid, packed::Packed, value::Text, watcher::Watcher};

/// The most bytes of subscriptions and entries that a node has in a group. Each takes its texts and 64 bytes.
pub const MOST_STATED_BYTES: usize = 32 << 20;

/// The node of an entry of presence, and its number there.
pub type EntryId = (Nid, u64);

/// A topic, and the number of an entry in it, or 0 for the interest in it.
pub(super) type DirectoryKey = (Text, u64);

/// An entry of presence.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Presence {
    /// Who is present. Several entries can have the same key.
    pub key: Text,
    /// What the entry says.
    pub state: Packed,
}

impl Presence {
    pub(super) fn bytes(&self, topic: &str) -> usize {
        ITEM_BYTES + topic.len() + self.key.len() + self.state.bytes().len()
    }
}

/// Whether a member knows that this node publishes on a topic.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum PublisherIntroduction {
    Unsent,
    Sent,
    Taken,
}

#[derive(Debug, Default)]
pub(super) struct Topic {
    /// The subscribers on this node.
    pub subscribers: Vec<u64>,
    /// Whether `subscribe` has returned for one of them.
    pub is_established: bool,
    /// The members whose messages they have had.
    pub publishers: Vec<Nid>,
    /// The members that may learn of the subscription after it has returned, from a batch that does not say so. Each has the version of the
    /// statements that it has yet to confirm.
    pub doubted: Vec<(Nid, u64)>,
    /// The other members that have subscribers, in order.
    pub audience: Vec<(Nid, PublisherIntroduction)>,
    pub present: BTreeMap<EntryId, Presence>,
    pub watchers: BTreeMap<u64, Watcher<EntryId, Presence>>,
}

impl Topic {
    fn is_unused(&self) -> bool {
        self.subscribers.is_empty() && self.audience.is_empty() && self.present.is_empty() && self.watchers.is_empty()
    }

    pub(super) fn place_of(&self, member: &Nid) -> Result<usize, usize> {
        self.audience.binary_search_by(|(listener, _)| listener.cmp(member))
    }

    /// Sets or removes an entry, and returns the former one.
    pub(super) fn set_present(
        &mut self,
        id: EntryId,
        presence: Option<Presence>,
        woken: &mut Vec<u64>,
    ) -> Option<Presence> {
        for (reader, watcher) in &mut self.watchers {
            woken.extend(watcher.note(id, presence.clone()).then_some(*reader));
        }
        match presence {
            Some(presence) => self.present.insert(id, presence),
            None => self.present.remove(&id),
        }
    }
}

#[derive(Debug)]
pub(super) struct Directory {
    me: Nid,
    /// A topic is here while anything refers to it.
    pub topics: BTreeMap<Text, Topic>,
    own: BTreeSet<DirectoryKey>,
    /// The own statements that have changed, as far as a feed has yet to send them.
    changes: VecDeque<DirectoryKey>,
    /// The number of all changes so far.
    pub version: u64,
}

impl Directory {
    pub(super) fn new(me: Nid) -> Directory {
        Directory { me, topics: BTreeMap::new(), own: BTreeSet::new(), changes: VecDeque::new(), version: 0 }
    }

    /// Changes a topic, which is created for that and removed if it is unused afterwards.
    pub(super) fn change<T>(&mut self, name: &Text, change: impl FnOnce(&mut Topic) -> T) -> T {
        let topic = self.topics.entry(name.clone()).or_default();
        let result = change(topic);
        if topic.is_unused() {
            self.topics.remove(name);
        }
        result
    }

    /// Changes every topic.
    pub(super) fn change_all(&mut self, mut change: impl FnMut(&mut Topic)) {
        self.topics.retain(|_, topic| {
            change(topic);
            !topic.is_unused()
        });
    }

    pub(super) fn has_statements(&self) -> bool {
        !self.own.is_empty()
    }

    /// Notes that an own statement is new or has changed.
    pub(super) fn note_stated(&mut self, key: DirectoryKey) {
        self.own.insert(key.clone());
        self.record_change(key);
    }

    /// Notes that an own statement no longer exists.
    pub(super) fn note_withdrawn(&mut self, key: DirectoryKey) {
        self.own.remove(&key);
        self.record_change(key);
    }

    fn record_change(&mut self, key: DirectoryKey) {
        self.changes.push_back(key);
        self.version += 1;
    }

    /// Iterates over the own statements after this one.
    pub(super) fn statements_after(
        &self,
        last: Option<&DirectoryKey>,
    ) -> impl Iterator<Item = &DirectoryKey> + use<'_> {
        self.own.range((last.cloned().map_or(Bound::Unbounded, Bound::Excluded), Bound::Unbounded))
    }

    /// Iterates over the changes since a version that has not been forgotten.
    pub(super) fn changes_since(&self, version: u64) -> impl Iterator<Item = &DirectoryKey> {
        self.changes.range(self.changes.len().saturating_sub((self.version - version) as usize)..)
    }

    pub(super) fn forget_changes_before(&mut self, version: u64) {
        self.changes.drain(..self.changes.len().saturating_sub((self.version - version) as usize));
        if self.changes.is_empty() {
            self.changes.shrink_to(64);
        }
    }

    /// Returns the item that says how an own statement is now.
    pub(super) fn item(&self, (name, id): &DirectoryKey) -> Item {
        let stated = self.topics.get(name).and_then(|topic| match id {
            0 => (!topic.subscribers.is_empty()).then(|| Item::Interest(name.clone(), topic.is_established)),
            _ => topic
                .present
                .get(&(self.me, *id))
                .cloned()
                .map(|Presence { key, state }| Item::Present(name.clone(), *id, key, state)),
        });
        stated.unwrap_or_else(|| Item::Withdrawn(name.clone(), *id))
    }
}
