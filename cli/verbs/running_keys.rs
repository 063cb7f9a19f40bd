//! `chinwag offers keys` and `chinwag offers top`: the keys that run, and the busiest of them.

use chinwag::{Call, ErrorKind, Gid, Value};
use clap::Args;
use serde::{Deserialize, Serialize};

use super::key_pages::{RangeArgs, print_keys, read};
use crate::{
    output::{
        escape::OneLine,
        listing::{Listing, Tone, print_json},
    },
    verbs::client::{Client, ConnectArgs, Failure},
};

#[derive(Debug, Args)]
pub(super) struct NameArgs {
    /// Group
    gid: Gid,
    /// Name that has an actor for each key
    actor: String,
    #[command(flatten)]
    connect: ConnectArgs,
}

#[derive(Deserialize)]
struct BusiestKeys {
    keys: Vec<BusyKey>,
    silent: Vec<String>,
}

#[derive(Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
struct BusyKey {
    key: String,
    per_second: u64,
    waiting: u64,
    sid: String,
}

async fn ask(client: &Client, call: Call) -> Result<Value, Failure> {
    let unknown = format!(
        "no living member of {} has an actor for each key of {:?}; `chinwag offers ls` lists the names",
        call.gid, call.service
    );
    match client.try_call(call, client.timeout).await {
        Ok(answer) => Ok(answer.into_value()),
        Err(why) if matches!(why.kind, ErrorKind::UnknownService | ErrorKind::UnknownMethod) => {
            Err(Failure::Refused(unknown))
        }
        Err(why) => Err(client.failure(&why).await),
    }
}

pub(super) async fn list(NameArgs { gid, actor, connect }: NameArgs, range: RangeArgs) -> Result<(), Failure> {
    let is_json = connect.json;
    let client = Client::new(connect)?;
    let call = |page| Call::new(gid.clone(), actor.as_str(), "@running", vec![Value::from_json(page)]);
    print_keys(range, is_json, async |page| read(ask(&client, call(page)).await?)).await
}

pub(super) async fn top(NameArgs { gid, actor, connect }: NameArgs) -> Result<(), Failure> {
    let is_json = connect.json;
    let client = Client::new(connect)?;
    let BusiestKeys { keys, silent } = read(ask(&client, Call::new(gid, actor, "@busiest", Vec::new())).await?)?;
    let mut listing = Listing::new(&[("KEY", 1), ("MESSAGES/S", 0), ("WAITING", 0), ("HOST", 0)]);
    for busy in keys {
        if is_json {
            print_json(&serde_json::json!(busy))?;
        } else {
            let BusyKey { key, per_second, waiting, sid } = busy;
            listing.row(
                Tone::Plain,
                [OneLine(&key).to_string(), per_second.to_string(), waiting.to_string(), OneLine(&sid).to_string()],
            );
        }
    }
    if !is_json {
        listing.print()?;
    }
    let lacking = || {
        Failure::Refused(format!(
            "the keys of these hosts are missing, because they have not answered: {}",
            OneLine(&silent.join(" "))
        ))
    };
    silent.is_empty().ok_or_else(lacking)
}
