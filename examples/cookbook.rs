//! The Rust of `docs/cookbook.md`, in the same order.
//!
//! ```text
//! cargo run --example cookbook
//! ```
#![allow(clippy::print_stdout, reason = "an example says what it does")]

use std::time::Duration;

use actix::{Actor, ActorContext as _, AsyncContext as _, Context, Handler, Message, ResponseFuture};
use chinwag::{
    Builder, CallError, Draining, Group, Guest, Guests, Left, Node, NodeAddr, NodeHandle, Offer, Remote, RemoteAddr,
    RemoteRecipient, Service, Tie, TieEnd, Value, membership::Event, protocol::call::Performed, takes,
};
use serde::{Deserialize, Serialize};
use tokio::{
    sync::{
        mpsc::{UnboundedReceiver, UnboundedSender, unbounded_channel},
        oneshot,
    },
    time::Instant,
};

#[actix::main]
async fn main() -> Result<(), Box<dyn std::error::Error>> {
    let counter = Service::new("counter", |_scope| 0_u64).method("count", |n: &mut u64, ()| {
        *n += 1;
        *n
    });
    let one = Node::builder().port(0).service(counter.clone()).start().await?;
    let two = Node::builder().port(0).service(counter).start().await?;
    one.groups().put("town", [one.addr().clone(), two.addr().clone()]).await?;
    let town = one.group("town");

    println!("{} of 2 have answered", first_answers(&town).await?);
    println!("{:?}", count_once(&one, two.addr()).await?);

    two.offer(Offer::supervised("archive", |_| Archive).takes_all()).await?;
    let rows = read_rows(&one).await?;
    assert_eq!(rows, 1_000);
    println!("{rows} rows have arrived");

    let mut events = one.events().await?;
    two.stop().await;
    while let Some(event) = events.next().await {
        match event {
            Event::Joined(peer) => println!("{} joined", peer.node),
            Event::Left(peer) | Event::Failed { peer, .. } => {
                println!("{} is gone", peer.node);
                break;
            }
            _ => {}
        }
    }
    one.stop().await;

    limit_a_rate().await?;
    resume_a_session().await
}

async fn first_answers(town: &Group) -> Result<usize, CallError> {
    let counts = town.ask::<u64>("counter", "count", ()).await?.first(1).await;
    Ok(counts.values.len())
}

async fn count_once(node: &Node, there: &NodeAddr) -> Result<Value, CallError> {
    let counter = Remote::new("counter", "count").on(there.clone());
    let counted = node.comm().send((), &counter).await;
    match counted {
        Err(why) if why.performed() == Performed::No => node.comm().send((), &counter).await,
        counted => counted,
    }
}

/// Asks for a stream of rows.
#[derive(Message, Serialize, Deserialize)]
#[rtype(result = "Result<(), CallError>")]
struct Export {
    rows: RemoteRecipient<Row>,
    end: TieEnd,
}

/// `None` follows the last row.
#[derive(Message, Serialize, Deserialize)]
#[rtype(result = "()")]
struct Row(Option<u32>);

#[derive(Message)]
#[rtype(result = "()")]
struct Ended;

struct Archive;
takes!(Archive: Export = "export");

impl Actor for Archive {
    type Context = Context<Archive>;
}

impl Handler<Export> for Archive {
    type Result = ResponseFuture<Result<(), CallError>>;

    fn handle(&mut self, Export { rows, end }: Export, _: &mut Context<Archive>) -> Self::Result {
        Box::pin(async move {
            for row in (0..1_000).map(Some).chain([None]) {
                rows.tell(Row(row)).await?;
            }
            drop(end);
            Ok(())
        })
    }
}

struct Reader {
    rows: Vec<u32>,
    is_whole: bool,
    _tie: Tie,
    outcome: Option<oneshot::Sender<Result<usize, &'static str>>>,
}

impl Actor for Reader {
    type Context = Context<Reader>;
}

impl Handler<Row> for Reader {
    type Result = ();

    fn handle(&mut self, Row(row): Row, _: &mut Context<Reader>) {
        self.is_whole = row.is_none();
        self.rows.extend(row);
    }
}

impl Handler<Ended> for Reader {
    type Result = ();

    fn handle(&mut self, _: Ended, _: &mut Context<Reader>) {
        let outcome = if self.is_whole { Ok(self.rows.len()) } else { Err("the stream was cut off") };
        if let Some(waiting) = self.outcome.take() {
            let _ = waiting.send(outcome);
        }
    }
}

async fn read_rows(node: &Node) -> Result<usize, Box<dyn std::error::Error>> {
    let archive = node.group("town").addr::<Archive>("archive");
    archive.offered().await?;
    let (outcome, ended) = oneshot::channel();
    let (tie, end) = node.tie();
    let reader = Reader::create(|context| {
        tie.when_broken(context.address(), Ended);
        Reader { rows: Vec::new(), is_whole: false, _tie: tie, outcome: Some(outcome) }
    });
    let rows = node.address_of(reader.recipient()).await?;
    archive.any().do_send(Export { rows, end })?;
    Ok(ended.await??)
}

/// Describes a node of the group `town`, on a free port.
fn member() -> Builder {
    Node::builder().port(0).group("town")
}

/// A bucket holds this many tokens, and regains one in each interval.
const BURST: u32 = 3;
const INTERVAL: Duration = Duration::from_mins(1);

/// Asks for a token. The error is the time until the bucket has one.
#[derive(Message, Serialize, Deserialize)]
#[rtype(result = "Result<(), Duration>")]
struct TakeToken;

struct Bucket {
    full_at: Instant,
}
takes!(Bucket: TakeToken = "take");

impl Actor for Bucket {
    type Context = Context<Bucket>;
}

impl Handler<TakeToken> for Bucket {
    type Result = Result<(), Duration>;

    fn handle(&mut self, _: TakeToken, _: &mut Context<Bucket>) -> Self::Result {
        let now = Instant::now();
        let full_at = self.full_at.max(now) + INTERVAL;
        let wait = (full_at - now).saturating_sub(INTERVAL * BURST);
        if !wait.is_zero() {
            return Err(wait);
        }
        self.full_at = full_at;
        Ok(())
    }
}

async fn host_buckets(town: &Group) -> Result<(), CallError> {
    let buckets = town.per_key("buckets", |_key, _term| Bucket { full_at: Instant::now() }).takes_all();
    // an `Instant` means nothing on another machine, so the remaining time moves
    let buckets = buckets.moves_state(
        |bucket| bucket.full_at.saturating_duration_since(Instant::now()),
        |_key, _term, remaining: Duration| Bucket { full_at: Instant::now() + remaining },
    );
    buckets.idle_after(INTERVAL * BURST).start().await
}

async fn is_allowed(town: &Group, user: &str) -> Result<bool, CallError> {
    Ok(town.addr::<Bucket>("buckets").key(user).send(TakeToken).await?.is_ok())
}

async fn limit_a_rate() -> Result<(), Box<dyn std::error::Error>> {
    let one = member().start().await?;
    host_buckets(&one.group("town")).await?;
    assert!(is_allowed(&one.group("town"), "ada").await?);

    let two = member().join(one.addr().to_string()).start().await?;
    two.ready().await?;
    let town = two.group("town");
    host_buckets(&town).await?;
    for _ in 1..BURST {
        assert!(is_allowed(&town, "ada").await?);
    }
    assert!(!is_allowed(&town, "ada").await?, "both nodes take from one bucket");
    assert!(is_allowed(&town, "bob").await?, "each user has a bucket");

    one.drain().await;
    assert!(!is_allowed(&town, "ada").await?, "the empty bucket has moved");
    println!("a user has got {BURST} tokens from two nodes");
    two.stop().await;
    Ok(())
}

/// `seen` is the number of the last line that the client has, or 0.
#[derive(Message, Serialize, Deserialize)]
#[rtype(result = "()")]
struct Join {
    guest: Guest<Session>,
    seen: usize,
}

#[derive(Message, Serialize, Deserialize)]
#[rtype(result = "()")]
struct Say(String);

#[derive(Clone, Debug, PartialEq, Message, Serialize, Deserialize)]
#[rtype(result = "()")]
struct Line {
    number: usize,
    text: String,
}

#[derive(Default, Serialize, Deserialize)]
struct Room {
    lines: Vec<Line>,
    sessions: Guests<Room, Session>,
}
takes!(Room: Join = "join", Say = "say");

impl Actor for Room {
    type Context = Context<Room>;
}

impl Handler<Join> for Room {
    type Result = ();

    fn handle(&mut self, Join { guest, seen }: Join, context: &mut Context<Room>) {
        let mut missed = self.lines.iter().filter(|line| line.number > seen);
        if missed.all(|line| guest.address().do_send(line.clone()).is_ok()) {
            self.sessions.add(guest, context);
        }
    }
}

impl Handler<Say> for Room {
    type Result = ();

    fn handle(&mut self, Say(text): Say, _: &mut Context<Room>) {
        let line = Line { number: self.lines.len() + 1, text };
        // a session that cannot take a line is removed, and its client resumes
        self.sessions.retain(|session| session.do_send(line.clone()).is_ok());
        self.lines.push(line);
    }
}

impl Handler<Left<Session>> for Room {
    type Result = ();

    fn handle(&mut self, Left(session): Left<Session>, _: &mut Context<Room>) {
        self.sessions.remove(&session);
    }
}

/// The channel stands for a WebSocket. It closes when the session stops.
struct Session {
    node: NodeHandle,
    room: RemoteAddr<Room>,
    seen: usize,
    socket: UnboundedSender<Line>,
}
takes!(Session: Line = "line");

impl Actor for Session {
    type Context = Context<Session>;

    fn started(&mut self, context: &mut Context<Session>) {
        let seen = self.seen;
        self.node.enter(context, &self.room, move |guest| Join { guest, seen });
    }
}

impl Handler<Line> for Session {
    type Result = ();

    fn handle(&mut self, line: Line, context: &mut Context<Session>) {
        if self.socket.send(line).is_err() {
            context.stop();
        }
    }
}

impl Handler<Draining> for Session {
    type Result = ();

    fn handle(&mut self, _: Draining, context: &mut Context<Session>) {
        context.stop();
    }
}

async fn host_rooms(town: &Group) -> Result<(), CallError> {
    town.per_key("rooms", |_key, _term| Room::default()).takes_all().moves().start().await
}

fn lobby(node: &Node) -> RemoteAddr<Room> {
    node.group("town").addr::<Room>("rooms").key("lobby")
}

/// Starts a session on a node, and returns the client's end of its connection.
fn connect(node: &Node, seen: usize) -> UnboundedReceiver<Line> {
    let (socket, client) = unbounded_channel();
    Session { node: node.handle().clone(), room: lobby(node), seen, socket }.start();
    client
}

async fn resume_a_session() -> Result<(), Box<dyn std::error::Error>> {
    let line = |number: usize, text: &str| Some(Line { number, text: text.to_owned() });
    let one = member().start().await?;
    host_rooms(&one.group("town")).await?;
    let mut client = connect(&one, 0);
    lobby(&one).send(Say("hello".into())).await?;
    assert_eq!(client.recv().await, line(1, "hello"));

    let two = member().join(one.addr().to_string()).start().await?;
    two.ready().await?;
    host_rooms(&two.group("town")).await?;
    one.drain().await;
    assert_eq!(client.recv().await, None, "the drain has closed the connection");
    lobby(&two).send(Say("are you there?".into())).await?;

    let mut client = connect(&two, 1);
    assert_eq!(client.recv().await, line(2, "are you there?"));
    lobby(&two).send(Say("welcome back".into())).await?;
    assert_eq!(client.recv().await, line(3, "welcome back"));
    println!("a client has resumed on another node, and has missed no line");
    two.stop().await;
    Ok(())
}
