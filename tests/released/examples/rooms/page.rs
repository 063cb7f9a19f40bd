//! What the chat serves to browsers, whether it runs in one process or in several.

use actix_web::{
    HttpRequest, HttpResponse, Route,
    error::ErrorForbidden,
    web::{self, Payload, ServiceConfig},
};
use actix_ws::{MessageStream, Session};
use serde::Deserialize;

/// The longest line. The last lines of a room have to fit into a state that can move.
const MAX_LINE_BYTES: usize = 4_000;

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

/// Opens a WebSocket. A browser lets the pages of every site ask for one, so the server has to check.
pub(crate) fn accept(
    request: &HttpRequest,
    body: Payload,
) -> actix_web::Result<(HttpResponse, Session, MessageStream)> {
    let own = format!("://{}", request.connection_info().host());
    if request.headers().get("origin").is_some_and(|origin| !origin.as_bytes().ends_with(own.as_bytes())) {
        return Err(ErrorForbidden("only the chat's own page may enter a room"));
    }
    let (response, socket, frames) = actix_ws::handle(request, body)?;
    Ok((response, socket, frames.max_frame_size(MAX_LINE_BYTES)))
}
