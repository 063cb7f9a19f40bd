//! The shop's HTTP API. Every process serves all of it, wherever the actors are that it needs.
//!
//! ```text
//! POST /orders {"item": "nut", "count": 2}                   from any warehouse
//! POST /orders {"item": "nut", "count": 2, "city": "bern"}   from a warehouse in this city
//! GET  /stock/nut                                            of all warehouses
//! POST /carts/ada  nut                                       the cart outlasts every process
//! POST /invoices                                             the number of a new invoice
//! GET  /healthz, /readyz                                     for whatever starts the processes and sends them requests
//! ```

use std::collections::BTreeMap;

use actix_web::{
    HttpResponse, Responder,
    web::{Data, Json, Path, ServiceConfig, get, post},
};
use chinwag::{CallError, Group, GroupAddr, NodeHandle};
use chinwag_entities::GroupExt;
use serde::{Deserialize, Serialize};

use super::{
    carts::{Cart, Put},
    inventory::{Count, Inventory, Reserve},
    invoices::{Invoices, Next},
};

/// The actors of the group.
#[derive(Clone, Debug)]
pub struct Shop {
    inventory: GroupAddr<Inventory>,
    invoices: GroupAddr<Invoices>,
    group: Group,
}

impl Shop {
    pub fn new(node: &NodeHandle) -> Shop {
        let group = node.group("shop");
        Shop { inventory: group.addr("inventory"), invoices: group.addr("invoices"), group }
    }
}

/// Adds the API's routes to an application.
pub fn routes(config: &mut ServiceConfig) {
    config
        .route("/orders", post().to(order))
        .route("/stock/{item}", get().to(stock))
        .route("/carts/{customer}", post().to(put_in_cart))
        .route("/invoices", post().to(invoice))
        .route("/healthz", get().to(healthz))
        .route("/readyz", get().to(readyz));
}

/// No process could do it, or it is unknown whether one has done it.
fn unavailable(why: CallError) -> HttpResponse {
    HttpResponse::ServiceUnavailable().body(why.to_string())
}

#[derive(Deserialize)]
struct Order {
    item: String,
    count: u32,
    city: Option<String>,
}

async fn order(shop: Data<Shop>, order: Json<Order>) -> HttpResponse {
    let Order { item, count, city } = order.into_inner();
    let warehouse = match city {
        Some(city) => shop.inventory.with("city", city).any(),
        None => shop.inventory.any(),
    };
    match warehouse.send(Reserve { item, count }).await {
        Ok(Ok(left)) => HttpResponse::Ok().json(left),
        Ok(Err(out_of_stock)) => HttpResponse::Conflict().json(out_of_stock),
        Err(why) => unavailable(why),
    }
}

/// The stock of all warehouses.
#[derive(Serialize)]
struct Stock {
    total: u32,
    /// What the warehouses have that did not answer is unknown.
    unanswered: BTreeMap<String, String>,
}

async fn stock(shop: Data<Shop>, item: Path<String>) -> HttpResponse {
    match shop.inventory.all().send(Count { item: item.into_inner() }).await {
        Ok(counts) => HttpResponse::Ok().json(Stock {
            total: counts.values.values().sum(),
            unanswered: counts.errors.iter().map(|(sid, why)| (sid.to_string(), why.to_string())).collect(),
        }),
        Err(why) => unavailable(why),
    }
}

async fn put_in_cart(shop: Data<Shop>, customer: Path<String>, item: String) -> HttpResponse {
    match shop.group.entity::<Cart>(customer.as_str()).send(Put(item)).await {
        Ok(cart) => HttpResponse::Ok().json(cart),
        Err(why) => unavailable(why),
    }
}

async fn invoice(shop: Data<Shop>) -> HttpResponse {
    match shop.invoices.any().send(Next).await {
        Ok(number) => HttpResponse::Ok().json(number),
        Err(why) => unavailable(why),
    }
}

async fn healthz(node: Data<NodeHandle>) -> impl Responder {
    if node.health().await.alive { HttpResponse::Ok() } else { HttpResponse::ServiceUnavailable() }
}

async fn readyz(node: Data<NodeHandle>) -> impl Responder {
    if node.health().await.is_ready() { HttpResponse::Ok() } else { HttpResponse::ServiceUnavailable() }
}
