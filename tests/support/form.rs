//! The short and the long form of tests.
//!
//! A test of many seeds, nodes or cases runs a few of them, so that `cargo test` is quick. With `CHINWAG_LONG` set, as in `.ci/run`, it
//! runs all of them. A case has the same assertions in both forms. The tests of every crate include this file.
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

/// Returns whether the long form runs, for a case that has no smaller size.
pub fn is_long() -> bool {
    sized(false, true)
}

/// Iterates over all cases in the long form, and over one in `step` in the short form.
pub fn one_in<I: IntoIterator>(step: usize, cases: I) -> impl Iterator<Item = I::Item> {
    cases.into_iter().step_by(sized(step, 1))
}
