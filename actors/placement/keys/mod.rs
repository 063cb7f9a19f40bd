//! An actor for each key, on the members that host its name.
//!
//! ```text
//! group.per_key("rooms", …).start()   states `keys/GID/rooms`, and starts the task of the name     host.rs
//! a sender locates a key              constructs an instance, and offers it as an unnamed actor    keeping.rs, instance.rs
//! it is idle, stops, or has to move   closes its gate, lets it finish its mailbox, and takes its state
//! it has a store                      loads its state, and saves each change                         persisting.rs, saving.rs
//! ```
//!
//! [`chinwag_protocol::keys`] decides. A sender gives each key an outbox (`routing.rs`), whose route asks the hosts (`locating.rs`). A
//! message for an instance on the sender's own node takes the same way. It is thus always packed, and can wait for another host.

mod addresses;
mod definition;
mod host;
pub(crate) mod hosts;
mod instance;
mod keeping;
pub(crate) mod listing;
pub(crate) mod locating;
mod pending;
mod persisting;
pub(crate) mod plain_calls;
mod recipe;
mod revocable;
pub(crate) mod routing;
mod saving;
mod status;
mod store;
mod store_tasks;
mod stored;
mod threads;
mod unanswered;

pub(super) use self::status::Hostings;
pub(crate) use self::status::KEYS_PART_PREFIX;
pub use self::{
    definition::PerKey,
    instance::KeyInstance,
    store::{Claim, KeyRow, KeyStore, SaveError, Snapshot},
    stored::Stored,
};
