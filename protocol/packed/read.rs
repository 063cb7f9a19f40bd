//! From CBOR to a Rust type, or to a [`Value`].

use std::any::type_name;

use cbor4ii::core::{
    dec::{self, Decode, Reference},
    major, marker, types,
};
use serde::{
    de::{
        self, DeserializeSeed, Deserializer, Error as _, IgnoredAny, MapAccess, SeqAccess, Visitor,
        value::MapAccessDeserializer,
    },
    forward_to_deserialize_any,
};

use super::write::{EMBEDDED, SOME_OPTION, after_some};
use crate::{
    bridge::{
        de::{KeyDeserializer, all_read, visit_bytes_as_seq, visit_raw},
        native::{BIGINT, DATE, ERROR, FUNCTION, RAW, VALUE},
    },
    value::{Array, ConversionError, Limits, Object, Value, number::widen, walk::Walk},
    wire,
};

type Unpacked<T> = Result<T, ConversionError>;

/// The first bytes of a positive and a negative bignum.
const POSITIVE_BIGNUM: u8 = 0xc2;
const NEGATIVE_BIGNUM: u8 = 0xc3;

/// The head of a `RawValue`: a map with one entry, and a key of 30 bytes.
const RAW_HEAD: [u8; 3] = [0xa1, 0x78, 30];

/// Reads one item, after which the bytes must end.
///
/// serde does not say whether an option holds another one. A field that tells "absent" from null by `deserialize_with` reads only the
/// inner option, and so does an older version of its type. If an option thus refuses a `Some(None)`, the item is read again, and the options
/// of that type get the null that JSON would give them.
pub(super) fn whole<'b, T>(bytes: &'b [u8], read: impl Fn(&mut Reader<'b>) -> Unpacked<T>) -> Unpacked<T> {
    whole_within(bytes, Limits::default().values, read)
}

/// Does the same for an item with up to so many `values`.
pub(super) fn whole_within<'b, T>(
    bytes: &'b [u8],
    values: usize,
    read: impl Fn(&mut Reader<'b>) -> Unpacked<T>,
) -> Unpacked<T> {
    let depth = Limits::default().depth;
    let mut flat_options = Vec::new();
    loop {
        let mut reader = Reader { rest: bytes, levels: depth, values, flat_options, suspect: None, last_option: None };
        match (read(&mut reader), reader.suspect) {
            (Ok(item), _) if reader.rest.is_empty() => return Ok(item),
            (Ok(_), _) => return Err(malformed("bytes follow the message")),
            (Err(why), None) => return Err(why),
            (Err(_), Some(option)) => {
                flat_options = reader.flat_options;
                flat_options.push(option);
            }
        }
    }
}

pub(super) struct Reader<'b> {
    rest: &'b [u8],
    /// How many more levels and values the message may have.
    levels: usize,
    values: usize,
    /// The types that get `None` for a `Some(None)`.
    flat_options: Vec<&'static str>,
    /// A further type that may have caused an error by such an item.
    suspect: Option<&'static str>,
    /// How many bytes were left at the beginning of the option that was finished last.
    last_option: Option<usize>,
}

/// What a type has asked for.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Request {
    Option,
    Any,
}

impl<'b> dec::Read<'b> for Reader<'b> {
    type Error = !;

    #[inline]
    fn fill<'short>(&'short mut self, _: usize) -> Result<Reference<'b, 'short>, !> {
        Ok(Reference::Long(self.rest))
    }

    #[inline]
    fn advance(&mut self, length: usize) {
        self.rest = self.rest.get(length..).unwrap_or_default();
    }
}

#[cold]
fn malformed(why: impl std::fmt::Display) -> ConversionError {
    ConversionError::custom(format_args!("the bytes are no message: {why}"))
}

#[cold]
fn exceeded(what: &str, most: usize) -> ConversionError {
    ConversionError::custom(format_args!("a message has at most {most} {what}"))
}

impl<'b> Reader<'b> {
    #[inline]
    fn item<T: Decode<'b>>(&mut self) -> Unpacked<T> {
        T::decode(self).map_err(malformed)
    }

    /// Reads the head of an item if that holds a number or a length of up to 32 bits, as most do. `cbor4ii` calls `memcpy` for each.
    #[inline]
    fn short_head(&mut self, major: u8) -> Option<usize> {
        let (first, rest) = self.rest.split_first()?;
        let (number, rest) = match (first ^ major << 5, rest) {
            (number @ 0..24, rest) => (number.into(), rest),
            (24, [number, rest @ ..]) => (u32::from(*number), rest),
            (25, rest) => rest.split_first_chunk().map(|(number, rest)| (u16::from_be_bytes(*number).into(), rest))?,
            (26, rest) => rest.split_first_chunk().map(|(number, rest)| (u32::from_be_bytes(*number), rest))?,
            _ => return None,
        };
        self.rest = rest;
        Some(number as usize)
    }

    #[inline]
    fn peek(&self) -> Unpacked<u8> {
        self.rest.first().copied().ok_or_else(|| malformed("they end too early"))
    }

    #[inline]
    fn count(&mut self, values: usize) -> Unpacked<()> {
        self.values = self.values.checked_sub(values).ok_or_else(|| exceeded("values", Limits::default().values))?;
        Ok(())
    }

    /// Reads what is one level deeper.
    #[inline]
    fn below<T>(&mut self, read: impl FnOnce(&mut Self) -> Unpacked<T>) -> Unpacked<T> {
        self.levels = self.levels.checked_sub(1).ok_or_else(|| exceeded("levels", Limits::default().depth))?;
        let item = read(self);
        self.levels += 1;
        item
    }

    /// Reads an array or a map, all of whose entries `read` has to take.
    #[inline]
    fn container<T>(&mut self, read: impl FnOnce(&mut CollectionAccess<'_, 'b>) -> Unpacked<T>) -> Unpacked<T> {
        let is_map = dec::if_major(self.peek()?) == major::MAP;
        let left = match self.short_head(if is_map { major::MAP } else { major::ARRAY }) {
            Some(length) => Some(length),
            None if is_map => types::Map::len(self).map_err(malformed)?,
            None => types::Array::len(self).map_err(malformed)?,
        };
        self.below(|reader| {
            let mut entries = CollectionAccess { reader, left, index: 0, key: "", fields: &[] };
            let item = read(&mut entries)?;
            if entries.left == Some(0) { Ok(item) } else { entries.end(is_map).map(|()| item) }
        })
    }

    /// Reads the next item if it is this text, and its length fits into its first byte.
    #[inline]
    fn skip_text(&mut self, text: &str) -> bool {
        let Some(([head, letters @ ..], rest)) = self.rest.split_at_checked(1 + text.len()) else { return false };
        let has_length = text.len() < 24 && usize::from(head ^ major::STRING << 5) == text.len();
        // names are short, so a loop is faster than a call of `memcmp`
        let is_text = has_length && letters.iter().zip(text.as_bytes()).all(|(letter, expected)| letter == expected);
        if is_text {
            self.rest = rest;
        }
        is_text
    }

    #[inline]
    fn is_embedded(&self) -> bool {
        self.rest.starts_with(&EMBEDDED)
    }

    #[inline]
    fn is_raw(&self) -> bool {
        self.rest.strip_prefix(&RAW_HEAD).is_some_and(|key| key.starts_with(RAW.as_bytes()))
    }

    /// Passes the tags of a `Some(None)`, which leaves its null.
    fn skip_somes(&mut self) {
        while let Some(rest) = after_some(self.rest) {
            self.rest = rest;
        }
    }

    /// Reads a `Some` with its tag, unless the visitor's type has refused one.
    #[cold]
    fn tagged_some<'de, V: Visitor<'de>>(&mut self, visitor: V, request: Request) -> Unpacked<V::Value> {
        let name = type_name::<V::Value>();
        if self.flat_options.contains(&name) {
            self.skip_somes();
            return match request {
                Request::Option => self.deserialize_option(visitor),
                Request::Any => self.deserialize_any(visitor),
            };
        }
        let holds_option = self.rest.starts_with(&SOME_OPTION);
        self.rest = &self.rest[SOME_OPTION.len()..];
        let content = self.rest.len();
        let mut read = self.below(|reader| visitor.visit_some(reader));
        if holds_option && request == Request::Option && self.last_option != Some(content) {
            read = Err(ConversionError::custom("an option holds no further one"));
        }
        // an untagged enum keeps any item, and can refuse it later
        if read.is_err() || request == Request::Any {
            self.suspect = Some(name);
        }
        read
    }

    /// Reads the JSON of a `RawValue`.
    fn raw(&mut self) -> Unpacked<&'b str> {
        self.rest = &self.rest[RAW_HEAD.len() + RAW.len()..];
        self.item()
    }

    /// Reads the next item as a value.
    pub(super) fn value(&mut self) -> Unpacked<Value> {
        self.skip_somes();
        if self.is_embedded() || self.is_raw() {
            let limits = Limits { bytes: usize::MAX, depth: self.levels, values: self.values, ..Limits::default() };
            let value = if self.is_raw() {
                wire::decode_plain(self.raw()?.as_bytes(), &limits)
            } else {
                self.rest = &self.rest[EMBEDDED.len()..];
                wire::decode(self.item::<types::Bytes<&[u8]>>()?.0, &limits)
            };
            let value = value.map_err(ConversionError::custom)?;
            // holes make many values of a short text
            self.values = self.values.saturating_sub(value.memory_bytes() / (8 * size_of::<Value>()));
            return Ok(value);
        }
        match dec::if_major(self.peek()?) {
            major::BYTES => {
                let bytes = self.item::<types::Bytes<&[u8]>>()?.0;
                self.count(bytes.len())?;
                Ok(bytes.iter().copied().collect::<Array>().into())
            }
            major::ARRAY => self.container(|entries| {
                let mut array = Array::new();
                while entries.has_next()? {
                    array.push(entries.reader.value()?);
                }
                Ok(array.into())
            }),
            major::MAP => self.container(|entries| {
                let mut object = Object::new();
                while entries.has_next()? {
                    if dec::if_major(entries.reader.peek()?) != major::STRING {
                        return Err(ConversionError::found("a key", entries.reader.value()?.type_name()));
                    }
                    object.insert(entries.reader.item::<&str>()?, entries.reader.value()?);
                }
                Ok(object.into())
            }),
            _ => self.deserialize_any(crate::bridge::native::ValueVisitor),
        }
    }
}

/// Lets the deserializer of values answer for the next item.
macro_rules! as_value {
    ($reader:ident.$method:ident($($argument:expr),*)) => {
        Walk::new(&$reader.value()?).node().$method($($argument),*)
    };
}

/// Reads a small integer without the dispatch of `deserialize_any`, which takes all other items.
macro_rules! integers {
    ($($method:ident)*) => {$(
        #[inline]
        fn $method<V: Visitor<'de>>(self, visitor: V) -> Unpacked<V::Value> {
            match self.short_head(major::UNSIGNED) {
                Some(integer) => visitor.visit_u64(integer as u64),
                None => self.deserialize_any(visitor),
            }
        }
    )*};
}

/// Does the same for the items that begin with a byte.
macro_rules! expecting {
    ($first:pat => $visit:ident for $($method:ident)*) => {$(
        #[inline]
        fn $method<V: Visitor<'de>>(self, visitor: V) -> Unpacked<V::Value> {
            match self.rest.first() {
                Some($first) => visitor.$visit(self.item()?),
                _ => self.deserialize_any(visitor),
            }
        }
    )*};
}

impl<'de> Deserializer<'de> for &mut Reader<'_> {
    type Error = ConversionError;

    integers!(deserialize_u8 deserialize_u16 deserialize_u32 deserialize_u64);
    integers!(deserialize_i8 deserialize_i16 deserialize_i32 deserialize_i64);
    expecting!(0x60..=0x7b => visit_str for deserialize_str deserialize_string);
    expecting!(&(marker::FALSE | marker::TRUE) => visit_bool for deserialize_bool);
    expecting!(&marker::F32 => visit_f32 for deserialize_f32);
    expecting!(&marker::F64 => visit_f64 for deserialize_f64);

    #[inline]
    fn deserialize_seq<V: Visitor<'de>>(self, visitor: V) -> Unpacked<V::Value> {
        match dec::if_major(self.peek()?) {
            major::ARRAY => self.container(|entries| visitor.visit_seq(entries)),
            _ => self.deserialize_any(visitor),
        }
    }

    fn deserialize_any<V: Visitor<'de>>(self, visitor: V) -> Unpacked<V::Value> {
        let first = self.peek()?;
        match (dec::if_major(first), first) {
            (major::UNSIGNED, _) => visitor.visit_u64(self.item()?),
            (major::NEGATIVE, _) | (_, NEGATIVE_BIGNUM) => {
                let integer: i128 = self.item()?;
                match i64::try_from(integer) {
                    Ok(integer) => visitor.visit_i64(integer),
                    Err(_) => visitor.visit_i128(integer),
                }
            }
            (_, POSITIVE_BIGNUM) => visitor.visit_u128(self.item()?),
            (major::STRING, _) => visitor.visit_str(self.item()?),
            // as in JSON: serde cannot read a `Vec<u8>` from bytes that it has buffered for an untagged enum
            (major::BYTES, _) => visit_bytes_as_seq(self.item::<types::Bytes<&[u8]>>()?.0, visitor),
            (major::ARRAY, _) => self.container(|entries| visitor.visit_seq(entries)),
            (major::MAP, _) if self.is_raw() => as_value!(self.deserialize_any(visitor)),
            (major::MAP, _) => self.container(|entries| visitor.visit_map(entries)),
            (_, marker::FALSE | marker::TRUE) => visitor.visit_bool(self.item()?),
            (_, marker::F32) => visitor.visit_f64(widen(self.item()?)),
            (_, marker::F64) => visitor.visit_f64(self.item()?),
            (_, marker::NULL) => {
                self.rest = &self.rest[1..];
                visitor.visit_unit()
            }
            _ if self.is_embedded() => as_value!(self.deserialize_any(visitor)),
            _ if after_some(self.rest).is_some() => self.tagged_some(visitor, Request::Any),
            _ => Err(malformed(format_args!("no item begins with {first:#04x}"))),
        }
    }

    fn deserialize_bytes<V: Visitor<'de>>(self, visitor: V) -> Unpacked<V::Value> {
        match dec::if_major(self.peek()?) {
            major::BYTES => visitor.visit_bytes(self.item::<types::Bytes<&[u8]>>()?.0),
            _ => self.deserialize_any(visitor),
        }
    }

    fn deserialize_byte_buf<V: Visitor<'de>>(self, visitor: V) -> Unpacked<V::Value> {
        self.deserialize_bytes(visitor)
    }

    #[inline]
    fn deserialize_option<V: Visitor<'de>>(self, visitor: V) -> Unpacked<V::Value> {
        let left = self.rest.len();
        let read = match self.peek()? {
            marker::NULL => {
                self.rest = &self.rest[1..];
                visitor.visit_none()
            }
            _ if self.is_embedded() => as_value!(self.deserialize_option(visitor)),
            _ if after_some(self.rest).is_some() => self.tagged_some(visitor, Request::Option),
            _ => visitor.visit_some(&mut *self),
        };
        self.last_option = Some(left);
        read
    }

    fn deserialize_newtype_struct<V: Visitor<'de>>(self, name: &'static str, visitor: V) -> Unpacked<V::Value> {
        if [VALUE, FUNCTION, BIGINT, DATE, ERROR, RAW].contains(&name) {
            if name == RAW && self.is_raw() {
                visit_raw(self.raw()?, visitor)
            } else {
                as_value!(self.deserialize_newtype_struct(name, visitor))
            }
        } else {
            visitor.visit_newtype_struct(self)
        }
    }

    fn deserialize_enum<V: Visitor<'de>>(
        self,
        name: &'static str,
        variants: &'static [&'static str],
        visitor: V,
    ) -> Unpacked<V::Value> {
        match dec::if_major(self.peek()?) {
            major::STRING => visitor.visit_enum(de::value::StrDeserializer::new(self.item()?)),
            major::MAP if !self.is_raw() => {
                self.container(|entries| visitor.visit_enum(MapAccessDeserializer::new(entries)))
            }
            _ => as_value!(self.deserialize_enum(name, variants, visitor)),
        }
    }

    fn deserialize_ignored_any<V: Visitor<'de>>(self, visitor: V) -> Unpacked<V::Value> {
        self.deserialize_bytes(IgnoredAny)?;
        visitor.visit_unit()
    }

    #[inline]
    fn deserialize_struct<V: Visitor<'de>>(
        self,
        _: &'static str,
        fields: &'static [&'static str],
        visitor: V,
    ) -> Unpacked<V::Value> {
        if dec::if_major(self.peek()?) != major::MAP || self.is_raw() {
            return self.deserialize_any(visitor);
        }
        self.container(|entries| {
            entries.fields = fields;
            visitor.visit_map(entries)
        })
    }

    forward_to_deserialize_any! {
        i128 u128 char unit unit_struct tuple tuple_struct map identifier
    }
}

/// Reads the elements of an array, or the keys and values of a map.
struct CollectionAccess<'r, 'b> {
    reader: &'r mut Reader<'b>,
    /// `None` while the length is unknown.
    left: Option<usize>,
    /// The number of entries that have been begun.
    index: u32,
    key: &'b str,
    /// The fields of the struct that is read. They usually come in this order, and then need no check of their UTF-8.
    fields: &'static [&'static str],
}

impl CollectionAccess<'_, '_> {
    /// Begins the next entry, if there is one.
    #[inline]
    fn has_next(&mut self) -> Unpacked<bool> {
        if self.left.is_none() && dec::is_break(self.reader).map_err(malformed)? {
            self.left = Some(0);
        }
        if self.left == Some(0) {
            return Ok(false);
        }
        self.left = self.left.map(|left| left - 1);
        self.index += 1;
        self.reader.count(1).map(|()| true)
    }

    /// Checks that no entry is left.
    fn end(&mut self, is_map: bool) -> Unpacked<()> {
        let taken = self.index;
        while self.has_next()? {
            for _ in 0..=usize::from(is_map) {
                self.reader.deserialize_bytes(IgnoredAny)?;
            }
        }
        all_read((), self.index as usize, (self.index - taken) as usize)
    }

    /// A length from outside does not decide how much memory a type reserves.
    fn hint(&self) -> Option<usize> {
        self.left.map(|left| left.min(self.reader.rest.len()))
    }
}

impl<'de> SeqAccess<'de> for CollectionAccess<'_, '_> {
    type Error = ConversionError;

    #[inline]
    fn next_element_seed<S: DeserializeSeed<'de>>(&mut self, seed: S) -> Unpacked<Option<S::Value>> {
        if !self.has_next()? {
            return Ok(None);
        }
        seed.deserialize(&mut *self.reader).map(Some).map_err(|error| error.within(self.index - 1))
    }

    fn size_hint(&self) -> Option<usize> {
        self.hint()
    }
}

impl<'de> MapAccess<'de> for CollectionAccess<'_, '_> {
    type Error = ConversionError;

    #[inline]
    fn next_key_seed<S: DeserializeSeed<'de>>(&mut self, seed: S) -> Unpacked<Option<S::Value>> {
        if !self.has_next()? {
            return Ok(None);
        }
        let expected = self.fields.get(self.index as usize - 1).filter(|field| self.reader.skip_text(field));
        self.key = match expected {
            Some(field) => field,
            None if dec::if_major(self.reader.peek()?) == major::STRING => self.reader.item()?,
            None => {
                self.key = "";
                return seed.deserialize(&mut *self.reader).map(Some);
            }
        };
        seed.deserialize(KeyDeserializer(self.key)).map(Some)
    }

    #[inline]
    fn next_value_seed<S: DeserializeSeed<'de>>(&mut self, seed: S) -> Unpacked<S::Value> {
        seed.deserialize(&mut *self.reader).map_err(|error| error.within(self.key))
    }

    fn size_hint(&self) -> Option<usize> {
        self.hint()
    }
}
