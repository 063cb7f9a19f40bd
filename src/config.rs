//! The configuration of a node: its settings, their defaults, and the text forms in which they can be given.
//!
//! | knob | default | |
//! |---|---|---|
//! | `ip` | 127.0.0.1 | address or host name to bind; only loopback unless `insecure`; `localhost` is 127.0.0.1 |
//! | `port` | 8080 | port to bind; 0 takes a free port |
//! | `advertise` | the bound address | where others reach the node, `HOST:PORT`; the node's identity. Required to bind `0.0.0.0` or `::` |
//! | `onStart` | | function to call once the node listens |
//! | `join` | | nodes to join through, `HOST:PORT`; tried in turn until one answers |
//! | `groups` | | groups that the node is in from the start |
//! | `tags` | | what the node says of itself to all members, `{disk: "ssd"}` |
//! | `inZone` | none | the availability zone or site of the node |
//! | `cluster` | empty | nodes of clusters with different names never become members of each other |
//! | `membership` | on | `off`: the node probes no peer; members see that it is alive, as they do of any node that answers calls |
//! | failure detection | [`Settings::membership`] | periods, timeouts, confirmations |
//! | limits of a body | [`Limits`] | bytes read and written, nesting, values |
//! | bounds on calls | [`Settings`] | under way, relayed, to one peer |
//! | services that are put | [`Settings`] | the memory of one, and of all together |
//! | secrets | none | files of the secrets that encrypt connections; only the node's owner can set them |
//! | `all_users` | off | whether a node without a secret or TLS deals with other users of its machine; only the node's owner can set it |
//! | callers on other machines | no code, no `spawn`, no `stop` | what each of them may do; only the node's owner can set it |
//! | `chaos` | off | whether callers may disturb the node and what it sends; only the node's owner can set it |
//! | `allowed_hosts` | none | further names that the header `Host` may have; only the node's owner can set them |
//! | `allowed_origins` | none | the origins of other sites whose pages may call the node; only the node's owner can set them |
//! | `health_port` | none | a port for health checks without TLS; only the node's owner can set it |
//! | `tls` | none | the files for mutual TLS; only the node's owner can set them |
//! | `dashboard` | off | whether the node serves a page for browsers; only the node's owner can set it |
//! | `data_dir` | none | the folder in which the node keeps its state over restarts; only the node's owner can set it, not a text |
//! | `store` | none | the folder in which `local.store` keeps values; only the node's owner can set it, not a text |
//!
//! `docs/limits.md` lists each limit with its default and its error. The crate that enforces a limit defines it.
//!
//! The text is in one of two forms: the typed values of the wire, or JSON. (The program also takes JSON as people type it, with
//! bare keys and single quotes.)
//!
//! # Further keys
//!
//! A node object may have more keys, which the node keeps and `status.get` returns. A configuration that a program wrote, in the
//! wire's form (as `spawn` passes it on) or as a [`Value`], may therefore have any keys. A configuration that a person typed, as
//! JSON, may only have the keys above: any other key is probably mistyped, and a node that ignored it would not run as
//! configured.

use std::{net::IpAddr, path::PathBuf};

use chinwag_actors::settings::{Seed, Settings};
use chinwag_protocol::{
    call::Rights,
    facts::{FactError, FactStore},
    group::MAX_GROUPS,
    identity::{AddrError, Gid, NodeAddr},
    swim,
    value::{Object, Value},
    wire::{self, Limits},
};

#[cfg(feature = "dashboard")]
use crate::dashboard_mode::DashboardMode;
use crate::keys::{SecretError, SecretsConfig};
#[cfg(feature = "tls")]
use crate::tls::TlsFiles;

/// The length of the longest name of a cluster, in bytes. Every request between nodes carries the name.
const MAX_CLUSTER_BYTES: usize = 64;

/// The configuration of a node.
///
/// ```
/// let mut config = chinwag::Config::default();
/// config.port = Some(8081);
/// config.join("localhost:8080")?;
/// # Ok::<(), chinwag::ConfigError>(())
/// ```
#[derive(Clone, Debug, Default)]
#[non_exhaustive]
pub struct Config {
    /// The address or host name to bind.
    pub ip: Option<String>,
    /// The port to bind. Port 0 takes a free port.
    pub port: Option<u16>,
    /// The address at which other nodes reach the node, or `None` for the address that it binds.
    pub advertise: Option<NodeAddr>,
    /// Further host names under which the node answers, such as that of a load balancer. It refuses other names, because a web page
    /// could point one at it. A node without a secret or TLS admits everybody whom a proxy forwards to it under such a name.
    /// [`Config::parse`] never sets them.
    pub allowed_hosts: Vec<String>,
    /// The origins of other sites whose pages may make calls and read streams, such as `https://app.example`. [`Config::parse`] never sets them.
    pub allowed_origins: Vec<String>,
    /// A second port, on which a node with a server of its own answers `/healthz` and `/readyz` without TLS, and nothing else. [`Config::parse`]
    /// never sets it.
    pub health_port: Option<u16>,
    /// Whether the node may bind an address that other machines can reach, although anyone who reaches it can run calls.
    pub insecure: bool,
    /// Whether a node without a secret or TLS admits every user of its machine, and calls their listeners. Otherwise it deals only with its
    /// own user and root. [`Config::parse`] never sets it.
    pub all_users: bool,
    /// The secrets with which the connections between nodes are encrypted.
    pub secrets: SecretsConfig,
    /// The loopback addresses with which the node exchanges plain requests although it has a secret, for nodes of the JavaScript
    /// reference. Every program that can use such an address is then trusted.
    pub admit: Vec<IpAddr>,
    /// Whether callers on other machines may start nodes with `status.spawn`.
    pub remote_spawn: bool,
    /// Whether callers on other machines may stop the node with `status.stop`.
    pub remote_stop: bool,
    /// Whether callers on other machines may ship code to the node.
    pub remote_code: bool,
    /// Whether callers may cut, delay and lose what the node sends to others, pause the node and end its process, to see what the
    /// cluster does then. It is for experiments, and never for nodes that somebody needs.
    pub chaos: bool,
    /// How many links of a thread stay open while unused, or `None` for the default.
    #[doc(hidden)]
    pub kept_links: Option<usize>,
    /// The function to call once the node listens, as source text.
    pub on_start: Option<Value>,
    /// The folder in which the node keeps what it must not forget: its life, members, groups and tags, and the gossip that it has
    /// run. Without one, a restarted node begins as a new one. [`Config::parse`] never sets it.
    pub data_dir: Option<PathBuf>,
    /// The folder in which the service `store` keeps values. Without one there is no such service. [`Config::parse`] never sets it, because
    /// other nodes write the configurations of nodes that they spawn.
    pub store: Option<PathBuf>,
    /// The files for mutual TLS, or `None` for plain connections. [`Config::parse`] never sets them, as with `store`.
    #[cfg(feature = "tls")]
    pub tls: Option<TlsFiles>,
    /// Whether the node serves a dashboard at `/`. [`Config::parse`] never sets it, as with `store`.
    #[cfg(feature = "dashboard")]
    pub dashboard: DashboardMode,
    /// All other keys, unchanged.
    pub extra: Object,
    /// The bounds on the bodies that the node reads and writes.
    pub limits: Limits,
    /// The bounds on calls, and how the node runs shipped functions and takes part in membership.
    pub settings: Settings,
}

impl Config {
    /// The address that a node binds by default.
    pub const DEFAULT_IP: &str = "127.0.0.1";

    /// The port that a node binds by default.
    pub const DEFAULT_PORT: u16 = 8080;

    /// The keys of a configuration.
    pub const KEYS: &[&str] =
        &["ip", "port", "advertise", "onStart", "membership", "join", "groups", "tags", "cluster", "inZone"];

    /// Reads a configuration in either of the two forms.
    ///
    /// # Errors
    /// [`ConfigError`], which quotes the rejected value.
    ///
    /// ```
    /// let config = chinwag::Config::parse(r#"{"ip": "127.0.0.1", "port": 8081}"#).unwrap();
    /// assert_eq!(config.port, Some(8081));
    /// ```
    pub fn parse(text: &str) -> Result<Config, ConfigError> {
        let wire_error = match wire::decode(text.as_bytes(), &Limits::default()) {
            Ok(value) => return Config::from_value(&value),
            Err(why) => why,
        };
        let unreadable = |why: String| ConfigError::Unreadable { text: excerpt(text), why };
        let value =
            wire::decode_plain(text.as_bytes(), &Limits::default()).map_err(|why| unreadable(why.to_string()))?;
        let typed =
            |object: &Object| object.len() == 2 && object.get("type").is_some() && object.get("value").is_some();
        if value.as_object().is_some_and(typed) {
            return Err(unreadable(wire_error.to_string()));
        }
        Config::from_known_keys(&value)
    }

    /// Reads a configuration that a person wrote. A key that is not in [`KEYS`](Config::KEYS) is rejected, because it is probably
    /// mistyped.
    ///
    /// # Errors
    /// [`ConfigError`], which names the rejected key.
    ///
    /// ```
    /// use chinwag::{Config, protocol::value::{Object, Value}};
    /// let typed = Value::Object([("prot", 8080)].into_iter().collect::<Object>());
    /// assert!(Config::from_known_keys(&typed).is_err());
    /// ```
    pub fn from_known_keys(value: &Value) -> Result<Config, ConfigError> {
        let mut keys = value.as_object().into_iter().flat_map(Object::keys);
        match keys.find(|key| !Config::KEYS.contains(key)) {
            Some(key) => Err(ConfigError::UnknownKey { key: excerpt(key) }),
            None => Config::from_value(value),
        }
    }

    /// Reads a configuration from a value. Keys that are not in [`KEYS`](Config::KEYS) are kept.
    ///
    /// # Errors
    /// [`ConfigError`], which names the rejected key.
    ///
    /// ```
    /// use chinwag::{Config, protocol::value::{Object, Value}};
    /// let value = Value::Object([("port", 8080), ("shelf", 3)].into_iter().collect::<Object>());
    /// let config = Config::from_value(&value)?;
    /// assert_eq!((config.port, config.extra.get("shelf")), (Some(8080), Some(&3.into())));
    /// # Ok::<(), chinwag::ConfigError>(())
    /// ```
    pub fn from_value(value: &Value) -> Result<Config, ConfigError> {
        let object = value.as_object().ok_or(ConfigError::NotAnObject(value.type_name()))?;
        let mut config = Config::default();
        for (key, value) in object.iter() {
            match key {
                "ip" => {
                    let ip = value.as_str().ok_or_else(|| ConfigError::Ip(value.type_name().to_owned()))?;
                    config.ip = Some(ip.to_owned());
                }
                "port" => config.port = Some(parse_port(value)?),
                "advertise" if value.is_nullish() => {}
                "advertise" => {
                    let read = value.as_str().map_or_else(|| NodeAddr::from_value(value), NodeAddr::parse_lenient);
                    config.advertise = Some(read.map_err(ConfigError::Advertise)?);
                }
                "onStart" if value.is_nullish() => {}
                "onStart" => match value {
                    Value::Function(_) | Value::String(_) => config.on_start = Some(value.clone()),
                    other => return Err(ConfigError::OnStart(other.type_name())),
                },
                "membership" => config.settings.membership.on = parse_switch(value)?,
                "join" => for_each_text(value, |seed| config.join(seed))?,
                "groups" => for_each_text(value, |gid| config.group(gid))?,
                "tags" => {
                    let tags = value.as_object().ok_or(ConfigError::Tags(value.type_name()))?;
                    tags.iter().try_for_each(|(name, value)| config.tag(name, value.clone()))?;
                }
                "cluster" => {
                    let name = value.as_str().ok_or(ConfigError::NotText(value.type_name()))?;
                    config.cluster(name)?;
                }
                // the key is not `zone`, which programs may use for their own data
                "inZone" if value.is_nullish() => {}
                "inZone" => config.zone(value.as_str().ok_or(ConfigError::NotText(value.type_name()))?)?,
                _ => {
                    config.extra.insert(key, value.clone());
                }
            }
        }
        Ok(config)
    }

    /// Adds a node to join through: `HOST:PORT`, its URL, or a host that has this node's port. `dns+HOST:PORT` is the same, and
    /// `dnssrv+NAME` stands for the SRV records of a name.
    ///
    /// # Errors
    /// [`ConfigError::Seed`], which quotes the rejected text.
    ///
    /// ```
    /// let mut config = chinwag::Config::default();
    /// config.join("node.example:8080")?;
    /// assert!(config.join("node.example:port").is_err());
    /// # Ok::<(), chinwag::ConfigError>(())
    /// ```
    pub fn join(&mut self, seed: &str) -> Result<(), ConfigError> {
        #[cfg(feature = "srv")]
        if let Some(name) = ["dnssrv+", "dnssrvnoa+"].iter().find_map(|scheme| seed.trim().strip_prefix(scheme)) {
            return self.join_srv(name);
        }
        let read = Seed::parse_lenient(seed).map_err(|why| ConfigError::Seed(excerpt(seed), why.to_string()))?;
        self.settings.membership.seeds.push(read);
        Ok(())
    }

    /// Adds a file that lists nodes to join through, as [`Builder::join_file`](crate::Builder::join_file) does.
    ///
    /// ```
    /// let mut config = chinwag::Config::default();
    /// config.join_file("/etc/chinwag/seeds");
    /// assert_eq!(config.settings.membership.seeds.len(), 1);
    /// ```
    pub fn join_file(&mut self, path: impl Into<PathBuf>) {
        self.settings.membership.seeds.push(crate::seeds::file(path.into()));
    }

    /// Adds a name whose SRV records are nodes to join through, as [`Builder::join_srv`](crate::Builder::join_srv) does.
    ///
    /// # Errors
    /// [`ConfigError::Srv`], which quotes the rejected text.
    ///
    /// ```
    /// chinwag::Config::default().join_srv("_chinwag._tcp.service.consul@127.0.0.1:8600")?;
    /// # Ok::<(), chinwag::ConfigError>(())
    /// ```
    #[cfg(feature = "srv")]
    pub fn join_srv(&mut self, name: &str) -> Result<(), ConfigError> {
        let seed = crate::seeds::srv::seed(name).map_err(|why| ConfigError::Srv(excerpt(name), why))?;
        self.settings.membership.seeds.push(seed);
        Ok(())
    }

    /// Sets the name of the cluster that the node belongs to.
    ///
    /// # Errors
    /// [`ConfigError::Cluster`] if the name is longer than 64 bytes or has control characters.
    ///
    /// ```
    /// let mut config = chinwag::Config::default();
    /// config.cluster("kitchen")?;
    /// assert_eq!(config.settings.membership.cluster, "kitchen");
    /// # Ok::<(), chinwag::ConfigError>(())
    /// ```
    pub fn cluster(&mut self, name: &str) -> Result<(), ConfigError> {
        if name.len() > MAX_CLUSTER_BYTES || name.chars().any(char::is_control) {
            return Err(ConfigError::Cluster(excerpt(name)));
        }
        self.settings.membership.cluster = name.to_owned();
        Ok(())
    }

    /// Sets the zone that the node is in. An empty name stands for none, because a template expands an unset variable to that.
    ///
    /// # Errors
    /// [`ConfigError::Zone`] if the name is longer than 64 bytes or has control characters.
    ///
    /// ```
    /// let mut config = chinwag::Config::default();
    /// config.zone("eu-west-1a")?;
    /// assert_eq!(config.settings.membership.zone, "eu-west-1a".parse().ok());
    /// # Ok::<(), chinwag::ConfigError>(())
    /// ```
    pub fn zone(&mut self, name: &str) -> Result<(), ConfigError> {
        let zone = (!name.trim().is_empty()).then(|| name.parse());
        self.settings.membership.zone = zone.transpose().map_err(ConfigError::Zone)?;
        Ok(())
    }

    /// Adds a group that the node is in from the start.
    ///
    /// # Errors
    /// [`ConfigError::Group`], which quotes the rejected text.
    ///
    /// ```
    /// let mut config = chinwag::Config::default();
    /// config.group("lunch")?;
    /// // every node is in `all`
    /// assert!(config.group("all").is_err());
    /// # Ok::<(), chinwag::ConfigError>(())
    /// ```
    pub fn group(&mut self, gid: &str) -> Result<(), ConfigError> {
        let refused = || ConfigError::Group(excerpt(gid));
        let read = Gid::new(gid).map_err(|_| refused())?;
        if read.is_local() || read.is_all() || read.is_entry_of_distribution() {
            return Err(refused());
        }
        let groups = &mut self.settings.membership.groups;
        if !groups.contains(&read) {
            // `all` is one of them
            if groups.len() + 1 >= MAX_GROUPS {
                return Err(ConfigError::TooManyGroups);
            }
            groups.push(read);
        }
        Ok(())
    }

    /// Adds a tag that the node has from the start, in place of an earlier one of the same name.
    ///
    /// # Errors
    /// [`ConfigError::Tag`] if the node's tags would become too large.
    ///
    /// ```
    /// let mut config = chinwag::Config::default();
    /// config.tag("zone", "b")?;
    /// assert!(config.tag("novel", "x".repeat(100_000)).is_err());
    /// # Ok::<(), chinwag::ConfigError>(())
    /// ```
    pub fn tag(&mut self, name: &str, value: impl Into<Value>) -> Result<(), ConfigError> {
        let tags = &mut self.settings.membership.tags;
        let value = value.into();
        // a scratch store applies the same size limits as the running node
        let mut store = FactStore::new(&NodeAddr::new(Config::DEFAULT_IP, Config::DEFAULT_PORT), 1);
        let before = tags.iter().filter(|(other, _)| *other != name).map(|(name, value)| (name.as_str(), value));
        for (name, value) in before.chain([(name, &value)]) {
            store.set(format!("tag/{name}"), Some(value.clone())).map_err(ConfigError::Tag)?;
        }
        tags.insert(name.to_owned(), value);
        Ok(())
    }

    /// Whether the node knows who calls it, by a secret or by certificates, so that other machines may reach it.
    ///
    /// ```
    /// let config = chinwag::Config::default();
    /// assert!(!config.is_protected());
    /// ```
    pub fn is_protected(&self) -> bool {
        #[cfg(feature = "tls")]
        let has_tls = self.tls.is_some();
        #[cfg(not(feature = "tls"))]
        let has_tls = false;
        has_tls || self.secrets.file.is_some() || self.secrets.ring.is_some()
    }

    /// Whether other machines may call the node.
    pub(crate) fn is_open(&self) -> bool {
        self.insecure || self.is_protected()
    }

    /// What callers on other machines may do at the most.
    pub(crate) fn remote_rights(&self) -> Rights {
        let switches =
            [(self.remote_spawn, Rights::SPAWN), (self.remote_stop, Rights::STOP), (self.remote_code, Rights::CODE)];
        switches.iter().filter(|(on, _)| !on).fold(Rights::ALL, |rights, (_, right)| rights.without(*right))
    }
}

/// The port of an address that is to be bound, as an error shows it.
fn shown_port(port: u16) -> String {
    if port == 0 { "PORT".to_owned() } else { port.to_string() }
}

fn excerpt(text: &str) -> String {
    text.chars().take(80).collect()
}

/// Reads a switch: a boolean from a program, or `on` or `off` from a person.
fn parse_switch(value: &Value) -> Result<bool, ConfigError> {
    match value {
        Value::Boolean(on) => Ok(*on),
        Value::String(text) if text == "on" => Ok(true),
        Value::String(text) if text == "off" => Ok(false),
        Value::String(text) => Err(ConfigError::Switch(format!("{:?}", excerpt(text)))),
        other => Err(ConfigError::Switch(other.type_name().to_owned())),
    }
}

/// Calls a function with a text, or with each text of an array.
fn for_each_text(value: &Value, mut take: impl FnMut(&str) -> Result<(), ConfigError>) -> Result<(), ConfigError> {
    match value {
        Value::String(text) => take(text),
        Value::Array(texts) => texts.iter().try_for_each(|text| {
            let text = text.unwrap_or(&Value::Undefined);
            take(text.as_str().ok_or(ConfigError::NotText(text.type_name()))?)
        }),
        other => Err(ConfigError::NotText(other.type_name())),
    }
}

fn parse_port(value: &Value) -> Result<u16, ConfigError> {
    let stated = || match value {
        Value::Number(number) => number.to_string(),
        Value::String(text) => format!("{:?}", excerpt(text)),
        other => other.type_name().to_owned(),
    };
    // some launchers write the port as text
    let parsed = match value {
        Value::Number(number) if number.fract() == 0.0 && (0.0..=65_535.0).contains(number) => Some(*number as u16),
        Value::String(text) => text.parse().ok(),
        _ => None,
    };
    parsed.ok_or_else(|| ConfigError::Port(stated()))
}

/// Why a configuration was rejected. Nothing has been started.
///
/// ```
/// use chinwag::{Config, ConfigError};
/// let mistyped = Config::parse(r#"{"prot": 8080}"#).unwrap_err();
/// assert_eq!(mistyped, ConfigError::UnknownKey { key: "prot".to_owned() });
/// ```
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum ConfigError {
    /// The text is in neither of the two forms.
    #[error("the configuration is neither a serialized object nor JSON: {text:?} ({why})")]
    Unreadable {
        /// The beginning of the text.
        text: String,
        /// Why the text cannot be read.
        why: String,
    },
    /// A person typed a key that no configuration has.
    #[error("the configuration has an unknown key {key:?}; its keys are {}", Config::KEYS.join(", "))]
    UnknownKey {
        /// The key.
        key: String,
    },
    /// The configuration is not an object.
    #[error("a configuration is an object with ip and port, not {0}")]
    NotAnObject(&'static str),
    /// The address is not text.
    #[error("not an IP address: {0}")]
    Ip(String),
    /// The port is not a number from 0 to 65,535.
    #[error("not a port (0 to 65535): {0}")]
    Port(String),
    /// `onStart` is not a function.
    #[error("onStart is a function or its source, not {0}")]
    OnStart(&'static str),
    /// The name of the cluster is not valid.
    #[error("a cluster's name has at most 64 bytes and no control characters, not {0:?}")]
    Cluster(String),
    /// The text is no name of a zone.
    #[error(transparent)]
    Zone(chinwag_protocol::zone::ZoneError),
    /// `membership` is neither on nor off.
    #[error("membership is on or off, not {0}")]
    Switch(String),
    /// A node to join through is not `HOST:PORT`.
    #[error("not a node to join through (HOST:PORT): {0:?} ({1})")]
    Seed(String, String),
    /// The text is not the name of a group that a node can be in.
    #[error("not the name of a group to be in: {0:?}")]
    Group(String),
    /// The tags are not an object.
    #[error("tags are an object from names to values, not {0}")]
    Tags(&'static str),
    /// The tags are too large.
    #[error(transparent)]
    Tag(FactError),
    /// A node to join through or a group is not text.
    #[error("expected text or an array of texts, got {0}")]
    NotText(&'static str),
    /// A setting of failure detection is out of its range.
    #[error("membership: {0}")]
    Membership(#[from] swim::SwimConfigError),
    /// The host is not an address and does not resolve to one.
    #[error("unknown IP address or host {ip:?}: {why}")]
    UnknownHost {
        /// The host.
        ip: String,
        /// The error of the resolver.
        why: String,
    },
    /// Other nodes cannot use the address that the node would tell them.
    #[error("a node tells others its address: {0}; --advertise HOST:PORT states another")]
    Advertise(#[source] AddrError),
    /// Other nodes cannot use the address at which an application serves the node.
    #[error("an application serves a node at HOST:PORT or HOST:PORT/PREFIX: {0}")]
    Mounted(#[source] AddrError),
    /// The node would bind every address, and has no single address to tell others.
    #[error("{ip} is every address of this machine and others cannot call that; state where they reach the node: --advertise HOST:{}", shown_port(*.port))]
    Unspecified {
        /// The address to bind.
        ip: IpAddr,
        /// The port to bind.
        port: u16,
    },
    /// Other machines could reach the node, and it does not know who they are.
    #[error(
        "{0} is not a loopback address, and anyone who reaches it could run calls on this node: protect it by a secret \
         (--secret-file) or by TLS (--tls-cert, --tls-key, --tls-ca), or allow everybody with --insecure"
    )]
    NotLoopback(IpAddr),
    /// Unsigned requests can be admitted only from this machine.
    #[error("unsigned requests can be admitted from loopback addresses only, not from {0}")]
    Admit(IpAddr),
    /// The secrets cannot be used.
    #[error(transparent)]
    Secret(#[from] SecretError),
    /// The text is not the origin of a page.
    #[error("not an origin, such as https://app.example or http://localhost:3000, without a path or a wildcard: {0:?}")]
    Origin(String),
    /// The node would wait for more members than it can know.
    #[error("the node needs {least} members to be ready, and can know only {most}, itself included")]
    MinMembers {
        /// The least number of members.
        least: u32,
        /// The most members.
        most: u32,
    },
    /// The text is not a name with SRV records, or its server is no address.
    #[error("not a name with SRV records (NAME or NAME@SERVER): {0:?} ({1})")]
    Srv(String, String),
    /// The node is to start in more groups than it can keep.
    #[error("a node is in at most {} groups beside `all`", MAX_GROUPS - 1)]
    TooManyGroups,
    /// The machine has no address in the subnet, or on the interface, that was asked for.
    #[error("{0}")]
    NoAddress(String),
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_configuration_is_read_in_both_forms() {
        let typed = r#"{"type":"object","value":{"ip":{"type":"string","value":"127.0.0.1"},"port":{"type":"number","value":"8080"},"onStart":{"type":"function","value":"(s) => 1"}}}"#;
        let plain = r#"{"ip": "127.0.0.1", "port": 8080, "onStart": "(s) => 1"}"#;
        for text in [typed, plain] {
            let config = Config::parse(text).unwrap();
            assert_eq!((config.ip.as_deref(), config.port), (Some("127.0.0.1"), Some(8080)));
            assert!(config.on_start.is_some(), "{text}");
        }
        std::assert_matches!(Config::parse(typed).unwrap().on_start, Some(Value::Function(_)));
        std::assert_matches!(Config::parse(plain).unwrap().on_start, Some(Value::String(_)));
    }

    #[test]
    fn an_error_quotes_the_rejected_value() {
        for (text, says) in [
            ("{", "\"{\""),
            ("[1]", "array"),
            (r#"{"port": 65536}"#, "65536"),
            (r#"{"port": -1}"#, "-1"),
            (r#"{"port": "x"}"#, "\"x\""),
            (r#"{"ip": 3}"#, "number"),
            (r#"{"onStart": 3}"#, "number"),
        ] {
            let error = Config::parse(text).unwrap_err().to_string();
            assert!(error.contains(says), "{text}: {error}");
        }
    }

    #[test]
    fn further_keys_are_kept_from_a_program_and_rejected_from_a_person() {
        let typed = |key: &str| {
            let value = Value::Object([(key, Value::from("a")), ("onStart", Value::Null)].into_iter().collect());
            Config::parse(&wire::encode(&value))
        };
        // a node object may have any key, even one that looks mistyped
        for key in ["zone", "prot", "type"] {
            let config = typed(key).unwrap();
            assert_eq!(config.extra.get(key), Some(&Value::from("a")));
            assert!(config.on_start.is_none());
        }
        for (text, key) in [(r#"{"prot": 8080}"#, "prot"), (r#"{"ip": "127.0.0.1", "Port": 1}"#, "Port")] {
            assert_eq!(Config::parse(text).unwrap_err(), ConfigError::UnknownKey { key: key.to_owned() }, "{text}");
        }
        let unknown = Config::parse(r#"{"zone": "a"}"#).unwrap_err().to_string();
        assert!(unknown.contains("\"zone\"") && unknown.contains("ip, port, advertise"), "{unknown}");
    }

    #[test]
    fn a_broken_configuration_in_typed_form_is_not_read_as_json() {
        let error = Config::parse(r#"{"type":"object","value":{"port":{"type":"numbr","value":"1"}}}"#).unwrap_err();
        assert!(matches!(&error, ConfigError::Unreadable { why, .. } if why.contains("numbr")), "{error}");
    }

    #[test]
    fn an_advertised_address_is_text_or_a_node() {
        for text in [r#"{"advertise": "node.example:9"}"#, r#"{"advertise": {"ip": "node.example", "port": 9}}"#] {
            assert_eq!(Config::parse(text).unwrap().advertise, Some(NodeAddr::new("node.example", 9)));
        }
        for (text, says) in [(r#"{"advertise": "node.example:0"}"#, "port 0"), (r#"{"advertise": 3}"#, "number")] {
            let error = Config::parse(text).unwrap_err().to_string();
            assert!(error.contains(says), "{text}: {error}");
        }
    }
}
