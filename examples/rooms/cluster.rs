//! The chat in several processes.

use std::{collections::VecDeque, error::Error, time::Duration};

use actix::prelude::*;
use actix_web::{App, HttpRequest, HttpResponse, HttpServer, web};
use chinwag::{Node, NodeHandle, RemoteAddr, TieEnd, takes, tools::shutdown_signal};
use serde::{Deserialize, Serialize};
use serde_json::json;
use tokio::time::sleep;

use super::page::{self, Visitor};

/// How many lines a room shows to a newcomer.
const KEPT_LINES: usize = 50;

/// How long a session of a process that drains waits for its client to close the socket.
const LEAVING_TIME: Duration = Duration::from_secs(3);

#[derive(Message, Serialize, Deserialize)]
#[rtype(result = "()")]
struct Join(RemoteAddr<Session>, TieEnd);

#[derive(Message)]
#[rtype(result = "()")]
struct Leave(RemoteAddr<Session>);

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
    sessions: Vec<(RemoteAddr<Session>, TieEnd)>,
}
takes!(Room: Join = "join", Say = "say");

impl Actor for Room {
    type Context = Context<Room>;

    fn started(&mut self, context: &mut Context<Room>) {
        for (session, end) in &self.sessions {
            end.when_broken(context.address(), Leave(session.clone()));
        }
    }
}

impl Handler<Join> for Room {
    type Result = ();

    fn handle(&mut self, Join(session, end): Join, context: &mut Context<Room>) {
        if self.lines.iter().all(|line| session.do_send(line.clone()).is_ok()) {
            end.when_broken(context.address(), Leave(session.clone()));
            self.sessions.push((session, end));
        }
    }
}

impl Handler<Leave> for Room {
    type Result = ();

    fn handle(&mut self, Leave(session): Leave, _: &mut Context<Room>) {
        self.sessions.retain(|(member, _)| *member != session);
    }
}

impl Handler<Say> for Room {
    type Result = ();

    fn handle(&mut self, Say(text): Say, _: &mut Context<Room>) {
        let line = Line { number: self.lines.back().map_or(1, |last| last.number + 1), text };
        // a session that cannot take a line loses its tie, and closes
        self.sessions.retain(|(session, _)| session.do_send(line.clone()).is_ok());
        self.lines.push_back(line);
        if self.lines.len() > KEPT_LINES {
            self.lines.pop_front();
        }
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
        let (tie, end) = self.node.tie();
        context.spawn(async move { tie.broken().await }.into_actor(self).map(|_, _, context| context.stop()));
        let notice = self.node.drain_notice();
        let socket = self.socket.clone();
        // The client closes the socket, so the session reads each line that it has sent. The notice holds the drain until then.
        let leaving = async move {
            notice.draining().await;
            if page::send(socket, json!({"reconnect": true})).await.is_ok() {
                sleep(LEAVING_TIME).await;
            }
        };
        context.spawn(leaving.into_actor(self).map(|(), _, context| context.stop()));
        self.node.own_addr(context, |session, me, context| {
            if me.and_then(|me| session.room.do_send(Join(me, end))).is_err() {
                context.stop();
            }
        });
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
pub(crate) async fn serve(address: &str, seeds: &str) -> Result<(), Box<dyn Error>> {
    let builder = Node::builder().mounted(address).group("chat").per_key(|node| {
        let rooms = node.group("chat").per_key("rooms", |_, _| Room::default()).takes_all();
        rooms.idle_after(Duration::from_mins(10)).moves_state(std::mem::take, |_, _, room| room)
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
