//! Notices that the network of a client is gone, which sends nothing that would say so.
//!
//! The system probes a silent connection, and ends one whose probes or data are not acknowledged. By default that takes a quarter of an
//! hour or more. This shortens it for single connections, because links and long calls should outlast a pause of their peer.

#![allow(unsafe_code, reason = "the server owns the socket, and shows it only when it is accepted")]

use std::{io, net::SocketAddr, time::Duration};

use actix_web::rt::net::TcpStream;
use socket2::{SockRef, TcpKeepalive};

/// After how long a silent client is probed, and the pause between the probes.
const PROBE_AFTER: Duration = Duration::from_secs(7);
const PROBE_PAUSE: Duration = Duration::from_secs(2);

/// How long a probe or data may remain without an acknowledgement. Data that is sent just before the last probe begins the time again, so a
/// client is gone within twice this time.
#[cfg(any(target_os = "linux", target_os = "android"))]
const UNACKNOWLEDGED: Duration = Duration::from_secs(13);

/// The socket of a connection that a server has accepted.
#[derive(Clone, Copy)]
pub(crate) struct SocketOf(#[cfg(unix)] std::os::fd::RawFd);

impl SocketOf {
    #[cfg_attr(not(unix), expect(unused_variables, reason = "only Unix shows sockets as numbers"))]
    pub(crate) fn new(socket: &TcpStream) -> SocketOf {
        SocketOf(
            #[cfg(unix)]
            std::os::fd::AsRawFd::as_raw_fd(socket),
        )
    }

    /// Makes the system end the connection with this client within 30 s after its network is gone. Returns whether it will.
    #[cfg_attr(not(unix), expect(unused_variables, reason = "only Unix shows sockets as numbers"))]
    pub(super) fn watch(self, client: Option<SocketAddr>) -> bool {
        #[cfg(unix)]
        {
            // SAFETY: the server keeps the socket open while it answers a request. If a request outlives its connection, the number is
            // closed or another file's, which `watch` finds out by a question that changes nothing.
            let socket = unsafe { std::os::fd::BorrowedFd::borrow_raw(self.0) };
            watch(&SockRef::from(&socket), client).unwrap_or(false)
        }
        #[cfg(not(unix))]
        false
    }
}

#[cfg_attr(not(unix), expect(dead_code, reason = "only Unix shows sockets as numbers"))]
fn watch(socket: &SockRef<'_>, client: Option<SocketAddr>) -> io::Result<bool> {
    if client.is_none() || socket.peer_addr()?.as_socket() != client {
        return Ok(false);
    }
    socket.set_tcp_keepalive(&TcpKeepalive::new().with_time(PROBE_AFTER).with_interval(PROBE_PAUSE))?;
    #[cfg(any(target_os = "linux", target_os = "android"))]
    socket.set_tcp_user_timeout(Some(UNACKNOWLEDGED))?;
    Ok(true)
}
