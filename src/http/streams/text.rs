//! [`Event`]: the text of one server-sent event.

use actix_web::web::Bytes;
use chinwag_protocol::{
    value::Value,
    wire::{self, Limits},
};
use futures_util::stream::LocalBoxStream;

/// The events of a stream.
pub(super) type Events = LocalBoxStream<'static, Event>;

/// An event. JSON has no line breaks, so no value can end it.
#[derive(Clone)]
pub(super) struct Event {
    /// The text without the shared part, which belongs at `cut`.
    own: Bytes,
    cut: usize,
    /// The JSON of a value that many clients get.
    shared: Bytes,
}

impl Event {
    /// Writes an object that has the name of its event in `event`.
    pub(super) fn new(event: &Value, id: Option<&str>) -> Event {
        Event::write(event, Bytes::new(), id)
    }

    /// Writes `event`, an object whose last field is `null`, with `json` in place of that `null`. `None` stands for too long a value.
    pub(super) fn with_json(event: &Value, json: Option<Bytes>, id: Option<&str>) -> Event {
        match json {
            Some(json) => Event::write(event, json, id),
            None => Event::too_long(id),
        }
    }

    fn write(event: &Value, shared: Bytes, id: Option<&str>) -> Event {
        let Ok(json) = wire::encode_plain_within(event, Limits::default().written) else { return Event::too_long(id) };
        let open = json.strip_suffix(if shared.is_empty() { "}" } else { "null}" }).unwrap_or_default();
        let name = event.get("event").and_then(Value::as_str).unwrap_or_default();
        // an id has only digits, letters and a hyphen
        let (line, field) = id.map(|id| (format!("id: {id}\n"), format!(r#","id":"{id}""#))).unwrap_or_default();
        let head = format!("event: {name}\n{line}data: {open}");
        Event { cut: head.len(), own: (head + &field + "}\n\n").into(), shared }
    }

    /// Bytes take several times as much in JSON.
    fn too_long(id: Option<&str>) -> Event {
        Event::new(&Value::from_json(serde_json::json!({"event": "gap", "missed": 1, "sid": null})), id)
    }

    pub(super) fn len(&self) -> usize {
        self.own.len() + self.shared.len()
    }

    pub(super) fn append_to(&self, text: &mut Vec<u8>) {
        text.reserve(self.len());
        for part in [&self.own[..self.cut], &self.shared, &self.own[self.cut..]] {
            text.extend_from_slice(part);
        }
    }
}
