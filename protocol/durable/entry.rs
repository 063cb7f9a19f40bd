//! [`StateEntry`]: one thing that a node remembers, as a key and a value.
//!
//! | key | value |
//! |---|---|
//! | `node` | the node's address |
//! | `life` | the last life that is reserved |
//! | `first-life` | the life in which the file began |
//! | `cluster` | the id of the cluster, and its former ids |
//! | `performing` | how many messages of gossip are being run |
//! | `member/NID` | the life of a member |
//! | `group/GID` | `[configuration, members[, left]]`, in the wire format; earlier releases have the failed members among them, and in `left` those that said farewell |
//! | `roster/GID` | the edits from which that view is computed, and the hash of its entry, as JSON |
//! | `tag/NAME` | the value, in the wire format |
//! | `service/GID/NAME` | the service, in the wire format |
//! | `offered/NAME` | a service of the node itself that it offers, in the wire format |
//! | `rights/KEY` | the rights of the caller that put the service with this key, unless it had all |
//!
//! The other files of this module describe their own entries. An entry with an unknown key belongs to a later version
//! that this one can work with: it stays in the file.

use std::{collections::BTreeMap, fmt::Display, str::FromStr};

use crate::{
    group::{Group, GroupConfig},
    identity::{Gid, Nid, NodeAddr},
    swim::ClusterId,
    value::Value,
    wire::{self, EncodeError, Limits},
};

/// All entries of a file, by key.
pub type Entries = BTreeMap<String, String>;

/// The longest value, in bytes. A guess: the largest group that a simulation has had, ten times.
const MAX_VALUE: usize = 256 << 20;

/// A change of the entries.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Change {
    /// The entry with this key has this value.
    Set(String, String),
    /// There is no entry with this key.
    Remove(String),
    /// There are no entries whose keys begin like this.
    RemoveAll(String),
}

/// One thing that a node remembers.
#[derive(Clone, Debug, PartialEq)]
#[expect(clippy::large_enum_variant, reason = "entries are read and written one at a time")]
pub(super) enum StateEntry {
    Node(NodeAddr),
    Life(u64),
    Cluster(Vec<ClusterId>),
    Performing(u64),
    IsNew(bool),
    Member(Nid, u64),
    Group { config: GroupConfig, members: Group, left: Group },
    Tag(String, Value),
    Service(Gid, String, Value),
    Offered(String, Value),
}

pub(super) fn member_key(nid: &Nid) -> String {
    format!("member/{nid}")
}

pub(super) fn group_key(gid: &Gid) -> String {
    format!("group/{gid}")
}

pub(super) fn roster_key(gid: &Gid) -> String {
    format!("roster/{gid}")
}

pub(super) fn tag_key(name: &str) -> String {
    format!("tag/{name}")
}

pub(super) fn service_key(gid: &Gid, name: &str) -> String {
    format!("service/{gid}/{name}")
}

pub(super) fn offered_key(name: &str) -> String {
    format!("offered/{name}")
}

pub(super) fn rights_key(service_key: &str) -> String {
    format!("rights/{service_key}")
}

impl StateEntry {
    /// Returns the change that stores the entry, or that removes it.
    ///
    /// # Errors
    /// [`EncodeError`] if the value takes more than [`MAX_VALUE`] bytes.
    pub(super) fn change(&self) -> Result<Change, EncodeError> {
        let encoded = |value: &Value| wire::encode_within(value, MAX_VALUE);
        let (key, value) = match self {
            StateEntry::Node(node) => ("node".to_owned(), node.to_string()),
            StateEntry::Life(life) => ("life".to_owned(), life.to_string()),
            StateEntry::Cluster(ids) => ("cluster".to_owned(), joined(ids.iter().map(|id| id.number()))),
            StateEntry::Performing(count) => ("performing".to_owned(), count.to_string()),
            StateEntry::IsNew(is_new) => ("new".to_owned(), is_new.to_string()),
            StateEntry::Member(nid, life) => (member_key(nid), life.to_string()),
            StateEntry::Group { config, members, left } => {
                let left = (!left.is_empty()).then(|| left.to_value());
                let group: Vec<Value> = [config.to_value(), members.to_value()].into_iter().chain(left).collect();
                (group_key(&config.gid), encoded(&group.into())?)
            }
            StateEntry::Tag(name, value) => (tag_key(name), encoded(value)?),
            StateEntry::Service(gid, name, service) => (service_key(gid, name), encoded(service)?),
            StateEntry::Offered(name, service) => (offered_key(name), encoded(service)?),
        };
        Ok(Change::Set(key, value))
    }

    /// Reads an entry. Returns `None` if the value is invalid.
    pub(super) fn read(key: &str, value: &str) -> Option<ReadEntry> {
        let message = Limits::default();
        // a value takes at least a byte, except for the holes of arrays: as many as one message may have
        let limits = Limits { bytes: MAX_VALUE, values: message.values + value.len(), ..message };
        let decoded = || wire::decode(value.as_bytes(), &limits).ok();
        let (kind, rest) = key.split_at(key.find('/').map_or(key.len(), |slash| slash + 1));
        Some(ReadEntry::Known(match kind {
            "node" => StateEntry::Node(value.parse().ok()?),
            "life" => StateEntry::Life(value.parse().ok()?),
            "cluster" => StateEntry::Cluster(numbers(value)?.into_iter().map(ClusterId::new).collect::<Option<_>>()?),
            "performing" => StateEntry::Performing(value.parse().ok()?),
            "new" => StateEntry::IsNew(value.parse().ok()?),
            "member/" => StateEntry::Member(rest.parse().ok()?, value.parse().ok()?),
            "group/" => {
                let group = decoded()?;
                let part = |index: u32| group.extract(&[index.into()]).ok();
                let nodes = |index| Group::from_value(&part(index).unwrap_or_default()).ok();
                StateEntry::Group {
                    config: GroupConfig::from_value(&part(0)?).ok()?,
                    members: nodes(1)?,
                    left: nodes(2)?,
                }
            }
            "tag/" => StateEntry::Tag(rest.to_owned(), decoded()?),
            "service/" => {
                let (gid, name) = rest.split_once('/')?;
                StateEntry::Service(Gid::new(gid).ok()?, name.to_owned(), decoded()?)
            }
            "offered/" => StateEntry::Offered(rest.to_owned(), decoded()?),
            _ => return Some(ReadEntry::Other),
        }))
    }
}

/// A valid entry of the state.
#[allow(clippy::large_enum_variant, reason = "it is only returned, and never kept")]
pub(super) enum ReadEntry {
    Known(StateEntry),
    /// Another file of this module reads it, or a later version.
    Other,
}

fn joined<T: Display>(parts: impl Iterator<Item = T>) -> String {
    parts.map(|part| part.to_string()).collect::<Vec<_>>().join(" ")
}

fn numbers<T: FromStr>(text: &str) -> Option<Vec<T>> {
    text.split_ascii_whitespace().map(|part| part.parse().ok()).collect()
}
