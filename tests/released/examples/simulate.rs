//! The two kinds of simulated tests, for a till that takes the money for each order once. `docs/simulation.md` explains them.
//!
//! ```text
//! cargo test --example simulate
//! ```
//!
//! If `Till` did not look for the receipt first, the swarm would find a customer who pays twice.
#![cfg(test)]

use std::{cell::RefCell, collections::BTreeSet, rc::Rc, time::Duration};

use actix::{Actor, Context, Handler, Message};
use chinwag::{Builder, CallError, Node, NodeHandle, Offer, takes};
use chinwag_simulation::{Net, Simulation, Swarm};
use serde::{Deserialize, Serialize};

/// Takes the money for an order.
#[derive(Clone, Message, Serialize, Deserialize)]
#[rtype(result = "()")]
struct Charge(String);

/// The orders that were paid. They outlast the nodes, as the rows of a database would.
type Receipts = RefCell<Vec<String>>;

struct Till(Rc<Receipts>);

takes!(Till: Charge = "charge");

impl Actor for Till {
    type Context = Context<Till>;
}

impl Handler<Charge> for Till {
    type Result = ();

    fn handle(&mut self, Charge(order): Charge, _: &mut Context<Till>) {
        if !self.0.borrow().contains(&order) {
            self.0.borrow_mut().push(order);
        }
    }
}

fn shop(receipts: Rc<Receipts>) -> Builder {
    let till = Offer::new("till", Till(receipts).start()).takes_all();
    Node::builder().group("shop").offer(till)
}

/// A call that gets no answer goes to another till, although the first one may have performed it.
async fn pay(node: NodeHandle, order: String) -> Result<(), CallError> {
    node.group("shop").addr::<Till>("till").any().for_message::<Charge>().idempotent().send(Charge(order)).await
}

fn cluster(simulation: Simulation) -> Simulation {
    simulation.nodes(3).build_nodes(|net, _| shop(net.state()))
}

#[test]
fn a_customer_pays_after_a_rolling_restart() {
    Simulation::test(0..3, cluster, async |net| {
        assert!(net.roll(0..3, Duration::ZERO, Duration::ZERO).await);
        net.crash(1);
        assert_eq!(pay(net.node(0), "nuts".into()).await, Ok(()));
    });
}

async fn order(net: Net, node: usize) {
    // an error is no bug: the node may be cut off
    let _ = pay(net.node(node), format!("order {}", net.node(node).random())).await;
}

async fn is_paid_once(net: Net) -> Result<(), String> {
    let receipts = net.state::<Receipts>().borrow().clone();
    let mut seen = BTreeSet::new();
    receipts.iter().find(|order| !seen.insert(*order)).map_or(Ok(()), |order| Err(format!("{order} was paid twice")))
}

#[test]
fn nobody_pays_twice() {
    Swarm::test(0..5, |swarm| {
        swarm
            .build_nodes(|net, _| shop(net.state()))
            .action("order", order)
            .always("nobody pays twice", is_paid_once)
            .sometimes("somebody pays", async |net| !net.state::<Receipts>().borrow().is_empty())
    });
}
