//! Nodes in this process, over real connections on loopback.
#![allow(clippy::unwrap_used, clippy::expect_used, clippy::panic)]

mod bad_input;
mod blocking;
mod conformance;
mod connections;
mod hostile_members;
mod membership;
mod metrics;
mod mount;
mod offers;
mod rights;
mod scripts;
mod services;
mod shipping;
mod sizes;
mod store;
mod streams;
#[path = "../support/mod.rs"]
mod support;
mod tls;
mod upgrades;
