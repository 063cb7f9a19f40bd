//! [`Differences`]: a group, as far as it does not follow from what its members have declared.
//!
//! ```text
//! differences(NID)    [{config, nodes[, gone, left], without: {NID: life, ...}[, leftIn: the same]}, ...], or null if too long
//! ```
//!
//! The answer has the groups that list the node. A node that gets none asks for the pages of a [`Listing`](super::Listing).

use std::collections::BTreeMap;

use super::{fields::Whole, membership::Part};
use crate::{
    call::CallError,
    identity::Nid,
    swim::MAX_ENTRIES,
    value::{Object, Value},
};

/// A group for a node that joins.
#[derive(Clone, Debug, PartialEq)]
pub struct Differences {
    /// The group. A large one lacks the members that have declared it.
    pub part: Part,
    /// The living members that have declared it, in these lives, and are not in it.
    pub without: BTreeMap<Nid, u64>,
    /// The lives in which members have left it. One that denies this comes back.
    pub left_in: BTreeMap<Nid, u64>,
}

impl Differences {
    /// The most members of a group that are listed in full, and so in their order. A guess: half a page.
    pub const MAX_WHOLE: usize = 128;

    /// Returns the answer with these groups.
    pub fn write(groups: impl Iterator<Item = Differences>) -> Value {
        let mut written = Vec::<Value>::new();
        let mut count = 0;
        let lives = |lives: BTreeMap<Nid, u64>| {
            Object::from_iter(lives.iter().map(|(nid, life)| (nid.to_string(), *life as f64)))
        };
        for Differences { part, without, left_in } in groups {
            count += 1 + part.members.len() + part.gone.len() + part.left.len() + without.len();
            if count > MAX_ENTRIES {
                return Value::Null;
            }
            let mut group = part.to_object();
            group.insert("without", lives(without));
            if !left_in.is_empty() {
                group.insert("leftIn", lives(left_in));
            }
            written.push(group.into());
        }
        written.into()
    }

    /// Reads an answer. Returns `None` if it has no groups, because they are too long.
    ///
    /// # Errors
    /// If a group is malformed.
    pub fn read(answer: &Value) -> Result<Option<Vec<Differences>>, CallError> {
        let life = |(nid, life): (&str, &Value)| Some((nid.parse().ok()?, life.clone().deserialize::<Whole>().ok()?.0));
        let read = |group: &Value| {
            let lives = |key| {
                group.get(key).and_then(Value::as_object).into_iter().flat_map(Object::iter).filter_map(life).collect()
            };
            Ok(Differences { part: Part::from_value(group)?, without: lives("without"), left_in: lives("leftIn") })
        };
        answer.as_array().map(|groups| groups.iter().flatten().map(read).collect()).transpose()
    }
}
