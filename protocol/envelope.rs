//! How the requests of topics, shared values and monitors travel: as postcard bytes, with their group and their sender.
//!
//! A request is a [blob](Packed::blob) and an answer is Base64, so both also pass a transport that takes only values. A later release
//! *extends* a request or an answer by appending to it, because readers ignore what follows.

use base64::prelude::{BASE64_STANDARD, Engine as _};
use serde::{Serialize, de::DeserializeOwned};

use crate::{
    call::{CallError, ErrorKind},
    identity::{Gid, Nid},
    packed::{Packed, append_postcard},
};

/// Packs a request of a member of a group.
pub fn seal<T: Serialize>(gid: &Gid, from: &Nid, request: &T) -> Packed {
    Packed::blob(|bytes| append_postcard(&(gid.as_str(), from.as_bytes(), request), bytes))
}

/// Reads the bytes of a request.
///
/// # Errors
/// [`ErrorKind::BadArgument`] if they are malformed.
pub fn open<T: DeserializeOwned>(blob: &[u8]) -> Result<(Gid, Nid, T), CallError> {
    open_extended(blob).map(|(gid, from, request, _): (_, _, _, Option<()>)| (gid, from, request))
}

/// Reads the bytes of a request, and its extension if it has one.
///
/// # Errors
/// As [`open`].
pub fn open_extended<T: DeserializeOwned, E: DeserializeOwned>(
    blob: &[u8],
) -> Result<(Gid, Nid, T, Option<E>), CallError> {
    let read = postcard::take_from_bytes::<(&str, [u8; 32], T)>(blob).ok();
    read.and_then(|((gid, from, request), rest)| {
        Some((Gid::new(gid).ok()?, Nid::from_bytes(from), request, postcard::from_bytes(rest).ok()))
    })
    .ok_or_else(|| CallError::new(ErrorKind::BadArgument, "the request of a member is malformed"))
}

/// Writes an answer.
pub fn write_answer<T: Serialize>(answer: &T) -> String {
    BASE64_STANDARD.encode(postcard::to_vec(answer).unwrap_or_default())
}

/// Reads an answer.
///
/// # Errors
/// [`ErrorKind::BadAnswer`] if it is malformed.
pub fn read_answer<T: DeserializeOwned>(text: &str) -> Result<T, CallError> {
    read_extended_answer(text).map(|(answer, _): (_, Option<()>)| answer)
}

/// Reads an answer, and its extension if it has one.
///
/// # Errors
/// As [`read_answer`].
pub fn read_extended_answer<T: DeserializeOwned, E: DeserializeOwned>(text: &str) -> Result<(T, Option<E>), CallError> {
    let bytes = BASE64_STANDARD.decode(text).ok();
    let answer = bytes.as_deref().and_then(|bytes| postcard::take_from_bytes(bytes).ok());
    let answer = answer.map(|(answer, rest)| (answer, postcard::from_bytes(rest).ok()));
    answer.ok_or_else(|| CallError::new(ErrorKind::BadAnswer, "the answer of a member is malformed"))
}

/// Checks the length of a name, a key or a value.
pub(crate) fn check_length(what: &str, bytes: usize, most: usize) -> Result<(), CallError> {
    if bytes <= most {
        Ok(())
    } else {
        Err(CallError::new(ErrorKind::BadArgument, format!("{what} has {bytes} bytes, and may have {most}")))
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
