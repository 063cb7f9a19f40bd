//! [`Outbox`]: the one-way messages that wait in the row of their sender.
//!
//! The messages for one receiver form a *lane*. Lanes do not wait for each other. The first message of a lane has its state:
//!
//! ```text
//!             told                 Failed                          Arrived   the messages leave the row
//!          --------> on its way ------------> paused               TooOld    they get new numbers, and stay on their way
//!                         ^-- its time comes ---'
//! ```
//!
//! **The invariant.** Each message in a committed row has either not run, or its receiver has a [watermark](crate::watermarks) that covers
//! it. So any host may send the beginning of a lane from any version of the row, at any time, and no message runs twice or out of order.
//! Three rules keep it:
//!
//! 1. A message leaves the row only after its receiver has committed it, or an operator has dropped it.
//! 2. A number is `[epoch, count]`. The epoch is drawn by the host that adds the message, and the count rises on that host. No counter is
//!    stored, so neither a purge nor a restore makes a number return. Counts have gaps, and a receiver waits for none.
//! 3. A message gets a new number only after its receiver has committed that the old one has not run, and never will.
//!
//! The row is due when the first message of a lane is, so that another host takes over if this one ends. Writes do not postpone that.
//!
//! A *delayed* message is in no lane and has no number. When it is due, a host numbers it and commits that, as if it were told then.
//!
//! In tables of version 1, a message has an id in place of a number. Its receiver then keeps that id as it keeps those of callers.

use std::{collections::BTreeMap, rc::Rc};

use chinwag::{CallError, ErrorKind};
use serde::{Deserialize, Serialize, de::Error as _};

use crate::{trace::Trace, wire::Number};

/// The most messages that wait in a row, and their most bytes. It can have as many delayed ones.
const MOST_LETTERS: usize = 1_024;
const MOST_LETTER_BYTES: usize = 4 << 20;

/// After how many milliseconds a message that is on its way is due, so that any host sends what this one may not have. A guess.
const LETTER_TIME: i64 = 2_000;

/// The first and the longest pause after a failure, in milliseconds. Both are guesses.
const PAUSES: [i64; 2] = [500, 30_000];

/// A one-way message to another entity.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", expecting = "a one-way message")]
pub(crate) struct Letter {
    /// The release with tables of version 1 needs this field, and so never sends a message that has a number.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub id: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub number: Option<Number>,
    /// The number with which it was told, if it has another one now or is delayed.
    #[serde(skip_serializing_if = "Option::is_none")]
    first_number: Option<Number>,
    pub kind: String,
    pub key: String,
    pub method: String,
    pub body: String,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub trace: Option<Box<Trace>>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub delayed_until: Option<i64>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub failing: Option<Box<Failing>>,
    #[serde(default)]
    due: i64,
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    is_paused: bool,
    #[serde(default, skip_serializing_if = "is_zero")]
    pub failures: u32,
    /// How often it was too old since it last failed.
    #[serde(default, skip_serializing_if = "is_zero")]
    renewals: u32,
}

/// When a message has first failed, and the reason of its last failure.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct Failing {
    pub since: i64,
    pub error: String,
}

fn is_zero(count: &u32) -> bool {
    *count == 0
}

impl Letter {
    /// Creates a message, which the host has yet to give an id or a number.
    pub(crate) fn new(kind: &str, key: String, method: String, body: String) -> Letter {
        Letter { kind: kind.to_owned(), key, method, body, ..Letter::default() }
    }

    /// Returns the id of its call, which never changes.
    pub(crate) fn call_id(&self) -> String {
        let [epoch, count] = self.first_number.or(self.number).unwrap_or_default();
        self.id.clone().unwrap_or_else(|| format!("{epoch:x}.{count:x}"))
    }

    pub(crate) fn is(&self, other: &Letter) -> bool {
        self.number == other.number && self.id == other.id
    }

    pub(crate) fn is_delayed(&self) -> bool {
        self.delayed_until.is_some()
    }

    fn receiver(&self) -> (&str, &str) {
        (&self.kind, &self.key)
    }
}

/// What has become of the first messages of a lane.
pub(crate) enum Outcome {
    Arrived(Vec<Rc<Letter>>),
    Failed(Rc<Letter>, String),
    /// The receiver takes no count of its epoch up to `horizon`. `epoch` is a new one.
    TooOld {
        letter: Rc<Letter>,
        horizon: u64,
        epoch: u64,
    },
}

#[derive(Debug, Default)]
pub(crate) struct Outbox {
    /// The messages of all lanes, in the order in which they were told or fell due.
    queued: Vec<Rc<Letter>>,
    /// Ordered by their times. Those with the same time are in the order in which they were told.
    delayed: Vec<Letter>,
}

/// Whether messages are within so many times the limits.
fn fit<'a>(letters: impl Iterator<Item = &'a Letter>, times: usize) -> bool {
    let (count, bytes) = letters.fold((0, 0), |(count, bytes), letter| (count + 1, bytes + letter.body.len()));
    count <= times * MOST_LETTERS && bytes <= times * MOST_LETTER_BYTES
}

/// Checks that the messages of one handler fit into an empty outbox.
pub(crate) fn check_limits(count: usize, bytes: usize) -> Result<(), CallError> {
    let why = match (count > MOST_LETTERS, bytes > MOST_LETTER_BYTES) {
        (false, false) => return Ok(()),
        (true, _) => format!("more than {MOST_LETTERS} one-way messages and publications"),
        (_, true) => format!("one-way messages and publications of more than {MOST_LETTER_BYTES} bytes in all"),
    };
    Err(CallError::over_limit(format!("the handler tells {why}, and has changed nothing; tell them in several calls")))
}

fn pause_after(failures: u32) -> i64 {
    (PAUSES[0] << failures.min(16)).min(PAUSES[1])
}

impl Outbox {
    pub(crate) fn read(text: Option<&str>) -> serde_json::Result<Outbox> {
        let letters: Vec<Letter> = text.map(serde_json::from_str).transpose()?.unwrap_or_default();
        let (delayed, letters): (Vec<_>, Vec<_>) = letters.into_iter().partition(Letter::is_delayed);
        if letters.iter().any(|letter| letter.id.is_none() && letter.number.is_none()) {
            return Err(serde_json::Error::custom("a message in its outbox has neither an id nor a number"));
        }
        Ok(Outbox { queued: letters.into_iter().map(Rc::new).collect(), delayed })
    }

    pub(crate) fn letters(&self) -> impl Iterator<Item = &Letter> {
        self.queued.iter().map(|letter| &**letter).chain(&self.delayed)
    }

    pub(crate) fn has_delayed(&self) -> bool {
        !self.delayed.is_empty()
    }

    /// Returns `None` if nothing waits.
    pub(crate) fn write(&self) -> Option<String> {
        let letters: Vec<&Letter> = self.letters().collect();
        // a letter has no map, so it can be written
        (!letters.is_empty()).then(|| serde_json::to_string(&letters).unwrap_or_default())
    }

    pub(crate) fn check_room(&self, letters: &[Letter]) -> Result<(), CallError> {
        let all = || self.letters().chain(letters);
        let overflows = |is_delayed| {
            let is_alike = |letter: &&Letter| letter.is_delayed() == is_delayed;
            letters.iter().any(|letter| is_alike(&letter)) && !fit(all().filter(is_alike), 1)
        };
        if overflows(true) {
            return Err(CallError::over_limit(format!(
                "an entity may have {MOST_LETTERS} delayed messages with {MOST_LETTER_BYTES} bytes in all, so the handler has changed \
                 nothing; spread them over several entities"
            )));
        }
        // a message that falls due joins its lane even if the lanes are full, so the sum needs a bound of its own
        if overflows(false) || !letters.is_empty() && !fit(all(), 2) {
            return Err(CallError::new(ErrorKind::Busy, "too many one-way messages of the entity wait"));
        }
        Ok(())
    }

    /// Adds a message that has an id or a number. The number of a delayed one only names it.
    pub(crate) fn add(&mut self, letter: Letter, now: i64) {
        if letter.is_delayed() {
            let place = self.delayed.partition_point(|other| other.delayed_until <= letter.delayed_until);
            self.delayed.insert(place, Letter { first_number: letter.number, number: None, ..letter });
        } else {
            self.queued.push(Rc::new(Letter { due: now + LETTER_TIME, ..letter }));
        }
    }

    /// Numbers the delayed messages that are due, and adds them to their lanes. Returns whether there were any.
    pub(crate) fn release(&mut self, now: i64, number: impl Fn() -> Number) -> bool {
        let count = self.delayed.iter().take_while(|letter| letter.delayed_until <= Some(now)).count();
        for letter in Vec::from_iter(self.delayed.drain(..count)) {
            self.add(Letter { number: Some(number()), delayed_until: None, ..letter }, now);
        }
        count > 0
    }

    /// Drops the message with this [id](Letter::call_id). Returns whether there was one.
    pub(crate) fn remove(&mut self, id: &str) -> bool {
        let before = self.letters().count();
        self.queued.retain(|letter| letter.call_id() != id);
        self.delayed.retain(|letter| letter.call_id() != id);
        self.letters().count() < before
    }

    /// Returns the index of the first message of each lane.
    fn firsts(&self) -> impl Iterator<Item = usize> {
        let mut firsts = BTreeMap::new();
        self.queued.iter().enumerate().for_each(|(index, letter)| _ = firsts.entry(letter.receiver()).or_insert(index));
        firsts.into_values()
    }

    pub(crate) fn due(&self) -> Option<i64> {
        self.firsts()
            .map(|index| self.queued[index].due)
            .chain(self.delayed.first().and_then(|first| first.delayed_until))
            .min()
    }

    /// Returns the lanes that are on their way.
    pub(crate) fn lanes(&self) -> impl Iterator<Item = Vec<&Rc<Letter>>> {
        let mut lanes = BTreeMap::<_, Vec<_>>::new();
        self.queued.iter().for_each(|letter| lanes.entry(letter.receiver()).or_default().push(letter));
        lanes.into_values().filter(|lane| !lane[0].is_paused)
    }

    /// Puts the lanes whose time has come on their way. Returns whether there were any.
    pub(crate) fn wake(&mut self, now: i64) -> bool {
        let due: Vec<usize> = self.firsts().filter(|index| self.queued[*index].due <= now).collect();
        for index in &due {
            let letter = Rc::make_mut(&mut self.queued[*index]);
            (letter.due, letter.is_paused) = (now + LETTER_TIME, false);
        }
        !due.is_empty()
    }

    /// Returns whether the outbox has changed. It has not if another host or an operator was first.
    pub(crate) fn apply(&mut self, outcome: &Outcome, now: i64) -> bool {
        match outcome {
            Outcome::Arrived(arrived) => {
                let before = self.queued.len();
                self.queued.retain(|letter| !arrived.iter().any(|other| letter.is(other)));
                self.queued.len() < before
            }
            Outcome::Failed(failed, why) => {
                let Some(letter) = self.queued.iter_mut().find(|letter| letter.is(failed)) else { return false };
                let letter = Rc::make_mut(letter);
                (letter.due, letter.is_paused) = (now + pause_after(letter.failures), true);
                let since = letter.failing.as_ref().map_or(now, |failing| failing.since);
                letter.failing = Some(Box::new(Failing { since, error: why.clone() }));
                (letter.failures, letter.renewals) = (letter.failures.saturating_add(1), 0);
                true
            }
            Outcome::TooOld { letter: first, horizon, epoch } => {
                let Some([old, _]) = first.number.filter(|_| self.queued.iter().any(|letter| letter.is(first))) else {
                    return false;
                };
                // The horizon of a popular receiver moves on meanwhile, so each further attempt leaves more room.
                let ahead = 1_000 * (pause_after(first.renewals) - PAUSES[0]) as u64;
                let least = (now as u64).saturating_mul(1_000).max(*horizon).saturating_add(ahead);
                let is_refused = |letter: &&mut Rc<Letter>| {
                    letter.receiver() == first.receiver()
                        && letter.number.is_some_and(|[epoch, count]| epoch == old && count <= *horizon)
                };
                for (letter, step) in self.queued.iter_mut().filter(is_refused).zip(1..) {
                    let letter = Rc::make_mut(letter);
                    letter.first_number = letter.first_number.or(letter.number);
                    letter.number = Some([*epoch, least.saturating_add(step)]);
                    letter.renewals = letter.renewals.saturating_add(1);
                }
                true
            }
        }
    }

    /// Returns the numbers of the messages that wait, with the kind and the key of their receivers.
    pub(crate) fn numbers(&self) -> impl Iterator<Item = ((&str, &str), Number)> {
        self.queued.iter().filter_map(|letter| Some((letter.receiver(), letter.number?)))
    }
}

#[cfg(test)]
mod tests;
