//! The chat in one process.

use std::{
    collections::{HashMap, VecDeque},
    error::Error,
    sync::{Mutex, PoisonError},
};

use actix::prelude::*;
use actix_web::{App, HttpRequest, HttpResponse, HttpServer, web};
use serde::Serialize;
use serde_json::json;

use super::page::{self, Visitor};

/// How many lines a room shows to a newcomer.
const KEPT_LINES: usize = 50;

#[derive(Message)]
#[rtype(result = "()")]
struct Join(Addr<Session>);

#[derive(Message)]
#[rtype(result = "()")]
struct Leave(Addr<Session>);

#[derive(Message)]
#[rtype(result = "()")]
struct Say(String);

#[derive(Clone, Message, Serialize)]
#[rtype(result = "()")]
struct Line {
    number: u64,
    text: String,
}

#[derive(Default)]
struct Room {
    lines: VecDeque<Line>,
    sessions: Vec<Addr<Session>>,
}

impl Actor for Room {
    type Context = Context<Room>;
}

impl Handler<Join> for Room {
    type Result = ();

    fn handle(&mut self, Join(session): Join, _: &mut Context<Room>) {
        for line in &self.lines {
            session.do_send(line.clone());
        }
        self.sessions.push(session);
    }
}

impl Handler<Leave> for Room {
    type Result = ();

    fn handle(&mut self, Leave(session): Leave, _: &mut Context<Room>) {
        self.sessions.retain(|member| *member != session);
    }
}

impl Handler<Say> for Room {
    type Result = ();

    fn handle(&mut self, Say(text): Say, _: &mut Context<Room>) {
        let line = Line { number: self.lines.back().map_or(1, |last| last.number + 1), text };
        for session in &self.sessions {
            session.do_send(line.clone());
        }
        self.lines.push_back(line);
        if self.lines.len() > KEPT_LINES {
            self.lines.pop_front();
        }
    }
}

struct Session {
    room: Addr<Room>,
    who: String,
    socket: actix_ws::Session,
}

impl Actor for Session {
    type Context = Context<Session>;

    fn started(&mut self, context: &mut Context<Session>) {
        self.room.do_send(Join(context.address()));
    }

    fn stopped(&mut self, context: &mut Context<Session>) {
        self.room.do_send(Leave(context.address()));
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
    fn handle(&mut self, text: String, _: &mut Context<Session>) {
        self.room.do_send(Say(format!("{}: {text}", self.who)));
    }
}

type Directory = Mutex<HashMap<String, Addr<Room>>>;

async fn visit(
    rooms: web::Data<Directory>,
    web::Query(Visitor { room, who }): web::Query<Visitor>,
    request: HttpRequest,
    body: web::Payload,
) -> actix_web::Result<HttpResponse> {
    let (response, socket, lines) = page::accept(&request, body)?;
    let mut rooms = rooms.lock().unwrap_or_else(PoisonError::into_inner);
    let room = rooms.entry(room).or_insert_with(Room::start_default).clone();
    Session::create(|context| {
        context.add_stream(lines);
        Session { room, who, socket }
    });
    Ok(response)
}

#[actix::main]
pub(crate) async fn serve(address: &str) -> Result<(), Box<dyn Error>> {
    let shared = web::Data::new(Directory::default());
    let app = move || {
        let app = App::new().app_data(shared.clone()).route("/socket", web::get().to(visit));
        app.configure(page::files)
    };
    let server = HttpServer::new(app);
    let server = server.auto_h2c(false).workers(2).shutdown_timeout(1).bind(address)?;
    println!("process {} serves http://{address}/", std::process::id());
    Ok(server.run().await?)
}
