//! [`Seat`]: one node in a set, with all its keys.

use crate::{
    identity::{Nid, NodeAddr, SID_DIGITS, Sid},
    value::number::array_index,
};

/// One node in a set.
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct Seat {
    pub node: NodeAddr,
    /// The SIDs under which the node is listed. If there are none, each set lists it under its own SID, with as many digits as needed.
    pub keys: Vec<Sid>,
}

impl From<NodeAddr> for Seat {
    fn from(node: NodeAddr) -> Seat {
        Seat { node, keys: Vec::new() }
    }
}

impl Seat {
    /// Returns the seat that an add gives a node, as [`Group::add_under_sid`](super::Group::add_under_sid) does.
    pub(crate) fn after_add(before: Option<Seat>, node: NodeAddr) -> Seat {
        let Some(Seat { node: held, mut keys }) = before else { return node.into() };
        if !held.is_spelled_like(&node) {
            return Seat { node: held, keys };
        }
        if keys.iter().all(|key| is_sid_of(key, &node.nid())) {
            // A seat without keys is the same on the members that had the node and on those that did not.
            return node.into();
        }
        if !keys.iter().any(|key| is_sid_of(key, &node.nid()) || is_index(key)) {
            keys.push(node.sid());
        }
        Seat { node, keys }
    }

    /// Returns this seat of an add or a rem under the last put, which has given the node the seat `put`.
    ///
    /// Only a put chooses keys. An edit that has other ones was made on an earlier put, and another node may have them now.
    pub(crate) fn under_put(self, put: Option<Seat>) -> Seat {
        let is_given = |key: &Sid| put.as_ref().is_some_and(|put| put.keys.contains(key));
        if self.keys.iter().all(|key| is_sid_of(key, &self.node.nid()) || is_given(key)) {
            self
        } else {
            Seat::after_add(put, self.node)
        }
    }

    /// Returns what a rem of a key leaves of the seat. A rem that is meant for this node leaves nothing if it has no such key here.
    pub(crate) fn without(mut self, sid: &str) -> Option<Seat> {
        let before = self.keys.len();
        self.keys.retain(|key| !is_named_by(sid, key, &self.node));
        let has_removed_a_key = self.keys.len() < before;
        if has_removed_a_key && !self.keys.is_empty() { Some(self) } else { None }
    }

    /// Returns whether a key is derived from the node's NID.
    pub(crate) fn has_sid(&self, key: &str) -> bool {
        key.len() >= SID_DIGITS && self.node.nid().begins_with(key)
    }
}

/// Returns whether a key is derived from the NID, and not one that a caller chose.
pub(super) fn is_sid_of(sid: &Sid, nid: &Nid) -> bool {
    sid.as_str().len() >= SID_DIGITS && nid.begins_with(sid.as_str())
}

/// Returns whether a key is an index of an array that is too short for a SID.
pub(super) fn is_index(key: &Sid) -> bool {
    key.as_str().len() < SID_DIGITS && array_index(key.as_str()).is_some()
}

/// Returns whether `sid` names the node that is listed under `key`. Either both are equal, or `key` is an index of an array and `sid`
/// is the node's own SID.
pub(super) fn is_named_by(sid: &str, key: &Sid, node: &NodeAddr) -> bool {
    if key.as_str() == sid {
        return true;
    }
    let is_listed_by_index = array_index(key.as_str()).is_some();
    is_listed_by_index && sid.len() >= SID_DIGITS && node.nid().begins_with(sid)
}
