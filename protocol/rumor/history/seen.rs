//! The seen set: the rumors that this node has run, in bounded space.
//!
//! Per origin and life it has a watermark, below which all rumors were seen, and the stretches of those seen above. It
//! forgets in three ways, each of which can reject a rumor but cannot accept one twice. A gap is closed once no peer
//! may send what is missing in it. The oldest life of an origin is superseded by its later ones, once its rumors have
//! expired or there are too many lives. An origin that has long been silent is dropped for others, and leaves a *horizon*:
//! from then on, rumors of that age are rejected if their origin is not known.

mod opaque;
mod storing;

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Bound;
use std::sync::Arc;

use self::opaque::OpaqueIds;
use super::stored::MessageCount;
use crate::{
    rumor::{config::GossipConfig, message::Id},
    time::{Micros, micros},
};

/// The bytes that a life takes in the map: 64 for the box, 40 for the key, and the space that a map leaves free.
const LIFE_BYTES: usize = 160;

/// The bytes that an opaque id takes in the map and the set, besides its text.
const OPAQUE_BYTES: usize = 96;

/// How many lives of an origin are remembered although their rumors have expired. Older state files hold no more than this.
const USUAL_LIVES: usize = 4;

/// The result of marking an id as seen.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum MarkOutcome {
    /// It was not seen before, so the rumor has to be run.
    New,
    /// It was seen, or is too old to tell.
    Seen,
    /// There is no room for it at present. Nothing has changed.
    Full,
}

#[derive(Clone, Debug)]
pub(crate) struct SeenSet<P> {
    /// The values are boxed, because a map of one entry has room for eleven.
    lives: BTreeMap<(P, u64), Box<Life>>,
    horizon: Micros,
    opaque: OpaqueIds<Micros>,
    opaque_horizon: Micros,
    /// What has changed since it was last stored, on a node that stores what it has seen.
    changed: Option<Box<ChangedParts<P>>>,
    /// How often something was forgotten for lack of room since that was last counted.
    overflows: u64,
}

/// The parts of the set that have changed.
#[derive(Clone, Debug)]
struct ChangedParts<P> {
    lives: BTreeSet<(P, u64)>,
    /// The births of opaque ids, or `None` for those that were forgotten.
    opaque: BTreeMap<Arc<str>, Option<Micros>>,
    horizons: bool,
    /// The rumors that are seen but wait to be run, and are therefore not stored.
    postponed: BTreeMap<Id<P>, Postponed<P>>,
    /// The last rumor of each life that has stopped waiting. Its retention can have ended meanwhile.
    reserved: BTreeMap<(P, u64), MessageCount>,
    /// The rumors up to which the node waits for no rumor of a life: those that it has not seen are lost, or need no order.
    passed: BTreeMap<(P, u64), MessageCount>,
}

impl<P> Default for ChangedParts<P> {
    fn default() -> Self {
        ChangedParts {
            lives: BTreeSet::new(),
            opaque: BTreeMap::new(),
            horizons: false,
            postponed: BTreeMap::new(),
            reserved: BTreeMap::new(),
            passed: BTreeMap::new(),
        }
    }
}

/// What is kept of a rumor that waits to be run.
#[derive(Clone, Debug)]
struct Postponed<P> {
    /// The id that it had before, if any.
    former: Option<Id<P>>,
    count: Option<MessageCount>,
}

#[derive(Clone, Debug, Default)]
struct Life {
    /// The watermark: all sequences up to and including it are seen, or lost for good.
    watermark: u64,
    /// The stretches above the watermark, ascending, with at least one unseen sequence before each.
    stretches: Vec<MarkedStretch>,
    /// The birth of the youngest rumor of this life, or of one that it superseded.
    youngest: Micros,
    /// The horizon when this life became known. The life may have been known before and forgotten, so rumors that are
    /// not younger are rejected.
    horizon: Micros,
    /// Whether earlier lives may have been dropped, so that all their rumors count as seen.
    supersedes_earlier: bool,
}

#[derive(Clone, Copy, Debug)]
struct MarkedStretch {
    first: u64,
    last: u64,
    /// When the rumor `first` arrived. Rumors that are missing below it are older. Its birth would be a closer bound, but a peer
    /// could then close the gap at once by a made-up age.
    arrived: Micros,
}

impl<P> Default for SeenSet<P> {
    fn default() -> Self {
        SeenSet {
            lives: BTreeMap::new(),
            horizon: Micros::MIN,
            opaque: OpaqueIds::default(),
            opaque_horizon: Micros::MIN,
            changed: None,
            overflows: 0,
        }
    }
}

impl<P: Copy + Ord> SeenSet<P> {
    /// Returns whether this id is known to be seen. An unknown id counts as not seen.
    pub(crate) fn contains(&self, id: &Id<P>, config: &GossipConfig) -> bool {
        match id {
            Id::Numbered { origin, incarnation, sequence } => match self.lives.get(&(*origin, *incarnation)) {
                Some(life) => life.contains(*sequence),
                None => *sequence == 0 || self.superseded(*origin, *incarnation, config),
            },
            Id::Opaque(text) => self.opaque.contains(text),
        }
    }

    /// Marks a rumor that was born at `born` as seen. One that [may be forgotten](Self::may_have_forgotten) counts as seen already.
    pub(crate) fn mark(&mut self, id: &Id<P>, born: Micros, now: Micros, config: &GossipConfig) -> MarkOutcome {
        if self.may_have_forgotten(id, born, config) { MarkOutcome::Seen } else { self.insert(id, born, now, config) }
    }

    /// Marks a rumor as seen, whatever its age.
    pub(crate) fn insert(&mut self, id: &Id<P>, born: Micros, now: Micros, config: &GossipConfig) -> MarkOutcome {
        let was_marked = cfg!(debug_assertions) && self.is_marked(id);
        let mark = match id {
            Id::Numbered { origin, incarnation, sequence } => {
                self.mark_numbered((*origin, *incarnation), *sequence, born, now, config)
            }
            Id::Opaque(text) => self.mark_opaque(text, born, now, config),
        };
        debug_assert!(!(was_marked && matches!(mark, MarkOutcome::New)), "a rumor is new only once");
        mark
    }

    /// Forgets opaque ids whose rumors are so old that they are rejected.
    pub(crate) fn expire(&mut self, now: Micros, config: &GossipConfig) {
        let limit = expiry_limit(now, config);
        while self.opaque.earliest_birth().is_some_and(|born| born < limit) {
            self.forget_oldest_opaque();
        }
    }

    pub(crate) fn take_overflows(&mut self) -> u64 {
        std::mem::take(&mut self.overflows)
    }

    /// Returns the number of (origin, life) pairs, of stretches above their watermarks, and of opaque ids.
    pub(crate) fn size(&self) -> (usize, usize, usize) {
        let stretches = self.lives.values().map(|life| life.stretches.len()).sum();
        (self.lives.len(), stretches, self.opaque.len())
    }

    /// Returns whether this id has been marked, or is forgotten together with ids that have been.
    pub(crate) fn is_marked(&self, id: &Id<P>) -> bool {
        match id {
            Id::Numbered { origin, incarnation, sequence } => {
                self.lives.get(&(*origin, *incarnation)).is_some_and(|life| life.contains(*sequence))
            }
            Id::Opaque(text) => self.opaque.contains(text),
        }
    }

    /// Returns the latest known life of the id's origin, if the id is rejected because it belongs to an earlier one.
    pub(crate) fn superseding(&self, id: &Id<P>, config: &GossipConfig) -> Option<u64> {
        match id {
            Id::Numbered { origin, incarnation, .. }
                if !self.lives.contains_key(&(*origin, *incarnation))
                    && self.superseded(*origin, *incarnation, config) =>
            {
                self.latest(*origin)
            }
            _ => None,
        }
    }

    /// Returns the latest known life of an origin.
    pub(crate) fn latest(&self, origin: P) -> Option<u64> {
        self.lives_of(origin).next_back().map(|(incarnation, _)| incarnation)
    }

    /// Returns the highest sequence that was seen of a life, or 0.
    pub(crate) fn highest(&self, origin: P, life: u64) -> u64 {
        self.lives.get(&(origin, life)).map_or(0, |life| life.highest())
    }

    /// Returns whether there is room for a life of an origin that states an earlier one. The origin may have been restarted, but
    /// made-up lives must not take the place of the stated one.
    pub(crate) fn has_room_after(&self, origin: P, stated: u64, life: u64, config: &GossipConfig) -> bool {
        let later = self.lives.range((origin, stated.saturating_add(1))..=(origin, u64::MAX));
        life <= stated
            || self.lives.contains_key(&(origin, life))
            || later.count() < config.lives.min(USUAL_LIVES).saturating_sub(2).max(1)
    }

    /// Returns the highest sequence below a marked one that is not marked, or 0.
    pub(crate) fn unmarked_below(&self, key: (P, u64), sequence: u64) -> u64 {
        let stretches = self.lives.get(&key).map_or(&[][..], |life| &life.stretches);
        let stretch = stretches.iter().find(|stretch| (stretch.first..=stretch.last).contains(&sequence));
        stretch.map_or(0, |stretch| stretch.first - 1)
    }

    /// Returns whether a rumor of this birth may have been seen and forgotten. Births are known to within [`GossipConfig::transit`].
    pub(crate) fn may_have_forgotten(&self, id: &Id<P>, born: Micros, config: &GossipConfig) -> bool {
        let horizon = match id {
            Id::Numbered { origin, incarnation, .. } => {
                self.lives.get(&(*origin, *incarnation)).map_or(self.horizon, |life| life.horizon)
            }
            Id::Opaque(_) => self.opaque_horizon,
        };
        born <= horizon.saturating_add(micros(config.transit))
    }

    /// Iterates over the lives with a rumor that was born after some time, and gives the first id of each that is not marked. A life
    /// without a marked rumor is left out, because its first ones can be of any age.
    pub(crate) fn first_unseen_of_lives_since(&self, since: Micros) -> impl Iterator<Item = Id<P>> {
        let is_meant = move |life: &Life| life.highest() > 0 && life.has_rumors() && life.youngest > since;
        let lives = self.lives.iter().filter(move |(_, life)| is_meant(life));
        lives.map(|(&(origin, incarnation), life)| Id::Numbered {
            origin,
            incarnation,
            sequence: life.watermark.saturating_add(1),
        })
    }

    /// Iterates over the lives that matter, given the birth of their youngest rumor, starting after one of them, with the highest
    /// sequence of each.
    pub(crate) fn lives_after(
        &self,
        after: Bound<(P, u64)>,
        matters: impl Fn((P, u64), Micros) -> bool,
    ) -> impl Iterator<Item = ((P, u64), u64)> {
        let range =
            self.lives.range((after, Bound::Unbounded)).filter(move |(key, life)| matters(**key, life.youngest));
        range.map(|(key, life)| (*key, life.highest()))
    }

    /// Iterates over the opaque ids after one of them.
    pub(crate) fn opaque_after(&self, after: Bound<&Arc<str>>) -> impl Iterator<Item = &Arc<str>> {
        self.opaque.after(after)
    }

    /// Marks all rumors that this node started in a former life. This ignores the bounds, because the node would
    /// otherwise run its own rumors.
    pub(crate) fn mark_own(&mut self, me: P, incarnation: u64, watermark: u64, now: Micros, config: &GossipConfig) {
        if self.superseded(me, incarnation, config) {
            return;
        }
        if self.lives.len() >= config.origins.max(1) {
            self.make_room(now, config);
        }
        let horizon = self.horizon;
        let fresh = || Box::new(Life { youngest: now, horizon, ..Life::default() });
        let life = self.lives.entry((me, incarnation)).or_insert_with(fresh);
        life.raise(watermark);
        life.youngest = life.youngest.max(now);
        self.note_life((me, incarnation));
        self.supersede(me, expiry_limit(now, config), config);
    }

    pub(crate) fn note_life(&mut self, key: (P, u64)) {
        if let Some(changed) = &mut self.changed {
            changed.lives.insert(key);
        }
    }

    fn note_horizons(&mut self) {
        if let Some(changed) = &mut self.changed {
            changed.horizons = true;
        }
    }

    /// Returns about how much memory the set takes in bytes.
    pub(crate) fn bytes(&self) -> usize {
        let (lives, stretches, _) = self.size();
        let texts: usize = self.opaque.after(Bound::Unbounded).map(|text| text.len() + OPAQUE_BYTES).sum();
        lives * LIFE_BYTES + stretches * size_of::<MarkedStretch>() + texts
    }

    /// Counts every rumor as seen that was born before `limit` and is not remembered.
    pub(crate) fn refuse_before(&mut self, limit: Micros) {
        self.horizon = self.horizon.max(limit);
        self.opaque_horizon = self.opaque_horizon.max(limit);
        self.note_horizons();
    }

    /// Iterates over the lives of an origin, the oldest first.
    fn lives_of(&self, origin: P) -> impl DoubleEndedIterator<Item = (u64, &Life)> {
        self.lives.range((origin, 0)..=(origin, u64::MAX)).map(|((_, incarnation), life)| (*incarnation, &**life))
    }

    fn superseded(&self, origin: P, incarnation: u64, config: &GossipConfig) -> bool {
        let Some((oldest, life)) = self.lives_of(origin).next() else { return false };
        incarnation < oldest && (life.supersedes_earlier || self.lives_of(origin).count() >= config.lives)
    }

    fn mark_numbered(
        &mut self,
        key: (P, u64),
        sequence: u64,
        born: Micros,
        now: Micros,
        config: &GossipConfig,
    ) -> MarkOutcome {
        if let Some(life) = self.lives.get_mut(&key) {
            let mark = life.mark(sequence, born, now, config);
            if mark == MarkOutcome::New {
                self.note_life(key);
            }
            return mark;
        }
        if sequence == 0 || self.superseded(key.0, key.1, config) {
            return MarkOutcome::Seen;
        }
        // The age of a restored life rests on a clock that may have been set ahead, so this process waits out the retention itself.
        let expired = expiry_limit(now, config);
        if self.lives.len() >= config.past_origins && expired > Micros::ZERO {
            self.forget_origins(expired);
        }
        if self.lives.len() >= config.origins.max(1) && !self.make_room(now, config) {
            self.overflows += 1;
            return MarkOutcome::Full;
        }
        let horizon = self.horizon;
        let life =
            self.lives.entry(key).or_insert_with(|| Box::new(Life { youngest: born, horizon, ..Life::default() }));
        let mark = life.mark(sequence, born, now, config);
        self.note_life(key);
        self.supersede(key.0, expiry_limit(now, config), config);
        mark
    }

    /// Drops the oldest lives of an origin that has too many. Rumors that were born before `expiry_limit` have expired.
    fn supersede(&mut self, origin: P, expiry_limit: Micros, config: &GossipConfig) {
        loop {
            let count = self.lives_of(origin).count();
            let Some((oldest, oldest_life)) = self.lives_of(origin).next() else { return };
            let Some((next, next_life)) = self.lives_of(origin).nth(1) else { return };
            // The next life must have expired, too, because it also supersedes the unknown lives between the two.
            let youngest = oldest_life.youngest.max(next_life.youngest);
            let have_expired = youngest < expiry_limit && next_life.has_rumors();
            let limit = if have_expired { config.lives.min(USUAL_LIVES) } else { config.lives };
            if count <= limit {
                return;
            }
            self.overflows += u64::from(!have_expired);
            self.lives.remove(&(origin, oldest));
            if let Some(life) = self.lives.get_mut(&(origin, next)) {
                life.youngest = youngest;
                life.supersedes_earlier = true;
            }
            self.note_life((origin, oldest));
            self.note_life((origin, next));
        }
    }

    /// Forgets some origins. Recent ones stay, because copies of their rumors may be under way.
    fn make_room(&mut self, now: Micros, config: &GossipConfig) -> bool {
        self.forget_origins(now - micros(config.transit).times(2))
    }

    /// Forgets the origins that have been silent longest, and since before `limit`: an eighth of all at once, so that the search is rare.
    /// All lives of an origin are dropped together, because they decide which of them is superseded.
    fn forget_origins(&mut self, limit: Micros) -> bool {
        let mut origins: Vec<(Micros, P)> = Vec::new();
        for ((origin, _), life) in &self.lives {
            match origins.last_mut() {
                Some((youngest, last)) if last == origin => *youngest = (*youngest).max(life.youngest),
                _ => origins.push((life.youngest, *origin)),
            }
        }
        origins.sort_unstable();
        origins.truncate((origins.len() / 8).max(1));
        let before = self.lives.len();
        for (youngest, origin) in origins.into_iter().take_while(|(youngest, _)| *youngest < limit) {
            self.overflows += 1;
            self.horizon = self.horizon.max(youngest);
            let keys: Vec<_> = self.lives.range((origin, 0)..=(origin, u64::MAX)).map(|(key, _)| *key).collect();
            for key in keys {
                self.lives.remove(&key);
                self.note_life(key);
            }
            self.note_horizons();
        }
        self.lives.len() < before
    }

    fn mark_opaque(&mut self, text: &Arc<str>, born: Micros, now: Micros, config: &GossipConfig) -> MarkOutcome {
        if self.opaque.contains(text) {
            return MarkOutcome::Seen;
        }
        if self.opaque.len() >= config.opaque_ids.max(1) {
            let limit = now - micros(config.transit).times(2);
            match self.opaque.earliest_birth() {
                Some(oldest) if oldest < limit => {
                    self.opaque_horizon = self.opaque_horizon.max(oldest);
                    self.overflows += 1;
                    self.note_horizons();
                    self.forget_oldest_opaque();
                }
                _ => return MarkOutcome::Full,
            }
        }
        self.opaque.insert(text.clone(), born);
        if let Some(changed) = &mut self.changed {
            changed.opaque.insert(text.clone(), Some(born));
        }
        MarkOutcome::New
    }

    fn forget_oldest_opaque(&mut self) {
        if let Some(text) = self.opaque.pop_oldest()
            && let Some(changed) = &mut self.changed
        {
            changed.opaque.insert(text, None);
        }
    }
}

impl Life {
    /// Returns whether `youngest` is the birth of a rumor. A life that was only [passed](SeenSet::pass) has an unknown age.
    fn has_rumors(&self) -> bool {
        self.youngest > self.horizon
    }

    /// Counts all sequences up to this one as seen.
    fn raise(&mut self, watermark: u64) {
        self.watermark = self.watermark.max(watermark);
        while self.stretches.first().is_some_and(|lowest| lowest.first <= self.watermark.saturating_add(1)) {
            self.watermark = self.stretches.remove(0).last.max(self.watermark);
        }
    }

    /// Whether the stretches ascend above the watermark, with a gap before each.
    fn is_ordered(&self) -> bool {
        let follows = |below: u64, stretch: &MarkedStretch| {
            (below.saturating_add(1) < stretch.first && stretch.first <= stretch.last).then_some(stretch.last)
        };
        self.stretches.iter().try_fold(self.watermark, follows).is_some()
    }

    fn highest(&self) -> u64 {
        self.stretches.last().map_or(self.watermark, |stretch| stretch.last)
    }

    fn contains(&self, sequence: u64) -> bool {
        let at = self.stretches.partition_point(|stretch| stretch.last < sequence);
        sequence <= self.watermark || self.stretches.get(at).is_some_and(|stretch| stretch.first <= sequence)
    }

    fn mark(&mut self, sequence: u64, born: Micros, now: Micros, config: &GossipConfig) -> MarkOutcome {
        self.close_gaps_before(now - micros(config.retained_age) - micros(config.transit));
        loop {
            if self.contains(sequence) {
                return MarkOutcome::Seen;
            }
            let at = self.stretches.partition_point(|stretch| stretch.last < sequence);
            let below = if at == 0 { self.watermark } else { self.stretches[at - 1].last };
            let joins_below = below.wrapping_add(1) == sequence;
            let joins_above = self.stretches.get(at).is_some_and(|above| above.first == sequence.wrapping_add(1));
            if !joins_below && !joins_above && self.stretches.len() >= config.gaps.max(1) {
                // Make room by giving up the lowest gap, unless it is recent.
                if self.stretches[0].arrived >= now - micros(config.transit) {
                    return MarkOutcome::Full;
                }
                self.close_lowest_gap();
                continue;
            }
            match (joins_below, joins_above) {
                (false, false) => {
                    self.stretches.insert(at, MarkedStretch { first: sequence, last: sequence, arrived: now });
                }
                (false, true) => {
                    self.stretches[at].first = sequence;
                    self.stretches[at].arrived = now;
                }
                (true, joins_above) => {
                    let last = if joins_above { self.stretches.remove(at).last } else { sequence };
                    if at == 0 {
                        self.watermark = last;
                    } else {
                        self.stretches[at - 1].last = last;
                    }
                }
            }
            self.youngest = self.youngest.max(born);
            debug_assert!(self.contains(sequence) && self.is_ordered(), "{self:?}");
            return MarkOutcome::New;
        }
    }

    fn close_gaps_before(&mut self, limit: Micros) {
        while self.stretches.first().is_some_and(|lowest| lowest.arrived < limit) {
            self.close_lowest_gap();
        }
    }

    fn close_lowest_gap(&mut self) {
        self.watermark = self.stretches.remove(0).last;
        // Release the capacity that a burst needed.
        if self.stretches.is_empty() {
            self.stretches = Vec::new();
        }
    }
}

/// Returns the birth before which rumors are rejected for their age, even if their stated age omits time in transit.
fn expiry_limit(now: Micros, config: &GossipConfig) -> Micros {
    now - micros(config.retained_age) - micros(config.transit).times(2)
}
