//! `chinwag up N`: runs a group of nodes on this machine, and counts a rumor through it.
//!
//! ```text
//! this program's node   spawns N nodes, and puts them in one group on each of them; it is no member itself, and takes no
//!                       part in membership; holds one counter service, counter.count
//! gossip.send           one message, whose remote is comm.send: every node that performs it calls that counter
//! the counter           shows how many nodes have performed the message
//! ```
//!
//! The nodes end with this program, however it ends. It reports a node that ends before.

mod ports;
mod zones;

use std::{
    fmt::Display,
    num::NonZeroU16,
    process::ExitCode,
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering},
    },
    time::{Duration, Instant},
};

use chinwag::{
    Call, CallError, Config, DashboardMode, Gid, Node, NodeAddr, Output, Remote, Service, Value, membership,
    protocol::{fanout::Fanout, group::GroupConfig, value::Object},
    tools::RunningChildren,
};
use clap::Args;
use futures_util::{FutureExt as _, future::join_all};
use serde_json::json;
use tokio::{sync::watch, time::timeout};

use crate::{
    node,
    options::{access::AccessArgs, typed, values},
    output::{escape::OneLine, outputs::Outputs, waiting::progress},
    system::{
        ending::{Ended, Ending, fail},
        profile,
    },
};

/// The tag with the number of a node.
pub(crate) const NUMBER: &str = "number";

/// The timeout for the rumor to reach all nodes.
const RUMOR_TIMEOUT: Duration = Duration::from_secs(30);

/// How long the program waits for the next of its nodes to end once it has killed them.
const STOP_TIMEOUT: Duration = Duration::from_secs(3);

/// The least time between two comparisons of gossip, in milliseconds. It is the default of every group.
const TICK: u32 = 200;

/// How many unoptimized nodes share a core at the default pace of probes. A guess: a slow core carries 50, and another program,
/// such as an editor's compiler, can take half of it.
const NODES_PER_CORE: f64 = 20.0;

/// The most nodes that are listed.
const MAX_LISTED_NODES: usize = 10;

/// The number of nodes, and what happens after the rumor.
#[derive(Debug, Args)]
#[command(after_help = "Examples:
  chinwag up 5 --port 8080 --ui
  chinwag up 100 --once --fanout 3
  chinwag up 30 --zones 3 --ui
  chinwag up 3 --json

The nodes run until Ctrl-C. With --json, there is one object for each node that is up, with sid and address, and then one with nodes, heard, launch_ms, rumor_ms, \
fanout, peers and tick_ms. With --zones, that one also has crossings.")]
pub(super) struct UpArgs {
    /// Number of nodes to start
    #[arg(value_parser = clap::value_parser!(u16).range(1..=1000))]
    nodes: u16,
    /// Stop after the rumor is counted; exit with 0 if all nodes heard it
    #[arg(long)]
    once: bool,
    /// Port of the first node; the others get the ports after it [default: free ports]
    #[arg(long, value_name = "PORT")]
    port: Option<NonZeroU16>,
    /// Ports that this machine has for outgoing connections [default: 16384 on macOS and Windows]
    #[arg(long, value_name = "COUNT", value_parser = clap::value_parser!(u16).range(5..))]
    outgoing_ports: Option<u16>,
    /// Name of the group
    #[arg(long, value_name = "GID", default_value = "town", value_parser = values::group)]
    group: Gid,
    /// Peers to which a new rumor is sent: a number, log, log+N, sqrt or all
    #[arg(long, value_name = "FANOUT", default_value_t, value_parser = values::word::<Fanout>)]
    fanout: Fanout,
    /// Number of zones, to which the nodes are dealt in turn; the first node then starts the rumor
    #[arg(long, value_name = "COUNT", value_parser = clap::value_parser!(u16).range(1..=1000))]
    zones: Option<u16>,
    /// Show the dashboard of the first node in a browser, unless --once ends the nodes
    #[arg(long)]
    ui: bool,
    /// How long the nodes may take to start, all together, up to 10m
    #[arg(long, value_name = "TIME", default_value = "1m", value_parser = values::TIMEOUT)]
    timeout: Duration,
    /// Print JSON: one object in each line
    #[arg(long)]
    json: bool,
    /// Let the dashboards send messages although other users can reach the nodes; otherwise they can in any case
    #[arg(long)]
    control: bool,
    #[command(flatten)]
    access: AccessArgs,
}

/// Starts the group, counts the rumor, and runs until the program is told to end.
pub(super) async fn run(mut args: UpArgs, outputs: &Outputs) -> Ended {
    chinwag::tools::raise_file_limit();
    let kept_links = match ports::kept_links(args.nodes, args.outgoing_ports) {
        Ok(links) => links,
        Err(why) => return fail(&why).into(),
    };
    let mut ending = Ending::listen();
    let (heard, counted) = watch::channel(0_u64);
    // the count belongs to an actor, and the channel only shows it
    let counter = Service::new("counter", |_| 0_u64).method("count", move |n: &mut u64, ()| {
        *n += 1;
        // the display may have ended
        let _ = heard.send(*n);
        *n
    });
    let out = &outputs.out;
    // once this program stops the nodes, their ends are not reported
    let stopping = Arc::new(AtomicBool::new(false));
    let (ended, ends) = watch::channel(());
    let expected = stopping.clone();
    let report = out.clone();
    let json = args.json;
    let mut config = Config::default();
    if let Err(why) = args.access.secret.read_line() {
        return fail(&why).into();
    }
    args.access.secret.apply(&mut config.secrets);
    config.tls = args.access.tls.files();
    config.all_users = args.access.all_users;
    let is_private = !config.all_users && chinwag::tools::tells_users_apart();
    config.dashboard = if args.control || is_private { DashboardMode::Control } else { DashboardMode::Read };
    // experiments are what these nodes are for
    config.chaos = true;
    config.settings.membership = membership::Settings::off();
    let children = RunningChildren::default();
    let builder = node::builder(config, outputs).port(0).service(counter).list_children_in(children.clone());
    let builder = builder.child_argument(format!("--kept-links={kept_links}"));
    let pace =
        probe_interval(args.nodes, cores()).map(|interval| format!("--probe-interval={}ms", interval.as_millis()));
    let builder = pace.into_iter().fold(builder, chinwag::Builder::child_argument);
    let builder = builder.on_child_exit(move |exit| {
        ended.send_replace(());
        if !expected.load(Ordering::Acquire) {
            if json { log::warn!(target: "chinwag::node", peer:% = exit.node; "{exit}") } else { report.line(exit) }
        }
    });
    let asking = match builder.start().await {
        Ok(node) => node,
        Err(why) => return fail(&typed::explained(&why)).into(),
    };
    let running = async {
        let all_heard = run_group(&asking, &args, counted, out).await?;
        if all_heard && !args.once {
            if !args.json {
                out.line("\nCtrl-C stops them all.");
            }
            std::future::pending::<()>().await;
        }
        Ok::<bool, CallError>(all_heard)
    };
    let ended = tokio::select! {
        biased;
        outcome = running => Ok(outcome),
        cause = ending.wanted() => Err(cause),
    };
    stopping.store(true, Ordering::Release);
    stop_all(&asking, &children, ends).await;
    match ended {
        Err(cause) => Ended::By(cause),
        Ok(Ok(true)) => ExitCode::SUCCESS.into(),
        Ok(Ok(false)) => ExitCode::FAILURE.into(),
        Ok(Err(why)) => fail(&why).into(),
    }
}

fn cores() -> usize {
    std::thread::available_parallelism().map_or(1, usize::from)
}

/// Returns the interval of probes, if `nodes` nodes of this build need a longer one than the default. They would answer too late while
/// they meet, and the suspicions and their news would keep the machine overloaded.
fn probe_interval(nodes: u16, cores: usize) -> Option<Duration> {
    let crowding = f64::from(nodes) / cores as f64 / NODES_PER_CORE;
    // each node meets every other one, so the work grows with the square
    (profile::CAVEAT.is_some() && crowding > 1.0).then(|| Duration::from_secs(1).mul_f64(crowding.powi(2).min(60.0)))
}

/// The configurations of the nodes. Each has its number as a tag, so that `chinwag chaos` can name it.
fn numbered(args: &UpArgs) -> Result<Vec<NodeAddr>, CallError> {
    let configuration = |number: u16| {
        let port = match args.port {
            None => Some(0),
            Some(first) => first.get().checked_add(number),
        };
        let port = port.ok_or_else(|| {
            CallError::other(format!("{} nodes need more ports than there are from the first one on", args.nodes))
        })?;
        let mut config = Object::from_iter([("tags", Object::from_iter([(NUMBER, number)]))]);
        config.extend(args.zones.map(|zones| ("inZone", format!("z{}", number % zones))));
        Ok(NodeAddr::new("127.0.0.1", port).with_extra(config))
    };
    (0..args.nodes).map(configuration).collect()
}

/// Starts the nodes, sends the rumor and shows the result. Returns whether every node heard the rumor.
async fn run_group(
    asking: &Node,
    args: &UpArgs,
    mut counted: watch::Receiver<u64>,
    out: &Output,
) -> Result<bool, CallError> {
    // what only people read
    let say = |text: &dyn Display| {
        if !args.json {
            out.line(text);
        }
    };
    let began = Instant::now();
    let patient = asking.with_deadline(args.timeout);
    let nodes = args.nodes;
    let gid = args.group.as_str();
    let shown = progress(nodes.into(), "nodes are up");
    let spawning = numbered(args)?.into_iter().map(|node| patient.spawn(node).inspect(|_| shown.inc(1)));
    let spawned = join_all(spawning).await;
    shown.finish_and_clear();
    let spawned = spawned.into_iter().collect::<Result<Vec<NodeAddr>, CallError>>()?;
    let config = GroupConfig::new(args.group.clone()).with("subset", args.fanout.to_string()).with("tick", TICK);
    asking.groups().put(config.clone(), spawned.clone()).await?;
    let told = patient.group(gid).groups().put(config, spawned.clone()).await?;
    if let Some((sid, why)) = told.errors.into_iter().next() {
        return Err(CallError::other(format!("{sid} did not take the group: {why}")));
    }
    let launch = began.elapsed().as_millis();
    say(&format_args!("{nodes} nodes are up as the group {gid:?} ({launch} ms)"));
    if args.json {
        for node in &spawned {
            out.line(json!({"sid": node.sid().as_str(), "address": node.to_string()}));
        }
    }

    if args.zones.is_some() {
        timeout(args.timeout, zones::until_known(&patient, &spawned))
            .await
            .map_err(|_| CallError::other("the nodes did not learn their zones in time"))??;
    }
    let began = Instant::now();
    let counter = Remote::new("counter", "count").on(asking.addr().clone());
    // This process has one share of the processors among all its nodes, and can take long to answer while they meet each other.
    let patience = Value::Object(Object::from_iter([("deadline", RUMOR_TIMEOUT.as_secs_f64() * 1e3)]));
    let message = vec![Value::from(Vec::<Value>::new()), counter.to_value(), patience];
    let everyone = u64::from(nodes);
    let counting = async {
        // the count below says how far the rumor got
        let _ = timeout(RUMOR_TIMEOUT, counted.wait_for(|heard| *heard >= everyone)).await;
        Ok(began.elapsed().as_millis())
    };
    let group = patient.group(gid);
    let send = Remote::new("comm", "send");
    let sending = async {
        match spawned.first() {
            // this node is no member, and knows no zones
            Some(first) if args.zones.is_some() => {
                let arguments = vec![message.into(), send.to_value()];
                patient.call_on(first, Call::new(args.group.clone(), "gossip", "send", arguments)).await.map(drop)
            }
            _ => group.gossip().send(message, &send).await.map(drop),
        }
    };
    let ((), rumor) = tokio::try_join!(sending, counting)?;
    let heard = *counted.borrow();
    let fanout = args.fanout;
    let peers = args.fanout.count(nodes.into()).max(1);
    say(&format_args!("{heard} of {everyone} have heard the rumor ({rumor} ms)"));
    if let Some(caveat) = profile::CAVEAT {
        say(&caveat);
    }
    say(&format_args!(
        "gossip: fan-out {fanout} ({peers} of {nodes} nodes), a comparison with one peer at most every {TICK} ms"
    ));
    let mut crossings = None;
    if let Some(count) = args.zones {
        let borders = zones::crossings(&patient, &spawned, count.into()).await?;
        say(&format_args!("crossings between the {} zones: {}", count.min(nodes), borders.len()));
        for border in borders.iter().take(MAX_LISTED_NODES) {
            say(&format_args!("  {border}"));
        }
        crossings = Some(borders.len());
    }
    if let Some(interval) = probe_interval(nodes, cores()) {
        say(&format_args!("failures are detected slowly: so many unoptimized nodes probe only every {interval:.1?}"));
    }
    if args.json {
        let mut figures = json!({
            "nodes": everyone, "heard": heard, "launch_ms": launch, "rumor_ms": rumor,
            "fanout": fanout.to_string(), "peers": peers, "tick_ms": TICK,
        });
        if let Some(crossings) = crossings {
            figures["crossings"] = crossings.into();
        }
        out.line(figures);
    } else {
        out.line(views(asking, gid, &spawned).await);
    }
    // This node would go on comparing rumors with the members. Only `all` cannot be deleted.
    let _ = asking.groups().del(gid).await;
    if let Some(node) = spawned.first().filter(|_| !args.once) {
        let scheme = if args.access.tls.files().is_some() { "https" } else { "http" };
        let page = format!("{scheme}://{node}/");
        if args.ui
            && let Err(why) = open::that_detached(&page)
        {
            log::warn!(target: "chinwag::node", cause:% = why; "no browser shows {page}: {why}");
        }
        // after `cargo run`, the program is not on the path
        let program = std::env::args_os().next().unwrap_or_else(|| "chinwag".into());
        let program = program.to_string_lossy();
        let program = crate::output::quote::quote_path(&program).unwrap_or("chinwag".into());
        say(&format_args!(
            "\nto try next:\n  open {page} in a browser\n  {program} members --connect {node}\n  \
             {program} call {gid} status get counts --connect {node}\n  \
             curl -X POST {page}{gid}/status/get -d '[\"sid\"]'"
        ));
    }
    Ok(heard == everyone)
}

/// Returns how many members of the group the first nodes see.
async fn views(asking: &Node, gid: &str, nodes: &[NodeAddr]) -> String {
    let view = async |node: &NodeAddr| {
        let groups = asking.call_on(node, Call::new(Gid::local(), "status", "get", vec!["groups".into()])).await;
        match groups.map(|groups| groups.into_value().get(gid).and_then(Value::as_f64).unwrap_or_default()) {
            Ok(members) => format!("\n  {}  {node}  {members} members of {gid}", node.sid()),
            Err(why) => format!("\n  {}  {node}  {}", node.sid(), OneLine(why)),
        }
    };
    let lines = join_all(nodes.iter().take(MAX_LISTED_NODES).map(view)).await.concat();
    match nodes.len().saturating_sub(MAX_LISTED_NODES) {
        0 => format!("\nwhat each node sees:{lines}"),
        more => format!("\nwhat the first nodes see:{lines}\n  and {more} more nodes"),
    }
}

/// Kills every node that this one has started, waits until they are gone, and stops this one. `ends` changes with each end.
///
/// The nodes store nothing. In an orderly stop, each would remove every other one, which takes long among a thousand.
async fn stop_all(asking: &Node, children: &RunningChildren, mut ends: watch::Receiver<()>) {
    children.kill();
    while !children.list().is_empty() && matches!(timeout(STOP_TIMEOUT, ends.changed()).await, Ok(Ok(()))) {}
    asking.stop().await;
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_unoptimized_nodes_that_crowd_their_cores_probe_less_often() {
        let seconds = |nodes, cores| probe_interval(nodes, cores).map(|interval| interval.as_secs());
        assert_eq!([seconds(20, 1), seconds(100, 6)], [None, None]);
        let expected = [6, 25, 60].map(|seconds| cfg!(debug_assertions).then_some(seconds));
        assert_eq!([seconds(100, 2), seconds(100, 1), seconds(1_000, 1)], expected);
    }
}
