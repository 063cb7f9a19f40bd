//! Sends what waits in the [outboxes](crate::wiring::outboxes). [`stream`](chinwag_protocol::stream) describes the exchange.
//!
//! ```text
//! send            -> the queue -> a link                    at once, if nothing is before it and its thread has the link
//! do_send, tell   -> the queue -> a post -> a link          by the task of the stream, which takes parts from many queues in turn
//! ```
//!
//! - `accepting.rs` puts a message into its queue, and `calls.rs` follows a call to its end.
//! - `task.rs` runs a stream. It leaves its queues' turns to `turns.rs`, and what it does with one queue to `serving.rs`.
//! - `routing.rs` finds the instance of a destination that moves, and `expiry.rs` ends the calls that have waited too long.
//! - `way.rs` hands calls and posts to a link or to this node, and `plain.rs` serves peers that take no posts.

mod accepting;
mod calls;
mod expiry;
mod plain;
mod routing;
mod serving;
mod starter;
mod task;
mod turns;
mod way;

pub(crate) use self::{
    accepting::{Accepted, Answering, post, send, waiting_routes},
    starter::TaskStarter,
    way::{PATIENCE, RETRY_PAUSE},
};
