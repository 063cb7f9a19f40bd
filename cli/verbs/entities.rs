//! `chinwag entities`: the kinds, keys and rows of entities. It asks their hosts, so this program needs no database.

use chinwag::{Call, ErrorKind, Gid, Value};
use clap::{Args, Subcommand};
use serde::Deserialize;
use serde_json::json;

use super::{
    following,
    key_pages::{RangeArgs, print_keys, read},
    offers::offers,
};
use crate::{
    output::{
        escape::{OneLine, plain},
        listing::{Listing, Tone, age, print_json},
    },
    verbs::{
        call::{one_line, pretty},
        client::{Client, ConnectArgs, Failure, print},
    },
};

#[derive(Debug, Args)]
#[command(
    args_conflicts_with_subcommands = true,
    after_help = "Examples:
  chinwag entities ls
  chinwag entities keys shop cart --prefix 2027/
  chinwag entities show shop cart ada

Without a command, it lists the kinds. `chinwag call` calls entities. `keys`, `show` and `delete` also take the name of actors for each
key that have a store."
)]
pub(crate) struct EntitiesArgs {
    #[command(subcommand)]
    verb: Option<EntitiesVerb>,
    #[command(flatten)]
    connect: ConnectArgs,
}

#[derive(Debug, Args)]
struct KindArgs {
    /// Group
    gid: Gid,
    /// Kind of the entities
    kind: String,
    #[command(flatten)]
    connect: ConnectArgs,
}

#[derive(Debug, Subcommand)]
enum EntitiesVerb {
    /// List the kinds, with their messages and their hosts
    #[command(visible_alias = "list", after_help = "Examples:\n  chinwag entities ls --json")]
    Ls {
        #[command(flatten)]
        connect: ConnectArgs,
    },
    /// Print the keys that have a state, one on each line
    #[command(after_help = "Examples:\n  chinwag entities keys shop cart --prefix 2027/ --count 20")]
    Keys {
        #[command(flatten)]
        kind: KindArgs,
        #[command(flatten)]
        range: RangeArgs,
    },
    /// Show the state of an entity, its alarm, and the one-way messages that it has yet to deliver
    #[command(alias = "get", after_help = "Examples:\n  chinwag entities show shop cart ada")]
    Show {
        #[command(flatten)]
        kind: KindArgs,
        /// Key
        key: String,
    },
    /// Drop a one-way message, so that the later ones to its receiver go on
    #[command(after_help = "Examples:\n  chinwag entities drop shop cart ada 9c41d07be2a35f18.6ba1694472000")]
    Drop {
        #[command(flatten)]
        kind: KindArgs,
        /// Key of the entity that has sent the message
        key: String,
        /// Id of the message, as `show` and `chinwag doctor` print it
        id: String,
    },
    /// Delete the state and the alarm of an entity, also a state that cannot be read. Its one-way messages still leave.
    #[command(after_help = "Examples:\n  chinwag entities delete shop cart ada")]
    Delete {
        #[command(flatten)]
        kind: KindArgs,
        /// Key
        key: String,
    },
}

/// What a host says of an entity beside its state. Times are in milliseconds, by the clock of the store.
#[derive(Deserialize)]
struct Inspection {
    now: f64,
    alarm: Option<f64>,
    version: Option<u32>,
    unreadable: Option<String>,
    messages: Vec<WaitingMessage>,
    #[serde(default)]
    omitted: usize,
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct WaitingMessage {
    id: String,
    kind: String,
    key: String,
    method: String,
    message: Value,
    delayed_until: Option<f64>,
    failing: Option<Failing>,
}

#[derive(Deserialize)]
struct Failing {
    since: f64,
    error: String,
}

pub(super) async fn run(EntitiesArgs { verb, connect }: EntitiesArgs) -> Result<(), Failure> {
    match verb.unwrap_or(EntitiesVerb::Ls { connect }) {
        EntitiesVerb::Ls { connect } => list_kinds(connect).await,
        EntitiesVerb::Keys { kind, range } => {
            let hosts = Hosts::of(kind)?;
            print_keys(range, hosts.is_json, async |page| read(hosts.ask("@keys", page).await?)).await
        }
        EntitiesVerb::Show { kind, key } => Hosts::of(kind)?.show(&key).await,
        EntitiesVerb::Drop { kind, key, id } => Hosts::of(kind)?.drop_message(&key, &id).await,
        EntitiesVerb::Delete { kind, key } => Hosts::of(kind)?.delete(&key).await,
    }
}

async fn list_kinds(connect: ConnectArgs) -> Result<(), Failure> {
    let is_json = connect.json;
    let offers = offers(&Client::new(connect)?).await?;
    let mut listing = Listing::new(&[("GROUP", 0), ("KIND", 0), ("MESSAGES", 1), ("HOSTS", 0)]);
    for ((kind, gid), (_, methods)) in &offers {
        let Some((hosts, _)) = offers.get(&(format!("{kind}.host"), gid.clone())) else { continue };
        let messages: Vec<&str> = methods.iter().map(String::as_str).filter(|name| !name.starts_with('@')).collect();
        if is_json {
            print_json(&json!({"gid": gid, "kind": kind, "messages": messages, "hosts": hosts}))?
        } else {
            listing.row(Tone::Plain, [gid.clone(), kind.clone(), messages.join(" "), hosts.join(" ")])
        }
    }
    if is_json { Ok(()) } else { listing.print() }
}

/// The hosts of one kind, which any member of their group reaches.
struct Hosts {
    client: Client,
    gid: Gid,
    kind: String,
    is_json: bool,
}

impl Hosts {
    fn of(KindArgs { gid, kind, connect }: KindArgs) -> Result<Hosts, Failure> {
        Ok(Hosts { gid, kind, is_json: connect.json, client: Client::new(connect)? })
    }

    async fn ask(&self, method: &str, message: serde_json::Value) -> Result<Value, Failure> {
        let Hosts { client, gid, kind, .. } = self;
        let call = Call::new(gid.clone(), kind.as_str(), method, vec![Value::from_json(message)]);
        match client.try_call(call, client.timeout).await {
            Ok(answer) => Ok(answer.into_value()),
            Err(why) if why.kind == ErrorKind::UnknownService => Err(Failure::Refused(format!(
                "no living member of {gid} hosts {kind:?}; `chinwag entities ls` lists the kinds, and `chinwag offers ls` the names of keys"
            ))),
            Err(why) if why.kind == ErrorKind::UnknownMethod => {
                Err(Failure::Refused(format!("{kind:?} is not a kind of entities")))
            }
            Err(why) => Err(client.failure(&why).await),
        }
    }

    async fn show(&self, key: &str) -> Result<(), Failure> {
        let answer = self.ask("@inspect", json!({"key": key})).await?;
        let state = answer.get("state").ok_or_else(|| self.missing(key))?;
        if self.is_json {
            return print(&one_line(&answer)?);
        }
        let state = pretty(state)?;
        let Inspection { now, alarm, version, unreadable, messages, omitted } = read(answer)?;
        let due = |time: f64| {
            if time > now { format!("due in {}", age(time - now)) } else { format!("overdue by {}", age(now - time)) }
        };
        let version = version.filter(|version| *version > 0).map(|version| format!("\nversion: {version}"));
        let unreadable = unreadable.map(|why| format!("\nthe host cannot read this state: {}", OneLine(&why)));
        let shown = (omitted > 0).then(|| format!(", of which these are the first {}", messages.len()));
        print(&format!(
            "state: {state}{}{}\nalarm: {}\nwaiting messages: {}{}",
            version.unwrap_or_default(),
            unreadable.unwrap_or_default(),
            alarm.map_or("none".to_owned(), due),
            messages.len() + omitted,
            shown.unwrap_or_default()
        ))?;
        for WaitingMessage { id, kind, key, method, message, delayed_until, failing } in messages {
            let failed =
                failing.map(|Failing { since, error }| format!("has failed for {}: {error}", age(now - since)));
            let standing = failed.or(delayed_until.map(due)).unwrap_or_else(|| "queued".to_owned());
            let what = format!("{id}  {method} {} to the {kind} {key:?}", following::json(Some(&message)));
            print(&format!("  {}\n    {}", plain(&what), plain(&standing)))?;
        }
        Ok(())
    }

    fn missing(&self, key: &str) -> Failure {
        Failure::Refused(format!("the {} {key:?} has no state, no alarm and no messages", self.kind))
    }

    async fn delete(&self, key: &str) -> Result<(), Failure> {
        // A mistyped key must not look deleted. A state that is too large to be shown can still be deleted.
        if self.ask("@inspect", json!({"key": key})).await.is_ok_and(|answer| answer.get("state").is_none()) {
            return Err(self.missing(key));
        }
        self.ask("@delete", json!({"key": key})).await.map(drop)
    }

    async fn drop_message(&self, key: &str, id: &str) -> Result<(), Failure> {
        let missing = || {
            format!(
                "the {} {key:?} has no waiting message with the id {id:?}; it has arrived, or another key has sent it",
                self.kind
            )
        };
        let was_there: bool = read(self.ask("@drop", json!({"key": key, "message": id})).await?)?;
        was_there.ok_or_else(|| Failure::Refused(missing()))
    }
}
