//! The parts of a roster as JSON, for messages and for the state file.
//!
//! A node is `HOST:PORT`. A node with extra fields, and a configuration, are texts in the wire format, which keeps every type.

use serde::{Deserialize, Deserializer, Serialize, Serializer, de::DeserializeOwned, de::Error as _, ser::Error as _};

use crate::{
    call::{CallError, ErrorKind},
    group::{Group, GroupConfig, MAX_TOTAL_OPTION_BYTES, Seat},
    identity::{NodeAddr, Sid},
    value::{Limits, Value},
    wire,
};

pub(super) fn write(part: &impl Serialize) -> Result<String, CallError> {
    serde_json::to_string(part).map_err(|why| CallError::other(format!("a roster cannot be written: {why}")))
}

pub(super) fn read<T: DeserializeOwned>(text: Option<&str>) -> Result<T, CallError> {
    let malformed =
        |why| CallError::new(ErrorKind::BadArgument, format!("the text about a roster is malformed: {why}"));
    serde_json::from_str(text.unwrap_or_default()).map_err(malformed)
}

fn encode<S: Serializer>(value: &Value, serializer: S) -> Result<S::Ok, S::Error> {
    wire::encode_within(value, MAX_TOTAL_OPTION_BYTES).map_err(S::Error::custom)?.serialize(serializer)
}

fn decode<E: serde::de::Error>(text: &str) -> Result<Value, E> {
    wire::decode(text.as_bytes(), &Limits { bytes: MAX_TOTAL_OPTION_BYTES, ..Limits::default() }).map_err(E::custom)
}

/// A node with its spelling and its extra fields.
#[derive(Clone, Debug, PartialEq)]
pub(super) struct WrittenNode(pub NodeAddr);

impl Serialize for WrittenNode {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        let text = self.0.to_string();
        if text.parse().is_ok_and(|read: NodeAddr| read == self.0) {
            text.serialize(serializer)
        } else {
            encode(&self.0.to_value(), serializer)
        }
    }
}

impl<'de> Deserialize<'de> for WrittenNode {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<WrittenNode, D::Error> {
        let text = String::deserialize(deserializer)?;
        let node = if text.starts_with('{') { NodeAddr::from_value(&decode(&text)?) } else { text.parse() };
        node.map(WrittenNode).map_err(D::Error::custom)
    }
}

pub(super) mod config {
    use std::sync::Arc;

    use super::*;

    pub(crate) fn serialize<S: Serializer>(config: &GroupConfig, serializer: S) -> Result<S::Ok, S::Error> {
        encode(&config.to_value(), serializer)
    }

    pub(crate) fn deserialize<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Arc<GroupConfig>, D::Error> {
        GroupConfig::from_value(&decode(&String::deserialize(deserializer)?)?).map(Arc::new).map_err(D::Error::custom)
    }
}

pub(super) mod set {
    use std::sync::Arc;

    use super::*;

    pub(crate) fn serialize<S: Serializer>(set: &Group, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.collect_seq(set.iter().map(|(sid, member)| (sid, WrittenNode(member.node.clone()))))
    }

    pub(crate) fn deserialize<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Arc<Group>, D::Error> {
        let mut set = Group::default();
        for (key, WrittenNode(node)) in Vec::<(Sid, WrittenNode)>::deserialize(deserializer)? {
            set.insert(key, node);
        }
        Ok(Arc::new(set))
    }
}

pub(super) mod seat {
    use super::*;

    pub(crate) fn serialize<S: Serializer>(seat: &Option<Seat>, serializer: S) -> Result<S::Ok, S::Error> {
        seat.as_ref().map(|seat| (WrittenNode(seat.node.clone()), &seat.keys)).serialize(serializer)
    }

    pub(crate) fn deserialize<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Option<Seat>, D::Error> {
        Ok(Option::deserialize(deserializer)?.map(|(WrittenNode(node), keys)| Seat { node, keys }))
    }
}

/// A map whose keys are no texts.
pub(super) mod pairs {
    use std::collections::BTreeMap;

    use super::*;

    pub(crate) fn serialize<S: Serializer>(
        map: &BTreeMap<impl Serialize, impl Serialize>,
        serializer: S,
    ) -> Result<S::Ok, S::Error> {
        serializer.collect_seq(map)
    }

    pub(crate) fn deserialize<'de, D, K, V>(deserializer: D) -> Result<BTreeMap<K, V>, D::Error>
    where
        D: Deserializer<'de>,
        K: Deserialize<'de> + Ord,
        V: Deserialize<'de>,
    {
        Ok(Vec::<(K, V)>::deserialize(deserializer)?.into_iter().collect())
    }
}
