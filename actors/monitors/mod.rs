//! Monitors and ties: how an actor hears of the end of another one.
//!
//! ```text
//! address.monitor()     watching.rs    reads a fact for a named actor, and registers with the node of an unnamed one
//!                       requests.rs    makes those requests, and `answering.rs` answers them
//! a notice              listener.rs    waits for the messages that the other node has sent before (`arrivals.rs`)
//! node.tie()            tie.rs         two unnamed services that monitor each other
//! node.enter()          sessions.rs    a session in a room, on a tie
//! ```
//!
//! [`chinwag_protocol::monitor`] describes the exchange.

mod answering;
mod arrivals;
mod listener;
mod requests;
pub(crate) mod sessions;
pub(crate) mod state;
pub(crate) mod tie;
mod watching;
