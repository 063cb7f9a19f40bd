//! [`IdCache`]: the rumors without a stream that a node has seen.

use std::{
    collections::{BTreeMap, BTreeSet},
    ops::RangeInclusive,
};

use super::position::StreamId;
use crate::{clock::HybridTime, rumor::Id, time::Micros};

/// About how many bytes an id takes in the cache, with the text of an opaque one.
const ID_BYTES: usize = 260;

/// Many nodes never see a rumor without a stream, so an empty cache takes only a pointer.
#[derive(Clone, Debug)]
pub(in crate::rumor) struct IdCache<P> {
    entries: Option<Box<Entries<P>>>,
    /// The rumors that were dropped had lower stamps, unless they were news.
    floor: HybridTime,
}

#[derive(Clone, Debug)]
struct Entries<P> {
    by_id: BTreeMap<Id<P>, CachedId>,
    by_expiry: BTreeSet<(Micros, Id<P>)>,
    /// The sequences that a state file without streams names as seen, and when no peer holds any of these rumors.
    inherited: BTreeMap<StreamId<P>, Vec<RangeInclusive<u64>>>,
    inherited_until: Micros,
}

#[derive(Clone, Copy, Debug)]
struct CachedId {
    /// `None` for news of membership, which may run twice.
    stamp: Option<HybridTime>,
    /// Whether this process has dropped the rumor from those that it holds for others.
    is_released: bool,
}

impl<P> Default for IdCache<P> {
    fn default() -> Self {
        IdCache::above(HybridTime::ZERO)
    }
}

impl<P> Default for Entries<P> {
    fn default() -> Self {
        Entries {
            by_id: BTreeMap::new(),
            by_expiry: BTreeSet::new(),
            inherited: BTreeMap::new(),
            inherited_until: Micros::MIN,
        }
    }
}

impl<P> IdCache<P> {
    pub(super) const fn above(floor: HybridTime) -> IdCache<P> {
        IdCache { entries: None, floor }
    }

    pub(in crate::rumor) const fn floor(&self) -> HybridTime {
        self.floor
    }

    pub(in crate::rumor) fn len(&self) -> usize {
        self.entries.as_ref().map_or(0, |entries| entries.by_id.len())
    }

    pub(super) fn bytes(&self) -> usize {
        self.len() * ID_BYTES
    }
}

impl<P: Copy + Ord> IdCache<P> {
    pub(in crate::rumor) fn contains(&self, id: &Id<P>) -> bool {
        self.entries.as_ref().is_some_and(|entries| entries.by_id.contains_key(id) || entries.has_inherited(id))
    }

    /// Returns the stamp of a rumor that is in the cache and is no news.
    pub(super) fn stamp(&self, id: &Id<P>) -> Option<HybridTime> {
        self.entries.as_ref()?.by_id.get(id)?.stamp
    }

    /// Remembers an id until no peer can send its rumor.
    pub(in crate::rumor) fn insert(&mut self, id: Id<P>, stamp: Option<HybridTime>, until: Micros) {
        let entries = self.entries.get_or_insert_default();
        if entries.by_id.insert(id.clone(), CachedId { stamp, is_released: false }).is_none() {
            entries.by_expiry.insert((until, id));
        }
    }

    pub(super) fn inherit(&mut self, inherited: BTreeMap<StreamId<P>, Vec<RangeInclusive<u64>>>, until: Micros) {
        if !inherited.is_empty() {
            let entries = self.entries.get_or_insert_default();
            entries.inherited = inherited;
            entries.inherited_until = until;
        }
    }

    pub(super) fn has_inherited(&self) -> bool {
        self.entries.as_ref().is_some_and(|entries| !entries.inherited.is_empty())
    }

    pub(super) fn note_release(&mut self, id: &Id<P>) {
        if let Some(cached) = self.entries.as_mut().and_then(|entries| entries.by_id.get_mut(id)) {
            cached.is_released = true;
        }
    }

    /// Returns whether this process has dropped a rumor. An inherited one is not worth holding.
    pub(super) fn has_released(&self, id: &Id<P>) -> bool {
        self.entries.as_ref().is_some_and(|entries| match entries.by_id.get(id) {
            Some(cached) => cached.is_released,
            None => entries.has_inherited(id),
        })
    }

    /// Drops the id that expires first, if its time is over or the cache has more than `most`. Returns it, unless it was news.
    pub(super) fn drop_first(&mut self, now: Micros, most: usize) -> Option<Id<P>> {
        let entries = self.entries.as_mut()?;
        if entries.inherited_until < now {
            entries.inherited.clear();
        }
        while entries.by_expiry.first().is_some_and(|(until, _)| *until < now || entries.by_id.len() > most) {
            let (_, id) = entries.by_expiry.pop_first()?;
            if let Some(stamp) = entries.by_id.remove(&id)?.stamp {
                self.floor = self.floor.max(stamp.next());
                return Some(id);
            }
        }
        self.entries.take_if(|entries| entries.by_id.is_empty() && entries.inherited.is_empty());
        None
    }
}

impl<P: Copy + Ord> Entries<P> {
    fn has_inherited(&self, id: &Id<P>) -> bool {
        let Some((stream, sequence)) = id.place() else { return false };
        self.inherited.get(&stream).is_some_and(|seen| seen.iter().any(|sequences| sequences.contains(&sequence)))
    }
}
