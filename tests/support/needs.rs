//! What a test needs beside Rust: programs, packages and namespaces.
//!
//! A test that lacks something says so and passes, so that `cargo test` needs only Rust. With `CHINWAG_NO_SKIPS` set, as in
//! `.ci/run`, it fails.
//!
//! A test that only some systems can run is marked as ignored on the others, with the reason. Where tests do not even compile without a
//! system or a feature, their program has the test `no_test_is_left_out_of_this_build`, which reports them.
#![allow(dead_code, unreachable_pub, reason = "each program uses a part")]

use std::{
    env,
    io::{self, Write as _},
    net::TcpListener,
    panic::Location,
    path::PathBuf,
};

/// Returns `is_there`. If it is false, the caller skips what needs the thing, and this reports the skip.
///
/// # Panics
/// If the thing is missing and `CHINWAG_NO_SKIPS` is set.
#[track_caller]
pub fn has(what: &str, is_there: bool) -> bool {
    if !is_there {
        assert!(env::var_os("CHINWAG_NO_SKIPS").is_none(), "this test needs {what}, and CHINWAG_NO_SKIPS is set");
        // the harness names each thread after its test
        let thread = std::thread::current();
        announce(&format!("SKIPPED: {} ({}) needs {what}", thread.name().unwrap_or("a test"), Location::caller()));
    }
    is_there
}

/// Does what [`has`] does, for programs on the path.
#[track_caller]
pub fn has_programs(programs: &[&str]) -> bool {
    let missing: Vec<&str> = programs.iter().copied().filter(|program| find(program).is_none()).collect();
    has(&format!("`{}` on the path", missing.join("` and `")), missing.is_empty())
}

/// Does what [`has`] does, for the addresses of 127.0.0.0/8. On macOS, loopback has only the first one.
#[track_caller]
pub fn has_loopback_range() -> bool {
    has("127.0.0.2 and the other addresses of loopback", TcpListener::bind("127.9.9.9:0").is_ok())
}

/// Does what [`has`] does, for `heapTotal` and `heapUsed`.
#[track_caller]
pub fn has_heap_figures() -> bool {
    let is_known = cfg!(any(all(target_os = "linux", target_env = "gnu"), target_os = "macos", windows));
    has("an allocator that reports its figures", is_known)
}

/// Looks for a program on the path.
pub fn find(program: &str) -> Option<PathBuf> {
    env::split_paths(&env::var_os("PATH")?).map(|folder| folder.join(program)).find(|file| file.is_file())
}

/// Prints a line even if the test passes. The test harness captures `eprintln!`, but not the stream itself.
pub fn announce(line: &str) {
    let _ = io::stderr().write_all(format!("\n{line}\n").as_bytes());
}
