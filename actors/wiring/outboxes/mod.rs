//! [`Outbox`]: the typed messages that wait to leave for one actor, whether or not their senders want an answer.
//!
//! A task takes a [`Queue`] from its front, so its messages stay in order: a call goes onto the link, and one-way messages leave in
//! batches. A call behind such a batch is a [`Follower`]. What has gathered makes the next batch, and a lone message waits for nothing.
//!
//! The node's thread empties the first queue, so its messages leave even if their sender blocks or ends. A thread of actix calls over links of
//! its own, which saves waking two threads for each call. It then has a queue of its own, and a sender changes queues only while its last one
//! is idle.
//!
//! The first queue of an unnamed actor needs no task while it has few letters. It takes turns with others in one stream (`sharing.rs`).

mod items;
mod key;
mod outbox;
mod queue;
mod shared;
mod sharing;
mod table;
mod target;

pub(crate) use self::{
    items::{Draft, Follower, Item, LETTER_BYTES, Outgoing, Place, PostBatch, QueuedCall, Stream, bytes_of, runs_of},
    key::Key,
    outbox::{Appended, NODE_QUEUE, Outbox},
    queue::{CallBounds, Pacing, Queue},
    shared::{SharedBatch, SharedQueue},
    sharing::{PartSize, SharedTurn, can_follow},
    table::Outboxes,
    target::Target,
};
