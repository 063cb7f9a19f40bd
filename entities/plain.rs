//! Calls in plain JSON, from HTTP, JavaScript and the shell. A host that gets one is its sender. Any other node numbers it, and passes it to a host.
//!
//! ```text
//! POST /shop/cart/add [{"key": "ada", "message": {"item": "nut"}, "id": "order-17"}]
//! GET  /shop/cart/total/watch?key=ada
//! ```

use std::{collections::BTreeSet, sync::Arc, task::Poll};

use chinwag::{
    AnyOffer, CallError, ErrorKind, Incoming, Limits, Value,
    protocol::wire::{EncodeError, encode_exact_within},
    watchable::{PollShared, SharedAnswer, Watchable},
};
use futures_util::StreamExt;
use serde::{Deserialize, de::Error as _};
use serde_json::value::RawValue;

use crate::{
    answer::to_value,
    query::ListKeys,
    sender::Sender,
    trace::Trace,
    watch::{Item, Watcher},
    wire::{DELETE, DROP, Envelope, INSPECT, KEYS, MAX_BYTES, bad_argument, brief, check_public, read_plain},
};

#[derive(Deserialize)]
#[serde(deny_unknown_fields, expecting = "an object")]
struct PlainCall {
    key: String,
    #[serde(default)]
    message: Option<Box<RawValue>>,
    id: Option<String>,
    #[serde(default)]
    cached: bool,
}

/// Returns the offer that takes these messages, those of operators, and `delete` unless that is one of them. It refuses the `internal` ones.
pub(crate) fn offer(sender: Arc<Sender>, mut methods: Vec<&'static str>, internal: BTreeSet<&'static str>) -> AnyOffer {
    let deletes = !methods.contains(&"delete");
    methods.extend(deletes.then_some("delete").into_iter().chain([KEYS, INSPECT, DROP, DELETE]));
    let gid = sender.gid.clone();
    let kind = sender.kind.clone();
    AnyOffer::from_fn(kind, methods, move |incoming| {
        let sender = sender.clone();
        let checked = check_public(&internal, &incoming.method);
        async move {
            let forwarding = async { checked.map(|()| forward(sender, &incoming, deletes))?.await };
            forwarding.await.map_err(|why| incoming.pass_on(why))
        }
    })
    .only_in(gid)
    .keyed()
}

fn read_call(incoming: &Incoming, deletes: bool) -> Result<Envelope, CallError> {
    if incoming.method == KEYS {
        let query = incoming.message.clone().deserialize::<Option<ListKeys>>();
        let misread = |why| bad_argument(format!(r#"expected any of "prefix", "after" and "most": {}"#, brief(why)));
        return Envelope::new(KEYS, KEYS, &query.map_err(misread)?.unwrap_or_default());
    }
    let misread = |why| {
        bad_argument(format!(
            r#"expected {{"key": TEXT, "message": JSON}}, and perhaps "id" or "cached": {}"#,
            brief(why)
        ))
    };
    let json = encode_exact_within(&incoming.message, Limits::default().written).map_err(|why| match why {
        EncodeError::TooLong { .. } => CallError::over_limit(format!("the message may have {MAX_BYTES} bytes as JSON")),
        why => bad_argument(brief(why)),
    })?;
    let PlainCall { key, message, id, cached } = serde_json::from_str(&json).map_err(misread)?;
    let method = if deletes && incoming.method == "delete" { DELETE } else { &incoming.method };
    Ok(Envelope { id, is_cached: cached, ..Envelope::new(&key, method, &message)? })
}

async fn forward(sender: Arc<Sender>, incoming: &Incoming, deletes: bool) -> Result<Value, CallError> {
    let trace = incoming.context.trace.map(|parent| Trace::new(parent, incoming.context.trace_state.clone()));
    let call = Envelope { trace, is_plain: true, ..read_call(incoming, deletes)? };
    // the rest of the time lets the reason of a failure reach the caller
    let answer = sender.finish(call, incoming.context.time_left.mul_f64(0.875), incoming.attempt).await.map_err(
        |why| match why.kind {
            // every host has been tried, so the caller's node is not to try another one
            ErrorKind::Unreachable => CallError::new(ErrorKind::Busy, why.message),
            _ => why,
        },
    )?;
    to_value(&answer)
}

/// The watches of a kind over HTTP.
pub(crate) struct Watches(pub Arc<Sender>);

impl Watchable for Watches {
    fn watch_json(&self, method: &str, key: &str, message: &str) -> serde_json::Result<PollShared> {
        // watchers share a feed if their messages have the same text
        let message = read_plain(message).map_err(serde_json::Error::custom)?;
        let message = encode_exact_within(&message, MAX_BYTES).map_err(serde_json::Error::custom)?;
        let message = RawValue::from_string(message)?;
        let mut answers = match Envelope::new(key, method, &message).and_then(|call| Watcher::join(&self.0, call)) {
            Ok(watcher) => watcher.items(),
            Err(why) => return Ok(Box::new(move |_| Poll::Ready(Some(Err(why.clone()))))),
        };
        let share = |item: Item| {
            let encode = || SharedAnswer::new(item.answer.as_deref().map_err(Clone::clone).and_then(to_value));
            Ok(item.event.get_or_init(encode).clone())
        };
        Ok(Box::new(move |task| answers.poll_next_unpin(task).map(|item| item.map(share))))
    }
}
