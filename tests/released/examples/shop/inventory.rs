//! The stock of one warehouse: an ordinary actor, which knows nothing of other processes.

use std::collections::BTreeMap;

use actix::{Actor, Context, Handler, Message};
use chinwag::takes;
use serde::{Deserialize, Serialize};

/// Takes items from the stock. The result is how many are left.
#[derive(Clone, Debug, Message, Serialize, Deserialize)]
#[rtype(result = "Result<u32, OutOfStock>")]
pub struct Reserve {
    pub item: String,
    pub count: u32,
}

/// There are fewer items than an order needs.
#[derive(Debug, Serialize, Deserialize)]
pub struct OutOfStock {
    pub left: u32,
}

/// Asks how many of an item there are.
#[derive(Clone, Debug, Message, Serialize, Deserialize)]
#[rtype(result = "u32")]
pub struct Count {
    pub item: String,
}

/// The actor.
pub struct Inventory {
    stock: BTreeMap<String, u32>,
}

takes!(Inventory: Reserve = "reserve", Count = "count");

impl Inventory {
    /// A warehouse with ten nuts and five bolts.
    pub fn stocked() -> Inventory {
        Inventory { stock: [("nut".to_owned(), 10), ("bolt".to_owned(), 5)].into() }
    }
}

impl Actor for Inventory {
    type Context = Context<Inventory>;
}

impl Handler<Reserve> for Inventory {
    type Result = Result<u32, OutOfStock>;

    fn handle(&mut self, Reserve { item, count }: Reserve, _: &mut Context<Inventory>) -> Self::Result {
        let left = self.stock.entry(item).or_default();
        *left = left.checked_sub(count).ok_or(OutOfStock { left: *left })?;
        Ok(*left)
    }
}

impl Handler<Count> for Inventory {
    type Result = u32;

    fn handle(&mut self, Count { item }: Count, _: &mut Context<Inventory>) -> u32 {
        self.stock.get(&item).copied().unwrap_or_default()
    }
}
