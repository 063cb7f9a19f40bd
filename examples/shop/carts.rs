//! The carts of the customers that belong to one process.

use std::collections::BTreeMap;

use actix::{Actor, Context, Handler, Message};
use chinwag::Named;
use serde::{Deserialize, Serialize};

/// Puts an item into a customer's cart. The result is what the cart holds.
#[derive(Clone, Debug, Message, Serialize, Deserialize)]
#[rtype(result = "Vec<String>")]
pub struct Put {
    pub customer: String,
    pub item: String,
}

impl Named for Put {
    const NAME: &str = "put";
}

/// The actor.
#[derive(Default)]
pub struct Carts {
    items: BTreeMap<String, Vec<String>>,
}

impl Actor for Carts {
    type Context = Context<Carts>;
}

impl Handler<Put> for Carts {
    type Result = Vec<String>;

    fn handle(&mut self, Put { customer, item }: Put, _: &mut Context<Carts>) -> Vec<String> {
        let cart = self.items.entry(customer).or_default();
        cart.push(item);
        cart.clone()
    }
}
