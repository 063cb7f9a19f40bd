//! Nodes in this process, over real connections on loopback.
#![allow(clippy::unwrap_used, clippy::expect_used, clippy::panic)]

mod bad_input;
mod blocking;
mod conformance;
mod connections;
mod contracts;
mod encryption;
mod habits;
mod hostile_members;
mod keys;
mod links;
mod membership;
mod messages;
mod metrics;
mod mount;
mod offers;
mod ports;
mod rights;
mod scripts;
mod seeds;
mod services;
mod shipping;
mod sidecars;
mod sizes;
mod store;

#[path = "../support/sink.rs"]
#[allow(dead_code, unreachable_pub, reason = "each suite uses a part")]
mod sink;
#[path = "../support/mod.rs"]
mod support;
mod threads;
mod tls;
mod transfers;

#[test]
fn no_test_is_left_out_of_this_build() {
    support::needs::has("Unix, for the files and signals in the tests of TLS", cfg!(unix));
    support::needs::has("the feature `scripts`", cfg!(feature = "scripts"));
}
