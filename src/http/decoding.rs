//! Which messages are decoded on the thread of the node, and which on another one.
//!
//! Decoding megabytes can take most of a second, and peers suspect a node that answers nobody for so long. Large messages are therefore
//! decoded on another thread, one at a time.

use chinwag_protocol::{
    value::Value,
    wire::{DecodeError, Limits, Reason},
};

use super::response::LARGE;

/// Returns the limits within which a short message is decoded on the thread of the node. Holes of arrays and shared values let a hundred
/// bytes stand for a million values, which take as long as a large message.
fn limits_of_short(length: usize, limits: &Limits) -> Limits {
    let mut short = limits.clone();
    // the decoder counts the values of a message with references twice, and the steps of the references
    short.values = limits.values.min(4 * (LARGE / size_of::<Value>() + length));
    short
}

/// Decodes a message if that is fast. Returns `None` if it is work for another thread.
pub(super) fn decode_short<T>(
    bytes: &[u8],
    limits: &Limits,
    decode: impl FnOnce(&[u8], &Limits) -> Result<T, DecodeError>,
) -> Option<Result<T, DecodeError>> {
    let decoded = (bytes.len() <= LARGE).then(|| decode(bytes, &limits_of_short(bytes.len(), limits)))?;
    (!decoded.as_ref().is_err_and(|why| matches!(why.reason(), Reason::TooMany(_)))).then_some(decoded)
}

/// Returns for how many bytes a message of this length is charged while it waits for another thread. A short one counts as one of the
/// longest, so that its sender cannot queue hundreds of them in front of others.
pub(super) const fn bytes_while_waiting(length: usize, limits: &Limits) -> usize {
    if length > LARGE { length } else { limits.bytes }
}
