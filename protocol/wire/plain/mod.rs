//! The plain form: JSON as people write it.

mod read;
mod write;

pub(super) use read::PlainReader;
pub(crate) use write::{PlainValue, Wide, whole};
pub(super) use write::{write, write_exact, write_pretty};
