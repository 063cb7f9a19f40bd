//! Measures gossip and calls on groups in the simulator: `cargo bench --bench convergence -- [--json] [--quick] [--most N]`.
//!
//! It compares the protocols at 100 nodes, runs 100 nodes with every fan-out function and overlay, and reproduces a workload of the Gossip
//! Glomers challenges. Then come rumors and sums with 1,000 and 10,000 nodes, and with 100,000 if `--most 100000` is given. A wall time
//! is that of one run, with the start and the end of its nodes. The memory is the peak of the process, if the system reports it.

#![allow(clippy::unwrap_used, clippy::expect_used, clippy::panic)]

#[path = "../tests/support/faults.rs"]
mod faults;
mod support;

use std::{
    process::ExitCode,
    time::{Duration, Instant},
};

use chinwag::{Answer, GroupConfig, Remote, Service, protocol::fanout::Fanout};
use chinwag_simulation::{
    GROUP, Latency, Overlay, Simulation, SimulationError,
    protocols::{Flood, Plumtree, Push, PushPull},
    spread::{Percentiles, Run, Spread},
};
use faults::Fault;
use support::{Cell, Options, Report, count, figure, none, proc, words};

/// The number of runs with 100 nodes. A tenfold number of nodes takes a tenth of the runs.
const RUNS: u64 = 50;

const COLUMNS: [&str; 9] =
    ["nodes", "overlay", "fan-out", "wall ms", "virtual ms", "payloads", "requests", "MiB", "incomplete"];

fn main() -> ExitCode {
    support::main("One rumor to all nodes of one process, by overlay and fan-out.", measure)
}

fn measure(options: Options) -> Report {
    let (runs, usual) = if options.quick { (RUNS / 10, 1_000) } else { (RUNS, 10_000) };
    let most = options.most.unwrap_or(usual);
    let fanouts = ["log", "3", "log+2", "sqrt", "all"].map(|text| text.parse::<Fanout>().expect("a fan-out"));
    let overlays = [Overlay::Clique, Overlay::RandomRegular(8), Overlay::Torus, Overlay::Star, Overlay::Ring];
    let mut rows = Vec::new();
    for overlay in overlays {
        rows.extend(fanouts.iter().map(|fanout| row(100, overlay, *fanout, runs)));
    }
    rows.extend(fanouts.iter().map(|fanout| row(128, Overlay::Hypercube, *fanout, runs)));
    let larger = [1_000, 10_000, 100_000].into_iter().filter(|nodes| *nodes <= most);
    // the process keeps memory that it has had, so the sizes ascend
    let mut sums = Vec::new();
    for nodes in larger {
        rows.push(row(nodes, Overlay::Clique, Fanout::Log, runs));
        sums.extend([sum(nodes, false), sum(nodes, true)]);
    }
    let mut report = Report::new("convergence");
    for (name, bytes) in [("protocols-short", 200), ("protocols", 4_096)] {
        report.line(format!("a rumor of {bytes} bytes to 100 nodes, without TCP; the time is the median of all runs; requests and payload bytes by node"));
        report.table(
            name,
            &["loss", "protocol", "reached %", "complete", "latencies", "requests", "payload kB"],
            &protocols(2 * runs, bytes),
        );
    }
    report.line("one rumor to 100 realistic nodes, 25 ms a message; latencies until the last living node has it");
    report.table(
        "faults",
        &["fault", "200 bytes: median", "90th percentile", "4 kB: median", "90th percentile"],
        &with_faults(runs / 5 + 10),
    );
    report.line("25 nodes, 100 ms a message, 100 operations a second for 20 s, half of them local reads; answers count as messages");
    let broadcasts = [("log", None), ("all", None), ("log", Some(60)), ("log", Some(80))].map(broadcasts);
    report.table("broadcasts", &["fan-out", "round ms", "messages per operation", "median ms", "most ms"], &broadcasts);
    report.line("one rumor and one sum, 25 ms a message; with faults, 1% of the members are dead, half of them silent, and 1% is lost");

    report.table("sums", &["nodes", "faults", "virtual ms", "exact", "wall s", "MiB"], &sums);
    report.line("a rumor of 4 kB to all nodes of one process, over 1 ms a message and without loss; payloads and requests by node");
    report.table("runs", &COLUMNS, &rows);
    report
}

fn protocols(runs: u64, bytes: usize) -> Vec<Vec<Cell>> {
    type Runner = fn(&Spread, u64) -> Result<Run, SimulationError>;
    let protocols: [(&str, Runner); 6] = [
        ("chinwag", |spread, run| spread.run(run, false)),
        ("epidemic", |spread, run| {
            let mut spread = spread.clone();
            spread.epidemic = true;
            spread.run(run, false)
        }),
        ("push", |spread, run| spread.run_protocol(&Push, run)),
        ("push-pull", |spread, run| spread.run_protocol(&PushPull, run)),
        ("plumtree", |spread, run| spread.run_protocol(&Plumtree::default(), run)),
        ("flood", |spread, run| spread.run_protocol(&Flood, run)),
    ];
    let row = |loss: f64, (name, runner): (&str, Runner)| {
        let mut spread = Spread::new(100);
        spread.loss = loss;
        spread.payload_bytes = bytes;
        let done: Vec<Run> = (0..runs).map(|run| runner(&spread, run).expect("a network that can be")).collect();
        let report = spread.report(&done, Duration::ZERO);
        // a run that has missed a node is slower than any other
        let mut times = Vec::from_iter(done.iter().filter_map(|run| run.convergence));
        times.sort();
        let median = times.get(done.len() / 2).map(|time| time.as_secs_f64() * 1_000.0 / spread.latency.mean());
        vec![
            words(format!("{:.0}%", loss * 100.0)),
            words(name),
            figure(report.coverage * 100.0, 2),
            words(format!("{} of {runs}", report.runs - report.incomplete_runs)),
            median.map_or_else(|| words("never"), |median| figure(median, 0)),
            figure(report.requests_per_node, 1),
            figure(report.payloads_per_node * spread.payload_bytes as f64 / 1_000.0, 1),
        ]
    };
    [0.0, 0.1, 0.3].into_iter().flat_map(|loss| protocols.map(|protocol| row(loss, protocol))).collect()
}

fn with_faults(runs: u64) -> Vec<Vec<Cell>> {
    let row = |fault| {
        let name = match fault {
            Fault::Loss(percent) => format!("{percent}% loss"),
            Fault::Silent(percent) => format!("{percent}% silent"),
        };
        let times = [200, 4_096].map(|bytes| {
            Percentiles::of(&faults::latencies(Simulation::realistic, fault, bytes, runs)).expect("times")
        });
        [words(name)]
            .into_iter()
            .chain(times.iter().flat_map(|times| [figure(times.p50, 0), figure(times.p90, 0)]))
            .collect()
    };
    [Fault::Loss(0), Fault::Loss(10), Fault::Loss(30), Fault::Silent(10), Fault::Silent(30)].map(row).into()
}

/// Our reproduction of the efficient broadcast of the Gossip Glomers challenges. A read is local, and costs no message.
fn broadcasts((fanout, round): (&str, Option<u32>)) -> Vec<Cell> {
    const WRITES: usize = 1_000;
    let group = GroupConfig::new(GROUP.parse().expect("a name")).with("subset", fanout).with("round", round);
    let simulation = Simulation::realistic(1).nodes(25).without_scripts().latency(Latency::Constant(100)).group(group);
    let measured = simulation.run(async |net| {
        // the nodes of the challenge need no connections, so these open their links first
        for node in 0..net.len() {
            net.node(node).group(GROUP).status().get("sid").await.expect("an answer");
        }
        let (before, mut sent) = (net.counts(), Vec::new());
        for number in 0..WRITES {
            sent.push((number.to_string(), net.now()));
            net.tell(number * 7 % net.len(), &number.to_string());
            net.advance(Duration::from_millis(20)).await;
        }
        let mut times = Vec::new();
        for (message, at) in sent {
            assert!(net.until_all_heard(&message, Duration::from_mins(1)).await, "{message} is lost");
            times.extend(net.reach(&message).curve.last().map(|(last, _)| (*last - at).as_secs_f64() * 1_000.0));
        }
        times.sort_by(f64::total_cmp);
        let (messages, times) = (net.counts().since(before).frames, Percentiles::of(&times).expect("times"));
        vec![
            words(fanout),
            round.map_or_else(none, |round| count(round.into())),
            figure(messages as f64 / (2 * WRITES) as f64, 1),
            figure(times.p50, 0),
            figure(times.max, 0),
        ]
    });
    measured.expect("a network that can be")
}

fn sum(nodes: usize, has_faults: bool) -> Vec<Cell> {
    forget_peak();
    let (began, one) = (Instant::now(), Service::new("job", |_| ()).method("one", |(), ()| 1));
    let simulation = Simulation::new(1).nodes(nodes).without_scripts().latency(Latency::Constant(25)).service(one);
    let measured = simulation.run(async |net| {
        net.tell(0, "it rains");
        assert!(net.until_all_heard("it rains", Duration::from_mins(1)).await);
        let dead: Vec<usize> = (1..nodes).step_by(100).filter(|_| has_faults).collect();
        for node in &dead {
            if node % 200 == 1 {
                net.crash(*node)
            } else {
                net.vanish(*node)
            };
        }
        net.set_loss(if has_faults { 0.01 } else { 0.0 }).expect("a share");
        let (sent, town) = (net.now(), net.node(0).with_deadline(Duration::from_secs(3)).group(GROUP));
        let arguments = ([(); 0], Remote::new("job", "one").to_value(), serde_json::json!({"reduce": "sum"}));
        let answer = town.call_untyped("comm", "send", arguments).await.expect("an answer");
        let (time, members) = (net.now() - sent, town.members().await.expect("members"));
        let Answer::Group { errors, value } = answer else { panic!("not the answer of a group") };
        let is_missed =
            |node: &usize| members.sid_of(&net.addr(*node).key()).is_some_and(|sid| errors.contains_key(sid));
        (
            time,
            value.as_f64() == Some((nodes - dead.len()) as f64)
                && errors.len() == dead.len()
                && dead.iter().all(is_missed),
        )
    });
    let ((time, is_exact), yes) =
        (measured.expect("a network that can be"), |holds| words(if holds { "yes" } else { "no" }));
    let memory = proc::peak(std::process::id()).map_or_else(none, |megabytes| figure(megabytes, 0));
    let wall = figure(began.elapsed().as_secs_f64(), 2);
    vec![count(nodes as u64), yes(has_faults), count(time.as_millis() as u64), yes(is_exact), wall, memory]
}

fn row(nodes: usize, overlay: Overlay, fanout: Fanout, most_runs: u64) -> Vec<Cell> {
    let mut spread = Spread::new(nodes);
    (spread.overlay, spread.fanout) = (overlay, fanout);
    let runs = (most_runs * 100 / nodes as u64).clamp(1, most_runs);
    forget_peak();
    let began = Instant::now();
    let done: Vec<_> = (0..runs).map(|run| spread.run(run, false).expect("a network that can be")).collect();
    let wall = began.elapsed();
    let report = spread.report(&done, wall);
    vec![
        count(nodes as u64),
        words(report.overlay),
        words(report.fanout),
        figure(wall.as_secs_f64() * 1_000.0 / runs as f64, 1),
        report.convergence_latencies.map_or_else(none, |times| figure(times.p50, 0)),
        figure(report.payloads_per_node, 3),
        figure(report.requests_per_node, 2),
        proc::peak(std::process::id()).map_or_else(none, |megabytes| figure(megabytes, 0)),
        words(format!("{} of {runs}", report.incomplete_runs)),
    ]
}

/// Resets the system's peak of resident memory.
fn forget_peak() {
    // systems other than Linux have no such file, and report no peak
    let _ = std::fs::write("/proc/self/clear_refs", "5");
}
