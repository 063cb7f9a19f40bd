//! Measures how long a hundred nodes take to start, and how much memory each uses.
//!
//! Run it with `cargo bench --bench launch`.
//!
//! ```text
//! node.spawn, N at once   N processes of the program chinwag; each binds a free port, starts its actors, and calls
//!                         its onStart, a callback on this node
//! called back             the last of them has called back
//! standing                groups.put on this node, and on each of them by one call on the group, has answered
//! ```
//!
//! A time starts with the first spawn. Each round uses new nodes. Memory is read a second after the last round, when
//! nothing is under way: resident (RSS), which counts the program's own text in each process, and proportional (PSS),
//! which divides shared memory among its processes. For comparison, the same run starts as many processes that are only
//! an actix-web server of one worker, one after another without waiting, until the last has printed its address. If the
//! JavaScript reference is installed, it starts as many nodes, each after the previous one has called back, because it
//! loses callbacks of nodes that start at the same time.
#![allow(clippy::unwrap_used, clippy::expect_used, clippy::panic)]

mod support;

use std::{
    process::ExitCode,
    time::{Duration, Instant},
};

use chinwag::{Call, Gid, Node, NodeAddr};
use futures_util::future::{join_all, try_join_all};
use support::{
    Cell, Options, Report, cluster::GROUP, count, figure, median, none, proc, program::PROGRAM, quantile, reference,
    role::Role, words,
};

/// The timeout for the start and the end of nodes.
const LONGEST_START: Duration = Duration::from_mins(1);

fn main() -> ExitCode {
    support::main("The time and memory that 100 nodes take to start.", |options| {
        actix_web::rt::System::new().block_on(measure(options))
    })
}

/// Measurements of one way to start nodes.
#[derive(Default)]
struct Launches {
    /// Seconds until the last node was up, by round.
    up: Vec<f64>,
    /// Seconds until all nodes had the group, by round.
    standing: Vec<f64>,
    memory: Vec<proc::Memory>,
}

async fn measure(options: Options) -> Report {
    let rounds = if options.quick { 2 } else { 7 };
    let mut report = Report::new("launch");
    let (mut ours, mut floor) = (Launches::default(), Launches::default());
    for round in 0..rounds {
        let (bare, up) = Role::start_bare(options.nodes);
        floor.up.push(up.as_secs_f64());
        if round + 1 == rounds {
            settle().await;
            floor.memory = bare.iter().filter_map(|process| proc::memory(process.id())).collect();
        }
        drop(bare);

        launch(options.nodes, round + 1 == rounds, &mut ours).await;
    }
    report.line(format!("{} processes started at once, {rounds} rounds", options.nodes));
    let columns = ["what", "up s", "standing s", "worst s", "RSS MiB", "worst MiB", "PSS MiB", "threads"];
    let mut rows = vec![row("chinwag nodes", &ours), row("bare actix-web", &floor)];
    // the reference uses 50 MiB and 0.2 s per node
    let nodes = if options.quick { options.nodes.min(10) } else { options.nodes };
    match reference::run("launch", &[nodes.to_string()]) {
        Ok(said) => {
            let number = |key: &str| said[key].as_f64().unwrap_or(f64::NAN);
            let name = format!("{}, {nodes} in turn", reference::name(&said));
            let mut row = vec![words(name), figure(number("up"), 2), figure(number("standing"), 2), none()];
            row.extend([figure(number("resident"), 1), figure(number("worst"), 1), none(), none()]);
            rows.push(row);
        }
        Err(why) => report.skipped("reference", &why),
    }
    report.table("launches", &columns, &rows);
    report
}

/// Spawns nodes, puts their group on each, and stops them. If this panics, the nodes end with this process.
async fn launch(count: usize, reads_memory: bool, launches: &mut Launches) {
    let asking = Node::builder().port(0).program(PROGRAM).start().await.expect("a free port");
    let (patient, began) = (asking.with_deadline(LONGEST_START), Instant::now());
    let spawning = (0..count).map(|_| patient.spawn(NodeAddr::new("127.0.0.1", 0)));
    let nodes = try_join_all(spawning).await.expect("the nodes start");
    launches.up.push(began.elapsed().as_secs_f64());
    patient.groups().put(GROUP, nodes.clone()).await.expect("the group is put");
    let told = patient.group(GROUP).groups().put(GROUP, nodes.clone()).await.expect("the group is called");
    launches.standing.push(began.elapsed().as_secs_f64());
    assert_eq!(told.values.len(), count, "{:?}", told.errors);

    let processes = || proc::children(std::process::id(), "chinwag");
    if reads_memory {
        settle().await;
        launches.memory = processes().into_iter().filter_map(proc::memory).collect();
        assert_eq!(launches.memory.len(), count, "every node still runs");
    }
    let stop = Call::new(Gid::local(), "status", "stop", Vec::new());
    join_all(nodes.iter().map(|node| asking.call_on(node, stop.clone()))).await;
    let began = Instant::now();
    while !processes().is_empty() {
        assert!(began.elapsed() < LONGEST_START, "{} nodes do not stop", processes().len());
        tokio::time::sleep(Duration::from_millis(10)).await;
    }
    asking.stop().await;
}

async fn settle() {
    tokio::time::sleep(Duration::from_secs(1)).await;
}

fn row(what: &str, of: &Launches) -> Vec<Cell> {
    let all = |pick: fn(&proc::Memory) -> f64| of.memory.iter().map(pick).collect::<Vec<f64>>();
    let standing = if of.standing.is_empty() { &of.up } else { &of.standing };
    vec![
        words(what),
        figure(median(&of.up), 3),
        if of.standing.is_empty() { none() } else { figure(median(standing), 3) },
        figure(quantile(standing, 1.0), 3),
        figure(median(&all(|memory| memory.resident)), 2),
        figure(quantile(&all(|memory| memory.resident), 1.0), 2),
        figure(median(&all(|memory| memory.proportional)), 2),
        count(median(&all(|memory| memory.threads)) as u64),
    ]
}
