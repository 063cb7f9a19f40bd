//! The addresses of this machine, and what the system says about how long each will serve.

use std::{
    io,
    net::{IpAddr, Ipv4Addr},
};

/// An address of this machine.
#[derive(Clone, Debug)]
pub(crate) struct Address {
    pub(crate) interface: String,
    pub(crate) ip: IpAddr,
    pub(crate) flaws: Flaws,
}

/// What speaks against an address for a node. The gravest flaw comes first, so the better of two addresses compares as less.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Flaws {
    /// It is on the loopback interface, or has the scope of the host.
    pub(crate) is_internal: bool,
    /// Another machine has the same address.
    pub(crate) is_duplicate: bool,
    /// The interface is switched off, or has no carrier.
    pub(crate) is_down: bool,
    /// No router forwards packets to it.
    pub(crate) is_link_local: bool,
    /// It is about to expire.
    pub(crate) is_deprecated: bool,
    /// It is a privacy address of IPv6, which the system replaces regularly (RFC 8981).
    pub(crate) is_temporary: bool,
    /// The system still checks that no other machine has it, and lets nobody bind it meanwhile.
    pub(crate) is_tentative: bool,
}

/// Returns the present addresses, in the order of the system. Only Linux reports more than an interface that is down and the ranges of
/// link-local addresses.
pub(crate) fn all() -> io::Result<Vec<Address>> {
    // a sandbox may forbid the question
    #[cfg(target_os = "linux")]
    let reported = linux::flaws().unwrap_or_default();
    #[cfg(not(target_os = "linux"))]
    let reported = Vec::<(u32, IpAddr, Flaws)>::new();
    let all = if_addrs::get_if_addrs()?;
    let loopback = all.iter().find(|found| found.ip() == Ipv4Addr::LOCALHOST).and_then(|found| found.index);
    let address = |found: if_addrs::Interface| {
        let ip = found.ip();
        let reported =
            reported.iter().find(|(index, other, _)| *other == ip && found.index.is_none_or(|own| own == *index));
        let mut flaws = reported.map(|(.., flaws)| *flaws).unwrap_or_default();
        flaws.is_internal |= loopback.is_some() && found.index == loopback;
        flaws.is_down = !found.is_oper_up();
        flaws.is_link_local |= found.is_link_local();
        Address { interface: found.name, ip, flaws }
    };
    Ok(all.into_iter().map(address).collect())
}

/// `getifaddrs` leaves out the flags of addresses, so this asks the kernel as rtnetlink(7) describes.
#[cfg(target_os = "linux")]
mod linux {
    use std::{
        io::{self, Read as _},
        net::IpAddr,
        time::Duration,
    };

    use nix::libc;
    use socket2::{Domain, Socket, Type};

    use super::Flaws;

    /// The lengths of `nlmsghdr`, `ifaddrmsg` and `rtattr`.
    const MESSAGE_HEAD: usize = 16;
    const ADDRESS_HEAD: usize = 8;
    const ATTRIBUTE_HEAD: usize = 4;

    /// Returns each address with the index of its interface and its flaws.
    pub(super) fn flaws() -> io::Result<Vec<(u32, IpAddr, Flaws)>> {
        let mut socket = Socket::new(Domain::from(libc::AF_NETLINK), Type::DGRAM, Some(libc::NETLINK_ROUTE.into()))?;
        socket.set_read_timeout(Some(Duration::from_secs(5)))?;
        let mut request = [0; MESSAGE_HEAD + ADDRESS_HEAD];
        request[..4].copy_from_slice(&((MESSAGE_HEAD + ADDRESS_HEAD) as u32).to_ne_bytes());
        request[4..6].copy_from_slice(&libc::RTM_GETADDR.to_ne_bytes());
        request[6..8].copy_from_slice(&((libc::NLM_F_REQUEST | libc::NLM_F_DUMP) as u16).to_ne_bytes());
        socket.send(&request)?;
        let mut found = Vec::new();
        let mut datagram = vec![0; 64 << 10];
        loop {
            let length = socket.read(&mut datagram)?;
            let length_of = |head: &[u8]| Some(u32::from_ne_bytes(*head.first_chunk()?) as usize);
            for (head, body) in records(&datagram[..length], MESSAGE_HEAD, length_of) {
                // the list ends with NLMSG_DONE or NLMSG_ERROR
                if head[4..6] != libc::RTM_NEWADDR.to_ne_bytes() {
                    return Ok(found);
                }
                found.extend(address(body));
            }
        }
    }

    /// Splits messages or attributes into their heads and bodies. Each begins at a multiple of four bytes.
    fn records(
        mut bytes: &[u8],
        head: usize,
        length_of: fn(&[u8]) -> Option<usize>,
    ) -> impl Iterator<Item = (&[u8], &[u8])> {
        std::iter::from_fn(move || {
            let length = length_of(bytes)?;
            let record = bytes.get(..length)?.split_at_checked(head)?;
            bytes = bytes.get(length.next_multiple_of(4)..).unwrap_or_default();
            Some(record)
        })
    }

    fn address(message: &[u8]) -> Option<(u32, IpAddr, Flaws)> {
        let (&[_family, _prefix, flags, scope, ref index @ ..], attributes) =
            message.split_first_chunk::<ADDRESS_HEAD>()?;
        let attribute = |kind: u16| {
            let length_of = |head: &[u8]| Some(u16::from_ne_bytes(*head.first_chunk()?).into());
            records(attributes, ATTRIBUTE_HEAD, length_of).find(|(head, _)| head[2..] == kind.to_ne_bytes())
        };
        // on a point-to-point link, IFA_ADDRESS is the address of the peer
        let (_, bytes) = attribute(libc::IFA_LOCAL).or_else(|| attribute(libc::IFA_ADDRESS))?;
        let ip = <[u8; 4]>::try_from(bytes).map(IpAddr::from).or(<[u8; 16]>::try_from(bytes).map(IpAddr::from)).ok()?;
        let has = |flag: u32| u32::from(flags) & flag != 0;
        let flaws = Flaws {
            is_duplicate: has(libc::IFA_F_DADFAILED),
            is_down: false,
            is_internal: scope == libc::RT_SCOPE_HOST,
            is_link_local: scope == libc::RT_SCOPE_LINK,
            is_deprecated: has(libc::IFA_F_DEPRECATED),
            // for IPv4 the same bit marks a secondary address, which the system lists after the primary one
            is_temporary: ip.is_ipv6() && has(libc::IFA_F_TEMPORARY),
            is_tentative: has(libc::IFA_F_TENTATIVE),
        };
        Some((u32::from_ne_bytes(*index), ip, flaws))
    }
}
