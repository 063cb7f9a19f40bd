//! The users of this machine that a node or a client without a secret or TLS deals with.
//!
//! The system knows who has opened each socket. A node asks it once about the socket of each caller, and a client once about each listener
//! that it has reached, before it sends anything. Root always passes, because it can read the memory of every process anyway.

use std::{
    fs,
    io::{self, ErrorKind},
    net::{IpAddr, SocketAddr, TcpListener},
};

use super::socket::find_socket;

const ROOT: u32 = 0;

/// Returns whether the system says whose a socket is, so that a node without a secret can admit only its own user.
pub fn tells_users_apart() -> bool {
    Users::of_this_process(std::net::Ipv4Addr::LOCALHOST.into()).is_ok_and(Users::are_limited)
}

/// The users with whom a process deals.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Users {
    /// The user with this id, and root.
    Owner(u32),
    /// All users, because the owner says so.
    All,
    /// All users, because the system cannot tell them apart.
    Unknown,
}

impl Users {
    /// Returns the user of this process, if the system can tell whose sockets are whose. It is asked about a listener that this function
    /// opens at this address of the machine. A connection would not do: a firewall or its other end can close it before the lookup.
    ///
    /// # Errors
    /// If the process is out of files, ports or memory. Another user can cause that, so it must not admit everybody.
    pub(crate) fn of_this_process(ip: IpAddr) -> io::Result<Users> {
        if !cfg!(target_os = "linux") || is_without_user_ids() {
            return Ok(Users::Unknown);
        }
        let failed =
            |why: io::Error| io::Error::new(why.kind(), format!("the check of this machine's users has failed: {why}"));
        let listener = TcpListener::bind((ip.to_canonical(), 0)).map_err(failed)?;
        match user_of_listener(listener.local_addr().map_err(failed)?) {
            Ok(Some(user)) => Ok(Users::Owner(user)),
            // the listener is open, so this is a kernel without `tcp_diag`
            Ok(None) => Ok(Users::Unknown),
            Err(why) if is_unavailable(&why) => Ok(Users::Unknown),
            Err(why) => Err(failed(why)),
        }
    }

    /// Whether the user of each socket has to be looked up.
    pub(super) fn are_limited(self) -> bool {
        matches!(self, Users::Owner(_))
    }

    pub(super) fn include(self, user: u32) -> bool {
        match self {
            Users::Owner(owner) => user == owner || user == ROOT,
            Users::All | Users::Unknown => true,
        }
    }
}

/// Whether this process is in a user namespace that maps no id. All sockets have the same user there.
fn is_without_user_ids() -> bool {
    fs::read("/proc/self/uid_map").is_ok_and(|map| map.is_empty())
}

/// Whether the system lacks the lookup, or a sandbox forbids it. None of these errors passes by itself.
fn is_unavailable(why: &io::Error) -> bool {
    #[cfg(target_os = "linux")]
    if matches!(why.raw_os_error(), Some(libc::EAFNOSUPPORT | libc::EPROTONOSUPPORT)) {
        return true;
    }
    matches!(why.kind(), ErrorKind::Unsupported | ErrorKind::PermissionDenied | ErrorKind::InvalidInput)
}

/// Returns the user whose open socket at `from` is connected to `to`.
pub(super) fn user_of_caller(from: SocketAddr, to: SocketAddr) -> io::Result<Option<u32>> {
    Ok(find_socket(from, to)?.filter(|socket| !socket.is_listener).and_then(|socket| socket.user))
}

/// Returns the user who listens at this address. The connection itself has no user until the listener has accepted it.
pub(super) fn user_of_listener(at: SocketAddr) -> io::Result<Option<u32>> {
    // no connection comes from the port 0
    Ok(find_socket(at, SocketAddr::new(at.ip(), 0))?.and_then(|socket| socket.user))
}

#[cfg(all(test, target_os = "linux"))]
mod tests {
    use std::{io::Read as _, net::TcpStream, os::unix::fs::MetadataExt as _};

    use super::*;

    #[test]
    fn both_ends_of_a_connection_have_a_user_until_they_close() {
        let own = fs::metadata("/proc/self").unwrap().uid();
        for (bound, dialled) in [("127.0.0.1:0", "127.0.0.1"), ("[::]:0", "127.0.0.1"), ("[::1]:0", "::1")] {
            // a machine may lack IPv6
            let Ok(listener) = TcpListener::bind(bound) else { continue };
            assert_eq!(Users::of_this_process(dialled.parse().unwrap()).unwrap(), Users::Owner(own));
            let client = TcpStream::connect((dialled, listener.local_addr().unwrap().port())).unwrap();
            assert_eq!(user_of_listener(client.peer_addr().unwrap()).unwrap(), Some(own), "{bound}");
            let (mut server, from) = listener.accept().unwrap();
            let to = server.local_addr().unwrap();
            assert_eq!(user_of_caller(from, to).unwrap(), Some(own), "{bound}");
            drop(client);
            assert_eq!(server.read(&mut [0]).unwrap(), 0);
            assert_eq!(user_of_caller(from, to).unwrap(), None, "{bound}");
        }
    }

    #[test]
    fn a_listener_does_not_pass_for_a_caller_at_its_address() {
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        assert_eq!(user_of_caller(listener.local_addr().unwrap(), ([127, 0, 0, 1], 1).into()).unwrap(), None);
    }
}
