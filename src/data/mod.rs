//! The folder in which a node keeps its state. [`chinwag_protocol::durable`] says what that is.
//!
//! ```text
//! FOLDER/lock        locked by the node that uses the folder
//! FOLDER/state       the state; changes are added at the end
//! FOLDER/state.new   the state without what was replaced; renamed when it is on the disk
//! ```
//!
//! A thread of its own does the writing. It holds no copy of the state, and no time is spent while nothing changes.
//!
//! # Why no database
//!
//! The state is a few kilobytes that are in the node's memory anyway; all that is needed is that a batch is written as a whole.
//! Maintained stores were compared. redb 4 panics on damaged files and on files that a full disk has cut off (its issues 620 and
//! 1303), where a node has to say what is wrong, and its smallest file has a megabyte. SQLite has neither fault, and would add a
//! megabyte of C to a program that is smaller than its own engine.

mod folder;
mod writer;

pub use folder::DataError;
pub(crate) use writer::{check, open};
