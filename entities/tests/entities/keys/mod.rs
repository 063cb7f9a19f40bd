//! Ordinary actors for each key, whose states are in a store: books that collect numbered lines.

mod faults;
mod lives;
mod swarm;

use std::{cell::Cell, time::Duration};

use actix::{
    Actor, ActorContext as _, ActorFutureExt as _, AsyncContext as _, Context, Handler, Message, MessageResult,
    ResponseFuture, WrapFuture as _,
};
use chinwag::{CallError, Draining, Guest, Guests, Left, Node, NodeHandle, PerKey, RemoteAddr, Value, takes};
use chinwag_entities::{PerKeyExt as _, Store, Stored as _, store::MemoryStore};
use chinwag_simulation::{GROUP, Latency, Net, Simulation};
use serde::{Deserialize, Serialize};
use serde_json::json;

use crate::{bank::Database, waiting::until};

const SECOND: Duration = Duration::from_secs(1);

#[derive(Default, Serialize, Deserialize)]
struct Book {
    lines: Vec<u64>,
    rate: f64,
    readers: Guests<Book, Reader>,
    #[serde(skip)]
    host: usize,
}
takes!(Book: Write = "write", Edit = "edit", Read = "read", Join = "join");

impl Actor for Book {
    type Context = Context<Book>;
}

/// Adds a line, and answers once that is saved.
#[derive(Message, Serialize, Deserialize)]
#[rtype(result = "Result<(), CallError>")]
struct Write(u64);

impl Handler<Write> for Book {
    type Result = ResponseFuture<Result<(), CallError>>;

    fn handle(&mut self, Write(line): Write, _: &mut Context<Book>) -> Self::Result {
        self.lines.push(line);
        self.save()
    }
}

/// A change that waits for no save.
#[derive(Clone, Message, Serialize, Deserialize)]
#[rtype(result = "()")]
enum Edit {
    Add(u64),
    AddLater(u64),
    AddLaterAndStop(u64),
    AddSaveAndStop(u64),
    AddAndHang(u64),
    AddAndPanic(u64),
    Grow(usize),
    MakeNan,
    Alarm(Duration),
    Delete,
}

impl Handler<Edit> for Book {
    type Result = ();

    fn handle(&mut self, edit: Edit, context: &mut Context<Book>) {
        match edit {
            Edit::Add(line) => self.lines.push(line),
            Edit::AddLater(line) => _ = context.run_later(2 * SECOND, move |book, _| book.lines.push(line)),
            Edit::AddLaterAndStop(line) => {
                context.run_later(2 * SECOND, move |book, context| {
                    book.lines.push(line);
                    context.stop();
                });
            }
            Edit::AddSaveAndStop(line) => {
                self.lines.push(line);
                context.wait(self.save().into_actor(self).map(|_, _, context| context.stop()));
            }
            Edit::AddAndHang(line) => {
                self.lines.push(line);
                context.wait(std::future::pending().into_actor(self));
            }
            Edit::AddAndPanic(line) => {
                self.lines.push(line);
                std::panic::resume_unwind(Box::new("on purpose"));
            }
            Edit::Grow(count) => self.lines.resize(count, u64::MAX),
            Edit::MakeNan => self.rate = f64::NAN,
            Edit::Alarm(delay) => drop(self.set_alarm(delay)),
            Edit::Delete => self.delete_state(context),
        }
    }
}

#[derive(Debug, Serialize, Deserialize)]
struct Contents {
    lines: Vec<u64>,
    readers: usize,
    host: usize,
}

#[derive(Message, Serialize, Deserialize)]
#[rtype(result = "Contents")]
struct Read;

impl Handler<Read> for Book {
    type Result = MessageResult<Read>;

    fn handle(&mut self, _: Read, _: &mut Context<Book>) -> Self::Result {
        MessageResult(Contents { lines: self.lines.clone(), readers: self.readers.len(), host: self.host })
    }
}

#[derive(Message, Serialize, Deserialize)]
#[rtype(result = "()")]
struct Join(Guest<Reader>);

impl Handler<Join> for Book {
    type Result = ();

    fn handle(&mut self, Join(reader): Join, context: &mut Context<Book>) {
        self.readers.add(reader, context);
    }
}

impl Handler<Left<Reader>> for Book {
    type Result = ();

    fn handle(&mut self, Left(reader): Left<Reader>, _: &mut Context<Book>) {
        self.readers.remove(&reader);
    }
}

/// A session in a book.
struct Reader(NodeHandle, RemoteAddr<Book>);
takes!(Reader: Close = "close");

impl Actor for Reader {
    type Context = Context<Reader>;

    fn started(&mut self, context: &mut Context<Reader>) {
        self.0.enter(context, &self.1, Join);
    }
}

#[derive(Message, Serialize, Deserialize)]
#[rtype(result = "()")]
struct Close;

impl Handler<Close> for Reader {
    type Result = ();

    fn handle(&mut self, _: Close, context: &mut Context<Reader>) {
        context.stop();
    }
}

impl Handler<Draining> for Reader {
    type Result = ();

    fn handle(&mut self, _: Draining, context: &mut Context<Reader>) {
        context.stop();
    }
}

/// The line that an alarm adds.
const ALARM: u64 = 999;

/// The version that hosts have when they start. Its migration adds a line with the former one.
#[derive(Default)]
struct Release(Cell<u32>);

fn books(net: &Net, host: usize) -> PerKey<Book> {
    let books = net.node(host).group(GROUP).per_key("books", |_, _| Book::default()).takes_all();
    let books = books.before_start(move |book, _, _| book.host = host).on_alarm(|book, _| book.lines.push(ALARM));
    let books = books.state_version(net.state::<Release>().0.get(), |old| {
        let mut book: Book = old.read()?;
        book.lines.push(old.version().into());
        Ok::<_, CallError>(book)
    });
    books.stored(Store::new(net.state::<Database>().0.clone()))
}

/// Three hosts, and node 3, which only calls.
struct Library {
    net: Net,
    store: MemoryStore,
}

fn in_library(adjust: fn(PerKey<Book>) -> PerKey<Book>, test: impl AsyncFnOnce(Library)) {
    let simulation = Simulation::realistic(1).nodes(4).latency(Latency::Uniform(1, 3));
    let simulation = simulation.on_node_start(move |net, index| async move {
        if index < 3 {
            adjust(books(&net, index)).start().await.unwrap();
        }
    });
    let run = simulation.run(async |net| {
        net.advance(3 * SECOND).await;
        test(Library { store: net.state::<Database>().0.clone(), net }).await;
    });
    run.unwrap();
}

impl Library {
    fn book(&self) -> RemoteAddr<Book> {
        self.net.node(3).group(GROUP).addr("books").key("a").with_deadline(30 * SECOND)
    }

    async fn read(&self) -> Contents {
        self.book().send(Read).await.unwrap()
    }

    async fn write(&self, line: u64) -> Result<(), CallError> {
        self.book().send(Write(line)).await.unwrap()
    }

    async fn edit(&self, edit: Edit) {
        self.book().send(edit).await.unwrap();
    }

    async fn operate(&self, method: &str, message: serde_json::Value) -> serde_json::Value {
        let node = self.net.node(3);
        let answer = node.call(GROUP.parse().unwrap(), "books", method, (Value::from_json(message),)).await;
        answer.unwrap().into_value().deserialize().unwrap()
    }

    /// Returns the lines in the store, and starts no instance.
    async fn stored(&self) -> Vec<u64> {
        let lines = self.operate("@inspect", json!({"key": "a"})).await["state"]["lines"].clone();
        serde_json::from_value::<Option<_>>(lines).unwrap().unwrap_or_default()
    }

    /// Drains a host, and asserts that it has lost nothing.
    async fn drain(&self, host: usize) {
        let leaver = self.net.node(host);
        self.net.drain(host);
        assert!(self.net.until_ended(host, 20 * SECOND).await);
        assert_eq!(leaver.not_handed_over(), [].into());
    }

    async fn restart(&self, hosts: impl IntoIterator<Item = usize>) {
        for host in hosts {
            self.net.restart(host);
        }
        self.net.advance(10 * SECOND).await;
    }

    async fn crash_all(&self) {
        for host in 0..3 {
            self.net.crash(host);
        }
        self.restart(0..3).await;
    }

    async fn trouble(&self, host: usize) -> String {
        let metrics: serde_json::Value =
            self.net.node(host).status().get("metrics").await.unwrap().deserialize().unwrap();
        metrics["troubles"].to_string()
    }
}

/// Checks a real store: a book has its lines, and its alarm fires, on a node that starts later. Its instances run on threads of their own.
async fn check_store(url: &str) {
    let start = async || {
        let store = Store::open(url).await.unwrap();
        let describe = |node: NodeHandle| {
            let books = node.group("all").per_key("books", |_, _| Book::default()).takes_all().threads(2);
            books.on_alarm(|book, _| book.lines.push(ALARM)).stored(store)
        };
        let node = Node::builder().port(0).scripts(false).per_key(describe).start().await.unwrap();
        let book = node.group("all").addr::<Book>("books").key("a").with_deadline(60 * SECOND);
        (node, book)
    };
    let (node, book) = start().await;
    book.send(Write(1)).await.unwrap().unwrap();
    book.send(Edit::Alarm(SECOND / 2)).await.unwrap();
    node.drain().await;
    assert_eq!(node.not_handed_over(), [].into());
    let (node, book) = start().await;
    until("the alarm has fired", async || book.send(Read).await.unwrap().lines == [1, ALARM]).await;
    node.stop().await;
}

#[tokio::test]
async fn books_outlast_their_node_in_sqlite() {
    let folder = tempfile::tempdir().unwrap();
    check_store(&format!("sqlite:{}", folder.path().join("books.db").display())).await;
}

#[cfg(all(unix, feature = "postgres"))]
#[tokio::test]
#[cfg_attr(not(feature = "long-tests"), ignore = "long")]
async fn books_outlast_their_node_in_postgres() {
    let Some(postgres) = crate::postgres::Postgres::start().await else { return };
    check_store(&postgres.url()).await;
}
