//! `chinwag pub` and `chinwag sub`: the messages of a topic, and who is present in it.

use chinwag::{Call, Gid, Value};
use clap::Args;

use super::following::{follow, json, text};
use crate::{
    call::arguments,
    client::{Client, ConnectArgs, Failure},
    ending::note,
    escape::plain,
};

#[derive(Debug, Args)]
#[command(after_help = "Examples:
  chinwag pub chat room:42 hello
  chinwag pub chat room:42 '{who: \"ada\", text: \"hello\"}'")]
pub(crate) struct PubArgs {
    /// Group
    gid: Gid,
    /// Topic
    topic: String,
    /// Message, as an argument of `chinwag call`
    #[arg(allow_negative_numbers = true)]
    message: String,
    #[command(flatten)]
    connect: ConnectArgs,
}

#[derive(Debug, Args)]
#[command(after_help = "Examples:
  chinwag sub chat room:42
  chinwag sub chat room:42 --presence --track ada --json

Each message is a line of JSON. Gaps are said on standard error, or are events with --json. A connection that ends is opened again.")]
pub(crate) struct SubArgs {
    /// Group
    gid: Gid,
    /// Topic
    topic: String,
    /// Also print who joins and leaves
    #[arg(long)]
    presence: bool,
    /// Be present under this key while the command runs
    #[arg(long, value_name = "KEY")]
    track: Option<String>,
    /// What that entry says, as an argument of `chinwag call`
    #[arg(long, value_name = "VALUE", requires = "track")]
    state: Option<String>,
    /// Exit after this many lines
    #[arg(long, value_name = "N")]
    count: Option<u64>,
    #[command(flatten)]
    connect: ConnectArgs,
}

pub(super) async fn publish(PubArgs { gid, topic, message, connect }: PubArgs) -> Result<(), Failure> {
    let given = [vec![topic.into()], arguments(&[message])?].concat();
    Client::new(connect)?.call(Call::new(gid, "topics", "publish", given)).await.map(drop)
}

pub(super) async fn subscribe(
    SubArgs { gid, topic, presence, track, state, count, connect }: SubArgs,
) -> Result<(), Failure> {
    let (is_json, state) = (connect.json, arguments(state.as_slice())?.first().map(|state| json(Some(state))));
    let given = [
        ("topic", Some(topic.as_str())),
        ("presence", presence.then_some("true")),
        ("track", track.as_deref()),
        ("state", state.as_deref()),
    ];
    let parameters: Vec<_> = given.into_iter().filter_map(|(name, value)| Some((name, value?))).collect();
    let show = |event: &Value| match text(event, "event") {
        "subscribed" => {
            note(&format!("subscribed to {topic}"));
            None
        }
        _ if is_json => Some(json(Some(event))),
        "message" => Some(json(event.get("message"))),
        "gap" => {
            let missed = event.get("missed").and_then(Value::as_f64);
            note(&missed.map_or_else(
                || "messages may be missing here".to_owned(),
                |missed| format!("{missed} messages are missing here"),
            ));
            None
        }
        "reset" => None,
        change => Some(format!("{} {} {}", plain(change), plain(text(event, "key")), json(event.get("state")))),
    };
    follow(&Client::new(connect)?, (&gid, "topics/subscribe"), &parameters, count, show).await
}
