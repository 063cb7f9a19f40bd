//! A swarm finds a bug: customers pay twice, because an actor performs a message again that was sent again.
//!
//! ```text
//! cargo run --example swarm                   draws networks with failures until one shows the bug, and shrinks it
//! cargo run --example swarm -- --seed SEED    replays one of them
//! ```
//!
//! The actor, its offer and the code that calls it are those of an application on real nodes. Only the network is simulated.
#![allow(clippy::print_stdout, reason = "an example says what it does")]

use std::{cell::RefCell, collections::BTreeSet, rc::Rc, time::Duration};

use actix::{Actor, Context, Handler, Message};
use chinwag::{Named, Offer};
use chinwag_simulation::{Net, SimulationError, Swarm, kinds::Kind, swarm::Failure};
use serde::{Deserialize, Serialize};

/// Takes the money for an order.
#[derive(Clone, Message, Serialize, Deserialize)]
#[rtype(result = "()")]
struct Charge {
    order: String,
}

impl Named for Charge {
    const NAME: &str = "charge";
}

/// The orders that were paid. Each run has its own, and they outlast the nodes, as the rows of a database would.
#[derive(Default)]
struct Receipts(RefCell<Vec<String>>);

/// Takes money, and writes a receipt each time.
struct Till {
    receipts: Rc<Receipts>,
    /// Whether it recognizes an order that was paid already.
    is_idempotent: bool,
}

impl Actor for Till {
    type Context = Context<Till>;
}

impl Handler<Charge> for Till {
    type Result = ();

    fn handle(&mut self, Charge { order }: Charge, _: &mut Context<Till>) {
        let mut receipts = self.receipts.0.borrow_mut();
        if !(self.is_idempotent && receipts.contains(&order)) {
            receipts.push(order);
        }
    }
}

/// What each node of the application does at its start. Node 0 has the till.
async fn start(net: Net, index: usize, is_idempotent: bool) {
    if index == 0 {
        let till = Till { receipts: net.state(), is_idempotent }.start();
        if let Err(why) = net.node(index).offer(Offer::new("till", till).takes::<Charge>()).await {
            println!("the till stays closed: {why}");
        }
    }
}

/// Pays at the till of node 0. A call that gets no answer is made again, although the till may have performed it.
async fn order(net: Net, customer: usize) {
    let charge = Charge { order: format!("node {customer} at {:?}", net.now()) };
    let till = net.node(customer).recipient::<Charge>(&net.addr(0), "till", Charge::NAME);
    let till = till.with_deadline(Duration::from_millis(200));
    for _ in 0..3 {
        if till.send(charge.clone()).await.is_ok() {
            return;
        }
    }
}

/// Finds an order that was paid twice.
async fn paid_twice(net: Net) -> Result<(), String> {
    let (receipts, mut seen) = (net.state::<Receipts>(), BTreeSet::new());
    let twice = receipts.0.borrow().iter().find(|order| !seen.insert(order.to_string())).cloned();
    twice.map_or(Ok(()), |order| Err(format!("the order of {order} was paid twice")))
}

fn shop(is_idempotent: bool) -> Swarm {
    Swarm::realistic()
        .nodes(3)
        .kinds([Kind::Drains, Kind::Cuts, Kind::Splits])
        .on_node_start(move |net, index| start(net, index, is_idempotent))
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
