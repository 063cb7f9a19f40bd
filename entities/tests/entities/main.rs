//! Entities in the simulator, in their stores, and in real processes.
#![allow(clippy::unwrap_used, clippy::expect_used, clippy::panic)]

mod alarms;
mod audience;
mod bank;
mod calls;
#[cfg(unix)]
mod certificates;
#[cfg(unix)]
mod cluster;
#[cfg(unix)]
mod databases;
mod delayed;
mod failures;
mod handlers;
mod history;
mod listing;
mod mail;
mod messages;
mod observed;
mod operators;
mod plain;
#[cfg(unix)]
mod postgres;
#[cfg(unix)]
mod processes;
mod publications;
#[cfg(unix)]
mod relay;
#[cfg(unix)]
mod stores;
mod swarm;
mod watches;
