//! [`Packed`]: a typed message as bytes, from its sender to the handler that reads it.
//!
//! The format is CBOR (RFC 8949) with the data model of serde_json, so that a type means the same on a link, in plain JSON and in
//! JavaScript, and two versions of a program can differ by optional fields:
//!
//! | Rust | CBOR |
//! |---|---|
//! | struct, map | a map. A key is text if JSON allows it, and any item otherwise. |
//! | unit variant; any other variant | its name; a map with its name as the only key |
//! | `None`, `()` | null |
//! | `Some` | its content, after a tag of its own if that is null or has this tag |
//! | integers up to 128 bits, floats | integers or bignums, and floats of the same width |
//! | `Vec<u8>`, `&[u8]`, `serde_bytes` | a byte string |
//! | [`Value`] and the types in it | these items if it is plain JSON, or else tag 262 around the text of the [typed form](crate::wire) |
//!
//! JSON has neither that tag nor such keys, so a [`Value`] and a [stored](Packed::stored) value lack them.
//!
//! `cbor4ii` writes and reads the items. Its binding to serde is not used, because it has another data model: it is not human-readable,
//! which changes addresses and UUIDs and breaks them inside untagged enums, it writes `()` as an array, and it reads no integer as a float.

mod read;
#[cfg(test)]
mod tests;
mod write;

use base64::prelude::{BASE64_STANDARD, Engine as _};
use bytes::Bytes;
use serde::{Serialize, de::DeserializeOwned};

use self::write::Model;
use crate::{
    call::{Answer, CallError, ErrorKind, Reply, outcome::is_result, reply_from_result, result_from_reply},
    value::{ConversionError, Value},
};

/// The head of a [blob](Packed::blob): the tag for bytes that JSON shows as Base64, and a byte string with a length of four bytes.
const BLOB: [u8; 2] = [0xd6, 0x5a];

/// The head of a result that is no error: a map with the key `Ok`.
const OK: &[u8] = b"\xa1\x62Ok";

/// A message or a result as bytes. A clone shares them.
///
/// ```
/// use chinwag_protocol::packed::Packed;
///
/// let packed = Packed::new(&(vec![7_u8; 1_000], -0.0_f64, u128::MAX))?;
/// assert!(packed.bytes().len() < 1_050);
/// let (bytes, zero, large): (Vec<u8>, f64, u128) = packed.read()?;
/// assert_eq!((bytes.len(), zero.is_sign_negative(), large), (1_000, true, u128::MAX));
/// # Ok::<(), chinwag_protocol::value::ConversionError>(())
/// ```
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Packed(Bytes);

impl From<Bytes> for Packed {
    /// Takes bytes as they have arrived. They are checked when they are read.
    fn from(bytes: Bytes) -> Packed {
        Packed(bytes)
    }
}

impl From<Packed> for Bytes {
    fn from(packed: Packed) -> Bytes {
        packed.0
    }
}

impl Packed {
    /// Serializes a message.
    ///
    /// # Errors
    /// If the type refuses to be written.
    pub fn new<T: Serialize + ?Sized>(message: &T) -> Result<Packed, ConversionError> {
        Packed::write(message).map(Packed::from_vec)
    }

    /// Serializes a message for a caller that may only copy the bytes, which saves an allocation.
    ///
    /// # Errors
    /// As [`new`](Packed::new).
    #[doc(hidden)]
    pub fn write<T: Serialize + ?Sized>(message: &T) -> Result<Vec<u8>, ConversionError> {
        Packed::write_reusing(Vec::new(), message)
    }

    /// Serializes a message into the memory of a buffer that is no longer needed.
    ///
    /// # Errors
    /// As [`new`](Packed::new).
    #[doc(hidden)]
    pub fn write_reusing<T: Serialize + ?Sized>(buffer: Vec<u8>, message: &T) -> Result<Vec<u8>, ConversionError> {
        write::reusing(buffer, &[], message, Model::Rust)
    }

    /// Serializes the value of a map, which has to be one that JSON can show.
    ///
    /// # Errors
    /// As [`Value::from_serialize`].
    pub fn stored<T: Serialize + ?Sized>(value: &T) -> Result<Packed, ConversionError> {
        write::reusing(Vec::new(), &[], value, Model::Json).map(Packed::from_vec)
    }

    /// Takes what [`write`](Packed::write) has returned.
    #[doc(hidden)]
    pub fn from_vec(bytes: Vec<u8>) -> Packed {
        Packed(bytes.into())
    }

    /// Returns the bytes.
    pub fn bytes(&self) -> &[u8] {
        &self.0
    }

    /// Deserializes the message, within the default [`Limits`](crate::value::Limits) on depth and on the number of values.
    ///
    /// # Errors
    /// If the type expects something else, with the position and what was found there, or if the bytes are malformed.
    pub fn read<T: DeserializeOwned>(&self) -> Result<T, ConversionError> {
        read::whole(&self.0, |reader| T::deserialize(reader))
    }

    /// Deserializes the state of an actor, which may have any number of values.
    ///
    /// # Errors
    /// As [`read`](Packed::read).
    #[doc(hidden)]
    pub fn read_state<T: DeserializeOwned>(&self) -> Result<T, ConversionError> {
        read::whole_within(&self.0, usize::MAX, |reader| T::deserialize(reader))
    }

    /// Returns what [`Value::from_serialize`] makes of the message, for a receiver that takes values.
    ///
    /// # Errors
    /// If the bytes are malformed or exceed the limits. Each byte of a byte string counts as a value.
    pub fn to_value(&self) -> Result<Value, ConversionError> {
        match self.as_blob() {
            Some(blob) => Ok(BASE64_STANDARD.encode(blob).into()),
            None => read::whole(&self.0, read::Reader::value),
        }
    }

    /// Returns the message as a value if nothing is lost by that. A value does not tell `2.0` from `2`, or bytes from a list of numbers.
    #[doc(hidden)]
    pub fn to_equal_value(&self) -> Option<Value> {
        let is_equal =
            |value: &Value| self.as_blob().is_some() || Packed::write(value).is_ok_and(|again| again == self.0);
        self.to_value().ok().filter(is_equal)
    }

    /// Returns whether the message may contain a [`Value`], and so a function. It does not if this is false.
    pub fn may_embed_values(&self) -> bool {
        self.as_blob().is_none() && memchr::memmem::find(&self.0, &write::EMBEDDED).is_some()
    }

    /// Packs the bytes that `write` appends, which have a format of their own. As a value, they are Base64.
    pub fn blob(write: impl FnOnce(Vec<u8>) -> Vec<u8>) -> Packed {
        Packed::end_blob(write(Packed::begin_blob()))
    }

    /// Returns the head of a blob, to which its bytes are appended.
    pub(crate) fn begin_blob() -> Vec<u8> {
        // a guess: most fit, so that they are not copied while they grow
        let mut head = Vec::with_capacity(384);
        head.extend(BLOB.into_iter().chain([0; 4]));
        head
    }

    pub(crate) fn end_blob(mut bytes: Vec<u8>) -> Packed {
        let length = u32::try_from(bytes.len() - 6).unwrap_or(u32::MAX);
        bytes[2..6].copy_from_slice(&length.to_be_bytes());
        Packed(bytes.into())
    }

    /// Returns the bytes of a [blob](Packed::blob).
    pub fn as_blob(&self) -> Option<Bytes> {
        self.0.strip_prefix(&BLOB)?.get(4..).map(|blob| self.0.slice_ref(blob))
    }

    /// Returns the bytes of a blob that has become a value.
    pub fn blob_of_value(value: &Value) -> Option<Bytes> {
        BASE64_STANDARD.decode(value.as_str()?).ok().map(Bytes::from)
    }

    /// Returns the bytes as Base64, for relays that pass on values.
    pub fn to_text(&self) -> Value {
        BASE64_STANDARD.encode(&self.0).into()
    }

    /// Reads the result of [`to_text`](Packed::to_text).
    ///
    /// # Errors
    /// [`ErrorKind::BadArgument`] if the value is no Base64.
    pub fn from_text(text: &Value) -> Result<Packed, CallError> {
        Packed::blob_of_value(text)
            .map(Packed)
            .ok_or_else(|| CallError::new(ErrorKind::BadArgument, "a typed message is malformed"))
    }

    /// The result of a handler that returns nothing.
    pub const NOTHING: Packed = Packed(Bytes::from_static(b"\xa1\x62Ok\xf6"));

    /// The answer of a node that has taken an [arc](crate::rumor::Handover). No result of a handler has these bytes.
    pub const RECEIPT: Packed = Packed(Bytes::from_static(b"\xf5"));

    /// Serializes the result of an actor. Every result is packed as a `Result`, so that sender and receiver can differ in that.
    ///
    /// # Errors
    /// If the result cannot be serialized. The error says that the handler has run.
    pub fn of_result<R: Serialize + DeserializeOwned>(result: &R) -> Result<Packed, CallError> {
        Packed::write_result(Vec::new(), result).map(Packed::from_vec)
    }

    /// Serializes such a result into the memory of a buffer that is no longer needed.
    ///
    /// # Errors
    /// As [`of_result`](Packed::of_result).
    #[doc(hidden)]
    pub fn write_result<R: Serialize + DeserializeOwned>(buffer: Vec<u8>, result: &R) -> Result<Vec<u8>, CallError> {
        let head = if is_result::<R>() { &[] } else { OK };
        write::reusing(buffer, head, result, Model::Rust).map_err(|why| CallError::from(why).of_handler())
    }

    /// Returns the error that an actor has returned, if any, for a message whose result nobody reads.
    ///
    /// # Errors
    /// That error, and those of [`of_result`](Packed::of_result).
    pub fn check_result<R: Serialize + DeserializeOwned>(result: &R) -> Result<(), CallError> {
        if is_result::<R>() { Packed::of_result(result)?.check() } else { Ok(()) }
    }

    /// Returns the error in a packed result, if there is one.
    ///
    /// # Errors
    /// As [`to_reply`](Packed::to_reply).
    pub fn check(&self) -> Result<(), CallError> {
        if self.is_error() { self.to_reply().map(drop) } else { Ok(()) }
    }

    /// Packs the answer of a service as a result.
    ///
    /// # Errors
    /// As [`of_result`](Packed::of_result).
    pub fn of_answer(answer: Answer) -> Result<Packed, CallError> {
        Packed::of_result(&answer.into_value())
    }

    /// Returns whether this result is an error that the actor has returned.
    pub fn is_error(&self) -> bool {
        !self.0.starts_with(OK)
    }

    /// Returns a result as the reply that a caller with values gets.
    ///
    /// # Errors
    /// [`ErrorKind::ActorError`] if the actor has returned an error, and [`ErrorKind::BadAnswer`] if the bytes are no result.
    pub fn to_reply(&self) -> Reply {
        reply_from_result(&self.read::<Result<Value, Value>>().map_err(bad_result)?)
    }
}

/// Reads the result of an actor. This is [`result_from_reply`] for a packed result.
///
/// # Errors
/// As [`result_from_reply`].
pub fn read_result<R: DeserializeOwned>(reply: Result<Packed, CallError>) -> Result<R, CallError> {
    match reply {
        Ok(packed) if is_result::<R>() => packed.read().map_err(bad_result),
        Ok(packed) if packed.is_error() => result_from_reply(packed.to_reply()),
        Ok(packed) => read::whole(&packed.0[OK.len()..], |reader| R::deserialize(reader)).map_err(bad_result),
        Err(error) => result_from_reply(Err(error)),
    }
}

/// Appends a value to some bytes, in the format of postcard.
pub(crate) fn append_postcard(value: &impl Serialize, bytes: Vec<u8>) -> Vec<u8> {
    // serializing into memory fails only for types without a length
    postcard::serialize_with_flavor(value, bytes).unwrap_or_default()
}

fn bad_result(why: ConversionError) -> CallError {
    CallError::new(ErrorKind::BadAnswer, format!("the actor's result: {why}"))
}
