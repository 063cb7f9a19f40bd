//! Entities in the simulator, in their stores, and in real processes.
#![allow(clippy::unwrap_used, clippy::expect_used, clippy::panic)]

mod alarms;
mod audience;
mod backlogs;
mod bank;
mod calls;
#[cfg(all(unix, feature = "postgres"))]
mod certificates;
mod circles;
#[cfg(all(unix, feature = "postgres"))]
mod cluster;
#[cfg(all(unix, feature = "postgres"))]
mod databases;
mod delayed;
mod encoding;
mod failures;
#[path = "../../../tests/support/form.rs"]
mod form;
mod handlers;
mod history;
mod keys;
mod listing;
mod mail;
mod messages;
#[path = "../../../tests/support/needs.rs"]
mod needs;
mod observed;
mod operators;
mod plain;
#[cfg(all(unix, feature = "postgres"))]
mod postgres;
#[cfg(all(unix, feature = "postgres"))]
mod processes;
mod publications;
#[cfg(all(unix, feature = "postgres"))]
mod relay;
#[cfg(all(unix, feature = "postgres"))]
mod rented;
#[cfg(unix)]
mod stores;
mod swarm;
mod versions;
mod waiting;
mod watches;

#[test]
fn no_test_is_left_out_of_this_build() {
    needs::has("Unix, for the tests of stores, which remove and copy open files", cfg!(unix));
    needs::has("`--features postgres`, for the tests of PostgreSQL", cfg!(feature = "postgres"));
}
