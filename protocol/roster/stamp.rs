//! [`Stamp`]: the place of an edit among all others.

use std::time::Duration;

use serde::{Deserialize, Serialize};

use crate::{clock::HybridTime, identity::Nid, life, peer_id::PeerId as _, time::UnixMicros};

/// The author of a [remembered](Stamp::remembered) mark. The hashes of nodes are odd.
const REMEMBERED_AUTHOR: u64 = 2;

/// A reading of a hybrid clock: the time of day, or just after the latest stamp that its author knows.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(from = "(u64, u64)", into = "(u64, u64)")]
pub struct Stamp {
    pub(super) time: UnixMicros,
    /// The hash of the node that has made the edit, which breaks ties. It is 0 for a [relayed](Stamp::relayed) edit.
    pub(super) author: u64,
}

impl Stamp {
    /// The stamp of a group that a node is given at its start.
    pub(super) const GIVEN: Stamp = Stamp { time: UnixMicros::ZERO, author: 1 };

    /// The stamp of a view that was stored without a roster, or listed by a node without rosters. It ranks below every edit.
    pub(super) const UNDATED: Stamp = Stamp::relayed(UnixMicros::new(100));

    pub(super) fn by(author: &Nid, time: UnixMicros) -> Stamp {
        Stamp { time, author: author.bits() | 1 }
    }

    /// Creates the stamp of a private edit that came through another node, and so was probably made on all members.
    pub(super) const fn relayed(time: UnixMicros) -> Stamp {
        Stamp { time, author: 0 }
    }

    pub(super) const fn is_relayed(self) -> bool {
        self.author == 0
    }

    /// Returns the stamp of a mark that stands for a declaration which its node remembers. It is that of the life in which the node has
    /// `started` with that declaration, or else just after this one.
    pub(super) fn remembered(self, started: u64) -> Stamp {
        Stamp { time: self.next().time.max(UnixMicros::from_millis(started)), author: REMEMBERED_AUTHOR }
    }

    /// Returns the life for whose declaration a remembered mark stands, if the stamp shows it.
    pub(super) fn remembered_life(self) -> Option<u64> {
        if self.is_remembered() && self.time.get().is_multiple_of(1_000) { Some(self.time.as_millis()) } else { None }
    }

    pub(super) const fn is_remembered(self) -> bool {
        self.author == REMEMBERED_AUTHOR
    }

    /// Returns whether the stamp says where an edit stands among the others. A remembered one follows those that its author knew.
    pub(super) const fn is_dated(self) -> bool {
        self.time.get() > 2 * Stamp::UNDATED.time.get() || self.is_remembered()
    }

    pub(super) const fn hybrid_time(self) -> HybridTime {
        HybridTime::new(self.time.get())
    }

    /// Returns a stamp that is just later.
    pub(super) const fn next(self) -> Stamp {
        Stamp { time: self.time.next(), ..self }
    }

    /// Returns whether a node accepts this stamp when its clock shows `clock`.
    ///
    /// A stamp from a fast clock does no lasting harm, because later edits exceed it. The bound only has to leave room for these, so it
    /// is wide, and rises with the time. A narrow one would make newcomers refuse a group for as long as that clock was ahead.
    pub(super) fn is_possible(self, clock: UnixMicros) -> bool {
        let max_lead = Duration::from_millis(life::MOST);
        self.time <= clock.saturating_add(max_lead)
    }
}

impl From<(u64, u64)> for Stamp {
    fn from((time, author): (u64, u64)) -> Stamp {
        Stamp { time: UnixMicros::new(time), author }
    }
}

impl From<Stamp> for (u64, u64) {
    fn from(stamp: Stamp) -> (u64, u64) {
        (stamp.time.get(), stamp.author)
    }
}
