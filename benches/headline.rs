//! Measures each figure that the README states, beside a peer or a floor of the same run: `cargo bench --bench headline`.
//!
//! All nodes are processes of the program `chinwag` with default settings.
//!
//! ```text
//! the group stands    `chinwag up N --once --json`: its launch_ms    as many bare actix-web servers start
//! the first rumor     its rumor_ms                                   an event of serf, from the first agent to the last;
//!                                                                    the floor of a rumor, with a new connection for each send
//! requests            `chinwag up N --json`: the nodes' own counters once all know all, with their tags
//! idle                those nodes, after a pause                     idle agents of serf; memory of the bare servers
//! a killed node       nodes that have joined through one seed: from SIGKILL until the last has removed it; the same for serf
//! ```
//!
//! A second table has the everyday work of `support/work/`, beside Erlang and NATS, and a third one topics and shared values.
//!
//! Times are medians. The benchmark fails if a run fails, or writes to standard error. serf is left out unless it is on the
//! path, or `CHINWAG_SERF` names it.
#![allow(clippy::unwrap_used, clippy::expect_used, clippy::panic)]

#[path = "../tests/support/formed.rs"]
mod formed;
mod support;

use std::{
    process::{Command, ExitCode, Stdio},
    sync::mpsc,
    thread,
    time::{Duration, Instant},
};

use formed::Up;
use serde_json::Value as Json;
use support::{
    Options, Report,
    cluster::{Change, Cluster, Kind},
    median, proc,
    program::PROGRAM,
    role::Role,
    row, signals, work,
};

/// How long `up --once` may take.
const LONGEST_LAUNCH: Duration = Duration::from_mins(1);

/// The pause before processes count as idle, and the time for which they are watched.
const IDLE: Duration = Duration::from_secs(10);

/// The timeout for a report from all processes.
const PATIENCE: Duration = Duration::from_secs(40);

fn main() -> ExitCode {
    support::main("The figures of the README.", |options| actix_web::rt::System::new().block_on(measure(options)))
}

async fn measure(Options { nodes, quick, .. }: Options) -> Report {
    let mut report = Report::new("headline");
    let (rounds, idle) = if quick { (2, IDLE / 5) } else { (9, IDLE) };
    let (mut bare_starts, mut launches) = (Vec::new(), Vec::new());
    for _ in 0..rounds {
        bare_starts.push(Role::start_bare(nodes).1.as_secs_f64() * 1e3);
        launches.push(Launch::run(nodes).unwrap());
    }
    let launch = Launch::median(&launches);
    let floor = work::floor::one_rumor(nodes, work::floor::Connections::New).await;
    let thrice = Launch::median(&(0..rounds.min(3)).map(|_| Launch::run(3 * nodes).unwrap()).collect::<Vec<_>>());
    let up = Up::start(nodes);
    let requests: f64 = up.requests_until_formed().await.values().sum();
    assert!(requests <= 30.0, "{requests} requests for each of {nodes} nodes");
    let ours = Idle::measure(&proc::children(up.id(), "chinwag"), idle).await;
    up.link_all().await;
    let linked = Idle::measure(&proc::children(up.id(), "chinwag"), idle).await;
    drop(up);
    let (servers, _) = Role::start_bare(nodes);
    let bare = Idle::measure(&servers.iter().map(Role::id).collect::<Vec<_>>(), idle / 10).await;
    drop(servers);

    let mut cluster = met(Kind::Chinwag, nodes).await;
    let mut removals = Vec::new();
    for _ in 0..rounds.min(5) {
        removals.push(removal(&mut cluster).await);
    }
    cluster.stop().await;
    let serf = match Kind::serf() {
        Ok(serf) => Some(Serf::measure(serf, nodes, idle).await),
        Err(why) => {
            report.skipped("serf", &why);
            None
        }
    };

    let of_serf = |pick: fn(&Serf) -> f64| serf.as_ref().map(|serf| ("serf", pick(serf)));
    let (of_bare, up) = (|figure| Some(("bare actix-web", figure)), format!("up {nodes}"));
    let rows = [
        row(format!("{up}: the group stands, ms"), launch.stands, 0, of_bare(median(&bare_starts))),
        row(format!("{up}: the first rumor is everywhere, ms"), launch.rumor, 0, of_serf(|serf| serf.event)),
        row(format!("{up}: the same, beside its floor"), launch.rumor, 0, Some(("new connections", floor))),
        row(format!("{up}: requests of a node until all know all"), requests, 1, None),
        row(format!("{up} --once: the whole command, ms"), launch.whole, 0, None),
        row(format!("up {} --once: the whole command, ms", 3 * nodes), thrice.whole, 0, Some((&up, launch.whole))),
        row("an idle node: processor time, ms a second".to_owned(), ours.cpu, 2, of_serf(|serf| serf.idle.cpu)),
        row("an idle node: proportional memory, MiB".to_owned(), ours.memory, 2, of_bare(bare.memory)),
        row("the same with links to all others, MiB".to_owned(), linked.memory, 2, of_bare(bare.memory)),
        row("a killed node is out of all views, ms".to_owned(), median(&removals), 0, of_serf(|serf| serf.removal)),
    ];
    report.table("rows", &["what", "chinwag", "beside", "its figure", "ratio"], &rows);
    work::compare(&mut report, &work::ROWS, quick).await;
    work::sharing::compare(&mut report, quick).await;

    // this comes last, because it can be too much for a small machine
    if !quick && nodes <= 100 {
        let (what, tenfold) = (format!("up {} --once: the whole command, ms", 10 * nodes), Launch::run(10 * nodes));
        report.check(tenfold.is_ok(), "the largest launch has failed");
        match tenfold {
            Ok(tenfold) => {
                let rows = [row(what, tenfold.whole, 0, Some((&up, launch.whole)))];
                report.table("largest", &["what", "chinwag", "beside", "its figure", "ratio"], &rows);
            }
            Err(why) => report.line(format!("{what}: {why}")),
        }
    }
    report
}

/// The times of `chinwag up --once`, in milliseconds.
struct Launch {
    stands: f64,
    rumor: f64,
    whole: f64,
}

impl Launch {
    fn run(nodes: usize) -> Result<Launch, String> {
        let (began, mut command) = (Instant::now(), Command::new(PROGRAM));
        command.args(["up", &nodes.to_string(), "--once", "--json"]).stdout(Stdio::piped()).stderr(Stdio::piped());
        let (child, (ended, end)) = (command.spawn().unwrap(), mpsc::channel());
        let id = child.id();
        thread::spawn(move || ended.send(child.wait_with_output().unwrap()));
        let Ok(output) = end.recv_timeout(LONGEST_LAUNCH) else {
            // The nodes end with their parent, and then close its pipes.
            signals::send(id, "-KILL");
            drop(end.recv());
            return Err(format!("not done within {LONGEST_LAUNCH:?}"));
        };
        let (whole, warnings) = (began.elapsed().as_secs_f64() * 1e3, String::from_utf8_lossy(&output.stderr));
        if !output.status.success() || !warnings.is_empty() {
            return Err(format!(
                "{}, with {} warnings: {}",
                output.status,
                warnings.lines().count(),
                warnings.lines().next().unwrap_or_default()
            ));
        }
        let last: Json = serde_json::from_str(String::from_utf8_lossy(&output.stdout).lines().last().unwrap()).unwrap();
        Ok(Launch { stands: last["launch_ms"].as_f64().unwrap(), rumor: last["rumor_ms"].as_f64().unwrap(), whole })
    }

    fn median(launches: &[Launch]) -> Launch {
        let of = |pick: fn(&Launch) -> f64| median(&launches.iter().map(pick).collect::<Vec<_>>());
        Launch {
            stands: of(|launch| launch.stands),
            rumor: of(|launch| launch.rumor),
            whole: of(|launch| launch.whole),
        }
    }
}

/// What the median process takes at rest.
struct Idle {
    /// Milliseconds of processor time per second.
    cpu: f64,
    /// Proportional memory in megabytes.
    memory: f64,
}

impl Idle {
    async fn measure(processes: &[u32], time: Duration) -> Idle {
        tokio::time::sleep(time).await;
        let cpu: Vec<f64> = proc::activity(processes, time).await.iter().map(|activity| activity.cpu).collect();
        let memory = processes.iter().map(|&id| proc::memory(id).expect("every process still runs").proportional);
        Idle { cpu: median(&cpu), memory: median(&memory.collect::<Vec<_>>()) }
    }
}

/// Starts processes that join through the first, and waits until all see all.
async fn met(kind: Kind, nodes: usize) -> Cluster {
    let cluster = Cluster::start(kind, nodes, true).await.unwrap();
    assert_eq!(cluster.complete, nodes, "not all processes see all");
    cluster
}

/// Kills a process, and returns the milliseconds until all others have removed it.
async fn removal(cluster: &mut Cluster) -> f64 {
    // at a random point of the others' periods, once each has probed its neighbours
    tokio::time::sleep(Duration::from_secs_f64(3.0 + rand::random::<f64>())).await;
    let victim = *cluster.ports().last().unwrap();
    let killed = cluster.kill(victim).await;
    let (times, _) = cluster.until_all_report(Change::Failed, Some(victim), killed, PATIENCE).await;
    times.expect("all notice the failure")[1].as_secs_f64() * 1e3
}

/// The figures of serf. Times are in milliseconds.
struct Serf {
    idle: Idle,
    event: f64,
    removal: f64,
}

impl Serf {
    async fn measure(serf: Kind, nodes: usize, idle: Duration) -> Serf {
        let mut cluster = met(serf, nodes).await;
        let idle = Idle::measure(&cluster.processes(), idle).await;
        let mut events = Vec::new();
        for number in 0..3 {
            let began = Instant::now();
            let name = format!("event{number}");
            // the time counts from the first agent's report, because the command takes a while to start
            cluster.send_event(&name).await.unwrap();
            let (times, _) = cluster.until_all_report(Change::Heard, None, began, PATIENCE).await;
            events.extend(times.map(|[first, last]| (last - first).as_secs_f64() * 1e3));
        }
        let removal = removal(&mut cluster).await;
        cluster.stop().await;
        Serf { idle, event: median(&events), removal }
    }
}
