//! The machine under the simulated nodes: its runtime, its processes, and what each of them leaves behind.

pub(crate) mod action_tasks;
pub(crate) mod keys;
pub(crate) mod moment;
pub(crate) mod process;
pub(crate) mod remains;
pub(crate) mod runtime;
pub(crate) mod server;
pub(crate) mod shuffle;
pub(crate) mod slot;
pub(crate) mod standstill;
mod thread;
