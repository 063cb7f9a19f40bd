//! What a node is given if it is to remember its state after a restart.
//!
//! [`chinwag_protocol::durable`] decides what is stored and what it means. The program that starts the node does the I/O.

use std::{collections::BTreeMap, fmt, io, pin::Pin, sync::Arc};

use chinwag_protocol::{
    durable::{Change, Entries, LeftRumor, Memory, StoredDepartures, read_eras, read_first_life},
    identity::Gid,
    roster::StoredRoster,
    values::{Dot, Saved},
};

/// What a [`Storage`] returns.
pub type StorageFuture<T> = Pin<Box<dyn Future<Output = T> + Send>>;

/// Stores the changes of a node's state.
pub trait Storage: Send + Sync {
    /// Stores changes as a whole or not at all, after all earlier ones. The future resolves when they are safe from a crash.
    fn write(&self, changes: Arc<[Change]>) -> StorageFuture<io::Result<()>>;

    /// Returns the rumors that the former process has left, as [`read_rumors`](chinwag_protocol::durable::read_rumors) reads them. A node
    /// calls this once, at its start.
    fn take_rumors(&self) -> Vec<LeftRumor> {
        Vec::new()
    }

    /// Returns the rosters and the times of former processes. A node calls this once, at its start.
    fn take_history(&self) -> StoredHistory {
        StoredHistory::default()
    }

    /// Releases the storage, so that another process can use it. Nothing is written afterwards.
    fn close(&self) -> StorageFuture<()>;
}

/// What a storage knows of the groups and lives of former processes.
#[derive(Debug, Default)]
pub struct StoredHistory {
    /// The rosters that the former process has left.
    pub rosters: BTreeMap<Gid, StoredRoster>,
    /// The life in which the storage began.
    pub first_life: Option<u64>,
    /// When the former process last wrote to it, in microseconds since 1970.
    pub written_at: Option<u64>,
    /// When the eras of the shared values began.
    pub eras: BTreeMap<Gid, BTreeMap<Dot, u64>>,
    /// The members that have failed or left.
    pub departures: StoredDepartures,
}

impl StoredHistory {
    /// Returns the history in the entries of a file, whose rosters have been read.
    pub fn new(rosters: BTreeMap<Gid, StoredRoster>, entries: &Entries) -> StoredHistory {
        StoredHistory {
            rosters,
            first_life: read_first_life(entries),
            written_at: None,
            eras: read_eras(entries),
            departures: StoredDepartures::read(entries),
        }
    }
}

/// What a node is given if it is to remember its state after a restart.
pub struct Durable {
    /// What the former process has left.
    pub memory: Memory,
    /// The shared values that it has left, by group.
    pub values: BTreeMap<Gid, Saved>,
    /// When the node starts, in microseconds since 1970.
    pub epoch: i64,
    /// Stores the changes from now on.
    pub storage: Arc<dyn Storage>,
}

impl fmt::Debug for Durable {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Durable").field("memory", &self.memory).finish_non_exhaustive()
    }
}
