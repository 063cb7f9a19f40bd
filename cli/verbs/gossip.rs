//! `chinwag gossip`: messages that spread to every member of a group, and functions that a node calls at intervals.

use std::time::Duration;

use chinwag::{
    Call, CallError, ErrorKind, Gid, GroupReply, Remote, Value,
    protocol::value::{Function, Object},
};
use clap::{Args, Subcommand};

use crate::{
    options::values,
    output::{
        escape::plain,
        listing::{Listing, Tone, print_json},
    },
    system::ending::note,
    verbs::{
        call::arguments,
        client::{Client, ConnectArgs, Failure, print},
        cluster,
    },
};

#[derive(Debug, Args)]
#[command(after_help = "Examples:
  chinwag gossip send town math double 21
  chinwag gossip ls town")]
pub(crate) struct GossipArgs {
    #[command(subcommand)]
    verb: GossipVerb,
}

#[derive(Debug, Subcommand)]
enum GossipVerb {
    /// Spread a message, which makes each member call its own service once
    #[command(after_help = "Examples:
  chinwag gossip send town math double 21
  chinwag gossip send shop inventory reserve '{item: \"nut\", count: 2}' --with rack=b --replay")]
    Send {
        /// Group
        gid: Gid,
        /// Service that each member calls
        service: String,
        /// Method
        method: String,
        /// Arguments, as for `chinwag call`
        #[arg(allow_negative_numbers = true)]
        args: Vec<String>,
        /// Let only members with this tag perform it, if the service is an offered actor; may be repeated
        #[arg(long, visible_alias = "tag", value_name = "TAG=VALUE", value_parser = values::tags)]
        with: Vec<values::List<(String, Value)>>,
        /// Let nodes that enter the group later perform it, too
        #[arg(long)]
        replay: bool,
        #[command(flatten)]
        connect: ConnectArgs,
    },
    /// Let the node call a function in JavaScript at intervals; with a data directory, also after a restart
    #[command(after_help = "Examples:
  chinwag gossip at town 10s '() => distribution.town.gossip.send([], {service: \"math\", method: \"tick\"}, () => {})'")]
    At {
        /// Group
        gid: Gid,
        /// Interval, such as 500ms or 10s
        #[arg(value_parser = values::TIME)]
        interval: Duration,
        /// Function without arguments
        function: String,
        #[command(flatten)]
        connect: ConnectArgs,
    },
    /// List the functions that the node calls at intervals
    #[command(visible_alias = "list", after_help = "Examples:\n  chinwag gossip ls town")]
    Ls {
        /// Group
        gid: Gid,
        #[command(flatten)]
        connect: ConnectArgs,
    },
    /// Stop calling a function
    #[command(aliases = ["rem", "remove", "rm", "delete"], after_help = "Examples:\n  chinwag gossip del town 5f0c0f9e-6d0b-4b5e-a3a4-6b0b8a7a0c11")]
    Del {
        /// Group
        gid: Gid,
        /// Name that `at` and `ls` print
        name: String,
        #[command(flatten)]
        connect: ConnectArgs,
    },
}

pub(super) async fn run(args: GossipArgs) -> Result<(), Failure> {
    match args.verb {
        GossipVerb::Send { gid, service, method, args, with, replay, connect } => {
            let mut options = Object::new();
            if replay {
                options.insert("replay", true);
            }
            let with = values::each_once("--with", &with).map_err(Failure::Misuse)?;
            if !with.is_empty() {
                options.insert("with", with.into_iter().collect::<Object>());
            }
            send(gid, &Remote::new(service, method), arguments(&args)?, options, connect).await
        }
        GossipVerb::At { gid, interval, function, connect } => {
            let interval_ms = interval.as_secs_f64() * 1_000.0;
            let json = connect.json;
            let client = Client::new(connect)?;
            let mut arguments = vec![interval_ms.into(), Function::new(function).into()];
            // a reference node has neither a load nor options
            let load =
                client.ask("status", "get", vec!["load".into()]).await.ok().filter(|load| load.as_object().is_some());
            if load.is_some() {
                arguments.push(Object::from_iter([("permanent", true)]).into());
            }
            timer(&client, gid, "at", arguments, json).await?;
            if load.is_none_or(|load| load.get("data.failing").is_none()) {
                note(&format_args!("{} has no data directory, so the timer ends with it", client.node));
            }
            Ok(())
        }
        GossipVerb::Del { gid, name, connect } => {
            let json = connect.json;
            timer(&Client::new(connect)?, gid, "del", vec![name.into()], json).await
        }
        GossipVerb::Ls { gid, connect } => list(gid, connect).await,
    }
}

async fn send(
    gid: Gid,
    remote: &Remote,
    message: Vec<Value>,
    options: Object,
    connect: ConnectArgs,
) -> Result<(), Failure> {
    let json = connect.json;
    let client = Client::new(connect)?;
    let is_for_nobody = cluster::is_empty(&client, &gid).await?;
    if is_for_nobody && options.get("replay").is_none() {
        let why =
            format!("the group {gid} has no members, so the message was not sent; with --replay, later members get it");
        return Err(Failure::Refused(why));
    }
    let mut arguments = vec![Value::from(message), remote.to_value()];
    if !options.is_empty() {
        arguments.push(options.into());
    }
    let answer = client.call(Call::new(gid.clone(), "gossip", "send", arguments)).await?;
    let GroupReply { values, errors } =
        GroupReply::try_from(answer).map_err(|why| Failure::Refused(plain(&why.message)))?;
    let first = values.len();
    // the node remembers its last messages
    let last = client.ask("status", "get", vec!["rumors".into()]).await.ok();
    let calls = format!("{}.{}", remote.service, remote.method);
    let is_sent = |rumor: &&Value| {
        let text = |key: &str| rumor.get(key).and_then(Value::as_str);
        text("gid") == Some(gid.as_str()) && text("calls") == Some(&calls) && text("from").is_none()
    };
    let last = last.as_ref().and_then(Value::as_array).and_then(|rumors| rumors.iter().flatten().find(is_sent));
    let mid = last.and_then(|rumor| rumor.get("mid")).and_then(Value::as_str);
    // a member that is slow, full or silent gets the message later, and one with other tags is not meant
    let has_failed = |why: &CallError| {
        why.is_answer() && !why.is_refused_as(&ErrorKind::Busy) && !why.is_refused_as(&ErrorKind::NoOffer)
    };
    let failed: Vec<_> = errors.iter().filter(|(_, why)| has_failed(why)).collect();
    if json {
        print_json(&serde_json::json!({"mid": mid, "performed": first, "failed": failed.len()}))?;
    } else {
        let mut told = if is_for_nobody {
            format!("the group {gid} has no members; those that enter it while the message is retained perform it")
        } else {
            format!("the message spreads; members that have performed it so far: {first}")
        };
        told.extend(
            failed
                .iter()
                .map(|(sid, why)| format!("\n{}", plain(&format!("{sid} has not: {}: {why}", why.kind.name())))),
        );
        print(&mid.map_or(told.clone(), |mid| format!("{told}\nchinwag trace {mid} shows its way")))?;
    }
    match failed.first() {
        Some((_, why)) if first == 0 && failed.len() == errors.len() => Err(Failure::Refused(format!(
            "{calls} has failed on every member that got it first: {}",
            plain(&why.message)
        ))),
        _ => Ok(()),
    }
}

/// Starts or stops a timer, whose name is the answer.
async fn timer(client: &Client, gid: Gid, method: &str, arguments: Vec<Value>, json: bool) -> Result<(), Failure> {
    let answer = client.call(Call::new(gid, "gossip", method, arguments)).await?.into_value();
    match answer.as_str() {
        Some(name) if !json => print(&plain(name)),
        _ => print_json(&Value::Object(Object::from_iter([("name", answer)]))),
    }
}

async fn list(gid: Gid, connect: ConnectArgs) -> Result<(), Failure> {
    let json = connect.json;
    let timers = Client::new(connect)?.call(Call::new(gid, "gossip", "list", Vec::new())).await?.into_value();
    let mut listing = Listing::new(&[("NAME", 0), ("INTERVAL", 0)]);
    for (name, interval) in timers.as_object().into_iter().flat_map(Object::iter) {
        let interval = interval.as_f64().unwrap_or_default();
        if json {
            print_json(&serde_json::json!({"name": name, "interval": interval}))?
        } else {
            listing.row(
                Tone::Plain,
                [plain(name), humantime::format_duration(Duration::from_millis(interval as u64)).to_string()],
            )
        }
    }
    if json { Ok(()) } else { listing.print() }
}
