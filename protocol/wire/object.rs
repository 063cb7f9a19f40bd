//! Reading an object. The two forms differ only in how they read its members.

use std::borrow::Cow;

use serde::de::{DeserializeSeed, MapAccess};

use super::Reason;
use super::context::ReadContext;
use super::text::ReadText;
use crate::value::{Object, Value, shortened};

/// Reads an object. `member` creates the seed that reads a member. A key that occurs twice is rejected.
pub(super) fn read<'de, A: MapAccess<'de>, S: DeserializeSeed<'de, Value = Value>>(
    context: &ReadContext<'_>,
    mut map: A,
    member: impl Fn() -> S,
) -> Result<Value, A::Error> {
    let first = map.next_key_seed(ReadText)?;
    read_from(first, context, map, member)
}

/// Reads an object whose first key has been read, if it has one.
pub(super) fn read_from<'de, A: MapAccess<'de>, S: DeserializeSeed<'de, Value = Value>>(
    mut next: Option<Cow<'de, str>>,
    context: &ReadContext<'_>,
    mut map: A,
    member: impl Fn() -> S,
) -> Result<Value, A::Error> {
    let mut object = Object::new();
    while let Some(key) = next {
        if object.contains_key(&key) {
            return Err(context.fault(Reason::Duplicate(shortened(&key))));
        }
        let value = map.next_value_seed(member())?;
        object.insert(key, value);
        next = map.next_key_seed(ReadText)?;
    }
    Ok(object.into())
}
