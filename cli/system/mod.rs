//! The program as a process of the operating system: signals, memory, and the service manager.

pub(crate) mod ending;
pub(crate) mod first;
pub(crate) mod manager;
pub(crate) mod memory;
pub(crate) mod profile;
pub(crate) mod resolving;
pub(crate) mod usage;
