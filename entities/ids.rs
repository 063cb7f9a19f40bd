//! [`Ids`]: the calls with ids that a row remembers. A call costs the same however many there are.

use std::collections::{BTreeMap, BTreeSet, VecDeque};

use serde::{Deserialize, Serialize};

use crate::wire::MAX_BYTES;

/// How long the last ids are kept, in milliseconds, and how many are kept so long.
pub(crate) const ID_TIME: i64 = 24 * 3_600_000;
const LASTING_IDS: u64 = 1_024;

/// What an id takes of the memory, beside its texts.
const ID_BYTES: usize = 300;

/// A call with an id.
#[derive(Debug, Default, Serialize, Deserialize)]
pub(crate) struct OfId {
    pub id: String,
    pub method: String,
    pub at: i64,
    /// Until when it stays, however many calls follow.
    pub deadline: i64,
    /// `None` once it has made room for later answers.
    pub answer: Option<String>,
    /// The place of its entry in the store, or `None` if it is in the row.
    #[serde(skip)]
    pub place: Option<i64>,
}

impl OfId {
    fn answer_bytes(&self) -> usize {
        self.answer.as_ref().map_or(0, |answer| answer.trim_start().len())
    }
}

/// The calls with ids of one row. Each has a number, which is its place in their order.
#[derive(Debug, Default)]
pub(crate) struct Ids {
    calls: BTreeMap<u64, OfId>,
    last_number: u64,
    by_id: BTreeMap<String, u64>,
    /// The calls whose deadlines had not passed at the last [`trim`](Ids::trim), and the others.
    pending: BTreeSet<(i64, u64)>,
    expired: BTreeSet<u64>,
    /// The calls that may still have their answers, in their order.
    answered: VecDeque<u64>,
    answer_bytes: usize,
    id_bytes: usize,
    /// The calls that have no entry in the store, or another one.
    unsaved: BTreeSet<u64>,
}

impl Ids {
    pub(crate) fn is_empty(&self) -> bool {
        self.calls.is_empty()
    }

    pub(crate) fn bytes(&self) -> usize {
        self.calls.len() * ID_BYTES + 2 * self.id_bytes + self.answer_bytes
    }

    pub(crate) fn find(&self, id: &str) -> Option<&OfId> {
        self.calls.get(self.by_id.get(id)?)
    }

    /// Returns whether so many calls are within their deadlines.
    pub(crate) fn has_pending(&self, count: usize, now: i64) -> bool {
        self.pending.len() >= count && self.pending.first().is_some_and(|(deadline, _)| *deadline > now)
    }

    /// Adds the latest call.
    pub(crate) fn push(&mut self, call: OfId) {
        self.last_number += 1;
        let number = self.last_number;
        self.by_id.insert(call.id.clone(), number);
        self.pending.insert((call.deadline, number));
        if call.answer.is_some() {
            self.answered.push_back(number);
        }
        if call.place.is_none() {
            self.unsaved.insert(number);
        }
        self.answer_bytes += call.answer_bytes();
        self.id_bytes += call.id.len();
        self.calls.insert(number, call);
    }

    pub(crate) fn into_calls(self) -> impl Iterator<Item = OfId> {
        self.calls.into_values()
    }

    /// Forgets the calls that are old, and the answers that exceed the largest one together. Adds the places of the former to `stale`.
    pub(crate) fn trim(&mut self, now: i64, stale: &mut VecDeque<i64>) {
        while let Some(&(deadline, number)) = self.pending.first()
            && deadline <= now
        {
            self.pending.pop_first();
            self.expired.insert(number);
        }
        while let Some(&number) = self.expired.first()
            && (number + LASTING_IDS <= self.last_number || self.calls[&number].at + ID_TIME < now)
        {
            stale.extend(self.remove(number));
        }
        while let Some(number) = self.answered.front() {
            match self.calls.get_mut(number) {
                Some(_) if self.answer_bytes <= MAX_BYTES => break,
                Some(call) => {
                    self.answer_bytes -= call.answer_bytes();
                    call.answer = None;
                    self.unsaved.insert(*number);
                }
                None => {}
            }
            self.answered.pop_front();
        }
    }

    /// Removes an expired call, and returns the place of its entry.
    fn remove(&mut self, number: u64) -> Option<i64> {
        self.expired.remove(&number);
        self.unsaved.remove(&number);
        let call = self.calls.remove(&number)?;
        if self.by_id.get(&call.id) == Some(&number) {
            self.by_id.remove(&call.id);
        }
        self.answer_bytes -= call.answer_bytes();
        self.id_bytes -= call.id.len();
        call.place
    }

    /// Calls `save` with each call whose entry has to be written, and its place. A new one gets the place `next`, which then rises.
    pub(crate) fn save(&mut self, next: &mut i64, mut save: impl FnMut(i64, &OfId)) {
        for number in std::mem::take(&mut self.unsaved) {
            let Some(call) = self.calls.get_mut(&number) else { continue };
            let place = *call.place.get_or_insert_with(|| std::mem::replace(next, next.saturating_add(1)));
            save(place, call);
        }
    }

    /// Returns the calls that have no entry.
    pub(crate) fn in_row(&self) -> Vec<&OfId> {
        self.unsaved.iter().filter_map(|number| self.calls.get(number)).filter(|call| call.place.is_none()).collect()
    }
}
