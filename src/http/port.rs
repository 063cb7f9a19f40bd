//! The socket on which a node listens.

use std::{
    io,
    net::{Ipv4Addr, Shutdown, SocketAddr, TcpListener},
};

use socket2::{Domain, Socket, Type};

/// How many connections wait in the system until they are accepted. The client of a further one tries again only after a second. This is
/// the most that Linux allows by default (`net.core.somaxconn`); the standard library asks for 128.
const BACKLOG: i32 = 4_096;

/// A port that this process listens on. It is free again once this value and its [`listener`](Self::listener) are dropped.
pub(crate) struct Port(Socket);

impl Port {
    pub(crate) fn open(address: SocketAddr) -> io::Result<Port> {
        // `::` stands for all addresses, also those of IPv4, and also on a machine without IPv6
        let is_everywhere = address.is_ipv6() && address.ip().is_unspecified();
        let socket = match Socket::new(Domain::for_address(address), Type::STREAM, None) {
            Err(_) if is_everywhere => return Port::open((Ipv4Addr::UNSPECIFIED, address.port()).into()),
            socket => socket?,
        };
        if is_everywhere {
            // some systems cannot serve both on one socket
            let _ = socket.set_only_v6(false);
        }
        // A node that restarts gets its port at once. On Windows, this option would let another program take the port.
        socket.set_reuse_address(cfg!(not(windows)))?;
        socket.bind(&address.into())?;
        socket.listen(BACKLOG)?;
        Ok(Port(socket))
    }

    /// Returns the socket for a server, which has to end before the port is dropped.
    pub(crate) fn listener(&self) -> io::Result<TcpListener> {
        self.0.try_clone().map(TcpListener::from)
    }
}

impl Drop for Port {
    fn drop(&mut self) {
        // Closing is not enough, because a child process shares the socket until it has started its program. On Linux, this ends the
        // listening for all copies. Other systems may refuse it.
        let _ = self.0.shutdown(Shutdown::Both);
    }
}
