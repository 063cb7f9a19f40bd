//! Nodes in this process, over real connections on loopback.
#![allow(clippy::unwrap_used, clippy::expect_used, clippy::panic)]

mod bad_input;
mod blocking;
mod conformance;
mod connections;
mod hostile_members;
mod links;
mod membership;
mod messages;
mod metrics;
mod mount;
mod offers;
mod rights;
mod scripts;
mod seeds;
mod services;
mod shipping;
mod sizes;
mod store;

#[path = "../support/sink.rs"]
#[allow(dead_code, unreachable_pub, reason = "each suite uses a part")]
mod sink;
#[path = "../support/mod.rs"]
mod support;
mod tls;
mod upgrades;
