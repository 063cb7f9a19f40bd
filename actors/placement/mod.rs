//! Actors that run on one member at a time, and can move: singletons, and an actor for each key.
//!
//! Both are destinations that move, so their messages wait in an [outbox](crate::wiring::outboxes) with a route. They also share how hosts
//! ask each other (`asking.rs`), how a state is written and when it may leave (`written_state.rs`, `parting.rs`), and how a host counts the
//! members (`roll_call.rs`). They differ in who decides on the host: the hash of the key, or an election.

mod asking;
mod feature;
pub(crate) mod keys;
mod parting;
mod questions;
mod roll_call;
pub(crate) mod singletons;
pub(crate) mod state;
pub(crate) mod written_state;
