//! The short and the long form of tests.
//!
//! A test of many seeds, nodes or messages takes fewer of them, so that `cargo test` is quick. With `CHINWAG_LONG` set, as in `.ci/run`, it
//! takes all. It has the same cases and assertions in both forms. The tests of every crate include this file.
#![allow(dead_code, unreachable_pub, reason = "each program uses a part")]

use std::{fs::File, io::Write as _};

/// Returns the size for the form that runs. It adds the name of its test to the file that `CHINWAG_SIZED` names, so that CI repeats
/// only these tests in their short form.
pub fn sized<T>(short: T, long: T) -> T {
    if let Some((list, test)) = std::env::var_os("CHINWAG_SIZED").zip(std::thread::current().name()) {
        // a test that runs as another user may not write there
        let _ =
            File::options().append(true).open(list).and_then(|mut list| list.write_all(format!("{test}\n").as_bytes()));
    }
    if std::env::var_os("CHINWAG_LONG").is_some() { long } else { short }
}
