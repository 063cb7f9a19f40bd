//! Writes one server-sent event.

use actix_web::web::Bytes;
use chinwag_protocol::{
    value::Value,
    wire::{self, Limits},
};
use futures_util::stream::LocalBoxStream;

/// The events of a stream, each as its text.
pub(super) type Events = LocalBoxStream<'static, Bytes>;

/// Returns the text of an event. JSON has no line breaks, so no value can end it.
pub(super) fn text(event: Value, id: Option<&str>) -> Bytes {
    let mut event = event.as_object().cloned().unwrap_or_default();
    let name = event.get("event").and_then(Value::as_str).unwrap_or_default().to_owned();
    event.extend(id.map(|id| ("id", id)));
    let place = id.map(|id| format!("id: {id}\n")).unwrap_or_default();
    match wire::encode_plain_within(&event.into(), Limits::default().written) {
        Ok(json) => format!("event: {name}\n{place}data: {json}\n\n").into(),
        // bytes take several times as much in JSON
        Err(_) => text(Value::from_json(serde_json::json!({"event": "gap", "missed": 1, "sid": null})), id),
    }
}
