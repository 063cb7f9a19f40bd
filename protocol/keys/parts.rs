//! How the state of a key or of a singleton travels to its next host.
//!
//! ```text
//! the giver                     the taker
//! Take { length, state }   ->   has a short state whole, and none of a long one
//! a part                   <-   Read { offset }, until the state is whole
//! ```

use bytes::Bytes;

use super::wire::{Answer, MAX_PART_BYTES, MAX_STATE_BYTES};
use crate::packed::Packed;

/// Returns what an offer carries of a state.
pub fn offered_part(state: &Packed) -> Packed {
    if state.bytes().len() > MAX_PART_BYTES { Bytes::new().into() } else { state.clone() }
}

/// Returns the answer to a `Read` of a state.
pub fn part_at(state: &Packed, offset: usize) -> Answer {
    let state = Bytes::from(state.clone());
    let rest = state.slice(offset.min(state.len())..);
    Answer::Part(rest.slice(..MAX_PART_BYTES.min(rest.len())).into())
}

/// Checks that a state of so many bytes can move.
///
/// # Errors
/// Why it cannot.
pub fn check_state_length(length: usize) -> Result<(), String> {
    if length > MAX_STATE_BYTES {
        Err(format!("it has {length} bytes, and may have {MAX_STATE_BYTES}"))
    } else {
        Ok(())
    }
}

/// A state whose parts arrive.
#[derive(Debug, Default)]
pub struct ArrivingState {
    length: usize,
    bytes: Vec<u8>,
}

impl ArrivingState {
    /// Begins with what an offer says and carries.
    pub fn new(length: usize, offered: &Packed) -> ArrivingState {
        ArrivingState { length, bytes: offered.bytes().to_vec() }
    }

    /// Returns the length that the offer has stated.
    pub const fn length(&self) -> usize {
        self.length
    }

    /// Returns the offset of the next part, unless the state is whole.
    pub const fn missing(&self) -> Option<usize> {
        if self.bytes.len() < self.length { Some(self.bytes.len()) } else { None }
    }

    /// Adds the next part. Returns false if that is empty, so that the state never becomes whole.
    pub fn add(&mut self, part: &Packed) -> bool {
        self.bytes.extend_from_slice(part.bytes());
        !part.bytes().is_empty()
    }

    /// Returns the state.
    pub fn into_state(self) -> Packed {
        Packed::from_vec(self.bytes)
    }
}
