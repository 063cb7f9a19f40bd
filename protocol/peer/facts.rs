//! The requests and answers of [`facts`](crate::facts) as objects.
//!
//! ```text
//! facts({STATED[, parts, first][, wanted: [nid, ...]][, news: [facts, ...]]})
//!                           {STATED[, differing, held: [[nid, life, change], ...]][, next][, news: [facts, ...]]}
//! changes(facts)            null; spread by gossip in the group `all`
//!
//! facts: {peer: {ip, port}, life, change, set: {key: value, ...}[, since, removed: [key, ...]]}
//! ```
//!
//! Without `since`, `set` has all facts of the node. Values bypass serde, which would write them as text.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use super::fields::{self, Whole};
use super::parts::{object, part, part_of_object};
use crate::facts::{Changes, Compare, Compared, MAX_HELD, Version};
use crate::identity::{Nid, NodeAddr};
use crate::swim::MAX_PARTS;
use crate::value::{ConversionError, Object, Text, Value};

/// The most nodes whose facts one message has.
const MAX_NODES: usize = 2 * MAX_HELD;

/// The most facts that are removed in one message. A guess: their keys have at least a few bytes each.
const MAX_REMOVED: usize = 16_384;

/// The form of facts on the wire, without the facts themselves.
#[derive(Serialize, Deserialize)]
struct Head {
    #[serde(with = "fields::address")]
    peer: NodeAddr,
    life: Whole,
    change: Whole,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    since: Option<Whole>,
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[serde(deserialize_with = "fields::bounded::<_, _, MAX_REMOVED>")]
    removed: Vec<String>,
}

/// Returns the form of facts on the wire.
pub fn changes_to_value(changes: &Changes) -> Value {
    let Changes { node, version, since, entries } = changes;
    let removed = entries.iter().filter(|(_, value)| value.is_none()).map(|(key, _)| key.as_str().to_owned());
    let mut object = object(&Head {
        peer: node.clone(),
        life: Whole(version.life),
        change: Whole(version.change),
        since: (*since > 0).then_some(Whole(*since)),
        removed: removed.collect(),
    });
    let set = entries.iter().filter_map(|(key, value)| Some((key.clone(), value.clone()?)));
    object.insert("set", Value::Object(set.collect()));
    Value::Object(object)
}

/// Reads facts.
///
/// # Errors
/// If a field is missing or malformed.
pub fn read_changes(value: &Value) -> Result<Changes, ConversionError> {
    let Head { peer: node, life, change, since, removed } = part(value)?;
    let mut entries: BTreeMap<Text, Option<Value>> = removed.into_iter().map(|key| (key.into(), None)).collect();
    let set = value.get("set").and_then(Value::as_object);
    entries.extend(set.into_iter().flat_map(Object::iter).map(|(key, value)| (key.into(), Some(value.clone()))));
    let version = Version { life: life.0, change: change.0 };
    Ok(Changes { node, version, since: since.map_or(0, |since| since.0), entries })
}

fn read_all(value: &Value, key: &str) -> Result<Vec<Changes>, ConversionError> {
    let all = value.get(key).and_then(Value::as_array);
    all.into_iter().flat_map(|all| all.iter().flatten()).take(MAX_NODES).map(read_changes).collect()
}

fn insert_all(object: &mut Object, key: &str, facts: &[Changes]) {
    if !facts.is_empty() {
        object.insert(key, facts.iter().map(changes_to_value).collect::<Vec<_>>());
    }
}

/// The form of a comparison on the wire, without the news.
#[derive(Default, Serialize, Deserialize)]
#[serde(default)]
struct CompareForm {
    #[serde(skip_serializing_if = "Vec::is_empty", with = "fields::hashes")]
    parts: Vec<u64>,
    #[serde(skip_serializing_if = "is_first")]
    first: usize,
    #[serde(skip_serializing_if = "Vec::is_empty", deserialize_with = "fields::bounded::<_, _, MAX_NODES>")]
    wanted: Vec<Nid>,
}

const fn is_first(part: &usize) -> bool {
    *part == 0
}

pub(super) fn compare_to_object(compare: &Compare) -> Object {
    let Compare { parts, first, wanted, news } = compare;
    let mut object = object(&CompareForm { parts: parts.clone(), first: *first, wanted: wanted.clone() });
    insert_all(&mut object, "news", news);
    object
}

pub(super) fn read_compare(value: &Value) -> Result<Compare, ConversionError> {
    let CompareForm { parts, first, wanted } = part_of_object(value)?;
    Ok(Compare { parts, first, wanted, news: read_all(value, "news")? })
}

/// The form of the answer on the wire, without the facts.
#[derive(Default, Serialize, Deserialize)]
#[serde(default)]
struct ComparedForm {
    #[serde(skip_serializing_if = "Vec::is_empty", deserialize_with = "fields::bounded::<_, _, MAX_PARTS>")]
    differing: Vec<usize>,
    #[serde(skip_serializing_if = "Vec::is_empty", deserialize_with = "fields::bounded::<_, _, MAX_NODES>")]
    held: Vec<(Nid, Whole, Whole)>,
    #[serde(skip_serializing_if = "Option::is_none", deserialize_with = "fields::next_part")]
    next: Option<usize>,
}

pub(super) fn compared_to_object(compared: &Compared) -> Object {
    let Compared { differing, held, next, facts } = compared;
    let held = held.iter().map(|(nid, version)| (*nid, Whole(version.life), Whole(version.change))).collect();
    let mut object = object(&ComparedForm { differing: differing.clone(), held, next: *next });
    insert_all(&mut object, "news", facts);
    object
}

pub(super) fn read_compared(value: &Value) -> Result<Compared, ConversionError> {
    let ComparedForm { differing, held, next } = part_of_object(value)?;
    let version = |(nid, life, change): (Nid, Whole, Whole)| (nid, Version { life: life.0, change: change.0 });
    let held = held.into_iter().map(version).collect();
    Ok(Compared { differing, held, next, facts: read_all(value, "news")? })
}
