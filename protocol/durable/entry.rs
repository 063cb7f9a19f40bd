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
//! | `gossip/GID` | the horizons of the seen set, if the node has entered the group |
//! | `seen/GID/NID/LIFE` | watermark, birth of the youngest, horizon, and `FIRST-LAST@BORN` for each stretch |
//! | `heard/GID/ID` | the birth of a rumor with an opaque id |
//!
//! Times are microseconds since 1970, or `-` for never. An entry with a key that is not in this table belongs to a later version
//! that this one can work with: it stays in the file.

use std::{collections::BTreeMap, fmt::Display, str::FromStr};

use crate::{
    group::{Group, GroupConfig},
    identity::{Gid, Nid, NodeAddr},
    rumor::{SeenChange, SeenLife, SeenStretch},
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
pub(super) enum StateEntry {
    Node(NodeAddr),
    Life(u64),
    Cluster(Vec<ClusterId>),
    Performing(u64),
    Member(Nid, u64),
    Group { config: GroupConfig, members: Group, left: Group },
    Tag(String, Value),
    Service(Gid, String, Value),
    Offered(String, Value),
    Entered { gid: Gid, numbered: i64, opaque: i64 },
    Seen(Gid, SeenChange<Nid>),
}

/// Returns the beginning of the keys of what was seen in a group.
pub(super) fn seen_in(gid: &Gid) -> [String; 2] {
    [format!("seen/{gid}/"), format!("heard/{gid}/")]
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

pub(super) fn gossip_key(gid: &Gid) -> String {
    format!("gossip/{gid}")
}

/// Reads `GID/NID/LIFE`.
pub(super) fn read_stream(name: &str) -> Option<(Gid, (Nid, u64))> {
    let mut parts = name.split('/');
    let gid = Gid::new(parts.next()?).ok()?;
    Some((gid, (parts.next()?.parse().ok()?, parts.next()?.parse().ok()?)))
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
            StateEntry::Member(nid, life) => (member_key(nid), life.to_string()),
            StateEntry::Group { config, members, left } => {
                let left = (!left.is_empty()).then(|| left.to_value());
                let group: Vec<Value> = [config.to_value(), members.to_value()].into_iter().chain(left).collect();
                (group_key(&config.gid), encoded(&group.into())?)
            }
            StateEntry::Tag(name, value) => (tag_key(name), encoded(value)?),
            StateEntry::Service(gid, name, service) => (service_key(gid, name), encoded(service)?),
            StateEntry::Offered(name, service) => (offered_key(name), encoded(service)?),
            StateEntry::Entered { gid, numbered, opaque } => {
                (gossip_key(gid), joined([*numbered, *opaque].map(StoredTime).into_iter()))
            }
            StateEntry::Seen(gid, SeenChange::Life { origin, incarnation, seen }) => {
                let key = format!("seen/{gid}/{origin}/{incarnation}");
                match seen {
                    Some(seen) => (key, life_to_text(seen)),
                    None => return Ok(Change::Remove(key)),
                }
            }
            StateEntry::Seen(gid, SeenChange::Opaque { id, born }) => {
                let key = format!("heard/{gid}/{id}");
                match born {
                    Some(born) => (key, born.to_string()),
                    None => return Ok(Change::Remove(key)),
                }
            }
            StateEntry::Seen(gid, SeenChange::Horizons { numbered, opaque }) => {
                return StateEntry::Entered { gid: gid.clone(), numbered: *numbered, opaque: *opaque }.change();
            }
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
            "gossip/" => {
                let (numbered, opaque) = value.split_once(' ')?;
                let gid = Gid::new(rest).ok()?;
                StateEntry::Entered { gid, numbered: time(numbered)?, opaque: time(opaque)? }
            }
            "seen/" => {
                let (gid, (origin, incarnation)) = read_stream(rest)?;
                StateEntry::Seen(gid, SeenChange::Life { origin, incarnation, seen: Some(life_of_text(value)?) })
            }
            "heard/" => {
                let (gid, id) = rest.split_once('/')?;
                let born = Some(value.parse().ok()?);
                StateEntry::Seen(Gid::new(gid).ok()?, SeenChange::Opaque { id: id.into(), born })
            }
            _ => return Some(ReadEntry::OfLaterVersion),
        }))
    }
}

/// A valid entry of the state.
#[allow(clippy::large_enum_variant, reason = "it is only returned, and never kept")]
pub(super) enum ReadEntry {
    Known(StateEntry),
    OfLaterVersion,
}

/// A time, of which the earliest means *never*.
struct StoredTime(i64);

impl Display for StoredTime {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        if self.0 == i64::MIN { f.write_str("-") } else { self.0.fmt(f) }
    }
}

fn time(text: &str) -> Option<i64> {
    if text == "-" { Some(i64::MIN) } else { text.parse().ok() }
}

fn joined<T: Display>(parts: impl Iterator<Item = T>) -> String {
    parts.map(|part| part.to_string()).collect::<Vec<_>>().join(" ")
}

fn numbers<T: FromStr>(text: &str) -> Option<Vec<T>> {
    text.split_ascii_whitespace().map(|part| part.parse().ok()).collect()
}

pub(super) fn life_to_text(SeenLife { watermark, stretches, youngest, horizon }: &SeenLife) -> String {
    let begin = format!("{watermark} {youngest} {}", StoredTime(*horizon));
    let stretches = stretches.iter().map(|SeenStretch { first, last, born }| format!("{first}-{last}@{born}"));
    joined(std::iter::once(begin).chain(stretches))
}

pub(super) fn life_of_text(text: &str) -> Option<SeenLife> {
    let mut parts = text.split_ascii_whitespace();
    let watermark = parts.next()?.parse().ok()?;
    let youngest = parts.next()?.parse().ok()?;
    let horizon = time(parts.next()?)?;
    let mut stretches: Vec<SeenStretch> = Vec::new();
    let mut below: u64 = watermark;
    for part in parts {
        let (sequences, born) = part.split_once('@')?;
        let (first, last) = sequences.split_once('-')?;
        let stretch = SeenStretch { first: first.parse().ok()?, last: last.parse().ok()?, born: born.parse().ok()? };
        // at least one sequence is missing before each stretch
        if stretch.first <= below.checked_add(1)? || stretch.last < stretch.first {
            return None;
        }
        below = stretch.last;
        stretches.push(stretch);
    }
    Some(SeenLife { watermark, stretches, youngest, horizon })
}
