//! [`Ledger`]: the calls that a row remembers, so that a repeat gets the first answer and does not run.
//!
//! A hot key sees too many calls to list them. Each call therefore states the *floor* of its sender, below which that sender waits for no
//! call, and the row keeps only the answers above it. When the row forgets a sender, it raises its *horizon* to that sender's last number.
//! A call at or below the horizon may have been forgotten, and never runs. Clocks thus decide when a sender is forgotten, but not whether a
//! call runs twice.

use std::collections::VecDeque;

use serde::{Deserialize, Serialize};

use crate::{
    numbers::WINDOW,
    wire::{CallNumber, Envelope, MAX_BYTES},
};

/// How long the id of a caller is kept, in milliseconds, and how many are kept so long.
pub(crate) const ID_TIME: i64 = 24 * 3_600_000;
const LASTING_IDS: usize = 1_024;

/// The most ids whose calls are within their deadlines. These are never dropped, so a further one is refused.
const MOST_IDS: usize = 8_192;

/// How long a sender is kept after its last call, which is longer than any deadline, and how many are kept.
const SENDER_TIME: i64 = 15 * 60_000;
const MOST_SENDERS: usize = 256;

/// The calls that a row remembers. Times are those of the store.
#[derive(Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct Ledger {
    horizon: u64,
    /// The sender that has called last comes last.
    senders: Vec<OfSender>,
    #[serde(skip_serializing_if = "VecDeque::is_empty")]
    ids: VecDeque<OfId>,
}

#[derive(Debug, Serialize, Deserialize)]
struct OfSender {
    sender: u64,
    floor: u64,
    at: i64,
    /// In the order of their numbers. An answer is `None` once it has made room for others.
    answers: VecDeque<(u64, Option<String>)>,
}

#[derive(Debug, Serialize, Deserialize)]
struct OfId {
    id: String,
    method: String,
    at: i64,
    deadline: i64,
    answer: Option<String>,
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
    pub(crate) fn find(&self, call: &Envelope, now: i64) -> Known<'_> {
        let CallNumber { sender, number, .. } = call.number;
        let of_sender = self.senders.iter().rfind(|known| known.sender == sender);
        let index = of_sender.and_then(|known| known.answers.binary_search_by_key(&number, |(number, _)| *number).ok());
        if let Some((known, index)) = of_sender.zip(index) {
            return Known::Answered(known.answers[index].1.as_deref());
        }
        let with_id = call.id.as_ref().and_then(|id| self.ids.iter().find(|known| known.id == *id));
        let forgotten = self.horizon.max(of_sender.map_or(0, |known| known.floor.saturating_sub(1)));
        let is_full = || self.ids.iter().filter(|known| known.deadline > now).count() >= MOST_IDS;
        match with_id {
            Some(known) if known.method != call.method => Known::IdTaken(&known.method),
            Some(known) => Known::Answered(known.answer.as_deref()),
            None if number <= forgotten => Known::Forgotten(forgotten),
            None if call.id.is_some() && self.ids.len() >= MOST_IDS && is_full() => Known::Full,
            None => Known::New,
        }
    }

    /// Remembers a call that was [new](Known::New).
    pub(crate) fn add(&mut self, call: &Envelope, answer: &str, now: i64) {
        let CallNumber { sender, number, floor } = call.number;
        let known = self.senders.iter().rposition(|known| known.sender == sender).map(|at| self.senders.remove(at));
        let mut known = known.unwrap_or(OfSender { sender, floor, at: now, answers: VecDeque::new() });
        known
            .answers
            .insert(known.answers.partition_point(|(other, _)| *other < number), (number, Some(answer.into())));
        (known.floor, known.at) = (known.floor.max(floor.min(number)), now);
        while let Some((first, _)) = known.answers.front()
            && (*first < known.floor || known.answers.len() > WINDOW as usize)
        {
            known.floor = known.floor.max(first + 1);
            known.answers.pop_front();
        }
        self.senders.push(known);
        if let Some(id) = &call.id {
            let (id, method, deadline) = (id.clone(), call.method.clone(), now.saturating_add_unsigned(call.left));
            self.ids.push_back(OfId { id, method, at: now, deadline, answer: Some(answer.into()) });
        }
    }

    /// Forgets what is old, or exceeds a bound.
    pub(crate) fn trim(&mut self, now: i64) {
        let old = self.senders.iter().take_while(|known| known.at + SENDER_TIME < now).count();
        for known in self.senders.drain(..old.max(self.senders.len().saturating_sub(MOST_SENDERS))) {
            self.horizon = self.horizon.max(known.answers.back().map_or(known.floor, |(last, _)| *last));
        }
        let mut later = self.ids.len();
        self.ids.retain(|known| {
            later -= 1;
            known.deadline > now || later < LASTING_IDS && known.at + ID_TIME >= now
        });
        let of_senders = self.senders.iter_mut().rev().flat_map(|known| known.answers.iter_mut().rev());
        keep_first_answers(of_senders.map(|(_, answer)| answer));
        keep_first_answers(self.ids.iter_mut().rev().map(|known| &mut known.answer));
    }
}

/// Keeps as many answers as are the size of the largest one.
fn keep_first_answers<'a>(answers: impl Iterator<Item = &'a mut Option<String>>) {
    let mut bytes = 0;
    for answer in answers {
        bytes += answer.as_ref().map_or(0, String::len);
        answer.take_if(|_| bytes > MAX_BYTES);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn call(sender: u64, number: u64, floor: u64) -> Envelope {
        Envelope { number: CallNumber { sender, number, floor }, left: 5_000, ..Envelope::default() }
    }

    fn with_id(number: u64, id: usize) -> Envelope {
        Envelope { id: Some(id.to_string()), ..call(1, number, number) }
    }

    #[test]
    fn a_call_is_answered_above_its_floor_and_never_runs_below_it() {
        let mut ledger = Ledger::default();
        ledger.add(&call(1, 12, 10), "b", 0);
        ledger.add(&call(1, 10, 10), "a", 0);
        let found = [10, 11, 12].map(|number| ledger.find(&call(1, number, 10), 0));
        assert_eq!(found, [Known::Answered(Some("a")), Known::New, Known::Answered(Some("b"))]);
        ledger.add(&call(1, 13, 12), "c", 0);
        assert_eq!(
            [10, 11].map(|number| ledger.find(&call(1, number, 10), 0)),
            [Known::Forgotten(11), Known::Forgotten(11)]
        );
        assert_eq!(ledger.find(&call(2, 10, 10), 0), Known::New);
    }

    #[test]
    fn a_call_of_a_forgotten_sender_does_not_run_again_even_after_a_later_one() {
        let mut ledger = Ledger::default();
        ledger.add(&call(1, 10, 10), "a", 0);
        ledger.trim(SENDER_TIME + 1);
        ledger.add(&call(1, 20, 10), "b", SENDER_TIME + 1);
        assert_eq!(ledger.find(&call(1, 10, 10), SENDER_TIME + 1), Known::Forgotten(10));
    }

    #[test]
    fn ids_stay_until_their_deadlines_and_the_last_ones_for_a_day() {
        let mut ledger = Ledger::default();
        (1..=MOST_IDS).for_each(|id| ledger.add(&with_id(id as u64, id), "a", 0));
        let is_known = |ledger: &Ledger, id| ledger.find(&with_id(u64::MAX, id), 0) == Known::Answered(Some("a"));
        ledger.trim(4_999);
        assert!(is_known(&ledger, 1));
        assert_eq!(ledger.find(&with_id(u64::MAX, 0), 4_999), Known::Full);
        ledger.trim(ID_TIME);
        assert!(!is_known(&ledger, MOST_IDS - LASTING_IDS) && is_known(&ledger, MOST_IDS - LASTING_IDS + 1));
        ledger.trim(ID_TIME + 1);
        assert!(!is_known(&ledger, MOST_IDS));
    }

    #[test]
    fn large_answers_make_room_and_their_calls_stay_known() {
        let (mut ledger, large) = (Ledger::default(), "x".repeat(MAX_BYTES));
        (1..=2).for_each(|number| ledger.add(&call(1, number, 1), &large, 0));
        ledger.trim(0);
        let found = [1, 2].map(|number| ledger.find(&call(1, number, 1), 0));
        assert!(found == [Known::Answered(None), Known::Answered(Some(&large))]);
    }
}
