//! The requests and answers of membership, and the entries that both carry.
//!
//! ```text
//! ping({STATED[, about, inquire, heard: {gid: hash, ...},      {STATED[, about]}
//!       welcome, kept, merge]})
//! relay({STATED, to, budget})                                  {STATED, reached[, peer: STATED]}
//! sync({STATED, parts, first, news[, merge, joining]})         {STATED, parts, differing, entries[, next]}
//! news([entry, ...][, roster[, accusations]])                  null; spread by gossip in the group `all`
//! collect([entry, ...], NID)                                   whether the receiver spreads this news of the node NID
//!
//! STATED: from: {ip, port}, life, turn[, name, cluster, formerly, view, facts, calls]
//! entry:  {peer: {ip, port}, life, turn, claim: alive | suspect | dead | left, by[, declared]}
//! declared, joining: {groups[, remembered, started]}
//! ```
//!
//! An address also has the prefix of a node that has one (see [`identity`](crate::identity)).
//!
//! Messages identify a node by its address, from which its NID follows, because SIDs can differ between the views of
//! two nodes. The source of an entry, `by`, is a NID, because no node connects to it.
//! Hashes (`view`, `facts`) and the ids of clusters are hexadecimal text. A message of news has at most
//! [`MOST_NEWS`] entries, and can have a [roster](super::write_roster) of further members, and a like text of accusations. A node that
//! does not read these obtains the members and the verdicts by comparisons.

use std::time::Duration;

use serde::{Deserialize, Serialize};

use super::fields::{self, Whole, is_false};
use super::parts::written;
use super::stated::Stated;
use crate::{
    group::MAX_GROUPS,
    identity::{Gid, Nid, NodeAddr},
    swim::{Claim, Incarnation, MAX_ENTRIES, MOST_NEWS, Update},
    value::{ConversionError, Value},
};

/// The most groups that a message names for each of many members, and in a welcome.
pub const MAX_LISTED_GROUPS: usize = 256;

/// What a node says of its start.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct Declared {
    /// The groups that the node was started in.
    #[serde(deserialize_with = "fields::bounded::<_, _, MAX_GROUPS>")]
    pub groups: Vec<Gid>,
    /// If the node continues an earlier life, those of `groups` that it only remembers.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[serde(deserialize_with = "fields::some_bounded::<_, _, MAX_GROUPS>")]
    pub remembered: Option<Vec<Gid>>,
    /// The life in which its process started, if it has taken another one since. Its peers would otherwise see a restart.
    #[serde(default, skip_serializing_if = "Option::is_none", with = "fields::some_life")]
    pub started: Option<u64>,
}

/// News of a member, with its address and groups.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(from = "EntryForm", into = "EntryForm")]
pub struct Entry {
    /// The news.
    pub update: Update<Nid>,
    /// The address of the member, without extra fields.
    pub node: NodeAddr,
    /// What the member says of its start, or `None` if the entry leaves that out.
    pub declared: Option<Declared>,
}

/// The form of an entry on the wire.
#[derive(Serialize, Deserialize)]
struct EntryForm {
    #[serde(with = "fields::address")]
    peer: NodeAddr,
    life: Whole,
    turn: u32,
    claim: Claim,
    by: Nid,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    declared: Option<Declared>,
}

impl From<Entry> for EntryForm {
    fn from(Entry { update, node, declared }: Entry) -> EntryForm {
        let Update { incarnation, claim, by, .. } = update;
        EntryForm { peer: node, life: Whole(incarnation.life), turn: incarnation.turn, claim, by, declared }
    }
}

impl From<EntryForm> for Entry {
    fn from(EntryForm { peer: node, life, turn, claim, by, declared }: EntryForm) -> Entry {
        let incarnation = Incarnation { life: life.0, turn };
        Entry { update: Update { peer: node.key(), incarnation, claim, by }, node, declared }
    }
}

impl Entry {
    /// Returns whether it has more than [`MAX_LISTED_GROUPS`] groups. Such an entry is too large for a roster or a page of a view.
    pub fn has_many_groups(&self) -> bool {
        self.declared.as_ref().is_some_and(|declared| declared.groups.len() > MAX_LISTED_GROUPS)
    }

    /// Returns the form on the wire.
    pub fn to_value(&self) -> Value {
        written(self)
    }
}

/// Reads the entries of a message of news.
///
/// # Errors
/// If it is not an array of at most [`MOST_NEWS`] entries.
pub fn read_news(value: Value) -> Result<Vec<Entry>, ConversionError> {
    #[derive(Deserialize)]
    struct NewsList(#[serde(deserialize_with = "fields::bounded::<_, _, MOST_NEWS>")] Vec<Entry>);

    Ok(value.deserialize::<NewsList>()?.0)
}

/// Asks whether a node is alive. The answer is a [`Pong`], or anything else from a passive node.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub struct Ping {
    /// News for the receiver alone, most often that the sender suspects it.
    #[serde(skip_serializing_if = "Option::is_none", deserialize_with = "fields::lenient")]
    pub about: Option<Box<Entry>>,
    /// The node that the sender asks about. If that is the receiver, its answer names the groups that it was started in.
    #[serde(skip_serializing_if = "Option::is_none", with = "fields::some_address")]
    pub inquire: Option<NodeAddr>,
    /// The hashes of the rumors that the sender holds, for at most [`MAX_HEARD`](super::MAX_HEARD) groups.
    #[serde(skip_serializing_if = "Vec::is_empty", with = "fields::heard")]
    pub heard: Vec<(Gid, u64)>,
    /// The groups that contain the receiver, if it was restarted and may not know that it is a member.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[serde(deserialize_with = "fields::some_bounded::<_, _, MAX_LISTED_GROUPS>")]
    pub welcome: Option<Vec<Gid>>,
    /// Whether the sender keeps the connection open.
    #[serde(skip_serializing_if = "is_false", deserialize_with = "fields::flag")]
    pub kept: bool,
    /// The life of the receiver for which the sender asks for a merge of the clusters, or 0 for any.
    #[serde(skip_serializing_if = "Option::is_none", with = "fields::some_life")]
    pub merge: Option<u64>,
}

/// The answer to a [`Ping`].
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub struct Pong {
    /// The statement of the node that answers.
    #[serde(skip)]
    pub stated: Stated,
    /// News about the sender, or about the node that the ping asked about.
    #[serde(skip_serializing_if = "Option::is_none", deserialize_with = "fields::lenient")]
    pub about: Option<Box<Entry>>,
}

/// Asks a node to ping another. The answer is [`Relayed`].
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Relay {
    /// The node to ping.
    #[serde(with = "fields::address")]
    pub to: NodeAddr,
    /// The time that the ping may take.
    #[serde(default, with = "fields::milliseconds")]
    pub budget: Duration,
}

/// The answer to a [`Relay`].
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Relayed {
    /// The statement of the relay.
    #[serde(skip)]
    pub stated: Stated,
    /// Whether the other node answered.
    pub reached: bool,
    /// The statement of that node, unless it is passive.
    #[serde(default, skip_serializing_if = "Option::is_none", deserialize_with = "fields::lenient")]
    pub peer: Option<Stated>,
}

/// Compares views: see [`swim::Sync`](crate::swim::Sync). The answer is [`Compared`].
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Sync {
    /// The hash of each part of the sender's view.
    #[serde(with = "fields::hashes")]
    pub parts: Vec<u64>,
    /// The first part that is to be compared.
    pub first: usize,
    /// What the receiver lacks or has older, as far as the sender knows.
    #[serde(deserialize_with = "fields::bounded::<_, _, MAX_ENTRIES>")]
    pub news: Vec<Entry>,
    /// The life of the receiver for which the sender asks for a merge of the clusters, or 0 for any.
    #[serde(default, skip_serializing_if = "Option::is_none", with = "fields::some_life")]
    pub merge: Option<u64>,
    /// The start of a sender that joins. The receiver then connects to it, and makes it a member.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub joining: Option<Declared>,
}

/// The answer to a [`Sync`]: see [`swim::Page`](crate::swim::Page).
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Compared {
    /// The statement of the node that answers.
    #[serde(skip)]
    pub stated: Stated,
    /// The address of that node.
    #[serde(default, skip_serializing_if = "Option::is_none", with = "fields::some_address")]
    pub from: Option<NodeAddr>,
    /// The number of parts into which that node would have divided its view.
    #[serde(deserialize_with = "fields::part")]
    pub parts: usize,
    /// The parts before `next` that differ.
    #[serde(deserialize_with = "fields::parts")]
    pub differing: Vec<usize>,
    /// The entries of those parts, and corrections of the request's news.
    #[serde(deserialize_with = "fields::bounded::<_, _, MAX_ENTRIES>")]
    pub entries: Vec<Entry>,
    /// The part with which to continue, or `None` after the last part.
    #[serde(default, skip_serializing_if = "Option::is_none", deserialize_with = "fields::next_part")]
    pub next: Option<usize>,
}
