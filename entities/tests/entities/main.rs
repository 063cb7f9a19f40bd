//! Entities in the simulator, in their stores, and in real processes.
#![allow(clippy::unwrap_used, clippy::expect_used, clippy::panic)]

mod alarms;
mod bank;
mod calls;
#[cfg(unix)]
mod cluster;
mod failures;
mod history;
mod operators;
#[cfg(unix)]
mod postgres;
#[cfg(unix)]
mod processes;
#[cfg(unix)]
mod stores;
mod swarm;
