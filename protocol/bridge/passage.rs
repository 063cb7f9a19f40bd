//! How a [`Value`] passes unchanged through serde, whose data model has no place for it: as bytes.
//!
//! The bytes are its typed form. Writing and parsing that takes many times as long as all else that a service does with a large value. So
//! if both sides are ours, the bytes are empty, and the value waits in a slot of the thread.

use std::cell::Cell;

use serde::de::Error as _;

use crate::{
    value::{ConversionError, Limits, Value},
    wire,
};

/// The length of the longest typed form as which a value passes through a type, in bytes. A message of the largest size that
/// has no references passes: a million values in plain form take about 70 MB in typed form.
pub(crate) const PASSAGE: usize = 128 << 20;

#[derive(Default)]
enum Slot {
    #[default]
    Empty,
    /// The next bytes go to [`read`].
    Open,
    Filled(Value),
}

thread_local! {
    static SLOT: Cell<Slot> = const { Cell::new(Slot::Empty) };
}

/// Runs one passage whose bytes go from [`write()`] to [`read`], and nowhere else.
pub(super) fn within_thread<T>(pass: impl FnOnce() -> T) -> T {
    SLOT.set(Slot::Open);
    let passed = pass();
    SLOT.set(Slot::Empty);
    passed
}

/// Returns the bytes that stand for a value.
pub(super) fn write(value: &Value) -> Result<Vec<u8>, ConversionError> {
    let Limits { depth, mut values, .. } = Limits::default();
    if matches!(SLOT.take(), Slot::Open) && is_unchanged_by_wire(value, depth, &mut values) {
        SLOT.set(Slot::Filled(value.clone()));
        return Ok(Vec::new());
    }
    wire::encode_within(value, PASSAGE).map(String::into_bytes).map_err(ConversionError::custom)
}

/// Returns the value for which some bytes stand.
pub(super) fn read(bytes: &[u8]) -> Result<Value, ConversionError> {
    match SLOT.take() {
        Slot::Filled(value) => Ok(value),
        Slot::Empty | Slot::Open => {
            wire::decode(bytes, &Limits { bytes: usize::MAX, ..Limits::default() }).map_err(ConversionError::custom)
        }
    }
}

/// Returns whether the typed form would certainly return a value as it is. That needs fewer levels than `depth`, and at most as many values
/// as are `left`. The typed form checks references, drops the holes at the end of an array, and has no -0.
fn is_unchanged_by_wire(value: &Value, depth: usize, left: &mut usize) -> bool {
    if depth < 2 || *left == 0 {
        return false;
    }
    *left -= 1;
    match value {
        Value::Reference(_) | Value::Error(_) => false,
        Value::Number(number) => *number != 0.0 || number.is_sign_positive(),
        Value::Array(array) => {
            array.iter().all(|slot| slot.is_some_and(|element| is_unchanged_by_wire(element, depth - 1, left)))
        }
        Value::Object(object) => object.values().all(|member| is_unchanged_by_wire(member, depth - 1, left)),
        _ => true,
    }
}
