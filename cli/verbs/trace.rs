//! `chinwag trace`: how a message of gossip travelled from node to node.

use std::collections::BTreeMap;

use chinwag::{Gid, Remote, Value};
use clap::Args;

use crate::{
    output::{
        escape::plain,
        listing::{Listing, Tone, age, millis, print_json},
    },
    system::ending::print_error,
    verbs::{
        client::{Client, ConnectArgs, Failure, print},
        cluster::{self, MemberAnswers},
    },
};

#[derive(Debug, Args)]
#[command(after_help = "Examples:
  chinwag trace
  chinwag trace 8bc87195543731af41b69c3e253ebb111bff7122f9e1b323d35a18cbbb3d79ee/1763841270123/7

Each node remembers how its last 64 messages came to it. HOP says how many nodes had passed the message on, AFTER how long after its \
start it came, by the clocks of the nodes, and AGAIN how many times it came once more. Each group numbers its own messages, \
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
        print_error(&format!("{}: {why}", target.sids.join(", ")));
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

/// How a message came to one node.
struct TracedHop<'a> {
    sid: &'a str,
    rumor: &'a Value,
    hop: u64,
    /// The milliseconds since the message was started.
    after: f64,
}

/// Returns the steps of a way in the order of their hops, and then of their times.
///
/// The times are those of the dashboard (`timed` in `actors/page/ring.js`). Clocks differ, so a node has the message no sooner than the
/// one that told it, and no sooner than the age of the message says. If the origin is no member, the first node stands in for it.
fn steps(way: &Way) -> Vec<TracedHop<'_>> {
    let sender = |rumor: &Value| rumor.get("from").and_then(Value::as_str).map(str::to_owned);
    let first = way.values().min_by(|one, other| number(one, "at").total_cmp(&number(other, "at")));
    let Some(origin) = way.values().find(|rumor| sender(rumor).is_none()).or(first) else { return Vec::new() };
    let mut steps = Vec::new();
    for (sid, rumor) in way {
        // two nodes that have restarted can name each other as senders
        let senders = std::iter::successors(Some(rumor), |told| way.get(&sender(told)?)).take(way.len());
        let times = senders
            .take_while(|told| !std::ptr::eq(*told, origin))
            .map(|told| (number(told, "at") - number(origin, "at")).max(number(told, "age")));
        let after = (times.fold(0.0, f64::max) * 1_000.0).round() / 1_000.0;
        steps.push(TracedHop { sid, rumor, hop: number(rumor, "hop") as u64, after });
    }
    steps.sort_by(|one, other| one.hop.cmp(&other.hop).then(one.after.total_cmp(&other.after)));
    steps
}

fn print_steps(way: &Way) -> Result<(), Failure> {
    for TracedHop { sid, rumor, hop, after } in steps(way) {
        let [gid, from] = ["gid", "from"].map(|key| rumor.get(key).and_then(Value::as_str));
        let [age, again] = ["age", "again"].map(|key| number(rumor, key));
        print_json(
            &serde_json::json!({"gid": gid, "hop": hop, "sid": sid, "from": from, "after": after, "age": age, "again": again}),
        )?;
    }
    Ok(())
}

fn table(way: &Way) -> Listing {
    let mut listing = Listing::new(&[("HOP", 0), ("SID", 0), ("FROM", 0), ("AFTER", 0), ("AGAIN", 1)]);
    for TracedHop { sid, rumor, hop, after } in steps(way) {
        let again = number(rumor, "again").to_string();
        listing.row(Tone::Plain, [hop.to_string(), sid.to_owned(), text(rumor, "from"), millis(after), again]);
    }
    listing
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn times(hearings: serde_json::Value) -> Vec<(String, f64)> {
        let hearings = hearings.as_object().unwrap().iter();
        let way = Way::from_iter(hearings.map(|(sid, rumor)| (sid.clone(), Value::from_json(rumor.clone()))));
        steps(&way).into_iter().map(|step| (step.sid.to_owned(), step.after)).collect()
    }

    #[test]
    fn a_time_counts_from_the_origin_and_is_not_before_that_of_the_sender_or_the_age() {
        let found = times(json!({
            "origin": {"at": 1_000.0, "hop": 0, "age": 0},
            "relay": {"at": 1_010.5, "hop": 1, "age": 0, "from": "origin"},
            "slow clock": {"at": 900.0, "hop": 2, "age": 0, "from": "relay"},
            "old": {"at": 1_012.0, "hop": 2, "age": 30, "from": "relay"},
        }));
        let expected = [("origin", 0.0), ("relay", 10.5), ("slow clock", 10.5), ("old", 30.0)];
        assert_eq!(found, expected.map(|(sid, time)| (sid.to_owned(), time)));
    }

    #[test]
    fn without_its_origin_a_way_counts_from_its_first_node_even_if_senders_form_a_circle() {
        let found = times(json!({
            "a": {"at": 1_004.0, "hop": 1, "age": 0, "from": "outsider"},
            "b": {"at": 1_006.0, "hop": 2, "age": 0, "from": "c"},
            "c": {"at": 1_009.0, "hop": 3, "age": 0, "from": "b"},
        }));
        assert_eq!(Vec::from_iter(found.into_iter().map(|(_, time)| time)), [0.0, 5.0, 5.0]);
    }
}
