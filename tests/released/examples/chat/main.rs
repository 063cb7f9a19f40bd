//! A chat with rooms and presence. Each process serves the page, and users of different processes meet in the same rooms.
//!
//! ```text
//! cargo run --example chat -- 127.0.0.1:8080 127.0.0.1:8081
//! cargo run --example chat -- 127.0.0.1:8081 127.0.0.1:8080
//! cargo run --example chat -- 127.0.0.1:8082 127.0.0.1:8080
//! ```
//!
//! Open two of these addresses in a browser. `bot.py` joins the same room from Python.

use std::{convert::Infallible, error::Error};

use actix_http::ws;
use actix_web::{
    App, HttpRequest, HttpResponse, HttpServer,
    body::BodyStream,
    error::{ErrorBadRequest, ErrorForbidden, ErrorServiceUnavailable},
    web::{self, Bytes, BytesMut, Data, Json, Path, Payload, Query},
};
use chinwag::{Group, Node, Topic, WhenSlow};
use futures_util::{StreamExt as _, stream};
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

#[derive(Serialize, Deserialize)]
struct Said {
    who: String,
    text: String,
}

#[derive(Deserialize)]
struct Visitor {
    who: String,
}

fn room(chat: &Group, name: &str) -> Topic<Said> {
    chat.topic(format!("room:{name}"))
}

async fn say(chat: Data<Group>, name: Path<String>, said: Json<Said>) -> actix_web::Result<HttpResponse> {
    room(&chat, &name).publish(said.0).await.map_err(ErrorServiceUnavailable)?;
    Ok(HttpResponse::NoContent().finish())
}

/// Sends what is said in a room and who is in it. The visitor is present for as long as it reads this.
///
/// The page asks for a WebSocket, because a browser opens only six other connections to a host for all its tabs. Other clients, such as
/// `curl`, get server-sent events.
async fn visit(
    chat: Data<Group>,
    name: Path<String>,
    visitor: Query<Visitor>,
    request: HttpRequest,
    body: Payload,
) -> actix_web::Result<HttpResponse> {
    if is_from_another_site(&request) {
        return Err(ErrorForbidden("only the chat's own page may enter a room"));
    }
    // A phone in a tunnel must not hold up the room: it gets a gap, and leaves if its network stays away.
    let room = room(&chat, &name).when_slow(WhenSlow::Gap).subscriber(&visitor.who);
    chinwag::watch_client(&request);
    let messages = room.messages().await.map_err(ErrorServiceUnavailable)?;
    let here = room.track(visitor.0.who, ()).await.map_err(ErrorServiceUnavailable)?;

    let said = messages.map(|message| match message {
        Ok(said) => json!({ "said": said }),
        Err(gap) => json!({ "gap": gap.to_string() }),
    });
    let present = room.changes::<()>().map(move |_| {
        let _until_the_stream_ends = &here;
        json!({ "present": room.present::<()>().into_iter().map(|entry| entry.key).collect::<Vec<_>>() })
    });
    let events = stream::select(said, present);
    if request.head().upgrade() {
        // the page writes to its socket only to close it
        let frames = events.map(frame).take_until(body.into_future());
        let response = ws::handshake(request.head()).map_err(ErrorBadRequest)?.body(BodyStream::new(frames));
        return Ok(HttpResponse::from(response).map_into_boxed_body());
    }
    let events = events.map(|event| Ok::<_, Infallible>(Bytes::from(format!("data: {event}\n\n"))));
    Ok(HttpResponse::Ok().content_type("text/event-stream").streaming(events))
}

/// A browser lets the pages of every site open a WebSocket, so the server has to check.
fn is_from_another_site(request: &HttpRequest) -> bool {
    let own = format!("://{}", request.connection_info().host());
    request.headers().get("origin").is_some_and(|origin| !origin.as_bytes().ends_with(own.as_bytes()))
}

/// Returns an event as a message of a WebSocket.
fn frame(event: Value) -> Result<Bytes, Infallible> {
    let mut frame = BytesMut::new();
    ws::Parser::write_message(&mut frame, event.to_string(), ws::OpCode::Text, true, false);
    Ok(frame.freeze())
}

fn main() -> Result<(), Box<dyn Error>> {
    let arguments: Vec<String> = std::env::args().skip(1).collect();
    let [address, seed @ ..] = &arguments[..] else {
        return Err("usage: chat HOST:PORT [HOST:PORT of another process]".into());
    };
    run(address, seed.first())
}

/// Runs one process of the chat until it is told to stop.
pub(crate) fn run(address: &str, seed: Option<&String>) -> Result<(), Box<dyn Error>> {
    actix_web::rt::System::new().block_on(async {
        let node = seed.into_iter().fold(Node::builder().mounted(address).group("chat"), |node, seed| node.join(seed));
        let node = node.start().await?;
        let (chat, mount) = (Data::new(node.group("chat")), node.mount());
        let file = |kind, text: &'static str| {
            web::get().to(move || async move { HttpResponse::Ok().content_type(kind).body(text) })
        };
        let app = move || {
            App::new()
                .app_data(chat.clone())
                .route("/", file("text/html; charset=utf-8", include_str!("index.html")))
                .route("/chat.js", file("text/javascript", include_str!("chat.js")))
                .service(web::resource("/rooms/{name}").get(visit).post(say))
                .configure(mount.clone())
        };
        // a visitor whose browser has closed its connection leaves at once
        let server = HttpServer::new(app)
            .auto_h2c(false)
            .on_connect(node.on_connect())
            .h1_allow_half_closed(false)
            .shutdown_timeout(1);
        println!("the chat is at http://{address}/");
        Ok(server.workers(2).bind(address)?.run().await?)
    })
}
