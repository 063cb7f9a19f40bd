//! [`Outbox`]: the one-way messages that wait in the row of their sender.
//!
//! The messages for one receiver form a *channel*. Channels do not wait for each other. The first message of a channel has its state:
//!
//! ```text
//!             told                 Failed                          Arrived   the messages leave the row
//!          --------> on its way ------------> paused               TooOld    they get new numbers, and stay on their way
//!                         ^-- its time comes ---'
//! ```
//!
//! **The invariant.** Each message in a committed row has either not run, or its receiver has a [watermark](crate::watermarks) that covers
//! it. So any host may send the beginning of a channel from any version of the row, at any time, and no message runs twice or out of order.
//! Three rules keep it:
//!
//! 1. A message leaves the row only after its receiver has committed it, or an operator has dropped it.
//! 2. A number is `[epoch, count]`. The epoch is drawn by the host that adds the message, and the count rises on that host. No counter is
//!    stored, so neither a purge nor a restore makes a number return. Counts have gaps, and a receiver waits for none.
//! 3. A message gets a new number only after its receiver has committed that the old one has not run, and never will.
//!
//! The row is due when the first message of a channel is, so that another host takes over if this one ends. Other writes do not postpone
//! that. The longer a message waits for its receiver, the more rarely it is due.
//!
//! A *delayed* message is in no channel and has no number. When it is due, a host numbers it and commits that, as if it were told then. If
//! it has a *name*, that is the end of its id.
//!
//! In tables of version 1, a message has an id in place of a number. Its receiver then keeps that id as it keeps those of callers.

use std::{
    collections::{BTreeMap, BTreeSet},
    rc::Rc,
};

use serde::{Deserialize, Serialize, de::Error as _};

use crate::{
    quota::{Contents, Volume},
    trace::Trace,
    wire::Number,
};

/// After how many milliseconds a message that is on its way is due, so that any host sends what this one may not have. Each time that it
/// is due, the next one applies. They are guesses.
const LEASES: [i64; 3] = [2_000, 8_000, 16_000];

/// The first and the longest pause after a failure, in milliseconds. Both are guesses.
const PAUSES: [i64; 2] = [500, 30_000];

/// A one-way message to another entity.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", expecting = "a one-way message")]
pub(crate) struct Letter {
    /// Only a message in tables of version 1 has one, or one with a name.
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
    /// Its index in [`LEASES`].
    #[serde(default, skip_serializing_if = "is_zero")]
    lease: u32,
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

/// Returns the end of the id of a message with this name. Ids appear in logs and commands, so it has only harmless characters.
pub(crate) fn name_in_id(name: &str) -> String {
    let escape = |byte: u8| {
        if byte.is_ascii_alphanumeric() || b"_-.:".contains(&byte) {
            char::from(byte).to_string()
        } else {
            format!("%{byte:02X}")
        }
    };
    format!("/{}", String::from_iter(name.bytes().map(escape)))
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

    /// Whether it has this [name](name_in_id).
    pub(crate) fn is_named(&self, name: &str) -> bool {
        self.id.as_ref().is_some_and(|id| id.ends_with(name))
    }

    pub(crate) fn is_among(&self, ids: &BTreeSet<String>) -> bool {
        self.id.as_ref().is_some_and(|id| ids.contains(id))
    }

    fn receiver(&self) -> (&str, &str) {
        (&self.kind, &self.key)
    }
}

/// What has become of the first messages of a channel.
pub(crate) enum ChannelProgress {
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
    /// The messages of all channels, in the order in which they were told or fell due.
    queued: Vec<Rc<Letter>>,
    /// Ordered by their times. Those with the same time are in the order in which they were told.
    delayed: Delayed,
}

/// The delayed messages of an outbox, which a handler shares while it runs.
pub(crate) type Delayed = Rc<Vec<Letter>>;

pub(crate) fn contents<'a>(letters: impl Iterator<Item = &'a Letter>) -> Contents {
    let mut contents = Contents::default();
    for letter in letters {
        *if letter.is_delayed() { &mut contents.delayed } else { &mut contents.queued } +=
            Volume::of(letter.body.len());
    }
    contents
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
        Ok(Outbox { queued: letters.into_iter().map(Rc::new).collect(), delayed: Rc::new(delayed) })
    }

    pub(crate) fn letters(&self) -> impl Iterator<Item = &Letter> {
        self.queued.iter().map(|letter| &**letter).chain(&*self.delayed)
    }

    pub(crate) fn delayed(&self) -> &Delayed {
        &self.delayed
    }

    /// Returns `None` if nothing waits.
    pub(crate) fn write(&self) -> Option<String> {
        let letters: Vec<&Letter> = self.letters().collect();
        // a letter has no map, so it can be written
        (!letters.is_empty()).then(|| serde_json::to_string(&letters).unwrap_or_default())
    }

    /// Adds a message that has an id or a number. The number of a delayed one only identifies it, and its id is its [name](name_in_id).
    pub(crate) fn add(&mut self, mut letter: Letter, now: i64) {
        if letter.is_delayed() {
            let place = self.delayed.partition_point(|other| other.delayed_until <= letter.delayed_until);
            letter.id = letter.id.take().map(|name| letter.call_id() + &name);
            Rc::make_mut(&mut self.delayed)
                .insert(place, Letter { first_number: letter.number, number: None, ..letter });
        } else {
            self.queued.push(Rc::new(Letter { due: now + LEASES[0], ..letter }));
        }
    }

    /// Numbers the delayed messages that are due, except those with the `held` ids, and adds them to their channels. Returns whether there
    /// were any.
    pub(crate) fn release(&mut self, now: i64, held: &BTreeSet<String>, number: impl Fn() -> Number) -> bool {
        let due = self.delayed.partition_point(|letter| letter.delayed_until <= Some(now));
        // a change would copy the messages, if a handler shares them
        if self.delayed[..due].iter().all(|letter| letter.is_among(held)) {
            return false;
        }
        for letter in Vec::from_iter(Rc::make_mut(&mut self.delayed).extract_if(..due, |letter| !letter.is_among(held)))
        {
            self.add(Letter { number: Some(number()), delayed_until: None, ..letter }, now);
        }
        true
    }

    /// Drops the message with this [id](Letter::call_id). Returns whether there was one.
    pub(crate) fn remove(&mut self, id: &str) -> bool {
        let before = self.letters().count();
        self.queued.retain(|letter| letter.call_id() != id);
        Rc::make_mut(&mut self.delayed).retain(|letter| letter.call_id() != id);
        self.letters().count() < before
    }

    /// Drops the delayed messages with these ids.
    pub(crate) fn cancel(&mut self, cancelled: &BTreeSet<String>) {
        if !cancelled.is_empty() {
            Rc::make_mut(&mut self.delayed).retain(|letter| !letter.is_among(cancelled));
        }
    }

    /// Returns the index of the first message of each channel.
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

    /// Returns the channels that are on their way.
    pub(crate) fn channels(&self) -> impl Iterator<Item = Vec<&Rc<Letter>>> {
        let mut channels = BTreeMap::<_, Vec<_>>::new();
        for letter in &self.queued {
            channels.entry(letter.receiver()).or_default().push(letter);
        }
        channels.into_values().filter(|channel| !channel[0].is_paused)
    }

    /// Puts the channels whose time has come on their way. Returns whether there were any.
    pub(crate) fn wake(&mut self, now: i64) -> bool {
        let due: Vec<usize> = self.firsts().filter(|index| self.queued[*index].due <= now).collect();
        for index in &due {
            let letter = Rc::make_mut(&mut self.queued[*index]);
            letter.lease = if letter.is_paused { 0 } else { letter.lease.min(LEASES.len() as u32 - 2) + 1 };
            letter.due = now + LEASES[letter.lease as usize];
            letter.is_paused = false;
        }
        !due.is_empty()
    }

    /// Returns whether the outbox has changed. It has not if another host or an operator was first.
    pub(crate) fn apply(&mut self, outcome: &ChannelProgress, now: i64) -> bool {
        match outcome {
            ChannelProgress::Arrived(arrived) => {
                let before = self.queued.len();
                self.queued.retain(|letter| !arrived.iter().any(|other| letter.is(other)));
                let is_next = |letter: &&mut Rc<Letter>| {
                    arrived.first().is_some_and(|first| first.receiver() == letter.receiver())
                };
                let has_changed = self.queued.len() < before;
                // the time that the next message has waited behind these does not count
                if let Some(next) = self.queued.iter_mut().find(is_next)
                    && has_changed
                {
                    Rc::make_mut(next).due = now + LEASES[0];
                }
                has_changed
            }
            ChannelProgress::Failed(failed, why) => {
                let Some(letter) = self.queued.iter_mut().find(|letter| letter.is(failed)) else { return false };
                let letter = Rc::make_mut(letter);
                letter.due = now + pause_after(letter.failures);
                letter.is_paused = true;
                let since = letter.failing.as_ref().map_or(now, |failing| failing.since);
                letter.failing = Some(Box::new(Failing { since, error: why.clone() }));
                letter.failures = letter.failures.saturating_add(1);
                letter.renewals = 0;
                true
            }
            ChannelProgress::TooOld { letter: first, horizon, epoch } => {
                let Some([old, _]) = first.number else { return false };
                if !self.queued.iter().any(|letter| letter.is(first)) {
                    return false;
                }
                // The horizon of a popular receiver moves on meanwhile, so each further attempt leaves more room.
                let ahead_micros = 1_000 * (pause_after(first.renewals) - PAUSES[0]) as u64;
                let now_micros = (now as u64).saturating_mul(1_000);
                let least = now_micros.max(*horizon).saturating_add(ahead_micros);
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
