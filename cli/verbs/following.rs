//! Follows server-sent events for `sub` and `map watch`.

use std::{
    io::{self, Write as _},
    time::Duration,
};

use chinwag::{ErrorKind, Gid, RemoteEvents, Value};

use crate::{
    system::ending::note,
    verbs::{
        call::one_line,
        client::{Client, Failure, named},
    },
};

/// How long the program waits before it connects again.
const PAUSE: Duration = Duration::from_secs(1);

/// Prints the line that `show` returns for each event, until `count` are printed or nobody reads them. After a connection has ended, it
/// goes on from the last event, unless the node refuses it for good.
pub(super) async fn follow(
    client: &Client,
    gid: &Gid,
    path: &str,
    parameters: &[(&str, &str)],
    mut count: Option<u64>,
    show: impl Fn(&Value) -> Option<String>,
) -> Result<(), Failure> {
    let (mut events, mut last) = match client.stream(gid, path, parameters).await {
        Ok(events) => (events, None),
        Err(why) => return Err(client.failure(&why).await),
    };
    while count != Some(0) {
        let Some(event) = events.next().await else {
            note(&format!("the connection to {} has ended; it is opened again", client.node));
            let parameters: Vec<_> =
                parameters.iter().copied().chain(last.as_deref().map(|last| ("after", last))).collect();
            events = reopen(client, gid, path, &parameters).await?;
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

/// Opens a stream as soon as the node takes it, and says each new reason why it does not.
async fn reopen(client: &Client, gid: &Gid, path: &str, parameters: &[(&str, &str)]) -> Result<RemoteEvents, Failure> {
    let mut said = None;
    loop {
        tokio::time::sleep(PAUSE).await;
        let why = match client.stream(gid, path, parameters).await {
            Ok(events) => return Ok(events),
            Err(why) => why,
        };
        if matches!(
            why.kind,
            ErrorKind::Unauthorized | ErrorKind::Forbidden | ErrorKind::BadCall | ErrorKind::BadArgument
        ) {
            return Err(Failure::Refused(named(&why)));
        }
        if said.replace(why.kind.clone()).as_ref() != Some(&why.kind) {
            note(&format!("{}; it is tried again every second", named(&why)));
        }
    }
}

/// Returns a text of an event, or an empty one.
pub(super) fn text<'a>(event: &'a Value, key: &str) -> &'a str {
    event.get(key).and_then(Value::as_str).unwrap_or_default()
}

/// Returns a value as one line of JSON that is safe for a terminal.
pub(super) fn json(value: Option<&Value>) -> String {
    one_line(value.unwrap_or(&Value::Null)).unwrap_or_default()
}
