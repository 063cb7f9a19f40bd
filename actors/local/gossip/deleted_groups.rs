//! What a node remembers of deleted groups, so that a group that is put again runs no rumor twice, and continues its own streams.
//!
//! A deleted group is remembered until its peers hold no rumors of it any more. The memory is bounded: past the bound, the
//! groups that were deleted first are forgotten early. Forgetting raises a floor, below which no rumor runs in a group that is new to the
//! node.

use std::{
    collections::{BTreeMap, BTreeSet},
    time::Duration,
};

use chinwag_protocol::{
    bounds::{Bounded, Bounds},
    clock::HybridTime,
    identity::{Gid, Nid},
    rumor::Ledger,
};

use crate::limits::load::Fill;

/// The most memory for deleted groups, in bytes. A guess: enough for 10,000 groups with rumors of one node.
const MAX_BYTES: usize = 5 << 20;

/// The size of an entry without its streams, in bytes: the nodes in the map and in the set.
const ENTRY_BYTES: usize = 300;

/// The deleted groups of one node.
#[derive(Default)]
pub(crate) struct DeletedGroups {
    by_group: BTreeMap<Gid, DeletedGroup>,
    by_age: BTreeSet<(Duration, Gid)>,
    bytes: usize,
    /// The rumors of the groups that were forgotten had lower stamps.
    floor: HybridTime,
    bounds: Bounds,
    /// How many groups were forgotten early.
    overflows: u64,
}

struct DeletedGroup {
    deleted_at: Duration,
    remember_until: Duration,
    bytes: usize,
    ledger: Ledger<Nid>,
}

impl DeletedGroups {
    pub(crate) fn new(bounds: Bounds, floor: HybridTime) -> DeletedGroups {
        DeletedGroups { bounds, floor, ..DeletedGroups::default() }
    }

    /// Remembers the ledger of a group that is deleted now, for as long as it `lasts`.
    pub(crate) fn remember(&mut self, gid: Gid, ledger: Ledger<Nid>, now: Duration, lasts: Duration) {
        if ledger.is_empty() {
            return;
        }
        let bytes = ledger.bytes() + gid.as_str().len() + ENTRY_BYTES;
        self.forget(&gid);
        let most = self.bounds.or(Bounded::DeletedGroups, usize::MAX);
        // The newest group is kept whatever its size, which its state machine bounds.
        while self.by_group.len() >= most || self.bytes + bytes > MAX_BYTES {
            let Some((_, first)) = self.by_age.first().cloned() else { break };
            self.forget(&first);
            self.overflows += 1;
        }
        self.bytes += bytes;
        self.by_age.insert((now, gid.clone()));
        self.by_group.insert(gid, DeletedGroup { deleted_at: now, remember_until: now + lasts, bytes, ledger });
    }

    /// Takes the ledger of a group that is put again.
    pub(crate) fn take(&mut self, gid: &Gid) -> Option<Ledger<Nid>> {
        let removed = self.by_group.remove(gid)?;
        self.bytes -= removed.bytes;
        self.by_age.remove(&(removed.deleted_at, gid.clone()));
        Some(removed.ledger)
    }

    /// Returns the ledger of a deleted group, whose last rumors may still be running.
    pub(crate) fn ledger_mut(&mut self, gid: &Gid) -> Option<&mut Ledger<Nid>> {
        self.by_group.get_mut(gid).map(|deleted| &mut deleted.ledger)
    }

    /// Returns the floor of a group that is new to this node.
    pub(crate) const fn floor(&self) -> HybridTime {
        self.floor
    }

    /// Notes that the node forgets a group whose rumors had stamps below this one.
    pub(crate) fn raise_floor(&mut self, floor: HybridTime) {
        self.floor = self.floor.max(floor);
    }

    /// Forgets groups whose peers hold no rumors of them any more.
    pub(crate) fn expire(&mut self, now: Duration) {
        let expired = self.by_group.iter().filter(|(_, group)| group.remember_until <= now);
        for gid in Vec::from_iter(expired.map(|(gid, _)| gid.clone())) {
            self.forget(&gid);
        }
    }

    /// Returns whether a group is remembered.
    pub(crate) fn remembers(&self, gid: &Gid) -> bool {
        self.by_group.contains_key(gid)
    }

    pub(crate) fn overflows(&self) -> u64 {
        self.overflows
    }

    /// Returns how many bytes are in use.
    pub(crate) fn load(&self) -> Fill {
        let largest = self.by_group.values().map(|group| group.bytes).max().unwrap_or(0);
        Fill::new(self.bytes, MAX_BYTES.max(largest))
    }

    fn forget(&mut self, gid: &Gid) {
        if let Some(ledger) = self.take(gid) {
            self.raise_floor(ledger.end());
        }
    }
}

#[cfg(test)]
mod tests {
    use chinwag_protocol::{
        Chance,
        identity::NodeAddr,
        rumor::{Context, Gossip},
    };

    use super::*;

    fn gid(number: u64) -> Gid {
        Gid::new(format!("g{number}")).unwrap()
    }

    /// Returns the ledger of a group with one rumor, which was started at this time.
    fn ledger_at(now: Duration) -> Ledger<Nid> {
        let members = [NodeAddr::new("127.0.0.1", 1).nid()];
        let mut machine = Gossip::new(members[0], Default::default());
        let mut context = Context { now, view: &members[..], fanout: 1, chance: &mut Chance::new(1) };
        machine.broadcast(&mut context, "news", 10, &mut Vec::new()).unwrap();
        machine.into_ledger()
    }

    #[test]
    fn the_memory_of_deleted_groups_is_bounded_and_leaves_a_floor_above_what_it_forgets() {
        let mut deleted = DeletedGroups::default();
        let count = 12_000;
        for number in 0..count {
            let now = Duration::from_millis(number);
            deleted.remember(gid(number), ledger_at(now), now, Duration::from_mins(10));
            assert!(deleted.bytes <= MAX_BYTES, "{} bytes after {number} groups", deleted.bytes);
        }
        let forgotten = deleted.overflows();
        assert!((1..3_000).contains(&forgotten), "{forgotten}");
        assert_eq!(deleted.floor(), ledger_at(Duration::from_millis(forgotten - 1)).end());
        assert!(deleted.take(&gid(0)).is_none() && deleted.take(&gid(forgotten)).is_some());
        deleted.expire(Duration::from_hours(1));
        assert_eq!((deleted.by_group.len(), deleted.by_age.len(), deleted.bytes), (0, 0, 0));
        assert_eq!(
            (deleted.floor(), deleted.overflows()),
            (ledger_at(Duration::from_millis(count - 1)).end(), forgotten)
        );
    }
}
