//! Much news as one text: a roster of members that are alive, with their facts, or a list of accusations.
//!
//! ```text
//! [[HOST:PORT, life, turn, [groups, remembered or null, started or null] or null[, change, {key: value, ...}]], ...]
//! [[HOST:PORT, life, turn, claim, by], ...]
//! ```
//!
//! The text is plain JSON. Nodes pass it on without reading it, and it takes a tenth of the time and memory of the same
//! [entries](Entry). That matters because every member gets news of every other one when a group forms.

use std::borrow::Cow;

use serde::Deserialize;
use serde_json::value::RawValue;

use super::fields::{self, Whole};
use super::membership::{Declared, Entry, MAX_LISTED_GROUPS};
use crate::facts::{Changes, Version};
use crate::identity::{Gid, Nid, NodeAddr};
use crate::swim::{Claim, Incarnation, Update};
use crate::value::Value;
use crate::wire::{self, Limits};

/// The most members in a roster.
pub const MAX_ROSTER: usize = 2_048;

/// The most bytes of facts in a roster. A guess, well below the limit of any node.
const MAX_FACT_BYTES: usize = 1 << 20;

#[derive(Deserialize)]
struct Row<'a>(
    #[serde(borrow)] Cow<'a, str>,
    Whole,
    u32,
    Option<(DeclaredGroups, Option<DeclaredGroups>, Option<Whole>)>,
    #[serde(default, borrow)] Option<&'a RawValue>,
    #[serde(default, borrow)] Option<&'a RawValue>,
);

#[derive(Deserialize)]
struct DeclaredGroups(#[serde(deserialize_with = "fields::bounded::<_, _, MAX_LISTED_GROUPS>")] Vec<Gid>);

/// Writes at most [`MAX_ROSTER`] members that are alive, each with all its facts in that life if these are known. Facts that plain
/// JSON would change, and those past a megabyte, are left out: their node then sends them itself.
pub fn write_roster<'a>(members: impl IntoIterator<Item = (&'a Entry, Option<Changes>)>) -> Value {
    let mut room = MAX_FACT_BYTES;
    let member = |(Entry { update, node, declared }, facts): (&Entry, Option<Changes>)| {
        let Incarnation { life, turn } = update.incarnation;
        let declared = declared.as_ref().map_or(Value::Null, write_declared);
        let mut member = vec![node.to_string().into(), (life as f64).into(), turn.into(), declared];
        if let Some(Changes { version, entries, .. }) = facts {
            let set = Value::Object(entries.into_iter().filter_map(|(key, value)| Some((key, value?))).collect());
            if let Ok(text) = wire::encode_plain_within(&set, room)
                && wire::decode_plain(text.as_bytes(), &Limits::default()).is_ok_and(|read| read == set)
            {
                room -= text.len();
                member.extend([(version.change as f64).into(), set]);
            }
        }
        Value::from(member)
    };
    let members: Vec<Value> = members.into_iter().take(MAX_ROSTER).map(member).collect();
    // everything in it has a plain form
    wire::encode_plain_within(&members.into(), usize::MAX).unwrap_or_default().into()
}

fn write_declared(Declared { groups, remembered, started }: &Declared) -> Value {
    let names = |groups: &[Gid]| Value::from(Vec::from_iter(groups.iter().map(|gid| Value::from(gid.as_str()))));
    let started = started.map_or(Value::Null, |life| (life as f64).into());
    vec![names(groups), remembered.as_deref().map_or(Value::Null, names), started].into()
}

/// Reads a roster. Malformed members are ignored, because comparisons bring them.
pub fn read_roster(roster: &Value) -> (Vec<Entry>, Vec<Changes>) {
    let (entries, facts): (Vec<_>, Vec<_>) = rows(roster).filter_map(read_member).unzip();
    (entries, facts.into_iter().flatten().collect())
}

/// Iterates over the rows of a text that have the right form.
fn rows<'a, T: Deserialize<'a>>(text: &'a Value) -> impl Iterator<Item = T> {
    #[derive(Deserialize)]
    struct Rows<'a>(#[serde(borrow, deserialize_with = "fields::bounded::<_, _, MAX_ROSTER>")] Vec<&'a RawValue>);

    let rows = text.as_str().and_then(|text| serde_json::from_str::<Rows<'a>>(text).ok());
    rows.into_iter().flat_map(|rows| rows.0).filter_map(|row| serde_json::from_str(row.get()).ok())
}

fn read_member(Row(address, Whole(life), turn, declared, change, set): Row<'_>) -> Option<(Entry, Option<Changes>)> {
    let declared = declared.map(|(groups, remembered, started)| Declared {
        groups: groups.0,
        remembered: remembered.map(|remembered| remembered.0),
        started: started.map(|life| life.0),
    });
    let node: NodeAddr = address.parse().ok()?;
    let facts = change.zip(set).and_then(|(change, set)| {
        let version = Version { life, change: serde_json::from_str::<Whole>(change.get()).ok()?.0 };
        let set = wire::decode_plain(set.get().as_bytes(), &Limits::default()).ok()?;
        let entries = set.as_object()?.iter().map(|(key, value)| (key.into(), Some(value.clone())));
        Some(Changes { node: node.clone(), version, since: 0, entries: entries.collect() })
    });
    let peer = node.key();
    let update = Update { peer, incarnation: Incarnation { life, turn }, claim: Claim::Alive, by: peer };
    Some((Entry { update, node, declared }, facts))
}

/// Writes at most [`MAX_ROSTER`] suspicions and verdicts.
pub fn write_accusations(entries: &[Entry]) -> Value {
    let row = |Entry { update: Update { incarnation, claim, by, .. }, node, .. }: &Entry| {
        (node.to_string(), incarnation.life, incarnation.turn, *claim, *by)
    };
    // strings and numbers have a form in JSON
    serde_json::to_string(&Vec::from_iter(entries.iter().take(MAX_ROSTER).map(row))).unwrap_or_default().into()
}

/// Reads them. Malformed ones are ignored.
pub fn read_accusations(text: &Value) -> impl Iterator<Item = Entry> {
    rows(text).filter_map(|(address, Whole(life), turn, claim, by): (String, Whole, u32, Claim, Nid)| {
        let node: NodeAddr = address.parse().ok()?;
        let update = Update { peer: node.key(), incarnation: Incarnation { life, turn }, claim, by };
        Some(Entry { update, node, declared: None })
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn member(node: &str, groups: Option<Vec<Gid>>, tag: Value) -> (Entry, Changes) {
        let node: NodeAddr = node.parse().unwrap();
        let peer = node.key();
        let incarnation = Incarnation { life: 1_700_000_000_000, turn: 2 };
        let version = Version { life: incarnation.life, change: 3 };
        let facts = Changes { node: node.clone(), version, since: 0, entries: [("tag/a".into(), Some(tag))].into() };
        let update = Update { peer, incarnation, claim: Claim::Alive, by: peer };
        let declared = groups.map(|groups| Declared { groups, remembered: Some(Vec::new()), started: Some(7) });
        (Entry { update, node, declared }, facts)
    }

    #[test]
    fn members_arrive_unchanged_and_so_do_their_facts_or_not_at_all() {
        let members = [
            member("127.0.0.1:1", None, 0.1.into()),
            member("[::1]:2/shop", Some(vec![Gid::new("web").unwrap()]), "a \"b\"\n".into()),
            member("localhost:3", None, f64::NAN.into()),
            member("127.0.0.1:4", None, "x".repeat(MAX_FACT_BYTES).into()),
        ];
        let roster = write_roster(members.iter().map(|(entry, facts)| (entry, Some(facts.clone()))));
        let (entries, mut facts): (Vec<_>, Vec<_>) = members.into_iter().unzip();
        facts.truncate(2);
        assert_eq!(read_roster(&roster), (entries, facts));
    }

    #[test]
    fn accusations_arrive_unchanged() {
        let accused = [("127.0.0.1:1", Claim::Suspect), ("[::1]:2/shop", Claim::Dead)].map(|(node, claim)| {
            let (entry, _) = member(node, None, Value::Null);
            Entry { update: Update { claim, by: Nid::of_json("1"), ..entry.update }, ..entry }
        });
        assert_eq!(Vec::from_iter(read_accusations(&write_accusations(&accused))), accused);
    }

    #[test]
    fn malformed_members_are_ignored() {
        let roster =
            r#"[1, [], ["nowhere", 1, 0, null], ["127.0.0.1:1", -1, 0, null], ["127.0.0.1:2", 1, 0, null, 1, 2]]"#;
        let (entries, facts) = read_roster(&roster.into());
        assert_eq!((entries.len(), entries[0].node.port(), facts.len()), (1, 2, 0));
        assert_eq!(read_roster(&"[[".into()), (Vec::new(), Vec::new()));
    }
}
