//! Streams of messages between six hosts at three sites, beside Erlang: `cargo bench --bench distance`, as root on Linux.
//!
//! One task sends messages of 100 characters in a plain loop for 3 s, and awaits each call. The time runs until the last message has reached
//! its last actor. `tell` goes to an actor at another site, and the rest to all hosts. Erlang sends with `!`, to one process or to each.
//! `support/line.rs` makes the delay. A second table has single rumors among 30 hosts, with zones and without.
#![allow(clippy::unwrap_used, clippy::expect_used, clippy::panic)]

mod support;

use std::{process::ExitCode, time::Duration};

use support::{
    Report, figure, words,
    work::{
        Protection, Row,
        chinwag::{Cluster, Sending},
        erlang::Erlang,
        medians, sharing, turns,
    },
};

const HOSTS: usize = 6;

fn main() -> ExitCode {
    support::main("Streams of messages over a line with delay.", |options| {
        let mut report = Report::new("distance");
        let time = Duration::from_secs(if options.quick { 1 } else { 3 });
        let erlang = Erlang::compile().inspect_err(|why| report.skipped("Erlang", why)).ok();
        let mut table = Vec::new();
        for round_trip in [1, 80] {
            let enter = match line(Duration::from_micros(500 * round_trip)) {
                Ok(enter) => enter,
                Err(why) => {
                    report
                        .skipped("everything", &format!("a delay line needs Linux, root, /dev/net/tun and ip: {why}"));
                    return report;
                }
            };
            let of_erlang = |row| erlang.as_ref().map(|erlang| erlang.measure_on(row, time, &|host| drop(enter(host))));
            let mut erlang_turns = Vec::new();
            let mut own_turns = Vec::new();
            for _ in 0..turns(options.quick) {
                erlang_turns.extend(of_erlang(Row::Tell).zip(of_erlang(Row::Stream(HOSTS))).map(<[f64; 2]>::from));
                own_turns.push(actix_web::rt::System::new().block_on(measure(&enter, time)));
            }
            let [to_one, to_all] = if erlang.is_some() { medians(&erlang_turns).map(Some) } else { [None; 2] };
            let [tell, traced, spread, gossip, topic] = medians(&own_turns);
            for (work, ours, theirs) in [
                ("tell to one actor", tell, to_one),
                ("the same, each with its own trace", traced, to_one),
                ("spread to all", spread, to_all),
                ("gossip to all, each awaited", gossip, to_all),
                ("a topic", topic, to_all),
            ] {
                let mut cells = vec![words(work), figure(round_trip as f64, 0), figure(ours, 0)];
                let beside = theirs.map(|theirs| [figure(theirs, 0), figure(ours / theirs, 2)]);
                cells.extend(beside.unwrap_or_else(|| [support::none(), support::none()]));
                table.push(cells);
            }
        }
        report.table("rates", &["messages/s", "round trip, ms", "chinwag", "Erlang", "ratio"], &table);
        #[cfg(target_os = "linux")]
        zones(&mut report, options.quick);
        report
    })
}

#[cfg(target_os = "linux")]
fn zones(report: &mut Report, is_quick: bool) {
    use support::{line::Line, work::zones};

    let (hosts, samples) = if is_quick { (9, 1) } else { (30, 5) };
    let line = Line::new(hosts, Duration::from_millis(40)).unwrap();
    let measure = |has_zones| actix_web::rt::System::new().block_on(zones::measure(&line, hosts, has_zones, samples));
    let [without, with] = [false, true].map(measure);
    let row = |index: usize| vec![words(zones::ROWS[index]), figure(without[index], 1), figure(with[index], 1)];
    let mut table = Vec::from_iter((0..zones::ROWS.len()).map(row));
    table.push(vec![
        words("1 MB on one idle TCP connection, ms"),
        figure(zones::tcp_megabyte(&line), 1),
        support::none(),
    ]);
    report.table("zones", &[&format!("{hosts} hosts, 40 ms between sites"), "without zones", "with zones"], &table);
}

/// Makes the hosts, and returns the function that moves this thread to one of them and returns its address.
#[cfg(target_os = "linux")]
fn line(one_way: Duration) -> std::io::Result<impl Fn(usize) -> String> {
    support::line::Line::new(HOSTS, one_way).map(|line| move |host| line.enter(host))
}

#[cfg(not(target_os = "linux"))]
fn line(_: Duration) -> std::io::Result<fn(usize) -> String> {
    Err(std::io::ErrorKind::Unsupported.into())
}

async fn measure(enter: &dyn Fn(usize) -> String, time: Duration) -> [f64; 5] {
    // each kind of work gets new connections, as Erlang's does
    let on_new_nodes = async |work: &dyn for<'a> Fn(&'a Cluster) -> futures_util::future::LocalBoxFuture<'a, f64>| {
        let cluster = Cluster::start_on(HOSTS, Protection::None, enter).await;
        tokio::time::sleep(Duration::from_secs(2)).await;
        let rate = work(&cluster).await;
        cluster.stop().await;
        rate
    };
    [
        on_new_nodes(&|cluster| Box::pin(cluster.tell(time, false))).await,
        on_new_nodes(&|cluster| Box::pin(cluster.tell(time, true))).await,
        on_new_nodes(&|cluster| Box::pin(async move { cluster.stream(time, Sending::Spread).await.0 })).await,
        on_new_nodes(&|cluster| Box::pin(async move { cluster.stream(time, Sending::Gossip(1)).await.0 })).await,
        on_new_nodes(&|cluster| Box::pin(sharing::topic_rate(cluster, time))).await,
    ]
}
