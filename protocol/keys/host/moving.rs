//! How a host gives states to others, and takes theirs.

use std::{ops::Bound, time::Duration};

use super::{
    Closing, FAILURE_PAUSE, HeldKey, Host, InstancePhase, NO_HEIR, Origin, Output, Time,
    records::{Offer, Restoring, Returning},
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

/// How many keys may be on their way back, which bounds those that a hanging constructor stops. A guess: those of one second.
const MAX_UNDER_WAY: usize = 200;

/// The pause before keys that owed answers are looked at again. A guess: the default deadline of a call.
const PASS_INTERVAL: Duration = Duration::from_secs(5);

/// How long a host tries to start a key again whose move has failed. A guess: longer than most outages of a database. After that, a state
/// that its constructor always refuses no longer blocks its key.
const RESTORING_TIME: Duration = Duration::from_mins(10);

/// The longest pause between these attempts. Each reads the state, which keeps the ties in it from breaking.
const MAX_RESTORING_PAUSE: Duration = Duration::from_secs(5);

/// How many keys a step looks at. A guess: they take a fraction of a millisecond.
const MAX_SCANNED: usize = 4_096;

/// How often constructors may fail with one state until a draining host gives it up. A guess.
const MAX_FAILURES: u32 = 3;

impl Host {
    /// Returns whether a step of the return is due soon.
    pub(super) fn is_returning(&self, now: Duration) -> bool {
        matches!(&self.returning, Returning::Pending(pass) if pass.due <= now + RETURN_INTERVAL)
    }

    /// Closes the next few instances whose keys have other owners. One that owes answers stays for now, because a move would end them.
    pub(super) fn return_keys(&mut self, now: Duration, is_answering: impl Fn(&Text) -> bool) {
        if !self.config.moves_state || self.keys.is_empty() {
            self.returning = Returning::Done;
        }
        // While a constructor fails, it would fail for further keys, too.
        let may_return = self.is_ready() && self.restoring.is_empty();
        let Returning::Pending(pass) = &mut self.returning else { return };
        if now < pass.due {
            return;
        }
        pass.due = now + RETURN_INTERVAL;
        pass.under_way
            .retain(|key| self.keys.get(key).is_some_and(|held| !matches!(held.phase, InstancePhase::Open { .. })));
        if !may_return || pass.under_way.len() >= MAX_UNDER_WAY {
            return;
        }
        let from = pass.after.take().map_or(Bound::Unbounded, Bound::Excluded);
        let mut strays = Vec::new();
        let mut last = None;
        for (key, held) in self.keys.range((from, Bound::Unbounded)).take(MAX_SCANNED) {
            last = Some(key);
            if held.term.number > pass.newest || self.view.owner(held.hash) == Some(self.me) {
                continue;
            }
            if is_answering(key) {
                pass.has_skipped = true;
                continue;
            }
            strays.push(key.clone());
            if strays.len() == MAX_RETURNS {
                break;
            }
        }
        pass.under_way.extend(strays.iter().cloned());
        match last {
            Some(last) => pass.after = Some(last.clone()),
            None if pass.has_skipped => self.returning = Returning::pass(now + PASS_INTERVAL, pass.newest),
            None => self.returning = Returning::Done,
        }
        for key in strays {
            self.close(&key, Closing::Moving);
        }
    }

    /// Plans a further start with the only copy of a state, whose constructor has failed. Returns false if the host has no such state, or
    /// gives it up.
    pub(super) fn restore_later(&mut self, now: Duration, key: &Text) -> bool {
        let (Some(restoring), Some(held)) = (self.restoring.get_mut(key), self.keys.get_mut(key)) else { return false };
        let failing = now.saturating_sub(restoring.since);
        if failing >= RESTORING_TIME {
            return false;
        }
        restoring.due = Some(now + (failing / 2).clamp(FAILURE_PAUSE, MAX_RESTORING_PAUSE));
        held.phase = InstancePhase::Stopped { state: restoring.state.clone(), failures: 0 };
        true
    }

    /// Makes the starts that are planned. A host that drains offers these states instead.
    pub(super) fn restore_states(&mut self, time: Time) {
        let is_due = |restoring: &Restoring| restoring.due.is_some_and(|due| self.is_draining || due <= time.now);
        let due = self.restoring.iter().filter(|(_, restoring)| is_due(restoring));
        for key in Vec::from_iter(due.map(|(key, _)| key.clone())) {
            if self.is_draining {
                self.restoring.remove(&key);
                self.offer_state(time, &key);
            } else {
                self.keep(time, &key);
            }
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
            None => self.keep_or_lose(time, key, NO_HEIR.to_owned()),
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
        if !self.is_draining {
            return self.keep(time, key);
        }
        if let Some(HeldKey { phase: InstancePhase::Stopped { state, .. }, .. }) = self.keys.get(key) {
            self.outputs.push_back(Output::Lost(key.clone(), why, Some(state.clone())));
            self.release(key);
        }
    }

    /// Starts a stopped key on this host.
    fn keep(&mut self, time: Time, key: &Text) {
        let Some(HeldKey { birth, phase: InstancePhase::Stopped { state, .. }, .. }) = self.keys.get(key) else {
            return;
        };
        let since = self.restoring.get(key).map_or(time.now, |restoring| restoring.since);
        self.restoring.insert(key.clone(), Restoring { state: state.clone(), since, due: None });
        self.start(time, key, None, Some(*birth), Origin::State(state.clone()));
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
