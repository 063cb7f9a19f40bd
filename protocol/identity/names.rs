//! The identifiers of nodes, and the names of members and groups.

use std::{borrow::Borrow, fmt, io::Write as _, str::FromStr};

use serde::{Deserialize, Deserializer, Serialize, Serializer, de::Error as _};
use sha2::{Digest, Sha256};

use crate::{
    stringify,
    value::{Text, Value},
};

/// The number of digits of a [`Sid`] that does not collide with another.
pub const SID_DIGITS: usize = 5;

/// The length of the longest name of a group, service or method in bytes. Names are part of paths and of every message.
pub const MAX_NAME_BYTES: usize = 256;

/// A node's identifier: the 32 bytes of a SHA-256, shown as 64 hexadecimal digits.
///
/// ```
/// # use chinwag_protocol::prelude as chinwag;
/// use chinwag::{Nid, NodeAddr};
///
/// let nid = NodeAddr::new("127.0.0.1", 8080).nid();
/// assert_eq!(nid.to_string().parse::<Nid>()?, nid);
/// assert_eq!(nid.sid().as_str(), &nid.to_string()[..5]);
/// # Ok::<(), chinwag_protocol::identity::NameError>(())
/// ```
#[derive(Clone, Copy, PartialEq, Eq, Hash)]
pub struct Nid([u8; 32]);

/// NIDs are ordered by their bytes. The first eight are compared as one number, because every request looks up several NIDs, and the
/// derived order would call `memcmp` for each comparison.
impl Ord for Nid {
    #[inline]
    fn cmp(&self, other: &Nid) -> std::cmp::Ordering {
        // unlike the methods of slices, a pattern is also quick in an unoptimized build
        const fn head(&Nid([a, b, c, d, e, f, g, h, ..]): &Nid) -> u64 {
            u64::from_be_bytes([a, b, c, d, e, f, g, h])
        }
        match head(self).cmp(&head(other)) {
            std::cmp::Ordering::Equal if self != other => self.0.cmp(&other.0),
            order => order,
        }
    }
}

impl PartialOrd for Nid {
    #[inline]
    fn partial_cmp(&self, other: &Nid) -> Option<std::cmp::Ordering> {
        Some(self.cmp(other))
    }
}

impl Nid {
    /// Returns the identifier of the value whose `JSON.stringify` text this is.
    pub fn of_json(json: &str) -> Nid {
        Nid::of(json.as_bytes())
    }

    pub(crate) const fn from_bytes(bytes: [u8; 32]) -> Nid {
        Nid(bytes)
    }

    /// Returns the least NID that begins with these hexadecimal digits.
    pub(crate) fn first_with(digits: &str) -> Option<Nid> {
        let mut bytes = [0; 32];
        for (place, digit) in digits.chars().enumerate() {
            let value = digit.to_digit(16)? as u8;
            let byte = bytes.get_mut(place / 2)?;
            *byte |= if place.is_multiple_of(2) { value << 4 } else { value };
        }
        Some(Nid(bytes))
    }

    /// Returns whether the text of the NID begins with these digits.
    pub(crate) fn begins_with(&self, digits: &str) -> bool {
        digits.bytes().enumerate().all(|(place, given)| self.digit(place) == Some(given))
    }

    /// Returns the ASCII digit at this place of the NID's text, or `None` past its end.
    fn digit(&self, place: usize) -> Option<u8> {
        let byte = self.0.get(place / 2)?;
        let value = if place.is_multiple_of(2) { byte >> 4 } else { byte & 0x0f };
        Some(b"0123456789abcdef"[usize::from(value)])
    }

    fn of(json: &[u8]) -> Nid {
        Nid(Sha256::digest(json).into())
    }

    pub(super) fn of_address(ip: &str, port: u16) -> Nid {
        let mut json = Vec::with_capacity(ip.len() + 24);
        json.extend_from_slice(b"{\"ip\":");
        let Ok(()) = stringify::string(ip, &mut json);
        // writing to a vector cannot fail
        let _ = write!(json, ",\"port\":{port}}}");
        Nid::of(&json)
    }

    /// Returns the first [`SID_DIGITS`] digits.
    pub fn sid(&self) -> Sid {
        self.sid_of(SID_DIGITS)
    }

    /// Returns the first `digits` digits, or all 64 if that is more.
    pub fn sid_of(&self, digits: usize) -> Sid {
        let mut text = [0; 64];
        let digits = digits.min(64);
        let bytes = digits.div_ceil(2);
        // the lengths match, and digits are ASCII
        let _ = hex::encode_to_slice(&self.0[..bytes], &mut text[..2 * bytes]);
        Sid(std::str::from_utf8(&text[..digits]).unwrap_or_default().into())
    }

    /// Returns the bytes.
    pub fn as_bytes(&self) -> &[u8; 32] {
        &self.0
    }
}

impl fmt::Display for Nid {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let mut digits = [0; 64];
        // 32 bytes are 64 digits, and digits are ASCII
        let _ = hex::encode_to_slice(self.0, &mut digits);
        f.write_str(std::str::from_utf8(&digits).unwrap_or_default())
    }
}

impl fmt::Debug for Nid {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Nid({})", self.sid())
    }
}

impl FromStr for Nid {
    type Err = NameError;

    fn from_str(text: &str) -> Result<Nid, NameError> {
        let mut bytes = [0; 32];
        match hex::decode_to_slice(text, &mut bytes) {
            Ok(()) => Ok(Nid(bytes)),
            Err(_) => Err(NameError::new("NID (64 hexadecimal digits)", text)),
        }
    }
}

impl Serialize for Nid {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.collect_str(self)
    }
}

impl<'de> Deserialize<'de> for Nid {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Nid, D::Error> {
        String::deserialize(deserializer)?.parse().map_err(D::Error::custom)
    }
}

/// Returns the identifier of a value: the SHA-256 of its `JSON.stringify` text in lower-case hexadecimal.
///
/// ```
/// # use chinwag_protocol::prelude as chinwag;
/// use chinwag::{Value, protocol::identity};
/// assert!(identity::id(&Value::from("hello")).starts_with("5aa762ae"));
/// ```
pub fn id(value: &Value) -> String {
    let mut json = Vec::new();
    stringify::value(value, &mut json);
    Nid::of(&json).to_string()
}

macro_rules! name {
    ($(#[$doc:meta])* $name:ident, $kind:literal, $fits:expr) => {
        $(#[$doc])*
        #[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Hash)]
        pub struct $name(Text);

        impl $name {
            /// Creates the name.
            ///
            /// # Errors
            /// If the text is empty, too long, or has characters that cannot be part of a path.
            pub fn new(text: impl Into<Text>) -> Result<$name, NameError> {
                let text = text.into();
                let fits: fn(&str) -> bool = $fits;
                if fits(&text) { Ok($name(text)) } else { Err(NameError::new($kind, &text)) }
            }

            /// Returns the text.
            pub fn as_str(&self) -> &str {
                &self.0
            }
        }

        impl fmt::Display for $name {
            fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                f.write_str(&self.0)
            }
        }

        impl fmt::Debug for $name {
            fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                write!(f, "{:?}", &*self.0)
            }
        }

        impl Borrow<str> for $name {
            fn borrow(&self) -> &str {
                &self.0
            }
        }

        impl FromStr for $name {
            type Err = NameError;

            fn from_str(text: &str) -> Result<$name, NameError> {
                $name::new(text)
            }
        }

        impl Serialize for $name {
            fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
                serializer.serialize_str(&self.0)
            }
        }

        impl<'de> Deserialize<'de> for $name {
            fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<$name, D::Error> {
                $name::new(String::deserialize(deserializer)?).map_err(D::Error::custom)
            }
        }
    };
}

name! {
    /// The key of a node in a group's map. As a rule it is the first five digits of the NID, or more digits if those
    /// are taken. The creator of a group can also choose keys.
    Sid, "SID (1 to 256 bytes)", |text| !text.is_empty() && text.len() <= MAX_NAME_BYTES
}

name! {
    /// The name of a group. `local` is the node itself, and `all` is every node that it knows.
    ///
    /// ```
    /// # use chinwag_protocol::prelude as chinwag;
    /// use chinwag::Gid;
    ///
    /// assert!(Gid::new("all")?.is_all());
    /// assert!(Gid::new("a/b").is_err());
    /// # Ok::<(), chinwag_protocol::identity::NameError>(())
    /// ```
    Gid, "group name (1 to 256 bytes, no slash, question mark, hash or control character)", is_path_segment
}

/// Returns whether `text` can name a group, service or method. These names are part of the path of a request.
pub fn is_path_segment(text: &str) -> bool {
    !text.is_empty()
        && text.len() <= MAX_NAME_BYTES
        && text != "."
        && text != ".."
        && !text.chars().any(|c| matches!(c, '/' | '?' | '#' | '\\') || c.is_control())
}

impl Gid {
    /// Returns the group that is the node itself.
    pub fn local() -> Gid {
        Gid("local".into())
    }

    /// Returns the group of every node that is known.
    pub fn all() -> Gid {
        Gid("all".into())
    }

    /// Returns whether this is `local`.
    pub fn is_local(&self) -> bool {
        &*self.0 == "local"
    }

    /// Returns whether this is `all`.
    pub fn is_all(&self) -> bool {
        &*self.0 == "all"
    }

    /// Returns whether JavaScript cannot name a group like this, because `distribution.node` and `distribution.util` are no
    /// groups. On the JavaScript reference, such a group replaces the entry, which breaks the node.
    pub fn is_entry_of_distribution(&self) -> bool {
        matches!(&*self.0, "node" | "util")
    }
}

/// A text that is not a valid name.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("not a {kind}: {text:?}")]
pub struct NameError {
    kind: &'static str,
    text: String,
}

impl NameError {
    fn new(kind: &'static str, text: &str) -> NameError {
        NameError { kind, text: excerpt(text) }
    }
}

/// Returns the beginning of a text, for an error that quotes it.
pub(super) fn excerpt(text: &str) -> String {
    text.chars().take(64).collect()
}
