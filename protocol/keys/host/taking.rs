//! How a host takes the state of a key from another one.
//!
//! ```text
//! the giver            this host                           each host of a higher rank
//! Take            ->   holds the key from now on
//!                      Claim                          ->   lists the key for this host
//! a part          <-   Read, until the state is whole
//!                 <-   Taken: at once if the giver drains, and otherwise once the key has started
//! ```
//!
//! The giver holds the key until then, and each higher host knows of this one afterwards. So no host finds the key absent meanwhile.

use std::time::Duration;

use super::{
    HeldKey, Host, InstancePhase, Origin, Output, Time,
    records::{Arrival, Offer},
};
use crate::{
    identity::Nid,
    keys::{
        names::hash_of,
        view::outranks,
        wire::{Answer, Handover, MAX_STATE_BYTES, Question, Term},
    },
    packed::Packed,
    value::Text,
};

impl Host {
    /// Returns the answer to an offer that the host has had before, or that a later one has replaced.
    pub(super) fn earlier_answer(&mut self, now: Duration, giver: Nid, key: &Text, number: u64) -> Option<Answer> {
        let earlier = self.peers.get_mut(&giver)?.offers.get_mut(key).filter(|earlier| number <= earlier.number)?;
        earlier.asked_at = now;
        Some(earlier.answer.clone())
    }

    /// Answers a new offer of a state.
    pub(super) fn take(&mut self, time: Time, key: &Text, number: u64, birth: Term, arrival: Arrival) -> Answer {
        let hash = hash_of(key);
        let giver = arrival.giver;
        let is_in_rank = arrival.handover != Handover::Return || self.view.owner(hash) == Some(self.me);
        let answer = match self.keys.get(key) {
            // after a verdict, the instance that runs wins
            Some(HeldKey { phase: InstancePhase::Open { .. }, .. }) => Answer::Taken,
            Some(_) => Answer::Refused,
            None if !self.is_ready() || !is_in_rank => Answer::Refused,
            None if self.keys.len() >= self.config.max_keys => Answer::Full(self.config.max_keys as u64),
            None if arrival.state.length() > MAX_STATE_BYTES => Answer::Failed("the state is too large".to_owned()),
            None => Answer::Later,
        };
        let Some(peer) = self.peers.get_mut(&giver) else { return Answer::Later };
        peer.offers.insert(key.clone(), Offer { number, answer: answer.clone(), asked_at: time.now });
        if answer != Answer::Later {
            return answer;
        }
        let mut arrival = Box::new(arrival);
        for host in Vec::from_iter(
            self.view.hosts().filter(|host| **host != self.me && outranks(host, &self.me, hash)).copied(),
        ) {
            arrival.claims.insert(self.ask(host, Question::Claim { key: key.clone() }));
        }
        let held = HeldKey { hash, term: arrival.former_term, birth, phase: InstancePhase::Arriving(arrival) };
        self.keys.insert(key.clone(), held);
        self.continue_arrival(time, key);
        self.earlier_answer(time.now, giver, key, number).unwrap_or(Answer::Later)
    }

    /// Notes that a question of an arrival has its answer, or needs none because its host is gone. A `Read` has to bring a `part`.
    pub(super) fn note_arrival_answer(&mut self, time: Time, key: &Text, token: u64, part: Option<&Packed>) {
        let Some(HeldKey { phase: InstancePhase::Arriving(arrival), .. }) = self.keys.get_mut(key) else { return };
        if arrival.reading == Some(token) {
            arrival.reading = None;
            if !part.is_some_and(|part| arrival.state.add(part)) {
                return self.abandon_arrival(key);
            }
        }
        arrival.claims.remove(&token);
        self.continue_arrival(time, key);
    }

    /// Reads the next part of a state, or starts its key once nothing is missing.
    fn continue_arrival(&mut self, time: Time, key: &Text) {
        let Some(HeldKey { birth, phase: InstancePhase::Arriving(arrival), .. }) = self.keys.get_mut(key) else {
            return;
        };
        let giver = arrival.giver;
        if let Some(offset) = arrival.state.missing() {
            if arrival.reading.is_some() {
                return;
            }
            if !self.peers.contains_key(&giver) {
                return self.abandon_arrival(key);
            }
            arrival.reading = Some(self.last_number + 1);
            let read = Question::Read { key: key.clone(), term: arrival.former_term, offset };
            self.ask(giver, read);
        } else if arrival.claims.is_empty() {
            let birth = *birth;
            let state = std::mem::take(&mut arrival.state).into_state();
            if arrival.handover == Handover::Final {
                self.conclude_take(Some(giver), key, Answer::Taken);
                self.outputs.push_back(Output::Changed(key.clone()));
                self.restore(time, key, birth, state);
            } else {
                self.start(time, key, Some(giver), Some(birth), Origin::State(state));
            }
        }
    }

    /// Lets go of a key whose giver is gone, or no longer offers the state.
    fn abandon_arrival(&mut self, key: &Text) {
        if let Some(HeldKey { phase: InstancePhase::Arriving(arrival), .. }) = self.keys.get(key) {
            self.conclude_take(Some(arrival.giver), key, Answer::Refused);
            self.release(key);
        }
    }

    /// Notes the answer for the giver of a state.
    pub(super) fn conclude_take(&mut self, giver: Option<Nid>, key: &Text, answer: Answer) {
        if let Some(offer) = giver.and_then(|giver| self.peers.get_mut(&giver)?.offers.get_mut(key)) {
            offer.answer = answer;
        }
    }
}
