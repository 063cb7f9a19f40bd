//! One instance of an actor for a whole group.
//!
//! `definition.rs` has the builder, `candidate.rs` runs the instance, and `draining.rs` lets it finish its messages. A sender chooses it as
//! it chooses any member (`outbound/succession.rs`).

mod candidate;
pub(crate) mod definition;
mod draining;
pub(crate) mod part;
mod stand_in;
mod state_transfer;
