//! What a cluster costs after many members and groups have come and gone: `cargo bench --bench aging -- [--most N]`.
//!
//! `tests/support/aging.rs` ages three simulated servers by N workers and four times as many jobs. All figures are counts.
#![allow(clippy::unwrap_used, clippy::expect_used, clippy::panic)]

#[path = "../tests/support/aging.rs"]
mod aging;
mod support;

use std::process::ExitCode;

use aging::Comparison;
use support::{Cell, Options, Report, count, words};

const COLUMNS: [&str; 9] = [
    "work",
    "requests",
    "aged requests",
    "bytes",
    "aged bytes",
    "writes",
    "aged writes",
    "bytes written",
    "aged bytes written",
];

fn main() -> ExitCode {
    support::main("A new cluster beside an aged one.", |Options { quick, most, .. }| {
        let workers = most.unwrap_or(if quick { 100 } else { 5_000 });
        let aging = aging::age(workers, 4 * workers);
        let mut report = Report::new("aging");
        report.table("everyday", &COLUMNS, &Vec::from_iter(aging.everyday.iter().chain([&aging.dearest_job]).map(row)));
        report.table("lasting", &COLUMNS, &Vec::from_iter(aging.lasting.iter().map(row)));
        report
    })
}

fn row(Comparison { work, new, aged }: &Comparison) -> Vec<Cell> {
    let figures = new.figures().into_iter().zip(aged.figures()).flat_map(|(new, aged)| [count(new), count(aged)]);
    std::iter::once(words(*work)).chain(figures).collect()
}
