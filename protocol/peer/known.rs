//! [`Known`]: what a message says of a peer beside its status.

use super::membership::Entry;
use crate::identity::{Gid, Nid, NodeAddr};

/// What is known of a peer beside its status.
#[derive(Clone, Debug, PartialEq)]
pub struct Known {
    /// The key by which the protocols know the peer.
    pub nid: Nid,
    /// The peer's address.
    pub node: NodeAddr,
    /// The life of the peer that `groups` belong to.
    pub life: u64,
    /// The groups that the peer was started in, or `None` if that was not said.
    pub groups: Option<Vec<Gid>>,
    /// If the peer continues an earlier life, those of `groups` that it only remembers.
    pub remembered: Option<Vec<Gid>>,
}

impl Known {
    /// A peer of which only the address is known.
    pub fn at(node: NodeAddr) -> Known {
        Known { nid: node.key(), node, life: 0, groups: None, remembered: None }
    }
}

impl From<Entry> for Known {
    fn from(Entry { update, node, groups, remembered }: Entry) -> Known {
        Known { nid: update.peer, node, life: update.incarnation.life, groups, remembered }
    }
}
