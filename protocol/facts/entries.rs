//! [`NodeFacts`]: the facts of one node, and how much they may take.

use std::collections::BTreeMap;

use crate::identity::NodeAddr;
use crate::value::{Text, Value};
use crate::wire;

/// The version of a node's facts. Equal versions mean equal facts.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Version {
    /// The life of the node, which is later after every start.
    pub life: u64,
    /// The number of the last change, from 1. It rises through all lives of one process.
    pub change: u64,
}

/// The most bytes that the facts of one node take, keys and values together. A value counts with its length on the wire or
/// the memory that it takes, whichever is more.
pub const MAX_NODE_BYTES: usize = 64 << 10;

/// The most levels to which a fact may nest. A guess: half of what a message may have, which has a few levels of its own.
pub const MAX_DEPTH: usize = 64;

/// The longest value whose length is measured, so that an error can say how long it is.
const MAX_MEASURED_LENGTH: usize = 8 << 20;

/// The facts of one node.
#[derive(Clone, Debug, PartialEq)]
pub struct NodeFacts {
    /// The address of the node.
    pub node: NodeAddr,
    /// The facts, by key.
    pub entries: BTreeMap<Text, Value>,
}

/// Why a fact was not set. Nothing has changed.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum FactError {
    /// The facts of the node would take more than [`MAX_NODE_BYTES`].
    #[error(
        "with {key:?}, the tags and offers of this node would take {bytes} bytes, which is {} more than the {MAX_NODE_BYTES} that a node may have",
        bytes - MAX_NODE_BYTES
    )]
    TooLarge {
        /// The key of the fact.
        key: Text,
        /// The bytes that all facts of the node would take.
        bytes: usize,
    },
    /// The value nests deeper than [`MAX_DEPTH`].
    #[error("the value of {key:?} nests deeper than the {MAX_DEPTH} levels that a tag or an offer may have")]
    TooDeep {
        /// The key of the fact.
        key: Text,
    },
}

/// Returns the bytes that a fact takes.
pub(super) fn bytes(key: &str, value: &Value) -> usize {
    let written = wire::encoded_len_within(value, MAX_MEASURED_LENGTH).unwrap_or(MAX_MEASURED_LENGTH);
    key.len() + written.max(value.memory_bytes())
}

/// Returns whether a value has at most this many levels.
pub(super) fn nests_within(value: &Value, levels: usize) -> bool {
    let Some(levels) = levels.checked_sub(1) else { return false };
    match value {
        Value::Array(array) => array.iter().flatten().all(|element| nests_within(element, levels)),
        Value::Object(object) => object.iter().all(|(_, member)| nests_within(member, levels)),
        Value::Error(error) => nests_within(&error.cause, levels),
        _ => true,
    }
}
