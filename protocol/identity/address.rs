//! The address of a node.

use std::{
    fmt,
    net::IpAddr,
    str::FromStr,
    sync::{Arc, OnceLock},
};

use serde::{Deserialize, Deserializer, Serialize, Serializer, de::Error as _};

use super::{
    names::{Nid, Sid, excerpt},
    prefix::{self, is_prefix},
};
use crate::{
    host,
    value::{Object, Text, Value},
};

/// The address of a node, and extra fields of its configuration.
///
/// ```
/// # use chinwag_protocol::prelude as chinwag;
/// use chinwag::NodeAddr;
/// let node = NodeAddr::new("127.0.0.1", 8080);
/// assert_eq!(node.sid().as_str(), "8bc87");
/// ```
#[derive(Clone)]
pub struct NodeAddr(Arc<AddressFields>);

/// Clones of an address share its fields, so that an address is hashed once on its way through a node.
#[derive(Clone)]
struct AddressFields {
    ip: Text,
    port: u16,
    extra: Option<Object>,
    key: OnceLock<HashedAddress>,
}

/// The hash of an address in its canonical form.
#[derive(Clone)]
struct HashedAddress {
    key: Nid,
    /// Whether the address is written in that form, so that the key is also its NID.
    is_canonical: bool,
}

impl PartialEq for NodeAddr {
    fn eq(&self, other: &NodeAddr) -> bool {
        self.is_spelled_like(other) && self.0.extra == other.0.extra
    }
}

impl fmt::Debug for NodeAddr {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let AddressFields { ip, port, extra, key: _ } = &*self.0;
        f.debug_struct("NodeAddr").field("ip", ip).field("port", port).field("extra", extra).finish()
    }
}

impl NodeAddr {
    /// Creates the address of the node at `ip` (an IP address or a host name) and `port`.
    pub fn new(ip: impl Into<Text>, port: u16) -> NodeAddr {
        NodeAddr(Arc::new(AddressFields { ip: ip.into(), port, extra: None, key: OnceLock::new() }))
    }

    /// Returns the address with extra fields beside `ip` and `port`, such as `onStart`.
    #[must_use]
    pub fn with_extra(mut self, mut extra: Object) -> NodeAddr {
        extra.remove("ip");
        extra.remove("port");
        Arc::make_mut(&mut self.0).extra = if extra.is_empty() { None } else { Some(extra) };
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
        if prefix.is_empty() {
            extra.remove(prefix::KEY);
        } else {
            extra.insert(prefix::KEY, prefix);
        }
        self.with_extra(extra)
    }

    /// Returns the path in front of the paths of the node's calls. It is empty unless an application serves the node under a
    /// prefix.
    pub fn prefix(&self) -> &str {
        match self.extra(prefix::KEY).and_then(Value::as_str) {
            Some(prefix) if is_prefix(prefix) => prefix,
            // The literal "" has a dangling pointer. With AVX-512, `memcmp` is slow to compare no bytes at such a place.
            _ => &self.0.ip[..0],
        }
    }

    /// Returns what other nodes need to call the node: the address without extra fields, except for the prefix.
    #[must_use]
    pub fn bare(&self) -> NodeAddr {
        match self.0.extra {
            None => self.clone(),
            Some(_) => NodeAddr(Arc::new(AddressFields { extra: None, ..AddressFields::clone(&self.0) }))
                .with_prefix(self.prefix()),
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
        self.hashed().key
    }

    fn hashed(&self) -> &HashedAddress {
        self.0.key.get_or_init(|| {
            let host = host::canonical(&self.0.ip);
            HashedAddress { key: Nid::of_address(&host, self.0.port), is_canonical: host == self.0.ip.as_str() }
        })
    }

    /// Returns whether both are one node, however its address is written and whatever extra fields there are.
    pub fn is_same_node(&self, other: &NodeAddr) -> bool {
        self.0.port == other.0.port
            && (self.0.ip == other.0.ip || host::canonical(&self.0.ip) == host::canonical(&other.0.ip))
    }

    /// Returns whether the address is written in its canonical form, so that its [`key`](NodeAddr::key) is its NID.
    pub fn is_canonical(&self) -> bool {
        self.hashed().is_canonical
    }

    /// Returns the node with its address spelled as in `other`, and with the prefix of `other`.
    #[must_use]
    pub fn spelled_like(&self, other: &NodeAddr) -> NodeAddr {
        NodeAddr(Arc::new(AddressFields {
            ip: other.0.ip.clone(),
            key: OnceLock::new(),
            ..AddressFields::clone(&self.0)
        }))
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
        if let Some(prefix) = self.extra(prefix::KEY) {
            check_prefix(prefix)?;
        }
        let why = match host::undialable(&self.0.ip) {
            Some(why) => why,
            None if self.0.port == 0 => "port 0 stands for any free port",
            None => return Ok(()),
        };
        Err(AddrError::Undialable { address: self.authority(), why })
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
            _ => return Err(AddrError::Scheme(excerpt(scheme))),
        };
        // the address of a dashboard can have a query
        let url = url.split(['?', '#']).next().unwrap_or_default().trim_end_matches('/');
        let (authority, prefix) = url.split_at(url.find('/').unwrap_or(url.len()));
        if authority.contains(':') && !authority.ends_with(']') {
            url.parse()
        } else {
            format!("{authority}:{port}{prefix}").parse()
        }
    }

    /// Reads the configuration of a node that will be started. Unlike [`from_value`](NodeAddr::from_value), it accepts addresses
    /// at which a node can listen but cannot be called, such as port 0 or `0.0.0.0`.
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

fn check_prefix(prefix: &Value) -> Result<(), AddrError> {
    match prefix.as_str() {
        Some(text) if is_prefix(text) => Ok(()),
        Some(text) => Err(AddrError::Prefix(excerpt(text))),
        None => Err(AddrError::Prefix(prefix.type_name().to_owned())),
    }
}

fn check_host(host: &str) -> Result<(), AddrError> {
    if host::is_host(host) { Ok(()) } else { Err(AddrError::Ip(excerpt(host))) }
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
        let (authority, prefix) = text.split_at(text.find('/').unwrap_or(text.len()));
        let missing = if authority.parse::<u16>().is_ok() { "host before its port" } else { "port" };
        let (host, port) = authority.rsplit_once(':').ok_or(AddrError::Missing(missing))?;
        let number = match port.parse() {
            Ok(number) if host::is_port(port) => number,
            _ => return Err(AddrError::Port(excerpt(port))),
        };
        let ip = match host.strip_prefix('[') {
            Some(rest) => match rest.strip_suffix(']') {
                Some(ipv6) if ipv6.contains(':') => ipv6,
                _ => return Err(AddrError::Ip(excerpt(host))),
            },
            // Without brackets, it is unclear where an IPv6 address ends and the port begins.
            None if host.contains(':') => return Err(AddrError::Unbracketed(excerpt(text))),
            None => host,
        };
        let node = NodeAddr::new(ip, number).with_prefix(prefix);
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
