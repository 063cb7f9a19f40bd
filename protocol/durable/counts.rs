//! How many messages the seen rumors of each stream have carried, so that a gap after a restart counts messages and not rumors.
//!
//! | key | value |
//! |---|---|
//! | `count/GID/NID/LIFE` | `SEQUENCE MESSAGES`: a [`MessageCount`] |
//!
//! An outdated entry is still true, because it names its rumor.

use std::collections::BTreeMap;

use super::entry::{self, Change, Entries};
use crate::{
    identity::{Gid, Nid},
    rumor::MessageCount,
};

/// The counts of each group, by origin and life.
pub type StoredCounts = BTreeMap<Gid, BTreeMap<(Nid, u64), MessageCount>>;

/// Reads the counts among the entries of a file.
pub fn read_counts(entries: &Entries) -> StoredCounts {
    let mut counts = StoredCounts::new();
    for (gid, stream, count) in entries.iter().filter_map(|(key, value)| read(key, value)) {
        counts.entry(gid).or_default().insert(stream, count);
    }
    counts
}

fn read(key: &str, value: &str) -> Option<(Gid, (Nid, u64), MessageCount)> {
    let (gid, stream) = entry::read_stream(key.strip_prefix("count/")?)?;
    let (sequence, messages) = value.split_once(' ')?;
    Some((gid, stream, MessageCount { sequence: sequence.parse().ok()?, messages: messages.parse().ok()? }))
}

/// Returns the beginning of the keys of a group's counts.
pub(super) fn prefix(gid: &Gid) -> String {
    format!("count/{gid}/")
}

fn key(gid: &Gid, (origin, life): (Nid, u64)) -> String {
    format!("{}{origin}/{life}", prefix(gid))
}

pub(super) fn set(gid: &Gid, stream: (Nid, u64), MessageCount { sequence, messages }: MessageCount) -> Change {
    Change::Set(key(gid, stream), format!("{sequence} {messages}"))
}

pub(super) fn remove(gid: &Gid, stream: (Nid, u64)) -> Change {
    Change::Remove(key(gid, stream))
}
