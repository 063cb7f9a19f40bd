//! The response to a request for a stream: who may read one and for how long, and how the others are refused.

use std::{
    convert::Infallible,
    sync::{Arc, atomic::Ordering},
    time::Duration,
};

use actix_web::{
    HttpResponse, HttpResponseBuilder,
    http::{StatusCode, header},
    web::Bytes,
};
use chinwag_protocol::{
    call::{CallError, ErrorKind},
    value::{Object, Value},
    wire::Form,
};
use futures_util::{StreamExt as _, stream};
use tokio::time::timeout;

use super::text::{Events, text};
use crate::http::{
    accepted::RequestGuard,
    gate::{Credentials, bearer},
    request::Head,
    response,
    state::ServerState,
};

/// The most events that leave in one write.
const AT_ONCE: usize = 64;

/// After how many milliseconds a browser that was refused asks again. The range keeps browsers apart.
const RETRY: std::ops::Range<u32> = 1_000..3_000;

/// A client that has a place among the streams of a node.
pub(super) struct Reader {
    state: Arc<ServerState>,
    credentials: Credentials,
    _asking: Option<RequestGuard>,
}

impl Reader {
    /// Gives a client a place, unless streams have taken their share of the node's own connections.
    pub(super) fn admit(
        state: &Arc<ServerState>,
        credentials: Credentials,
        asking: Option<RequestGuard>,
    ) -> Result<Reader, CallError> {
        let (count, most) = &state.streams;
        let is_over = count.fetch_add(1, Ordering::Relaxed) >= *most && asking.is_some();
        let reader = Reader { state: state.clone(), credentials, _asking: asking };
        if is_over {
            let why =
                format!("this node has {most} streams, which is their share of its connections (--max-connections)");
            return Err(CallError::new(ErrorKind::Busy, why));
        }
        Ok(reader)
    }

    /// Answers with the events, and with a comment after each heartbeat without one, for as long as the credentials are admitted.
    pub(super) fn respond(self, request: Head<'_>, events: Events) -> HttpResponse {
        request.connection().map(|connection| connection.watch(request.peer_addr()));
        let comment = || Bytes::from_static(b":\n\n");
        let parts = stream::unfold((events.ready_chunks(AT_ONCE), self), move |(mut events, reader)| async move {
            let part = match timeout(reader.state.heartbeat.max(Duration::from_millis(1)), events.next()).await {
                Ok(events) => events?.concat().into(),
                Err(_) => comment(),
            };
            reader.state.gate.still_admits(&reader.credentials).then_some((part, (events, reader)))
        });
        // the comment makes the head leave at once
        head().streaming(stream::iter([comment()]).chain(parts).map(Ok::<_, Infallible>))
    }
}

impl Drop for Reader {
    fn drop(&mut self) {
        self.state.streams.0.fetch_sub(1, Ordering::Relaxed);
    }
}

fn head() -> HttpResponseBuilder {
    let mut head = HttpResponse::Ok();
    head.content_type("text/event-stream")
        .insert_header((header::CACHE_CONTROL, "no-store"))
        // nginx would otherwise hold the events back
        .insert_header(("x-accel-buffering", "no"));
    head
}

/// Refuses a stream. An `EventSource` ends for good at any status but 200, so it gets a refusal that may pass as a stream with the one
/// event `unavailable`.
pub(in crate::http) fn refuse(request: Head<'_>, error: CallError) -> HttpResponse {
    let status = match error.kind {
        ErrorKind::Unsupported | ErrorKind::UnknownGroup | ErrorKind::UnknownMethod => StatusCode::NOT_FOUND,
        ErrorKind::BadArgument | ErrorKind::BadCall => StatusCode::BAD_REQUEST,
        ErrorKind::Forbidden => StatusCode::FORBIDDEN,
        _ => StatusCode::SERVICE_UNAVAILABLE,
    };
    let accepted = request.headers().get(header::ACCEPT).and_then(|types| types.to_str().ok()).unwrap_or_default();
    if status == StatusCode::SERVICE_UNAVAILABLE && accepted.to_ascii_lowercase().contains("text/event-stream") {
        let event = Object::from_iter([("event", Value::from("unavailable")), ("error", error.into())]);
        let retry = format!("retry: {}\n", rand::random_range(RETRY));
        return head().force_close().body([retry.as_bytes(), &text(event.into(), None)].concat());
    }
    let mut response = response::refuse(status, error, Form::Plain);
    if status == StatusCode::FORBIDDEN && request.headers().contains_key(header::AUTHORIZATION) {
        response.headers_mut().insert(header::WWW_AUTHENTICATE, bearer(Some("insufficient_scope")));
    }
    response
}
