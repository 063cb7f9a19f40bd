//! What a node stores of a group's gossip: the form of the seen set outside of the machine.

use std::{collections::BTreeMap, sync::Arc};

/// The rumors of one life of an origin that a node has seen, as it stores them. Times are in microseconds on a clock that
/// goes on while the node is down.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SeenLife {
    /// All sequences up to and including this one count as seen.
    pub watermark: u64,
    /// The stretches of seen sequences above the watermark, ascending, with at least one unseen sequence before each.
    pub stretches: Vec<SeenStretch>,
    /// The birth of the youngest rumor.
    pub youngest: i64,
    /// Rumors that are not younger than this are rejected. `i64::MIN` rejects none.
    pub horizon: i64,
}

/// Consecutive sequences that a node has seen.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct SeenStretch {
    /// The lowest sequence.
    pub first: u64,
    /// The highest sequence.
    pub last: u64,
    /// When the rumor `first` arrived. A process that resumes does not use it, because the clock may have been set since. Version 1
    /// of the file has it, so that an earlier build can also read the file.
    pub born: i64,
}

/// A change of the seen set. All changes since the node entered the group add up to the set.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum SeenChange<P> {
    /// What has been seen of one life of an origin, or `None` if that is no longer remembered.
    Life {
        /// The origin.
        origin: P,
        /// The life of the origin.
        incarnation: u64,
        /// What has been seen.
        seen: Option<SeenLife>,
    },
    /// The birth of a rumor with an opaque id that has been seen, or `None` if the id is no longer remembered.
    Opaque {
        /// The id.
        id: Arc<str>,
        /// The birth, which a process that resumes does not use, like the time of a [stretch](SeenStretch::born).
        born: Option<i64>,
    },
    /// Rumors of unknown origins, and unknown opaque ids, are rejected if they are not younger than this.
    Horizons {
        /// The horizon of numbered rumors.
        numbered: i64,
        /// The horizon of rumors with opaque ids.
        opaque: i64,
    },
}

/// What the former process of a node has stored of a group's gossip.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Remembered<P> {
    /// The last life in which the node may have started rumors.
    pub life: u64,
    /// Whether the node had entered the group.
    pub entered: bool,
    /// The seen set.
    pub seen: Vec<SeenChange<P>>,
}

/// A stay that the former process of a node has stored.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct StoredStay<P> {
    /// When it began, in microseconds.
    pub began: i64,
    /// The streams of which a newcomer may still lack rumors with replay.
    pub prehistories: Vec<Prehistory<P>>,
}

/// What a node has really seen of a stream in which it has not come beyond the rumors from before its stay.
///
/// The [`SeenLife`] of that stream counts all of these as seen.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Prehistory<P> {
    /// The origin and its life.
    pub stream: (P, u64),
    /// The last sequence from before the stay.
    pub skipped: u64,
    /// The rumors that have come.
    pub seen: SeenLife,
}

/// How many messages a stream has had up to one of its rumors. The seen set knows only rumors, and each can carry many messages.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct MessageCount {
    /// The sequence of that rumor.
    pub sequence: u64,
    /// The messages in it and in all earlier ones.
    pub messages: u64,
}

/// How the seen set has changed.
#[derive(Debug)]
pub(crate) struct SeenChanges<P> {
    pub changes: Vec<SeenChange<P>>,
    /// Those of the changed lives that have one.
    pub prehistories: BTreeMap<(P, u64), Prehistory<P>>,
}
