//! [`Declarations`]: the groups that each node was started in.

use std::collections::BTreeSet;

use super::stamp::Stamp;
use crate::{
    group::{Groups, SharedMembers},
    identity::{Gid, Nid, NodeAddr},
    peer::{Declared, known::Known},
    records::{OfNode, Records, SharedRecord},
};

/// What a node says of its start.
#[derive(Clone, Debug, PartialEq)]
pub(super) struct Declaration {
    pub nid: Nid,
    pub node: NodeAddr,
    /// The life in which the node made this declaration.
    pub life: u64,
    /// The life in which its process started.
    pub started: u64,
    /// The groups of the node, sorted by name.
    pub groups: Vec<Gid>,
    /// If the node continues an earlier life, those of `groups` that it only remembers, in the same order.
    pub remembered: Option<Vec<Gid>>,
    /// Whether this is pieced together from single groups, so that the node may have declared more.
    pub is_partial: bool,
}

impl Declaration {
    pub(super) fn of(known: Known) -> Option<Declaration> {
        let Known { nid, node, life, declared } = known;
        let Declared { groups, remembered, started } = declared?;
        Some(Declaration {
            nid,
            node,
            life,
            started: started.unwrap_or(life),
            groups: normalized(groups),
            remembered: remembered.map(normalized),
            is_partial: false,
        })
    }

    /// Creates the part of a declaration that names one group.
    pub(super) fn partial(node: NodeAddr, started: u64, gid: Gid) -> Declaration {
        Declaration {
            nid: node.key(),
            node,
            life: started,
            started,
            groups: vec![gid],
            remembered: None,
            is_partial: true,
        }
    }

    pub(super) fn has_started_after(&self, edit: Stamp) -> bool {
        self.started > edit.time.as_millis()
    }

    pub(super) fn starts_in(&self, gid: &Gid) -> bool {
        self.groups.binary_search(gid).is_ok() && !self.remembers(gid)
    }

    pub(super) fn remembers(&self, gid: &Gid) -> bool {
        self.remembered.as_ref().is_some_and(|remembered| remembered.binary_search(gid).is_ok())
    }

    /// Returns whether the node has certainly started without a group.
    pub(super) fn lacks(&self, gid: &Gid) -> bool {
        !self.is_partial && self.groups.binary_search(gid).is_err()
    }

    /// Adds another report of the same life. A false list then takes the node out of no group.
    pub(super) fn unite(self, other: &Declaration) -> Declaration {
        let remembered = self.remembered.iter().chain(&other.remembered).flatten();
        let remembered = remembered.filter(|gid| !self.starts_in(gid) && !other.starts_in(gid)).cloned().collect();
        let continues = self.remembered.is_some() || other.remembered.is_some();
        Declaration {
            started: self.started.min(other.started),
            groups: normalized([&self.groups[..], &other.groups].concat()),
            remembered: continues.then(|| normalized(remembered)),
            is_partial: self.is_partial && other.is_partial,
            ..self
        }
    }
}

fn normalized(mut names: Vec<Gid>) -> Vec<Gid> {
    names.sort();
    names.dedup();
    names.truncate(crate::group::MAX_GROUPS);
    names
}

impl OfNode for Declaration {
    fn key(&self) -> &Nid {
        &self.nid
    }
}

/// The latest declaration of each node, this one included.
#[derive(Debug, Default)]
pub(super) struct Declarations {
    by_node: BTreeSet<SharedRecord<Declaration>>,
    records: Records<Declaration>,
}

impl Declarations {
    pub(super) fn in_table(table: &MemberTable) -> Declarations {
        Declarations { by_node: BTreeSet::new(), records: table.declarations.clone() }
    }

    pub(super) fn of(&self, nid: &Nid) -> Option<&Declaration> {
        self.by_node.get(nid).map(|record| &**record)
    }

    /// Returns the declaration of a node if it names a group. Each one names `all`.
    pub(super) fn naming(&self, gid: &Gid, nid: &Nid) -> Option<&Declaration> {
        self.of(nid).filter(|declaration| gid.is_all() || declaration.starts_in(gid))
    }

    pub(super) fn all_naming<'a>(&'a self, gid: &'a Gid) -> impl Iterator<Item = &'a Declaration> {
        self.by_node.iter().map(|record| &**record).filter(|declaration| gid.is_all() || declaration.starts_in(gid))
    }

    pub(super) fn replace(&mut self, declaration: Declaration) -> Option<SharedRecord<Declaration>> {
        self.by_node.replace(self.records.share(declaration))
    }

    pub(super) fn len(&self) -> usize {
        self.by_node.len()
    }

    pub(super) fn retain(&mut self, keeps: impl Fn(&Nid) -> bool) {
        self.by_node.retain(|declaration| keeps(&declaration.nid));
    }
}

/// The immutable records of a node's members, to which its groups and its rosters point. Clones share them, so the nodes of a
/// simulation can have one table.
#[derive(Clone, Debug, Default)]
pub struct MemberTable {
    members: SharedMembers,
    declarations: Records<Declaration>,
}

impl MemberTable {
    /// Makes groups point to these records from now on.
    pub fn serve(&self, groups: &mut Groups) {
        groups.use_table(self.members.clone());
    }
}
