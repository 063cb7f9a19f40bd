//! How the seen set goes into its [stored form](crate::rumor::history::stored), and comes back after a restart.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use super::{ChangedParts, Life, MarkedStretch, Postponed, SeenSet, USUAL_LIVES, expiry_limit};
use crate::{
    rumor::{
        config::GossipConfig,
        history::stored::{MessageCount, Prehistory, SeenChange, SeenChanges, SeenLife, SeenStretch},
        message::Id,
    },
    time::Micros,
};

impl<P: Copy + Ord> SeenSet<P> {
    /// Notes from now on what changes.
    pub(crate) fn note_changes(&mut self) {
        self.changed.get_or_insert_default();
    }

    /// Returns whether anything has changed since the last [`take_changes`](Self::take_changes).
    pub(crate) fn has_changes(&self) -> bool {
        let changed =
            |changed: &ChangedParts<P>| changed.horizons || !changed.lives.is_empty() || !changed.opaque.is_empty();
        self.changed.as_deref().is_some_and(changed)
    }

    /// Notes that the opaque ids from before this node's stay count as seen when they are stored.
    pub(crate) fn note_earlier(&mut self, now: Micros, opaque: &BTreeSet<Arc<str>>) {
        let Some(changed) = &mut self.changed else { return };
        for id in opaque {
            changed.opaque.entry(id.clone()).or_insert(Some(now));
        }
    }

    /// Leaves a rumor that was just marked out of what is stored, also under its former id.
    pub(crate) fn postpone(&mut self, id: &Id<P>, former: Option<Id<P>>, count: Option<MessageCount>) {
        let Some(changed) = &mut self.changed else { return };
        if let Some(former) = &former {
            changed.postponed.insert(former.clone(), Postponed { former: None, count: None });
        }
        changed.postponed.insert(id.clone(), Postponed { former, count });
    }

    /// Returns one of the rumors that are postponed.
    pub(crate) fn any_postponed(&self) -> Option<Id<P>> {
        self.changed.as_ref()?.postponed.keys().next().cloned()
    }

    /// Makes a rumor that was postponed part of what is stored.
    pub(crate) fn reserve(&mut self, id: &Id<P>) {
        let Some(changed) = &mut self.changed else { return };
        let Some(Postponed { former, count }) = changed.postponed.remove(id) else { return };
        match id {
            Id::Numbered { origin, incarnation, .. } => {
                let key = (*origin, *incarnation);
                if let Some(count) = count {
                    keep_later(&mut changed.reserved, key, count);
                }
                self.note_life(key);
            }
            Id::Opaque(text) => drop(changed.opaque.insert(text.clone(), self.opaque.birth(text))),
        }
        if let Some(former) = &former {
            self.reserve(former);
        }
    }

    /// Returns what has changed since the last call. `earlier` is the highest sequence of a life from before the stay, which
    /// `began` at that time.
    pub(crate) fn take_changes(
        &mut self,
        epoch: Micros,
        began: Micros,
        earlier: impl Fn(&(P, u64)) -> u64,
    ) -> SeenChanges<P> {
        let mut changes = Vec::new();
        let mut prehistories = BTreeMap::new();
        let Some(changed) = &mut self.changed else { return SeenChanges { changes, prehistories } };
        for key in std::mem::take(&mut changed.lives) {
            if !self.lives.contains_key(&key) {
                changed.passed.remove(&key);
                changed.reserved.remove(&key);
            }
            let skipped = earlier(&key);
            let (origin, incarnation) = key;
            // a life that was dropped must not come back as one of which nothing was run
            let mut later = self.lives.range(key..=(origin, u64::MAX));
            let is_unheard = skipped > 0 && !later.any(|(_, life)| life.supersedes_earlier);
            let unheard = || Life { youngest: began, horizon: self.horizon, ..Life::default() };
            let life = self.lives.get(&key).map(|life| (**life).clone()).or_else(|| is_unheard.then(unheard));
            if let Some(life) = life.as_ref().filter(|_| skipped > 0) {
                let mut seen = changed.storable(key, life, 0);
                if !self.lives.contains_key(&key) {
                    // With a birth, the next process would take it for a rumor of the stay, and be owed all later ones.
                    seen.youngest = seen.horizon;
                }
                if seen.watermark < skipped && seen.highest() <= skipped {
                    prehistories.insert(key, Prehistory { stream: key, skipped, seen: seen.stored(epoch) });
                }
            }
            let seen = life.map(|life| changed.storable(key, &life, skipped).stored(epoch));
            changes.push(SeenChange::Life { origin, incarnation, seen });
        }
        let ChangedParts { opaque, horizons, postponed, .. } = &mut **changed;
        for (id, born) in std::mem::take(opaque) {
            let born = match born {
                Some(born) if !postponed.contains_key(&Id::Opaque(id.clone())) => Some(shifted(born, epoch)),
                _ => None,
            };
            changes.push(SeenChange::Opaque { id, born });
        }
        if std::mem::take(horizons) {
            let numbered = shifted(self.horizon, epoch);
            let opaque = shifted(self.opaque_horizon, epoch);
            changes.push(SeenChange::Horizons { numbered, opaque });
        }
        SeenChanges { changes, prehistories }
    }

    /// Takes in what a former process has stored.
    ///
    /// What was seen counts as born at the start of this process. How long ago that was is known only from a clock that may have
    /// been set ahead meanwhile: gaps would then close, and opaque ids be forgotten, while peers can still send the rumors.
    pub(crate) fn restore(&mut self, change: SeenChange<P>, epoch: Micros) {
        let since = Micros::ZERO.saturating_sub(epoch);
        match change {
            SeenChange::Life { origin, incarnation, seen: Some(seen) } => {
                self.lives.insert((origin, incarnation), Box::new(Life::restored(seen, since)));
            }
            SeenChange::Life { origin, incarnation, seen: None } => drop(self.lives.remove(&(origin, incarnation))),
            SeenChange::Opaque { id, born: Some(_) } => self.opaque.insert(id, Micros::ZERO),
            SeenChange::Opaque { id, born: None } => self.opaque.remove(&id),
            SeenChange::Horizons { numbered, opaque } => {
                self.horizon = self.horizon.max(restored(numbered, since));
                self.opaque_horizon = self.opaque_horizon.max(restored(opaque, since));
            }
        }
    }

    /// Concludes from all restored lives which origins may have had earlier ones, because that is not stored. Drops the lives
    /// beyond the bound, which the file can have because it also holds those from before the stay.
    pub(crate) fn finish_restoring(&mut self, is_of_earlier_release: bool, config: &GossipConfig) {
        while self.lives.len() > config.origins.max(1) && self.forget_origins(Micros::MAX) {}
        let origins = BTreeSet::from_iter(self.lives.keys().map(|(origin, _)| *origin));
        for origin in origins {
            let count = self.lives_of(origin).count();
            if let Some((_, oldest)) = self.lives.range_mut((origin, 0)..).next() {
                let has_expired = oldest.youngest < expiry_limit(Micros::ZERO, config) && oldest.has_rumors();
                // an earlier release may have dropped a life of any age
                oldest.supersedes_earlier =
                    (count == USUAL_LIVES && is_of_earlier_release) || (count >= USUAL_LIVES && has_expired);
            }
        }
    }

    /// Stores the rumors of a life up to the one that `count` names as seen, except those that are postponed.
    pub(crate) fn pass(&mut self, key: (P, u64), count: MessageCount, config: &GossipConfig) {
        let has_room = self.changed.is_some() && self.lives.len() < config.origins;
        if has_room && !self.lives.contains_key(&key) && !self.superseded(key.0, key.1, config) {
            self.lives.insert(key, Box::new(Life { youngest: self.horizon, horizon: self.horizon, ..Life::default() }));
            self.supersede(key.0, Micros::MIN, config);
        }
        if let Some(changed) = self.changed.as_mut()
            && self.lives.contains_key(&key)
        {
            keep_later(&mut changed.passed, key, count);
            changed.lives.insert(key);
        }
    }

    /// Undoes that.
    pub(crate) fn revoke_pass(&mut self, key: (P, u64)) {
        if let Some(changed) = &mut self.changed {
            changed.passed.remove(&key);
            changed.lives.insert(key);
        }
    }

    /// Returns the count of a rumor, if it is the last of its life that was [passed](Self::pass) or [reserved](Self::reserve).
    pub(crate) fn kept_count(&self, key: (P, u64), sequence: u64) -> Option<MessageCount> {
        let changed = self.changed.as_ref()?;
        let counts = [changed.passed.get(&key), changed.reserved.get(&key)];
        counts.into_iter().flatten().find(|count| count.sequence == sequence).copied()
    }
}

/// Notes the count of a life, unless that of a later rumor is known.
fn keep_later<P: Ord>(counts: &mut BTreeMap<(P, u64), MessageCount>, key: (P, u64), count: MessageCount) {
    let kept = counts.entry(key).or_insert(count);
    if kept.sequence < count.sequence {
        *kept = count;
    }
}

impl<P: Copy + Ord> ChangedParts<P> {
    /// Returns a life as it is stored: with the rumors that were passed and those up to `skipped`, and without those that are postponed.
    fn storable(&self, key: (P, u64), life: &Life, skipped: u64) -> Life {
        let mut life = life.clone();
        life.raise(skipped.max(self.passed.get(&key).map_or(0, |passed| passed.sequence)));
        let (origin, incarnation) = key;
        let id = |sequence| Id::Numbered { origin, incarnation, sequence };
        for (id, _) in self.postponed.range(id(0)..=id(u64::MAX)) {
            if let Id::Numbered { sequence, .. } = id {
                life.unmark(*sequence);
            }
        }
        life
    }
}

impl Life {
    /// Counts a sequence as not seen.
    fn unmark(&mut self, sequence: u64) {
        let at = self.stretches.partition_point(|stretch| stretch.last < sequence);
        let split = if (1..=self.watermark).contains(&sequence) {
            MarkedStretch {
                first: sequence,
                last: std::mem::replace(&mut self.watermark, sequence - 1),
                arrived: self.youngest,
            }
        } else if self.stretches.get(at).is_some_and(|stretch| stretch.first <= sequence) {
            self.stretches.remove(at)
        } else {
            return;
        };
        let parts = [MarkedStretch { last: sequence - 1, ..split }, MarkedStretch { first: sequence + 1, ..split }];
        self.stretches.splice(at..at, parts.into_iter().filter(|part| part.first <= part.last));
    }

    fn stored(self, epoch: Micros) -> SeenLife {
        let Life { watermark, stretches, youngest, horizon, supersedes_earlier: _ } = self;
        let stored =
            |MarkedStretch { first, last, arrived }| SeenStretch { first, last, born: shifted(arrived, epoch) };
        SeenLife {
            watermark,
            stretches: stretches.into_iter().map(stored).collect(),
            youngest: shifted(youngest, epoch),
            horizon: shifted(horizon, epoch),
        }
    }

    fn restored(SeenLife { watermark, stretches, youngest, horizon }: SeenLife, since: Micros) -> Life {
        let stretch = |SeenStretch { first, last, .. }| MarkedStretch { first, last, arrived: Micros::ZERO };
        Life {
            watermark,
            stretches: stretches.into_iter().map(stretch).collect(),
            youngest: restored(youngest, since),
            horizon: restored(horizon, since),
            supersedes_earlier: false,
        }
    }
}

/// Returns a time on another clock, on which this one began at `epoch`. The earliest time means *never*.
fn shifted(time: Micros, epoch: Micros) -> i64 {
    if time == Micros::MIN { time.get() } else { time.saturating_add(epoch).get() }
}

/// Returns a stored time on this node's clock. It lies before the start of the process, even if the clock of the stored times
/// was set back meanwhile.
fn restored(time: i64, since: Micros) -> Micros {
    Micros::new(shifted(Micros::new(time), since).min(0))
}
