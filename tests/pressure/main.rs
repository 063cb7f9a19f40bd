//! Nodes under pressure. These tests burden the machine, so they do not run beside the others.
#![allow(clippy::unwrap_used, clippy::expect_used, clippy::panic)]

mod engines;
mod memory;
mod overload;
#[path = "../support/mod.rs"]
mod support;

#[test]
fn no_test_is_left_out_of_this_build() {
    support::needs::has("Linux, for the tests that watch script engines in /proc", cfg!(target_os = "linux"));
    support::needs::has("the feature `scripts`", cfg!(feature = "scripts"));
}
