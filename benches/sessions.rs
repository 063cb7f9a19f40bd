//! One message to each of many actors of another process, beside Erlang: `cargo bench --bench sessions`, on Linux.
//!
//! The actors have no names, and run on their program's thread. A round lasts until the last one has its message of 100 characters. The
//! first round shows the node their thread, and is shown apart from the median of the next five. The memory is the growth of the proportional
//! memory for each idle address, without its actor.
#![allow(clippy::unwrap_used, clippy::expect_used, clippy::panic)]

mod support;

use std::process::ExitCode;

use support::{
    Options, Report, count, figure, median, none,
    work::{erlang::Erlang, sessions},
};

const COLUMNS: [&str; 7] = [
    "actors",
    "first message µs",
    "each further µs",
    "Erlang µs",
    "ratio",
    "bytes at the actor",
    "bytes at the sender",
];

fn main() -> ExitCode {
    support::main("One message to each of many remote actors.", |Options { quick, most, .. }| {
        let mut report = Report::new("sessions");
        let erlang = Erlang::compile().inspect_err(|why| report.skipped("Erlang", why)).ok();
        let most = most.unwrap_or(if quick { 10_000 } else { 100_000 });
        let rows = [most / 100, most / 10, most].map(|actors| {
            let measured = sessions::measure(actors);
            let ours = median(&measured.rounds[1..]);
            let theirs = erlang.as_ref().map(|erlang| erlang.sessions(actors));
            vec![
                count(actors as u64),
                figure(measured.rounds[0], 1),
                figure(ours, 1),
                theirs.map_or_else(none, |theirs| figure(theirs, 1)),
                theirs.map_or_else(none, |theirs| figure(ours / theirs, 1)),
                figure(measured.bytes_at_actor, 0),
                figure(measured.bytes_at_sender, 0),
            ]
        });
        report.table("rows", &COLUMNS, &rows);
        report
    })
}
