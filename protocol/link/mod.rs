//! A *link*: one connection that carries the calls of a node on another, many at a time.
//!
//! ```text
//! caller -> node   Follows { caller, number }        the first message: typed messages on earlier links of this caller are void
//!                  Call { id, names, context, is_packed }, arguments
//!                  Call { id: 0, … }                a *notice*, which gets no answer
//!                  Cancel { id }                    nobody waits for the answer any more
//!                  Ping { id }                      answered once the earlier calls of its lane have begun
//! node -> caller   Answer { id, is_error }, answer
//!                  Answer { id: 0 }, "+"            bytes of a long message are arriving
//! ```
//!
//! The arguments are one [packed](crate::packed) message, or the body that the same call would have over HTTP. So is the answer.
//! The pushes of rounds are notices. The other requests of gossip and membership are calls like any other, but their
//! [receipts](crate::packed::Packed::RECEIPT) of leaves wait a moment, so that many share a batch. One-way messages are calls that carry the posts of a [stream](crate::stream).
//!
//! A slow link is not a silent one. The time of a *transfer*, which is a request of gossip, membership, topics, values or one-way messages,
//! counts from the last *progress* of its link: an answer, a part of one, or the report that a long message is arriving. So a transfer
//! that moves never begins again. The answer to a ping is no progress, because the thread that answers it need not be the node's.
//!
//! - `frames.rs` cuts messages into frames and joins frames into batches. It keeps the order within a *lane*, which is an actor.
//! - `message.rs` has the heads of the messages.
//! - `caller.rs` is the end that makes calls: their deadlines, and when the link is silent, unused or stale.
//!
//! Nothing here knows the socket, which carries whole batches in order: a WebSocket between processes, a queue in the simulator. The
//! socket gives an empty batch when only a part of one has arrived, and it authenticates. A link has one direction, so that the node that is called knows of each call who makes it.

mod caller;
mod frames;
mod message;
#[cfg(test)]
mod tests;

pub use self::{
    caller::{CallerEnd, Ended, Health},
    frames::{BATCH, Frames, Lane, Malformed, Received},
    message::{NOTICE, Parcel, Request, Succession, read_request, write_answer, write_progress},
};

/// How long the receipt of a leaf waits for other answers to share its batch. A guess: by then the rumor is everywhere on a fast network, so
/// that these receipts delay none of its pushes.
pub const RECEIPT_TIME: std::time::Duration = std::time::Duration::from_millis(20);
