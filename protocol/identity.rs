//! Addresses of nodes, and the identifiers of nodes and groups.
//!
//! The address at which a node listens identifies it. Its **NID** is the SHA-256 of the address as JSON, and its
//! **SID** is the first five hexadecimal digits of the NID. A **GID** is the name that a person gave to a group. The
//! protocols use NIDs; people read SIDs, which are also the keys of a group's map. Five digits are 20 bits, so two of a
//! thousand nodes share a SID with probability 0.38. If that happens, the group lengthens the SID of the later node
//! (see [`Group::sid_for`](crate::group::Group::sid_for)).
//!
//! # One node, several spellings
//!
//! `localhost:8080` and `127.0.0.1:8080` are one node with two NIDs, because a NID is the hash of an address as
//! written. Addresses that are shown, sent and answered keep their spelling and their NID. Two addresses are one node
//! if they have the same [`key`](NodeAddr::key), which is the NID of the address in its canonical form (see [`host`]).
//! Groups hold a node once per key, and the protocols identify nodes by their keys. Nearly all addresses are written in
//! their canonical form; then the key is the NID.
//!
//! # Prefixes
//!
//! An application can serve a node under a prefix of its own: `PUT http://10.0.0.7:8080/cluster/GID/SERVICE/METHOD`. The prefix
//! is a further key of the address, `{ip, port, mountedAt: "/cluster"}`, and `10.0.0.7:8080/cluster` as text. It is no part of
//! the identity, so no two nodes can share an ip and a port under different prefixes. Nodes that do not know the key, such as
//! reference nodes, keep it and answer such a node, but their own calls lack the prefix and reach the application instead.

mod prefix;

use std::{
    borrow::Borrow,
    fmt,
    io::Write as _,
    net::IpAddr,
    str::FromStr,
    sync::{Arc, OnceLock},
};

use serde::{Deserialize, Deserializer, Serialize, Serializer, de::Error as _};
use sha2::{Digest, Sha256};

pub use self::prefix::MAX_PREFIX_BYTES;
use self::prefix::is_prefix;
use crate::{
    host, stringify,
    value::{Object, Text, Value},
};

/// The number of digits of a [`Sid`] that does not collide with another.
pub const SID_DIGITS: usize = 5;

/// The length of the longest name of a group, service or method in bytes. Names are part of paths and of every message.
pub const MAX_NAME_BYTES: usize = 256;

/// The address of a node, and further keys of its configuration.
///
/// ```
/// # use chinwag_protocol::prelude as chinwag;
/// use chinwag::NodeAddr;
/// let node = NodeAddr::new("127.0.0.1", 8080);
/// assert_eq!(node.sid().as_str(), "8bc87");
/// ```
#[derive(Clone)]
pub struct NodeAddr(Arc<Parts>);

/// Clones share these, so that an address is hashed once on its way through a node.
#[derive(Clone)]
struct Parts {
    ip: Text,
    port: u16,
    extra: Option<Object>,
    /// The key, and whether it is also the NID.
    key: OnceLock<(Nid, bool)>,
}

impl PartialEq for NodeAddr {
    fn eq(&self, other: &NodeAddr) -> bool {
        self.is_spelled_like(other) && self.0.extra == other.0.extra
    }
}

impl fmt::Debug for NodeAddr {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Parts { ip, port, extra, key: _ } = &*self.0;
        f.debug_struct("NodeAddr").field("ip", ip).field("port", port).field("extra", extra).finish()
    }
}

impl NodeAddr {
    /// Creates the address of the node at `ip` (an IP address or a host name) and `port`.
    pub fn new(ip: impl Into<Text>, port: u16) -> NodeAddr {
        NodeAddr(Arc::new(Parts { ip: ip.into(), port, extra: None, key: OnceLock::new() }))
    }

    /// Returns the address with further keys beside `ip` and `port`, such as `onStart`.
    #[must_use]
    pub fn with_extra(mut self, mut extra: Object) -> NodeAddr {
        extra.remove("ip");
        extra.remove("port");
        Arc::make_mut(&mut self.0).extra = (!extra.is_empty()).then_some(extra);
        self
    }

    /// Returns the address of a node that an application serves under this prefix, such as `/cluster`. The empty text stands for
    /// no prefix. [`check`](NodeAddr::check) says whether the prefix is valid.
    ///
    /// ```
    /// # use chinwag_protocol::prelude as chinwag;
    /// use chinwag::NodeAddr;
    /// let node = NodeAddr::new("10.0.0.7", 8080).with_prefix("/cluster");
    /// assert_eq!(node.to_string(), "10.0.0.7:8080/cluster");
    /// assert_eq!(node.to_string().parse(), Ok(node.clone()));
    /// assert_eq!(node.nid(), NodeAddr::new("10.0.0.7", 8080).nid());
    /// ```
    #[must_use]
    pub fn with_prefix(self, prefix: &str) -> NodeAddr {
        if prefix.is_empty() && self.0.extra.is_none() {
            return self;
        }
        let mut extra = self.0.extra.clone().unwrap_or_default();
        match prefix {
            "" => drop(extra.remove(prefix::KEY)),
            prefix => drop(extra.insert(prefix::KEY, prefix)),
        }
        self.with_extra(extra)
    }

    /// Returns the path in front of the paths of the node's calls. It is empty unless an application serves the node under a
    /// prefix.
    pub fn prefix(&self) -> &str {
        self.extra(prefix::KEY).and_then(Value::as_str).filter(|prefix| is_prefix(prefix)).unwrap_or_default()
    }

    /// Returns what other nodes need to call the node: the address without further keys, except for the prefix.
    #[must_use]
    pub fn bare(&self) -> NodeAddr {
        match self.0.extra {
            None => self.clone(),
            Some(_) => NodeAddr(Arc::new(Parts { extra: None, ..Parts::clone(&self.0) })).with_prefix(self.prefix()),
        }
    }

    /// Returns the IP address or host name.
    pub fn ip(&self) -> &str {
        &self.0.ip
    }

    /// Returns the TCP port.
    pub fn port(&self) -> u16 {
        self.0.port
    }

    /// Returns a key of the configuration other than `ip` and `port`.
    pub fn extra(&self, key: &str) -> Option<&Value> {
        self.0.extra.as_ref()?.get(key)
    }

    /// Returns about how many bytes of memory the keys other than `ip` and `port` take.
    pub fn extra_bytes(&self) -> usize {
        self.0.extra.as_ref().map_or(0, Object::memory_bytes)
    }

    /// Returns the IP address, unless [`ip`](NodeAddr::ip) is a host name.
    pub fn address(&self) -> Option<IpAddr> {
        host::literal(&self.0.ip)
    }

    /// Returns `HOST:PORT` as in a URL, with an IPv6 address in brackets.
    pub fn authority(&self) -> String {
        if self.0.ip.contains(':') && !self.0.ip.starts_with('[') {
            format!("[{}]:{}", self.0.ip, self.0.port)
        } else {
            format!("{}:{}", self.0.ip, self.0.port)
        }
    }

    /// Returns the node's identifier, which depends on nothing but `ip` and `port` as they are written.
    pub fn nid(&self) -> Nid {
        if self.is_canonical() { self.key() } else { Nid::of_address(&self.0.ip, self.0.port) }
    }

    /// Returns the [`nid`](NodeAddr::nid) of the address in its canonical form, which is the same for all spellings of
    /// an address. Groups and protocols identify nodes by it; people see the `nid`.
    ///
    /// ```
    /// # use chinwag_protocol::prelude as chinwag;
    /// use chinwag::NodeAddr;
    /// let (one, other) = (NodeAddr::new("127.0.0.1", 8080), NodeAddr::new("localhost", 8080));
    /// assert_ne!(one.nid(), other.nid());
    /// assert_eq!(one.key(), other.key());
    /// ```
    pub fn key(&self) -> Nid {
        self.hashed().0
    }

    fn hashed(&self) -> &(Nid, bool) {
        self.0.key.get_or_init(|| {
            let host = host::canonical(&self.0.ip);
            (Nid::of_address(&host, self.0.port), host == self.0.ip.as_str())
        })
    }

    /// Returns whether both are one node, however its address is written and whatever further keys there are.
    pub fn is_same_node(&self, other: &NodeAddr) -> bool {
        self.0.port == other.0.port
            && (self.0.ip == other.0.ip || host::canonical(&self.0.ip) == host::canonical(&other.0.ip))
    }

    /// Returns whether the address is written in its canonical form, so that its [`key`](NodeAddr::key) is its NID.
    pub fn is_canonical(&self) -> bool {
        self.hashed().1
    }

    /// Returns the node with its address spelled as in `other`, and with the prefix of `other`.
    #[must_use]
    pub fn spelled_like(&self, other: &NodeAddr) -> NodeAddr {
        NodeAddr(Arc::new(Parts { ip: other.0.ip.clone(), key: OnceLock::new(), ..Parts::clone(&self.0) }))
            .with_prefix(other.prefix())
    }

    /// Returns whether both are one node under the same spelling, so that they have the same NID.
    pub fn is_spelled_like(&self, other: &NodeAddr) -> bool {
        self.0.port == other.0.port && self.0.ip == other.0.ip
    }

    /// Checks that it is possible to connect to the address, whether or not a node listens there.
    ///
    /// # Errors
    /// [`AddrError::Ip`] for a host that cannot be part of a URL, [`AddrError::Prefix`], and [`AddrError::Undialable`] for
    /// port 0 and for addresses that are not those of a node (`0.0.0.0`, `::`, multicast, broadcast).
    pub fn check(&self) -> Result<(), AddrError> {
        check_host(&self.0.ip)?;
        if let Some(prefix) = self.extra(prefix::KEY).filter(|prefix| !prefix.as_str().is_some_and(is_prefix)) {
            let shown =
                prefix.as_str().map_or_else(|| prefix.type_name().to_owned(), |text| text.chars().take(64).collect());
            return Err(AddrError::Prefix(shown));
        }
        let zero = (self.0.port == 0).then_some("port 0 stands for any free port");
        match host::undialable(&self.0.ip).or(zero) {
            None => Ok(()),
            Some(why) => Err(AddrError::Undialable { address: self.authority(), why }),
        }
    }

    /// Returns the first digits of the [`nid`](NodeAddr::nid).
    pub fn sid(&self) -> Sid {
        self.nid().sid()
    }

    /// Returns the form on the wire, `{ip, port, …}`.
    pub fn to_value(&self) -> Value {
        let mut object = Object::new();
        object.insert("ip", Value::from(self.0.ip.as_str()));
        object.insert("port", Value::from(self.0.port));
        for (key, value) in self.0.extra.iter().flat_map(|extra| extra.iter()) {
            object.insert(key, value.clone());
        }
        Value::Object(object)
    }

    /// Reads a node object.
    ///
    /// # Errors
    /// If it is not an object, its `ip` is not the text of a host, its `port` is not a whole number from 1 to 65535, or
    /// [it is impossible to connect to it](NodeAddr::check).
    pub fn from_value(value: &Value) -> Result<NodeAddr, AddrError> {
        let node = NodeAddr::from_config(value)?;
        node.check()?;
        Ok(node)
    }

    /// Parses an address as people type or paste it: what [`FromStr`] takes, also with white space around it, with a slash at its end,
    /// or as a URL. The scheme of a URL only decides the default port.
    ///
    /// ```
    /// # use chinwag_protocol::prelude as chinwag;
    /// use chinwag::NodeAddr;
    /// assert_eq!(NodeAddr::parse_lenient("http://127.0.0.1:8080/")?, NodeAddr::new("127.0.0.1", 8080));
    /// # Ok::<(), chinwag_protocol::identity::AddrError>(())
    /// ```
    ///
    /// # Errors
    /// [`AddrError`], which quotes the invalid part.
    pub fn parse_lenient(text: &str) -> Result<NodeAddr, AddrError> {
        let text = text.trim();
        let Some((scheme, url)) = text.split_once("://") else { return text.trim_end_matches('/').parse() };
        let port = match scheme.to_ascii_lowercase().as_str() {
            "http" => 80,
            "https" => 443,
            _ => return Err(AddrError::Scheme(scheme.chars().take(64).collect())),
        };
        // the address of a dashboard can have a query
        let url = url.split(['?', '#']).next().unwrap_or_default().trim_end_matches('/');
        let (authority, prefix) = url.split_at(url.find('/').unwrap_or(url.len()));
        match authority.contains(':') && !authority.ends_with(']') {
            true => url.parse(),
            false => format!("{authority}:{port}{prefix}").parse(),
        }
    }

    /// Reads the configuration of a node that will be started. It can name what is of use to the node itself alone:
    /// port 0, or every address of its machine.
    ///
    /// # Errors
    /// If it is not an object, its `ip` is not the text of a host, or its `port` is not a whole number from 0 to 65535.
    pub fn from_config(value: &Value) -> Result<NodeAddr, AddrError> {
        let object = value.as_object().ok_or_else(|| AddrError::NotAnObject(value.type_name()))?;
        let ip = match object.get("ip") {
            None => return Err(AddrError::Missing("ip")),
            Some(value) => value.as_str().ok_or_else(|| AddrError::Ip(value.type_name().to_owned()))?,
        };
        let port = match object.get("port") {
            None => return Err(AddrError::Missing("port")),
            Some(Value::Number(port)) if port.fract() == 0.0 && (0.0..=65535.0).contains(port) => *port as u16,
            Some(Value::Number(port)) => return Err(AddrError::Port(port.to_string())),
            Some(other) => return Err(AddrError::Port(other.type_name().to_owned())),
        };
        check_host(ip)?;
        if object.len() == 2 {
            return Ok(NodeAddr::new(ip, port));
        }
        let extra = object.iter().filter(|(key, _)| *key != "ip" && *key != "port");
        let extra: Object = extra.map(|(key, value)| (key, value.clone())).collect();
        Ok(NodeAddr::new(ip, port).with_extra(extra))
    }
}

fn check_host(host: &str) -> Result<(), AddrError> {
    if host::is_host(host) { Ok(()) } else { Err(AddrError::Ip(host.chars().take(64).collect())) }
}

impl fmt::Display for NodeAddr {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.authority())?;
        f.write_str(self.prefix())
    }
}

/// Parses `HOST:PORT`, with an IPv6 address in brackets, and `HOST:PORT/PREFIX`.
impl FromStr for NodeAddr {
    type Err = AddrError;

    fn from_str(text: &str) -> Result<NodeAddr, AddrError> {
        let shown = |text: &str| text.chars().take(64).collect();
        let (authority, prefix) = text.split_at(text.find('/').unwrap_or(text.len()));
        let (host, port) = authority.rsplit_once(':').ok_or(AddrError::Missing("port"))?;
        let number = port.parse().ok().filter(|_| host::is_port(port)).ok_or_else(|| AddrError::Port(shown(port)))?;
        let bare = match host.strip_prefix('[') {
            Some(inner) => inner.strip_suffix(']').filter(|inner| inner.contains(':')),
            // it is unclear where the address ends
            None if host.contains(':') => return Err(AddrError::Unbracketed(shown(text))),
            None => Some(host),
        };
        let node = NodeAddr::new(bare.ok_or_else(|| AddrError::Ip(shown(host)))?, number).with_prefix(prefix);
        node.check()?;
        Ok(node)
    }
}

impl Serialize for NodeAddr {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        self.to_value().serialize(serializer)
    }
}

impl<'de> Deserialize<'de> for NodeAddr {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<NodeAddr, D::Error> {
        NodeAddr::from_value(&<Value as Deserialize>::deserialize(deserializer)?).map_err(D::Error::custom)
    }
}

/// Why something is not the address of a node. The value itself has to be corrected.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum AddrError {
    /// It is not an object.
    #[error("a node is an object with an ip and a port, not {0}")]
    NotAnObject(&'static str),
    /// A key is missing.
    #[error("the node has no {0}")]
    Missing(&'static str),
    /// The host is malformed.
    #[error("not an IP address or host name: {0:?}")]
    Ip(String),
    /// The port is malformed or out of range.
    #[error("not a port (0 to 65535): {0}")]
    Port(String),
    /// The prefix is malformed.
    #[error("not the path under which an application serves a node, such as /cluster: {0:?}")]
    Prefix(String),
    /// A URL has a scheme that nodes do not speak.
    #[error("the URL of a node begins with http:// or https://, not with {0:?}")]
    Scheme(String),
    /// An IPv6 address with a port is not in brackets.
    #[error("an IPv6 address with a port is written [ADDRESS]:PORT, not {0}")]
    Unbracketed(String),
    /// It is impossible to connect to the address.
    #[error("{address} cannot be the address of a node: {why}")]
    Undialable {
        /// The address, as `HOST:PORT`.
        address: String,
        /// The reason.
        why: &'static str,
    },
}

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

/// The order of the bytes. Every request looks up several NIDs, and the derived order would call the C library for each step.
impl Ord for Nid {
    #[inline]
    fn cmp(&self, other: &Nid) -> std::cmp::Ordering {
        let halves = |nid: &Nid| {
            let half = |bytes: Option<&[u8; 16]>| bytes.map_or(0, |bytes| u128::from_be_bytes(*bytes));
            (half(nid.0.first_chunk()), half(nid.0.last_chunk()))
        };
        halves(self).cmp(&halves(other))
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

    fn of(json: &[u8]) -> Nid {
        Nid(Sha256::digest(json).into())
    }

    fn of_address(ip: &str, port: u16) -> Nid {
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
        let (mut text, digits) = ([0; 64], digits.min(64));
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
        NameError { kind, text: text.chars().take(64).collect() }
    }
}

#[cfg(test)]
mod tests;
