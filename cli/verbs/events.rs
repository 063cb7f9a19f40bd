//! `chinwag events`: what happens to members and groups, as a node sees it happen.

use std::time::{Duration, SystemTime};

use chinwag::{Value, protocol::value::Object};
use clap::Args;

use crate::{
    output::{escape::plain, listing::print_json},
    system::ending::note,
    verbs::client::{Client, ConnectArgs, Failure, print},
};

/// How long the program waits before it connects again.
const PAUSE: Duration = Duration::from_secs(1);

/// The names of all events.
const NAMES: [&str; 12] = [
    "joined",
    "unreachable",
    "suspected",
    "refuted",
    "failed",
    "left",
    "rejoined",
    "addressTaken",
    "merged",
    "groupChanged",
    "gap",
    "lagged",
];

#[derive(Debug, Args)]
#[command(after_help = "Examples:
  chinwag events --follow
  chinwag events --only failed,rejoined --json
  chinwag events --only failed --count 1 && echo 'a member has failed'

The events are those from now on.")]
pub(crate) struct EventsArgs {
    /// Connect again whenever the connection ends
    #[arg(long, short)]
    follow: bool,
    /// Print only events with these names
    #[arg(long, value_name = "NAMES", value_delimiter = ',', value_parser = NAMES, ignore_case = true)]
    only: Vec<String>,
    /// Print only events of the member with this SID
    #[arg(long, value_name = "SID")]
    member: Option<String>,
    /// Exit after this many events
    #[arg(long, value_name = "N")]
    count: Option<u64>,
    #[command(flatten)]
    connect: ConnectArgs,
}

pub(super) async fn run(args: EventsArgs) -> Result<(), Failure> {
    let EventsArgs { follow, only, member, mut count, connect } = args;
    let json = connect.json;
    let client = Client::new(connect)?;
    let text = |event: &Value, key: &str| event.get(key).and_then(Value::as_str).map(str::to_owned);
    let is_wanted = |event: &Value| {
        let name = text(event, "event").unwrap_or_default();
        let is_about = |sid: &String| text(event, "sid").is_some_and(|about| about == *sid);
        (only.is_empty() || only.iter().any(|only| only.eq_ignore_ascii_case(&name)))
            && member.as_ref().is_none_or(is_about)
    };
    let mut events = client.events().await?;
    loop {
        while let Some(event) = events.next().await {
            if !is_wanted(&event) {
                continue;
            }
            let time = humantime::format_rfc3339_millis(SystemTime::now()).to_string();
            if json {
                let mut timed = Object::from_iter([("time", time)]);
                for (key, value) in event.as_object().into_iter().flat_map(Object::iter) {
                    timed.insert(key, value.clone());
                }
                print_json(&Value::Object(timed))?;
            } else {
                print(&format!("{time}  {}", sentence(&event)))?;
            }
            count = count.map(|count| count.saturating_sub(1));
            if count == Some(0) {
                return Ok(());
            }
        }
        if !follow {
            return Err(Failure::NotReached(format!("the connection to {} has ended", client.node)));
        }
        note(&format!("the connection to {} has ended; it is opened again", client.node));
        events = loop {
            tokio::time::sleep(PAUSE).await;
            if let Ok(events) = client.events().await {
                break events;
            }
        };
        // what happened in between is in no event
        note(&format!("{} answers again", client.node));
    }
}

/// An event for people: its name, the member, and what else there is to know.
fn sentence(event: &Value) -> String {
    let text = |key: &str| event.get(key).and_then(Value::as_str).unwrap_or_default();
    let number = |key: &str| event.get(key).and_then(Value::as_f64).unwrap_or_default();
    let node = event.get("node");
    let address = node.and_then(|node| chinwag::NodeAddr::from_value(node).ok());
    let about = match text("event") {
        "groupChanged" => text("gid").to_owned(),
        "merged" => format!("cluster {} is now {}", text("from"), text("into")),
        "gap" => format!("{} messages of {} in {} are missing", number("missed"), text("sid"), text("gid")),
        "lagged" => format!("{} events are missing", number("missed")),
        "addressTaken" => "another process states the address of this node".to_owned(),
        _ => address.map_or_else(String::new, |address| format!("{}  {address}", text("sid"))),
    };
    let by = text("by").get(..5).map_or_else(String::new, |by| format!("  noticed by {by}"));
    plain(&format!("{:<12}  {about}{by}", text("event")))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_event_says_who_noticed_it() {
        let event = serde_json::json!({"event": "failed", "sid": "d3272", "node": {"ip": "127.0.0.1", "port": 8081},
            "by": "8bc87195543731af"});
        assert_eq!(sentence(&Value::from_json(event)), "failed        d3272  127.0.0.1:8081  noticed by 8bc87");
        let group = Value::from_json(serde_json::json!({"event": "groupChanged", "gid": "to\u{1b}wn"}));
        assert_eq!(sentence(&group), "groupChanged  to wn");
        let gap = Value::from_json(serde_json::json!({"event": "gap", "gid": "town", "sid": "d3272", "missed": 7}));
        assert_eq!(sentence(&gap), "gap           7 messages of d3272 in town are missing");
    }
}
