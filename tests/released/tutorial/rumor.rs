//! The tutorial's `src/main.rs` in step 3.

mod board;

#[actix::main]
async fn main() -> Result<(), Box<dyn std::error::Error>> {
    let port: u16 = std::env::var("PORT")?.parse()?;
    let node = board::node().port(port).join("127.0.0.1:8080").join("127.0.0.1:8081").start().await?;
    node.ready().await?;

    let boards = node.group("town").addr::<board::Board>("board");
    boards.gossip(board::PinNote(format!("hello from {port}"))).await?;
    println!("{port} has said hello");

    node.stopped().await;
    Ok(())
}
