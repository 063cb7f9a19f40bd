//! A call of the service `groups`, as a scenario describes it.

use serde::{Deserialize, Serialize};

/// Whose service `groups` an operator calls.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
#[non_exhaustive]
pub enum Audience {
    /// That of one node.
    Local,
    /// That of the group which is edited.
    Group,
    /// That of `all`.
    All,
    /// That of the nodes which `chinwag groups` calls.
    Command,
    /// That of one node, which is reached by `comm.send`.
    Relayed,
}

impl Audience {
    pub(crate) fn is_private(self) -> bool {
        matches!(self, Audience::Local | Audience::Relayed)
    }
}

/// A method of `groups`, with its arguments.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase", deny_unknown_fields)]
#[non_exhaustive]
pub enum GroupChange {
    /// `groups.put`.
    Put {
        /// The members.
        members: Vec<usize>,
        /// Whether the set is an array, whose indexes become the keys. Otherwise the keys are SIDs.
        #[serde(default, skip_serializing_if = "std::ops::Not::not")]
        array: bool,
        /// The option `subset`.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        subset: Option<u32>,
    },
    /// `groups.add`.
    Add {
        /// The node that is added.
        member: usize,
    },
    /// `groups.rem`.
    Rem {
        /// The node that is removed.
        member: usize,
        /// Whether the call names the key under which the caller lists the node. Otherwise it names the SID.
        #[serde(default, skip_serializing_if = "std::ops::Not::not")]
        by_key: bool,
    },
    /// `groups.del`.
    Del,
}

impl GroupChange {
    pub(crate) fn put_of(members: impl IntoIterator<Item = usize>) -> GroupChange {
        GroupChange::Put { members: members.into_iter().collect(), array: false, subset: None }
    }

    /// Returns the nodes that the call names.
    pub(crate) fn named(&self) -> &[usize] {
        match self {
            GroupChange::Put { members, .. } => members,
            GroupChange::Add { member } | GroupChange::Rem { member, .. } => std::slice::from_ref(member),
            GroupChange::Del => &[],
        }
    }

    /// Returns the nodes that the call brings into the group.
    pub(crate) fn admitted(&self) -> &[usize] {
        if matches!(self, GroupChange::Rem { .. }) { &[] } else { self.named() }
    }

    pub(crate) fn is_put(&self) -> bool {
        matches!(self, GroupChange::Put { .. })
    }

    /// Whether the call replaces the whole group.
    pub(crate) fn is_whole(&self) -> bool {
        self.is_put() || *self == GroupChange::Del
    }

    /// Whether the call decides if a node is a member.
    pub(crate) fn concerns(&self, node: usize) -> bool {
        self.is_whole() || self.named().contains(&node)
    }
}
