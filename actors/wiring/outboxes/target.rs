//! [`Target`]: an actor of a node, as one node calls it.

use std::{
    fmt,
    sync::{Arc, OnceLock},
};

use chinwag_protocol::{
    call::{CallError, Client},
    identity::{AddrError, Gid, NodeAddr},
    link::Lane,
    value::Text,
};

use super::{key::Key, outbox::Outbox, streams::Peer, table::Outboxes};
use crate::limits::limiter::client_of;

/// An actor of a node, as one node calls it.
pub(crate) struct Target {
    pub node: NodeAddr,
    pub key: Key,
    pub lane: Lane,
    /// Whether the node is known to be a valid address.
    is_checked: bool,
    /// Whether the node is the caller itself.
    is_own: OnceLock<bool>,
    /// Found with the first message.
    outbox: OnceLock<Arc<Outbox>>,
    client: OnceLock<Client>,
}

impl Target {
    pub(crate) fn new(node: NodeAddr, actor: Text) -> Target {
        Target {
            lane: Lane::of(&actor),
            key: Key::of_node(&node, actor),
            node,
            is_checked: false,
            is_own: OnceLock::new(),
            outbox: OnceLock::new(),
            client: OnceLock::new(),
        }
    }

    /// Creates the target of a destination that moves. Its `node` is only a hint, and no part of its identity. Give it its outbox by
    /// [`attach`](Self::attach) before the first message.
    pub(crate) fn moving(node: NodeAddr, gid: &Gid, service: Text) -> Target {
        Target { key: Key::of_group(gid, service.clone()), is_own: false.into(), ..Target::new(node, service) }
    }

    pub(crate) fn moves(&self) -> bool {
        !self.key.is_of_node()
    }

    /// Gives such a target the outbox that `find` returns, unless it has one.
    pub(crate) fn attach(&self, find: impl FnOnce() -> Result<Arc<Outbox>, CallError>) -> Result<(), CallError> {
        if self.outbox.get().is_none() {
            let outbox = find()?;
            self.outbox.get_or_init(|| outbox);
        }
        Ok(())
    }

    pub(crate) fn peer(&self) -> Peer<'_> {
        Peer { node: &self.node, key: &self.key }
    }

    /// Creates the target for `actor` on `node`, unless `node` is not a valid address.
    pub(crate) fn checked(node: NodeAddr, actor: Text) -> Result<Target, AddrError> {
        node.check()?;
        Ok(Target { is_checked: true, ..Target::new(node, actor) })
    }

    /// Returns whether the actor is one of the node that calls it.
    pub(crate) fn is_of(&self, caller: &NodeAddr) -> bool {
        *self.is_own.get_or_init(|| self.node.is_same_node(caller))
    }

    /// Returns whose share of the room for one-way messages those to the actor take.
    pub(crate) fn destination(&self) -> Client {
        *self.client.get_or_init(|| Target::destination_of(&self.node, &self.key.actor))
    }

    pub(crate) fn destination_of(node: &NodeAddr, actor: &str) -> Client {
        client_of(client_of(Client::origin(node.port().into()), node.ip()), actor)
    }

    /// Returns the outbox of the actor, unless the address of its node is not valid.
    pub(crate) fn outbox(&self, outboxes: &Outboxes) -> Result<&Arc<Outbox>, CallError> {
        if !self.is_checked && self.outbox.get().is_none() {
            self.node.check().map_err(|why| CallError::argument("comm.send", 2, "remote", why))?;
        }
        Ok(self.outbox.get_or_init(|| outboxes.of(&self.key)))
    }
}

impl fmt::Display for Target {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} of {}", self.key.actor, self.node)
    }
}

impl fmt::Debug for Target {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Display::fmt(self, f)
    }
}
