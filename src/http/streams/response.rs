//! The response to a request for a stream: who may read one and for how long, and how the others are refused.

use std::{
    convert::Infallible,
    rc::Rc,
    sync::{Arc, atomic::Ordering},
    time::Duration,
};

use actix_web::{
    HttpResponse, HttpResponseBuilder,
    http::{ConnectionType, StatusCode, Version, header},
    web::Bytes,
};
use chinwag_protocol::{
    call::{CallError, ErrorKind},
    value::{Object, Value},
    wire::Form,
};
use futures_util::{FutureExt as _, StreamExt as _, stream};
use tokio::{task::yield_now, time::timeout};

use super::text::{Event, Events};
use crate::http::{
    accepted::RequestGuard,
    gate::{Credentials, bearer},
    request::Head,
    response,
    state::ServerState,
};

/// The bytes from which on no further event joins a write. The client then lets the other tasks of its thread run.
const WRITE_BYTES: usize = 32 << 10;

/// After how many milliseconds a browser that was refused asks again. The range keeps browsers apart.
const RETRY: std::ops::Range<u32> = 1_000..3_000;

/// A client that has a place among the streams of a node.
pub(super) struct StreamClient {
    state: Arc<ServerState>,
    credentials: Credentials,
    asking: Option<RequestGuard>,
}

impl StreamClient {
    /// Gives a client a place, unless streams have taken their share of the node's own connections.
    pub(super) fn admit(
        state: &Arc<ServerState>,
        credentials: Credentials,
        asking: Option<RequestGuard>,
    ) -> Result<StreamClient, CallError> {
        let (count, most) = &state.streams;
        let is_over = count.fetch_add(1, Ordering::Relaxed) >= *most && asking.is_some();
        let reader = StreamClient { state: state.clone(), credentials, asking };
        if is_over {
            let why =
                format!("this node has {most} streams, which is their share of its connections (--max-connections)");
            return Err(CallError::new(ErrorKind::Busy, why));
        }
        Ok(reader)
    }

    /// Answers with the events, and with a comment after each heartbeat without one, for as long as the credentials are admitted.
    pub(super) fn respond(self, request: Head<'_>, events: Events) -> HttpResponse {
        if let Some(asking) = &self.asking {
            asking.stream();
        }
        let reader = Rc::new(self);
        if let Some(connection) = request.connection() {
            // a stream whose client does not read is not polled, and cannot end itself
            let reader = Rc::downgrade(&reader);
            connection.watch(request.peer_addr(), move || reader.upgrade().is_some_and(|reader| reader.is_admitted()));
        }
        let comment = || Bytes::from_static(b":\n\n");
        let parts = stream::unfold((events.fuse(), reader, false), move |(mut events, reader, was_full)| async move {
            if was_full {
                yield_now().await;
            }
            let part = match timeout(reader.state.heartbeat.max(Duration::from_millis(1)), events.next()).await {
                Ok(first) => {
                    let mut text = Vec::new();
                    first?.append_to(&mut text);
                    while text.len() < WRITE_BYTES
                        && let Some(Some(event)) = events.next().now_or_never()
                    {
                        event.append_to(&mut text);
                    }
                    text.into()
                }
                Err(_) => {
                    reader.state.encodings.expire();
                    comment()
                }
            };
            let is_full = part.len() >= WRITE_BYTES;
            reader.is_admitted().then_some((part, (events, reader, is_full)))
        });
        // the comment makes the head leave at once
        let mut response = head().streaming(stream::iter([comment()]).chain(parts).map(Ok::<_, Infallible>));
        // HTTP/1.0 has no chunks (RFC 9112, section 6.1), so the end of the connection ends the body
        if request.inner().version < Version::HTTP_11 {
            response.head_mut().no_chunking(true);
            response.head_mut().set_connection_type(ConnectionType::Close);
        }
        response
    }

    fn is_admitted(&self) -> bool {
        self.state.gate.still_admits(&self.credentials)
    }
}

impl Drop for StreamClient {
    fn drop(&mut self) {
        if self.state.streams.0.fetch_sub(1, Ordering::Relaxed) == 1 {
            self.state.encodings.clear();
        }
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

/// Whether a request is that of a browser's `EventSource`, or of a client like it.
pub(super) fn is_event_source(request: Head<'_>) -> bool {
    let accepted = request.headers().get(header::ACCEPT).and_then(|types| types.to_str().ok()).unwrap_or_default();
    accepted.to_ascii_lowercase().contains("text/event-stream")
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
    if status == StatusCode::SERVICE_UNAVAILABLE && is_event_source(request) {
        let event = Object::from_iter([("event", Value::from("unavailable")), ("error", error.into())]);
        let mut text = format!("retry: {}\n", rand::random_range(RETRY)).into_bytes();
        Event::new(&event.into(), None).append_to(&mut text);
        return head().force_close().body(text);
    }
    let mut response = response::refuse(status, error, Form::Plain);
    if status == StatusCode::FORBIDDEN && request.headers().contains_key(header::AUTHORIZATION) {
        response.headers_mut().insert(header::WWW_AUTHENTICATE, bearer(Some("insufficient_scope")));
    }
    response
}
