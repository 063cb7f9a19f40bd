//! Maps and counters: their handles, their services, their backups, and the task that compares the replica of a hub with others.

pub(crate) mod backup;
pub(super) mod counter;
pub(super) mod holding;
pub(super) mod map;
pub(super) mod services;
pub(crate) mod task;
