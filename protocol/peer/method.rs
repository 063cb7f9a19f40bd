//! [`Method`]: the methods of `local.gossip` that carry requests.

/// The methods of `local.gossip` that these requests call. (`news` and `changes` are not among them, because they are
/// payloads of rumors.)
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Method {
    /// A push of gossip.
    Recv,
    /// An offer of gossip.
    Offer,
    /// A pull of gossip.
    Pull,
    /// A comparison of gossip.
    Compare,
    /// A [`Ping`](super::Ping).
    Ping,
    /// A [`Relay`](super::Relay).
    Relay,
    /// A [`Sync`](super::Sync).
    Sync,
    /// A [`Compare`](crate::facts::Compare) of facts.
    Facts,
}

impl Method {
    const ALL: [Method; 8] = [
        Method::Recv,
        Method::Offer,
        Method::Pull,
        Method::Compare,
        Method::Ping,
        Method::Relay,
        Method::Sync,
        Method::Facts,
    ];

    /// Returns the name on the wire.
    pub const fn name(self) -> &'static str {
        match self {
            Method::Recv => "recv",
            Method::Offer => "offer",
            Method::Pull => "pull",
            Method::Compare => "compare",
            Method::Ping => "ping",
            Method::Relay => "relay",
            Method::Sync => "sync",
            Method::Facts => "facts",
        }
    }

    /// Returns the method of this name.
    pub fn of_name(name: &str) -> Option<Method> {
        Method::ALL.into_iter().find(|method| method.name() == name)
    }

    /// Returns whether gossip answers the method, and not membership.
    pub const fn is_gossip(self) -> bool {
        matches!(self, Method::Recv | Method::Offer | Method::Pull | Method::Compare)
    }
}
