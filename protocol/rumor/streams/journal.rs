//! [`Journal`]: what a ledger on a disk keeps beside its streams.

use std::collections::{BTreeMap, BTreeSet};

use super::position::{Position, StreamId};
use crate::{clock::HybridTime, rumor::Id};

/// What the file lacks, and what has not ended.
#[derive(Clone, Debug)]
pub(super) struct Journal<P> {
    pub changed: BTreeSet<StreamId<P>>,
    pub changed_ids: BTreeSet<Id<P>>,
    pub stored_floors: (HybridTime, HybridTime),
    pub has_stored_inheritance: bool,
    pub unfinished: BTreeMap<StreamId<P>, Unfinished>,
    /// The messages that the former process had begun and not ended, until they are reported.
    pub interrupted: BTreeMap<StreamId<P>, u64>,
}

/// The rumors of a stream that the cursor has passed, and that have not ended.
#[derive(Clone, Debug, Default)]
pub(super) struct Unfinished {
    /// The position before the first one that has yet to begin.
    pub begun: Position,
    /// The positions of those that have yet to begin, by sequence.
    pub waiting: BTreeMap<u64, Position>,
    /// How many messages have begun and not ended.
    pub running: u64,
    /// The last one that still waited when a stay ended. The next process is not owed the rumors up to it.
    pub last_of_former_stay: Position,
}
