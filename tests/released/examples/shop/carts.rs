//! The cart of a customer, which is an entity.

use chinwag_entities::{Context, Entity, Handle, Message};
use serde::{Deserialize, Serialize};

#[derive(Default, Serialize, Deserialize)]
pub struct Cart {
    items: Vec<String>,
}

impl Entity for Cart {
    const KIND: &str = "cart";
}

/// Puts an item into the cart. The answer is what the cart holds.
#[derive(Serialize, Deserialize)]
pub struct Put(pub String);

impl Message for Put {
    const NAME: &str = "put";
    type Reply = Vec<String>;
}

impl Handle<Put> for Cart {
    async fn handle(&mut self, Put(item): Put, _: &mut Context<Self>) -> Vec<String> {
        self.items.push(item);
        self.items.clone()
    }
}
