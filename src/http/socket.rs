//! The socket of a connection that a server has accepted, and what the system knows about the client at its other end.

#![allow(unsafe_code, reason = "the server owns the socket, and shows it only when it is accepted")]

mod found;
#[cfg(target_os = "linux")]
pub(super) mod linux;

use std::{io, net::SocketAddr};

use actix_web::rt::net::TcpStream;
use socket2::SockRef;

/// The socket of a connection that a server has accepted.
#[derive(Clone, Copy)]
pub(crate) struct SocketOf(#[cfg(unix)] std::os::fd::RawFd);

/// How far a client has read. Only a change has a meaning.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) struct ReadPosition {
    /// The bytes that the client's system has acknowledged.
    acknowledged: u64,
    /// How many of them the client has not read, if that is known.
    unread: Option<u32>,
    /// Whether bytes wait in this system, because the client has no room for them.
    pub is_behind: bool,
}

pub(super) use self::found::is_on_this_machine;
#[cfg(target_os = "linux")]
pub(super) use self::linux::find_socket;

/// Fails, because only Linux is asked about the sockets of other processes.
#[cfg(not(target_os = "linux"))]
pub(super) fn find_socket(_from: SocketAddr, _to: SocketAddr) -> io::Result<Option<found::FoundSocket>> {
    Err(io::ErrorKind::Unsupported.into())
}

impl SocketOf {
    #[cfg_attr(not(unix), expect(unused_variables, reason = "only Unix shows sockets as numbers"))]
    pub(crate) fn new(socket: &TcpStream) -> SocketOf {
        SocketOf(
            #[cfg(unix)]
            std::os::fd::AsRawFd::as_raw_fd(socket),
        )
    }

    /// Does something with the socket, if it is still connected to this client.
    #[cfg_attr(not(unix), expect(unused_variables, reason = "only Unix shows sockets as numbers"))]
    pub(super) fn with<T>(self, client: SocketAddr, act: impl FnOnce(&SockRef<'_>) -> io::Result<T>) -> Option<T> {
        #[cfg(unix)]
        {
            // SAFETY: the server keeps the socket open while it answers a request. If a request outlives its connection, the number is
            // closed or another file's, which `peer_addr` finds out without changing anything.
            let socket = unsafe { std::os::fd::BorrowedFd::borrow_raw(self.0) };
            let socket = SockRef::from(&socket);
            (socket.peer_addr().ok()?.as_socket()? == client).then(|| act(&socket).ok())?
        }
        #[cfg(not(unix))]
        None
    }

    /// Returns how far the client has read, or `None` if the connection has ended.
    #[cfg(target_os = "linux")]
    pub(super) fn position(self, client: SocketAddr) -> Option<ReadPosition> {
        self.with(client, |socket| {
            let info = linux::tcp_info(socket)?;
            let is_behind = info.tcpi_notsent_bytes > 0;
            let unread = is_behind.then(|| linux::unread_by_peer(socket, client)).flatten();
            Ok(ReadPosition { acknowledged: info.tcpi_bytes_acked, unread, is_behind })
        })
    }

    /// Returns `None`, because only Linux is asked how far a client has read.
    #[cfg(not(target_os = "linux"))]
    pub(super) fn position(self, _: SocketAddr) -> Option<ReadPosition> {
        None
    }
}
