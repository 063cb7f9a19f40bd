//! The requests and answers of membership, and the entries that both carry.
//!
//! ```text
//! ping({STATED[, about, inquire, heard: {gid: hash, ...},      {STATED[, about]}
//!       welcome, kept, merge]})
//! relay({STATED, to, budget})                                  {STATED, reached[, peer: STATED]}
//! sync({STATED, parts, first, news[, merge, joining, groups,   {STATED, parts, differing, entries[, next]}
//!       remembered]})
//! listing({STATED[, after: {gid, place}]})                     {groups: [{config, nodes[, gone, left]}][, next: {gid, place}]}
//! news([entry, ...][, roster[, accusations]])                  null; spread by gossip in the group `all`
//! collect([entry, ...], NID)                                   whether the receiver spreads this news of the node NID
//!
//! STATED: from: {ip, port}, life, turn[, name, cluster, formerly, view, facts, calls]
//! entry:  {peer: {ip, port}, life, turn, claim: alive | suspect | dead | left, by[, groups, remembered]}
//! ```
//!
//! An address also has the prefix of a node that has one (see [`identity`](crate::identity)).
//!
//! Messages identify a node by its address, from which its NID follows, because SIDs can differ between the views of
//! two nodes. The source of an entry, `by`, is a NID, because no node connects to it. `groups` are the groups that
//! the peer was started in. A peer that continues an earlier life, whose state it has stored, has `remembered`: those of `groups` that
//! it only remembers. Both lists go on in `moreGroups` and `moreRemembered` after [`MAX_LISTED_GROUPS`] names.
//! Hashes (`view`, `facts`) and the ids of clusters are hexadecimal text. A message of news has at most
//! [`MOST_NEWS`] entries, and can have a [roster](super::write_roster) of further members, and a like text of accusations. A node that
//! does not read these obtains the members and the verdicts by comparisons.

use std::time::Duration;

use serde::{Deserialize, Serialize};

use super::fields::{self, Whole, is_false};
use super::parts::written;
use super::stated::Stated;
use crate::{
    call::CallError,
    group::{Group, GroupConfig},
    identity::{Gid, Nid, NodeAddr},
    swim::{Claim, Incarnation, MAX_ENTRIES, MOST_NEWS, Update},
    value::{ConversionError, Object, Value},
};

/// The most groups in one list of a message. The further groups of a member are in a second list, which earlier releases do not read.
pub const MAX_LISTED_GROUPS: usize = 256;

/// The most groups in that second list.
pub(super) const MORE_GROUPS: usize = crate::group::MAX_GROUPS - MAX_LISTED_GROUPS;

/// Divides groups into the two lists.
pub(super) fn divide(mut groups: Option<Vec<Gid>>) -> (Option<Vec<Gid>>, Vec<Gid>) {
    let more = groups.as_mut().map(|groups| groups.split_off(groups.len().min(MAX_LISTED_GROUPS)));
    (groups, more.unwrap_or_default())
}

/// Undoes [`divide`].
pub(super) fn unite(groups: Option<Vec<Gid>>, more: Vec<Gid>) -> Option<Vec<Gid>> {
    groups.map(|groups| if more.is_empty() { groups } else { [groups, more].concat() })
}

/// News of a member, with its address and groups.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(from = "EntryForm", into = "EntryForm")]
pub struct Entry {
    /// The news.
    pub update: Update<Nid>,
    /// The address of the member, without further keys.
    pub node: NodeAddr,
    /// The groups that the member was started in, or `None` if the entry does not say.
    pub groups: Option<Vec<Gid>>,
    /// If the member continues an earlier life, those of `groups` that it only remembers.
    pub remembered: Option<Vec<Gid>>,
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
    #[serde(deserialize_with = "fields::some_bounded::<_, _, MAX_LISTED_GROUPS>")]
    groups: Option<Vec<Gid>>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[serde(deserialize_with = "fields::some_bounded::<_, _, MAX_LISTED_GROUPS>")]
    remembered: Option<Vec<Gid>>,
    #[serde(rename = "moreGroups", default, skip_serializing_if = "Vec::is_empty")]
    #[serde(deserialize_with = "fields::bounded::<_, _, MORE_GROUPS>")]
    more_groups: Vec<Gid>,
    #[serde(rename = "moreRemembered", default, skip_serializing_if = "Vec::is_empty")]
    #[serde(deserialize_with = "fields::bounded::<_, _, MORE_GROUPS>")]
    more_remembered: Vec<Gid>,
}

impl From<Entry> for EntryForm {
    fn from(Entry { update, node, groups, remembered }: Entry) -> EntryForm {
        let Update { incarnation, claim, by, .. } = update;
        let (groups, more_groups) = divide(groups);
        let (remembered, more_remembered) = divide(remembered);
        let life = Whole(incarnation.life);
        let turn = incarnation.turn;
        EntryForm { peer: node, life, turn, claim, by, groups, remembered, more_groups, more_remembered }
    }
}

impl From<EntryForm> for Entry {
    fn from(form: EntryForm) -> Entry {
        let EntryForm { peer: node, life, turn, claim, by, groups, remembered, more_groups, more_remembered } = form;
        let groups = unite(groups, more_groups);
        let remembered = unite(remembered, more_remembered);
        let incarnation = Incarnation { life: life.0, turn };
        Entry { update: Update { peer: node.key(), incarnation, claim, by }, node, groups, remembered }
    }
}

impl Entry {
    /// Returns whether it has more than [`MAX_LISTED_GROUPS`] groups. Such an entry is too large for a roster or a page of a view.
    pub fn has_many_groups(&self) -> bool {
        self.groups.as_ref().is_some_and(|groups| groups.len() > MAX_LISTED_GROUPS)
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
#[serde(from = "SyncForm", into = "SyncForm")]
pub struct Sync {
    /// The hash of each part of the sender's view.
    pub parts: Vec<u64>,
    /// The first part that is to be compared.
    pub first: usize,
    /// What the receiver lacks or has older, as far as the sender knows.
    pub news: Vec<Entry>,
    /// The life of the receiver for which the sender asks for a merge of the clusters, or 0 for any.
    pub merge: Option<u64>,
    /// Whether the sender joins, so that the receiver should connect to it and make it a member.
    pub joining: bool,
    /// The groups that a joining sender was started in.
    pub groups: Option<Vec<Gid>>,
    /// If a joining sender continues an earlier life, those of `groups` that it only remembers.
    pub remembered: Option<Vec<Gid>>,
}

/// The form of a comparison on the wire.
#[derive(Serialize, Deserialize)]
struct SyncForm {
    #[serde(with = "fields::hashes")]
    parts: Vec<u64>,
    first: usize,
    #[serde(deserialize_with = "fields::bounded::<_, _, MAX_ENTRIES>")]
    news: Vec<Entry>,
    #[serde(default, skip_serializing_if = "Option::is_none", with = "fields::some_life")]
    merge: Option<u64>,
    #[serde(default, skip_serializing_if = "is_false", deserialize_with = "fields::flag")]
    joining: bool,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[serde(deserialize_with = "fields::some_bounded::<_, _, MAX_LISTED_GROUPS>")]
    groups: Option<Vec<Gid>>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[serde(deserialize_with = "fields::some_bounded::<_, _, MAX_LISTED_GROUPS>")]
    remembered: Option<Vec<Gid>>,
    #[serde(rename = "moreGroups", default, skip_serializing_if = "Vec::is_empty")]
    #[serde(deserialize_with = "fields::bounded::<_, _, MORE_GROUPS>")]
    more_groups: Vec<Gid>,
    #[serde(rename = "moreRemembered", default, skip_serializing_if = "Vec::is_empty")]
    #[serde(deserialize_with = "fields::bounded::<_, _, MORE_GROUPS>")]
    more_remembered: Vec<Gid>,
}

impl From<Sync> for SyncForm {
    fn from(Sync { parts, first, news, merge, joining, groups, remembered }: Sync) -> SyncForm {
        let (groups, more_groups) = divide(groups);
        let (remembered, more_remembered) = divide(remembered);
        SyncForm { parts, first, news, merge, joining, groups, remembered, more_groups, more_remembered }
    }
}

impl From<SyncForm> for Sync {
    fn from(form: SyncForm) -> Sync {
        let SyncForm { parts, first, news, merge, joining, groups, remembered, more_groups, more_remembered } = form;
        let groups = unite(groups, more_groups);
        let remembered = unite(remembered, more_remembered);
        Sync { parts, first, news, merge, joining, groups, remembered }
    }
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

/// Asks for a page of the groups that contain the sender. The answer is [`Listed`].
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub struct Listing {
    /// The position at which the page begins, or `None` for the first page.
    #[serde(skip_serializing_if = "Option::is_none", deserialize_with = "fields::lenient")]
    pub after: Option<Place>,
}

/// A position in a listing of groups: a member of a group.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Place {
    /// The group.
    pub gid: Gid,
    /// The index of the member, from 0.
    pub place: usize,
}

/// Part of a group, for a node that joins.
#[derive(Clone, Debug, PartialEq)]
pub struct Part {
    /// The group's configuration.
    pub config: GroupConfig,
    /// Members of the group.
    pub members: Group,
    /// Nodes that a verdict removed from the group, and that rejoin it when they return.
    pub gone: Group,
    /// Nodes that said farewell while they were in the group, and that rejoin it if they continue their life.
    pub left: Group,
}

/// The answer to a [`Listing`].
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Listed {
    /// Parts of groups.
    pub groups: Vec<Part>,
    /// The position at which the next page begins, or `None` after the last page.
    pub next: Option<Place>,
}

impl Part {
    /// Returns the form on the wire. It is built without serde, because serde would write configurations as text.
    pub(super) fn to_object(&self) -> Object {
        let Part { config, members, gone, left } = self;
        let removed = [("gone", gone), ("left", left)].into_iter().filter(|(_, nodes)| !nodes.is_empty());
        let fields = [("config", config.to_value()), ("nodes", members.to_value())];
        fields.into_iter().chain(removed.map(|(key, nodes)| (key, nodes.to_value()))).collect()
    }

    pub(super) fn from_value(group: &Value) -> Result<Part, CallError> {
        let part = |key| group.get(key).unwrap_or(&Value::Undefined);
        Ok(Part {
            config: GroupConfig::from_value(part("config"))?,
            members: Group::from_peer(part("nodes"))?,
            gone: Group::from_peer(part("gone"))?,
            left: Group::from_peer(part("left"))?,
        })
    }
}

impl Listed {
    /// Returns the form on the wire.
    pub(super) fn to_value(&self) -> Value {
        let mut object = Object::new();
        object.insert("groups", self.groups.iter().map(|part| Value::Object(part.to_object())).collect::<Vec<_>>());
        if let Some(next) = &self.next {
            object.insert("next", written(next));
        }
        Value::Object(object)
    }

    /// Reads a page.
    pub(super) fn from_value(value: &Value) -> Result<Listed, CallError> {
        let groups = value.get("groups").and_then(Value::as_array);
        let groups = groups.into_iter().flat_map(|groups| groups.iter().flatten()).map(Part::from_value);
        let groups = groups.collect::<Result<Vec<_>, CallError>>()?;
        Ok(Listed { groups, next: value.get("next").and_then(|next| next.clone().deserialize().ok()) })
    }
}
