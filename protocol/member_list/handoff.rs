//! Hinted handoff: changes of groups that wait for members that are away.
//!
//! ```text
//! operator -- defer(change) --> H         H notes the change for each member that a verdict removed or that left
//! operator -- the change -----> H, …      the members that are there
//!                               H -- the change --> M    M has returned, with the state that it had
//! ```
//!
//! A member that is silent and has not been removed yet gets the change again in the same way. This serves the nodes that comparisons
//! of rosters do not reach: those outside of the edited group, the receivers of a private edit, and nodes without rosters.
//!
//! A peer is first given the edit with its stamp. One that lacks that method gets a plain call, and only if this node's own view still
//! shows the change, so a change that failed or was undone reaches nobody. What is absent: storage. A node that restarts holds no changes.

use std::{
    cmp::Reverse,
    collections::{BTreeMap, BTreeSet, BinaryHeap},
    sync::{Arc, Weak},
};

use crate::{
    allowance::Allowance,
    bounds::{Bounded, Bounds},
    call::{Call, Rights},
    group::{Group, GroupConfig, Groups},
    identity::{Gid, Nid, NodeAddr},
    swim::{Status, Swim},
    sync::Mutex,
    value::Value,
};

/// The most changes that wait, for all peers together. The oldest gives way. A guess: sixteen for each removed peer that a node
/// remembers.
const MAX_HINTS: usize = 16_384;

/// The most memory of their arguments, in bytes. A guess: four puts with the largest options.
const MAX_HINT_BYTES: usize = 4 * crate::group::MAX_OPTION_BYTES;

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

/// A change that some members may miss.
#[derive(Clone, Debug)]
pub struct MissedEdit {
    /// The group.
    pub gid: Gid,
    /// The change.
    pub change: GroupChange,
    /// The rights of the operator who made it.
    pub rights: Rights,
    /// The arguments of `groups.edit`.
    pub ordered: Vec<Value>,
}

/// What a node knows of its members.
pub trait Membership {
    /// Returns the views.
    fn groups(&self) -> &Groups;
    /// Returns who is alive.
    fn swim(&self) -> &Swim<Nid>;
    /// Returns where a peer is.
    fn address(&self, peer: &Nid) -> Option<&NodeAddr>;
    /// Returns the members of a group that have failed or left, and may return with their state.
    fn away(&self, gid: &Gid) -> Group;
    /// Returns whether a peer has the state of an earlier life in this one, or `None` if it has not said so yet.
    fn continues(&self, peer: &Nid, life: u64) -> Option<bool>;
}

/// A change that waits.
#[derive(Debug)]
struct Hint {
    gid: Gid,
    change: GroupChange,
    /// The group as it was put before the change.
    before: Weak<GroupConfig>,
    rights: Rights,
    ordered: Vec<Value>,
    /// If a node is admitted: the members that it learns of anyway.
    introduced: Mutex<BTreeSet<Nid>>,
    /// Its part of the memory of all changes.
    bytes: Allowance,
}

impl Hint {
    fn new(edit: MissedEdit, before: Weak<GroupConfig>, of_all: &Allowance) -> Arc<Hint> {
        let MissedEdit { gid, change, rights, ordered } = edit;
        let mut bytes = of_all.share();
        bytes.set(ordered.iter().map(Value::memory_bytes).sum());
        Arc::new(Hint { gid, change, before, rights, ordered, introduced: Mutex::default(), bytes })
    }

    /// Returns the hint that lets a node add another one after this admission. A node with rosters needs none, so it gets the same edit.
    fn introduction(&self, added: &NodeAddr) -> Arc<Hint> {
        let change = GroupChange::Add(added.bare());
        Hint::new(
            MissedEdit { gid: self.gid.clone(), change, rights: self.rights, ordered: self.ordered.clone() },
            Weak::new(),
            &self.bytes,
        )
    }

    /// Returns those of some nodes that an admitted one has yet to meet, each of them once.
    fn strangers<'a>(&self, nodes: impl IntoIterator<Item = &'a NodeAddr>) -> Vec<&'a NodeAddr> {
        let GroupChange::Admit(newcomer) = &self.change else { return Vec::new() };
        let mut introduced = self.introduced.lock();
        nodes.into_iter().filter(|node| node.key() != newcomer.key() && introduced.insert(node.key())).collect()
    }
}

fn members_of<'a>(groups: &'a Groups, gid: &Gid) -> impl Iterator<Item = &'a NodeAddr> + use<'a> {
    groups.entry(gid).into_iter().flat_map(|entry| entry.members.iter()).map(|(_, member)| &member.node)
}

/// The changes that wait for one peer.
#[derive(Debug, Default)]
struct MissedChanges {
    /// The latest life in which the peer has missed a change, or 0 if that is not known.
    life: u64,
    /// The changes, by their rising numbers.
    hints: BTreeMap<u64, Arc<Hint>>,
    /// The life in which the peer has lacked `groups.edit`.
    plain_in: Option<u64>,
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
enum HandoffStep {
    Call(&'static str, Vec<Value>),
    Wait,
    Drop,
}

/// The changes that wait on one node.
#[derive(Debug)]
pub struct Handoff {
    peers: BTreeMap<Nid, MissedChanges>,
    numbers: u64,
    bounds: Bounds,
    bytes: Allowance,
    overflows: u64,
}

impl Default for Handoff {
    fn default() -> Handoff {
        Handoff::within(Bounds::default())
    }
}

impl Handoff {
    /// Creates an empty record with these bounds.
    pub fn within(bounds: Bounds) -> Handoff {
        Handoff { peers: BTreeMap::new(), numbers: 0, bounds, bytes: Allowance::new(MAX_HINT_BYTES), overflows: 0 }
    }

    /// Returns how many changes were dropped for lack of room.
    pub const fn overflows(&self) -> u64 {
        self.overflows
    }

    /// Returns the memory of the changes that wait.
    pub const fn bytes(&self) -> &Allowance {
        &self.bytes
    }

    /// Returns how many changes wait, and their bound.
    pub fn fill(&self) -> (usize, usize) {
        (self.peers.values().map(|waiting| waiting.hints.len()).sum(), self.capacity())
    }

    fn capacity(&self) -> usize {
        self.bounds.or(Bounded::MissedEdits, MAX_HINTS)
    }

    /// Notes that the members of `among` are about to make a change. Returns whether one of them is away.
    pub fn keep_for_absent(&mut self, among: &Gid, edit: MissedEdit, known: &dyn Membership) -> bool {
        let away = known.away(among);
        if away.is_empty() {
            return false;
        }
        let before = known.groups().entry(&edit.gid).map(|entry| Arc::downgrade(&entry.config)).unwrap_or_default();
        let missed = Hint::new(edit, before, &self.bytes);
        missed.strangers(members_of(known.groups(), &missed.gid).chain(away.iter().map(|(_, member)| &member.node)));
        for (_, member) in away.iter() {
            self.add(member.nid, missed.clone(), known.swim());
            if let GroupChange::Admit(newcomer) = &missed.change {
                self.add(newcomer.key(), missed.introduction(&member.node), known.swim());
            }
        }
        self.drop_oldest();
        true
    }

    /// Notes that these members have not answered a change.
    pub fn keep_for_silent(&mut self, silent: &[Nid], edit: MissedEdit, groups: &Groups, swim: &Swim<Nid>) {
        let missed = Hint::new(edit, Weak::new(), &self.bytes);
        missed.strangers(members_of(groups, &missed.gid));
        for peer in silent {
            self.add(*peer, missed.clone(), swim);
        }
        self.drop_oldest();
    }

    fn drop_oldest(&mut self) {
        let (mut count, most) = self.fill();
        let first = |peer: Nid, waiting: &MissedChanges| Some(Reverse((*waiting.hints.first_key_value()?.0, peer)));
        let mut oldest = BinaryHeap::from_iter(self.peers.iter().filter_map(|(peer, waiting)| first(*peer, waiting)));
        while (count > most || self.bytes.held() > self.bytes.most())
            && let Some(Reverse((_, peer))) = oldest.pop()
            && let Some(waiting) = self.peers.get_mut(&peer)
        {
            waiting.hints.pop_first();
            count -= 1;
            self.overflows += 1;
            oldest.extend(first(peer, waiting));
        }
    }

    fn add(&mut self, peer: Nid, hint: Arc<Hint>, swim: &Swim<Nid>) {
        let waiting = self.peers.entry(peer).or_default();
        waiting.life = swim.incarnation_of(&peer).map_or(0, |incarnation| incarnation.life);
        if hint.change == GroupChange::Put {
            // each holds a set; the last one stays, too, because this put may fail
            let puts = waiting.hints.iter().filter(|(_, held)| held.gid == hint.gid && held.change == GroupChange::Put);
            if let Some(number) = puts.map(|(number, _)| *number).nth_back(1) {
                waiting.hints.remove(&number);
            }
        }
        self.numbers += 1;
        waiting.hints.insert(self.numbers, hint);
    }

    /// Returns the next change of each peer that is there, and drops the changes that no longer apply. A change is returned until it
    /// is [`delivered`](Self::delivered).
    pub fn next_deliveries(&mut self, known: &dyn Membership) -> Vec<Delivery> {
        let swim = known.swim();
        let mut due = Vec::new();
        self.peers.retain(|peer, waiting| {
            if swim.status(peer) != Some(Status::Alive) {
                return !waiting.hints.is_empty() && swim.remembers(peer);
            }
            let Some(to) = known.address(peer) else { return false };
            let life = swim.incarnation_of(peer).map_or(0, |incarnation| incarnation.life);
            if ![0, life].contains(&waiting.life) && known.continues(peer, life) != Some(true) {
                // A peer that has forgotten its groups learns them anew. It may not have said yet whether it has.
                return known.continues(peer, life).is_none();
            }
            let mut next = None;
            waiting.hints.retain(|number, hint| {
                if next.is_some() {
                    return true;
                }
                let step = if waiting.plain_in == Some(life) {
                    hint.step(peer, known)
                } else {
                    HandoffStep::Call("edit", hint.ordered.clone())
                };
                match step {
                    HandoffStep::Call(method, arguments) => {
                        let call = Call::new(Gid::local(), "groups", method, arguments);
                        next = Some(Delivery { to: to.clone(), call, rights: hint.rights, number: *number });
                        true
                    }
                    HandoffStep::Wait => true,
                    HandoffStep::Drop => false,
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
    pub fn introduce(&mut self, delivery: &Delivery, groups: &Groups, swim: &Swim<Nid>) {
        let hint = self.peers.get(&delivery.to.key()).and_then(|waiting| waiting.hints.get(&delivery.number)).cloned();
        let Some(hint @ Hint { gid, change: GroupChange::Admit(newcomer), .. }) = hint.as_deref() else { return };
        for stranger in hint.strangers(members_of(groups, gid)) {
            for (peer, added) in [(stranger, newcomer), (newcomer, stranger)] {
                self.add(peer.key(), hint.introduction(added), swim);
            }
        }
        self.drop_oldest();
    }

    /// Notes that a peer lacks the method of a delivery. Returns whether the change is due again, as a plain call.
    pub fn fall_back(&mut self, delivery: &Delivery, swim: &Swim<Nid>) -> bool {
        let peer = delivery.to.key();
        let Some(waiting) = self.peers.get_mut(&peer) else { return false };
        if delivery.call.method != "edit" {
            return false;
        }
        waiting.plain_in = swim.incarnation_of(&peer).map(|incarnation| incarnation.life);
        true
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
    fn step(&self, peer: &Nid, known: &dyn Membership) -> HandoffStep {
        let gid = Value::from(self.gid.as_str());
        let Ok(entry) = known.groups().entry(&self.gid) else {
            return if self.change == GroupChange::Delete {
                HandoffStep::Call("del", vec![gid])
            } else {
                HandoffStep::Drop
            };
        };
        let is_replaced = !std::ptr::eq(self.before.as_ptr(), Arc::as_ptr(&entry.config));
        match &self.change {
            GroupChange::Add(node) | GroupChange::Admit(node) => {
                let nid = node.key();
                match entry.members.by_nid(&nid) {
                    Some(member) => HandoffStep::Call("add", vec![gid, member.node.to_value()]),
                    None if known.away(&self.gid).contains(&nid) => HandoffStep::Wait,
                    None => HandoffStep::Drop,
                }
            }
            GroupChange::Remove(sid) if entry.members.key_for(sid).is_none() => {
                HandoffStep::Call("rem", vec![gid, sid.as_str().into()])
            }
            GroupChange::Delete if is_replaced && !entry.members.contains(peer) => HandoffStep::Call("del", vec![gid]),
            GroupChange::Delete | GroupChange::Put if is_replaced => {
                HandoffStep::Call("put", vec![entry.config.to_value(), entry.members.to_value()])
            }
            GroupChange::Remove(_) | GroupChange::Delete | GroupChange::Put => HandoffStep::Drop,
        }
    }
}
