//! What a node must not forget, and the file that holds it.
//!
//! ```text
//! while it runs   the node's state -> Recorder -> Changes -> one batch -> the end of the file
//! at the start    the file -> entries -> Memory -> the state of the next process
//! ```
//!
//! | remembered | why |
//! |---|---|
//! | the node's address | another node must not take its place |
//! | the last life that it may have used | peers ignore what a node says in a life that is not later |
//! | the cluster, the members and their lives | the node joins again through them |
//! | the members that have failed or left | they stay out of its views, and a partition still heals |
//! | the groups and their edits | a cluster whose nodes all restart has its groups again |
//! | tags that were set, and services that were put permanently | |
//! | the shared values of each group | they survive a restart of all members |
//! | its stay in each group, and its cursor in each stream of rumors | it runs nothing twice, and then what it missed |
//! | after a clean stop, the rumors that it has not begun, and its own that no other member may have | it runs and spreads them |
//!
//! # What holds
//!
//! - A crash at any byte leaves the old or the new state, because a batch counts as a whole or not at all (`file.rs`).
//! - A message of gossip is stored as begun *before* it is run. So after a crash none is run twice, and those that
//!   were being run are a gap.
//! - A life is reserved before it is used, with the next few, so that a later process begins after all of them.
//! - Nothing is stored while nothing changes.
//!
//! # What is not here
//!
//! Files and threads: the library has them. Rumors of other origins that the node holds for others: it asks its peers for them again.

mod departures;
mod entry;
mod file;
mod gossip;
mod memory;
mod recorder;
mod rumors;
#[cfg(test)]
mod tests;
mod timers;
mod values;

pub use departures::{GoneMember, StoredDepartures};
pub use entry::{Change, Entries};
pub use file::{Contents, FILE_VERSION, FileError, append, apply, create, read};
pub use gossip::GossipMemory;
pub use memory::{Memory, RESERVED_LIVES, Service, read_first_life, read_rosters};
pub use recorder::Recorder;
pub use rumors::{LeftRumor, Purpose, read_rumors};
pub use timers::{Timer, Timers};
pub use values::{read_eras, read_values};
