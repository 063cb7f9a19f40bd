//! How the requests of topics and shared values travel: as postcard bytes, with their group and their sender.
//!
//! A request is a [blob](Packed::blob) and an answer is Base64, so both also pass a transport that takes only values.

use base64::prelude::{BASE64_STANDARD, Engine as _};
use serde::{Serialize, de::DeserializeOwned};

use crate::{
    call::{CallError, ErrorKind},
    identity::{Gid, Nid},
    packed::Packed,
};

/// Packs a request of a member of a group.
pub fn seal<T: Serialize>(gid: &Gid, from: &Nid, request: &T) -> Packed {
    // serializing into memory fails only for types without a length
    Packed::blob(|bytes| postcard::to_extend(&(gid.as_str(), from.as_bytes(), request), bytes).unwrap_or_default())
}

/// Reads the bytes of a request.
///
/// # Errors
/// [`ErrorKind::BadArgument`] if they are malformed.
pub fn open<T: DeserializeOwned>(blob: &[u8]) -> Result<(Gid, Nid, T), CallError> {
    let read = postcard::from_bytes::<(&str, [u8; 32], T)>(blob).ok();
    read.and_then(|(gid, from, request)| Some((Gid::new(gid).ok()?, Nid::from_bytes(from), request)))
        .ok_or_else(|| CallError::new(ErrorKind::BadArgument, "the request of a member is malformed"))
}

/// Writes an answer.
pub fn write_answer<T: Serialize>(answer: &T) -> String {
    BASE64_STANDARD.encode(postcard::to_allocvec(answer).unwrap_or_default())
}

/// Reads an answer.
///
/// # Errors
/// [`ErrorKind::BadAnswer`] if it is malformed.
pub fn read_answer<T: DeserializeOwned>(text: &str) -> Result<T, CallError> {
    let answer = BASE64_STANDARD.decode(text).ok().and_then(|bytes| postcard::from_bytes(&bytes).ok());
    answer.ok_or_else(|| CallError::new(ErrorKind::BadAnswer, "the answer of a member is malformed"))
}

/// Checks the length of a name, a key or a value.
pub(crate) fn check_length(what: &str, bytes: usize, most: usize) -> Result<(), CallError> {
    match bytes <= most {
        true => Ok(()),
        false => Err(CallError::new(ErrorKind::BadArgument, format!("{what} has {bytes} bytes, and may have {most}"))),
    }
}

/// Serializes a [`Packed`] as a byte string, for `#[serde(with)]`.
pub(crate) mod bytes_of {
    use bytes::Bytes;
    use serde::{Deserialize as _, Deserializer, Serializer};

    use crate::packed::Packed;

    pub(crate) fn serialize<S: Serializer>(packed: &Packed, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.serialize_bytes(packed.bytes())
    }

    /// The copy can be kept for long without keeping the whole request alive.
    pub(crate) fn deserialize<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Packed, D::Error> {
        <&[u8]>::deserialize(deserializer).map(|bytes| Bytes::copy_from_slice(bytes).into())
    }
}
