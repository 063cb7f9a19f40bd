//! A shop of several processes. Each serves the whole HTTP API on one port, and offers its actors to the others.
//!
//! ```text
//! cargo run --example shop                                         three processes, on the ports 8080 to 8082
//! cargo run --example shop -- 127.0.0.1:8083 davos 127.0.0.1:8080  one more
//!
//! curl 127.0.0.1:8081/stock/nut                                    {"total":30,"unanswered":{}}
//! curl 127.0.0.1:8081/orders --json '{"item": "nut", "count": 2, "city": "bern"}'       8
//! chinwag call shop inventory count '{"item": "nut"}'
//! ```
//!
//! The carts are in the file `shop.db`, or in the store that `SHOP_STORE` names. `docs/guide.md` explains the program step by step.
#![allow(unreachable_pub)]

mod api;
mod carts;
mod inventory;
mod invoices;

use std::{env, error::Error, process::Command};

use actix::Actor;
use actix_web::{App, HttpServer, web::Data};
use chinwag::{Node, Offer, tools::shutdown_signal};
use chinwag_entities::{BuilderExt, Entities, Store};

use self::{
    api::Shop,
    carts::{Cart, Put},
    inventory::Inventory,
    invoices::Invoices,
};

fn main() -> Result<(), Box<dyn Error>> {
    match &env::args().skip(1).collect::<Vec<_>>()[..] {
        [] => run_three(),
        [address, city, seeds @ ..] => run(address, city, seeds),
        _ => Err("usage: shop [HOST:PORT CITY [HOST:PORT of a seed]...]".into()),
    }
}

/// Starts this program three times. Ctrl-C ends them all.
fn run_three() -> Result<(), Box<dyn Error>> {
    let mut processes = Vec::new();
    // The first process has seeds, too, so that it finds the others again after a restart. A node skips its own address.
    let seeds = ["127.0.0.1:8080", "127.0.0.1:8081", "127.0.0.1:8082"];
    for (address, city) in seeds.into_iter().zip(["bern", "basel", "chur"]) {
        let process = Command::new(env::current_exe()?).args([address, city]).args(seeds).spawn()?;
        println!("process {} serves {city} at {address}", process.id());
        processes.push(process);
    }
    Ok(processes.iter_mut().try_for_each(|process| process.wait().map(drop))?)
}

/// Runs one process of the shop until SIGTERM or Ctrl-C, and drains it.
pub fn run(address: &str, city: &str, seeds: &[String]) -> Result<(), Box<dyn Error>> {
    actix_web::rt::System::new().block_on(async {
        let mut builder = Node::builder().mounted(address).group("shop");
        for seed in seeds {
            builder = builder.join(seed);
        }
        let store = Store::open(env::var("SHOP_STORE").as_deref().unwrap_or("sqlite:shop.db")).await?;
        builder = builder.host("shop", Entities::<Cart>::new(store).takes::<Put>())?;
        let node = builder.start().await?;
        node.handle().tags().set("city", city).await?;

        let inventory = Inventory::stocked().start();
        let inventory = Offer::new("inventory", inventory).takes_all();
        node.offer(inventory).await?;
        node.group("shop").singleton("invoices", Invoices::new).takes_all().start().await?;

        let shop = Shop::new(node.handle());
        let mount = node.mount();
        let app = move || App::new().app_data(Data::new(shop.clone())).configure(api::routes).configure(mount.clone());
        let server = HttpServer::new(app).auto_h2c(false).on_connect(node.on_connect()).workers(2).bind(address)?;

        // the node needs the server until it has drained, and `chinwag drain` ends it without a signal
        let signal = shutdown_signal()?;
        let drained = async move {
            tokio::select! {
                () = signal => node.drain().await,
                () = node.stopped() => {}
            }
        };
        server.shutdown_signal(drained).run().await?;
        Ok(())
    })
}
