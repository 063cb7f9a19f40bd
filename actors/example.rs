//! The actors and the node that the examples in the documentation have in common, so that these show only what they are about.

use std::error::Error;

use actix::{Actor, Context, Handler, Message};
use serde::{Deserialize, Serialize};

use crate::{
    handle::{Group, NodeHandle},
    node::{self, environment::Environment},
    offer::{Offer, Term},
};

/// Asks how many nuts there are.
#[derive(Clone, Message, Serialize, Deserialize)]
#[rtype(result = "u32")]
pub struct Total;

/// Adds nuts.
#[derive(Clone, Message, Serialize, Deserialize)]
#[rtype(result = "()")]
pub struct Restock {
    pub count: u32,
}

pub struct Inventory(pub u32);

impl Actor for Inventory {
    type Context = Context<Inventory>;
}

impl Handler<Total> for Inventory {
    type Result = u32;

    fn handle(&mut self, _: Total, _: &mut Context<Inventory>) -> u32 {
        self.0
    }
}

impl Handler<Restock> for Inventory {
    type Result = ();

    fn handle(&mut self, Restock { count }: Restock, _: &mut Context<Inventory>) {
        self.0 += count;
    }
}

/// Asks a scheduler for its term.
#[derive(Message, Serialize, Deserialize)]
#[rtype(result = "u64")]
pub struct Plan;

pub struct Scheduler(pub Term);

impl Actor for Scheduler {
    type Context = Context<Scheduler>;
}

impl Handler<Plan> for Scheduler {
    type Result = u64;

    fn handle(&mut self, _: Plan, _: &mut Context<Scheduler>) -> u64 {
        self.0.number
    }
}

/// Runs an example on a node of the group `shop`, which offers an inventory of three.
#[allow(clippy::unwrap_used, reason = "an example fails by a panic")]
pub fn run(example: impl AsyncFnOnce(NodeHandle, Group) -> Result<(), Box<dyn Error>>) {
    let run = async {
        let node = node::start(Environment::isolated("127.0.0.1:8080".parse()?));
        node.groups().put("shop", [node.addr().clone()]).await?;
        let offer = Offer::new("inventory", Inventory(3).start()).handles::<Total>("total");
        node.offer(offer.handles::<Restock>("restock")).await?;
        let shop = node.group("shop");
        example(node, shop).await
    };
    actix::System::new().block_on(run).unwrap();
}
