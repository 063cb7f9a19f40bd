//! [`Doubts`]: the rumors about which this node has to ask their origins.

use std::collections::BTreeMap;
use std::ops::Bound;
use std::sync::Arc;

use super::message::Id;
use crate::time::Micros;

/// The rumors that may be forged. One origin is asked at a time, and the origins take turns.
#[derive(Clone, Debug)]
pub(super) struct Doubts<P> {
    open: BTreeMap<Id<P>, Doubt>,
    /// For each origin, the last used number that it was told, and until when a peer can hold the rumor that has led to that.
    reported: BTreeMap<P, (Id<P>, Micros)>,
    /// The last id that was asked for.
    last: Option<Id<P>>,
    is_asking: bool,
    /// Whether a request has settled nothing since the last tick.
    is_paused: bool,
}

#[derive(Clone, Copy, Debug)]
pub(super) struct Doubt {
    pub(super) marked_for: MarkedFor,
    /// The time after which the origin no longer holds the rumor.
    pub(super) until: Micros,
}

/// Why this node marked an id as seen.
#[derive(Clone, Copy, Debug)]
pub(super) enum MarkedFor {
    /// A message, which has this hash under the id.
    Message(u64),
    /// A rumor that was not run, because it stated this former life and sequence.
    Former((u64, u64)),
    /// The node no longer knows it.
    Unknown,
}

impl<P> Default for Doubts<P> {
    fn default() -> Self {
        Doubts { open: BTreeMap::new(), reported: BTreeMap::new(), last: None, is_asking: false, is_paused: false }
    }
}

impl<P: Copy + Ord> Doubts<P> {
    pub(super) fn len(&self) -> usize {
        self.open.len()
    }

    pub(super) fn is_empty(&self) -> bool {
        self.open.is_empty() && self.reported.is_empty()
    }

    /// Adds a doubt about a numbered id, unless it is in doubt already or `limit` ids are.
    pub(super) fn add(&mut self, id: &Id<P>, doubt: Doubt, limit: usize) {
        if self.open.len() < limit {
            self.open.entry(id.clone()).or_insert(doubt);
        }
    }

    /// Notes that an open doubt tells its origin of a used number. Up to `limit` origins are remembered.
    pub(super) fn note_report(&mut self, id: &Id<P>, limit: usize) {
        if let Some(origin) = id.origin()
            && let Some(doubt) = self.open.get(id)
            && (self.reported.len() < limit || self.reported.contains_key(&origin))
        {
            self.reported.insert(origin, (id.clone(), doubt.until));
        }
    }

    pub(super) fn has_reported(&self, id: &Id<P>) -> bool {
        id.origin().and_then(|origin| self.reported.get(&origin)).is_some_and(|(reported, _)| reported == id)
    }

    pub(super) fn remove(&mut self, id: &Id<P>) -> Option<Doubt> {
        self.open.remove(id)
    }

    /// Returns the origin to ask now, if any, and up to `batch` of its ids.
    pub(super) fn begin_request(&mut self, batch: usize) -> Option<(P, Arc<[Id<P>]>)> {
        if self.is_asking || self.is_paused {
            return None;
        }
        let after = self.last.as_ref().map_or(Bound::Unbounded, Bound::Excluded);
        let (first, _) = self.open.range((after, Bound::Unbounded)).next().or_else(|| self.open.first_key_value())?;
        let origin = first.origin()?;
        let of_origin = self.open.range(first..).map(|(id, _)| id).take_while(|id| id.origin() == Some(origin));
        let ids: Arc<[Id<P>]> = of_origin.take(batch.max(1)).cloned().collect();
        self.last = ids.last().cloned();
        self.is_asking = true;
        Some((origin, ids))
    }

    /// Notes the end of the request. If it has settled nothing, the next one waits for a tick.
    pub(super) fn end_request(&mut self, has_settled: bool) {
        self.is_asking = false;
        self.is_paused = !has_settled;
    }

    /// Ends a pause, and drops the doubts that no origin can settle any more.
    pub(super) fn tick(&mut self, now: Micros) {
        self.is_paused = false;
        self.open.retain(|_, doubt| doubt.until >= now);
        self.reported.retain(|_, (_, until)| *until >= now);
    }
}
