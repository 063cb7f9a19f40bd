//! One instance of an actor for a whole group.
//!
//! `definition.rs` has the builder, and `candidate.rs` runs the instance. A sender chooses it as it chooses any member
//! (`outbound/succession.rs`).

mod candidate;
pub(crate) mod definition;
pub(crate) mod part;
mod stand_in;
mod state_transfer;
