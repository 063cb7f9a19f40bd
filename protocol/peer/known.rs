//! [`Known`]: what a message says of a peer beside its status.

use super::membership::{Declared, Entry};
use crate::identity::{Nid, NodeAddr};

/// What is known of a peer beside its status.
#[derive(Clone, Debug, PartialEq)]
pub struct Known {
    /// The key by which the protocols know the peer.
    pub nid: Nid,
    /// The peer's address.
    pub node: NodeAddr,
    /// The life of the peer that `declared` belongs to.
    pub life: u64,
    /// What the peer says of its start, or `None` if that is not known.
    pub declared: Option<Declared>,
}

impl Known {
    /// A peer of which only the address is known.
    pub fn at(node: NodeAddr) -> Known {
        Known { nid: node.key(), node, life: 0, declared: None }
    }
}

impl From<Entry> for Known {
    fn from(Entry { update, node, declared }: Entry) -> Known {
        Known { nid: update.peer, node, life: update.incarnation.life, declared }
    }
}
