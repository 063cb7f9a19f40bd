//! Keeps a host from erasing the fields of a state that only a later version of its program knows.
//!
//! Such a field stays if it is a field of the state itself, or lies within one that the handler has not changed. Within a changed one, it
//! cannot be placed: the handler may have moved or replaced what it belonged to. The call then goes to another host.

use std::collections::{BTreeMap, BTreeSet};

use serde::de::DeserializeOwned;
use serde_json::{Value, json, value::RawValue};

/// The three texts of a state that a handler has changed.
pub(crate) struct Texts<'a> {
    pub stored: &'a str,
    /// As this host writes it, before and after the handler.
    pub before: &'a str,
    pub after: &'a str,
}

/// What is to be stored.
#[derive(Debug, PartialEq, Eq)]
pub(crate) enum Kept {
    /// The state as the handler has left it, because it lacks nothing.
    AsWritten,
    Merged(String),
    /// Nothing, because a field of this name would be lost.
    Refused(String),
}

/// Returns what is to be stored of a changed state of the type `E`.
pub(crate) fn keep<E: DeserializeOwned>(texts: &Texts<'_>) -> Kept {
    // a hash map comes in another order each time
    if texts.stored == texts.before || counts_of_bytes(texts.stored) == counts_of_bytes(texts.before) {
        return Kept::AsWritten;
    }
    // the type has read or written each of the three
    compare::<E>(texts).unwrap_or(Kept::AsWritten)
}

fn counts_of_bytes(text: &str) -> [u32; 256] {
    let mut counts = [0; 256];
    for byte in text.bytes() {
        counts[usize::from(byte)] += 1;
    }
    counts
}

fn compare<E: DeserializeOwned>(texts: &Texts<'_>) -> serde_json::Result<Kept> {
    let stored: Value = serde_json::from_str(texts.stored)?;
    let before: Value = serde_json::from_str(texts.before)?;
    let mut dropped = BTreeMap::new();
    find_dropped(&stored, &before, "", &mut dropped);
    dropped.retain(|_, places| is_ignored::<E>(&stored, places));
    let Some(first) = dropped.keys().next() else { return Ok(Kept::AsWritten) };
    let after: Value = serde_json::from_str(texts.after)?;
    if !stored.is_object() || !after.is_object() {
        return Ok(Kept::Refused(first.clone()));
    }
    // the texts stay as they are, because a `Value` would round long numbers
    let stored: BTreeMap<String, &RawValue> = serde_json::from_str(texts.stored)?;
    let mut merged: BTreeMap<String, &RawValue> = serde_json::from_str(texts.after)?;
    let written: BTreeMap<String, &RawValue> = serde_json::from_str(texts.before)?;
    for (field, text) in &stored {
        let place = pointer("", field);
        let within = format!("{place}/");
        let has = |places: &BTreeSet<String>| {
            places.contains(&place)
                || places.range(within.clone()..).next().is_some_and(|next| next.starts_with(&within))
        };
        let Some((name, _)) = dropped.iter().find(|(_, places)| has(places)) else { continue };
        let has_same_bytes = |other: &RawValue| {
            written.get(field).map(|text| counts_of_bytes(text.get())) == Some(counts_of_bytes(other.get()))
        };
        let is_unchanged =
            before.get(field) == after.get(field) && merged.get(field).is_none_or(|text| has_same_bytes(text));
        if !is_unchanged {
            return Ok(Kept::Refused(name.clone()));
        }
        merged.insert(field.clone(), text);
    }
    serde_json::to_string(&merged).map(Kept::Merged)
}

/// Adds the places of the fields that `stored` has and `written` lacks, by their names.
fn find_dropped(stored: &Value, written: &Value, place: &str, dropped: &mut BTreeMap<String, BTreeSet<String>>) {
    match (stored, written) {
        (Value::Object(stored), Value::Object(written)) => {
            for (name, value) in stored {
                match written.get(name) {
                    Some(again) if again == value => {}
                    Some(again) => find_dropped(value, again, &pointer(place, name), dropped),
                    None => drop(dropped.entry(name.clone()).or_default().insert(pointer(place, name))),
                }
            }
        }
        (Value::Array(stored), Value::Array(written)) => {
            for (index, (value, again)) in stored.iter().zip(written).enumerate() {
                if value != again {
                    find_dropped(value, again, &format!("{place}/{index}"), dropped);
                }
            }
        }
        _ => {}
    }
}

/// Returns a JSON pointer (RFC 6901).
fn pointer(parent: &str, name: &str) -> String {
    format!("{parent}/{}", name.replace('~', "~0").replace('/', "~1"))
}

/// Returns whether the type ignores the fields at some places. It also fails to write those that it reads under an alias, or skips when
/// they are empty. It would refuse at least one of two values of different kinds there.
fn is_ignored<E: DeserializeOwned>(stored: &Value, places: &BTreeSet<String>) -> bool {
    [json!(true), json!([[]])].into_iter().all(|other| {
        let mut changed = stored.clone();
        for place in places {
            if let Some(field) = changed.pointer_mut(place) {
                field.clone_from(&other);
            }
        }
        serde_json::from_str::<E>(&changed.to_string()).is_ok()
    })
}

#[cfg(test)]
mod tests {
    use serde::{Deserialize, Serialize};

    use super::*;

    #[derive(Default, Serialize, Deserialize)]
    #[serde(default)]
    struct Cart {
        #[serde(alias = "count")]
        visits: u32,
        #[serde(skip_serializing_if = "Option::is_none")]
        note: Option<String>,
        items: Vec<Item>,
    }

    #[derive(Serialize, Deserialize)]
    #[serde(tag = "kind")]
    enum Item {
        Nut { size: u32 },
    }

    fn kept(stored: &str, handler: impl FnOnce(&mut Cart)) -> Kept {
        let mut cart: Cart = serde_json::from_str(stored).unwrap();
        let before = serde_json::to_string(&cart).unwrap();
        handler(&mut cart);
        keep::<Cart>(&Texts { stored, before: &before, after: &serde_json::to_string(&cart).unwrap() })
    }

    #[test]
    fn an_unknown_field_stays_unless_the_handler_changes_the_field_around_it() {
        let stored =
            r#"{"visits":1,"items":[{"kind":"Nut","size":2,"gift":true}],"a/b":123456789012345678901234567890}"#;
        let merged =
            r#"{"a/b":123456789012345678901234567890,"items":[{"kind":"Nut","size":2,"gift":true}],"visits":2}"#;
        assert_eq!(kept(stored, |cart| cart.visits += 1), Kept::Merged(merged.to_owned()));
        assert_eq!(kept(stored, |cart| cart.items.push(Item::Nut { size: 3 })), Kept::Refused("gift".to_owned()));
    }

    #[test]
    fn a_field_that_the_type_reads_and_does_not_write_is_not_unknown() {
        assert_eq!(kept(r#"{"count": 1, "note": null, "items": []}"#, |cart| cart.visits += 1), Kept::AsWritten);
    }
}
