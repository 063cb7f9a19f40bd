//! The answer of a handler, as it travels and is stored.
//!
//! It is JSON. That of a `Result` begins with `{"Ok":` or `{"Err":`. Any other answer that would begin so gets a space in front, so the text
//! says what the type was.

use std::{cell::Cell, fmt::Display};

use chinwag::{CallError, ErrorKind, Value};
use serde::{
    Deserializer,
    de::{DeserializeOwned, Error as _, Visitor, value::Error},
    forward_to_deserialize_any,
};

use crate::wire::{brief, read_plain};

/// Returns the answer whose type `R` has written this JSON.
pub(crate) fn of_json<R: DeserializeOwned>(mut json: String) -> String {
    let has_type = || {
        let is_result = Cell::new(false);
        // the probe has no data, so this always fails
        let _ = R::deserialize(Probe(&is_result));
        is_result.get()
    };
    if is_result(&json) && !has_type() {
        json.insert(0, ' ');
    }
    json
}

fn is_result(answer: &str) -> bool {
    answer.starts_with(r#"{"Ok":"#) || is_refusal(answer)
}

/// Whether an answer is the `Err` of a `Result`.
pub(crate) fn is_refusal(answer: &str) -> bool {
    answer.starts_with(r#"{"Err":"#)
}

pub(crate) fn read<R: DeserializeOwned>(answer: &str) -> Result<R, CallError> {
    serde_json::from_str(answer).map_err(unreadable)
}

/// Returns an answer for a caller in plain JSON. The `Err` of a `Result` is an error.
pub(crate) fn to_value(answer: &str) -> Result<Value, CallError> {
    let inside = |tag| answer.strip_prefix(tag)?.strip_suffix('}');
    let Some(refusal) = inside(r#"{"Err":"#) else {
        return read_plain(inside(r#"{"Ok":"#).unwrap_or(answer)).map_err(unreadable);
    };
    let why = format!("the entity has refused: {}", brief(refusal));
    Err(CallError::new(ErrorKind::ActorError, why).caused_by(read_plain(refusal).map_err(unreadable)?))
}

fn unreadable(why: impl Display) -> CallError {
    CallError::new(ErrorKind::BadAnswer, format!("the answer of the entity: {}", brief(why))).of_handler()
}

/// Notes whether a type asks for a `Result`, perhaps inside of an option or a newtype.
struct Probe<'a>(&'a Cell<bool>);

impl<'de> Deserializer<'de> for Probe<'_> {
    type Error = Error;

    fn deserialize_any<V: Visitor<'de>>(self, _: V) -> Result<V::Value, Error> {
        Err(Error::custom(""))
    }

    fn deserialize_enum<V: Visitor<'de>>(self, name: &str, _: &[&str], visitor: V) -> Result<V::Value, Error> {
        self.0.set(name == "Result");
        self.deserialize_any(visitor)
    }

    fn deserialize_option<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Error> {
        visitor.visit_some(self)
    }

    fn deserialize_newtype_struct<V: Visitor<'de>>(self, _: &str, visitor: V) -> Result<V::Value, Error> {
        visitor.visit_newtype_struct(self)
    }

    forward_to_deserialize_any! {
        bool i8 i16 i32 i64 i128 u8 u16 u32 u64 u128 f32 f64 char str string bytes byte_buf unit unit_struct seq tuple tuple_struct map struct
        identifier ignored_any
    }
}
