//! How a host gives states to others.
//!
//! | the host | offers the state to | and if none takes it |
//! |---|---|---|
//! | returns a key | the owner | starts the key again |
//! | cannot read the state | each other host, by rank | keeps the bytes, and fails the key's messages |
//! | drains | each other host, by rank | loses the state |
//!
//! A host that may take the state later is passed for now, and asked again.

use std::{ops::Bound, time::Duration};

use bytes::Bytes;

use super::{
    Closing, FAILURE_PAUSE, HeldKey, Host, InstancePhase, NO_HEIR, Origin, Output, Time,
    records::{Restoring, Returning, StoppedState},
};
use crate::{
    identity::Nid,
    keys::{
        parts::{check_state_length, offered_part, part_at},
        wire::{Answer, Handover, Question, Term},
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

/// How long a host tries to start a key with the only copy of its state. A guess: longer than most outages of a database. After that, a state
/// that its constructor always refuses no longer blocks its key.
const RESTORING_TIME: Duration = Duration::from_mins(10);

/// The longest pause between these attempts. Each reads the state, which keeps the ties in it from breaking.
const MAX_RESTORING_PAUSE: Duration = Duration::from_secs(5);

/// How many keys a step looks at. A guess: they take a fraction of a millisecond.
const MAX_SCANNED: usize = 4_096;

/// Returns the pause before the next start of a state whose starts have failed for this long.
fn restoring_pause(failing: Duration) -> Duration {
    (failing / 2).clamp(FAILURE_PAUSE, MAX_RESTORING_PAUSE)
}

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
        restoring.due = Some(now + restoring_pause(failing));
        held.phase = InstancePhase::Stopped(StoppedState::new(restoring.state.clone()));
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
            match self.keys.get(&key).map(|held| &held.phase) {
                Some(InstancePhase::Stopped(stopped)) if time.now < stopped.due && !self.is_draining => {
                    self.unoffered.insert(key);
                }
                _ => self.offer_state(time, &key),
            }
        }
    }

    /// Offers the only copy of a state that this host cannot read to the others. Returns false if the host has no such state.
    pub(super) fn offer_unreadable(&mut self, time: Time, key: &Text, why: &str) -> bool {
        let Some(held) = self.keys.get_mut(key) else { return false };
        let is_stored = self.config.has_store && matches!(held.phase, InstancePhase::Starting { giver: None, .. });
        let state = self.restoring.remove(key).map(|restoring| restoring.state);
        let Some(state) = state.or_else(|| is_stored.then(|| Bytes::new().into())) else { return false };
        let mut stopped = StoppedState::new(state);
        stopped.unreadable = Some(why.to_owned());
        held.phase = InstancePhase::Stopped(stopped);
        self.offer_state(time, key);
        true
    }

    /// Offers the state of a stopped key to the next host that may take it.
    pub(super) fn offer_state(&mut self, time: Time, key: &Text) {
        let Some(&mut HeldKey { hash, term, birth, phase: InstancePhase::Stopped(ref mut stopped) }) =
            self.keys.get_mut(key)
        else {
            return;
        };
        let handover = match stopped.unreadable {
            _ if self.is_draining => Handover::Final,
            Some(_) => Handover::Trial,
            None => Handover::Return,
        };
        let may_take = |host: &Nid| {
            *host != self.me
                && !stopped.deferrals.contains(host)
                && !stopped.refusals.contains(&(*host, self.view.hosting_of(host), handover))
        };
        let next = match handover {
            Handover::Return => self.view.owner(hash).filter(may_take),
            Handover::Trial | Handover::Final => self.view.first_host(hash, may_take),
        };
        let length = stopped.state.bytes().len();
        match next {
            None if !stopped.deferrals.is_empty() => {
                stopped.deferrals.clear();
                self.unoffered.insert(key.clone());
            }
            None => {
                let why = stopped.refusal.clone().unwrap_or_else(|| NO_HEIR.to_owned());
                self.stop_offering(time, key, handover, why);
            }
            Some(_) if let Err(why) = check_state_length(length) => self.stop_offering(time, key, handover, why),
            Some(host) => {
                let number = self.last_number + 1;
                let state = offered_part(&stopped.state);
                self.unreadable.remove(key);
                self.ask(host, Question::Take { key: key.clone(), number, term, birth, handover, length, state });
            }
        }
    }

    /// Deals with a state that finds no other host for this reason.
    fn stop_offering(&mut self, time: Time, key: &Text, handover: Handover, why: String) {
        let Some(HeldKey { phase: InstancePhase::Stopped(stopped), .. }) = self.keys.get(key) else { return };
        match handover {
            Handover::Return => self.keep(time, key),
            Handover::Trial if self.unreadable.insert(key.clone()) => {
                self.outputs.push_back(Output::Unreadable(key.clone(), stopped.unreadable.clone().unwrap_or(why)));
                self.outputs.push_back(Output::Changed(key.clone()));
            }
            Handover::Trial => {}
            Handover::Final => self.lose(key, why),
        }
    }

    fn lose(&mut self, key: &Text, why: String) {
        if let Some(HeldKey { phase: InstancePhase::Stopped(stopped), .. }) = self.keys.get(key) {
            self.outputs.push_back(Output::Lost(key.clone(), why, Some(stopped.state.clone())));
            self.release(key);
        }
    }

    /// Drops the state of a key if no host can read it.
    pub(super) fn discard(&mut self, key: &Text) {
        if self.unreadable.contains(key) {
            self.lose(key, "no host could read it, and an operator has dropped it".to_owned());
        }
    }

    /// Starts a stopped key on this host.
    fn keep(&mut self, time: Time, key: &Text) {
        if let Some(HeldKey { birth, phase: InstancePhase::Stopped(stopped), .. }) = self.keys.get(key) {
            self.restore(time, key, *birth, stopped.state.clone());
        }
    }

    /// Starts a key with the only copy of its state.
    pub(super) fn restore(&mut self, time: Time, key: &Text, birth: Term, state: Packed) {
        let since = self.restoring.get(key).map_or(time.now, |restoring| restoring.since);
        self.restoring.insert(key.clone(), Restoring { state: state.clone(), since, due: None });
        self.start(time, key, None, Some(birth), Origin::State(state));
    }

    /// Answers the question for a part of the state that the instance of a term has left.
    pub(super) fn part_of_state(&self, key: &Text, former_term: Term, offset: usize) -> Answer {
        match self.keys.get(key) {
            Some(HeldKey { term, phase: InstancePhase::Stopped(stopped), .. }) if *term == former_term => {
                part_at(&stopped.state, offset)
            }
            _ => Answer::Refused,
        }
    }

    /// Takes a host's answer to an offer.
    pub(super) fn note_fate(&mut self, time: Time, key: Text, (host, handover): (Nid, Handover), answer: Answer) {
        let Some(HeldKey { phase: InstancePhase::Stopped(stopped), .. }) = self.keys.get_mut(&key) else { return };
        let failing = time.now.saturating_sub(stopped.failing_since.unwrap_or(time.now));
        let lasting = match answer {
            Answer::Taken => {
                self.release(&key);
                return self.departures.add(key);
            }
            Answer::Full(_) | Answer::Failed(_) if handover == Handover::Trial && failing < RESTORING_TIME => {
                stopped.failing_since.get_or_insert(time.now);
                stopped.due = time.now + restoring_pause(failing);
                None
            }
            Answer::Full(most) => Some(format!("each other host has as many instances as it may have, such as {most}")),
            Answer::Failed(why) | Answer::Unreadable(why) => Some(why),
            _ if handover == Handover::Return => Some("its owner is not ready".to_owned()),
            // the host is not ready, or this one has yet to hear that it drains
            _ => None,
        };
        if let Some(why) = lasting {
            stopped.refusals.insert((host, self.view.hosting_of(&host), handover));
            stopped.refusal = (handover == Handover::Final).then_some(why);
        } else {
            stopped.deferrals.insert(host);
        }
        self.offer_state(time, &key);
    }
}
