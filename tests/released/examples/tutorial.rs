//! The examples of `docs/course.md` in Rust, in the same order.
//!
//! ```text
//! cargo run --example tutorial
//! ```
#![allow(clippy::print_stdout, reason = "an example says what it does")]

use std::time::Duration;

use chinwag::{Lasting, Node, NodeAddr, Remote, Service, Value, membership::Event};

#[tokio::main(flavor = "current_thread")]
async fn main() -> Result<(), Box<dyn std::error::Error>> {
    let counter = Service::new("counter", |_scope| 0_u64).method("count", |n: &mut u64, ()| {
        *n += 1;
        println!("heard it");
        *n
    });

    let node = Node::builder().port(8080).service(counter.clone()).start().await?;
    println!("ready");

    println!("{}", node.sid());
    println!("{} bytes", node.status().heap_total().await?);

    let second = Node::builder().port(8081).service(counter.clone()).join("127.0.0.1:8080").start().await?;
    let third = Node::builder().port(8082).service(counter).join("127.0.0.1:8080").start().await?;
    while node.group("all").members().await?.len() < 3 {
        tokio::time::sleep(Duration::from_millis(10)).await;
    }

    let total = node.group("all").status().heap_total().await?;
    println!("{} bytes together", total.value);

    let members = [node.addr().clone(), second.addr().clone()];
    node.groups().put("town", members.clone()).await?;
    node.groups().add("town", third.addr().clone()).await?;
    node.groups().rem("town", third.sid().as_str()).await?;
    println!("{} nodes in town", node.groups().get("town").await?.len());

    let put = node.group("all").groups().put("town", members).await?;
    println!("{} nodes know town now", put.values.len());
    let town = node.group("town");

    let sids = town.comm().send(("sid",), &Remote::new("status", "get")).await?;
    for (sid, answer) in &sids.values {
        println!("{sid} answers {answer:?}");
    }

    let views = node.group("town").groups().get("town").await?;
    println!("{} members have a view of town", views.values.len());

    let counts = node.group("all").comm().send((), &Remote::new("counter", "count")).await?;
    println!("{} nodes have counted", counts.values.len());

    let first = node.group("all").gossip().send((), &Remote::new("counter", "count")).await?;
    println!("{} nodes were told first", first.values.len());

    let tick = node.create_rpc(Lasting::Always, async |_| {
        println!("tick");
        Ok(Value::Null)
    });
    let id = node.group("all").gossip().at(Duration::from_millis(100), tick.await?).await?;
    tokio::time::sleep(Duration::from_millis(350)).await;
    node.group("all").gossip().del(&id).await?;

    let mut events = node.events().await?;
    third.stop().await;
    while let Some(event) = events.next().await {
        if let Event::Left(peer) = event {
            println!("{} left", peer.node);
            break;
        }
    }

    // This needs the program `chinwag`, and says so if it finds none.
    match node.spawn(NodeAddr::new("127.0.0.1", 8083)).await {
        Ok(new) => println!("{new} is up"),
        Err(why) => println!("{why}"),
    }

    let stopped = node.group("all").status().stop().await?;
    println!("{} nodes have stopped", stopped.values.len());
    Ok(())
}
