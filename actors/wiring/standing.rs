//! [`OwnStanding`]: what the membership publishes of this node's place in its cluster.

use std::{
    collections::{BTreeMap, VecDeque},
    sync::{
        Arc,
        atomic::{AtomicBool, AtomicU64, AtomicUsize, Ordering},
    },
    time::Duration,
};

use chinwag_protocol::{
    call::CallError,
    identity::{Nid, NodeAddr},
    sync::Mutex,
};

use super::group_changes::GroupChanges;
use crate::runtime::owner::Owner;

/// The most farewells that are kept for the calls under way. A guess: more than arrive during one call.
const MAX_FAREWELLS: usize = 1_024;

/// The most nodes of other clusters that are remembered. A guess: more than anybody puts into groups by mistake.
const MAX_FOREIGNERS: usize = 1_024;

/// This node's place in its cluster. The membership owns it.
pub(crate) struct OwnStanding {
    life: AtomicU64,
    joined: AtomicBool,
    unheard: AtomicBool,
    /// The members that have left, each with the time of that news. The latest is last.
    farewells: Mutex<VecDeque<(Duration, Nid)>>,
    /// Those of them that are back, each with the time of its farewell. The latest is last.
    returns: Mutex<VecDeque<(Duration, NodeAddr)>>,
    /// How many there have been. It changes only under the lock of `returns`.
    return_count: AtomicUsize,
    /// The addresses in groups at which a node of a cluster with another name has answered the last probe, with its refusal.
    foreigners: Mutex<BTreeMap<Nid, CallError>>,
    changes: Arc<GroupChanges>,
}

impl OwnStanding {
    pub(crate) fn new(life: u64, has_joined: bool, changes: Arc<GroupChanges>) -> OwnStanding {
        OwnStanding {
            life: life.into(),
            joined: has_joined.into(),
            unheard: false.into(),
            farewells: Mutex::default(),
            returns: Mutex::default(),
            return_count: AtomicUsize::new(0),
            foreigners: Mutex::default(),
            changes,
        }
    }

    /// Returns the life that the node states.
    pub(crate) fn life(&self) -> u64 {
        self.life.load(Ordering::Relaxed)
    }

    /// Takes the report that peers know this life of the node. The node continues in the later of the two.
    pub(crate) fn hear_of_life(&self, life: u64) {
        self.life.fetch_max(life, Ordering::Relaxed);
    }

    /// Whether the node has joined through a seed or a member, or has no seeds, and has not left.
    pub(crate) fn has_joined(&self) -> bool {
        self.joined.load(Ordering::Acquire)
    }

    /// Whether there are members that no member has heard from. An answer of such a member is news, and group calls give it
    /// little time.
    pub(crate) fn has_unheard(&self) -> bool {
        self.unheard.load(Ordering::Relaxed)
    }

    /// Returns the refusal of a node that is in a cluster with another name.
    pub(crate) fn refusal_of_foreigner(&self, node: &Nid) -> Option<CallError> {
        self.foreigners.lock().get(node).cloned()
    }

    /// Returns the members that have left since a time of this node. They may be back.
    pub(crate) fn left_since(&self, time: Duration) -> Vec<Nid> {
        let farewells = self.farewells.lock();
        farewells.iter().rev().take_while(|(at, _)| *at >= time).map(|(_, member)| *member).collect()
    }

    /// Returns the members that have come back after the first `seen` ones, each with the time of its farewell, and counts them as seen.
    pub(crate) fn returns_after(&self, seen: &mut usize) -> Vec<(Duration, NodeAddr)> {
        if self.return_count.load(Ordering::Acquire) == *seen {
            return Vec::new();
        }
        let returns = self.returns.lock();
        let count = self.return_count.load(Ordering::Acquire);
        returns.iter().rev().take(count - std::mem::replace(seen, count)).cloned().collect()
    }
}

impl Owner<OwnStanding> {
    /// Gives up a life that a wrong clock has made too late.
    pub(crate) fn lower_life(&self, life: u64) {
        self.life.store(life, Ordering::Relaxed);
    }

    /// Those who wait for the node to join look whenever the groups change.
    pub(crate) fn set_joined(&self, has_joined: bool) {
        if self.joined.swap(has_joined, Ordering::AcqRel) != has_joined {
            self.changes.report();
        }
    }

    pub(crate) fn note_farewell(&self, now: Duration, member: Nid) {
        let mut farewells = self.farewells.lock();
        if farewells.len() == MAX_FAREWELLS {
            farewells.pop_front();
        }
        farewells.push_back((now, member));
    }

    /// Notes that a member has arrived. If it is back after a farewell, this returns the time of that.
    pub(crate) fn note_arrival(&self, member: &NodeAddr) -> Option<Duration> {
        let nid = member.nid();
        let (left, _) = *self.farewells.lock().iter().rfind(|(_, left)| *left == nid)?;
        let mut returns = self.returns.lock();
        if returns.len() == MAX_FAREWELLS {
            returns.pop_front();
        }
        returns.push_back((left, member.bare()));
        self.return_count.fetch_add(1, Ordering::Release);
        Some(left)
    }

    /// Notes whether a node has refused a probe for the name of its cluster.
    pub(crate) fn note_foreigner(&self, node: Nid, refusal: Option<&CallError>) {
        let mut foreigners = self.foreigners.lock();
        foreigners.remove(&node);
        if let Some(refusal) = refusal {
            if foreigners.len() == MAX_FOREIGNERS {
                foreigners.pop_first();
            }
            foreigners.insert(node, refusal.clone());
        }
    }

    pub(crate) fn set_unheard(&self, has_unheard: bool) {
        self.unheard.store(has_unheard, Ordering::Relaxed);
    }
}
