//! The program, and nodes in processes of their own.
#![allow(clippy::unwrap_used, clippy::expect_used, clippy::panic)]

mod auction;
mod auth;
mod axum;
mod backup;
mod chaos;
mod chat;
mod clocks;
mod console;
mod course;
mod crowd;
mod dashboard;
mod deploy;
mod doctor;
mod documents;
mod endings;
mod entities;
mod handout;
mod honesty;
mod interfaces;
mod interop;
mod lasting;
mod lifecycle;
mod logs;
mod offered;
mod outputs;
#[cfg(unix)]
mod platform;
mod private;
mod program;
mod prompt;
mod reducing;
mod reload;
mod restarts;
#[cfg(unix)]
mod rights;
#[cfg(unix)]
mod rooms;
#[cfg(target_os = "linux")]
mod sandbox;
mod screens;
mod settings;
mod sharing;
mod shop;
mod stored;
mod streams;
#[path = "../support/mod.rs"]
mod support;
mod tables;
mod tutorial;
mod up;
#[cfg(target_os = "linux")]
mod users;
mod verbs;
mod versions;
mod whole_group;

/// The test that each process of a [`support::members::Member`] runs.
#[cfg(unix)]
#[test]
#[ignore = "other tests start it as a process"]
fn member() {
    restarts::member();
}

#[test]
fn no_test_is_left_out_of_this_build() {
    support::needs::has("Unix, for the tests with signals, shells and terminals", cfg!(unix));
    support::needs::has("Linux, for the tests with systemd and with made-up addresses", cfg!(target_os = "linux"));
    support::needs::has("the feature `scripts`", cfg!(feature = "scripts"));
}
