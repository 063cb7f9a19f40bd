//! `chinwag leave`: makes a node leave its cluster, or removes a member that does not leave by itself.

use std::time::Duration;

use chinwag::{CallError, Gid, NodeAddr, Remote, Value, protocol::group::Group};
use clap::Args;
use futures_util::{StreamExt as _, stream};

use super::last_copy;
use crate::{
    options::values,
    output::listing::print_json,
    system::ending::print_error,
    verbs::{
        client::{Client, ConnectArgs, Failure, named, print},
        cluster::{self, CALLS, Member, MemberAnswers},
    },
};

#[derive(Debug, Args)]
#[command(after_help = "Examples:
  chinwag leave
  chinwag leave d3272 --connect 10.0.0.1:8080
  chinwag leave --failed --older-than 1h

A node that has left answers calls, is not ready, and takes no further part in membership until `chinwag join` or a restart. To end it,
use `chinwag drain`.")]
pub(crate) struct LeaveArgs {
    /// SID or HOST:PORT of another member, running or not, that is to leave the cluster, and its groups until it joins again
    member: Option<String>,
    /// Make all members forget those that have failed
    #[arg(long, conflicts_with = "member")]
    failed: bool,
    /// Only those that failed at least this long ago, such as 1h
    #[arg(long, value_name = "TIME", requires = "failed", conflicts_with = "member", value_parser = values::TIME)]
    older_than: Option<Duration>,
    /// Go on although the node has the last copy of a group's maps and counters
    #[arg(long, conflicts_with = "failed")]
    force: bool,
    #[command(flatten)]
    connect: ConnectArgs,
}

pub(super) async fn run(args: LeaveArgs) -> Result<(), Failure> {
    let LeaveArgs { member, failed, older_than, force, connect } = args;
    let json = connect.json;
    let client = Client::new(connect)?;
    if failed {
        return forget_failed(&client, older_than, json).await;
    }
    let Some(member) = member else {
        if !force {
            last_copy::check_end_of(&client).await?;
        }
        client.ask("membership", "leave", Vec::new()).await?;
        return if json {
            print_json(&serde_json::json!({"left": client.node.to_string()}))
        } else {
            print(&format!("{} has left its cluster", client.node))
        };
    };
    let members = cluster::members(&client).await?;
    let node = cluster::find(&members, &member)?;
    let find = |node: &NodeAddr| members.iter().find(|member| member.node.is_same_node(node));
    let Some(removed) = find(&node) else {
        return Err(Failure::Refused(format!("{} knows no member {member}", client.node)));
    };
    if !force && removed.status == "alive" && takes_part(removed) {
        last_copy::check_end_of(&client.of(removed.node.clone())).await?;
    }
    let mut targets = cluster::targets(&client, &Gid::all()).await?;
    targets.retain(|target| !target.node.is_same_node(&node));
    // the answer of a member that nobody has ever heard from is not worth waiting for
    targets.retain(|target| find(&target.node).is_none_or(|member| member.status != "unreachable"));
    let groups = client.ask("status", "get", vec!["groups".into()]).await?;
    let is_told = tell(&client, removed).await?;
    let removing = stream::iter(targets).map(async |target| {
        let answer =
            remove(&client, &target.node, find(&target.node).is_some_and(takes_part), &node, is_told, &groups).await;
        (target, answer.map(|()| Value::Null))
    });
    MemberAnswers::of(removing.buffer_unordered(CALLS)).await.report(&format!("have removed {member}"), json)
}

/// Makes all members forget those that the node lists as failed. Passive members have removed them at their verdicts.
async fn forget_failed(client: &Client, age: Option<Duration>, json: bool) -> Result<(), Failure> {
    let members = cluster::members(client).await?;
    let latest = age.map_or(f64::INFINITY, |age| cluster::now() - age.as_secs_f64() * 1_000.0);
    let is_old = |member: &&Member| member.status == "failed" && member.since.is_none_or(|since| since <= latest);
    let failed = Vec::from_iter(members.iter().filter(is_old).map(|member| member.node.to_value()));
    let targets = members.iter().filter(|member| member.is_present() && takes_part(member)).map(Member::target);
    let remove = Remote::new("membership", "remove");
    let removing = stream::iter(targets).map(async |target| {
        let answer = client.ask_member(&target.node, &remove, vec![failed.clone().into()]).await;
        (target, answer)
    });
    let outcome = MemberAnswers::of(removing.buffer_unordered(CALLS)).await;
    if json {
        print_json(&serde_json::json!({"forgotten": failed.len()}))?;
    }
    outcome.report(&format!("have forgotten {} that had failed", failed.len()), json)
}

/// Whether a member has the service `membership`. A reference node exits if it is asked for a service that it lacks.
fn takes_part(member: &Member) -> bool {
    member.life > 0.0
}

/// Makes a member leave if it runs, because it would otherwise contradict its removal. Returns whether it has left.
async fn tell(client: &Client, member: &Member) -> Result<bool, Failure> {
    if !member.is_present() || !takes_part(member) {
        return Ok(false);
    }
    match client.ask_member(&member.node, &Remote::new("membership", "leave"), Vec::new()).await {
        Ok(_) => Ok(true),
        Err(why) if why.is_answer() => Err(Failure::Refused(format!("{} does not leave: {}", member.sid, named(&why)))),
        Err(why) => {
            print_error(&format!("{} was not told, and comes back if it still runs: {}", member.sid, named(&why)));
            Ok(false)
        }
    }
}

/// Makes one member remove a node from all of its groups. A member that cannot do that at once removes it from each of `groups`.
async fn remove(
    client: &Client,
    on: &NodeAddr,
    takes_part: bool,
    node: &NodeAddr,
    is_told: bool,
    groups: &Value,
) -> Result<(), CallError> {
    if takes_part {
        return client.ask_member(on, &Remote::new("membership", "remove"), vec![node.to_value()]).await.map(drop);
    }
    if is_told {
        // the farewell reaches the member
        return Ok(());
    }
    for gid in groups.as_object().into_iter().flat_map(|groups| groups.keys()) {
        let set = match client.ask_member(on, &Remote::new("groups", "get"), vec![gid.into()]).await {
            Ok(set) => Group::from_peer(&set)?,
            // it does not know the group
            Err(why) if why.is_answer() => continue,
            Err(why) => return Err(why),
        };
        // a member that has removed a failed node still remembers it under its SID
        let sid = set.sid_of(&node.key()).cloned().unwrap_or_else(|| set.sid_for(&node.nid()));
        client.ask_member(on, &Remote::new("groups", "rem"), vec![gid.into(), sid.as_str().into()]).await?;
    }
    Ok(())
}
