//! The state that outlives a process.

pub(crate) mod backlog;
pub(crate) mod saving;
pub(crate) mod timers;
