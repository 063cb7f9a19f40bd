//! A tunnel: a connection of HTTP/1.1 inside an encrypted WebSocket.
//!
//! The requests in it have the rights of the key that has opened it, and need no signatures. Their paths have no prefix, because the
//! upgrade has found the node. Everything else is as on a connection to the node's own server, with the same limits.

mod client;
mod server;

pub(in crate::http) use self::{client::Tunnel, server::ServedTunnel};
