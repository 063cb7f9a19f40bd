//! `chinwag logs`: the latest lines of a node's log, and those that come.

use std::time::{Duration, UNIX_EPOCH};

use chinwag::{
    Call, Gid, Value,
    protocol::call::Rights,
    protocol::value::{Array, Object},
};
use clap::Args;
use log::Level;
use tokio::time::sleep;

use crate::{
    options::values,
    output::{
        escape::OneLine,
        listing::{Tone, print_json, toned},
        log_lines::SERVICE,
    },
    system::ending::note,
    verbs::client::{Client, ConnectArgs, Failure, print_styled},
};

/// How long a call of this program waits for a line, as a share of the timeout.
const WAIT_SHARE: f64 = 0.5;

/// How long the program waits before it asks again, so that many lines come with one answer.
const PAUSE: Duration = Duration::from_millis(100);

/// How long it waits before it asks a node again that did not answer.
const RETRY_PAUSE: Duration = Duration::from_secs(1);

#[derive(Debug, Args)]
#[command(after_help = "Examples:
  chinwag logs -f
  chinwag logs -f --level debug --connect 10.0.0.1:8080 --secret-file town.key
  chinwag logs --level warn --json

The node keeps about a thousand lines. A level concerns this command only: what the node itself writes stays the same. Lines of a level that \
the node does not write begin with the command. The secret of readers is enough.")]
pub(crate) struct LogsArgs {
    /// Keep printing new lines
    #[arg(long, short)]
    follow: bool,
    /// Least important lines to show: error, warn, info, debug or trace [default: those that the node writes]
    #[arg(long, short, value_name = "LEVEL", value_parser = values::level::<Level>)]
    level: Option<Level>,
    /// Number of recent lines to print first
    #[arg(long, short = 'n', value_name = "N")]
    tail: Option<usize>,
    #[command(flatten)]
    connect: ConnectArgs,
}

pub(super) async fn run(args: LogsArgs) -> Result<(), Failure> {
    let LogsArgs { follow, level, tail, connect } = args;
    let json = connect.json;
    let mut client = Client::new(connect)?;
    // a reader gets the node's log even if a user's service has taken its name
    client.rights = Rights::READ;
    let wait = client.timeout.mul_f64(WAIT_SHARE).as_millis() as f64;
    let call = |after: f64, wait: f64| {
        let mut asked = Object::from_iter([("after", after), ("wait", wait)]);
        if let Some(level) = level {
            asked.insert("level", level.as_str());
        }
        Call::new(Gid::local(), SERVICE, "read", vec![asked.into()])
    };
    let mut answer = client.call(call(0.0, 0.0)).await?.into_value();
    let mut skipped = tail.map_or(0, |tail| lines(&answer).count().saturating_sub(tail));
    loop {
        if answer.get("missing") == Some(&Value::Boolean(true)) {
            note(&"there were more lines than the node keeps, and some are missing here");
        }
        for line in lines(&answer).skip(std::mem::take(&mut skipped)) {
            show(line, json)?;
        }
        if !follow {
            return Ok(());
        }
        sleep(PAUSE).await;
        let last = answer.get("last").and_then(Value::as_f64).unwrap_or_default();
        answer = match client.try_call(call(last, wait), client.timeout).await {
            Ok(answer) => answer.into_value(),
            Err(why) => match client.failure(&why).await {
                Failure::NotReached(why) => {
                    note(&format!("{why}; it is asked again"));
                    again(&client, call(last, 0.0)).await?
                }
                why => return Err(why),
            },
        };
    }
}

/// Asks until the node answers.
async fn again(client: &Client, call: Call) -> Result<Value, Failure> {
    loop {
        sleep(RETRY_PAUSE).await;
        match client.try_call(call.clone(), client.timeout).await {
            Ok(answer) => {
                note(&format!("{} answers again", client.node));
                return Ok(answer.into_value());
            }
            Err(why) => match client.failure(&why).await {
                Failure::NotReached(_) => {}
                why => return Err(why),
            },
        }
    }
}

fn lines(answer: &Value) -> impl Iterator<Item = &Value> {
    answer.get("lines").and_then(Value::as_array).into_iter().flat_map(Array::iter).flatten()
}

/// Prints a line in the form in which the node writes it.
fn show(line: &Value, json: bool) -> Result<(), Failure> {
    let text = |key: &str| line.get(key).and_then(Value::as_str).unwrap_or_default();
    let millis = line.get("time").and_then(Value::as_f64).unwrap_or_default();
    let time = UNIX_EPOCH + Duration::try_from_secs_f64(millis / 1_000.0).unwrap_or_default();
    let time = humantime::format_rfc3339_millis(time).to_string();
    let level = text("level");
    let subsystem = text("subsystem");
    let message = text("message");
    if json {
        let pairs = [("time", time.as_str()), ("level", level), ("subsystem", subsystem), ("message", message)];
        let mut object = Object::from_iter(pairs);
        // what the line is about follows
        for (name, value) in line.as_object().into_iter().flat_map(Object::iter) {
            if object.get(name).is_none() {
                object.insert(name, value.clone());
            }
        }
        return print_json(&Value::Object(object));
    }
    let tone = match level {
        "ERROR" => Tone::Error,
        "WARN" => Tone::Warning,
        "DEBUG" | "TRACE" => Tone::Faint,
        _ => Tone::Plain,
    };
    print_styled(&toned(tone, &OneLine(format_args!("{time} {level} [{subsystem}] {message}")).to_string()))
}
