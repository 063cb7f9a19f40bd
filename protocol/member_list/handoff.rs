//! Hinted handoff: changes of groups that wait for members that are away.
//!
//! ```text
//! operator -- defer(change) --> H         H notes the change for each member that a verdict removed or that left
//! operator -- the change -----> H, …      the members that are there
//!                               H -- the change --> M    M has returned, with the state that it had
//! ```
//!
//! A member that is silent and has not been removed yet gets the change again in the same way. Only changes that are addressed to all
//! members of a group are deferred. A change on one node is none, so views that were made different on purpose stay different.
//!
//! A node passes a change on only if its own group still shows it. Several nodes can therefore hold the same change without ids or
//! versions, and a change that failed or was undone reaches nobody. What is absent: storage. A node that restarts holds no changes.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::{Arc, Mutex, PoisonError, Weak},
};

use super::MemberList;
use crate::{
    call::{Call, Rights},
    group::{GroupConfig, Groups},
    identity::{Gid, Nid, NodeAddr},
    swim::{Status, Swim},
    value::Value,
};

/// The most changes that wait, for all peers together. The oldest gives way. A guess: sixteen for each removed peer that a node
/// remembers.
const MAX_HINTS: usize = 16_384;

/// A change of a group.
#[derive(Clone, Debug, PartialEq)]
#[non_exhaustive]
pub enum GroupChange {
    /// A node is added.
    Add(NodeAddr),
    /// A node is added, and is given the members that are there. It has to learn of the others when they return.
    Admit(NodeAddr),
    /// The member with this SID is removed.
    Remove(String),
    /// The group is put.
    Put,
    /// The group is deleted.
    Delete,
}

/// A change that waits.
#[derive(Debug)]
struct Hint {
    gid: Gid,
    change: GroupChange,
    /// The group as it was put before the change.
    before: Weak<GroupConfig>,
    rights: Rights,
    /// If a node is admitted: the members that it learns of anyway.
    introduced: Mutex<BTreeSet<Nid>>,
}

impl Hint {
    fn new(gid: &Gid, change: GroupChange, before: Weak<GroupConfig>, rights: Rights) -> Arc<Hint> {
        Arc::new(Hint { gid: gid.clone(), change, before, rights, introduced: Mutex::default() })
    }

    /// Returns those of some nodes that an admitted one has yet to meet, each of them once.
    fn strangers<'a>(&self, nodes: impl IntoIterator<Item = &'a NodeAddr>) -> Vec<&'a NodeAddr> {
        let GroupChange::Admit(newcomer) = &self.change else { return Vec::new() };
        let mut introduced = self.introduced.lock().unwrap_or_else(PoisonError::into_inner);
        nodes.into_iter().filter(|node| node.key() != newcomer.key() && introduced.insert(node.key())).collect()
    }
}

fn members_of<'a>(groups: &'a Groups, gid: &Gid) -> impl Iterator<Item = &'a NodeAddr> + use<'a> {
    groups.entry(gid).into_iter().flat_map(|entry| entry.members.iter()).map(|(_, member)| &member.node)
}

/// The changes that wait for one peer.
#[derive(Debug, Default)]
struct Waiting {
    /// The latest life in which the peer has missed a change, or 0 if that is not known.
    life: u64,
    /// The changes, by their rising numbers.
    hints: BTreeMap<u64, Arc<Hint>>,
}

/// A call that brings a change to a peer.
#[derive(Debug)]
#[non_exhaustive]
pub struct Delivery {
    /// The peer.
    pub to: NodeAddr,
    /// The call of `local.groups`.
    pub call: Call,
    /// The rights of the operator who made the change.
    pub rights: Rights,
    number: u64,
}

/// What is to be done with a change now.
enum Step {
    Call(&'static str, Vec<Value>),
    Wait,
    Drop,
}

/// The changes that wait on one node.
#[derive(Debug, Default)]
pub struct Handoff {
    peers: BTreeMap<Nid, Waiting>,
    numbers: u64,
}

impl Handoff {
    /// Notes that the members of `among` are about to change the group `gid`. Returns whether one of them is away.
    pub fn defer(
        &mut self,
        among: &Gid,
        (gid, change, rights): (Gid, GroupChange, Rights),
        list: &MemberList,
        groups: &Groups,
        swim: &Swim<Nid>,
    ) -> bool {
        let Ok(entry) = groups.entry(among) else { return false };
        let away = [false, true].into_iter().flat_map(|left| list.expected_in(among, &entry.config, left));
        let away: Vec<&NodeAddr> = away.map(|(_, node)| node).collect();
        let before = groups.entry(&gid).map_or_else(|_| Weak::new(), |entry| Arc::downgrade(&entry.config));
        let hint = |change| Hint::new(&gid, change, before.clone(), rights);
        let missed = hint(change.clone());
        if !away.is_empty() {
            missed.strangers(members_of(groups, &gid).chain(away.iter().copied()));
        }
        for node in &away {
            self.add(node.key(), missed.clone(), swim);
            if let GroupChange::Admit(newcomer) = &change {
                self.add(newcomer.key(), hint(GroupChange::Add(node.bare())), swim);
            }
        }
        self.drop_oldest();
        !away.is_empty()
    }

    /// Notes that these members have not answered a change that this node has made, too.
    #[doc(hidden)]
    pub fn repeat(
        &mut self,
        silent: &[Nid],
        (gid, change, rights): (Gid, GroupChange, Rights),
        groups: &Groups,
        swim: &Swim<Nid>,
    ) {
        let missed = Hint::new(&gid, change, Weak::new(), rights);
        missed.strangers(members_of(groups, &gid));
        silent.iter().for_each(|peer| self.add(*peer, missed.clone(), swim));
        self.drop_oldest();
    }

    fn drop_oldest(&mut self) {
        let mut numbers: Vec<u64> = self.peers.values().flat_map(|waiting| waiting.hints.keys().copied()).collect();
        if let Some(excess) = numbers.len().checked_sub(MAX_HINTS) {
            let oldest = *numbers.select_nth_unstable(excess).1;
            self.peers.values_mut().for_each(|waiting| waiting.hints.retain(|number, _| *number >= oldest));
        }
    }

    fn add(&mut self, peer: Nid, hint: Arc<Hint>, swim: &Swim<Nid>) {
        let waiting = self.peers.entry(peer).or_default();
        waiting.life = swim.incarnation_of(&peer).map_or(0, |incarnation| incarnation.life);
        self.numbers += 1;
        waiting.hints.insert(self.numbers, hint);
    }

    /// Returns the next change of each peer that is there, and drops the changes that no longer apply. A change is returned until it
    /// is [`delivered`](Self::delivered).
    pub fn due(&mut self, list: &MemberList, groups: &Groups, swim: &Swim<Nid>) -> Vec<Delivery> {
        let mut due = Vec::new();
        self.peers.retain(|peer, waiting| {
            let (Some(status), Some(to)) = (swim.status(peer), list.address(peer)) else { return false };
            let life = swim.incarnation_of(peer).map_or(0, |incarnation| incarnation.life);
            if status != Status::Alive {
                return !waiting.hints.is_empty();
            }
            if ![0, life].contains(&waiting.life) && !list.continues(peer, life) {
                // A peer that has forgotten its groups learns them anew. It may not have said yet whether it has.
                return !list.has_declared(peer, life);
            }
            let mut next = None;
            waiting.hints.retain(|number, hint| {
                if next.is_some() {
                    return true;
                }
                match hint.step(peer, list, groups) {
                    Step::Call(method, arguments) => {
                        let call = Call::new(Gid::local(), "groups", method, arguments);
                        next = Some(Delivery { to: to.clone(), call, rights: hint.rights, number: *number });
                        true
                    }
                    Step::Wait => true,
                    Step::Drop => false,
                }
            });
            due.extend(next);
            !waiting.hints.is_empty()
        });
        due
    }

    /// Lets an admitted node and the members that have come since meet each other. Call this before [`delivered`](Self::delivered).
    ///
    /// Two members that were apart may each have admitted a node. The delivery that is answered later finds both in its sender's group.
    #[doc(hidden)]
    pub fn introduce(&mut self, delivery: &Delivery, groups: &Groups, swim: &Swim<Nid>) {
        let hint = self.peers.get(&delivery.to.key()).and_then(|waiting| waiting.hints.get(&delivery.number)).cloned();
        let Some(hint @ Hint { gid, change: GroupChange::Admit(newcomer), .. }) = hint.as_deref() else { return };
        for stranger in hint.strangers(members_of(groups, gid)) {
            for (peer, added) in [(stranger, newcomer), (newcomer, stranger)] {
                self.add(peer.key(), Hint::new(gid, GroupChange::Add(added.bare()), Weak::new(), hint.rights), swim);
            }
        }
        self.drop_oldest();
    }

    /// Notes that a peer has answered a delivery.
    pub fn delivered(&mut self, delivery: &Delivery) {
        if let Some(waiting) = self.peers.get_mut(&delivery.to.key()) {
            waiting.hints.remove(&delivery.number);
        }
    }
}

impl Hint {
    /// Compares the change with this node's own group.
    fn step(&self, peer: &Nid, list: &MemberList, groups: &Groups) -> Step {
        let gid = Value::from(self.gid.as_str());
        let Ok(entry) = groups.entry(&self.gid) else {
            return if self.change == GroupChange::Delete { Step::Call("del", vec![gid]) } else { Step::Drop };
        };
        let is_replaced = !std::ptr::eq(self.before.as_ptr(), Arc::as_ptr(&entry.config));
        match &self.change {
            GroupChange::Add(node) | GroupChange::Admit(node) => {
                let nid = node.key();
                let is_away =
                    |removed: &super::Removed| removed.groups.iter().any(|of| Arc::ptr_eq(&of.config, &entry.config));
                match entry.members.by_nid(&nid) {
                    Some(member) => Step::Call("add", vec![gid, member.node.to_value()]),
                    None if list.removed.get(&nid).is_some_and(is_away) => Step::Wait,
                    None => Step::Drop,
                }
            }
            GroupChange::Remove(sid) if entry.members.key_for(sid).is_none() => {
                Step::Call("rem", vec![gid, sid.as_str().into()])
            }
            GroupChange::Delete if is_replaced && !entry.members.contains(peer) => Step::Call("del", vec![gid]),
            GroupChange::Delete | GroupChange::Put if is_replaced => {
                Step::Call("put", vec![entry.config.to_value(), entry.members.to_value()])
            }
            GroupChange::Remove(_) | GroupChange::Delete | GroupChange::Put => Step::Drop,
        }
    }
}
