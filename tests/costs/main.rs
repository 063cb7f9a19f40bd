//! What operations cost, by counts of the whole process.
#![allow(clippy::unwrap_used)]

#[cfg(all(target_os = "linux", target_env = "gnu"))]
mod counts;
#[path = "../support/form.rs"]
mod form;

#[cfg(not(all(target_os = "linux", target_env = "gnu")))]
#[path = "../support/needs.rs"]
mod needs;

// It is not compiled beside the other test, which would count its allocations.
#[cfg(not(all(target_os = "linux", target_env = "gnu")))]
#[test]
fn no_test_is_left_out_of_this_build() {
    needs::has("Linux with glibc, whose functions the test replaces", false);
}
