//! What the chat serves to browsers, whether it runs in one process or in several.

use std::time::Duration;

use actix_web::{
    HttpRequest, HttpResponse, Route,
    error::ErrorForbidden,
    web::{self, Payload, ServiceConfig},
};
use actix_ws::{AggregatedMessage, AggregatedMessageStream, Closed, Session};
use futures_util::{Stream, stream};
use serde::Deserialize;
use tokio::time::timeout;

/// The longest line.
const MAX_LINE_BYTES: usize = 4_000;

/// How long a client may be silent before it gets a ping, and how long it then has for its answer.
const HEARTBEAT: Duration = Duration::from_secs(15);

/// How long a session waits for a client that reads nothing.
const WRITING_TIME: Duration = Duration::from_secs(3);

/// The query of a request for a WebSocket.
#[derive(Deserialize)]
pub(crate) struct Visitor {
    pub(crate) room: String,
    pub(crate) who: String,
}

pub(crate) fn files(config: &mut ServiceConfig) {
    config.route("/", file("text/html; charset=utf-8", include_str!("index.html")));
    config.route("/rooms.js", file("text/javascript", include_str!("rooms.js")));
}

fn file(kind: &'static str, text: &'static str) -> Route {
    web::get().to(move || async move { HttpResponse::Ok().content_type(kind).body(text) })
}

/// Opens a WebSocket, and returns the lines that the client sends. They end when it closes the socket or vanishes.
pub(crate) fn accept(
    request: &HttpRequest,
    body: Payload,
) -> actix_web::Result<(HttpResponse, Session, impl Stream<Item = String> + use<>)> {
    // a browser lets the pages of every site ask for a socket, so the server has to check
    let own = format!("://{}", request.connection_info().host());
    if request.headers().get("origin").is_some_and(|origin| !origin.as_bytes().ends_with(own.as_bytes())) {
        return Err(ErrorForbidden("only the chat's own page may enter a room"));
    }
    let (response, socket, frames) = actix_ws::handle(request, body)?;
    let frames = frames.max_frame_size(MAX_LINE_BYTES).aggregate_continuations().max_continuation_size(MAX_LINE_BYTES);
    let lines = stream::unfold((socket.clone(), frames), async |(mut socket, mut frames)| {
        let line = next_line(&mut socket, &mut frames).await?;
        Some((line, (socket, frames)))
    });
    Ok((response, socket, lines))
}

/// Waits for the next line, and meanwhile answers and sends pings.
async fn next_line(socket: &mut Session, frames: &mut AggregatedMessageStream) -> Option<String> {
    loop {
        let frame = match timeout(HEARTBEAT, frames.recv()).await {
            Ok(frame) => frame,
            Err(_) => {
                written(socket.ping(b"")).await.ok()?;
                timeout(HEARTBEAT, frames.recv()).await.ok()?
            }
        };
        match frame?.ok()? {
            AggregatedMessage::Text(line) => return Some(line.into()),
            AggregatedMessage::Ping(bytes) => written(socket.pong(&bytes)).await.ok()?,
            AggregatedMessage::Pong(_) => {}
            AggregatedMessage::Binary(_) | AggregatedMessage::Close(_) => return None,
        }
    }
}

/// Sends a message to the client.
pub(crate) async fn send(mut socket: Session, message: serde_json::Value) -> Result<(), Closed> {
    written(socket.text(message.to_string())).await
}

/// Waits for a write, and takes a client that reads nothing for gone.
async fn written(writing: impl Future<Output = Result<(), Closed>>) -> Result<(), Closed> {
    timeout(WRITING_TIME, writing).await.unwrap_or(Err(Closed))
}
