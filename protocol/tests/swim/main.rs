//! Many state machines of membership, in virtual time.

#[path = "../../../tests/support/form.rs"]
mod form;
mod lies;
mod scenarios;
#[allow(dead_code, reason = "the examples use the rest")]
#[path = "../swim_world/mod.rs"]
mod swim_world;
