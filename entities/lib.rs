//! Entities: one actor for each key, which loses no write and is never stale.
//!
//! ```
//! use chinwag_entities::{BuilderExt, Context, Entities, Entity, GroupExt, Handle, Message, Store};
//! use serde::{Deserialize, Serialize};
//!
//! #[derive(Default, Serialize, Deserialize)]
//! struct Cart { items: Vec<String> }
//!
//! impl Entity for Cart { const KIND: &str = "cart"; }
//!
//! #[derive(Serialize, Deserialize)]
//! struct Add { item: String }
//!
//! impl Message for Add {
//!     const NAME: &str = "add";
//!     type Reply = usize;
//! }
//!
//! impl Handle<Add> for Cart {
//!     async fn handle(&mut self, add: Add, _: &mut Context<Self>) -> usize {
//!         self.items.push(add.item);
//!         self.items.len()
//!     }
//! }
//!
//! # #[tokio::main(flavor = "current_thread")]
//! # async fn main() -> Result<(), Box<dyn std::error::Error>> {
//! let carts = Entities::<Cart>::new(Store::open("memory:").await?).takes::<Add>();
//! let node = chinwag::Node::builder().port(0).host("shop", carts)?.start().await?;
//! let shop = node.group("shop");
//! assert_eq!(shop.entity::<Cart>("ada").send(Add { item: "nut".into() }).await?, 1);
//! # node.stop().await;
//! # Ok(()) }
//! ```
//!
//! The page "Entities" of the manual has the guarantees and the limits.
//!
//! # How it works
//!
//! ```text
//! sender   numbers the call, chooses a host by the hash of the key, and repeats the call on the next host if need be
//! host     loads the row -> runs the handlers of the calls that wait -> commits the row, or checks its token -> answers
//! store    takes a row only if it still has the token that the host has read
//! ```
//!
//! Safety rests on that last step alone, and needs no lease, directory or clock. Two hosts for one key cost retries. The models are the ETags
//! of Orleans and the output gates of Durable Objects.
//!
//! | files | job |
//! |---|---|
//! | `entity.rs`, `migration.rs`, `address.rs`, `hosting.rs` | what applications use |
//! | `wire.rs`, `query.rs`, `trace.rs`, `answer.rs` | what callers and hosts say to each other |
//! | `hosts.rs`, `sender.rs`, `turns.rs` | the side of the caller |
//! | `watch/` | watches, and why none goes back |
//! | `ledger.rs`, `ids.rs`, `record.rs` | what a row holds, and which calls it recognizes |
//! | `outbox.rs`, `watermarks.rs`, `quota.rs` | one-way messages, why each runs once, and how many may wait |
//! | `effects.rs`, `resources.rs`, `sorted.rs`, `finite.rs`, `unknown_fields.rs`, `method.rs`, `host/` | the side of the host |
//! | `plain.rs` | calls in plain JSON |
//! | `keys/` | the states of [ordinary actors](PerKeyExt) in the same stores |
//! | [`store`], `batches.rs` | the stores, and what one has to do |
//!
//! The crate uses only the public handles of chinwag, so it runs in the simulator as any application does.

#![forbid(unsafe_code)]

mod address;
mod answer;
mod batches;
mod effects;
mod entity;
mod finite;
#[cfg(test)]
#[path = "../tests/support/form.rs"]
mod form;
mod host;
mod hosting;
mod hosts;
mod ids;
mod keys;
mod ledger;
mod method;
mod migration;
mod outbox;
mod plain;
mod query;
mod quota;
mod record;
mod resources;
mod sender;
mod sorted;
pub mod store;
mod trace;
mod turns;
mod unknown_fields;
mod watch;
mod watermarks;
mod wire;

pub use chinwag::actors::offer::Stored;

pub use self::{
    address::{EntityRef, GroupExt, Keys, KindRef},
    entity::{Context, Entity, Handle, Message, Other},
    hosting::{BuilderExt, Entities},
    keys::PerKeyExt,
    migration::{MigrationError, OldState},
    store::{Store, StoreError},
    watch::Watch,
    wire::{MAX_BYTES, MAX_KEY_BYTES},
};

/// The examples of the manual.
#[cfg(doctest)]
#[doc = include_str!("../docs/choosing.md")]
#[doc = include_str!("../docs/entities.md")]
#[doc = include_str!("../docs/entities-live.md")]
#[doc = include_str!("../docs/keys-stored.md")]
#[doc = include_str!("../docs/entities-changing.md")]
struct Manual;
