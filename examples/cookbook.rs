//! The Rust of `docs/cookbook.md`, in the same order.
//!
//! ```text
//! cargo run --example cookbook
//! ```
#![allow(clippy::print_stdout, reason = "an example says what it does")]

use actix::{Actor, AsyncContext as _, Context, Handler, Message, ResponseFuture};
use chinwag::{
    CallError, Group, Node, NodeAddr, Offer, Remote, RemoteRecipient, Service, Tie, TieEnd, Value, membership::Event,
    protocol::call::Performed, takes,
};
use serde::{Deserialize, Serialize};
use tokio::sync::oneshot;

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
    println!("{:?}", read_rows(&one).await?);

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
    Ok(())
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
