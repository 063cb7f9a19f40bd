//! The chat in several processes.

use std::{collections::VecDeque, error::Error, time::Duration};

use actix::prelude::*;
use actix_web::{App, HttpRequest, HttpResponse, HttpServer, web};
use chinwag::{Draining, ErrorKind, Guest, Guests, Left, Node, NodeHandle, RemoteAddr, takes, tools::shutdown_signal};
use chinwag_entities::{PerKeyExt as _, Store, Stored as _};
use futures_util::future::OptionFuture;
use serde::{Deserialize, Serialize};
use serde_json::json;

use super::page::{self, Visitor};

/// How many lines a room shows to a newcomer.
const KEPT_LINES: usize = 50;

/// How long a session of a process that drains waits for its client to close the socket.
const LEAVING_TIME: Duration = Duration::from_secs(3);

#[derive(Message, Serialize, Deserialize)]
#[rtype(result = "()")]
struct Join(Guest<Session>);

#[derive(Message, Serialize, Deserialize)]
#[rtype(result = "()")]
struct Say(String);

#[derive(Clone, Message, Serialize, Deserialize)]
#[rtype(result = "()")]
struct Line {
    number: u64,
    text: String,
}

#[derive(Default, Serialize, Deserialize)]
struct Room {
    lines: VecDeque<Line>,
    sessions: Guests<Room, Session>,
}
takes!(Room: Join = "join", Say = "say");

impl Actor for Room {
    type Context = Context<Room>;
}

impl Handler<Join> for Room {
    type Result = ();

    fn handle(&mut self, Join(session): Join, context: &mut Context<Room>) {
        if self.lines.iter().all(|line| session.address().do_send(line.clone()).is_ok()) {
            self.sessions.add(session, context);
        }
    }
}

impl Handler<Left<Session>> for Room {
    type Result = ();

    fn handle(&mut self, Left(session): Left<Session>, _: &mut Context<Room>) {
        self.sessions.remove(&session);
    }
}

impl Handler<Say> for Room {
    type Result = ();

    fn handle(&mut self, Say(text): Say, context: &mut Context<Room>) {
        let line = Line { number: self.lines.back().map_or(1, |last| last.number + 1), text };
        self.lines.push_back(line.clone());
        if self.lines.len() > KEPT_LINES {
            self.lines.pop_front();
        }
        // With a store, nobody hears a line that a crash could lose. Without one, `save` is not supported.
        context.wait(self.save().into_actor(self).map(move |saved, room, context| match saved {
            Err(why) if why.kind != ErrorKind::Unsupported => context.stop(),
            // a session that cannot take a line is removed, and closes
            _ => room.sessions.retain(|session| session.do_send(line.clone()).is_ok()),
        }));
    }
}

struct Session {
    node: NodeHandle,
    room: RemoteAddr<Room>,
    who: String,
    socket: actix_ws::Session,
}
takes!(Session: Line = "line");

impl Actor for Session {
    type Context = Context<Session>;

    fn started(&mut self, context: &mut Context<Session>) {
        self.node.enter(context, &self.room, Join);
    }

    fn stopped(&mut self, _: &mut Context<Session>) {
        actix::spawn(self.socket.clone().close(None));
    }
}

impl Handler<Line> for Session {
    type Result = ();

    fn handle(&mut self, line: Line, context: &mut Context<Session>) {
        context.wait(page::send(self.socket.clone(), json!(line)).into_actor(self).map(|written, _, context| {
            if written.is_err() {
                context.stop();
            }
        }));
    }
}

impl Handler<Draining> for Session {
    type Result = ();

    /// The client closes the socket, so the session reads each line that it has sent.
    fn handle(&mut self, _: Draining, context: &mut Context<Session>) {
        context.spawn(page::send(self.socket.clone(), json!({"reconnect": true})).into_actor(self).map(|_, _, _| ()));
        context.run_later(LEAVING_TIME, |_, context| context.stop());
    }
}

impl StreamHandler<String> for Session {
    fn handle(&mut self, text: String, context: &mut Context<Session>) {
        self.room.do_send(Say(format!("{}: {text}", self.who))).unwrap_or_else(|_| context.stop());
    }
}

async fn visit(
    node: web::Data<NodeHandle>,
    web::Query(Visitor { room, who }): web::Query<Visitor>,
    request: HttpRequest,
    body: web::Payload,
) -> actix_web::Result<HttpResponse> {
    let (response, socket, lines) = page::accept(&request, body)?;
    let room = node.group("chat").addr("rooms").key(room);
    Session::create(|context| {
        context.add_stream(lines);
        Session { node: node.get_ref().clone(), room, who, socket }
    });
    Ok(response)
}

#[actix::main]
pub(crate) async fn serve(address: &str, seeds: &str, store: Option<&str>) -> Result<(), Box<dyn Error>> {
    let store = OptionFuture::from(store.map(Store::open)).await.transpose()?;
    let builder = Node::builder().mounted(address).group("chat").per_key(|node| {
        let rooms = node.group("chat").per_key("rooms", |_, _| Room::default()).takes_all();
        let rooms = rooms.idle_after(Duration::from_mins(10));
        if let Some(store) = store { rooms.stored(store) } else { rooms.moves() }
    });
    let node = seeds.split(',').fold(builder, |builder, seed| builder.join(seed)).start().await?;
    let mount = node.mount();
    let app = move || {
        let app = App::new().route("/socket", web::get().to(visit));
        app.configure(page::files).configure(mount.clone())
    };
    let server = HttpServer::new(app).on_connect(node.on_connect());
    let server = server.auto_h2c(false).workers(2).shutdown_timeout(1).bind(address)?;
    println!("process {} serves http://{address}/", std::process::id());
    let signal = shutdown_signal()?;
    let drained = async move {
        tokio::select! {
            () = signal => node.drain().await,
            () = node.stopped() => {}
        }
    };
    Ok(server.shutdown_signal(drained).run().await?)
}
