//! Which sockets the system can look up by their addresses, and what it says of them.

use std::net::SocketAddr;

/// A TCP socket of any process of this machine.
#[derive(Clone, Copy, Debug)]
pub(in crate::http) struct FoundSocket {
    pub is_listener: bool,
    /// The bytes that have arrived and were not read.
    #[cfg(target_os = "linux")]
    pub unread: u32,
    /// The user who has opened it, or `None` if it has been closed.
    pub user: Option<u32>,
}

/// Whether the other end of a connection is on this machine, too.
pub(in crate::http) fn is_on_this_machine(own: SocketAddr, peer: SocketAddr) -> bool {
    let peer = peer.ip().to_canonical();
    peer.is_loopback() || peer == own.ip().to_canonical()
}
