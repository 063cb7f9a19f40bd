//! The options and figures of a TCP socket that Linux has and socket2 does not offer.

use std::{
    io::{self, Read as _},
    net::{IpAddr, SocketAddr},
    os::fd::AsRawFd as _,
    time::Duration,
};

use libc::{c_int, socklen_t};
use socket2::{SockRef, Socket, Type};

use super::found::{FoundSocket, is_on_this_machine};

/// From `linux/tcp.h`, since Linux 6.15.
const TCP_RTO_MAX_MS: c_int = 44;

/// From `linux/sock_diag.h`.
const SOCK_DIAG_BY_FAMILY: u16 = 20;

/// From `net/flow.h`. A lookup on this interface finds the sockets that are bound to it, and those that are bound to none.
const LOOPBACK_IFINDEX: u32 = 1;

/// From `netinet/tcp.h`.
const TCP_LISTEN: u8 = 10;

/// Returns the state of a connection. The fields that an older system lacks are zero.
pub(in crate::http) fn tcp_info(socket: &SockRef<'_>) -> io::Result<libc::tcp_info> {
    let mut length = size_of::<libc::tcp_info>() as socklen_t;
    // SAFETY: the structure consists of integers, and the system writes at most `length` bytes to it.
    unsafe {
        let mut info: libc::tcp_info = std::mem::zeroed();
        let place = (&raw mut info).cast();
        let status = libc::getsockopt(socket.as_raw_fd(), libc::IPPROTO_TCP, libc::TCP_INFO, place, &raw mut length);
        if status == 0 { Ok(info) } else { Err(io::Error::last_os_error()) }
    }
}

/// Limits the pause between two retransmissions, and between two probes of a closed window. It otherwise doubles up to two minutes.
pub(in crate::http) fn set_longest_pause(socket: &SockRef<'_>, pause: Duration) -> io::Result<()> {
    let millis = pause.as_millis() as c_int;
    let length = size_of::<c_int>() as socklen_t;
    // SAFETY: the system reads `length` bytes, which are those of `millis`.
    let status = unsafe {
        libc::setsockopt(socket.as_raw_fd(), libc::IPPROTO_TCP, TCP_RTO_MAX_MS, (&raw const millis).cast(), length)
    };
    if status == 0 { Ok(()) } else { Err(io::Error::last_os_error()) }
}

/// Returns how many bytes wait at the other end of a connection, if that end is on this machine, as `ss` shows them.
///
/// TCP reports free room only in steps of a segment or more, and a segment on loopback has 64 kB.
pub(super) fn unread_by_peer(socket: &SockRef<'_>, peer: SocketAddr) -> Option<u32> {
    let own = socket.local_addr().ok()?.as_socket()?;
    if !is_on_this_machine(own, peer) {
        return None;
    }
    Some(find_socket(peer, own).ok()??.unread)
}

/// Returns the socket of this machine that has the address `from` and is connected to `to`, or else the one that listens at `from`
/// (`sock_diag(7)`).
pub(in crate::http) fn find_socket(from: SocketAddr, to: SocketAddr) -> io::Result<Option<FoundSocket>> {
    let from_ip = from.ip().to_canonical();
    let to_ip = to.ip().to_canonical();
    let family = if from_ip.is_ipv4() { libc::AF_INET } else { libc::AF_INET6 };
    let padded = |ip| match ip {
        IpAddr::V4(ip) => (u128::from(ip.to_bits()) << 96).to_be_bytes(),
        IpAddr::V6(ip) => ip.octets(),
    };
    let request: [&[u8]; 12] = [
        // `nlmsghdr`: the length, the type, the flags, and no sequence number or port
        &72_u32.to_ne_bytes(),
        &SOCK_DIAG_BY_FAMILY.to_ne_bytes(),
        &(libc::NLM_F_REQUEST as u16).to_ne_bytes(),
        &[0; 8],
        // `inet_diag_req_v2`: no extensions, and any state
        &[family as u8, libc::IPPROTO_TCP as u8, 0, 0],
        &[0xff; 4],
        // `inet_diag_sockid`: the ends, the interface, and no cookie
        &from.port().to_be_bytes(),
        &to.port().to_be_bytes(),
        &padded(from_ip),
        &padded(to_ip),
        &LOOPBACK_IFINDEX.to_ne_bytes(),
        &[0xff; 8],
    ];
    let kind = Type::DGRAM.nonblocking();
    let protocol = libc::NETLINK_SOCK_DIAG.into();
    let mut system = Socket::new(libc::AF_NETLINK.into(), kind, Some(protocol))?;
    system.send(&request.concat())?;
    // the system has answered when `send` returns: with `nlmsghdr` and `inet_diag_msg`, or with `nlmsgerr`
    let mut answer = [0; 88];
    let length = system.read(&mut answer)?;
    let word = |place: usize| u32::from_ne_bytes(answer.as_chunks().0[place / 4]);
    if length < answer.len() || answer[4..6] != SOCK_DIAG_BY_FAMILY.to_ne_bytes() {
        return match word(16).cast_signed().wrapping_neg() {
            libc::ENOENT => Ok(None),
            error => Err(io::Error::from_raw_os_error(error)),
        };
    }
    // a socket that no process has open has no inode, and the system may state the user 0 for it
    let user = (word(84) != 0).then_some(word(80));
    Ok(Some(FoundSocket { is_listener: answer[17] == TCP_LISTEN, unread: word(72), user }))
}

#[cfg(test)]
mod tests {
    use std::{
        io::Write as _,
        net::{TcpListener, TcpStream},
    };

    use super::*;

    #[test]
    fn each_byte_that_a_client_on_this_machine_reads_is_seen() {
        for (bound, dialled) in [("127.0.0.1:0", "127.0.0.1"), ("[::]:0", "127.0.0.1"), ("[::1]:0", "::1")] {
            // a machine may lack IPv6
            let Ok(listener) = TcpListener::bind(bound) else { continue };
            let mut client = TcpStream::connect((dialled, listener.local_addr().unwrap().port())).unwrap();
            let (mut server, peer) = listener.accept().unwrap();
            server.write_all(&[0; 100]).unwrap();
            client.read_exact(&mut [0]).unwrap();
            assert_eq!(unread_by_peer(&(&server).into(), peer), Some(99), "{bound}");
        }
    }
}
