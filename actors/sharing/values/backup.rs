//! Exports and imports the maps and counters of a group, as records.
//!
//! ```text
//! {"map": "flags", "key": "sale", "value": true}
//! {"map": "files", "key": "logo", "value": [137, 80], "cbor": "QolQ"}     JSON would not give the same value back
//! {"counter": "visits", "value": 3, "shares": ["…"]}                      see [`Share`]
//! ```
//!
//! `export({map, after})` answers with a page of records. `after` has the names of the last record of the page before, and an empty page is
//! the end. A key that exists all the time is on exactly one page. `import(records)` sets the keys, and brings each counter to its
//! value, so it can be repeated.

use std::{cmp::Reverse, collections::BTreeMap};

use chinwag_protocol::{
    call::{CallError, ErrorKind, FromArguments as _, Reply},
    packed::Packed,
    value::{Object, Text, Value},
    values::{Key, MOST_VALUE_BYTES, Replica, Share, Slot},
    wire::{self, Limits},
};
use futures_util::future::join_all;
use serde::Deserialize;

use crate::{
    request::value,
    service::{Scope, held::data},
};

/// The most bytes of a page with several records. As JSON and in the typed form it has many times as much. A guess.
const PAGE_BYTES: usize = 128 << 10;

/// What a record counts beside its texts.
const RECORD_BYTES: usize = 64;

/// The most shares of a counter in its record, which is then no longer than that of the largest value.
const MAX_SHARES: usize = 8_192;

/// What a share counts: about the length of its text.
const SHARE_BYTES: usize = 100;

/// What a record holds.
enum Content {
    /// The value of a map, as it is stored.
    Value(Packed),
    Counter {
        sum: i64,
        shares: Vec<Share>,
    },
}

impl Content {
    fn of_counter(replica: &Replica, name: &Text) -> Content {
        let mut shares = Vec::from_iter(replica.shares(name));
        if shares.len() > MAX_SHARES {
            shares.sort_by_key(|share| Reverse(share.amount().abs()));
            shares.truncate(MAX_SHARES);
        }
        Content::Counter { sum: replica.count(name), shares }
    }

    fn bytes(&self) -> usize {
        match self {
            Content::Value(packed) => packed.bytes().len(),
            Content::Counter { shares, .. } => shares.len() * SHARE_BYTES,
        }
    }
}

#[derive(Default, Deserialize)]
#[serde(deny_unknown_fields, default)]
struct Page {
    map: Option<String>,
    after: Option<Record>,
}

#[derive(Default, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub(super) struct Record {
    map: Option<String>,
    key: Option<String>,
    counter: Option<String>,
    value: Value,
    cbor: Option<String>,
    shares: Vec<String>,
}

impl Record {
    fn key(&self) -> Result<Key, CallError> {
        match (&self.map, &self.key, &self.counter) {
            (Some(map), Some(key), None) => Ok(Key(map.as_str().into(), Slot::Key(key.as_str().into()))),
            (None, None, Some(counter)) => Ok(Key(counter.as_str().into(), Slot::Share(u64::MAX))),
            _ => Err(bad("a record has `map` and `key`, or `counter`")),
        }
    }

    fn read(self) -> Result<(Key, Content), CallError> {
        let key = self.key()?;
        if self.counter.is_some() {
            key.check_sizes(0)?;
            return Ok((key, self.counted()?));
        }
        if !self.shares.is_empty() {
            return Err(bad("a key of a map has no `shares`"));
        }
        let packed = self.packed()?;
        key.check_sizes(packed.bytes().len())?;
        Ok((key, Content::Value(packed)))
    }

    fn counted(self) -> Result<Content, CallError> {
        if self.cbor.is_some() {
            return Err(bad("a counter has no `cbor`"));
        }
        let sum = self.value.deserialize().map_err(|_| bad("the `value` of a counter is a whole number"))?;
        let shares = self.shares.iter().map(|share| share.parse()).collect::<Result<_, _>>()?;
        Ok(Content::Counter { sum, shares })
    }

    /// Returns the value of a map as it is stored.
    fn packed(self) -> Result<Packed, CallError> {
        let Some(cbor) = self.cbor else { return Packed::new(&data(self.value)?).map_err(bad) };
        let packed = Packed::from_text(&cbor.into()).map_err(|_| bad("`cbor` is no Base64"))?;
        if self.value != Value::Undefined && as_json(&packed) != Some(self.value) {
            return Err(bad("`value` differs from `cbor`; remove `cbor` from a record that you change"));
        }
        // only a value with bytes can be too long to be read here
        if packed.bytes().is_empty() || packed.may_embed_values() || packed.bytes().len() < MOST_VALUE_BYTES / 2 {
            data(packed.to_value().map_err(bad)?)?;
        }
        Ok(packed)
    }
}

/// Checks a record as `maps.import` does, so that a program can check a whole file before it writes a part.
///
/// # Errors
/// [`ErrorKind::BadArgument`], which says what is wrong.
pub fn check_record(record: Value) -> Result<(), CallError> {
    record.deserialize::<Record>().map_err(bad)?.read().map(drop)
}

fn bad(why: impl ToString) -> CallError {
    CallError::new(ErrorKind::BadArgument, why.to_string())
}

/// Returns a value as it comes back from JSON, if it has such a form and fits into an answer with its record.
fn as_json(packed: &Packed) -> Option<Value> {
    let mut limits = Limits::default();
    limits.depth -= 8;
    limits.values -= 100;
    let json = wire::encode_plain_within(&packed.to_value().ok()?, limits.written * 3 / 4).ok()?;
    wire::decode_plain(json.as_bytes(), &limits).ok()
}

/// Returns whether JSON gives a value back, in no more bytes than it has.
fn is_same(json: &Value, packed: &Packed) -> bool {
    Packed::new(json).is_ok_and(|again| {
        again == *packed
            || packed.may_embed_values()
                && again.bytes().len() <= packed.bytes().len()
                && packed.to_value().is_ok_and(|value| value == *json)
    })
}

fn record(Key(name, slot): Key, content: Content) -> Value {
    let fields = match content {
        Content::Value(packed) => {
            let key = if let Slot::Key(key) = slot { Some(key.into()) } else { None };
            let json = as_json(&packed);
            let cbor = (!json.as_ref().is_some_and(|json| is_same(json, &packed))).then(|| packed.to_text());
            vec![("map", Some(name.into())), ("key", key), ("value", json), ("cbor", cbor)]
        }
        Content::Counter { sum, shares } => {
            let shares = Vec::from_iter(shares.iter().map(|share| Value::from(share.to_string())));
            vec![("counter", Some(name.into())), ("value", Some(sum.into())), ("shares", Some(shares.into()))]
        }
    };
    fields.into_iter().filter_map(|(name, value)| Some((name, value?))).collect::<Object>().into()
}

pub(super) async fn export(scope: Scope, arguments: Vec<Value>) -> Reply {
    let Page { map, after } = <(Option<Page>,)>::from_arguments("maps.export", arguments)?.0.unwrap_or_default();
    let after = after.map(|after| after.key()).transpose()?;
    let all = scope.group().map::<String, Value>("");
    all.caught_up().await?;
    let page = all.with_replica(|replica| {
        let is_meant = |(Key(name, _), packed): &(Key, Option<&Packed>)| {
            map.as_ref().is_none_or(|map| packed.is_some() && name == map.as_str())
        };
        let mut page = Vec::new();
        let mut bytes = 0;
        for (key, packed) in replica.after(after.as_ref()).filter(is_meant) {
            let slot = if let Slot::Key(slot) = &key.1 { slot.len() } else { 0 };
            let content = packed.cloned().map_or_else(|| Content::of_counter(replica, &key.0), Content::Value);
            bytes += RECORD_BYTES + key.0.len() + slot + content.bytes();
            if bytes > PAGE_BYTES && !page.is_empty() {
                break;
            }
            page.push((key, content));
        }
        page
    })?;
    value(page.into_iter().map(|(key, content)| record(key, content)).collect::<Vec<_>>())
}

/// Returns the number of records. Nothing is written if one of them is malformed.
pub(super) async fn import(scope: Scope, records: Vec<Record>, is_replicated: bool) -> Result<usize, CallError> {
    let count = records.len();
    let mut writes = BTreeMap::new();
    for (record, number) in records.into_iter().zip(1..) {
        writes.extend([record.read().map_err(|why| bad(format_args!("record {number}: {why}")))?]);
    }
    let all = scope.group().map::<String, Value>("");
    all.caught_up().await?;
    let all = if is_replicated { all.replicated() } else { all };
    let writes = writes.into_iter().map(|(Key(name, slot), content)| {
        all.write_replica(move |replica, now, time_of_day| match (slot, content) {
            (_, Content::Counter { sum, shares }) => replica.restore_counter(now, time_of_day, &name, sum, &shares),
            (Slot::Key(key), Content::Value(packed)) => {
                Ok(vec![replica.set(now, time_of_day, &name, key, Some(packed))?])
            }
            (_, Content::Value(_)) => Err(bad("a record of a map has a `key`")),
        })
    });
    let results = join_all(writes).await;
    let has_written = results.iter().any(Result::is_ok);
    match results.into_iter().find_map(Result::err) {
        Some(why) if has_written => Err(why.of_handler()),
        failure => failure.map_or(Ok(count), Err),
    }
}
