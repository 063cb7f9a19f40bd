//! The rumors held for nodes that lack them.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::{Bound, RangeInclusive};
use std::sync::OnceLock;
use std::time::Duration;

use crate::{
    clock::HybridTime,
    peer_id::PeerId,
    rumor::{
        message::{Content, Id, Page, Rumor, Size, Stretch, Urgency, stable_hash},
        streams::Position,
    },
    time::Micros,
};

/// How many rumors can wait for their hashes, so that these delay no delivery. A guess.
const MAX_UNHASHED: u32 = 32;

#[derive(Clone, Debug)]
pub(crate) struct HeldRumor<P, M> {
    pub(crate) message: M,
    pub(crate) hop: u32,
    pub(crate) stamp: HybridTime,
    pub(crate) previous: Option<Position>,
    /// When it was started, by its age.
    pub(crate) started: Micros,
    pub(crate) urgency: Urgency,
    pub(crate) replay: bool,
    pub(crate) source: RumorSource,
    pub(crate) custody: Custody,
    /// The hash of the id and the message, once it has been needed.
    pub(crate) hash: OnceLock<u64>,
    pub(crate) size: Size,
    /// Whether the rumor still has to be spread, so that it must not be dropped.
    pub(crate) waiting: bool,
    /// The reference nodes that have received the rumor from here, or sent it.
    pub(crate) pushed_to: Vec<P>,
    /// Set if the rumor spreads by arcs.
    pub(crate) served: Option<Served>,
}

/// The last arc around this node that it has taken for a rumor.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Served {
    pub(crate) arc_start: u64,
    /// The last position that belongs to the arc.
    pub(crate) arc_end: u64,
    /// Whether no node on the way from the origin has handed it over twice.
    pub(crate) is_first: bool,
    /// Until when the pushes of a long rumor may be under way on slow lines.
    pub(crate) slow_until: Micros,
}

/// The earliest start times of the rumors that a store retains.
#[derive(Clone, Copy, Debug)]
pub(crate) struct StartLimits {
    /// The limit for every rumor.
    pub(crate) all: Micros,
    /// A further limit for calm rumors.
    pub(crate) calm: Micros,
}

/// Where a held rumor comes from.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum RumorSource {
    /// This node started it.
    Own,
    /// A peer sent it, and it was new.
    Relay,
    /// A peer sent it after this node had run or skipped its id.
    Regained,
    /// Its origin was asked, and has no other rumor with this id.
    Verified,
}

/// Who else has an own rumor.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Custody {
    /// No peer has answered its push.
    Alone,
    /// A peer has answered.
    Taken,
    /// A member that stays has it, or the file for the next process does.
    Confirmed,
}

#[derive(Clone, Debug)]
pub(crate) struct Store<P, M> {
    /// The values are boxed, because a map of one rumor has room for eleven.
    held: BTreeMap<Id<P>, Box<HeldRumor<P, M>>>,
    by_start: BTreeSet<(Micros, Id<P>)>,
    /// The memory that the messages take.
    bytes: usize,
    /// The number of calm rumors.
    calm: u32,
    /// The sum of the hashes of the rumors, which is the same for equal sets and takes one step per change.
    hash: u64,
    /// How many of the youngest rumors the sum lacks.
    unhashed: u32,
}

impl<P, M> Default for Store<P, M> {
    fn default() -> Self {
        Store { held: BTreeMap::new(), by_start: BTreeSet::new(), bytes: 0, calm: 0, hash: 0, unhashed: 0 }
    }
}

impl<P: PeerId, M: Content> Store<P, M> {
    pub(crate) fn get(&self, id: &Id<P>) -> Option<&HeldRumor<P, M>> {
        self.held.get(id).map(|held| &**held)
    }

    pub(crate) fn get_mut(&mut self, id: &Id<P>) -> Option<&mut HeldRumor<P, M>> {
        self.held.get_mut(id).map(|held| &mut **held)
    }

    pub(crate) fn len(&self) -> usize {
        self.held.len()
    }

    pub(crate) fn bytes(&self) -> usize {
        self.bytes
    }

    pub(crate) fn hash(&self) -> u64 {
        self.youngest()
            .take(self.unhashed as usize)
            .filter_map(|id| self.hash_of(id))
            .fold(self.hash, u64::wrapping_add)
    }

    fn hash_of(&self, id: &Id<P>) -> Option<u64> {
        self.get(id).map(|held| held.hash(id))
    }

    fn complete_hash(&mut self) {
        self.hash = self.hash();
        self.unhashed = 0;
    }

    pub(crate) fn insert(&mut self, id: Id<P>, held: HeldRumor<P, M>) {
        self.remove(&id);
        self.bytes += held.size.memory;
        self.calm += u32::from(held.urgency.is_calm());
        if self.unhashed < MAX_UNHASHED && self.by_start.last().is_none_or(|(started, _)| *started < held.started) {
            self.unhashed += 1;
        } else {
            self.complete_hash();
            self.hash = self.hash.wrapping_add(held.hash(&id));
        }
        self.by_start.insert((held.started, id.clone()));
        self.held.insert(id, Box::new(held));
    }

    pub(crate) fn remove(&mut self, id: &Id<P>) -> Option<HeldRumor<P, M>> {
        let held = self.held.remove(id)?;
        self.bytes -= held.size.memory;
        self.calm -= u32::from(held.urgency.is_calm());
        if self.youngest().take(self.unhashed as usize).any(|unhashed| unhashed == id) {
            self.unhashed -= 1;
        } else {
            self.hash = self.hash.wrapping_sub(held.hash(id));
        }
        self.by_start.remove(&(held.started, id.clone()));
        Some(*held)
    }

    /// Drops the oldest rumors until the rest fit `count` and `bytes`, except those that still have to be spread. The
    /// start of `count` stays whatever its size. `note` gets the id of each that is dropped.
    pub(crate) fn trim_to(&mut self, count: RangeInclusive<usize>, bytes: usize, mut note: impl FnMut(&Id<P>)) {
        while self.held.len() > *count.start() && (self.held.len() > *count.end() || self.bytes > bytes) {
            let oldest = self.by_start.iter().map(|(_, id)| id).find(|id| !self.is_waiting(id)).cloned();
            let Some(id) = oldest else { return };
            self.remove(&id);
            note(&id);
        }
    }

    /// Drops the rumors that were started before their limit. `note` gets the id of each.
    pub(crate) fn expire(&mut self, limits: StartLimits, mut note: impl FnMut(&Id<P>)) {
        for id in Vec::from_iter(self.started_before(limits).cloned()) {
            self.remove(&id);
            note(&id);
        }
        self.complete_hash();
    }

    /// Returns the hash that [`expire`](Self::expire) would leave.
    pub(crate) fn hash_without(&self, limits: StartLimits) -> u64 {
        self.started_before(limits).filter_map(|id| self.hash_of(id)).fold(self.hash(), u64::wrapping_sub)
    }

    fn started_before(&self, limits: StartLimits) -> impl Iterator<Item = &Id<P>> {
        let too_old = move |(started, id): &&(Micros, Id<P>)| {
            *started < limits.all
                || self.held.get(id).is_some_and(|held| held.urgency.is_calm() && *started < limits.calm)
        };
        // without calm rumors, the search ends at the first limit
        let last = if self.calm == 0 { limits.all } else { limits.all.max(limits.calm) };
        self.by_start.iter().take_while(move |(started, _)| *started < last).filter(too_old).map(|(_, id)| id)
    }

    fn is_waiting(&self, id: &Id<P>) -> bool {
        self.held.get(id).is_some_and(|held| held.waiting)
    }

    /// Iterates over the rumors that the node `me` has started, ascending.
    pub(crate) fn own(&self, me: P) -> impl Iterator<Item = (&Id<P>, &HeldRumor<P, M>)> {
        let id = |number| Id::Numbered { origin: me, token: number, sequence: number };
        let of_origin = self.held.range(id(0)..=id(u64::MAX)).map(|(id, held)| (id, &**held));
        of_origin.filter(|(_, held)| held.source == RumorSource::Own)
    }

    pub(crate) fn range_mut(
        &mut self,
        ids: RangeInclusive<Id<P>>,
    ) -> impl Iterator<Item = (&Id<P>, &mut HeldRumor<P, M>)> {
        self.held.range_mut(ids).map(|(id, held)| (id, &mut **held))
    }

    /// Iterates over the ids, the youngest first.
    pub(crate) fn youngest(&self) -> impl Iterator<Item = &Id<P>> {
        self.by_start.iter().rev().map(|(_, id)| id)
    }

    /// Returns whether a rumor spreads by arcs and was started or pushed after `since`. Its arcs may still bring it to peers that lack it.
    pub(crate) fn is_arriving(&self, id: &Id<P>, since: Micros) -> bool {
        self.get(id).is_some_and(|held| held.served.is_some_and(|served| held.started.max(served.slow_until) > since))
    }

    /// Returns what is held after an id, in at most `limit` stretches, except what [is arriving](Self::is_arriving).
    pub(crate) fn page(&self, after: Option<Id<P>>, limit: usize, since: Micros) -> Page<P> {
        let mut held: Vec<Stretch<P>> = Vec::new();
        let mut end: Option<&Id<P>> = None;
        let mut next = None;
        for id in self.between(after.as_ref(), None).filter(|id| !self.is_arriving(id, since)) {
            let joined = match (held.last_mut(), id) {
                (
                    Some(Stretch::Numbered { origin, token, last, .. }),
                    Id::Numbered { origin: same, token: other, sequence },
                ) if origin == same && token == other && last.checked_add(1) == Some(*sequence) => {
                    *last = *sequence;
                    true
                }
                _ => false,
            };
            if !joined {
                if held.len() >= limit.max(1) {
                    next = end.cloned();
                    break;
                }
                held.push(match id {
                    Id::Numbered { origin, token, sequence } => {
                        Stretch::Numbered { origin: *origin, token: *token, first: *sequence, last: *sequence }
                    }
                    Id::Opaque(text) => Stretch::Opaque(text.clone()),
                });
            }
            end = Some(id);
        }
        let hashes = held.iter().flat_map(Stretch::thirds).map(|(ids, _)| self.sum(ids).0).collect();
        Page { after, held, hashes, next, heads: Vec::new() }
    }

    /// Returns the ids in those parts of a peer's page that are held here completely, and with another hash.
    pub(crate) fn differing(&self, page: &Page<P>) -> Vec<Id<P>> {
        let mut differing = Vec::new();
        let mut visited = 0;
        for ((ids, length), peer_hash) in page.held.iter().flat_map(Stretch::thirds).zip(&page.hashes) {
            let (hash, count) = self.sum(ids.clone());
            visited += count;
            // the stretches of a page from outside can overlap
            if visited > self.len() as u64 {
                break;
            }
            if count == length && hash != *peer_hash {
                differing.extend(self.held.range(ids).map(|(id, _)| id.clone()));
            }
        }
        differing
    }

    /// Returns the sum of the hashes of the held rumors with these ids, and their number.
    fn sum(&self, ids: RangeInclusive<Id<P>>) -> (u64, u64) {
        self.held.range(ids).fold((0, 0), |(sum, count), (id, held)| (sum.wrapping_add(held.hash(id)), count + 1))
    }

    /// Iterates over the ids after one and up to another, ascending.
    pub(crate) fn between(&self, after: Option<&Id<P>>, up_to: Option<&Id<P>>) -> impl Iterator<Item = &Id<P>> {
        let lower = after.map_or(Bound::Unbounded, Bound::Excluded);
        let upper = up_to.map_or(Bound::Unbounded, Bound::Included);
        // A page from outside can end before it begins, and such a range would panic.
        let empty = matches!((after, up_to), (Some(after), Some(up_to)) if after >= up_to);
        let range = if empty { None } else { Some(self.held.range::<Id<P>, _>((lower, upper))) };
        range.into_iter().flatten().map(|(id, _)| id)
    }
}

impl<P: PeerId, M: Content> HeldRumor<P, M> {
    pub(crate) fn hash(&self, id: &Id<P>) -> u64 {
        *self.hash.get_or_init(|| stable_hash(id, &self.message))
    }

    /// Holds a rumor that does not have to be spread.
    pub(crate) fn new(rumor: Rumor<P, M>, started: Micros, source: RumorSource) -> Self {
        let Rumor { id: _, hop, stamp, previous, age: _, urgency, replay, size, message } = rumor;
        let hash = OnceLock::new();
        HeldRumor {
            message,
            hop,
            started,
            urgency,
            replay,
            stamp,
            previous,
            source,
            custody: Custody::Alone,
            hash,
            size,
            waiting: Default::default(),
            pushed_to: Default::default(),
            served: Default::default(),
        }
    }
}

impl<P, M> HeldRumor<P, M> {
    pub(crate) fn age(&self, now: Micros) -> Duration {
        now.saturating_sub(self.started).to_duration()
    }
}
