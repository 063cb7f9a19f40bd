//! How a host gives states to others, and takes theirs.

use std::{ops::Bound, time::Duration};

use super::{
    Closing, HeldKey, Host, InstancePhase, Origin, Output, Time,
    records::{Offer, Returning},
};
use crate::{
    identity::Nid,
    keys::{
        names::hash_of,
        wire::{Answer, MAX_STATE_BYTES, Question, Term},
    },
    packed::Packed,
    value::Text,
};

/// How many keys begin to return in one step, and the pause between steps. A guess: 200 a second do not show beside a host's work.
const MAX_RETURNS: usize = 20;
const RETURN_INTERVAL: Duration = Duration::from_millis(100);

/// How many keys a step looks at. A guess: they take a fraction of a millisecond.
const MAX_SCANNED: usize = 4_096;

/// How often constructors may fail with one state until a draining host gives it up. A guess.
const MAX_FAILURES: u32 = 3;

impl Host {
    /// Returns whether a step of the return is due soon.
    pub(super) fn is_returning(&self, now: Duration) -> bool {
        matches!(self.returning, Returning::Pending { due, .. } if due <= now + RETURN_INTERVAL)
    }

    /// Closes the next few instances whose keys have other owners.
    pub(super) fn return_keys(&mut self, now: Duration) {
        if !self.config.moves_state || self.keys.is_empty() {
            self.returning = Returning::Done;
        }
        let Returning::Pending { due, after } = &self.returning else { return };
        if now < *due || !self.is_ready() {
            return;
        }
        let from = after.as_ref().map_or(Bound::Unbounded, Bound::Excluded);
        let mut strays = Vec::new();
        let mut last = None;
        for (key, held) in self.keys.range::<Text, _>((from, Bound::Unbounded)).take(MAX_SCANNED) {
            last = Some(key);
            if self.view.owner(held.hash) != Some(self.me) {
                strays.push(key.clone());
            }
            if strays.len() == MAX_RETURNS {
                break;
            }
        }
        self.returning = match last {
            Some(last) => Returning::Pending { due: now + RETURN_INTERVAL, after: Some(last.clone()) },
            None => Returning::Done,
        };
        for key in strays {
            self.close(&key, Closing::Moving);
        }
    }

    pub(super) fn offer_states(&mut self, time: Time) {
        for key in std::mem::take(&mut self.unoffered) {
            self.offer_state(time, &key);
        }
    }

    /// Offers the state of a stopped key to its owner.
    pub(super) fn offer_state(&mut self, time: Time, key: &Text) {
        let Some(HeldKey { hash, term, birth, phase: InstancePhase::Stopped { state, .. } }) = self.keys.get(key)
        else {
            return;
        };
        let bytes = state.bytes().len();
        match self.view.owner(*hash).filter(|owner| *owner != self.me) {
            None => self.keep_or_lose(time, key, "no other host is left to take it".to_owned()),
            Some(_) if bytes > MAX_STATE_BYTES => {
                self.keep_or_lose(time, key, format!("it has {bytes} bytes, and may have {MAX_STATE_BYTES}"));
            }
            Some(owner) => {
                let number = self.last_number + 1;
                self.ask(
                    owner,
                    Question::Take { key: key.clone(), number, term: *term, birth: *birth, state: state.clone() },
                );
            }
        }
    }

    /// Starts a key again whose state finds no other host, unless this one drains.
    fn keep_or_lose(&mut self, time: Time, key: &Text, why: String) {
        let Some(HeldKey { birth, phase: InstancePhase::Stopped { state, .. }, .. }) = self.keys.get(key) else {
            return;
        };
        if self.is_draining {
            self.outputs.push_back(Output::Lost(key.clone(), why));
            self.release(key);
        } else {
            self.start(time, key, None, Some(*birth), Origin::State(state.clone()));
        }
    }

    /// Takes the answer to an offer.
    pub(super) fn note_fate(&mut self, time: Time, key: Text, answer: Answer) {
        let Some(HeldKey { phase: InstancePhase::Stopped { failures, .. }, .. }) = self.keys.get_mut(&key) else {
            return;
        };
        let why = match answer {
            Answer::Taken => return self.release(&key),
            Answer::Failed(why) => {
                *failures += 1;
                why
            }
            _ => String::new(),
        };
        if self.is_draining && *failures < MAX_FAILURES {
            self.unoffered.insert(key);
        } else {
            self.keep_or_lose(time, &key, why);
        }
    }

    /// Answers the offer of a state.
    pub(super) fn take(
        &mut self,
        time: Time,
        giver: Nid,
        number: u64,
        key: &Text,
        birth: Term,
        state: &Packed,
    ) -> Answer {
        let Some(peer) = self.peers.get_mut(&giver) else { return Answer::Later };
        if let Some(earlier) = peer.offers.get_mut(key).filter(|earlier| number <= earlier.number) {
            earlier.asked_at = time.now;
            return earlier.answer.clone();
        }
        let is_owner = self.is_ready() && self.view.owner(hash_of(key)) == Some(self.me);
        let answer = match self.keys.get(key) {
            // after a verdict, the instance that runs wins
            Some(HeldKey { phase: InstancePhase::Open { .. }, .. }) => Answer::Taken,
            None if is_owner && self.keys.len() >= self.config.max_keys => {
                Answer::Failed(format!("the next host has its {} instances already", self.config.max_keys))
            }
            None if is_owner => {
                self.start(time, key, Some(giver), Some(birth), Origin::State(state.clone()));
                Answer::Later
            }
            Some(_) | None => Answer::Refused,
        };
        if let Some(peer) = self.peers.get_mut(&giver) {
            peer.offers.insert(key.clone(), Offer { number, answer: answer.clone(), asked_at: time.now });
        }
        answer
    }

    /// Notes the outcome of the constructor that has got a giver's state.
    pub(super) fn conclude_take(&mut self, giver: Option<Nid>, key: &Text, answer: Answer) {
        if let Some(offer) = giver.and_then(|giver| self.peers.get_mut(&giver)?.offers.get_mut(key)) {
            offer.answer = answer;
        }
    }
}
