//! From a Rust type to CBOR.

use std::{any::type_name, ops::Range};

use cbor4ii::core::{
    enc::{self, Encode},
    marker, types,
};
use serde::ser::{self, Error as _, Impossible, Serialize};

use crate::{
    bridge::{
        native::{BIGINT, DATE, ERROR, FUNCTION, RAW, VALUE},
        passage::PASSAGE,
        precision::{NUMBER, float_of},
        ser::key_text,
    },
    value::{
        ConversionError, Text, Value,
        number::{EXACT, exact_integer},
    },
    wire::{self, plain::whole},
};

type Written = Result<(), ConversionError>;

/// The head of an embedded [`Value`]: the tag for embedded JSON.
pub(super) const EMBEDDED: [u8; 3] = [0xd9, 0x01, 0x06];

/// The tags for a `Some` that would look like `None`, if it holds a further option or something else. Only nodes read them, so their
/// numbers are not registered.
pub(super) const SOME_OPTION: [u8; 2] = [0xd8, 0xc6];
pub(super) const SOME_UNIT: [u8; 2] = [0xd8, 0xc7];

/// Returns the bytes after such a tag, if they begin with one.
pub(super) fn after_some(bytes: &[u8]) -> Option<&[u8]> {
    bytes.strip_prefix(&SOME_OPTION).or_else(|| bytes.strip_prefix(&SOME_UNIT))
}

/// What the bytes can tell apart.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Model {
    Rust,
    /// `Some(None)` is `None`, and a key is text.
    Json,
}

/// The first byte of an array or map of unknown length has these bits set, and [`BREAK`] ends it.
const UNKNOWN_LENGTH: u8 = 0x1f;
const BREAK: u8 = 0xff;

/// Returns `head`, followed by `value`. Reuses the memory of `buffer`, if that has any.
pub(super) fn reusing<T: Serialize + ?Sized>(
    mut buffer: Vec<u8>,
    head: &[u8],
    value: &T,
    model: Model,
) -> Result<Vec<u8>, ConversionError> {
    buffer.clear();
    // a guess: most messages fit, so that they are not copied while they grow
    let bytes = if buffer.capacity() == 0 { Vec::with_capacity(192) } else { buffer };
    let mut writer = ByteWriter { bytes, model, last_option: None };
    writer.bytes.extend_from_slice(head);
    value.serialize(&mut writer)?;
    Ok(writer.bytes)
}

/// Returns whether a value is read back unchanged from the items of CBOR. These are many times shorter than its typed form.
fn is_native(value: &Value) -> bool {
    match value {
        Value::Null | Value::Boolean(_) | Value::String(_) => true,
        // as a float, an integer could not be read as one, and as an integer it would become a BigInt
        Value::Number(number) => whole(*number).is_some() || exact_integer(*number).is_none(),
        Value::BigInt(integer) => integer.to_i128().is_some_and(|integer| integer.unsigned_abs() > u128::from(EXACT)),
        Value::Array(array) => array.iter().all(|slot| slot.is_some_and(is_native)),
        Value::Object(object) => object.iter().all(|(key, member)| key != RAW && is_native(member)),
        _ => false,
    }
}

struct ByteWriter {
    bytes: Vec<u8>,
    model: Model,
    /// Where the option begins that was finished last.
    last_option: Option<usize>,
}

impl enc::Write for ByteWriter {
    type Error = !;

    #[inline]
    fn push(&mut self, bytes: &[u8]) -> Result<(), !> {
        self.bytes.extend_from_slice(bytes);
        Ok(())
    }
}

impl ByteWriter {
    #[inline]
    fn item(&mut self, item: impl Encode) -> Written {
        item.encode(self).map_err(ConversionError::custom)
    }

    /// Begins an array or a map.
    #[inline]
    fn open(&mut self, kind: ContainerKind, length: Option<usize>) -> Result<Container<'_>, ConversionError> {
        let start = self.bytes.len();
        let written = match kind {
            ContainerKind::Array => types::Array::bounded(length.unwrap_or(0), self),
            ContainerKind::Map => types::Map::bounded(length.unwrap_or(0), self),
        };
        written.map_err(ConversionError::custom)?;
        Ok(Container {
            head: start..self.bytes.len(),
            stated: length.unwrap_or(0),
            count: 0,
            key: Text::default(),
            writer: self,
        })
    }

    /// Writes a value for which [`is_native`] holds.
    fn native(&mut self, value: &Value) -> Written {
        match value {
            Value::Boolean(boolean) => self.item(*boolean),
            Value::Number(number) => {
                match whole(*number).filter(|integer| *integer != 0 || number.is_sign_positive()) {
                    Some(integer) => self.item(integer),
                    None => self.item(*number),
                }
            }
            Value::BigInt(integer) => self.item(integer.to_i128().unwrap_or_default()),
            Value::String(text) => self.item(text.as_str()),
            Value::Array(array) => {
                types::Array::bounded(array.len(), self).map_err(ConversionError::custom)?;
                array.iter().flatten().try_for_each(|element| self.native(element))
            }
            Value::Object(object) => {
                types::Map::bounded(object.len(), self).map_err(ConversionError::custom)?;
                object.iter().try_for_each(|(key, member)| self.item(key).and_then(|()| self.native(member)))
            }
            _ => self.item(types::Null),
        }
    }

    /// Begins the content of a variant.
    #[inline]
    fn variant(&mut self, name: &str) -> Written {
        types::Map::bounded(1, self).map_err(ConversionError::custom)?;
        self.item(name)
    }
}

macro_rules! items {
    ($($method:ident($kind:ty))*) => {$(
        #[inline]
        fn $method(self, item: $kind) -> Written {
            self.item(item)
        }
    )*};
}

impl<'w> ser::Serializer for &'w mut ByteWriter {
    type Ok = ();
    type Error = ConversionError;
    type SerializeSeq = Container<'w>;
    type SerializeTuple = Container<'w>;
    type SerializeTupleStruct = Container<'w>;
    type SerializeTupleVariant = Container<'w>;
    type SerializeMap = Container<'w>;
    type SerializeStruct = Container<'w>;
    type SerializeStructVariant = Container<'w>;

    items! {
        serialize_bool(bool) serialize_str(&str) serialize_f32(f32) serialize_f64(f64)
        serialize_i8(i8) serialize_i16(i16) serialize_i32(i32) serialize_i64(i64) serialize_i128(i128)
        serialize_u8(u8) serialize_u16(u16) serialize_u32(u32) serialize_u64(u64) serialize_u128(u128)
    }

    fn serialize_char(self, letter: char) -> Written {
        self.item(&*letter.encode_utf8(&mut [0; 4]))
    }

    fn serialize_bytes(self, bytes: &[u8]) -> Written {
        // the fields that follow must not make the vector copy the bytes again
        self.bytes.reserve(bytes.len() + 256);
        self.item(types::Bytes(bytes))
    }

    fn serialize_none(self) -> Written {
        self.last_option = Some(self.bytes.len());
        self.item(types::Null)
    }

    fn serialize_some<T: Serialize + ?Sized>(self, value: &T) -> Written {
        let start = self.bytes.len();
        value.serialize(&mut *self)?;
        let content = &self.bytes[start..];
        if (content == [marker::NULL] || after_some(content).is_some()) && self.model == Model::Rust {
            let tag = if self.last_option == Some(start) { SOME_OPTION } else { SOME_UNIT };
            self.bytes.splice(start..start, tag);
        }
        self.last_option = Some(start);
        Ok(())
    }

    fn serialize_unit(self) -> Written {
        self.item(types::Null)
    }

    fn serialize_unit_struct(self, _: &'static str) -> Written {
        self.item(types::Null)
    }

    fn serialize_unit_variant(self, _: &'static str, _: u32, variant: &'static str) -> Written {
        self.item(variant)
    }

    fn serialize_newtype_struct<T: Serialize + ?Sized>(self, name: &'static str, value: &T) -> Written {
        if ![VALUE, FUNCTION, BIGINT, DATE, ERROR].contains(&name) {
            return value.serialize(self);
        }
        let value = Value::from_serialize(&Newtype(name, value))?;
        if is_native(&value) {
            return self.native(&value);
        }
        let text = wire::encode_within(&value, PASSAGE).map_err(ConversionError::custom)?;
        self.bytes.extend_from_slice(&EMBEDDED);
        self.serialize_bytes(text.as_bytes())
    }

    fn serialize_newtype_variant<T: Serialize + ?Sized>(
        self,
        _: &'static str,
        _: u32,
        variant: &'static str,
        value: &T,
    ) -> Written {
        self.variant(variant)?;
        value.serialize(self).map_err(|error| error.within(variant))
    }

    /// serde writes a `Vec<u8>` as a sequence like any other. The type of the elements tells it apart; if its name ever changes, such
    /// a vector only becomes longer.
    fn collect_seq<I: IntoIterator<Item: Serialize>>(self, elements: I) -> Written {
        let mut elements = elements.into_iter();
        let length = Some(elements.size_hint()).and_then(|(least, most)| most.filter(|most| *most == least));
        if type_name::<I::Item>() == "&u8" && length != Some(0) {
            let bytes: Vec<u8> = elements.map(|byte| byte.serialize(Byte).unwrap_or_default()).collect();
            return self.serialize_bytes(&bytes);
        }
        let mut array = self.open(ContainerKind::Array, length)?;
        elements.try_for_each(|element| array.element(&element))?;
        array.close()
    }

    fn serialize_seq(self, length: Option<usize>) -> Result<Container<'w>, ConversionError> {
        self.open(ContainerKind::Array, length)
    }

    fn serialize_tuple(self, length: usize) -> Result<Container<'w>, ConversionError> {
        self.open(ContainerKind::Array, Some(length))
    }

    fn serialize_tuple_struct(self, _: &'static str, length: usize) -> Result<Container<'w>, ConversionError> {
        self.open(ContainerKind::Array, Some(length))
    }

    fn serialize_tuple_variant(
        self,
        _: &'static str,
        _: u32,
        variant: &'static str,
        length: usize,
    ) -> Result<Container<'w>, ConversionError> {
        self.variant(variant)?;
        self.open(ContainerKind::Array, Some(length))
    }

    fn serialize_map(self, length: Option<usize>) -> Result<Container<'w>, ConversionError> {
        self.open(ContainerKind::Map, length)
    }

    #[inline]
    fn serialize_struct(self, _: &'static str, length: usize) -> Result<Container<'w>, ConversionError> {
        self.open(ContainerKind::Map, Some(length))
    }

    fn serialize_struct_variant(
        self,
        _: &'static str,
        _: u32,
        variant: &'static str,
        length: usize,
    ) -> Result<Container<'w>, ConversionError> {
        self.variant(variant)?;
        self.open(ContainerKind::Map, Some(length))
    }
}

/// A newtype struct with its content.
struct Newtype<'a, T: ?Sized>(&'static str, &'a T);

impl<T: Serialize + ?Sized> Serialize for Newtype<'_, T> {
    fn serialize<S: ser::Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.serialize_newtype_struct(self.0, self.1)
    }
}

#[derive(Clone, Copy)]
enum ContainerKind {
    Array,
    Map,
}

/// An array or a map that is being written.
struct Container<'w> {
    writer: &'w mut ByteWriter,
    head: Range<usize>,
    /// The length that the head states.
    stated: usize,
    count: usize,
    /// The last key of a map.
    key: Text,
}

impl Container<'_> {
    #[inline]
    fn element<T: Serialize + ?Sized>(&mut self, value: &T) -> Written {
        let index = u32::try_from(self.count).unwrap_or(u32::MAX);
        self.count += 1;
        value.serialize(&mut *self.writer).map_err(|error| error.within(index))
    }

    #[inline]
    fn field<T: Serialize + ?Sized>(&mut self, key: &'static str, value: &T) -> Written {
        self.count += 1;
        if key == NUMBER {
            return self.replace_by_number(&key_text(value)?);
        }
        self.writer.item(key)?;
        value.serialize(&mut *self.writer).map_err(|error| error.within(key))
    }

    /// Writes a number in place of the struct as which serde_json passes its text.
    #[cold]
    fn replace_by_number(&mut self, text: &str) -> Written {
        self.writer.bytes.truncate(self.head.start);
        let writer = &mut *self.writer;
        match (text.parse::<u64>(), text.parse::<i64>()) {
            (Ok(unsigned), _) => unsigned.serialize(writer),
            (_, Ok(signed @ ..0)) => signed.serialize(writer),
            _ => float_of::<ConversionError>(text)?.serialize(writer),
        }
    }

    /// Ends the container. A type need not state its length, and JSON forgives a wrong one.
    #[inline]
    fn close(self) -> Written {
        if self.count != self.stated {
            let bytes = &mut self.writer.bytes;
            bytes[self.head.start] |= UNKNOWN_LENGTH;
            bytes.drain(self.head.start + 1..self.head.end);
            bytes.push(BREAK);
        }
        Ok(())
    }
}

macro_rules! containers {
    ($($trait:ident $method:ident($($key:ident)?) $add:ident;)*) => {$(
        impl ser::$trait for Container<'_> {
            type Ok = ();
            type Error = ConversionError;

            #[inline]
            fn $method<T: Serialize + ?Sized>(&mut self, $($key: &'static str,)? value: &T) -> Written {
                self.$add($($key,)? value)
            }

            #[inline]
            fn end(self) -> Written {
                self.close()
            }
        }
    )*};
}
containers! {
    SerializeSeq serialize_element() element;
    SerializeTuple serialize_element() element;
    SerializeTupleStruct serialize_field() element;
    SerializeTupleVariant serialize_field() element;
    SerializeStruct serialize_field(key) field;
    SerializeStructVariant serialize_field(key) field;
}

impl ser::SerializeMap for Container<'_> {
    type Ok = ();
    type Error = ConversionError;

    fn serialize_key<T: Serialize + ?Sized>(&mut self, key: &T) -> Written {
        self.count += 1;
        match key_text(key) {
            Ok(text) => {
                self.key = text;
                self.writer.item(self.key.as_str())
            }
            Err(why) if self.writer.model == Model::Json => Err(why),
            Err(_) => {
                self.key = Text::default();
                key.serialize(&mut *self.writer)
            }
        }
    }

    fn serialize_value<T: Serialize + ?Sized>(&mut self, value: &T) -> Written {
        value.serialize(&mut *self.writer).map_err(|error| error.within(self.key.as_str()))
    }

    fn end(self) -> Written {
        self.close()
    }
}

/// A serializer that takes a `u8` and nothing else.
struct Byte;

type NoCompoundByte = Impossible<u8, std::fmt::Error>;

macro_rules! refuse {
    ($($method:ident $(<$T:ident>)? ($($argument:ty),*) -> $made:ty;)*) => {$(
        fn $method $(<$T: Serialize + ?Sized>)? (self, $(_: $argument),*) -> Result<$made, std::fmt::Error> {
            Err(std::fmt::Error)
        }
    )*};
}

impl ser::Serializer for Byte {
    type Ok = u8;
    type Error = std::fmt::Error;
    type SerializeSeq = NoCompoundByte;
    type SerializeTuple = NoCompoundByte;
    type SerializeTupleStruct = NoCompoundByte;
    type SerializeTupleVariant = NoCompoundByte;
    type SerializeMap = NoCompoundByte;
    type SerializeStruct = NoCompoundByte;
    type SerializeStructVariant = NoCompoundByte;

    #[inline]
    fn serialize_u8(self, byte: u8) -> Result<u8, std::fmt::Error> {
        Ok(byte)
    }

    refuse! {
        serialize_bool(bool) -> u8; serialize_char(char) -> u8; serialize_str(&str) -> u8; serialize_bytes(&[u8]) -> u8;
        serialize_i8(i8) -> u8; serialize_i16(i16) -> u8; serialize_i32(i32) -> u8; serialize_i64(i64) -> u8;
        serialize_u16(u16) -> u8; serialize_u32(u32) -> u8; serialize_u64(u64) -> u8;
        serialize_f32(f32) -> u8; serialize_f64(f64) -> u8;
        serialize_none() -> u8; serialize_some<T>(&T) -> u8; serialize_unit() -> u8;
        serialize_unit_struct(&'static str) -> u8;
        serialize_unit_variant(&'static str, u32, &'static str) -> u8;
        serialize_newtype_struct<T>(&'static str, &T) -> u8;
        serialize_newtype_variant<T>(&'static str, u32, &'static str, &T) -> u8;
        serialize_seq(Option<usize>) -> NoCompoundByte; serialize_tuple(usize) -> NoCompoundByte;
        serialize_map(Option<usize>) -> NoCompoundByte;
        serialize_tuple_struct(&'static str, usize) -> NoCompoundByte; serialize_struct(&'static str, usize) -> NoCompoundByte;
        serialize_tuple_variant(&'static str, u32, &'static str, usize) -> NoCompoundByte;
        serialize_struct_variant(&'static str, u32, &'static str, usize) -> NoCompoundByte;
    }
}
