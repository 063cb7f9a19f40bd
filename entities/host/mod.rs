//! The host of one kind on one node. All of it runs on one thread.
//!
//! ```text
//! actor.rs         takes calls, and puts each into the queue of its key
//! keys.rs          the queues, and the rows of idle entities
//! turn.rs          a task for each key that has calls: takes them in turns, and lets their answers leave after the commit
//! handling.rs      what one call does to the record of its key
//! batches.rs       joins the loads, checks and commits of all keys
//! channels.rs      the one-way messages that are being sent, which courier.rs sends and posts.rs takes
//! confirmation.rs  finds out which watermarks a receiver may forget
//! stuck.rs         the one-way messages that keep failing, for operators
//! publishing.rs    the publications of committed handlers
//! queries.rs       lists keys, and reads rows for operators and watchers through snapshot.rs
//! watchers.rs      the nodes that watch keys; answers.rs has the answers that they share
//! sweep.rs         finds the rows that are due, and drops idle ones
//! tasks.rs         starts tasks, also for the queues of publications and of notifications
//! ```

mod actor;
mod answers;
mod channels;
mod confirmation;
mod courier;
mod handling;
mod job;
mod keys;
mod posts;
mod publishing;
mod queries;
mod setup;
mod snapshot;
mod state;
mod status;
mod stuck;
mod sweep;
mod tasks;
mod turn;
mod watchers;

pub(crate) use self::{actor::HostActor, setup::Setup, status::Status};
