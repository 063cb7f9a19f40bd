//! `chinwag join`: makes a running node join the cluster of another one.

use std::time::Duration;

use chinwag::{Gid, NodeAddr, Remote, Value, protocol::group::Group};
use chinwag_protocol::join::STRANGER;
use clap::Args;
use tokio::time::{Instant, sleep};

use crate::{
    options::values,
    output::{listing::print_json, waiting::waiting},
    verbs::{
        client::{Client, ConnectArgs, Failure, named, print},
        cluster::{self, Member},
    },
};

/// How often the node is asked whether it knows the other one.
const POLL_INTERVAL: Duration = Duration::from_millis(50);

#[derive(Debug, Args)]
#[command(after_help = "Examples:
  chinwag join 10.0.0.1:8080
  chinwag join 10.0.0.1:8080 --connect 10.0.0.7:8080 --secret-file town.key

Two clusters of one name become one. A node that is started with --join tries again until the other one answers; this command tries once.
A node that has left takes part again.")]
pub(crate) struct JoinArgs {
    /// Any node of the other cluster
    #[arg(value_name = "HOST:PORT", value_parser = values::address)]
    other: NodeAddr,
    #[command(flatten)]
    connect: ConnectArgs,
}

pub(super) async fn run(args: JoinArgs) -> Result<(), Failure> {
    let JoinArgs { other, connect } = args;
    let json = connect.json;
    let client = Client::new(connect)?;
    let end = Instant::now() + client.timeout;
    // this says why a node cannot be reached, which the membership only logs
    let sid = client.ask_member(&other, &Remote::new("status", "get"), vec!["sid".into()]).await;
    if let Err(why) = sid {
        let Failure::Refused(why) = client.failure(&why).await else {
            return Err(Failure::NotReached(named(&why)));
        };
        return Err(Failure::Refused(format!("{} cannot call {other}: {why}", client.node)));
    }
    let me = client.stated_address().await?;
    if cluster::members(&client).await?.iter().any(|member| member.node.is_same_node(&me) && member.status == "left") {
        client.ask("membership", "rejoin", Vec::new()).await?;
    }
    let known_here = known_nodes(&client, &me).await;
    let known_there = known_nodes(&client, &other).await;
    readmit(&client, &me, &known_here, &other).await;
    readmit(&client, &other, &known_there, &me).await;
    if !known_there.is_empty() {
        // A seed tells the newcomer who has recently gone, so the node that knows more is the seed.
        let (newcomer, seed) = if known_there.len() < known_here.len() { (&other, &me) } else { (&me, &other) };
        join_through(&client, newcomer, seed).await?;
    }
    client.ask("groups", "add", vec!["all".into(), other.to_value()]).await?;
    let _shown = waiting(format!("waiting until {} and {other} know each other", client.node));
    loop {
        let members = cluster::members(&client).await?;
        let is_alive = |member: &Member| member.node.is_same_node(&other) && member.status == "alive";
        if members.iter().any(is_alive) && knows(&client, &other, &me).await {
            let alive = members.iter().filter(|member| member.status == "alive").count();
            return if json {
                print_json(&serde_json::json!({"members": alive}))
            } else {
                print(&format!("{} and {other} are in one cluster; {alive} members are alive", client.node))
            };
        }
        if Instant::now() >= end {
            let why = format!(
                "{other} answers, and is no member yet; the log of {} says why (different names of clusters, for example). If one \
                 of the two has left, run this command on that one, or restart it",
                client.node
            );
            return Err(Failure::Refused(why));
        }
        sleep(POLL_INTERVAL).await;
    }
}

/// Whether a node has another one in the group of all nodes.
async fn knows(client: &Client, node: &NodeAddr, other: &NodeAddr) -> bool {
    let view = client.ask_member(node, &Remote::new("groups", "get"), vec!["all".into()]).await;
    view.and_then(|view| Group::from_peer(&view)).is_ok_and(|group| group.contains(&other.key()))
}

/// Returns the entries of a node's `membership.list`, or none if it has no such list.
async fn known_nodes(client: &Client, on: &NodeAddr) -> Vec<Value> {
    // a reference node exits if it is asked for a service that it lacks, and does not know this key
    if client.ask_member(on, &Remote::new("status", "get"), vec!["about".into()]).await.is_err() {
        return Vec::new();
    }
    let list = client.ask_member(on, &Remote::new("membership", "list"), Vec::new()).await.unwrap_or_default();
    list.as_object().map(|list| list.values().cloned().collect()).unwrap_or_default()
}

/// Makes a node join as through a seed. Fails only if the two clusters can never merge. After other errors, such as that of a node
/// without membership, the nodes may still meet by `groups.add`.
async fn join_through(client: &Client, newcomer: &NodeAddr, seed: &NodeAddr) -> Result<(), Failure> {
    match client.ask_member(newcomer, &Remote::new("membership", "join"), vec![seed.to_value()]).await {
        Err(why) if why.kind.name() == STRANGER => Err(Failure::Refused(named(&why))),
        _ => Ok(()),
    }
}

/// Adds a node to `all` on every member of another one's cluster, if an operator has removed it there. `known` is that one's list.
async fn readmit(client: &Client, on: &NodeAddr, known: &[Value], node: &NodeAddr) {
    let is_removed = |entry: &Value| {
        entry.get("status").and_then(Value::as_str) == Some("expelled")
            && NodeAddr::from_value(entry).is_ok_and(|at| at.is_same_node(node))
    };
    if known.iter().any(is_removed) {
        let mut add = Remote::new("groups", "add");
        add.gid = Gid::all();
        // If this fails, the command reports that the two have not met.
        let _ = client.ask_member(on, &add, vec!["all".into(), node.to_value()]).await;
    }
}
