//! An address of this machine, chosen by a subnet or an interface, so that all machines can have the same settings.

use std::{fmt, net::IpAddr};

use chinwag::NodeAddr;
use ipnet::IpNet;

use crate::options::{
    addresses::{self, Address},
    values,
};

/// Which of the machine's addresses is meant.
#[derive(Clone, Debug, PartialEq)]
pub(crate) enum Choice {
    Subnet(IpNet),
    Interface(String),
}

impl Choice {
    /// Reads `10.0.0.0/8` or `interface:eth0`.
    pub(crate) fn read(text: &str) -> Option<Choice> {
        let text = text.trim();
        match text.strip_prefix("interface:") {
            Some(name) => Some(Choice::Interface(name.to_owned())),
            None => text.replace(['[', ']'], "").parse().ok().map(Choice::Subnet),
        }
    }

    /// Returns the address with the least flaws. Among equals, it is the first one of IPv4, if there is any.
    pub(crate) fn address(&self) -> Result<IpAddr, String> {
        self.among(&addresses::all().map_err(|why| format!("the addresses of this machine are unknown: {why}"))?)
    }

    fn among(&self, all: &[Address]) -> Result<IpAddr, String> {
        let fits = |Address { interface, ip, .. }: &&Address| match self {
            // such an address is of no use without its interface
            _ if matches!(ip, IpAddr::V6(ip) if ip.is_unicast_link_local()) => false,
            Choice::Subnet(subnet) => subnet.contains(ip),
            Choice::Interface(wanted) => interface == wanted,
        };
        let rank = |Address { ip, flaws, .. }: &&Address| {
            // a subnet such as 0.0.0.0/0 also contains loopback
            (matches!(self, Choice::Subnet(_)) && ip.is_loopback(), *flaws, ip.is_ipv6())
        };
        all.iter().filter(fits).min_by_key(rank).map(|address| address.ip).ok_or_else(|| {
            let shown = |Address { interface, ip, .. }: &Address| format!("{ip} on {interface}");
            let has = Vec::from_iter(all.iter().take(16).map(shown)).join(", ");
            format!("this machine has no address {self}; it has {has}")
        })
    }
}

impl fmt::Display for Choice {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Choice::Subnet(subnet) => write!(f, "in {subnet}"),
            Choice::Interface(name) => write!(f, "on an interface {name:?}"),
        }
    }
}

/// The value of `--advertise`.
#[derive(Clone, Debug, PartialEq)]
pub(crate) enum Advertised {
    Address(NodeAddr),
    /// Without a port, it is the one that the node binds.
    Chosen(Choice, Option<u16>),
}

impl Advertised {
    /// Reads an address, or a choice that `:PORT` may follow.
    pub(crate) fn read(text: &str) -> Result<Advertised, String> {
        values::address(text).map(Advertised::Address).or_else(|why| {
            let with_port = text
                .trim()
                .rsplit_once(':')
                .and_then(|(choice, port)| Some((Choice::read(choice)?, Some(port.parse().ok()?))));
            let (choice, port) = with_port.or_else(|| Some((Choice::read(text)?, None))).ok_or(why)?;
            Ok(Advertised::Chosen(choice, port))
        })
    }

    pub(crate) fn address(self, own_port: u16) -> Result<NodeAddr, String> {
        match self {
            Advertised::Address(address) => Ok(address),
            Advertised::Chosen(_, None) if own_port == 0 => {
                Err("--advertise with a subnet or an interface needs a fixed --port, or :PORT behind it".to_owned())
            }
            Advertised::Chosen(choice, port) => {
                Ok(NodeAddr::new(choice.address()?.to_string(), port.unwrap_or(own_port)))
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::options::addresses::Flaws;

    #[test]
    fn an_address_for_this_machine_alone_comes_last() {
        let all = [("10.255.255.254", true), ("10.1.0.5", false)].map(|(ip, is_internal)| Address {
            interface: "eth0".to_owned(),
            ip: ip.parse().unwrap(),
            flaws: Flaws { is_internal, is_deprecated: !is_internal, ..Flaws::default() },
        });
        for choice in [Choice::Subnet("10.0.0.0/8".parse().unwrap()), Choice::Interface("eth0".to_owned())] {
            assert_eq!(choice.among(&all), Ok(all[1].ip));
        }
    }

    #[test]
    fn a_subnet_or_an_interface_chooses_an_address_and_a_host_stays_a_host() {
        let all =
            [("lo", "127.0.0.1"), ("eth0", "fe80::1"), ("eth0", "fd00::1"), ("eth0", "10.1.2.3"), ("wg0", "fd01::1")];
        let all = all.map(|(name, ip)| Address {
            interface: name.to_owned(),
            ip: ip.parse().unwrap(),
            flaws: Flaws::default(),
        });
        let chosen = |text| match Advertised::read(text).unwrap() {
            Advertised::Chosen(choice, port) => choice.among(&all).map(|ip| (ip.to_string(), port)),
            Advertised::Address(node) => Ok((node.to_string(), None)),
        };
        for (text, ip, port) in [
            ("10.0.0.0/8", "10.1.2.3", None),
            ("10.0.0.0/8:9000", "10.1.2.3", Some(9000)),
            ("0.0.0.0/0", "10.1.2.3", None),
            ("fd00::/16", "fd00::1", None),
            ("interface:eth0", "10.1.2.3", None),
            ("interface:wg0:9000", "fd01::1", Some(9000)),
            ("interface:8080", "interface:8080", None),
            ("10.0.0.0:80/8", "10.0.0.0:80/8", None),
        ] {
            assert_eq!(chosen(text), Ok((ip.to_owned(), port)), "{text}");
        }
        assert!(chosen("192.168.0.0/16").unwrap_err().contains("it has 127.0.0.1 on lo"));
    }
}
