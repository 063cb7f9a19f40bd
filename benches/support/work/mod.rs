//! An application's everyday work, on chinwag, Erlang/OTP and NATS in turns.
//!
//! Each node is a process with one actor, and the driver is one of them. All use the public interface and default settings.
//!
//! ```text
//! requests          run for 2 s with a fixed number in flight, and are answered with a number; the sender clones the message for each
//! messages to all   have a number and 100 characters; the time runs until the last process has the last one. chinwag gossips with 64
//!                   in flight, Erlang sends to each process without acknowledgement or repair, and NATS to subscribers that count bytes
//! a burst           the same for 1,000 messages
//! by spread         the same two from one loop of `spread`
//! one-way messages  the same messages, told to one actor of another process for 2 s
//! one message       the median time until the last process has it, from 8 s after the group has formed; or after 200 others and a minute
//! a call on all     the median time until all have answered, from the same moment and at the same pace
//! ```
//!
//! Erlang needs `erl` and `erlc`, of which the newest on the path are taken, and NATS `nats-server`. Each is left out if it is not there.

pub mod chinwag;
pub mod erlang;
pub mod floor;
pub mod keys;
pub mod nats;
pub mod sessions;
pub mod sharing;
mod subscriber;
#[cfg(target_os = "linux")]
pub mod zones;

use std::{fmt, time::Duration};

use super::{Report, figure, median, none, words};

/// The one field of a request that is filled.
#[derive(Clone, Copy, Debug)]
pub enum Load {
    Text,
    Rows,
    Bytes,
}

#[derive(Clone, Copy, Debug)]
pub enum Row {
    /// With so many in flight.
    Requests(Load, usize),
    /// To so many processes.
    Stream(usize),
    Burst(usize),
    /// The same two from one loop of `spread`.
    Spread(usize),
    SpreadBurst(usize),
    Tell,
    One(usize),
    /// One message over links that have rested.
    OneLater(usize),
    Call(usize),
}

/// The messages of a burst, and how many single ones are timed, with what pause between two.
const BURST: u64 = 1_000;
const SINGLES: usize = 21;
const BETWEEN: Duration = Duration::from_millis(150);

pub const ROWS: [Row; 15] = [
    Row::Requests(Load::Text, 1),
    Row::Requests(Load::Text, 64),
    Row::Requests(Load::Rows, 16),
    Row::Requests(Load::Bytes, 4),
    Row::Tell,
    Row::Stream(5),
    Row::Stream(20),
    Row::Stream(100),
    Row::Burst(100),
    Row::Spread(20),
    Row::SpreadBurst(100),
    Row::One(5),
    Row::One(100),
    Row::OneLater(100),
    Row::Call(100),
];

impl Row {
    pub fn decimals(self) -> usize {
        if matches!(self, Row::One(_) | Row::OneLater(_) | Row::Call(_)) { 2 } else { 0 }
    }
}

impl fmt::Display for Row {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Row::Requests(Load::Text, in_flight) => write!(f, "requests/s, 100 bytes, {in_flight} in flight"),
            Row::Requests(Load::Rows, in_flight) => write!(f, "requests/s, 100 small structs, {in_flight} in flight"),
            Row::Requests(Load::Bytes, in_flight) => write!(f, "requests/s, 64 kB of bytes, {in_flight} in flight"),
            Row::Stream(nodes) => write!(f, "messages/s to all of {nodes} processes"),
            Row::Burst(nodes) => write!(f, "messages/s to all of {nodes}, a burst of {BURST}"),
            Row::Spread(nodes) => write!(f, "messages/s by spread to all of {nodes}"),
            Row::SpreadBurst(nodes) => write!(f, "messages/s by spread to all of {nodes}, a burst of {BURST}"),
            Row::Tell => write!(f, "one-way messages/s, 100 bytes, to one actor"),
            Row::One(nodes) => write!(f, "one message to {nodes} processes, ms"),
            Row::OneLater(nodes) => write!(f, "the same to {nodes} after a pause, ms"),
            Row::Call(nodes) => write!(f, "a call on {nodes} processes, ms"),
        }
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Protection {
    None,
    Secret,
    Tls,
}

/// How long a rate is measured.
pub fn time(quick: bool) -> Duration {
    Duration::from_secs(if quick { 1 } else { 2 })
}

/// How often the sides of a comparison take turns. A figure is the median of its turns.
pub fn turns(quick: bool) -> usize {
    if quick { 1 } else { 3 }
}

/// Returns the median of each figure, if a turn measures several.
pub fn medians<const N: usize>(turns: &[[f64; N]]) -> [f64; N] {
    std::array::from_fn(|index| median(&Vec::from_iter(turns.iter().map(|figures| figures[index]))))
}

/// Adds a table with these rows.
pub async fn compare(report: &mut Report, rows: &[Row], quick: bool) {
    let erlang = erlang::Erlang::compile().inspect_err(|why| report.skipped("Erlang", why)).ok();
    let has_nats = nats::check().inspect_err(|why| report.skipped("NATS", why)).is_ok();
    let mut table = Vec::new();
    for &row in rows {
        let (mut ours, mut theirs, mut floors, mut copies) = (Vec::new(), Vec::new(), Vec::new(), None);
        for _ in 0..turns(quick) {
            let measured = chinwag::measure(row, Protection::None, quick).await;
            copies = measured.1;
            ours.push(measured.0);
            theirs.extend(erlang.as_ref().map(|erlang| erlang.measure(row, time(quick))));
            match row {
                Row::Requests(load, in_flight) => floors.push(floor::requests(load, in_flight, time(quick)).await),
                Row::One(nodes) | Row::OneLater(nodes) => {
                    floors.push(floor::one_rumor(nodes, floor::Connections::Open).await)
                }
                _ => {}
            }
        }
        let nats = if let (Row::Stream(nodes), true) = (row, has_nats) { Some(nats::stream(nodes - 1)) } else { None };
        let cell = |value: Option<f64>, decimals| value.map_or_else(none, |value| figure(value, decimals));
        let (ours, mut cells) = (median(&ours), vec![words(row.to_string())]);
        cells.push(figure(ours, row.decimals()));
        for beside in [theirs, floors].map(|figures| (!figures.is_empty()).then(|| median(&figures))) {
            cells.extend([cell(beside, row.decimals()), cell(beside.map(|beside| ours / beside), 2)]);
        }
        cells.extend([cell(nats, 0), cell(copies, 2)]);
        table.push(cells);
    }
    let columns = ["work", "chinwag", "Erlang", "ratio", "floor", "ratio to it", "NATS", "payloads per member"];
    report.table("work", &columns, &table);
}
