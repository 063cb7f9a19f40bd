//! One message to each of many actors of another process, beside Erlang: `cargo bench --bench sessions`, on Linux.
//!
//! The actors have no names, and run on their program's thread. A round lasts until the last one has its message of 100 characters. The
//! first round shows the node their thread, and is shown apart from the median of the next five. The memory is the growth of the proportional
//! memory for each idle address, without its actor.
//!
//! The further tables are about actors for each key on three hosts. Their times are the processor time of all four processes, and the
//! medians of five rounds that alternate with rounds to as many unnamed actors on the same hosts.
#![allow(clippy::unwrap_used, clippy::expect_used, clippy::panic)]

mod support;

use std::process::ExitCode;

use support::{
    Options, Report, count, figure, median, none, words,
    work::{erlang::Erlang, keys, sessions},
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
        report_keys(&mut report, most);
        report
    })
}

fn report_keys(report: &mut Report, most: usize) {
    let keys::Measured { of_key, of_unnamed, start, bytes_at_host, bytes_at_sender } = keys::measure(most);
    let row =
        |name: &str, key, unnamed| vec![words(name), figure(key, 1), figure(unnamed, 1), figure(key / unnamed, 2)];
    let rows = [row("do_send", of_key.do_send, of_unnamed.do_send), row("send", of_key.send, of_unnamed.send)];
    report.table("keys", &["message", "to a key µs", "to an unnamed actor µs", "ratio"], &rows);
    let [plain, stored] = keys::rates_with_store(1_000);
    let rates = vec![figure(plain, 0), figure(stored, 0), figure(stored / plain, 2)];
    report.table("store", &["calls/s without a store", "calls/s with SQLite", "ratio"], &[rates]);
    let drained = keys::drain(most / 10);
    let columns = ["start µs", "bytes at the host", "bytes at the sender", "keys that drain", "drain ms"];
    let costs = [figure(start, 1), figure(bytes_at_host, 0), figure(bytes_at_sender, 0)];
    report.table("costs", &columns, &[[&costs[..], &[count(drained.keys), figure(drained.milliseconds, 0)]].concat()]);
}
