//! State that is divided among the members with `by_key`, and is safe in a database. `accounts.rs` has the recipe.
//!
//! ```text
//! cargo run --example accounts
//! ```
#![allow(clippy::print_stdout, reason = "an example says what it does")]
#![allow(unreachable_pub, reason = "an application would export these types")]

mod accounts;
mod store;

use actix::Actor as _;
use chinwag::{Node, Offer};

use accounts::{Accounts, Deposit};
use store::Store;

#[actix::main]
async fn main() -> Result<(), Box<dyn std::error::Error>> {
    let store = Store::default();
    let offer = || Offer::new("accounts", Accounts::new(store.clone()).start()).handles::<Deposit>("deposit");
    let first = Node::builder().port(0).offer(offer()).start().await?;
    let deposits = first.group("all").actor::<Deposit>("accounts", "deposit");
    deposits.offered().await?;
    let deposit = || Deposit { account: "ann".to_owned(), amount: 10 };
    println!("the owner of the key: {}", deposits.by_key("ann").send(deposit()).await?);

    // another member writes the account, as it does while it owns the key
    let second = Node::builder().port(0).offer(offer()).start().await?;
    println!("another member: {}", first.recipient(second.addr(), "accounts", "deposit").send(deposit()).await?);
    second.stop().await;

    println!("the owner again, with its stale copy: {}", deposits.by_key("ann").send(deposit()).await?);
    first.stop().await;
    Ok(())
}
