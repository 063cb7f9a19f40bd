//! Serializes the messages and results that leave, in a buffer that each thread reuses.

use std::cell::Cell;

use bytes::Bytes;
use chinwag_protocol::{call::CallError, packed::Packed, value::ConversionError};
use serde::{Serialize, de::DeserializeOwned};

use super::departure::departing;

/// The largest buffer that a thread keeps for its next message.
const MAX_SPARE_BYTES: usize = 256;

thread_local! {
    static SPARE: Cell<Vec<u8>> = const { Cell::new(Vec::new()) };
}

/// Returns the bytes of a message. A caller that only copies them can pass them to [`recycle`].
pub(crate) fn write<M: Serialize>(message: &M) -> Result<Vec<u8>, ConversionError> {
    departing(|| Packed::write_reusing(SPARE.take(), message))
}

/// Keeps a small buffer for the next message of this thread.
pub(crate) fn recycle(buffer: Vec<u8>) {
    if buffer.capacity() <= MAX_SPARE_BYTES {
        SPARE.set(buffer);
    }
}

/// Returns a message that can be shared.
pub(crate) fn pack<M: Serialize>(message: &M) -> Result<Packed, ConversionError> {
    write(message).map(share)
}

/// Does what [`Packed::of_result`] does, for a result that leaves.
pub(crate) fn pack_result<R: Serialize + DeserializeOwned>(result: &R) -> Result<Packed, CallError> {
    let buffer = departing(|| Packed::write_result(SPARE.take(), result))?;
    if buffer != Packed::NOTHING.bytes() {
        return Ok(share(buffer));
    }
    recycle(buffer);
    Ok(Packed::NOTHING)
}

/// Returns the bytes of [`write()`] as a message that can be shared.
pub(crate) fn share(buffer: Vec<u8>) -> Packed {
    if buffer.capacity() > MAX_SPARE_BYTES {
        return Packed::from_vec(buffer);
    }
    // a copy takes one allocation, and `Bytes` takes a second one for a buffer with room to spare
    let packed = Packed::from(Bytes::copy_from_slice(&buffer));
    recycle(buffer);
    packed
}
