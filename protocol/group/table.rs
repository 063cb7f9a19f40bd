//! [`SharedMembers`]: the members and rings that groups have in common.

use std::sync::{Arc, Weak};

use crate::{
    identity::{Nid, NodeAddr, Sid},
    records::{OfNode, Records, SharedRecord},
    ring::Ring,
    sync::Mutex,
};

/// The most rings that are remembered for sharing. A guess: the views that the nodes of a simulation have at about the same time.
const MAX_RINGS: usize = 32;

/// A member of a group, with the identifier that the protocols use.
#[derive(Clone, Debug, PartialEq)]
pub struct Member {
    /// The node's [`key`](NodeAddr::key), which every message needs. It is the node's NID if the address is written in
    /// its canonical form.
    pub nid: Nid,
    /// The address of the node as it was written.
    pub node: NodeAddr,
}

impl From<NodeAddr> for Member {
    fn from(node: NodeAddr) -> Member {
        Member { nid: node.key(), node }
    }
}

/// A member under a SID.
#[derive(Clone, Debug, PartialEq)]
pub(super) struct NamedMember {
    pub sid: Sid,
    pub member: Member,
}

impl OfNode for NamedMember {
    fn key(&self) -> &Nid {
        &self.member.nid
    }
}

/// The table that stores each member and each ring once for all groups of a node, or of a whole simulation. Clones share it.
#[derive(Clone, Debug, Default)]
pub(crate) struct SharedMembers(Arc<MembersAndRings>);

#[derive(Debug, Default)]
struct MembersAndRings {
    members: Records<NamedMember>,
    rings: Mutex<Vec<Weak<Ring<Nid>>>>,
}

impl SharedMembers {
    pub(super) fn member(&self, named: NamedMember) -> SharedRecord<NamedMember> {
        self.0.members.share(named)
    }

    /// Returns a ring that has this digest and length. It is made if no group has one.
    pub(super) fn ring(&self, wanted: (u64, usize), make: impl FnOnce() -> Ring<Nid>) -> Arc<Ring<Nid>> {
        let mut rings = self.0.rings.lock();
        let known = rings.iter().rev().filter_map(Weak::upgrade).find(|ring| (ring.digest(), ring.len()) == wanted);
        if let Some(ring) = known {
            return ring;
        }
        rings.retain(|ring| ring.strong_count() > 0);
        if rings.len() >= MAX_RINGS {
            rings.remove(0);
        }
        let ring = Arc::new(make());
        rings.push(Arc::downgrade(&ring));
        ring
    }
}
