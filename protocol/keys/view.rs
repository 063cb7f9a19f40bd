//! [`View`]: who hosts a name, as one node knows it.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use crate::{identity::Nid, routing::of_key};

/// The fact of a host.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Statement {
    /// Differs each time that the node begins to host the name.
    pub hosting: u64,
    /// Whether it gives its keys up.
    pub drains: bool,
    /// The names of the actor's methods.
    pub methods: Vec<String>,
}

/// What a node has to do with a name. The number is that of its hosting.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Standing {
    /// It is in the group, and hosts nothing.
    Member,
    /// It starts and takes keys.
    Host(u64),
    /// It may still hold keys.
    Draining(u64),
}

impl Standing {
    /// Returns the number of the hosting.
    pub const fn hosting(self) -> Option<u64> {
        match self {
            Standing::Member => None,
            Standing::Host(hosting) | Standing::Draining(hosting) => Some(hosting),
        }
    }
}

/// The members of a group, and the living nodes that say that they host one of its names.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct View(pub BTreeMap<Nid, Standing>);

impl View {
    /// Iterates over the hosts that do not drain.
    pub fn hosts(&self) -> impl Iterator<Item = &Nid> {
        self.0.iter().filter(|(_, standing)| matches!(standing, Standing::Host(_))).map(|(nid, _)| nid)
    }

    /// Iterates over the nodes that may hold keys.
    pub fn holders(&self) -> impl Iterator<Item = &Nid> {
        self.0.iter().filter(|(_, standing)| standing.hosting().is_some()).map(|(nid, _)| nid)
    }

    /// Returns the number of a node's hosting.
    pub fn hosting_of(&self, node: &Nid) -> Option<u64> {
        self.0.get(node)?.hosting()
    }

    /// Returns the owner of a key: the first of the hosts that do not drain.
    pub fn owner(&self, hash: u64) -> Option<Nid> {
        self.hosts().nth(of_key(hash, self.hosts())?).copied()
    }

    /// Returns the first of the hosts that do not drain and for which something holds.
    pub(super) fn first_host(&self, hash: u64, holds: impl Fn(&Nid) -> bool) -> Option<Nid> {
        let hosts = Vec::from_iter(self.hosts().filter(|host| holds(host)));
        Some(*hosts[of_key(hash, hosts.iter().copied())?])
    }

    /// Returns whether a node drains.
    pub fn has_draining(&self) -> bool {
        self.0.values().any(|standing| matches!(standing, Standing::Draining(_)))
    }

    /// Returns whether the instances of a node get messages. Those of a draining host do only if no other host can take over.
    pub fn takes_messages(&self, node: &Nid) -> bool {
        match self.0.get(node) {
            Some(Standing::Host(_)) => true,
            Some(Standing::Draining(_)) => self.hosts().next().is_none(),
            Some(Standing::Member) | None => false,
        }
    }
}

/// Returns whether one node ranks higher for a key than another one.
pub(super) fn outranks(one: &Nid, other: &Nid, hash: u64) -> bool {
    of_key(hash, [other, one]) == Some(1)
}
