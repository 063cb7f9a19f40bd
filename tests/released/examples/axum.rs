//! Entities behind an application on axum, whose own routes check who is logged in. It drains at SIGTERM.
//!
//! ```text
//! cargo run --example axum [-- HOST:PORT NODE_PORT [HOST:PORT of a seed]...]
//!
//! curl -N -b session=s3cret 127.0.0.1:3000/cart          the cart of that user, now and after each change
//! curl -b session=s3cret 127.0.0.1:3000/cart -d nut
//! ```
//!
//! The carts are in the file `carts.db`, or in the store that `CARTS_STORE` names. Only the application's port is for browsers.

use std::{convert::Infallible, env, error::Error, time::Duration};

use axum::{
    Router,
    extract::{FromRequestParts, State},
    http::{StatusCode, header::COOKIE, request::Parts},
    response::sse::{Event, KeepAlive, Sse},
    routing::get,
};
use chinwag::{CallError, Group, Node, tools::shutdown_signal};
use chinwag_entities::{BuilderExt, Context, Entities, Entity, GroupExt, Handle, Message, Store};
use futures_util::{
    FutureExt, Stream, StreamExt,
    future::{BoxFuture, Shared},
};
use serde::{Deserialize, Serialize};
use tokio::{net::TcpListener, time::sleep};

#[derive(Default, Serialize, Deserialize)]
struct Cart {
    items: Vec<String>,
}

impl Entity for Cart {
    const KIND: &str = "cart";
}

#[derive(Serialize, Deserialize)]
struct Put(String);

impl Message for Put {
    const NAME: &str = "put";
    type Reply = ();
}

impl Handle<Put> for Cart {
    async fn handle(&mut self, Put(item): Put, _: &mut Context<Self>) {
        self.items.push(item);
    }
}

#[derive(Serialize, Deserialize)]
struct Items;

impl Message for Items {
    const NAME: &str = "items";
    type Reply = Vec<String>;
}

impl Handle<Items> for Cart {
    async fn handle(&mut self, _: Items, _: &mut Context<Self>) -> Vec<String> {
        self.items.clone()
    }
}

#[derive(Clone)]
struct App {
    shop: Group,
    /// Ends when the process is told to stop.
    stopping: Shared<BoxFuture<'static, ()>>,
}

/// Stands for your table of sessions.
const SESSIONS: [(&str, &str); 2] = [("s3cret", "ada"), ("t0ken", "bob")];

/// The name of the user who is logged in. A browser's `EventSource` sends cookies, and no header of your own.
struct User(&'static str);

impl FromRequestParts<App> for User {
    type Rejection = StatusCode;

    async fn from_request_parts(request: &mut Parts, _: &App) -> Result<User, StatusCode> {
        let cookies = request.headers.get(COOKIE).and_then(|header| header.to_str().ok()).unwrap_or_default();
        let session = cookies.split(';').find_map(|cookie| cookie.trim().strip_prefix("session="));
        let known = SESSIONS.iter().find(|(id, _)| session == Some(id));
        known.map(|(_, name)| User(name)).ok_or(StatusCode::UNAUTHORIZED)
    }
}

async fn put(User(name): User, State(app): State<App>, item: String) -> StatusCode {
    match app.shop.entity::<Cart>(name).send(Put(item)).await {
        Ok(()) => StatusCode::NO_CONTENT,
        Err(_) => StatusCode::SERVICE_UNAVAILABLE,
    }
}

async fn watch(User(name): User, State(app): State<App>) -> Sse<impl Stream<Item = Result<Event, Infallible>>> {
    let event = |items: Result<Vec<String>, CallError>| match items {
        Ok(items) => Ok(Event::default().event("items").data(serde_json::json!(items).to_string())),
        // the watch goes on, and the page can show that it is behind
        Err(why) => Ok(Event::default().event("failed").data(why.kind.name())),
    };
    // the server waits for all responses when it stops, and the browser then connects to another process
    let answers = app.shop.entity::<Cart>(name).watch(Items).take_until(app.stopping);
    Sse::new(answers.map(event)).keep_alive(KeepAlive::default())
}

fn main() -> Result<(), Box<dyn Error>> {
    match &env::args().skip(1).collect::<Vec<_>>()[..] {
        [] => run("127.0.0.1:3000", 8080, &[]),
        [address, port, seeds @ ..] => run(address, port.parse()?, seeds),
        _ => Err("usage: axum [HOST:PORT NODE_PORT [HOST:PORT of a seed]...]".into()),
    }
}

/// Serves the application at `address`, and runs its node on `port`.
#[tokio::main(flavor = "current_thread")]
pub(crate) async fn run(address: &str, port: u16, seeds: &[String]) -> Result<(), Box<dyn Error>> {
    let store = Store::open(env::var("CARTS_STORE").as_deref().unwrap_or("sqlite:carts.db")).await?;
    let carts = Entities::<Cart>::new(store).takes::<Put>().takes::<Items>();
    let builder = seeds.iter().fold(Node::builder().port(port).scripts(false), |builder, seed| builder.join(seed));
    let node = builder.host("shop", carts)?.start().await?;
    node.ready().await?;

    let stopping = shutdown_signal()?.boxed().shared();
    let app = App { shop: node.group("shop"), stopping: stopping.clone() };
    let routes = Router::new().route("/cart", get(watch).post(put)).with_state(app);
    let listener = TcpListener::bind(address).await?;
    println!("serves http://{}/cart", listener.local_addr()?);
    tokio::select! {
        served = axum::serve(listener, routes).with_graceful_shutdown(stopping.clone()) => served?,
        // axum would wait without end for a client that has sent half a request, or does not read
        () = stopping.then(|()| sleep(Duration::from_secs(5))) => {}
    }
    node.drain().await;
    Ok(())
}
