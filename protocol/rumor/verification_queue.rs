//! [`VerificationQueue`]: the rumors about which this node has to ask their origins.

use std::collections::BTreeMap;
use std::ops::Bound;
use std::sync::Arc;

use super::message::Id;
use crate::time::Micros;

/// The rumors that may be forged. One origin is asked at a time, and the origins take turns.
#[derive(Clone, Debug)]
pub(super) struct VerificationQueue<P> {
    open: BTreeMap<Id<P>, PendingVerification>,
    /// The last id that was asked for.
    last: Option<Id<P>>,
    is_asking: bool,
    /// Whether a request has verified nothing since the last tick.
    is_paused: bool,
}

#[derive(Clone, Copy, Debug)]
pub(super) struct PendingVerification {
    /// The digest of the message that the node has taken under this id, if it can tell.
    pub(super) taken: Option<u64>,
    /// The time after which the origin no longer holds the rumor.
    pub(super) until: Micros,
}

impl<P> Default for VerificationQueue<P> {
    fn default() -> Self {
        VerificationQueue { open: BTreeMap::new(), last: None, is_asking: false, is_paused: false }
    }
}

impl<P: Copy + Ord> VerificationQueue<P> {
    pub(super) fn len(&self) -> usize {
        self.open.len()
    }

    pub(super) fn is_empty(&self) -> bool {
        self.open.is_empty()
    }

    /// Adds a numbered id, unless it is queued already or `limit` ids are.
    pub(super) fn add(&mut self, id: &Id<P>, pending: PendingVerification, limit: usize) {
        if self.open.len() < limit {
            self.open.entry(id.clone()).or_insert(pending);
        }
    }

    pub(super) fn remove(&mut self, id: &Id<P>) -> Option<PendingVerification> {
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

    /// Notes the end of the request. If it has verified nothing, the next one waits for a tick.
    pub(super) fn end_request(&mut self, has_verified: bool) {
        self.is_asking = false;
        self.is_paused = !has_verified;
    }

    /// Ends a pause, and drops the ids that no origin can verify any more.
    pub(super) fn tick(&mut self, now: Micros) {
        self.is_paused = false;
        self.open.retain(|_, pending| pending.until >= now);
    }
}
