//! Writing the plain form.
//!
//! [`PlainValue`] is a walk in a form that serde can write. It serves the plain answers of the wire, [`Value::to_json`], and
//! the [`Serialize`] of [`Value`] towards formats that people read.

use core::fmt::NumBuffer;

use serde::ser::{Error as _, Serialize, SerializeMap, SerializeSeq, Serializer};
use serde_json::value::RawValue;

use crate::stringify::{self, BoundedText, JsonSink as _, SinkFull};
use crate::value::number::{EXACT, exact_integer};
use crate::value::reference::BorrowedSegment;
use crate::value::walk::{Walk, WalkedValue};
use crate::value::{ConversionError, Value};
use crate::wire::error::EncodeError;

/// Appends the plain form of `value` as JSON text. On an error, a part of it may have been appended.
pub(in crate::wire) fn write(value: &Value, out: &mut BoundedText) -> Result<(), EncodeError> {
    // the error of most answers, and text, need no serializer
    let put = match value {
        Value::Null => Some(out.put(b"null")),
        Value::String(text) => Some(stringify::string(text, out)),
        _ => None,
    };
    if let Some(put) = put {
        return put.map_err(|SinkFull| EncodeError::TooLong { limit: out.most() });
    }
    let written = serde_json::to_writer(&mut *out, &PlainValue(Walk::new(value).node(), Wide::Digits));
    written.map_err(|error| unwritten(&error, out))
}

/// Appends the plain form of `value` as JSON text with line breaks and indentation. On an error, a part of it may have
/// been appended.
pub(in crate::wire) fn write_pretty(value: &Value, out: &mut BoundedText) -> Result<(), EncodeError> {
    let written = serde_json::to_writer_pretty(&mut *out, &PlainValue(Walk::new(value).node(), Wide::Digits));
    written.map_err(|error| unwritten(&error, out))
}

/// Appends the plain form of `value` as JSON text, and changes no number.
pub(in crate::wire) fn write_exact(value: &Value, out: &mut BoundedText) -> Result<(), EncodeError> {
    let written = serde_json::to_writer(&mut *out, &PlainValue(Walk::new(value).node(), Wide::Exact));
    written.map_err(|error| unwritten(&error, out))
}

fn unwritten(error: &serde_json::Error, out: &BoundedText) -> EncodeError {
    // the only error of the output itself is that it is full
    if error.is_io() {
        EncodeError::TooLong { limit: out.most() }
    } else {
        EncodeError::NoPlainForm(ConversionError::custom(error))
    }
}

/// A value on a walk, which serializes in the plain form.
pub(crate) struct PlainValue<'w, 'v>(pub(crate) WalkedValue<'w, 'v>, pub(crate) Wide);

/// How an integer beyond 64 bits is written.
#[derive(Clone, Copy)]
pub(crate) enum Wide {
    /// As a number. Only the writers of serde_json's text can do that.
    Digits,
    /// As a number, too. No other number changes either: -0 keeps its sign, and one that is not finite is an error.
    Exact,
    /// As a string.
    Text,
}

impl Wide {
    fn write<S: Serializer>(self, digits: &str, serializer: S) -> Result<S::Ok, S::Error> {
        match (digits.parse(), digits.parse(), self) {
            (Ok(integer), ..) => serializer.serialize_i64(integer),
            (_, Ok(integer), _) => serializer.serialize_u64(integer),
            (.., Wide::Digits | Wide::Exact) => {
                serde_json::from_str::<&RawValue>(digits).map_err(S::Error::custom)?.serialize(serializer)
            }
            (.., Wide::Text) => serializer.serialize_str(digits),
        }
    }
}

impl Serialize for PlainValue<'_, '_> {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        let visit = self.0.visit().map_err(S::Error::custom)?;
        match visit.value {
            // a visit never ends at a reference
            Value::Undefined | Value::Null | Value::Reference(_) => serializer.serialize_unit(),
            Value::Boolean(boolean) => serializer.serialize_bool(*boolean),
            Value::Number(number) if matches!(self.1, Wide::Exact) && !number.is_finite() => {
                Err(S::Error::custom(format_args!("JSON does not have the number {number}")))
            }
            Value::Number(zero @ 0.0) if matches!(self.1, Wide::Exact) && zero.is_sign_negative() => {
                serializer.serialize_f64(*zero)
            }
            Value::Number(number) => match whole(*number) {
                Some(integer) => serializer.serialize_i64(integer),
                None if number.is_finite() => match (exact_integer(*number), self.1) {
                    (Some(integer), Wide::Digits | Wide::Exact) => serializer.serialize_i128(integer),
                    (Some(integer), Wide::Text) if (i64::MIN.into()..=u64::MAX.into()).contains(&integer) => {
                        self.1.write(integer.format_into(&mut NumBuffer::new()), serializer)
                    }
                    _ => serializer.serialize_f64(*number),
                },
                None => serializer.serialize_unit(),
            },
            Value::BigInt(integer) => self.1.write(integer.as_str(), serializer),
            Value::String(text) | Value::Native(text) => serializer.serialize_str(text),
            Value::Date(date) if date.milliseconds().is_none() => serializer.serialize_unit(),
            Value::Date(date) => serializer.collect_str(date),
            Value::Function(function) => serializer.serialize_str(function.source()),
            Value::Error(error) => {
                let cause = self.0.walk.cause(&error.cause);
                let causeless = matches!(error.cause, Value::Undefined);
                let mut map = serializer.serialize_map(Some(3 - usize::from(causeless)))?;
                map.serialize_entry("name", &error.name)?;
                map.serialize_entry("message", &error.message)?;
                if !causeless {
                    map.serialize_entry("cause", &PlainValue(cause.node(), self.1))?;
                }
                self.0.walk.resume(&cause);
                map.end()
            }
            Value::Array(array) => {
                let mut seq = serializer.serialize_seq(Some(array.len()))?;
                for (index, slot) in (0..).zip(array.iter()) {
                    let element = slot.unwrap_or(&Value::Undefined);
                    visit.descend(BorrowedSegment::Index(index), element, |node| {
                        seq.serialize_element(&PlainValue(node, self.1))
                    })?;
                }
                seq.end()
            }
            Value::Object(object) => {
                let mut map = serializer.serialize_map(Some(object.len()))?;
                for (key, member) in object.iter() {
                    visit.descend(BorrowedSegment::Key(key), member, |node| {
                        map.serialize_entry(key, &PlainValue(node, self.1))
                    })?;
                }
                map.end()
            }
        }
    }
}

/// Returns the number as an integer if it is one, up to 2^53.
pub(crate) fn whole(number: f64) -> Option<i64> {
    let exact = number.fract() == 0.0 && number.abs() <= EXACT as f64;
    exact.then_some(number as i64)
}
