//! The state that outlives a process.

pub(crate) mod saving;
