//! [`Ledger`]: the calls that a row remembers, so that a repeat gets the first answer and does not run.
//!
//! A hot key sees too many calls to list them. Each call therefore states the *floor* of its sender, below which that sender waits for no
//! call, and the row keeps only the answers above it. When the row forgets a sender, it raises its *horizon* to that sender's last number.
//! A call at or below the horizon may have been forgotten, and never runs. Clocks thus decide when a sender is forgotten, but not whether a
//! call runs twice.
//!
//! A write must not cost more because of earlier calls. Tables of version 2 therefore keep each id, and each sender that has fallen quiet, in
//! an [entry](crate::store::Entry) beside the row, which is written once.

use std::{collections::VecDeque, time::Duration};

use chinwag::actors::offer::Numbers;
use serde::{Deserialize, Serialize};

use crate::{
    ids::{Ids, OfId},
    store::{Entry, EntryChange},
    wire::{CallNumber, Envelope, MAX_BYTES},
};

/// The most ids that have to stay. None of these is dropped, so a further one is refused. A host loads them all when it takes the key.
const MAX_IDS: usize = 262_144;

/// The same for tables of version 1, where each write writes them all.
const MAX_IDS_IN_ROW: usize = 8_192;

/// How long a sender is kept after its last call, which is longer than any deadline, and how many are kept.
const SENDER_TIME: i64 = 15 * 60_000;
const MAX_SENDERS: usize = 256;

/// The most bytes that the row has for the senders which have no part in a write. It is about two of them.
const QUIET_BYTES: usize = 260;

/// The calls that a row remembers. Times are those of the store.
#[derive(Debug, Default)]
pub(crate) struct Ledger {
    horizon: u64,
    /// The sender that has called last comes last.
    senders: Vec<OfSender>,
    ids: Ids,
    /// The first place of the row's entries, and the next free one. Entries before the first are those of a former row.
    places: Option<[i64; 2]>,
    /// The places of entries that are no longer needed. Each write removes a few.
    stale: VecDeque<i64>,
}

/// Where the store has a sender.
#[derive(Debug, Default)]
struct Kept {
    /// `None` if it is in the row.
    place: Option<i64>,
    /// Whether it has changed since the last write.
    is_changed: bool,
}

#[derive(Debug, Default, Serialize, Deserialize)]
pub(crate) struct OfSender {
    sender: u64,
    floor: u64,
    at: i64,
    /// In the order of their numbers. An answer is `None` once it has made room for others.
    answers: VecDeque<(u64, Option<String>)>,
    #[serde(skip)]
    kept: Kept,
}

/// The text of an entry.
#[derive(Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
enum Stored<S, I> {
    Sender(S),
    Id(I),
}

impl<S: Serialize, I: Serialize> Stored<S, I> {
    fn at(&self, place: i64) -> EntryChange {
        // these types have no maps, so they can be written
        EntryChange { place, text: serde_json::to_string(self).ok() }
    }
}

impl OfSender {
    /// Returns about the length of its JSON.
    fn bytes(&self) -> usize {
        100 + self.answers.iter().map(|(_, answer)| 22 + answer.as_ref().map_or(0, String::len)).sum::<usize>()
    }
}

/// What a row knows of a call.
#[derive(Debug, PartialEq, Eq)]
pub(crate) enum Known<'a> {
    New,
    /// It has run. The answer is `None` if it was not kept.
    Answered(Option<&'a str>),
    /// It may have run. Calls above this number can be told apart.
    Forgotten(u64),
    /// Its id is that of a call of this method.
    IdTaken(&'a str),
    /// It is new, and there is no room for its id.
    Full,
}

impl Ledger {
    /// Creates the ledger of a row, from what [`in_row`](Ledger::in_row) has returned.
    pub(crate) fn new(horizon: u64, senders: Vec<OfSender>, ids: Vec<OfId>, first: Option<i64>) -> Ledger {
        let places = first.map(|first| [first, first]);
        let mut ledger = Ledger { horizon, senders, places, ..Ledger::default() };
        for call in ids {
            ledger.ids.push(call);
        }
        ledger
    }

    /// Whether the row has entries. A ledger that was read from it has to be given them before it is used.
    pub(crate) fn has_entries(&self) -> bool {
        self.places.is_some()
    }

    pub(crate) fn add_entries(&mut self, mut entries: Vec<Entry>, now: i64) -> serde_json::Result<()> {
        let Some([first, next]) = &mut self.places else { return Ok(()) };
        entries.sort_unstable_by_key(|entry| entry.place);
        let mut ids = Vec::new();
        for Entry { place, text } in entries.into_iter().rev() {
            *next = place.saturating_add(1).max(*next);
            let kept = Kept { place: Some(place), is_changed: false };
            match (place >= *first).then(|| serde_json::from_str::<Stored<OfSender, OfId>>(&text)).transpose()? {
                Some(Stored::Id(known)) => ids.push(OfId { place: Some(place), ..known }),
                Some(Stored::Sender(known)) if self.senders.iter().all(|later| later.sender != known.sender) => {
                    self.senders.insert(0, OfSender { kept, ..known });
                }
                _ => self.stale.push_front(place),
            }
        }
        for call in ids.into_iter().rev().chain(std::mem::take(&mut self.ids).into_calls()) {
            self.ids.push(call);
        }
        self.ids.trim(now, &mut self.stale);
        Ok(())
    }

    /// Returns the memory of a ledger with entries.
    pub(crate) fn bytes(&self) -> usize {
        self.senders.iter().map(OfSender::bytes).sum::<usize>() + self.ids.bytes() + 8 * self.stale.len()
    }

    pub(crate) fn has_id(&self, id: &str) -> bool {
        self.ids.find(id).is_some()
    }

    pub(crate) fn find(&self, call: &Envelope, now: i64) -> Known<'_> {
        let CallNumber { sender, number, .. } = call.number;
        let of_sender = self.senders.iter().rfind(|known| known.sender == sender);
        let index = of_sender.and_then(|known| known.answers.binary_search_by_key(&number, |(number, _)| *number).ok());
        if let Some((known, index)) = of_sender.zip(index) {
            return Known::Answered(known.answers[index].1.as_deref());
        }
        let with_id = call.id.as_ref().and_then(|id| self.ids.find(id));
        let forgotten = self.horizon.max(of_sender.map_or(0, |known| known.floor.saturating_sub(1)));
        let most_ids = if self.has_entries() { MAX_IDS } else { MAX_IDS_IN_ROW };
        match with_id {
            Some(known) if known.method != call.method => Known::IdTaken(&known.method),
            Some(known) => Known::Answered(known.answer.as_deref()),
            None if number <= forgotten => Known::Forgotten(forgotten),
            None if call.id.is_some() && self.ids.has_pending(most_ids, now) => Known::Full,
            None => Known::New,
        }
    }

    /// Remembers a call that was [new](Known::New). An id that a caller has chosen stays for `id_time` at least.
    pub(crate) fn add(&mut self, call: &Envelope, answer: &str, now: i64, id_time: Duration) {
        let CallNumber { sender, number, floor } = call.number;
        let known = self.senders.iter().rposition(|known| known.sender == sender).map(|at| self.senders.remove(at));
        let mut known = known.unwrap_or(OfSender { sender, floor, ..OfSender::default() });
        self.stale.extend(std::mem::replace(&mut known.kept, Kept { place: None, is_changed: true }).place);
        known
            .answers
            .insert(known.answers.partition_point(|(other, _)| *other < number), (number, Some(answer.into())));
        known.floor = known.floor.max(floor.min(number));
        known.at = now;
        while let Some((first, _)) = known.answers.front()
            && (*first < known.floor || known.answers.len() > Numbers::WINDOW as usize)
        {
            known.floor = known.floor.max(first + 1);
            known.answers.pop_front();
        }
        self.senders.push(known);
        if let Some(id) = &call.id {
            let id = id.clone();
            let method = call.method.clone();
            let kept = if call.has_lasting_id() { u64::try_from(id_time.as_millis()).unwrap_or(u64::MAX) } else { 0 };
            let deadline = now.saturating_add_unsigned(call.left.max(kept));
            self.ids.push(OfId { id, method, at: now, deadline, answer: Some(answer.into()), place: None });
        }
    }

    /// Forgets what is old, or exceeds a bound.
    pub(crate) fn trim(&mut self, now: i64) {
        let old = self.senders.iter().take_while(|known| known.at + SENDER_TIME < now).count();
        for known in self.senders.drain(..old.max(self.senders.len().saturating_sub(MAX_SENDERS))) {
            self.horizon = self.horizon.max(known.answers.back().map_or(known.floor, |(last, _)| *last));
            self.stale.extend(known.kept.place);
        }
        self.ids.trim(now, &mut self.stale);
        let mut of_senders = 0;
        for known in self.senders.iter_mut().rev() {
            for (_, answer) in known.answers.iter_mut().rev() {
                known.kept.is_changed |= make_room(answer, &mut of_senders);
            }
        }
    }

    /// Moves the ids and the quiet senders out of the row. Returns what has to be committed together with it.
    pub(crate) fn move_to_entries(&mut self, now: i64) -> Vec<EntryChange> {
        let is_quiet = |known: &OfSender| known.kept.place.is_none() && !known.kept.is_changed;
        let mut quiet: usize = self.senders.iter().filter(|known| is_quiet(known)).map(OfSender::bytes).sum();
        // no key gets a thousand entries in a millisecond, so this is beyond the places of a former row
        let [first, mut next] = self.places.unwrap_or([now.saturating_mul(1_000); 2]);
        let mut place = |kept: &mut Kept, leaves_row: bool| {
            let is_changed = std::mem::take(&mut kept.is_changed);
            if kept.place.is_some() || !leaves_row {
                return if is_changed { kept.place } else { None };
            }
            kept.place = Some(next);
            next = next.saturating_add(1);
            kept.place
        };
        let mut changes = Vec::new();
        for known in &mut self.senders {
            let leaves_row = quiet > QUIET_BYTES && is_quiet(known);
            quiet -= if leaves_row { known.bytes() } else { 0 };
            if let Some(place) = place(&mut known.kept, leaves_row) {
                // a sender is read from an array as from an object
                changes.push(Stored::<_, ()>::Sender((known.sender, known.floor, known.at, &known.answers)).at(place));
            }
        }
        self.ids.save(&mut next, |place, known| changes.push(Stored::<(), _>::Id(known).at(place)));
        let removed = self.stale.drain(..self.stale.len().min(changes.len() + 1));
        changes.extend(removed.map(|place| EntryChange { place, text: None }));
        let is_placed = self.senders.iter().any(|known| known.kept.place.is_some());
        self.places = (is_placed || !self.ids.is_empty() || !self.stale.is_empty()).then_some([first, next]);
        changes
    }

    /// Returns the horizon, the senders and the ids that are in the row, and the first place of its entries.
    pub(crate) fn in_row(&self) -> (u64, Vec<&OfSender>, Vec<&OfId>, Option<i64>) {
        let senders = self.senders.iter().filter(|known| known.kept.place.is_none()).collect();
        (self.horizon, senders, self.ids.in_row(), self.places.map(|[first, _]| first))
    }
}

/// Drops an answer if it and the later ones, which have `bytes`, are larger than the largest one. Returns whether it has.
fn make_room(answer: &mut Option<String>, bytes: &mut usize) -> bool {
    *bytes += answer.as_ref().map_or(0, |answer| answer.trim_start().len());
    answer.take_if(|_| *bytes > MAX_BYTES).is_some()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::ids::ID_TIME;

    const KEPT: Duration = Duration::from_mins(10);

    fn call(sender: u64, number: u64, floor: u64) -> Envelope {
        Envelope { number: CallNumber { sender, number, floor }, left: 5_000, ..Envelope::default() }
    }

    fn with_id(number: u64, id: usize) -> Envelope {
        Envelope { id: Some(id.to_string()), ..call(1, number, number) }
    }

    #[test]
    fn a_call_is_answered_above_its_floor_and_never_runs_below_it() {
        let mut ledger = Ledger::default();
        ledger.add(&call(1, 12, 10), "b", 0, KEPT);
        ledger.add(&call(1, 10, 10), "a", 0, KEPT);
        let found = [10, 11, 12].map(|number| ledger.find(&call(1, number, 10), 0));
        assert_eq!(found, [Known::Answered(Some("a")), Known::New, Known::Answered(Some("b"))]);
        ledger.add(&call(1, 13, 12), "c", 0, KEPT);
        assert_eq!(
            [10, 11].map(|number| ledger.find(&call(1, number, 10), 0)),
            [Known::Forgotten(11), Known::Forgotten(11)]
        );
        assert_eq!(ledger.find(&call(2, 10, 10), 0), Known::New);
    }

    #[test]
    fn a_call_of_a_forgotten_sender_does_not_run_again_even_after_a_later_one() {
        let mut ledger = Ledger::default();
        ledger.add(&call(1, 10, 10), "a", 0, KEPT);
        ledger.trim(SENDER_TIME + 1);
        ledger.add(&call(1, 20, 10), "b", SENDER_TIME + 1, KEPT);
        assert_eq!(ledger.find(&call(1, 10, 10), SENDER_TIME + 1), Known::Forgotten(10));
    }

    fn is_known(ledger: &Ledger, id: usize) -> bool {
        matches!(ledger.find(&with_id(u64::MAX, id), 0), Known::Answered(_))
    }

    #[test]
    fn a_chosen_id_stays_for_its_time_however_many_follow_and_the_last_ones_for_a_day() {
        const CALLS: usize = 3 * MAX_IDS_IN_ROW;
        let mut ledger = Ledger::default();
        let mut entries = Vec::new();
        for id in 1..=CALLS {
            assert_eq!(ledger.find(&with_id(id as u64, id), 0), Known::New);
            ledger.add(&with_id(id as u64, id), "a", 0, KEPT);
            ledger.trim(0);
            let changes = ledger.move_to_entries(0);
            assert_eq!(changes.len(), 1);
            entries.extend(changes.into_iter().map(|change| Entry { place: change.place, text: change.text.unwrap() }));
        }
        let mut loaded = Ledger::new(0, Vec::new(), Vec::new(), ledger.in_row().3);
        let end = KEPT.as_millis() as i64;
        loaded.add_entries(entries, end - 1).unwrap();
        assert!(is_known(&loaded, 1));
        loaded.trim(end);
        assert!(!is_known(&loaded, CALLS - 1_024) && is_known(&loaded, CALLS - 1_023));
        assert_eq!(loaded.stale.len(), CALLS - 1_024);
        loaded.trim(ID_TIME + 1);
        assert!(loaded.ids.is_empty() && loaded.ids.bytes() == 0);
    }

    #[test]
    fn a_row_refuses_a_further_id_rather_than_forget_one_early() {
        let mut ledger = Ledger::default();
        for id in 1..=MAX_IDS_IN_ROW {
            ledger.add(&with_id(id as u64, id), "a", 0, KEPT);
        }
        let end = KEPT.as_millis() as i64;
        ledger.trim(end - 1);
        assert!(is_known(&ledger, 1));
        assert_eq!([end - 1, end].map(|now| ledger.find(&with_id(u64::MAX, 0), now)), [Known::Full, Known::New]);
    }

    #[test]
    fn large_answers_make_room_and_their_calls_stay_known() {
        let mut ledger = Ledger::default();
        let large = "x".repeat(MAX_BYTES);
        for number in 1..=2 {
            ledger.add(&call(1, number, 1), &large, 0, KEPT);
        }
        ledger.trim(0);
        let found = [1, 2].map(|number| ledger.find(&call(1, number, 1), 0));
        assert!(found == [Known::Answered(None), Known::Answered(Some(&large))]);
    }
}
