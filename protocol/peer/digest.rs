//! The digest of a message of gossip, by which nodes notice that they hold different messages under one id.

use blake3::Hasher;

use crate::{
    call::Remote,
    value::{Object, Value},
};

/// Returns a hash of a method and its arguments, or `None` if a reference node could change them when it passes them on.
///
/// A reference node evaluates functions, drops the names and causes of errors, interprets some keys, fills holes, replaces
/// invalid dates, and moves the targets of references. It also sets the node of a remote, which therefore does not count.
pub(super) fn digest(remote: &Remote, arguments: &Value) -> Option<u64> {
    let mut hasher = Hasher::new();
    for name in [remote.gid.as_str(), &remote.service, &remote.method] {
        add_text(&mut hasher, name);
    }
    add_value(&mut hasher, arguments)?;
    hasher.finalize().as_bytes().first_chunk().copied().map(u64::from_be_bytes)
}

fn add_value(hasher: &mut Hasher, value: &Value) -> Option<()> {
    hasher.update(value.type_name().as_bytes());
    match value {
        Value::Undefined | Value::Null => {}
        Value::Boolean(boolean) => add_number(hasher, u64::from(*boolean)),
        // the wire has one NaN and one zero
        Value::Number(number) if number.is_nan() => add_number(hasher, u64::MAX),
        Value::Number(number) => add_number(hasher, (number + 0.0).to_bits()),
        Value::BigInt(integer) => add_text(hasher, integer.as_str()),
        Value::String(text) => add_text(hasher, text),
        Value::Date(date) => add_number(hasher, date.milliseconds()?.cast_unsigned()),
        Value::Array(array) => {
            add_number(hasher, array.len() as u64);
            for element in array.iter() {
                add_value(hasher, element?)?;
            }
        }
        Value::Object(object) if has_special_key(object) => return None,
        Value::Object(object) => {
            add_number(hasher, object.len() as u64);
            for (key, member) in object.iter() {
                add_text(hasher, key);
                add_value(hasher, member)?;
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

fn add_text(hasher: &mut Hasher, text: &str) {
    add_number(hasher, text.len() as u64);
    hasher.update(text.as_bytes());
}

fn add_number(hasher: &mut Hasher, number: u64) {
    hasher.update(&number.to_le_bytes());
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use serde_json::json;

    use super::*;
    use crate::{
        identity::{Gid, NodeAddr},
        value::{Array, Date, ErrorValue, Function, Reference},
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
