//! `chinwag pub`, `sub` and `topics`: the messages of a topic, and who is present in it.

use std::io::{self, BufRead as _, Read as _};

use chinwag::{Call, Gid, Limits, Value, WhenSlow};
use clap::Args;

use super::{
    following::{follow, json, text},
    names,
};
use crate::{
    options::values,
    output::escape::plain,
    system::ending::note,
    verbs::{
        call::{arguments, data, json_or_text, respelled},
        client::{Client, ConnectArgs, Failure},
    },
};

#[derive(Debug, Args)]
#[command(after_help = "Examples:
  chinwag pub chat room:42 hello
  chinwag pub chat room:42 '{who: \"ada\", text: \"hello\"}'
  chinwag pub chat log --lines")]
pub(crate) struct PubArgs {
    /// Group
    gid: Gid,
    /// Topic
    topic: String,
    /// Message, as an argument of `chinwag call`; - reads it from standard input
    #[arg(allow_negative_numbers = true, required_unless_present = "lines")]
    message: Option<String>,
    /// Publish each line of standard input as it comes: its value if it is JSON, and else its text
    #[arg(long)]
    lines: bool,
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
    /// What happens when this command is 1MiB behind: publishers wait, or it gets a gap [default: wait, unless the node forbids it]
    #[arg(long, value_name = "wait|gap", value_parser = values::when_slow)]
    when_slow: Option<WhenSlow>,
    /// Exit after this many lines
    #[arg(long, value_name = "N")]
    count: Option<u64>,
    #[command(flatten)]
    connect: ConnectArgs,
}

#[derive(Debug, Args)]
#[command(after_help = "Examples:\n  chinwag topics chat")]
pub(crate) struct TopicsArgs {
    /// Group
    gid: Gid,
    #[command(flatten)]
    connect: ConnectArgs,
}

pub(super) async fn list(TopicsArgs { gid, connect }: TopicsArgs) -> Result<(), Failure> {
    let is_json = connect.json;
    let columns =
        [("TOPIC", "name"), ("SUBSCRIBERS HERE", "subscribers"), ("OTHER MEMBERS", "members"), ("PRESENT", "present")];
    let client = Client::new(connect)?;
    names::require_member(&client, &gid).await?;
    names::print(&names::of(&client, &gid, "topics").await?, columns, is_json)
}

pub(super) async fn publish(PubArgs { gid, topic, message, lines, connect }: PubArgs) -> Result<(), Failure> {
    let client = Client::new(connect)?;
    let publish =
        |message| client.call(Call::new(gid.clone(), "topics", "publish", vec![topic.as_str().into(), message]));
    match message.as_deref() {
        Some(message) if !lines => return publish(data(message)?).await.map(drop),
        None | Some("-") => {}
        Some(_) => return Err(Failure::Misuse("--lines reads standard input; leave out the message".to_owned())),
    }
    let mut has_noted = false;
    for number in 1_u64.. {
        let mut bytes = Vec::new();
        let most = Limits::default().bytes;
        let read = io::stdin().lock().take(most as u64 + 1).read_until(b'\n', &mut bytes);
        match read.map_err(|why| format!("cannot read line {number} of standard input: {why}"))? {
            0 => break,
            length if length > most => return Err(format!("line {number} has more than {most} bytes").into()),
            _ => {}
        }
        let published = match message_of(&bytes, &mut has_noted) {
            Ok(message) => publish(message).await,
            Err(why) => Err(why.into()),
        };
        published.inspect_err(|_| note(&format!("line {number} has failed, and all earlier ones are published")))?;
    }
    Ok(())
}

/// Reads a line of `--lines`. Only the first number that changes its spelling gets a note.
fn message_of(line: &[u8], has_noted: &mut bool) -> Result<Value, String> {
    let line = str::from_utf8(line).map_err(|why| format!("the line is not UTF-8 ({why}); `iconv` converts it"))?;
    let line = line.trim_start_matches('\u{feff}').trim_end_matches(['\r', '\n']);
    let message = json_or_text(line)?;
    if !*has_noted && let Some(read) = respelled(line, &message) {
        *has_noted = true;
        note(&format_args!(
            "the line {} is published as the number {read}; for text, put it in double quotes; later lines get no such note",
            line.trim()
        ));
    }
    Ok(message)
}

pub(super) async fn subscribe(
    SubArgs { gid, topic, presence, track, state, when_slow, count, connect }: SubArgs,
) -> Result<(), Failure> {
    let is_json = connect.json;
    let state = arguments(state.as_slice())?.first().map(|state| json(Some(state)));
    let given = [
        ("topic", Some(topic.as_str())),
        ("presence", presence.then_some("true")),
        ("track", track.as_deref()),
        ("state", state.as_deref()),
        ("whenSlow", when_slow.map(|slow| if slow == WhenSlow::Gap { "gap" } else { "wait" })),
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
            let text = match missed {
                Some(missed) => format!("{missed} messages are missing here"),
                None => "messages may be missing here".to_owned(),
            };
            note(&text);
            None
        }
        "reset" => None,
        change => Some(format!("{} {} {}", plain(change), plain(text(event, "key")), json(event.get("state")))),
    };
    follow(&Client::new(connect)?, &gid, "topics/subscribe", &parameters, count, show).await
}
