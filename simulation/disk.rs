//! The disks of simulated nodes, on which they keep their state over restarts.
//!
//! ```text
//! write begins ──> a part of the batch is on the disk ──> all of it is ──> the node learns it
//! ```
//!
//! The disk holds the bytes of the real file. A node that ends during a write leaves what is on the disk at that moment, and its
//! next process reads that. When each step happens, and how long the part is, is drawn from the seed.

use std::{io, sync::Arc, time::Duration};

use chinwag_actors::durable::{Durable, Storage, StoredHistory};
use chinwag_protocol::{
    durable::{Change, Entries, LeftRumor, Memory, append, create, read, read_rosters, read_rumors, read_values},
    identity::{Gid, NodeAddr},
    sync::{Mutex, MutexGuard},
};
use futures_util::future::BoxFuture;
use rand::{RngExt as _, rngs::ChaCha8Rng};
use serde::{Deserialize, Serialize};
use tokio::time::sleep;

use crate::{
    Latency,
    error::SimulationError,
    seeds::{DISKS, generator},
};

/// A node that keeps its state on a disk. The other nodes forget everything when they restart.
#[derive(Clone, Copy, Debug, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
#[non_exhaustive]
pub struct Disk {
    /// The node's number.
    pub node: usize,
    /// How long a write takes.
    pub write: Latency,
}

impl Disk {
    /// Returns the disk of a node, of which each write takes this long.
    pub fn new(node: usize, write: Latency) -> Disk {
        Disk { node, write }
    }

    /// Returns this disk if it is in range and one of `nodes` nodes has it.
    ///
    /// # Errors
    /// A [`SimulationError`] that says what is out of range.
    pub fn checked(self, nodes: usize) -> Result<Disk, SimulationError> {
        self.write.checked()?;
        if self.node >= nodes {
            let last = nodes.saturating_sub(1);
            return Err(SimulationError::Argument(format!("a disk names node {}; the last node is {last}", self.node)));
        }
        Ok(self)
    }
}

/// What is on a disk. A clone is the same disk.
#[derive(Clone)]
pub(super) struct Contents(Arc<Mutex<DiskState>>);

/// What the processes of a node have appended to its file.
#[derive(Clone, Copy, Debug, Default)]
#[non_exhaustive]
pub struct DiskWrites {
    /// The batches.
    pub batches: u64,
    /// Their bytes.
    pub bytes: u64,
}

struct DiskState {
    file: Vec<u8>,
    /// Where the next batch belongs.
    length: usize,
    write: Latency,
    rng: ChaCha8Rng,
    written: DiskWrites,
}

/// What a node finds on its disk when it starts.
pub(super) struct Found {
    pub durable: Durable,
    /// The life in which the node starts.
    pub life: u64,
    /// Whether there was a former process.
    pub is_returning: bool,
    /// Whether the node remembers the members of the group.
    pub knows_group: bool,
    /// Whether the node was in the group's gossip, and continues there.
    pub has_entered: bool,
    /// How many messages of gossip the former process was running when it ended. They are not run again.
    pub skipped: u64,
}

impl Contents {
    /// Returns the empty disk of a node in the run of a seed.
    pub(super) fn new(seed: u64, node: usize, write: Latency) -> Contents {
        let rng = generator(seed, DISKS + node as u64, 0);
        Contents(Arc::new(Mutex::new(DiskState {
            file: Vec::new(),
            length: 0,
            write,
            rng,
            written: DiskWrites::default(),
        })))
    }

    pub(super) fn written(&self) -> DiskWrites {
        self.lock().written
    }

    fn lock(&self) -> MutexGuard<'_, DiskState> {
        self.0.lock()
    }

    /// Begins the next process of the node, at this time of its clock in milliseconds.
    ///
    /// # Panics
    /// If the node cannot read what an earlier process has written, which is a fault.
    #[allow(clippy::panic)]
    pub(super) fn start(&self, me: &NodeAddr, group: &Gid, now: u64) -> Found {
        let mut state = self.lock();
        let mut entries = Entries::new();
        if !state.file.is_empty() {
            entries = match read(&state.file) {
                Ok(contents) => contents.entries,
                Err(why) => panic!("{me} cannot read its state: {why}"),
            };
        }
        let mut memory = match Memory::read(&entries) {
            Ok(memory) => memory,
            Err(why) => panic!("{me} cannot use its state: {why}"),
        };
        let is_returning = memory.node.is_some();
        let life = memory.begin(&mut entries, me, now);
        state.file = create(&entries);
        state.length = state.file.len();
        drop(state);
        let epoch = i64::try_from(now).unwrap_or(i64::MAX).saturating_mul(1_000);
        Found {
            life,
            is_returning,
            knows_group: memory.groups.iter().any(|(config, _)| config.gid == *group),
            has_entered: memory.gossip.groups.get(group).is_some_and(|gossip| gossip.stay.is_some()),
            skipped: memory.performing,
            durable: Durable {
                memory,
                values: read_values(&entries).unwrap_or_default(),
                epoch,
                storage: Arc::new(self.clone()),
            },
        }
    }
}

impl Storage for Contents {
    fn take_rumors(&self) -> Vec<LeftRumor> {
        read(&self.lock().file).ok().and_then(|contents| read_rumors(&contents.entries).ok()).unwrap_or_default()
    }

    /// Panics if the node cannot read what an earlier process has written, which is a fault.
    #[allow(clippy::panic)]
    fn take_history(&self) -> StoredHistory {
        let entries =
            read(&self.lock().file).unwrap_or_else(|why| panic!("a node cannot read its state: {why}")).entries;
        let rosters = read_rosters(&entries).unwrap_or_else(|why| panic!("a node cannot use its rosters: {why}"));
        StoredHistory::new(rosters, &entries)
    }

    fn write(&self, changes: Arc<[Change]>) -> BoxFuture<'static, io::Result<()>> {
        let disk = self.clone();
        Box::pin(async move {
            let (batch, part, steps) = {
                let state = &mut *disk.lock();
                let batch = append(state.length as u64, &changes);
                state.written.batches += 1;
                state.written.bytes += batch.len() as u64;
                let part = state.rng.random_range(0..=batch.len());
                let whole = state.write.draw(&mut state.rng).as_millis() as u64;
                let lands = state.rng.random_range(0..=whole);
                let begins = state.rng.random_range(0..=lands);
                (batch, part, [begins, lands - begins, whole - lands].map(Duration::from_millis))
            };
            let put = |bytes: &[u8]| {
                let state = &mut *disk.lock();
                state.file.truncate(state.length);
                state.file.extend_from_slice(bytes);
            };
            sleep(steps[0]).await;
            put(batch.get(..part).unwrap_or_default());
            sleep(steps[1]).await;
            put(&batch);
            sleep(steps[2]).await;
            let state = &mut *disk.lock();
            state.length = state.file.len();
            Ok(())
        })
    }

    fn close(&self) -> BoxFuture<'static, ()> {
        Box::pin(std::future::ready(()))
    }
}
