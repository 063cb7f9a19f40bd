//! What a caller may do.

use std::{fmt, str::FromStr};

/// What a caller may do on a node. A call that serves another has the rights of that one, on every node that it reaches, so nobody
/// gains a right by calling through another node.
///
/// ```
/// # use chinwag_protocol::prelude as chinwag;
/// use chinwag::protocol::call::Rights;
/// let remote = Rights::TOOL.without(Rights::SPAWN);
/// assert!(remote.has(Rights::CALL) && !remote.has(Rights::SPAWN) && !remote.has(Rights::PROTOCOL));
/// assert_eq!(remote.to_string().parse(), Ok(remote));
/// ```
#[derive(Clone, Copy, PartialEq, Eq, Hash)]
pub struct Rights(u8);

impl Rights {
    /// Reads what nodes say of themselves. Every caller has this right.
    pub const READ: Rights = Rights(0);
    /// Calls services.
    pub const CALL: Rights = Rights(1);
    /// Starts nodes.
    pub const SPAWN: Rights = Rights(2);
    /// Stops nodes.
    pub const STOP: Rights = Rights(4);
    /// Ships code that the node runs.
    pub const CODE: Rights = Rights(8);
    /// Makes the requests of gossip and membership, and changes keys.
    pub const PROTOCOL: Rights = Rights(16);
    /// The rights of the nodes of a cluster.
    pub const ALL: Rights = Rights(31);
    /// The rights of a program that is not a node.
    pub const TOOL: Rights = Rights::ALL.without(Rights::PROTOCOL);

    /// Returns the number that stands for the rights.
    pub const fn bits(self) -> u8 {
        self.0
    }

    /// Reads the number that stands for the rights. Rights that this version does not know are left out.
    pub const fn from_bits(bits: u8) -> Rights {
        Rights(bits).and(Rights::ALL)
    }

    /// Whether all of these rights are among them.
    pub const fn has(self, rights: Rights) -> bool {
        self.0 & rights.0 == rights.0
    }

    /// Returns these rights without others.
    #[must_use]
    pub const fn without(self, rights: Rights) -> Rights {
        Rights(self.0 & !rights.0)
    }

    /// Returns the rights that are in both sets.
    #[must_use]
    pub const fn and(self, rights: Rights) -> Rights {
        Rights(self.0 & rights.0)
    }

    /// Returns the rights that are in either set.
    #[must_use]
    pub const fn or(self, rights: Rights) -> Rights {
        Rights(self.0 | rights.0)
    }
}

impl fmt::Display for Rights {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.fmt(f)
    }
}

impl fmt::Debug for Rights {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let named = [
            ("call", Rights::CALL),
            ("spawn", Rights::SPAWN),
            ("stop", Rights::STOP),
            ("code", Rights::CODE),
            ("protocol", Rights::PROTOCOL),
        ];
        let held = named.iter().filter(|(_, right)| self.has(*right)).map(|(name, _)| name);
        f.debug_set().entry(&"read").entries(held).finish()
    }
}

/// Reads the number that stands for the rights. Rights that this version does not know are left out.
impl FromStr for Rights {
    type Err = std::num::ParseIntError;

    fn from_str(text: &str) -> Result<Rights, Self::Err> {
        text.parse().map(Rights::from_bits)
    }
}
