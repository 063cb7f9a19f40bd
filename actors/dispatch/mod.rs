//! The path of every call into a node.
//!
//! ```text
//! HTTP, a link       Source::Server ─┐
//! a handle           Source::Handle ─┤
//! another call       Source::Nested ─┼─> authenticate -> admit -> route -> invoke -> refused, or ran with this reply
//! a rumor, do_send -> inbox: Inbox ──┘   rights.rs      limits/   table.rs  Invoke
//! ```
//!
//! A caller on the node's thread runs the pipeline directly, and any other sends `Dispatch` to the actor of the route table. The
//! requests of gossip and membership leave it after the first step: their state machines bound them, and a busy node is not dead.
//!
//! # Invariants
//!
//! Debug builds assert them, so every test and swarm does.
//!
//! - A call that ends before its service is invoked is *refused*: its error says [`Performed::No`].
//! - Only a refused call is made again, here or on another member. An error that has left a handler says [`Performed::Yes`].
//! - Only a call from the inbox has no deadline.
//!
//! [`Performed::No`]: chinwag_protocol::call::Performed::No
//! [`Performed::Yes`]: chinwag_protocol::call::Performed::Yes

mod expiries;
mod in_turn;
pub(crate) mod inbox;
pub(crate) mod offered;
pub(crate) mod pipeline;
pub(crate) mod rights;
pub(crate) mod route;
pub(crate) mod table;
