//! Accounts on three processes and one SQLite file. Two of the processes are killed, and no deposit is lost or made twice.
//!
//! ```text
//! cargo run --example accounts
//! ```
#![allow(clippy::print_stdout, reason = "an example says what it does")]
#![allow(unreachable_pub, reason = "an application would export these types")]

mod accounts;

use std::{
    env,
    error::Error,
    fs, io,
    process::{Command, Stdio},
};

use chinwag::Node;
use chinwag_entities::{BuilderExt, Entities, GroupExt, Store};
use futures_util::future::try_join_all;

use accounts::{Account, Deposit, Transfer};

const NAMES: [&str; 6] = ["ada", "ben", "cleo", "dan", "eve", "finn"];

/// Starts a node that hosts accounts.
async fn start(url: &str, seed: Option<&str>) -> Result<Node, Box<dyn Error>> {
    let accounts = Entities::<Account>::new(Store::open(url).await?).takes::<Deposit>().takes::<Transfer>();
    let builder = Node::builder().port(0).scripts(false).host("bank", accounts)?;
    let node = seed.into_iter().fold(builder, |builder, seed| builder.join(seed)).start().await?;
    node.ready().await?;
    Ok(node)
}

#[tokio::main(flavor = "current_thread")]
async fn main() -> Result<(), Box<dyn Error>> {
    if let [_, url, seed] = &env::args().collect::<Vec<_>>()[..] {
        // one of the other two processes, which runs until its input ends with the first
        let _node = start(url, Some(seed)).await?;
        tokio::task::spawn_blocking(|| io::read_to_string(io::stdin())).await??;
        return Ok(());
    }
    let folder = env::temp_dir().join(format!("accounts-{}", std::process::id()));
    fs::create_dir(&folder)?;
    let url = format!("sqlite:{}", folder.join("accounts.db").display());
    let node = start(&url, None).await?;
    let spawn =
        || Command::new(env::current_exe()?).args([&url, &node.addr().to_string()]).stdin(Stdio::piped()).spawn();
    let (mut others, bank) = (vec![spawn()?, spawn()?], node.group("bank"));
    let mut hosts = bank.offer_changes("account")?;
    while hosts.next().await.is_some_and(|hosts| hosts.len() < 3) {}

    for round in 1..=3 {
        let balances = try_join_all(NAMES.map(|name| bank.entity::<Account>(name).send(Deposit(10)))).await?;
        println!("hosts: {}, balances: {balances:?}", others.len() + 1);
        assert_eq!(balances, [10 * round; 6]);
        if let Some(mut other) = others.pop() {
            other.kill()?;
            other.wait()?;
        }
    }
    for _ in 0..2 {
        let transfer = Transfer { to: "ben".to_owned(), amount: 25 };
        println!("ada pays 25: {:?}", bank.entity::<Account>("ada").send(transfer).await?);
    }
    node.drain().await;
    Ok(fs::remove_dir_all(folder)?)
}
