//! Comparing two tables of members by hashes: the views of the membership, and the facts.
//!
//! A table is divided into parts by the first bits of the members' ids. One node sends the hash of each part, and the other answers with
//! its entries of the parts that differ, a page at a time.

use std::time::Duration;

use crate::peer_id::PeerId;

/// The most parts into which a table is divided, so that their hashes fit into one message.
pub const MAX_PARTS: usize = 256;

/// About how many members a part of a small table has.
const MEMBERS_PER_PART: usize = 16;

/// Returns the number of parts into which a table of this many members is divided.
pub(crate) fn parts_for(members: usize) -> usize {
    (members / MEMBERS_PER_PART).next_power_of_two().clamp(1, MAX_PARTS)
}

/// Whether a table can be divided into this many parts.
pub(crate) fn is_division(parts: usize) -> bool {
    parts.is_power_of_two() && parts <= MAX_PARTS
}

/// Returns the part that a peer is in.
pub(crate) fn part_of<P: PeerId>(peer: &P, parts: usize) -> usize {
    match parts.trailing_zeros() {
        0 => 0,
        bits => (peer.bits() >> (64 - bits)) as usize,
    }
}

/// The hash and the number of entries of each part of a table.
pub(crate) struct TableDigest {
    pub hashes: Vec<u64>,
    sizes: Vec<usize>,
}

impl TableDigest {
    /// Divides the members, each with the hash of its entry.
    pub(crate) fn new<P: PeerId>(entries: impl Iterator<Item = (P, u64)>, parts: usize) -> TableDigest {
        let mut hashes = vec![0; parts];
        let mut sizes = vec![0; parts];
        for (peer, entry) in entries {
            let part = part_of(&peer, parts);
            if let Some((hash, size)) = hashes.get_mut(part).zip(sizes.get_mut(part)) {
                *hash ^= entry;
                *size += 1;
            }
        }
        TableDigest { hashes, sizes }
    }

    /// Returns the parts from `first` on that differ, as many as have `page` entries and at least one, and the part at which the next
    /// page begins.
    pub(crate) fn differing(&self, theirs: &[u64], first: usize, page: usize) -> (Vec<usize>, Option<usize>) {
        let mut differing = Vec::new();
        let mut count = 0;
        let parts = self.hashes.iter().zip(theirs).zip(&self.sizes).enumerate().skip(first);
        for (part, (_, size)) in parts.filter(|(_, ((mine, theirs), _))| mine != theirs) {
            if count > 0 && count + size > page {
                return (differing, Some(part));
            }
            count += size;
            differing.push(part);
        }
        (differing, None)
    }
}

/// Tells a difference of hashes that means that something was missed from one whose changes may still be under way.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
pub(crate) struct Drift {
    /// When this node's table last changed.
    pub changed: Duration,
    /// Since when the tables of peers that answer differ from this node's.
    pub differs_since: Option<Duration>,
}

impl Drift {
    /// Notes a difference. Returns whether the table has been at rest for `rest`, or has differed for `patience`: a table that changes
    /// all the time has to be compared, too.
    pub(crate) fn is_lasting(&mut self, now: Duration, rest: Duration, patience: Duration) -> bool {
        let since = *self.differs_since.get_or_insert(now);
        now.saturating_sub(self.changed) >= rest || now.saturating_sub(since) >= patience
    }
}
