//! `chinwag groups`: the groups that a node knows, and changes of groups on all their members.

use std::collections::BTreeMap;

use bytesize::ByteSize;
use chinwag::{
    Answer, Call, CallError, Gid, GroupConfig, NodeAddr, Remote, Value,
    protocol::{
        Chance,
        group::Group,
        overlay::{Neighbours, Overlay},
        value::Object,
    },
};
use clap::{Args, Subcommand};
use futures_util::stream;

use super::{
    last_copy,
    names::{self, Place},
    plural::counted,
};
use crate::{
    options::{typed, values},
    output::{
        escape::plain,
        listing::{Listing, Tone, print_json},
    },
    system::ending::note,
    verbs::{
        client::{Client, ConnectArgs, Failure, print},
        cluster::{self, MemberAnswers, Target},
    },
};

#[derive(Debug, Args)]
#[command(after_help = "Examples:
  chinwag groups ls
  chinwag groups put town 10.0.0.1:8080 10.0.0.2:8080 --option subset=log")]
pub(crate) struct GroupsArgs {
    #[command(subcommand)]
    verb: GroupsVerb,
}

#[derive(Debug, Subcommand)]
enum GroupsVerb {
    /// List the groups that the node knows
    #[command(visible_alias = "list", after_help = "Examples:\n  chinwag groups ls --json")]
    Ls {
        #[command(flatten)]
        connect: ConnectArgs,
    },
    /// List the members of a group, as the node sees them
    #[command(after_help = "Examples:\n  chinwag groups get town")]
    Get {
        /// Group
        gid: Gid,
        #[command(flatten)]
        connect: ConnectArgs,
    },
    /// Make nodes a group, on each of them and on the connected node
    #[command(after_help = "Examples:
  chinwag groups put town 8bc87 d3272
  chinwag groups put town 127.0.0.1:8080 127.0.0.1:8081 127.0.0.1:8082 --overlay ring")]
    Put {
        /// Group
        gid: Gid,
        /// SIDs of members, or addresses
        #[arg(value_name = "NODE", required = true, value_delimiter = ',')]
        nodes: Vec<String>,
        /// Option of the group, such as subset=log or tick=100; may be repeated
        #[arg(long, value_name = "NAME=VALUE", value_parser = options)]
        option: Vec<values::List<(String, Value)>>,
        /// Overlay, which decides which members each node knows: line, ring, star, torus, hypercube, regular:K, or clique for
        /// everybody
        #[arg(long, value_name = "OVERLAY", default_value = "clique", value_parser = values::word::<Overlay>)]
        overlay: Overlay,
        /// Go on although none of the nodes can take the group's maps and counters
        #[arg(long)]
        force: bool,
        #[command(flatten)]
        connect: ConnectArgs,
    },
    /// Add a node to a group, on all members
    #[command(after_help = "Examples:\n  chinwag groups add town 10.0.0.3:8080")]
    Add {
        /// Group
        gid: Gid,
        /// SID of a member, or its address
        node: String,
        #[command(flatten)]
        connect: ConnectArgs,
    },
    /// Remove a node from a group, on all members
    #[command(after_help = "Examples:\n  chinwag groups rem town d3272")]
    Rem {
        /// Group
        gid: Gid,
        /// SID that the node has in the group, or its address
        sid: String,
        /// Go on although the node has the last copy of the group's maps and counters
        #[arg(long)]
        force: bool,
        #[command(flatten)]
        connect: ConnectArgs,
    },
    /// Delete a group with its maps and counters, on all members
    #[command(after_help = "Examples:\n  chinwag groups del town --dry-run\n  chinwag groups del town")]
    Del {
        /// Group
        gid: Gid,
        /// Only say what would be dropped
        #[arg(long)]
        dry_run: bool,
        #[command(flatten)]
        connect: ConnectArgs,
    },
}

/// Reads options of a group. Unlike that of a tag, a number is a number in any spelling.
fn options(text: &str) -> Result<values::List<(String, Value)>, !> {
    let option = |text: &str| {
        let (name, value) = values::tag(text);
        let number = text.split_once('=').and_then(|(_, typed)| serde_json::from_str::<f64>(typed).ok());
        (name, number.map_or(value, Value::from))
    };
    Ok(values::tag_texts(text).into_iter().map(option).collect())
}

pub(super) async fn run(args: GroupsArgs) -> Result<(), Failure> {
    match args.verb {
        GroupsVerb::Ls { connect } => list(connect).await,
        GroupsVerb::Get { gid, connect } => get(&gid, connect).await,
        GroupsVerb::Put { gid, nodes, option, overlay, force, connect } => {
            let json = connect.json;
            let config = configuration(&gid, values::each_once("--option", &option).map_err(Failure::Misuse)?)?;
            let client = Client::new(connect)?;
            let nodes = find_all(&client, &nodes).await?;
            if !force {
                last_copy::check_edit(&client, &gid, &nodes).await?;
            }
            put(&client, config, nodes, overlay, json).await
        }
        GroupsVerb::Add { gid, node, connect } => add(&gid, &node, connect).await,
        GroupsVerb::Rem { gid, sid, force, connect } => {
            let json = connect.json;
            let client = Client::new(connect)?;
            // the connected node need not hold the group
            let targets = cluster::targets_anywhere(&client, &gid).await;
            let sid = key_of(targets.as_deref().unwrap_or_default(), sid);
            if let Some(targets) = &targets {
                note_if_unknown(&client, &gid, targets, &sid).await;
                if !force {
                    let staying = targets.iter().filter(|target| target.sids != [sid.as_str()]);
                    last_copy::check_edit(&client, &gid, &Vec::from_iter(staying.map(|target| target.node.clone())))
                        .await?;
                }
            }
            change(
                &client,
                &gid,
                "rem",
                vec![gid.as_str().into(), sid.as_str().into()],
                &format!("have removed {sid}"),
                json,
            )
            .await
        }
        GroupsVerb::Del { gid, dry_run: true, connect } => {
            let json = connect.json;
            let client = Client::new(connect)?;
            let held = held(&client, &gid).await?;
            let text = format!("deleting {gid} would drop {}", described(held));
            if json { print_json(&BTreeMap::from(held)) } else { print(&text) }
        }
        GroupsVerb::Del { gid, dry_run: false, connect } => {
            let json = connect.json;
            change(
                &Client::new(connect)?,
                &gid,
                "del",
                vec![gid.as_str().into()],
                &format!("have deleted the group {gid}"),
                json,
            )
            .await
        }
    }
}

async fn list(connect: ConnectArgs) -> Result<(), Failure> {
    let json = connect.json;
    let groups = Client::new(connect)?.ask("status", "get", vec!["groups".into()]).await?;
    let mut groups: Vec<(&str, f64)> = groups
        .as_object()
        .into_iter()
        .flat_map(Object::iter)
        .map(|(gid, members)| (gid, members.as_f64().unwrap_or_default()))
        .collect();
    groups.sort_by_key(|(gid, _)| *gid);
    let mut listing = Listing::new(&[("GROUP", 0), ("MEMBERS", 0)]);
    for (gid, members) in groups {
        if json {
            print_json(&Value::Object(Object::from_iter([("gid", Value::from(gid)), ("members", members.into())])))?
        } else {
            listing.row(Tone::Plain, [plain(gid), members.to_string()])
        }
    }
    if json { Ok(()) } else { listing.print() }
}

async fn get(gid: &Gid, connect: ConnectArgs) -> Result<(), Failure> {
    let json = connect.json;
    let client = Client::new(connect)?;
    let mut targets = cluster::targets(&client, gid).await?;
    targets.sort_by(|one, other| one.sids.cmp(&other.sids));
    let mut listing = Listing::new(&[("SID", 0), ("ADDRESS", 0)]);
    for Target { sids, node } in targets {
        for sid in sids {
            if json {
                print_json(&Value::Object(Object::from_iter([("sid", sid), ("address", node.to_string())])))?
            } else {
                listing.row(Tone::Plain, [sid, node.to_string()])
            }
        }
    }
    if json { Ok(()) } else { listing.print() }
}

fn configuration(gid: &Gid, options: Vec<(String, Value)>) -> Result<GroupConfig, Failure> {
    let mut config = GroupConfig::new(gid.clone());
    for (name, value) in options {
        config = config.with(&name, value);
    }
    typed::check_group_options("groups", "put", &[config.to_value()]).map_err(Failure::Misuse)?;
    Ok(config)
}

/// Returns the nodes that SIDs or addresses name.
async fn find_all(client: &Client, nodes: &[String]) -> Result<Vec<NodeAddr>, Failure> {
    let members =
        if nodes.iter().any(|node| !node.contains(':')) { cluster::members(client).await? } else { Vec::new() };
    nodes.iter().map(|node| cluster::find(&members, node)).collect()
}

async fn put(
    client: &Client,
    config: GroupConfig,
    nodes: Vec<NodeAddr>,
    overlay: Overlay,
    json: bool,
) -> Result<(), Failure> {
    let count = u32::try_from(nodes.len()).unwrap_or(u32::MAX);
    // the same overlay whenever the command is repeated
    let neighbours = overlay.neighbours(count, &mut Chance::new(1)).map_err(|why| Failure::Misuse(why.to_string()))?;
    let view = |number: u32| -> Vec<NodeAddr> {
        let known = (0..count).filter(|&other| other == number || knows(&neighbours, number, other));
        known.filter_map(|other| nodes.get(other as usize).cloned()).collect()
    };
    let whole = Group::from(nodes.clone()).to_value();
    let what = format!("are the group {}", config.gid);
    if let Some(mut answers) = edit(client, "put", &[config.to_value(), whole.clone()]).await? {
        // an overlay then narrows the view of each node
        if overlay == Overlay::Clique {
            // the other answers are those of former members
            answers.retain(|sid, _| whole.get(sid).is_some());
            return report(answers, &what, json);
        }
    } else if !nodes.iter().any(|node| node.is_same_node(&client.node)) {
        // so that the group can be called through this node
        client.ask("groups", "put", vec![config.to_value(), whole.clone()]).await?;
    }
    let remote = Remote::new("groups", "put");
    let putting = nodes.iter().zip(0_u32..).map(|(node, number)| {
        let remote = &remote;
        let view = Group::from(view(number)).to_value();
        let config = config.to_value();
        let target = Target { sids: vec![node.sid().to_string()], node: node.clone() };
        async move {
            let answer = client.ask_member(&target.node, remote, vec![config, view]).await;
            (target, answer)
        }
    });
    let putting = stream::FuturesUnordered::from_iter(putting);
    MemberAnswers::of(putting).await.report(&what, json)
}

fn knows(neighbours: &Neighbours, number: u32, other: u32) -> bool {
    neighbours.of(number).any(|neighbour| neighbour == other)
}

async fn add(gid: &Gid, node: &str, connect: ConnectArgs) -> Result<(), Failure> {
    let json = connect.json;
    let client = Client::new(connect)?;
    let node = if node.contains(':') {
        cluster::find(&[], node)?
    } else {
        cluster::find(&cluster::members(&client).await?, node)?
    };
    let what = format!("know {} in the group {gid}", node.sid());
    if let Some(answers) = edit(&client, "add", &[gid.as_str().into(), node.to_value()]).await? {
        return report(answers, &what, json);
    }
    // the connected node may be no member
    let set = client.ask("groups", "add", vec![gid.as_str().into(), node.to_value()]).await?;
    let (newcomer, members): (Vec<Target>, Vec<Target>) =
        cluster::targets(&client, gid).await?.into_iter().partition(|target| target.node.is_same_node(&node));
    let put = Remote::new("groups", "put");
    let add = Remote::new("groups", "add");
    // the newcomer learns the whole group
    let mut outcome = MemberAnswers::of(cluster::ask_each(&client, newcomer, &put, &[gid.as_str().into(), set])).await;
    let added =
        MemberAnswers::of(cluster::ask_each(&client, members, &add, &[gid.as_str().into(), node.to_value()])).await;
    outcome.done.extend(added.done);
    outcome.failed.extend(added.failed);
    outcome.report(&what, json)
}

/// Returns the key of the member that a SID or an address names.
fn key_of(targets: &[Target], member: String) -> String {
    let Some(node) = member.contains(':').then(|| cluster::find(&[], &member).ok()).flatten() else {
        return member;
    };
    if targets.iter().any(|target| target.sids.contains(&member)) {
        return member;
    }
    let listed = targets.iter().find(|target| target.node.is_same_node(&node));
    // a member that is away is not listed
    listed.and_then(|target| target.sids.first().cloned()).unwrap_or_else(|| node.sid().to_string())
}

/// Warns of a removal that may change nothing. It is no error, so that it can be repeated.
async fn note_if_unknown(client: &Client, gid: &Gid, targets: &[Target], key: &str) {
    if !targets.iter().flat_map(|target| &target.sids).any(|sid| sid == key)
        && cluster::members(client).await.is_ok_and(|members| members.iter().all(|member| member.sid != key))
    {
        let advice = if gid.is_all() {
            "Other nodes that know it remove it".to_owned()
        } else {
            format!("To remove a forgotten one that was started with --group, put {gid} without it")
        };
        note(&format_args!("{} knows no member {key}. {advice}", client.node));
    }
}

/// Has the connected node make an edit. Returns each member's error, or null, by SID. Returns `None` if the node has no rosters, so that
/// the command has to call each member itself.
async fn edit(client: &Client, method: &str, arguments: &[Value]) -> Result<Option<BTreeMap<String, Value>>, Failure> {
    let call = Call::new(Gid::all(), "groups", "change", [&[method.into()], arguments].concat());
    match client.try_call(call, client.timeout).await.map(Answer::into_value) {
        Ok(answers) => {
            let answers = answers.as_object().into_iter().flat_map(Object::iter);
            Ok(Some(answers.map(|(sid, answer)| (sid.to_owned(), answer.clone())).collect()))
        }
        Err(why) if why.lacks_method() => Ok(None),
        Err(why) => Err(client.failure(&why).await),
    }
}

fn report(answers: BTreeMap<String, Value>, what: &str, json: bool) -> Result<(), Failure> {
    let members = answers.len();
    let failed = answers.into_iter().filter(|(_, answer)| !answer.is_nullish());
    cluster::report(members, failed.map(|(sid, why)| (sid, CallError::from_value(why))).collect(), what, json)
}

/// What a group holds, as counts with their names.
type Held = [(&'static str, u64); 5];

/// Asks the connected node what a group holds, or else a member.
async fn held(client: &Client, gid: &Gid) -> Result<Held, Failure> {
    let client = client.of(match names::place_in(client, gid).await? {
        Place::Outside { member: Some(member), .. } => member,
        Place::Inside | Place::Outside { member: None, .. } => client.node.clone(),
    });
    let (maps, counters) = names::values(&client, gid).await?;
    let topics = names::of(&client, gid, "topics").await?;
    let sum = |of: &[Value], key| of.iter().filter_map(|entry| entry.get(key)?.as_f64()).sum::<f64>() as u64;
    Ok([
        ("maps", maps.len() as u64),
        ("keys", sum(&maps, "entries")),
        ("counters", counters.len() as u64),
        ("bytes", sum(&maps, "bytes") + sum(&counters, "bytes")),
        ("topics", topics.len() as u64),
    ])
}

fn described([(_, maps), (_, keys), (_, counters), (_, bytes), (_, topics)]: Held) -> String {
    let maps = counted(maps, "map");
    let keys = counted(keys, "key");
    let counters = counted(counters, "counter");
    format!(
        "{maps} with {keys} and {counters} ({}), and the subscriptions to {}",
        ByteSize(bytes),
        counted(topics, "topic")
    )
}

/// Changes a group on all members, and on the connected node, which may be no member.
async fn change(
    client: &Client,
    gid: &Gid,
    method: &str,
    arguments: Vec<Value>,
    what: &str,
    json: bool,
) -> Result<(), Failure> {
    // a reference node does not say what it holds
    if method == "del"
        && let Ok(held) = held(client, gid).await
        && held.iter().any(|(_, count)| *count > 0)
    {
        note(&format!("this drops {}", described(held)));
    }
    if let Some(answers) = edit(client, method, &arguments).await? {
        return report(answers, what, json);
    }
    let targets = cluster::targets(client, gid).await?;
    if !targets.iter().any(|target| target.node.is_same_node(&client.node)) {
        client.ask("groups", method, arguments.clone()).await?;
    }
    let remote = Remote::new("groups", method);
    MemberAnswers::of(cluster::ask_each(client, targets, &remote, &arguments)).await.report(what, json)
}
