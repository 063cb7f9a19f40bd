//! `chinwag trace`: how a message of gossip travelled from node to node.

use std::collections::BTreeMap;

use chinwag::{Gid, Remote, Value};
use clap::Args;

use crate::{
    output::{
        escape::plain,
        listing::{Listing, Tone, age, millis, print_json},
    },
    system::ending::fail,
    verbs::{
        client::{Client, ConnectArgs, Failure, print},
        cluster::{self, MemberAnswers},
    },
};

#[derive(Debug, Args)]
#[command(after_help = "Examples:
  chinwag trace
  chinwag trace 8bc87195543731af41b69c3e253ebb111bff7122f9e1b323d35a18cbbb3d79ee/1763841270123/7

Each node remembers how its last 64 messages came to it. HOP says how many nodes had passed the message on, AFTER how long nodes had held \
it by then, without the time on the network, and AGAIN how many times it came once more. Each group numbers its own messages, \
so one id can have a table for each of several groups.")]
pub(crate) struct TraceArgs {
    /// Id of the message; without it, the last messages of the node are listed
    mid: Option<String>,
    #[command(flatten)]
    connect: ConnectArgs,
}

pub(super) async fn run(args: TraceArgs) -> Result<(), Failure> {
    let TraceArgs { mid, connect } = args;
    let json = connect.json;
    let client = Client::new(connect)?;
    match mid {
        None => list(&client, json).await,
        Some(mid) => trace(&client, &mid, json).await,
    }
}

fn text(rumor: &Value, key: &str) -> String {
    plain(rumor.get(key).and_then(Value::as_str).unwrap_or("-"))
}

fn number(rumor: &Value, key: &str) -> f64 {
    rumor.get(key).and_then(Value::as_f64).unwrap_or_default()
}

async fn list(client: &Client, json: bool) -> Result<(), Failure> {
    let rumors = client.ask("status", "get", vec!["rumors".into()]).await?;
    let mut listing = Listing::new(&[("GROUP", 1), ("CALLS", 0), ("FROM", 1), ("AGO", 0), ("MID", 0)]);
    let now = cluster::now();
    for rumor in rumors.as_array().into_iter().flat_map(|rumors| rumors.iter().flatten()) {
        if json {
            print_json(rumor)?
        } else {
            let [gid, calls, from, mid] = ["gid", "calls", "from", "mid"].map(|key| text(rumor, key));
            listing.row(Tone::Plain, [gid, calls, from, age(now - number(rumor, "at")), mid]);
        }
    }
    if json { Ok(()) } else { listing.print() }
}

async fn trace(client: &Client, mid: &str, json: bool) -> Result<(), Failure> {
    let targets = cluster::targets(client, &Gid::all()).await?;
    let remote = Remote::new("status", "get");
    let arguments = ["rumors".into(), mid.into()];
    let outcome = MemberAnswers::of(cluster::ask_each(client, targets, &remote, &arguments)).await;
    let mut ways: BTreeMap<String, Way> = BTreeMap::new();
    for (target, rumors) in &outcome.done {
        let sid = target.sids.first().cloned().unwrap_or_default();
        for rumor in rumors.as_array().into_iter().flat_map(|rumors| rumors.iter().flatten()) {
            ways.entry(text(rumor, "gid")).or_default().entry(sid.clone()).or_insert_with(|| rumor.clone());
        }
    }
    for (target, why) in &outcome.failed {
        fail(&format!("{}: {why}", target.sids.join(", ")));
    }
    if ways.is_empty() {
        return Err(Failure::Refused(format!("no member remembers a message {mid}")));
    }
    for (index, (gid, way)) in ways.iter().enumerate() {
        if json {
            print_steps(way)?;
            continue;
        }
        let gap = if index == 0 { "" } else { "\n" };
        let calls = way.values().next().map(|rumor| text(rumor, "calls")).unwrap_or_default();
        print(&format!("{gap}{calls} in {gid}\n"))?;
        table(way).print()?;
        print(&format!("\n{} of {} living nodes remember it", way.len(), outcome.done.len()))?;
    }
    Ok(())
}

/// How one message came to each node, by SID.
type Way = BTreeMap<String, Value>;

/// Returns the nodes of a way in the order of their hops, and then of the message's age.
fn steps(way: &Way) -> Vec<(&String, &Value)> {
    let mut steps = Vec::from_iter(way);
    steps.sort_by_key(|(_, rumor)| (number(rumor, "hop") as u64, (number(rumor, "age") * 1_000.0) as u64));
    steps
}

fn print_steps(way: &Way) -> Result<(), Failure> {
    for (sid, rumor) in steps(way) {
        let [gid, from] = ["gid", "from"].map(|key| rumor.get(key).and_then(Value::as_str));
        let [hop, after, again] = ["hop", "age", "again"].map(|key| number(rumor, key));
        let hop = hop as u64;
        print_json(
            &serde_json::json!({"gid": gid, "hop": hop, "sid": sid, "from": from, "after": after, "again": again}),
        )?;
    }
    Ok(())
}

fn table(way: &Way) -> Listing {
    let mut listing = Listing::new(&[("HOP", 0), ("SID", 0), ("FROM", 0), ("AFTER", 0), ("AGAIN", 1)]);
    for (sid, rumor) in steps(way) {
        let [hop, after, again] = ["hop", "age", "again"].map(|key| number(rumor, key));
        listing.row(Tone::Plain, [hop.to_string(), sid.clone(), text(rumor, "from"), millis(after), again.to_string()]);
    }
    listing
}
