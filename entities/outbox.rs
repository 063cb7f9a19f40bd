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
//! 1. A message leaves the row only after its receiver has committed it.
//! 2. A number is `[epoch, count]`. The epoch is drawn by the host that adds the message, and the count rises on that host. No counter is
//!    stored, so neither a purge nor a restore makes a number return. Counts have gaps, and a receiver waits for none.
//! 3. A message gets a new number only after its receiver has committed that the old one has not run, and never will.
//!
//! The row is due when the first message of a lane is, so that another host takes over if this one ends. Writes do not postpone that.
//!
//! In tables of version 1, a message has an id in place of a number. Its receiver then keeps that id as it keeps those of callers.

use std::{collections::BTreeMap, rc::Rc};

use chinwag::{CallError, ErrorKind};
use serde::{Deserialize, Serialize, de::Error as _};

use crate::wire::Number;

/// The most messages that wait in a row, and their most bytes.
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
    /// The number with which it was told, if it has another one now.
    #[serde(skip_serializing_if = "Option::is_none")]
    first_number: Option<Number>,
    pub kind: String,
    pub key: String,
    pub method: String,
    pub body: String,
    #[serde(default)]
    due: i64,
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    is_paused: bool,
    #[serde(default, skip_serializing_if = "is_zero")]
    failures: u32,
    /// How often it was too old since it last failed.
    #[serde(default, skip_serializing_if = "is_zero")]
    renewals: u32,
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

    fn receiver(&self) -> (&str, &str) {
        (&self.kind, &self.key)
    }
}

/// What has become of the first messages of a lane.
pub(crate) enum Outcome {
    Arrived(Vec<Rc<Letter>>),
    Failed(Rc<Letter>),
    /// The receiver takes no count of its epoch up to `horizon`. `epoch` is a new one.
    TooOld {
        letter: Rc<Letter>,
        horizon: u64,
        epoch: u64,
    },
}

#[derive(Debug, Default)]
pub(crate) struct Outbox(Vec<Rc<Letter>>);

/// Checks that the messages of one handler fit into an empty outbox.
pub(crate) fn check_limits(count: usize, bytes: usize) -> Result<(), CallError> {
    let why = match (count > MOST_LETTERS, bytes > MOST_LETTER_BYTES) {
        (false, false) => return Ok(()),
        (true, _) => format!("more than {MOST_LETTERS} one-way messages"),
        (_, true) => format!("one-way messages of more than {MOST_LETTER_BYTES} bytes in all"),
    };
    Err(CallError::over_limit(format!("the handler tells {why}, and has changed nothing; tell them in several calls")))
}

fn pause_after(failures: u32) -> i64 {
    (PAUSES[0] << failures.min(16)).min(PAUSES[1])
}

impl Outbox {
    pub(crate) fn read(text: Option<&str>) -> serde_json::Result<Outbox> {
        let letters: Vec<Letter> = text.map(serde_json::from_str).transpose()?.unwrap_or_default();
        if letters.iter().any(|letter| letter.id.is_none() && letter.number.is_none()) {
            return Err(serde_json::Error::custom("a message in its outbox has neither an id nor a number"));
        }
        Ok(Outbox(letters.into_iter().map(Rc::new).collect()))
    }

    /// Returns `None` if nothing waits.
    pub(crate) fn write(&self) -> Option<String> {
        let letters: Vec<&Letter> = self.0.iter().map(|letter| &**letter).collect();
        // a letter has no map, so it can be written
        (!letters.is_empty()).then(|| serde_json::to_string(&letters).unwrap_or_default())
    }

    pub(crate) fn check_room(&self, letters: &[Letter]) -> Result<(), CallError> {
        let bytes = || self.0.iter().map(|letter| &**letter).chain(letters).map(|letter| letter.body.len()).sum();
        match letters.is_empty() || check_limits(self.0.len() + letters.len(), bytes()).is_ok() {
            true => Ok(()),
            false => Err(CallError::new(ErrorKind::Busy, "too many one-way messages of the entity wait")),
        }
    }

    pub(crate) fn add(&mut self, letter: Letter, now: i64) {
        self.0.push(Rc::new(Letter { due: now + LETTER_TIME, ..letter }));
    }

    /// Returns the index of the first message of each lane.
    fn firsts(&self) -> impl Iterator<Item = usize> {
        let mut firsts = BTreeMap::new();
        self.0.iter().enumerate().for_each(|(index, letter)| _ = firsts.entry(letter.receiver()).or_insert(index));
        firsts.into_values()
    }

    pub(crate) fn due(&self) -> Option<i64> {
        self.firsts().map(|index| self.0[index].due).min()
    }

    /// Returns the lanes that are on their way.
    pub(crate) fn lanes(&self) -> impl Iterator<Item = Vec<&Rc<Letter>>> {
        let mut lanes = BTreeMap::<_, Vec<_>>::new();
        self.0.iter().for_each(|letter| lanes.entry(letter.receiver()).or_default().push(letter));
        lanes.into_values().filter(|lane| !lane[0].is_paused)
    }

    /// Puts the lanes whose time has come on their way. Returns whether there were any.
    pub(crate) fn wake(&mut self, now: i64) -> bool {
        let due: Vec<usize> = self.firsts().filter(|index| self.0[*index].due <= now).collect();
        for index in &due {
            let letter = Rc::make_mut(&mut self.0[*index]);
            (letter.due, letter.is_paused) = (now + LETTER_TIME, false);
        }
        !due.is_empty()
    }

    /// Returns whether the outbox has changed. It has not if another host or an operator was first.
    pub(crate) fn apply(&mut self, outcome: &Outcome, now: i64) -> bool {
        match outcome {
            Outcome::Arrived(arrived) => {
                let before = self.0.len();
                self.0.retain(|letter| !arrived.iter().any(|other| letter.is(other)));
                self.0.len() < before
            }
            Outcome::Failed(failed) => {
                let Some(letter) = self.0.iter_mut().find(|letter| letter.is(failed)) else { return false };
                let letter = Rc::make_mut(letter);
                (letter.due, letter.is_paused) = (now + pause_after(letter.failures), true);
                (letter.failures, letter.renewals) = (letter.failures.saturating_add(1), 0);
                true
            }
            Outcome::TooOld { letter: first, horizon, epoch } => {
                let Some([old, _]) = first.number.filter(|_| self.0.iter().any(|letter| letter.is(first))) else {
                    return false;
                };
                // The horizon of a popular receiver moves on meanwhile, so each further attempt leaves more room.
                let ahead = 1_000 * (pause_after(first.renewals) - PAUSES[0]) as u64;
                let least = (now as u64).saturating_mul(1_000).max(*horizon).saturating_add(ahead);
                let is_refused = |letter: &&mut Rc<Letter>| {
                    letter.receiver() == first.receiver()
                        && letter.number.is_some_and(|[epoch, count]| epoch == old && count <= *horizon)
                };
                for (letter, step) in self.0.iter_mut().filter(is_refused).zip(1..) {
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
        self.0.iter().filter_map(|letter| Some((letter.receiver(), letter.number?)))
    }
}

#[cfg(test)]
mod tests;
