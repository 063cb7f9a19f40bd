//! [`Key`]: the name of an outbox.

use std::fmt;

use chinwag_protocol::{
    host,
    identity::{Gid, NodeAddr},
    value::Text,
};

/// An actor of one node, or of the members of a group. Unlike a NID, it is built without hashing the address.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub(crate) struct Key {
    /// `None` for a group.
    port: Option<u16>,
    /// The canonical host, or the group.
    host_or_group: Text,
    pub actor: Text,
}

impl Key {
    pub(crate) fn of_node(node: &NodeAddr, actor: Text) -> Key {
        Key { port: Some(node.port()), host_or_group: host::canonical(node.ip()).into(), actor }
    }

    /// Returns the key that means all actors of this one's node. It comes before theirs.
    pub(crate) fn of_its_node(&self) -> Key {
        Key { port: self.port, host_or_group: self.host_or_group.clone(), actor: Text::default() }
    }

    pub(crate) fn is_of_node(&self) -> bool {
        self.port.is_some()
    }

    pub(super) fn has_node_of(&self, other: &Key) -> bool {
        self.port == other.port && self.host_or_group == other.host_or_group
    }

    pub(crate) fn of_group(gid: &Gid, actor: Text) -> Key {
        Key { port: None, host_or_group: gid.as_str().into(), actor }
    }
}

impl fmt::Display for Key {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.port {
            Some(port) if self.actor.is_empty() => {
                write!(f, "the actors of {}", NodeAddr::new(self.host_or_group.as_str(), port))
            }
            Some(port) => write!(f, "{} of {}", self.actor, NodeAddr::new(self.host_or_group.as_str(), port)),
            None => write!(f, "{} in {}", self.actor, self.host_or_group),
        }
    }
}
