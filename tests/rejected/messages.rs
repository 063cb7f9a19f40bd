//! What cannot travel. `.ci/rejected` checks that the compiler's error on the line after each `// says:` holds that text.
#![allow(dead_code)]

use actix::{Actor, Context, Handler, Message, Recipient};
use chinwag::{Group, Offer, RemoteAddr};
use serde::{Deserialize, Serialize};

#[derive(Message, Serialize, Deserialize)]
#[rtype(result = "()")]
struct Line(String);

#[derive(Message, Serialize, Deserialize)]
#[rtype(result = "std::io::Result<()>")]
struct Flush;

#[derive(Message)]
#[rtype(result = "()")]
struct Enter(Recipient<Line>);

struct Room;
chinwag::takes!(Room: Line = "line");

impl Actor for Room {
    type Context = Context<Room>;
}

impl Handler<Line> for Room {
    type Result = ();
    fn handle(&mut self, _: Line, _: &mut Context<Room>) {}
}

struct Unlisted;

impl Actor for Unlisted {
    type Context = Context<Unlisted>;
}

fn an_error_without_serde(group: Group) {
    // says: offer the message by `handles_with_text_error`, and send `WithTextError<Flush>`
    group.actor::<Flush>("room", "flush");
}

fn a_recipient_in_a_message(group: Group) {
    // says: put a `RemoteRecipient` or a `RemoteAddr` in its place
    group.actor::<Enter>("room", "enter");
}

fn a_message_without_a_name(group: Group) {
    // says: implement `Named` for it
    group.actor_for::<Line>("room");
}

fn a_text_error_without_a_result() {
    // says: its result must be a `Result`
    Offer::new("room", Room.start()).handles_with_text_error::<Line>("line");
}

fn a_message_that_the_actor_does_not_take(room: RemoteAddr<Room>) {
    // says: list the message in `chinwag::takes!(Room: ...)`
    room.do_send(Flush);
}

fn a_message_that_the_actor_of_a_group_does_not_take(group: Group) {
    // says: list the message in `chinwag::takes!(Room: ...)`
    group.addr::<Room>("room").any().send(Flush);
}

fn an_actor_without_a_list() {
    // says: list them by `chinwag::takes!(Unlisted: ...)`
    Offer::new("room", Unlisted.start()).takes_all();
}

fn an_actor_that_was_not_started() {
    // says: start the actor and pass its `Addr`
    Offer::new("room", Room);
}

struct Deaf;
chinwag::takes!(Deaf: Line = "line");

impl Actor for Deaf {
    type Context = Context<Deaf>;
}

fn a_listed_message_without_a_handler(group: Group) {
    // says: implement `Handler<Line>` for the actor
    Offer::new("deaf", Deaf.start()).takes_all();
    // says: implement `Handler<Line>` for the actor
    group.per_key("deaf", |_, _| Deaf).takes_all();
}
