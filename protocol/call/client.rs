//! The client that makes a call, as far as the node that answers it can tell.

use std::net::{IpAddr, SocketAddr};

/// A client of a node. A node gives each client a share of what it has room for, so that one client cannot take all of it.
///
/// ```
/// # use chinwag_protocol::prelude as chinwag;
/// use chinwag::protocol::call::Client;
///
/// let at = |peer: &str| Client::at(peer.parse().ok());
/// // a machine is one client, whichever ports it uses
/// assert_eq!(at("10.0.0.1:4000"), at("10.0.0.1:4001"));
/// // the programs of this machine can only be told apart by their connections
/// assert_ne!(at("127.0.0.1:4000"), at("127.0.0.1:4001"));
/// assert_eq!(Client::at(None), Client::NODE);
/// ```
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Client(u64);

impl Client {
    /// The node itself: its program, its protocols and its prompt.
    pub const NODE: Client = Client(0);

    /// Returns the client at an address: the same for all ports, except on loopback, where each connection is a client of its own.
    pub fn at(peer: Option<SocketAddr>) -> Client {
        let Some(peer) = peer else { return Client::NODE };
        let ip = peer.ip().to_canonical();
        let address = match ip {
            IpAddr::V4(address) => u64::from(address.to_bits()),
            // two networks that share all but the bits that differ here share what they are given
            IpAddr::V6(address) => (address.to_bits() >> 64) as u64 ^ (address.to_bits() as u64).rotate_left(32),
        };
        let port = if ip.is_loopback() { u64::from(peer.port()) } else { 0 };
        // the node itself is 0
        Client((address.rotate_left(16) ^ port).max(1))
    }

    /// Returns the client that has proved who it is, by a certificate for example, of which this is a hash. It is the same client at all
    /// addresses.
    pub const fn identified(hash: u64) -> Client {
        Client::origin(hash)
    }

    /// Returns the client that a node is as the origin of messages, which others pass on.
    pub const fn origin(bits: u64) -> Client {
        Client(if bits == 0 { 1 } else { bits })
    }

    /// Returns the number that stands for the client.
    pub const fn number(self) -> u64 {
        self.0
    }
}

#[cfg(test)]
mod tests {
    use super::Client;

    #[test]
    fn only_on_loopback_is_each_connection_a_client() {
        let client = |peer: &str| Client::at(Some(peer.parse().unwrap()));
        assert_eq!(client("10.0.0.1:4000"), client("10.0.0.1:4001"));
        assert_eq!(client("[::ffff:10.0.0.1]:4000"), client("10.0.0.1:4001"));
        assert_ne!(client("10.0.0.1:4000"), client("10.0.0.2:4000"));
        assert_ne!(client("127.0.0.1:4000"), client("127.0.0.1:4001"));
        assert_ne!(client("[::1]:4000"), client("[::1]:4001"));
        assert_ne!(client("0.0.0.0:0"), Client::NODE);
    }
}
