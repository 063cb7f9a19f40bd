//! From a [`Value`] to a Rust type.

use base64::prelude::{BASE64_STANDARD, Engine as _};
use serde::{
    de::{
        self, DeserializeOwned, DeserializeSeed, Deserializer, Error as _, IntoDeserializer, MapAccess, SeqAccess,
        Visitor,
        value::{BytesDeserializer, StrDeserializer},
    },
    forward_to_deserialize_any,
};

use super::{
    native::{BIGINT, DATE, ERROR, FUNCTION, RAW, VALUE, key_number},
    passage::{self, PASSAGE},
};
use crate::{
    value::{
        ConversionError, ErrorValue, Object, Value,
        number::exact_integer,
        reference::BorrowedSegment,
        walk::{Visit, Walk, WalkedValue},
    },
    wire::{self, plain::whole},
};

impl Value {
    /// Converts the value to a Rust type.
    ///
    /// `null` and `undefined` become `None` or `()`. A number becomes an integer if it has no fraction and fits. A
    /// BigInt becomes an integer if it fits, and text otherwise. `{"$bytes": "BASE64"}` becomes bytes where the type expects them.
    /// A date can become ISO text, and a function its source.
    /// A reference becomes a copy of its target. [`Value`], [`Function`](crate::value::Function),
    /// [`ErrorValue`], [`Date`](crate::value::Date) and [`BigInt`](crate::value::BigInt) stay
    /// as they are, except inside `#[serde(flatten)]` and `#[serde(untagged)]`: there serde buffers the value, and they
    /// arrive in plain form.
    ///
    /// ```
    /// use chinwag_protocol::value::{Object, Value};
    ///
    /// #[derive(Debug, PartialEq, serde::Deserialize)]
    /// struct Node { ip: String, port: u16 }
    ///
    /// let value = Object::from_iter([("ip", Value::from("::1")), ("port", 8080.into())]);
    /// let node: Node = Value::from(value).deserialize()?;
    /// assert_eq!(node, Node { ip: "::1".into(), port: 8080 });
    /// # Ok::<(), chinwag_protocol::value::ConversionError>(())
    /// ```
    ///
    /// # Errors
    ///
    /// If the type expects something else; the error names the position and what was found there. Also if the type
    /// needs a tree and the value holds itself, or exceeds the default [`Limits`](crate::value::Limits) once every
    /// reference is replaced by its target.
    pub fn deserialize<T: DeserializeOwned>(self) -> Result<T, ConversionError> {
        T::deserialize(Walk::new(&self).node())
    }
}

type Converted<T> = Result<T, ConversionError>;

/// Reads integers of 128 bits.
macro_rules! wide_integers {
    ($($method:ident)*) => {$(
        fn $method<V: Visitor<'de>>(self, visitor: V) -> Converted<V::Value> {
            let exact = self.visit()?.value.as_f64().filter(|number| whole(*number).is_none()).and_then(exact_integer);
            match exact {
                Some(integer) => visitor.visit_i128(integer),
                None => self.deserialize_any(visitor),
            }
        }
    )*};
}

impl<'de> Deserializer<'de> for WalkedValue<'_, '_> {
    type Error = ConversionError;

    wide_integers!(deserialize_i128 deserialize_u128);

    fn deserialize_any<V: Visitor<'de>>(self, visitor: V) -> Converted<V::Value> {
        let visit = self.visit()?;
        match visit.value {
            Value::Undefined | Value::Null | Value::Reference(_) => visitor.visit_unit(),
            Value::Boolean(boolean) => visitor.visit_bool(*boolean),
            // beyond 2^53, a number counts as an integer if it is printed with its exact digits
            Value::Number(number) => {
                let integer = whole(*number).map(i128::from).or_else(|| exact_integer(*number));
                match integer.map(|integer| (u64::try_from(integer), i64::try_from(integer))) {
                    Some((Ok(integer), _)) => visitor.visit_u64(integer),
                    Some((_, Ok(integer))) => visitor.visit_i64(integer),
                    _ => visitor.visit_f64(*number),
                }
            }
            Value::BigInt(integer) => match (integer.to_u64(), integer.to_i64()) {
                (Some(integer), _) => visitor.visit_u64(integer),
                (None, Some(integer)) => visitor.visit_i64(integer),
                (None, None) => match (integer.to_u128(), integer.to_i128()) {
                    (Some(integer), _) => visitor.visit_u128(integer),
                    (None, Some(integer)) => visitor.visit_i128(integer),
                    (None, None) => visitor.visit_str(integer.as_str()),
                },
            },
            Value::String(text) | Value::Native(text) => visitor.visit_str(text),
            Value::Date(date) if date.milliseconds().is_none() => visitor.visit_unit(),
            Value::Date(date) => visitor.visit_string(date.to_string()),
            Value::Function(function) => visitor.visit_str(function.source()),
            Value::Error(error) => {
                let texts = error_texts(error);
                let cause = self.walk.cause(&error.cause);
                let root = Value::from(texts.clone());
                let has_cause = !matches!(error.cause, Value::Undefined);
                let read =
                    visitor.visit_map(members(&Walk::new(&root).node().visit()?, &texts, has_cause.then_some(&cause)));
                self.walk.resume(&cause);
                read
            }
            Value::Array(array) => {
                let mut elements =
                    ArrayAccess { visit: &visit, left: array.len(), elements: (0..).zip(array.slots().iter()) };
                let read = visitor.visit_seq(&mut elements)?;
                all_read(read, array.len(), elements.left)
            }
            Value::Object(object) => visitor.visit_map(members(&visit, object, None)),
        }
    }

    fn deserialize_option<V: Visitor<'de>>(self, visitor: V) -> Converted<V::Value> {
        if self.is_nullish()? { visitor.visit_none() } else { visitor.visit_some(self) }
    }

    fn deserialize_newtype_struct<V: Visitor<'de>>(self, name: &'static str, visitor: V) -> Converted<V::Value> {
        if name == VALUE {
            let value = self.extract()?;
            return passage::within_thread(|| visitor.visit_newtype_struct(ValueAsBytes(&passage::write(&value)?)));
        }
        if name == RAW {
            return visit_raw(
                &wire::encode_plain_within(&self.extract()?, PASSAGE).map_err(ConversionError::custom)?,
                visitor,
            );
        }
        let visit = self.visit()?;
        match (name, visit.value) {
            (FUNCTION, Value::Function(function)) => {
                visitor.visit_newtype_struct(StrDeserializer::new(function.source()))
            }
            (BIGINT, Value::BigInt(integer)) => visitor.visit_newtype_struct(StrDeserializer::new(integer.as_str())),
            (BIGINT, Value::Number(number)) if whole(*number).is_some() => {
                let text = ryu_js::Buffer::new().format(*number).to_owned();
                visitor.visit_newtype_struct(text.into_deserializer())
            }
            (DATE, Value::Date(date)) if date.milliseconds().is_none() => {
                visitor.visit_newtype_struct(().into_deserializer())
            }
            (DATE, Value::Date(_)) | (ERROR, Value::Error(_)) => {
                drop(visit);
                visitor.visit_newtype_struct(self)
            }
            (FUNCTION, other) => Err(mistaken("a function", other)),
            (BIGINT, other) => Err(mistaken("an integer", other)),
            (DATE, other) => Err(mistaken("a date", other)),
            (ERROR, other) => Err(mistaken("an error", other)),
            _ => {
                drop(visit);
                visitor.visit_newtype_struct(self)
            }
        }
    }

    fn deserialize_enum<V: Visitor<'de>>(
        self,
        name: &'static str,
        _: &'static [&'static str],
        visitor: V,
    ) -> Converted<V::Value> {
        let visit = self.visit()?;
        match visit.value {
            Value::String(variant) => visitor.visit_enum(StrDeserializer::new(variant)),
            Value::Object(object) if object.len() == 1 => {
                visitor.visit_enum(de::value::MapAccessDeserializer::new(members(&visit, object, None)))
            }
            other => Err(mistaken(&format!("a variant of {name}"), other)),
        }
    }

    /// A whole number is no integer here, so that -0 keeps its sign.
    fn deserialize_f64<V: Visitor<'de>>(self, visitor: V) -> Converted<V::Value> {
        let number = self.visit()?.value.as_f64();
        match number {
            Some(number) => visitor.visit_f64(number),
            None => self.deserialize_any(visitor),
        }
    }

    fn deserialize_f32<V: Visitor<'de>>(self, visitor: V) -> Converted<V::Value> {
        self.deserialize_f64(visitor)
    }

    fn deserialize_seq<V: Visitor<'de>>(self, visitor: V) -> Converted<V::Value> {
        let bytes = encoded_bytes(self.visit()?.value)?;
        match bytes {
            Some(bytes) => visit_bytes_as_seq(&bytes, visitor),
            None => self.deserialize_any(visitor),
        }
    }

    fn deserialize_tuple<V: Visitor<'de>>(self, _: usize, visitor: V) -> Converted<V::Value> {
        self.deserialize_seq(visitor)
    }

    fn deserialize_bytes<V: Visitor<'de>>(self, visitor: V) -> Converted<V::Value> {
        let bytes = encoded_bytes(self.visit()?.value)?;
        match bytes {
            Some(bytes) => visitor.visit_byte_buf(bytes),
            None => self.deserialize_any(visitor),
        }
    }

    fn deserialize_byte_buf<V: Visitor<'de>>(self, visitor: V) -> Converted<V::Value> {
        self.deserialize_bytes(visitor)
    }

    forward_to_deserialize_any! {
        bool i8 i16 i32 i64 u8 u16 u32 u64 char str string unit unit_struct tuple_struct map struct identifier
    }

    fn deserialize_ignored_any<V: Visitor<'de>>(self, visitor: V) -> Converted<V::Value> {
        visitor.visit_unit()
    }
}

/// Reads `{"$bytes": "BASE64"}`, the form in which JSON has bytes. Returns `None` for any other value.
fn encoded_bytes(value: &Value) -> Converted<Option<Vec<u8>>> {
    let text = value.as_object().filter(|object| object.len() == 1).and_then(|object| object.get("$bytes")?.as_str());
    let malformed = |why| ConversionError::custom(format_args!("$bytes is not Base64: {why}"));
    text.map(|text| BASE64_STANDARD.decode(text).map_err(malformed)).transpose()
}

/// Gives a text of JSON to a `Box<RawValue>`.
pub(crate) fn visit_raw<'de, V: Visitor<'de>>(json: &str, visitor: V) -> Converted<V::Value> {
    visitor.visit_map(de::value::MapDeserializer::new([(RAW, json)].into_iter()))
}

/// Gives bytes to a type that expects a sequence of numbers.
pub(crate) fn visit_bytes_as_seq<'de, V: Visitor<'de>>(bytes: &[u8], visitor: V) -> Converted<V::Value> {
    de::value::SeqDeserializer::new(bytes.iter().copied()).deserialize_any(visitor)
}

/// Checks that a type has read all elements of a sequence. A pair would otherwise take the first two of three.
pub(crate) fn all_read<T>(read: T, length: usize, left: usize) -> Converted<T> {
    match left {
        0 => Ok(read),
        _ => Err(ConversionError::found(format!("{} elements", length - left), format!("{length}"))),
    }
}

fn mistaken(expected: &str, found: &Value) -> ConversionError {
    ConversionError::found(expected, found.type_name())
}

/// Reads the elements of an array.
struct ArrayAccess<'a, 'w, 'v, I> {
    visit: &'a Visit<'w, 'v>,
    elements: I,
    left: usize,
}

impl<'de, 'v, I> SeqAccess<'de> for ArrayAccess<'_, '_, 'v, I>
where
    I: Iterator<Item = (u32, &'v Option<Value>)>,
{
    type Error = ConversionError;

    fn next_element_seed<S: DeserializeSeed<'de>>(&mut self, seed: S) -> Converted<Option<S::Value>> {
        let Some((index, slot)) = self.elements.next() else {
            return Ok(None);
        };
        self.left -= 1;
        let element = slot.as_ref().unwrap_or(&Value::Undefined);
        self.visit
            .descend(BorrowedSegment::Index(index), element, |node| seed.deserialize(node))
            .map(Some)
            .map_err(|error| error.within(index))
    }

    fn size_hint(&self) -> Option<usize> {
        Some(self.left)
    }
}

/// Reads the keys and values of an object, or the fields of an error. With one type for both, each visitor is compiled once.
struct ObjectAccess<'a, 'w, 'v, 'c, I> {
    visit: &'a Visit<'w, 'v>,
    members: I,
    left: usize,
    next: Option<(&'v str, &'v Value)>,
    /// The last field of an error. It has a walk of its own, because its references are relative to it.
    cause: Option<&'a Walk<'c>>,
}

fn members<'a, 'w, 'v, 'c>(
    visit: &'a Visit<'w, 'v>,
    object: &'v Object,
    cause: Option<&'a Walk<'c>>,
) -> ObjectAccess<'a, 'w, 'v, 'c, impl Iterator<Item = (&'v str, &'v Value)>> {
    let left = object.len() + usize::from(cause.is_some());
    ObjectAccess { visit, members: object.iter(), left, next: None, cause }
}

/// The fields of an error, without its cause.
fn error_texts(error: &ErrorValue) -> Object {
    Object::from_iter([("name", Value::from(error.name.as_str())), ("message", error.message.as_str().into())])
}

impl<'de, 'v, I> MapAccess<'de> for ObjectAccess<'_, '_, 'v, '_, I>
where
    I: Iterator<Item = (&'v str, &'v Value)>,
{
    type Error = ConversionError;

    fn next_key_seed<S: DeserializeSeed<'de>>(&mut self, seed: S) -> Converted<Option<S::Value>> {
        let Some(left) = self.left.checked_sub(1) else {
            return Ok(None);
        };
        self.left = left;
        self.next = self.members.next();
        seed.deserialize(KeyDeserializer(self.next.map_or("cause", |(key, _)| key))).map(Some)
    }

    fn next_value_seed<S: DeserializeSeed<'de>>(&mut self, seed: S) -> Converted<S::Value> {
        let (key, read) = match (self.next.take(), self.cause) {
            (Some((key, value)), _) => {
                (key, self.visit.descend(BorrowedSegment::Key(key), value, |node| seed.deserialize(node)))
            }
            (None, Some(cause)) if self.left == 0 => ("cause", seed.deserialize(cause.node())),
            (None, _) => return Err(ConversionError::custom("a value was asked for before its key")),
        };
        read.map_err(|error| error.within(key))
    }

    fn size_hint(&self) -> Option<usize> {
        Some(self.left)
    }
}

/// Reads a key, which is text even where the type expects a number.
pub(crate) struct KeyDeserializer<'v>(pub &'v str);

macro_rules! numeric_key {
    ($($method:ident)*) => {$(
        fn $method<V: Visitor<'de>>(self, visitor: V) -> Converted<V::Value> {
            if let Ok(integer) = self.0.parse::<u64>() {
                visitor.visit_u64(integer)
            } else if let Ok(integer) = self.0.parse::<i64>() {
                visitor.visit_i64(integer)
            } else if let Some(number) = key_number(self.0) {
                visitor.visit_f64(number)
            } else {
                visitor.visit_str(self.0)
            }
        }
    )*};
}

impl<'de> Deserializer<'de> for KeyDeserializer<'_> {
    type Error = ConversionError;

    numeric_key! {
        deserialize_i8 deserialize_i16 deserialize_i32 deserialize_i64 deserialize_u8
        deserialize_u16 deserialize_u32 deserialize_u64 deserialize_f32 deserialize_f64
    }

    #[inline]
    fn deserialize_any<V: Visitor<'de>>(self, visitor: V) -> Converted<V::Value> {
        visitor.visit_str(self.0)
    }

    fn deserialize_i128<V: Visitor<'de>>(self, visitor: V) -> Converted<V::Value> {
        match self.0.parse() {
            Ok(integer) => visitor.visit_i128(integer),
            Err(_) => visitor.visit_str(self.0),
        }
    }

    fn deserialize_u128<V: Visitor<'de>>(self, visitor: V) -> Converted<V::Value> {
        match self.0.parse() {
            Ok(integer) => visitor.visit_u128(integer),
            Err(_) => visitor.visit_str(self.0),
        }
    }

    fn deserialize_bool<V: Visitor<'de>>(self, visitor: V) -> Converted<V::Value> {
        match self.0 {
            "true" => visitor.visit_bool(true),
            "false" => visitor.visit_bool(false),
            other => visitor.visit_str(other),
        }
    }

    fn deserialize_option<V: Visitor<'de>>(self, visitor: V) -> Converted<V::Value> {
        visitor.visit_some(self)
    }

    fn deserialize_newtype_struct<V: Visitor<'de>>(self, _: &'static str, visitor: V) -> Converted<V::Value> {
        visitor.visit_newtype_struct(self)
    }

    fn deserialize_enum<V: Visitor<'de>>(
        self,
        _: &'static str,
        _: &'static [&'static str],
        visitor: V,
    ) -> Converted<V::Value> {
        visitor.visit_enum(StrDeserializer::new(self.0))
    }

    forward_to_deserialize_any! {
        char str string bytes byte_buf unit unit_struct seq tuple tuple_struct map struct identifier ignored_any
    }
}

/// A deserializer that passes a [`Value`] as [bytes](passage).
struct ValueAsBytes<'b>(&'b [u8]);

impl<'de> Deserializer<'de> for ValueAsBytes<'_> {
    type Error = ConversionError;

    fn is_human_readable(&self) -> bool {
        false
    }

    fn deserialize_any<V: Visitor<'de>>(self, visitor: V) -> Converted<V::Value> {
        BytesDeserializer::new(self.0).deserialize_bytes(visitor)
    }

    forward_to_deserialize_any! {
        bool i8 i16 i32 i64 i128 u8 u16 u32 u64 u128 f32 f64 char str string bytes byte_buf option
        unit unit_struct newtype_struct seq tuple tuple_struct map struct enum identifier ignored_any
    }
}
