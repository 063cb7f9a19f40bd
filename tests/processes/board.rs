//! The program of `docs/tutorial.md`. It is part of this test program, so that nothing more has to be linked.

use chinwag::{Node, Remote, Service};

#[tokio::main(flavor = "current_thread")]
async fn main() -> Result<(), Box<dyn std::error::Error>> {
    let port: u16 = std::env::var("PORT")?.parse()?;
    let board = Service::new("board", |_| Vec::new())
        .method("pin", move |notes, (note,): (String,)| {
            println!("{port} pins: {note}");
            notes.push(note);
        })
        .method("count", |notes, ()| notes.len());

    let builder = Node::builder().port(port).group("town").service(board);
    let node = builder.join("127.0.0.1:8080").join("127.0.0.1:8081").start().await?;
    node.ready().await?;

    let town = node.group("town");
    let counts = town.call_each::<usize>("board", "count", ()).await?;
    println!("{port} counts: {}", counts.values.values().sum::<usize>());
    let _first_answers = town.gossip().send((format!("hello from {port}"),), &Remote::new("board", "pin")).await?;

    node.stopped().await;
    Ok(())
}

#[test]
#[ignore = "a process of the tutorial, which the test of that page starts"]
fn process() {
    if crate::support::process::is_unshared() {
        main().unwrap();
    }
}
