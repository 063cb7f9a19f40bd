//! Gossip: one node tells a few random peers, these tell others, and every member runs the rumor exactly once.
//!
//! ```text
//! cargo run --example gossip
//! ```
#![allow(clippy::print_stdout, reason = "an example says what it does")]

use std::{
    sync::{
        Arc,
        atomic::{AtomicUsize, Ordering},
    },
    time::{Duration, Instant},
};

use chinwag::{Node, Remote, Service};

#[tokio::main(flavor = "current_thread")]
async fn main() -> Result<(), Box<dyn std::error::Error>> {
    const NODES: usize = 20;
    let heard = Arc::new(AtomicUsize::new(0));
    let count = heard.clone();
    let news = Service::new("news", move |_scope| count.clone()).method("tell", |heard, (text,): (String,)| {
        heard.fetch_add(1, Ordering::Relaxed);
        text.len()
    });
    let mut nodes: Vec<Node> = Vec::new();
    for _ in 0..NODES {
        // each joins through the first: membership tells all of them of each other
        let builder = Node::builder().port(0).service(news.clone()).group("town");
        let builder = match nodes.first() {
            Some(first) => builder.join(first.addr().to_string()),
            None => builder,
        };
        nodes.push(builder.start().await?);
    }
    // a rumor reaches the nodes that are members when it starts, so wait until all have joined
    for node in &nodes {
        while !node.health().await.is_ready() || node.group("town").members().await.map_or(0, |all| all.len()) < NODES {
            tokio::time::sleep(Duration::from_millis(10)).await;
        }
    }

    let town = nodes[NODES - 1].group("town");
    let begun = Instant::now();
    // the sender tells only a few peers itself, and the reply has their answers
    let first = town.gossip().send(("the ferry is late",), &Remote::new("news", "tell")).await?;
    println!("{} nodes answered the sender", first.values.len());
    while heard.load(Ordering::Relaxed) < NODES {
        tokio::time::sleep(Duration::from_millis(1)).await;
    }
    println!("all {NODES} have heard it after {:?}", begun.elapsed());

    let stopped = town.status().stop().await?;
    println!("{} nodes stopped", stopped.values.len());
    Ok(())
}
