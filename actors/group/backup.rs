//! Exports and imports the maps and counters of a group, as records.
//!
//! ```text
//! {"map": "flags", "key": "sale", "value": true}
//! {"map": "files", "key": "logo", "value": [137, 80], "cbor": "QolQ"}     JSON would not give the same value back
//! {"counter": "visits", "value": 3}
//! ```
//!
//! `export({map, after})` answers with a page of records. `after` has the names of the last record of the page before, and an empty page is
//! the end. A key that exists all the time is on exactly one page. `import(records)` sets the keys, and adds to each counter what it lacks
//! of its value, so it can be repeated.

use std::collections::BTreeMap;

use chinwag_protocol::{
    call::{CallError, ErrorKind, FromArguments as _, Reply},
    packed::Packed,
    value::{Object, Value},
    values::{Key, MOST_VALUE_BYTES, Slot},
    wire::{self, Limits},
};
use futures_util::future::join_all;
use serde::Deserialize;

use super::held::data;
use crate::{request::value, service::Scope};

/// The most bytes of a page with several records. As JSON and in the typed form it has many times as much. A guess.
const PAGE_BYTES: usize = 128 << 10;

/// What a record counts beside its texts.
const RECORD_BYTES: usize = 64;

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
}

impl Record {
    fn key(&self) -> Result<Key, CallError> {
        match (&self.map, &self.key, &self.counter) {
            (Some(map), Some(key), None) => Ok(Key(map.as_str().into(), Slot::Key(key.as_str().into()))),
            (None, None, Some(counter)) => Ok(Key(counter.as_str().into(), Slot::Writer(u64::MAX))),
            _ => Err(bad("a record has `map` and `key`, or `counter`")),
        }
    }

    /// Returns the key, with the value of a map as it is stored or with the sum of a counter.
    fn read(self) -> Result<(Key, Result<Packed, i64>), CallError> {
        let key = self.key()?;
        let stored = match &key.1 {
            Slot::Key(_) => Ok(self.packed()?),
            Slot::Writer(_) if self.cbor.is_some() => return Err(bad("a counter has no `cbor`")),
            Slot::Writer(_) => {
                Err(self.value.deserialize::<i64>().map_err(|_| bad("the `value` of a counter is a whole number"))?)
            }
        };
        key.check_sizes(stored.as_ref().map_or(0, |packed| packed.bytes().len()))?;
        Ok((key, stored))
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

fn record(Key(name, slot): Key, stored: Result<Packed, i64>) -> Value {
    let fields = match (slot, stored) {
        (Slot::Key(key), Ok(packed)) => {
            let json = as_json(&packed);
            let cbor = (!json.as_ref().is_some_and(|json| is_same(json, &packed))).then(|| packed.to_text());
            vec![("map", Some(name.into())), ("key", Some(key.into())), ("value", json), ("cbor", cbor)]
        }
        (_, sum) => vec![("counter", Some(name.into())), ("value", sum.err().map(Value::from))],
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
            bytes += RECORD_BYTES + key.0.len() + slot + packed.map_or(0, |packed| packed.bytes().len());
            if bytes > PAGE_BYTES && !page.is_empty() {
                break;
            }
            let stored = packed.cloned().ok_or_else(|| replica.count(&key.0));
            page.push((key, stored));
        }
        page
    })?;
    value(page.into_iter().map(|(key, stored)| record(key, stored)).collect::<Vec<_>>())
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
    let writes = writes.into_iter().map(|(Key(name, slot), stored)| {
        all.write_replica(move |replica, now, time_of_day| match (slot, stored) {
            (Slot::Key(key), Ok(packed)) => replica.set(now, time_of_day, &name, key, Some(packed)),
            (_, sum) => {
                let lacking = sum.err().and_then(|sum| sum.checked_sub(replica.count(&name)));
                replica.add(
                    now,
                    time_of_day,
                    &name,
                    lacking.ok_or_else(|| bad(format_args!("the counter {name} would overflow")))?,
                )
            }
        })
    });
    let results = join_all(writes).await;
    let has_written = results.iter().any(Result::is_ok);
    match results.into_iter().find_map(Result::err) {
        Some(why) if has_written => Err(why.of_handler()),
        failure => failure.map_or(Ok(count), Err),
    }
}
