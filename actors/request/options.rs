//! The options of a call on an offered actor, which stand after the message: `{with: {zone: 'b'}, key: 'ann'}`.

use chinwag_protocol::{
    call::CallError,
    value::{Object, Text, Value},
};

/// Which members may get a message.
#[derive(Clone, Debug, Default, PartialEq)]
pub(crate) struct Options {
    /// The tags that a member must have, with their values.
    pub with: Vec<(Text, Value)>,
    /// The key whose owner gets the message, instead of any member.
    pub key: Option<Value>,
}

impl Options {
    /// Reads the options of a call on an offered actor, which are its second argument.
    pub(crate) fn read(method: &str, argument: Option<&Value>) -> Result<Options, CallError> {
        let mut options = Options::default();
        read(method, 2, argument, &["with", "key"], |key, value| {
            match key {
                "with" => options.with = tags(value)?,
                _ => options.key = Some(value.clone()),
            }
            Ok(())
        })?;
        Ok(options)
    }
}

/// Reads an object of options, where `take` gets each by its name. Rejects an unknown option, because a misspelled one would otherwise
/// be ignored.
pub(crate) fn read(
    method: &str,
    position: usize,
    argument: Option<&Value>,
    known: &[&str],
    mut take: impl FnMut(&str, &Value) -> Result<(), String>,
) -> Result<(), CallError> {
    let rejected = |why: String| CallError::argument(method, position, "options", why);
    let given = match argument {
        None | Some(Value::Undefined | Value::Null) => return Ok(()),
        Some(Value::Object(given)) => given,
        Some(other) => return Err(rejected(format!("expected an object, got {}", other.type_name()))),
    };
    for (key, value) in given.iter() {
        if !known.contains(&key) {
            let shown: String = key.chars().take(64).collect();
            return Err(rejected(format!("there is no option {shown:?}, only {}", known.join(" and "))));
        }
        if !value.is_nullish() {
            take(key, value).map_err(|why| rejected(format!("{key}: {why}")))?;
        }
    }
    Ok(())
}

/// Reads the tags that a member must have.
pub(crate) fn tags(value: &Value) -> Result<Vec<(Text, Value)>, String> {
    let tags = value.as_object().ok_or_else(|| format!("expected an object of tags, got {}", value.type_name()))?;
    Ok(tags.iter().map(|(tag, value)| (tag.into(), value.clone())).collect())
}

/// Returns the arguments of a call that only members with these tags run.
pub(crate) fn arguments(message: Value, with: &[(Text, Value)]) -> Vec<Value> {
    if with.is_empty() {
        return vec![message];
    }
    let tags: Object = with.iter().map(|(tag, value)| (tag.as_str(), value.clone())).collect();
    vec![message, Value::Object([("with", tags)].into_iter().collect())]
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn options_are_read_as_they_are_written() {
        let with = vec![("zone".into(), Value::from("b")), ("disks".into(), Value::from(2))];
        let written = arguments(Value::Null, &with);
        assert_eq!(Options::read("m", written.get(1)), Ok(Options { with, key: None }));
        assert_eq!(Options::read("m", arguments(Value::Null, &[]).get(1)), Ok(Options::default()));
        let key = Value::Object([("key", "ann")].into_iter().collect());
        assert_eq!(Options::read("m", Some(&key)).unwrap().key, Some("ann".into()));
    }

    #[test]
    fn an_unknown_option_is_refused() {
        for (json, says) in [
            (serde_json::json!("zone=b"), "expected an object, got string"),
            (serde_json::json!({"with": "zone=b"}), "with: expected an object of tags, got string"),
            (serde_json::json!({"wiht": {}}), "no option \"wiht\", only with and key"),
        ] {
            let why = Options::read("inventory.reserve", Some(&Value::from_json(json))).unwrap_err();
            assert!(
                why.message.contains("inventory.reserve: argument 2 (options)") && why.message.contains(says),
                "{why}"
            );
        }
    }
}
