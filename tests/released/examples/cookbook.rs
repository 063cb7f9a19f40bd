//! The Rust of `docs/cookbook.md`, in the same order.
//!
//! ```text
//! cargo run --example cookbook
//! ```
#![allow(clippy::print_stdout, reason = "an example says what it does")]

use chinwag::{CallError, Group, Node, NodeAddr, Remote, Service, Value, membership::Event, protocol::call::Performed};

#[tokio::main(flavor = "current_thread")]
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
