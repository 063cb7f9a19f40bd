//! Serializes the messages that leave, in a buffer that each thread reuses.

use std::cell::Cell;

use bytes::Bytes;
use chinwag_protocol::{packed::Packed, value::ConversionError};
use serde::Serialize;

use crate::runtime::departure::departing;

/// The largest buffer that a thread keeps for its next message. That message may wait in it, and is charged only for its length.
const MAX_SPARE_BYTES: usize = 256;

thread_local! {
    static SPARE: Cell<Vec<u8>> = const { Cell::new(Vec::new()) };
}

/// Returns the bytes of a message. A caller that only copies them can pass them to [`recycle`].
pub(super) fn write<M: Serialize>(message: &M) -> Result<Vec<u8>, ConversionError> {
    departing(|| Packed::write_reusing(SPARE.take(), message))
}

/// Keeps a small buffer for the next message of this thread.
pub(super) fn recycle(buffer: Vec<u8>) {
    if buffer.capacity() <= MAX_SPARE_BYTES {
        SPARE.set(buffer);
    }
}

/// Returns a message that can be shared.
pub(super) fn pack<M: Serialize>(message: &M) -> Result<Packed, ConversionError> {
    let buffer = write(message)?;
    if buffer.capacity() > MAX_SPARE_BYTES {
        return Ok(Packed::from_vec(buffer));
    }
    // a copy takes one allocation, and `Bytes` takes a second one for a buffer with room to spare
    let packed = Packed::from(Bytes::copy_from_slice(&buffer));
    recycle(buffer);
    Ok(packed)
}
