//! `chinwag map` and `chinwag counter`: the values that the members of a group share.

use chinwag::{Call, Gid, Value};
use clap::{Args, Subcommand};

use super::{
    backup,
    following::{follow, json, text},
    names,
    writing::Write,
};
use crate::{
    output::escape::plain,
    verbs::{
        call::{data, print_value, written},
        client::{Client, ConnectArgs, Failure, write},
    },
};

#[derive(Debug, Args)]
#[command(after_help = "Examples:
  chinwag map set shop flags dark-mode true
  chinwag map get shop flags dark-mode
  chinwag map watch shop flags")]
pub(crate) struct MapArgs {
    #[command(subcommand)]
    verb: MapVerb,
}

#[derive(Debug, Args)]
struct Which {
    /// Group
    gid: Gid,
    /// Name of the map
    map: String,
    #[command(flatten)]
    connect: ConnectArgs,
}

#[derive(Debug, Subcommand)]
enum MapVerb {
    /// Set a key on all members
    #[command(alias = "put", after_help = "Examples:\n  chinwag map set shop limits ada '{daily: 20}'")]
    Set {
        #[command(flatten)]
        which: Which,
        /// Key
        key: String,
        /// Value, as an argument of `chinwag call`; - reads it from standard input
        #[arg(allow_negative_numbers = true)]
        value: String,
        #[command(flatten)]
        write: Write,
    },
    /// Print the value of a key; fails if there is none
    #[command(after_help = "Examples:\n  chinwag map get shop flags dark-mode")]
    Get {
        #[command(flatten)]
        which: Which,
        /// Key
        key: String,
    },
    /// Remove a key on all members
    #[command(aliases = ["remove", "rm", "del", "delete"], after_help = "Examples:\n  chinwag map rem shop flags dark-mode")]
    Rem {
        #[command(flatten)]
        which: Which,
        /// Key
        key: String,
        #[command(flatten)]
        write: Write,
    },
    /// Print all entries of a map, or list the maps of a group
    #[command(visible_alias = "list", after_help = "Examples:\n  chinwag map ls shop\n  chinwag map ls shop flags")]
    Ls {
        /// Group
        gid: Gid,
        /// Name of the map
        map: Option<String>,
        #[command(flatten)]
        connect: ConnectArgs,
    },
    /// Print all entries, and then each change; `reset` begins them again after a connection has ended
    #[command(after_help = "Examples:\n  chinwag map watch shop flags --json")]
    Watch {
        #[command(flatten)]
        which: Which,
        /// Exit after this many lines
        #[arg(long, value_name = "N")]
        count: Option<u64>,
    },
}

pub(super) async fn run(args: MapArgs) -> Result<(), Failure> {
    let (Which { gid, map, connect }, method, given) = match args.verb {
        MapVerb::Set { which, key, value, write } => {
            (which, "set", [vec![key.into(), data(&value)?], write.options()].concat())
        }
        MapVerb::Get { which, key } => (which, "get", vec![key.into()]),
        MapVerb::Rem { which, key, write } => (which, "remove", [vec![key.into()], write.options()].concat()),
        MapVerb::Ls { gid, map: Some(map), connect } => return entries(Which { gid, map, connect }).await,
        MapVerb::Ls { gid, map: None, connect } => {
            let is_json = connect.json;
            let client = Client::new(connect)?;
            names::require_member(&client, &gid).await?;
            let (maps, _) = names::values(&client, &gid).await?;
            return names::print(&maps, [("MAP", "name"), ("KEYS", "entries"), ("BYTES", "bytes")], is_json);
        }
        MapVerb::Watch { which, count } => return watch(which, count).await,
    };
    let is_json = connect.json;
    let answer = Client::new(connect)?.call(Call::new(gid, "maps", method, [vec![map.into()], given].concat())).await?;
    if matches!(method, "set" | "remove") { Ok(()) } else { print_value(&answer.into_value(), is_json) }
}

/// Prints the entries as one object, page by page.
async fn entries(Which { gid, map, connect }: Which) -> Result<(), Failure> {
    let is_json = connect.json;
    let client = Client::new(connect)?;
    let mut last = None;
    let ask = |method, key: Option<&Value>| {
        client.call(Call::new(
            gid.clone(),
            "maps",
            method,
            [map.as_str().into()].into_iter().chain(key.cloned()).collect(),
        ))
    };
    let (indent, colon, end) = if is_json { ("", ":", "}\n") } else { ("\n  ", ": ", "\n}\n") };
    loop {
        let records = match backup::page(&client, &gid, Some(&map), last.as_ref()).await {
            Ok(records) if records.is_empty() => return write(if last.is_none() { "{}\n" } else { end }),
            Ok(records) => records,
            Err(why) => return Err(client.failure(&why).await),
        };
        let mut text = String::new();
        for record in records {
            let value = match record.get("value") {
                Some(value) => written(value, is_json)?,
                None => written(&ask("get", record.get("key")).await?.into_value(), is_json)?,
            };
            let before = if last.is_none() { '{' } else { ',' };
            text += &format!("{before}{indent}{}{colon}{}", json(record.get("key")), value.replace('\n', indent));
            last = Some(record);
        }
        write(&text)?;
    }
}

async fn watch(Which { gid, map, connect }: Which, count: Option<u64>) -> Result<(), Failure> {
    let is_json = connect.json;
    let show = |event: &Value| {
        let key = plain(text(event, "key"));
        Some(match text(event, "event") {
            _ if is_json => json(Some(event)),
            "set" => format!("set {key} {}", json(event.get("value"))),
            "removed" => format!("removed {key}"),
            other => plain(other),
        })
    };
    follow(&Client::new(connect)?, &gid, "maps/watch", &[("map", &map)], count, show).await
}

#[derive(Debug, Args)]
#[command(after_help = "Examples:
  chinwag counter shop visits
  chinwag counter shop visits --add 1
  chinwag counter shop visits --remove")]
pub(crate) struct CounterArgs {
    /// Group
    gid: Gid,
    /// Name of the counter; without one, all are listed
    counter: Option<String>,
    /// Add this whole number first
    #[arg(long, value_name = "N", allow_negative_numbers = true, requires = "counter")]
    add: Option<i64>,
    /// Remove the counter
    #[arg(long, requires = "counter", conflicts_with = "add")]
    remove: bool,
    #[command(flatten)]
    write: Write,
    #[command(flatten)]
    connect: ConnectArgs,
}

pub(super) async fn count(
    CounterArgs { gid, counter, add, remove, write, connect }: CounterArgs,
) -> Result<(), Failure> {
    let Some(counter) = counter else {
        let is_json = connect.json;
        let client = Client::new(connect)?;
        names::require_member(&client, &gid).await?;
        let (_, counters) = names::values(&client, &gid).await?;
        return names::print(&counters, [("COUNTER", "name"), ("SUM", "sum"), ("BYTES", "bytes")], is_json);
    };
    if remove {
        let arguments = [counter.into()].into_iter().chain(write.options()).collect();
        return Client::new(connect)?.call(Call::new(gid, "counters", "remove", arguments)).await.map(drop);
    }
    let is_json = connect.json;
    let given = [counter.into()]
        .into_iter()
        .chain(add.map(Value::from))
        .chain(add.iter().flat_map(|_| write.options()))
        .collect();
    let sum = Client::new(connect)?
        .call(Call::new(gid, "counters", if add.is_some() { "add" } else { "get" }, given))
        .await?;
    print_value(&sum.into_value(), is_json)
}
