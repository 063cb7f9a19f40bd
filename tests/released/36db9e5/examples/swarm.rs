//! A swarm finds a bug: customers pay twice, because an actor performs a message again that was sent again.
//!
//! ```text
//! cargo run --example swarm                   draws networks with failures until one shows the bug, and shrinks it
//! cargo run --example swarm -- --seed SEED    replays one of them
//! ```
//!
//! The actor, its offer and the code that calls it are those of an application on real nodes. Only the network is simulated.
#![allow(clippy::print_stdout, reason = "an example says what it does")]

use std::{collections::BTreeSet, time::Duration};

use actix::{Actor, Context, Handler, Message};
use chinwag::{CallError, NodeHandle, Offer};
use chinwag_simulation::{Net, SimulationError, Swarm, swarm::Failure};
use serde::{Deserialize, Serialize};

/// Takes the money for an order.
#[derive(Clone, Message, Serialize, Deserialize)]
#[rtype(result = "()")]
struct Charge {
    order: String,
}

/// Asks for the orders that were paid.
#[derive(Message, Serialize, Deserialize)]
#[rtype(result = "Vec<String>")]
struct Receipts;

/// Takes money, and writes a receipt each time.
struct Till {
    receipts: Vec<String>,
    /// Whether it recognizes an order that was paid already.
    is_idempotent: bool,
}

impl Actor for Till {
    type Context = Context<Till>;
}

impl Handler<Charge> for Till {
    type Result = ();

    fn handle(&mut self, Charge { order }: Charge, _: &mut Context<Till>) {
        if !(self.is_idempotent && self.receipts.contains(&order)) {
            self.receipts.push(order);
        }
    }
}

impl Handler<Receipts> for Till {
    type Result = Vec<String>;

    fn handle(&mut self, _: Receipts, _: &mut Context<Till>) -> Vec<String> {
        self.receipts.clone()
    }
}

/// What each node of the application does at its start.
async fn open_till(node: NodeHandle, is_idempotent: bool) -> Result<(), CallError> {
    let till = Till { receipts: Vec::new(), is_idempotent }.start();
    node.offer(Offer::new("till", till).handles::<Charge>("charge").handles::<Receipts>("receipts")).await
}

/// Pays at the till of node 0. A call that gets no answer is made again, although the till may have performed it.
async fn order(net: Net, customer: usize) {
    let charge = Charge { order: format!("node {customer} at {:?}", net.now()) };
    let till = net.node(customer).recipient::<Charge>(&net.addr(0), "till", "charge");
    let till = till.with_deadline(Duration::from_millis(200));
    for _ in 0..3 {
        if till.send(charge.clone()).await.is_ok() {
            return;
        }
    }
}

/// Finds an order that was paid twice.
async fn paid_twice(net: Net) -> Result<(), String> {
    for node in (0..net.len()).filter(|node| net.is_up(*node)) {
        let till = net.node(node).recipient::<Receipts>(&net.addr(node), "till", "receipts");
        // a node that has just started offers no till yet
        let receipts = till.send(Receipts).await.unwrap_or_default();
        let mut seen = BTreeSet::new();
        if let Some(twice) = receipts.iter().find(|order| !seen.insert(*order)) {
            return Err(format!("the order of {twice} was paid twice at node {node}"));
        }
    }
    Ok(())
}

fn shop(is_idempotent: bool) -> Swarm {
    Swarm::new()
        .nodes(3)
        // lost messages, partitions, pauses and restarts, but no further clusters
        .kinds([])
        // no proxy repeats requests, so a till gets an order twice only if a customer sends it twice
        .adjust(|scenario| scenario.duplication = 0.0)
        .on_start(move |node| async move {
            if let Err(why) = open_till(node, is_idempotent).await {
                println!("a node opened no till: {why}");
            }
        })
        .action("order", order)
        .always("nobody pays twice", paid_twice)
        .command("cargo run --example swarm --")
}

fn main() -> Result<(), Box<dyn std::error::Error>> {
    let arguments: Vec<String> = std::env::args().skip(1).collect();
    if let [option, seed] = &arguments[..]
        && option == "--seed"
    {
        let seed = seed.parse()?;
        let found = shop(false).run([seed])?;
        found.shown.iter().for_each(show);
        return Ok(());
    }
    let failure = first_failure(&shop(false))?.ok_or("no seed showed the bug")?;
    show(&failure);
    // a till that remembers what was paid survives the same network
    let outcome = shop(true).replay(&shop(true).scenario(failure.seed), false)?;
    assert!(outcome.violations.is_empty(), "{:?}", outcome.violations);
    println!("an idempotent till passes the same seed: {} checks", outcome.checked);
    Ok(())
}

fn first_failure(swarm: &Swarm) -> Result<Option<Failure>, SimulationError> {
    for seed in 0..200 {
        if let Some(failure) = swarm.run([seed])?.shown.pop() {
            return Ok(Some(failure));
        }
    }
    Ok(None)
}

fn show(failure: &Failure) {
    for violation in &failure.violations {
        println!("seed {}: {}: {}", failure.seed, violation.check, violation.what);
    }
    println!("the smallest scenario that shows it, after {} runs:\n{}", failure.runs, failure.shrunk.to_json());
    println!("replay it with: {}", failure.replay);
}
