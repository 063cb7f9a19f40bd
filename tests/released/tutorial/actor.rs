//! The tutorial's `src/main.rs` in step 1.

mod board;

#[actix::main]
async fn main() -> Result<(), Box<dyn std::error::Error>> {
    let node = board::node().port(8080).start().await?;
    println!("{} listens on {}", node.sid(), node.addr());

    node.stopped().await;
    Ok(())
}
