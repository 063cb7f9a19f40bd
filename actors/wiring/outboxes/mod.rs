//! [`Outbox`]: the typed messages that wait to leave for one destination, whether or not their senders want an answer.
//!
//! ```text
//! an address -> the outbox of its destination -> the queue of its thread -> the stream of that thread to the destination's node
//! ```
//!
//! A *destination* is an actor of a node, or a name whose instance can move, such as a key or a singleton. The second kind has a
//! [`Route`], and a [`Locator`] that finds its instance. Nothing else differs.
//!
//! The node's thread sends the messages of all threads, so they leave even if their sender blocks or ends. But a thread of actix calls over
//! links of its own, which saves waking two threads for each call. It then has a queue of its own, and a thread changes queues only while
//! its last one is idle.
//!
//! Code that changes a queue calls [`advance`](OutboxState::advance), and handles the [`Followup`] after it has unlocked the outbox.

mod items;
mod key;
mod outbox;
mod queue;
mod route;
mod streams;
mod stuck;
mod table;
mod target;
mod thread;

pub(crate) use self::{
    items::{Draft, Item, LETTER_BYTES, MarkKind, Outgoing, QueuedCall, bytes_of, runs_of},
    key::Key,
    outbox::{Followup, Outbox, OutboxState, QueueChoice},
    queue::{CallBounds, Pacing, Queue, SizeClass},
    route::{Instance, Locator, Route, RouteNeed, is_gone},
    streams::{Listed, OpenStream, Peer, QueueRef, SentPost, StreamList},
    stuck::Stuck,
    table::Outboxes,
    target::Target,
    thread::SendingThread,
};
