//! Addresses of nodes, and the identifiers of nodes and groups.
//!
//! The address at which a node listens identifies it. Its **NID** is the SHA-256 of the address as JSON, and its
//! **SID** is the first five hexadecimal digits of the NID. A **GID** is the name that a person gave to a group. The
//! protocols use NIDs; people read SIDs, which are also the keys of a group's map. Five digits are 20 bits, so two of a
//! thousand nodes share a SID with probability 0.38. If that happens, the group lengthens the SID of the later node
//! (see [`Group::sid_for`](crate::group::Group::sid_for)).
//!
//! # One node, several spellings
//!
//! `localhost:8080` and `127.0.0.1:8080` are one node with two NIDs, because a NID is the hash of an address as
//! written. Addresses that are shown, sent and answered keep their spelling and their NID. Two addresses are one node
//! if they have the same [`key`](NodeAddr::key), which is the NID of the address in its canonical form (see [`host`](crate::host)).
//! Groups hold a node once per key, and the protocols identify nodes by their keys. Nearly all addresses are written in
//! their canonical form; then the key is the NID.
//!
//! # Prefixes
//!
//! An application can serve a node under a prefix of its own: `PUT http://10.0.0.7:8080/cluster/GID/SERVICE/METHOD`. The prefix
//! is an extra field of the address, `{ip, port, mountedAt: "/cluster"}`, and `10.0.0.7:8080/cluster` as text. It is no part of
//! the identity, so no two nodes can share an ip and a port under different prefixes. Nodes that do not know the key, such as
//! reference nodes, keep it and answer such a node, but their own calls lack the prefix and reach the application instead.

mod address;
mod names;
mod prefix;
#[cfg(test)]
mod tests;

pub use self::{
    address::{AddrError, NodeAddr},
    names::{Gid, MAX_NAME_BYTES, NameError, Nid, SID_DIGITS, Sid, id, is_path_segment},
    prefix::MAX_PREFIX_BYTES,
};
