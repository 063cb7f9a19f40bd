//! `chinwag ping`: how long nodes take to answer, from here or from another node.

use std::time::Duration;

use chinwag::{Call, CallError, Gid, NodeAddr, Remote};
use clap::Args;
use indicatif::ProgressBar;
use tokio::time::Instant;

use crate::{
    output::{
        listing::{Listing, Tone, millis, print_json},
        waiting::progress,
    },
    verbs::{
        client::{Client, ConnectArgs, Failure},
        cluster::{self, Target},
    },
};

#[derive(Debug, Args)]
#[command(after_help = "Examples:
  chinwag ping
  chinwag ping d3272 10.0.0.3:8080 --count 20
  chinwag ping --group town

Without a target, this measures calls from here to the node that --connect names. Otherwise that node calls the targets, and the time \
that it takes to answer itself is subtracted.")]
pub(crate) struct PingArgs {
    /// SIDs or addresses of nodes that the connected node is to call
    #[arg(value_name = "NODE", value_delimiter = ',')]
    nodes: Vec<String>,
    /// Let the connected node call each member of this group
    #[arg(long, value_name = "GID", conflicts_with = "nodes")]
    group: Option<Gid>,
    /// How often each node is called
    #[arg(long, short = 'n', value_name = "N", default_value_t = 5, value_parser = clap::value_parser!(u32).range(1..=10_000))]
    count: u32,
    #[command(flatten)]
    connect: ConnectArgs,
}

/// The times of the calls that were answered, in milliseconds, shortest first.
struct Times {
    node: NodeAddr,
    answered: Vec<f64>,
    lost: Option<CallError>,
    calls: u32,
}

impl Times {
    fn median(&self) -> f64 {
        self.answered.get(self.answered.len() / 2).copied().unwrap_or_default()
    }
}

pub(super) async fn run(args: PingArgs) -> Result<(), Failure> {
    let PingArgs { nodes, group, count, connect } = args;
    let json = connect.json;
    let client = Client::new(connect)?;
    // the first call also opens the connection
    client.ask("status", "get", vec!["sid".into()]).await?;
    let shown = progress(count.into(), "calls");
    let direct = measure(client.node.clone(), count, &shown, async || {
        let call = Call::new(Gid::local(), "status", "get", vec!["sid".into()]);
        client.try_call(call, client.timeout).await.map(drop)
    })
    .await;
    let targets: Vec<NodeAddr> = match group {
        Some(gid) => cluster::some_targets(&client, &gid).await?.into_iter().map(|Target { node, .. }| node).collect(),
        None if nodes.is_empty() => {
            shown.finish_and_clear();
            return print_all(&[direct], json);
        }
        None => {
            let members = cluster::members(&client).await?;
            nodes.iter().map(|node| cluster::find(&members, node)).collect::<Result<_, _>>()?
        }
    };
    let own = direct.median();
    shown.set_length(u64::from(count) * (1 + targets.len() as u64));
    let mut all = Vec::new();
    for node in targets {
        let remote = Remote::new("status", "get");
        // one after another, so that they do not disturb each other
        let mut times = measure(node.clone(), count, &shown, async || {
            client.ask_member(&node, &remote, vec!["sid".into()]).await.map(drop)
        })
        .await;
        for time in &mut times.answered {
            *time = (*time - own).max(0.0);
        }
        all.push(times);
    }
    shown.finish_and_clear();
    print_all(&all, json)
}

async fn measure(
    node: NodeAddr,
    count: u32,
    shown: &ProgressBar,
    call: impl AsyncFn() -> Result<(), CallError>,
) -> Times {
    let mut times = Times { node, answered: Vec::new(), lost: None, calls: 0 };
    for _ in 0..count {
        shown.inc(1);
        let began = Instant::now();
        times.calls += 1;
        match call().await {
            Ok(()) => times.answered.push(milliseconds(began.elapsed())),
            Err(why) => {
                // a node that does not answer is not waited for again and again
                times.lost = Some(why);
                break;
            }
        }
    }
    times.answered.sort_by(f64::total_cmp);
    times
}

fn milliseconds(time: Duration) -> f64 {
    time.as_secs_f64() * 1_000.0
}

fn print_all(all: &[Times], json: bool) -> Result<(), Failure> {
    let mut listing =
        Listing::new(&[("SID", 0), ("ADDRESS", 0), ("BEST", 2), ("MEDIAN", 0), ("WORST", 1), ("ANSWERED", 1)]);
    for times in all {
        let sid = times.node.sid().to_string();
        let address = times.node.to_string();
        let best = times.answered.first().copied();
        let worst = times.answered.last().copied();
        let median = best.map(|_| times.median());
        let answered = times.answered.len();
        if json {
            print_json(
                &serde_json::json!({"sid": sid, "address": address, "best": best, "median": median, "worst": worst,
                "answered": answered, "calls": times.calls, "error": times.lost.as_ref().map(ToString::to_string)}),
            )?;
        }
        let text = |time: Option<f64>| time.map_or_else(|| "-".to_owned(), millis);
        let tone = if times.lost.is_some() { Tone::Error } else { Tone::Plain };
        let answered = format!("{answered} of {}", times.calls);
        listing.row(tone, [sid, address, text(best), text(median), text(worst), answered]);
    }
    if !json {
        listing.print()?;
    }
    let lost = all.iter().filter_map(|times| Some((&times.node, times.lost.as_ref()?)));
    let lost = lost.map(|(node, why)| format!("{node}: {why}")).collect::<Vec<String>>();
    lost.is_empty().ok_or_else(|| Failure::Refused(lost.join("; ")))
}
