//! [`Edit`]: what an operator says of a group; and [`Order`], with which one node passes that to the others.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use super::{stamp::Stamp, written};
use crate::{
    call::{CallError, ErrorKind},
    group::{Group, GroupConfig},
    identity::{Gid, Nid, NodeAddr},
    time::UnixMicros,
    value::{Text, Value},
};

/// The name of the error with which a member asks for a later stamp.
const OUTDATED: &str = "Outdated";

/// What an operator says of a group.
#[derive(Clone, Debug)]
pub enum Edit {
    /// The group has these options and members.
    Put(GroupConfig, NodeSet),
    /// This node is a member.
    Add(Gid, NodeAddr),
    /// The member with this key is out.
    Rem(Gid, String),
    /// There is no such group.
    Del(Gid),
}

/// The members in a put.
#[derive(Clone, Debug)]
pub enum NodeSet {
    /// As they were read.
    Nodes(Group),
    /// As their [text](Group::to_text), which nodes that share their sets read once.
    Text(Text),
}

impl Edit {
    /// Returns the group that is edited.
    pub fn gid(&self) -> &Gid {
        match self {
            Edit::Put(GroupConfig { gid, .. }, _) | Edit::Add(gid, _) | Edit::Rem(gid, _) | Edit::Del(gid) => gid,
        }
    }
}

/// For whom an edit is meant.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Audience {
    /// Only the nodes that are called. The edit is private.
    #[default]
    Called,
    /// The members of the group.
    Members,
    /// Every node of the cluster.
    All,
}

/// What the caller of an edit has decided, so that each receiver makes the same edit.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct Order {
    pub(super) stamp: Stamp,
    /// The time of the first stamp that the edit had.
    pub(super) first_time: UnixMicros,
    /// For whom the edit is meant.
    pub audience: Audience,
    /// Whether the caller cannot stamp again. The edit may be old then, so a receiver adds nothing of what it has learned since.
    pub is_late: bool,
    /// The node that a rem means, if the caller knows.
    pub(super) subject: Option<Nid>,
    /// The declarations that the edit overrules, as far as the caller knows them.
    pub(super) lives: BTreeMap<Nid, u64>,
    /// The digests of the caller's view, and of its set if that was put locally.
    pub(super) sets: Vec<u64>,
    /// The id of the caller's cluster, which a node takes that has none.
    pub cluster: u64,
    /// The name of the caller's cluster.
    pub cluster_name: String,
    /// The time of the last shared del that the caller knows, for a put.
    #[serde(skip_serializing_if = "UnixMicros::is_zero")]
    pub(super) deleted: UnixMicros,
    /// The caller, if it is outside the group and holds a view of it.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) follower: Option<Nid>,
    /// Whether a command makes the edit. It then means every set of this name that was put locally, too.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub(super) is_command: bool,
    /// Whether a node that the caller cannot ask may hold a group of this name, so that every node has to keep the edit.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub(super) is_public: bool,
}

impl Order {
    /// Returns whether the caller makes the edit on its own view, too, although it is outside the group.
    pub const fn is_of_follower(&self) -> bool {
        self.follower.is_some()
    }

    /// Notes that a node has not said whether it holds the group.
    pub const fn note_silent_node(&mut self) {
        self.is_public = true;
    }

    /// Returns the order as an argument of a call.
    pub fn to_value(&self) -> Value {
        // numbers and names can always be written
        written::write(self).unwrap_or_default().into()
    }

    /// Reads such an argument.
    ///
    /// # Errors
    /// [`ErrorKind::BadArgument`].
    pub fn from_value(value: &Value) -> Result<Order, CallError> {
        written::read(value.as_str())
    }
}

pub(super) fn objection(gid: &Gid, time: UnixMicros) -> CallError {
    let why = format!("this node knows a later change of {gid}");
    CallError::new(ErrorKind::Other(OUTDATED.to_owned()), why).caused_by(time.get().to_string().into())
}

/// Returns the time that the next stamp has to exceed, in microseconds since 1970, if an error asks for one.
pub fn objection_in(error: &CallError) -> Option<u64> {
    let is_objection = matches!(&error.kind, ErrorKind::Other(name) if name == OUTDATED);
    if is_objection { error.cause.as_str()?.parse().ok() } else { None }
}
