//! Follows server-sent events for `sub` and `map watch`.

use std::{
    io::{self, Write as _},
    time::Duration,
};

use chinwag::{Gid, Value};

use crate::{
    client::{Client, Failure},
    ending::note,
    escape,
};

/// How long the program waits before it connects again.
const PAUSE: Duration = Duration::from_secs(1);

/// Prints the line that `show` returns for each event, until `count` are printed or nobody reads them. After a connection has ended, it
/// goes on from the last event.
pub(super) async fn follow(
    client: &Client,
    (gid, path): (&Gid, &str),
    parameters: &[(&str, &str)],
    mut count: Option<u64>,
    show: impl Fn(&Value) -> Option<String>,
) -> Result<(), Failure> {
    let (mut events, mut last) = (client.stream(gid, path, parameters).await?, None);
    while count != Some(0) {
        let Some(event) = events.next().await else {
            note(&format!("the connection to {} has ended; it is opened again", client.node));
            let parameters: Vec<_> =
                parameters.iter().copied().chain(last.as_deref().map(|last| ("after", last))).collect();
            events = loop {
                tokio::time::sleep(PAUSE).await;
                if let Ok(events) = client.stream(gid, path, &parameters).await {
                    break events;
                }
            };
            continue;
        };
        if matches!(text(&event, "event"), "subscribed" | "message" | "gap") && !text(&event, "id").is_empty() {
            last = Some(text(&event, "id").to_owned());
        }
        let Some(line) = show(&event) else { continue };
        match writeln!(io::stdout(), "{line}") {
            Err(why) if why.kind() == io::ErrorKind::BrokenPipe => break,
            written => written.map_err(|why| format!("cannot print an event: {why}"))?,
        }
        count = count.map(|count| count - 1);
    }
    Ok(())
}

/// Returns a text of an event, or an empty one.
pub(super) fn text<'a>(event: &'a Value, key: &str) -> &'a str {
    event.get(key).and_then(Value::as_str).unwrap_or_default()
}

/// Returns a value as one line of JSON that is safe for a terminal.
pub(super) fn json(value: Option<&Value>) -> String {
    escape::json(&serde_json::to_string(&value).unwrap_or_default())
}
