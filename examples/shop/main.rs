//! A shop of several processes. Each serves the whole HTTP API on one port, and offers its actors to the others.
//!
//! ```text
//! cargo run --example shop -- 127.0.0.1:8080 bern
//! cargo run --example shop -- 127.0.0.1:8081 basel 127.0.0.1:8080
//!
//! curl 127.0.0.1:8081/stock/nut                                    {"total":20,"unanswered":{}}
//! curl 127.0.0.1:8081/orders --json '{"item": "nut", "count": 2, "city": "bern"}'       8
//! chinwag call shop inventory count '{"item": "nut"}'
//! ```
//!
//! `docs/guide.md` explains the program step by step.
#![allow(unreachable_pub)]

mod api;
mod carts;
mod inventory;
mod invoices;

use std::error::Error;

use actix::Actor;
use actix_web::{App, HttpServer, web::Data};
use chinwag::{Node, Offer};

use self::{
    api::Shop,
    carts::{Carts, Put},
    inventory::{Count, Inventory, Reserve},
    invoices::{Invoices, Next},
};

fn main() -> Result<(), Box<dyn Error>> {
    let arguments: Vec<String> = std::env::args().skip(1).collect();
    let [address, city, seed @ ..] = &arguments[..] else {
        return Err("usage: shop HOST:PORT CITY [HOST:PORT of another process]".into());
    };
    run(address, city, seed.first())
}

/// Runs one process of the shop until it is told to stop.
pub fn run(address: &str, city: &str, seed: Option<&String>) -> Result<(), Box<dyn Error>> {
    actix_web::rt::System::new().block_on(async {
        let mut builder = Node::builder().mounted(address).group("shop");
        if let Some(seed) = seed {
            builder = builder.join(seed);
        }
        let node = builder.start().await?;
        node.handle().tags().set("city", city).await?;

        let inventory = Inventory::stocked().start();
        let inventory = Offer::new("inventory", inventory).takes::<Reserve>().takes::<Count>();
        node.offer(inventory).await?;
        node.offer(Offer::supervised("carts", |_| Carts::default()).takes::<Put>()).await?;
        node.group("shop").singleton("invoices", Invoices::new).takes::<Next>().start().await?;

        let (shop, mount) = (Shop::new(node.handle()), node.mount());
        let app = move || App::new().app_data(Data::new(shop.clone())).configure(api::routes).configure(mount.clone());
        HttpServer::new(app).on_connect(node.on_connect()).workers(2).bind(address)?.run().await?;
        Ok(())
    })
}
