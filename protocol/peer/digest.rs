//! The digest of a message of gossip, by which nodes notice that they hold different messages under one id.

use base64::{
    Engine as _,
    engine::{Simd, general_purpose::PAD},
};
use blake3::{Hash, Hasher};

use crate::{
    call::Remote,
    value::{Array, Object, Value},
};

/// What takes the bytes that are hashed.
trait HashSink: FnMut(&[u8]) {}

impl<F: FnMut(&[u8])> HashSink for F {}

/// Returns a hash of a method and its arguments, or `None` if a reference node could change them when it passes them on.
///
/// A reference node evaluates functions, drops the names and causes of errors, interprets some keys, fills holes, replaces
/// invalid dates, and moves the targets of references. It also sets the node of a remote, which therefore does not count.
pub(super) fn digest(remote: &Remote, arguments: &Value) -> Option<u64> {
    let mut hasher = Hasher::new();
    let sink = &mut |bytes: &[u8]| _ = hasher.update(bytes);
    add_remote(sink, remote);
    add_value(sink, arguments)?;
    shorten(hasher.finalize())
}

/// Returns the same for a bundle whose last argument stands for these letters. They count as their Base64, because that is all that
/// reference nodes see. BLAKE3 is several times faster on one piece than after a head of odd length.
pub(super) fn digest_of_bundle(remote: &Remote, arguments: &Array, letters: &[u8]) -> Option<u64> {
    let length = base64::encoded_len(letters.len(), true)?;
    // a guess: room for the names
    let mut input = Vec::with_capacity(length + 256);
    let sink = &mut |bytes: &[u8]| input.extend_from_slice(bytes);
    add_remote(sink, remote);
    sink(Value::Array(Array::new()).type_name().as_bytes());
    add_number(sink, arguments.len() as u64);
    arguments.iter().take(arguments.len().checked_sub(1)?).try_for_each(|element| add_value(sink, element?))?;
    sink(Value::from("").type_name().as_bytes());
    add_number(sink, length as u64);
    let start = input.len();
    input.resize(start + length, 0);
    Simd::standard(PAD).encode_slice(letters, &mut input[start..]).ok()?;
    shorten(blake3::hash(&input))
}

fn shorten(hash: Hash) -> Option<u64> {
    hash.as_bytes().first_chunk().copied().map(u64::from_be_bytes)
}

fn add_remote(sink: &mut impl HashSink, remote: &Remote) {
    for name in [remote.gid.as_str(), &remote.service, &remote.method] {
        add_text(sink, name);
    }
}

fn add_value(sink: &mut impl HashSink, value: &Value) -> Option<()> {
    sink(value.type_name().as_bytes());
    match value {
        Value::Undefined | Value::Null => {}
        Value::Boolean(boolean) => add_number(sink, u64::from(*boolean)),
        // the wire has one NaN and one zero
        Value::Number(number) if number.is_nan() => add_number(sink, u64::MAX),
        Value::Number(number) => add_number(sink, (number + 0.0).to_bits()),
        Value::BigInt(integer) => add_text(sink, integer.as_str()),
        Value::String(text) => add_text(sink, text),
        Value::Date(date) => add_number(sink, date.milliseconds()?.cast_unsigned()),
        Value::Array(array) => {
            add_number(sink, array.len() as u64);
            for element in array.iter() {
                add_value(sink, element?)?;
            }
        }
        Value::Object(object) if has_special_key(object) => return None,
        Value::Object(object) => {
            add_number(sink, object.len() as u64);
            for (key, member) in object.iter() {
                add_text(sink, key);
                add_value(sink, member)?;
            }
        }
        Value::Error(_) | Value::Function(_) | Value::Native(_) | Value::Reference(_) => return None,
    }
    Some(())
}

/// Returns whether a reference node would take a key for the prototype of the object, or the object for a reference.
fn has_special_key(object: &Object) -> bool {
    object.contains_key("__proto__")
        || object.contains_key("$reference")
        || object.get("type").and_then(Value::as_str) == Some("reference")
}

fn add_text(sink: &mut impl HashSink, text: &str) {
    add_number(sink, text.len() as u64);
    sink(text.as_bytes());
}

fn add_number(sink: &mut impl HashSink, number: u64) {
    sink(&number.to_le_bytes());
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use serde_json::json;

    use super::*;
    use crate::{
        identity::{Gid, NodeAddr},
        value::{Date, ErrorValue, Function, Reference},
    };

    fn of(argument: impl Into<Value>) -> Option<u64> {
        digest(&Remote::new("s", "m"), &vec![argument.into()].into())
    }

    #[test]
    fn different_calls_have_different_digests() {
        let values = json!([null, false, true, 0, 1, "1", "", [], {}, ["a", "b"], ["ab", ""], [[], 1], [[1]], {"a": 1}, {"b": 1}]);
        let mut digests: Vec<_> = values.as_array().unwrap().iter().cloned().map(Value::from_json).map(of).collect();
        let remotes = [Remote::new("s", "n"), Remote::new("t", "m"), Remote::new("s", "m").of(Gid::all())];
        digests.extend(remotes.map(|remote| digest(&remote, &vec![Value::Null].into())));
        assert_eq!(digests.iter().flatten().collect::<BTreeSet<_>>().len(), digests.len());
    }

    #[test]
    fn letters_of_any_length_have_the_digest_of_their_text() {
        let remote = Remote::new("gossip", "bundle");
        let arguments = |text: String| Value::from(vec![Value::from("sink"), "note".into(), 3.into(), text.into()]);
        for length in (0..100).chain([1_023, 1_024, 70_001]) {
            let letters = Vec::from_iter((0..length).map(|place: u32| (place * 131 + length) as u8));
            let of_bytes = digest_of_bundle(&remote, arguments(String::new()).as_array().unwrap(), &letters);
            let of_text = digest(&remote, &arguments(base64::prelude::BASE64_STANDARD.encode(&letters)));
            assert!(of_bytes.is_some() && of_bytes == of_text, "{length}");
        }
    }

    #[test]
    fn what_changes_on_the_way_does_not_count_or_has_no_digest() {
        assert_eq!((of(-0.0), of(-f64::NAN)), (of(0.0), of(f64::NAN)));
        let addressed = Remote::new("s", "m").on(NodeAddr::new("127.0.0.1", 1));
        assert_eq!(digest(&addressed, &vec![Value::Null].into()), of(Value::Null));
        let mut sparse = Array::new();
        sparse.push_hole();
        assert_eq!(of(sparse), None);
        for key in ["__proto__", "$reference", "type"] {
            assert_eq!(of(Object::from_iter([(key, "reference")])), None);
        }
        assert_eq!(of(Date::new(i64::MAX)), None);
        assert_eq!(of(ErrorValue::new("no")), None);
        assert_eq!(of(Function::new("(x => x)")), None);
        assert_eq!(of(Reference::ancestor(1)), None);
    }
}
