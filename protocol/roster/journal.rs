//! [`Journal`]: which rosters have changed last, so that saving one does not look at thousands of deleted groups.

use std::collections::VecDeque;

use crate::identity::Gid;

/// The most changes that are listed. A guess: more than happen during one write to the disk.
const MAX_CHANGES: usize = 64;

#[derive(Debug, Default)]
pub(super) struct Journal {
    changes: VecDeque<(u64, Gid)>,
    /// The version of the last change that is not listed.
    dropped: u64,
}

impl Journal {
    pub(super) fn note(&mut self, version: u64, gid: &Gid) {
        self.changes.retain(|(_, other)| other != gid);
        self.changes.push_back((version, gid.clone()));
        if self.changes.len() > MAX_CHANGES
            && let Some((version, _)) = self.changes.pop_front()
        {
            self.dropped = version;
        }
    }

    /// Iterates over the groups whose rosters have changed or gone after a version, unless there are too many.
    pub(super) fn since(&self, version: u64) -> Option<impl Iterator<Item = &Gid>> {
        let later = self.changes.iter().filter(move |(changed, _)| *changed > version);
        (version >= self.dropped).then_some(later.map(|(_, gid)| gid))
    }
}
