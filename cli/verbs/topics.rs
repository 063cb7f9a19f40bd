//! `chinwag pub`, `sub` and `topics`: the messages of a topic, and who is present in it.

use std::io::{self, BufRead, BufReader, Read as _};

use chinwag::{Call, Gid, Limits, Performed, Value, WhenSlow};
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

/// How much of standard input `--lines` reads at a time: what a pipe holds.
const BATCH_BYTES: usize = 64 << 10;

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
    let publisher = Publisher { client, gid, topic };
    match message.as_deref() {
        Some(message) if !lines => publisher.call("publish", data(message)?).await.map(drop),
        None | Some("-") => publisher.publish_lines().await,
        Some(_) => Err(Failure::Misuse("--lines reads standard input; leave out the message".to_owned())),
    }
}

struct Publisher {
    client: Client,
    gid: Gid,
    topic: String,
}

impl Publisher {
    async fn call(&self, method: &str, argument: Value) -> Result<Value, Failure> {
        let call = Call::new(self.gid.clone(), "topics", method, vec![self.topic.as_str().into(), argument]);
        Ok(self.client.call(call).await?.into_value())
    }

    /// Publishes the lines that have come together in one call, and waits for no further line.
    async fn publish_lines(&self) -> Result<(), Failure> {
        let mut input = BufReader::with_capacity(BATCH_BYTES, io::stdin());
        let mut has_noted = false;
        let mut published = 0;
        loop {
            let mut batch = Vec::new();
            let end = loop {
                match read_message(&mut input, &mut has_noted) {
                    Ok(Some(message)) => batch.push(message),
                    end => break Some(end),
                }
                if !input.buffer().contains(&b'\n') {
                    break None;
                }
            };
            self.publish_all(&batch, &mut published).await?;
            match end {
                None => {}
                Some(Ok(_)) => return Ok(()),
                Some(Err(why)) => {
                    note_failure(published, 1);
                    return Err(why.into());
                }
            }
        }
    }

    /// Publishes messages in their order, and counts them.
    async fn publish_all(&self, mut messages: &[Value], published: &mut usize) -> Result<(), Failure> {
        // a message that is at a limit by itself exceeds it in a list
        let mut one_by_one = false;
        while let Some(first) = messages.first() {
            let count = if one_by_one || messages.len() == 1 {
                self.call("publish", first.clone()).await.inspect_err(|_| note_failure(*published, 1))?;
                1
            } else {
                let arguments = vec![self.topic.as_str().into(), messages.to_vec().into()];
                let call = Call::new(self.gid.clone(), "topics", "publishEach", arguments);
                match self.client.try_call(call, self.client.timeout).await {
                    Ok(count) => count.into_value().deserialize::<usize>().unwrap_or(0).min(messages.len()),
                    Err(why) if why.performed() == Performed::No => 0,
                    Err(why) => {
                        note_failure(*published, messages.len());
                        return Err(self.client.failure(&why).await);
                    }
                }
            };
            one_by_one |= count == 0;
            *published += count;
            messages = &messages[count..];
        }
        Ok(())
    }
}

/// Says which lines a failed call had, after so many published ones.
fn note_failure(published: usize, count: usize) {
    let first = published + 1;
    if count == 1 {
        note(&format_args!("line {first} has failed, and all earlier ones are published"));
    } else {
        note(&format_args!(
            "the lines before line {first} are published, and perhaps some up to line {}",
            published + count
        ));
    }
}

/// Reads the next line as a message.
fn read_message(input: &mut impl BufRead, has_noted: &mut bool) -> Result<Option<Value>, String> {
    let mut bytes = Vec::new();
    let most = Limits::default().bytes;
    let read = input.take(most as u64 + 1).read_until(b'\n', &mut bytes);
    match read.map_err(|why| format!("cannot read standard input: {why}"))? {
        0 => Ok(None),
        length if length > most => Err(format!("the line has more than {most} bytes")),
        _ => message_of(&bytes, has_noted).map(Some),
    }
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
