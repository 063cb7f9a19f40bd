//! Many nodes in processes of their own, and what happens to their machines and to the network between them.
#![allow(clippy::unwrap_used, clippy::expect_used, clippy::panic)]

#[cfg(target_os = "linux")]
mod machines;
#[cfg(target_os = "linux")]
mod namespaces;
#[path = "../support/mod.rs"]
mod support;

/// The test that each process of a [`support::members::Member`] runs.
#[cfg(target_os = "linux")]
#[test]
#[ignore = "other tests start it as a process"]
fn member() {
    support::members::run(|builder| builder);
}

#[test]
fn no_test_is_left_out_of_this_build() {
    support::needs::has("Linux, for namespaces, limits of other processes and LD_PRELOAD", cfg!(target_os = "linux"));
}
