//! How the requests of topics, shared values and monitors travel: as postcard bytes, with their group and their sender.
//!
//! A request is a [blob](Packed::blob) and an answer is Base64, so both also pass a transport that takes only values.

use base64::prelude::{BASE64_STANDARD, Engine as _};
use serde::{Deserialize, Serialize, de::DeserializeOwned};

use crate::{
    call::{CallError, ErrorKind},
    identity::{Gid, Nid},
    packed::{Packed, append_postcard},
};

/// A request that only a member of the same cluster may answer.
#[derive(Debug, Serialize, Deserialize)]
pub struct InCluster<'a, T> {
    /// The name of the sender's cluster.
    pub cluster: &'a str,
    /// The request.
    pub request: T,
}

/// Packs a request of a member of a group.
pub fn seal<T: Serialize>(gid: &Gid, from: &Nid, request: &T) -> Packed {
    Packed::blob(|bytes| append_postcard(&(gid.as_str(), from.as_bytes(), request), bytes))
}

/// Reads the bytes of a request.
///
/// # Errors
/// [`ErrorKind::BadArgument`] if they are malformed.
pub fn open<'a, T: Deserialize<'a>>(blob: &'a [u8]) -> Result<(Gid, Nid, T), CallError> {
    let malformed = || CallError::new(ErrorKind::BadArgument, "the request of a member is malformed");
    let (gid, from, request): (&str, _, _) = postcard::from_bytes(blob).map_err(|_| malformed())?;
    Ok((Gid::new(gid).map_err(|_| malformed())?, Nid::from_bytes(from), request))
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
    let malformed = || CallError::new(ErrorKind::BadAnswer, "the answer of a member is malformed");
    let bytes = BASE64_STANDARD.decode(text).map_err(|_| malformed())?;
    postcard::from_bytes(&bytes).map_err(|_| malformed())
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
