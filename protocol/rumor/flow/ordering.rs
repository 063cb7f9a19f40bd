//! Passes the rumors of other origins on in their order, and seeks those that are missing.

use std::{ops::Bound, time::Duration};

use super::{
    interface::{Context, Host, Output, Question, Reply},
    machine::Flow,
    positions::{Position, PositionRecord},
};
use crate::{
    peer_id::PeerId,
    rumor::{Arrival, Content, Extent, Id, Place, Step, history::stay::StayClaim},
    time::{Micros, micros},
};

/// For how many ticks an origin is asked once per tick for a missing rumor. It is then asked ten times less often. A guess.
const EAGER_TICKS: u32 = 50;

/// The ticks between two further requests, and between two to an origin that has ended and is silent. Both are guesses.
const PAUSE_TICKS: u32 = 10;
const SILENT_PAUSE_TICKS: u32 = 100;

/// An age that no rumor has.
const BEFORE_EVERY_RUMOR: Duration = Duration::from_secs(1 << 32);

impl<P: PeerId, T, W> Flow<P, T, W> {
    /// Takes a rumor that has a place. Returns it if nothing is ahead of it.
    pub(super) fn arrived<M: Content>(
        &mut self,
        context: &mut Context<'_, P, M, impl Host<P, T, W>>,
        id: &Id<P>,
        mut arrival: Arrival<T>,
        replayed: u64,
    ) -> Option<T> {
        let Id::Numbered { origin, incarnation, sequence } = *id else { return arrival.rumor };
        let place = arrival.place;
        let sequence = sequence_at(place, incarnation, sequence);
        let held = context.gossip.store.get(id);
        let pause = held.and_then(|held| held.message.predecessor()).map(|(_, pause)| pause);
        let born = held.map_or(micros(context.now), |held| held.born);
        let mut record = PositionRecord::new(origin, place.after(sequence, arrival.messages), born);
        let is_next = !context.host.is_stopping()
            && context.host.has_room_for(origin)
            && self.order.pass_if_next(origin, sequence, &arrival, context.gossip);
        // the birth of the rumor before it, if no member retains that any more
        let expired = pause.map(|pause| born - micros(pause)).filter(|born| has_expired(context, *born));
        if !is_next {
            self.revoke_if_disproved(context, &record);
            let previous = record.rumor(place.previous);
            if place.previous > 0 && !context.gossip.knows(&previous) {
                match expired.map(|born| context.gossip.claim(&previous, born)) {
                    Some(StayClaim::Earlier) => context.gossip.move_cursor(&previous, StayClaim::Earlier),
                    Some(StayClaim::Owed | StayClaim::Doubtful) => record.expired = place.previous,
                    None => {}
                }
                self.count_from_position(context, record.key());
            }
        }
        if place.life == incarnation {
            self.positions.advance(record);
        }
        if is_next {
            return arrival.rumor;
        }
        context.gossip.postpone(id);
        // A node that stops refuses the rumors that it has not promised. It promises none after one of these, which would leave a hole.
        let is_promised = !context.host.is_stopping() || self.order.precedes_promised(origin, place.life, sequence);
        if is_promised && let Some(rumor) = arrival.rumor.as_mut() {
            context.host.promise(rumor);
        }
        let replayed = match expired {
            Some(_) => 0,
            None if context.gossip.config.replay => place.previous,
            None if replayed > 0 && precedes_retained(context, &record.rumor(replayed)) => 0,
            None => replayed,
        };
        self.order.add_after(context.now, origin, sequence, arrival, replayed);
        if is_promised {
            self.order.note_promise(origin, place.life, sequence);
        }
        None
    }

    /// Lets the order report the rumors that the spreading has found doubtful, each in its turn.
    fn take_doubtful<M: Content, H>(&mut self, context: &mut Context<'_, P, M, H>) {
        let doubtful = context.gossip.traffic.as_deref_mut().map(|traffic| std::mem::take(&mut traffic.doubtful));
        for (id, Extent { life, previous, number, messages }) in doubtful.into_iter().flatten() {
            let Id::Numbered { origin, incarnation, sequence } = id else { continue };
            let place = Place { life, previous, number };
            let arrival = Arrival { place, messages, bytes: 0, rumor: None };
            self.order.add(context.now, origin, sequence_at(place, incarnation, sequence), arrival);
        }
    }

    /// Undoes what a witness has claimed, if the origin has started an earlier rumor since. A lie can thus silence no origin.
    fn revoke_if_disproved<M, H>(&mut self, context: &mut Context<'_, P, M, H>, actual: &PositionRecord<P>) {
        let is_disproved = self.positions.get(actual.key()).is_some_and(|claimed| {
            let is_younger = actual.born > claimed.born.saturating_add(micros(context.gossip.config.transit));
            claimed.is_hearsay && actual.place.previous <= claimed.place.previous && is_younger
        });
        if is_disproved {
            self.positions.forget(actual.key());
            self.order.revoke(actual.origin, actual.place.life);
            context.gossip.seen.revoke_pass(actual.key());
        }
    }

    /// Lets the order count lost messages from the position of a life, if this node knows nothing after that.
    fn count_from_position<M: Content, H>(&mut self, context: &Context<'_, P, M, H>, key: (P, u64)) {
        if let Some(known) = self.positions.get(key)
            && !context.gossip.knows(&known.rumor(known.place.previous + 1))
        {
            self.order.count_from(known.origin, known.place, &context.gossip.config);
        }
    }

    /// Makes the order wait for the last rumor of a position, and report a gap if that does not come. Returns whether it has room.
    pub(super) fn expect<M: Content, H>(&mut self, context: &Context<'_, P, M, H>, record: &PositionRecord<P>) -> bool {
        if self.order.refuses(&record.last_rumor(), &context.gossip.config) {
            return false;
        }
        self.count_from_position(context, record.key());
        let arrival = Arrival { place: record.place, messages: 0, bytes: 0, rumor: None };
        self.order.add(context.now, record.origin, record.place.previous + 1, arrival);
        true
    }

    /// Answers an origin that has come so far.
    pub(super) fn progress<M: Content>(
        &mut self,
        context: &mut Context<'_, P, M, impl Host<P, T, W>>,
        position: Position<P>,
    ) -> Reply<P> {
        let record = PositionRecord::stated(position, context.now);
        let id = record.last_rumor();
        let mut lacks = false;
        if !context.gossip.knows(&id) {
            self.to_seek.push(id.clone());
            if context.gossip.has_entered() && is_believed(context, &id) {
                context.gossip.note_age(context.now, &id, position.age);
                lacks = !context.gossip.knows(&id);
            }
        }
        if lacks {
            self.expect(context, &record);
        }
        if lacks || self.order.holds_up_to(&id) {
            Reply::Behind(self.order.progress(position.origin))
        } else {
            Reply::Reached
        }
    }

    /// Asks an origin how far it had come before this node's stay, and for its writes, if a gap is about to count its rumors.
    fn ask_for_dates<M: Content>(
        &mut self,
        context: &Context<'_, P, M, impl Host<P, T, W>>,
        origin: P,
    ) -> Option<Output<P, T, W>> {
        if !self.order.begin_dating(context.now, origin, &context.gossip.config) {
            return None;
        }
        let (id @ Id::Numbered { incarnation, sequence, .. }, _) = self.order.missing(origin)? else { return None };
        let is_missing = sequence > 0 && !context.gossip.knows(&id);
        if is_missing && context.host.can_ask(origin) && !context.host.has_ended(origin, incarnation) {
            let age = context.gossip.length_of_stay(context.now).unwrap_or(BEFORE_EVERY_RUMOR);
            return Some(Output::Ask { to: origin, question: Question::EarlierPositions { age } });
        }
        let is_answered = true;
        self.order.note_end_of_dating(origin, is_answered);
        None
    }

    pub(super) fn poll_order<M: Content>(
        &mut self,
        context: &mut Context<'_, P, M, impl Host<P, T, W>>,
    ) -> Option<Output<P, T, W>> {
        if !context.gossip.is_in_group() {
            let (origin, step) = self.order.step_after_stay(context.now, context.gossip)?;
            return Some(output_of(origin, step));
        }
        self.take_doubtful(context);
        while let Some(origin) = self.order.first_origin(self.cursor) {
            self.cursor = Bound::Included(origin);
            if context.host.has_room_for(origin) {
                if let Some(question) = self.ask_for_dates(context, origin) {
                    return Some(question);
                }
                let config = context.gossip.config.clone();
                if let Some(step) = self.order.next_of(context.now, origin, &config, context.gossip) {
                    return Some(output_of(origin, step));
                }
            } else {
                self.lacks_room = true;
            }
            self.cursor = Bound::Excluded(origin);
        }
        self.cursor = Bound::Unbounded;
        None
    }

    /// Asks origins for the rumors that their later ones have waited for since a tick or longer.
    pub(super) fn seek_missing<M: Content>(&mut self, context: &Context<'_, P, M, impl Host<P, T, W>>) {
        let tick = context.gossip.config.tick;
        if context.now < self.last_sought + tick {
            return;
        }
        self.last_sought = context.now;
        self.sought.retain(|origin| self.order.missing(*origin).is_some());
        for origin in self.order.origins().into_iter().rev() {
            let Some((id @ Id::Numbered { incarnation, sequence, .. }, since)) = self.order.missing(origin) else {
                continue;
            };
            let position = self.positions.get((origin, incarnation));
            let is_expired = |known: &PositionRecord<P>| {
                sequence <= known.expired || sequence <= known.place.previous && has_expired(context, known.born)
            };
            // no member may send it any more, so it needs no answer of its origin
            if position.is_some_and(is_expired) {
                self.order.denied(&id);
            }
            if awaits_rejoin(context) {
                continue;
            }
            // nobody can be asked, and the rumor holds up those of the origin's next process
            if !context.host.can_ask(origin) && self.order.holds_later_life(origin, incarnation) {
                self.order.denied(&id);
            }
            let waited = context.now.saturating_sub(since);
            // a farewell says as much as a closed port
            if context.host.has_left(origin) && waited >= context.gossip.lateness() {
                if self.note_denial_of_ended(context, origin, &id) {
                    self.to_seek_among_members.push(id);
                }
                continue;
            }
            let ticks = waited.div_duration_f64(tick) as u32;
            let is_gone = context.host.has_ended(origin, incarnation)
                && !context.host.can_ask(origin)
                && !self.order.has_denied(origin);
            let pause = if is_gone { SILENT_PAUSE_TICKS } else { PAUSE_TICKS };
            // each rumor takes its own path, so one that is overtaken may still come
            if waited >= context.gossip.lateness() && (ticks < EAGER_TICKS || ticks.is_multiple_of(pause)) {
                self.to_seek.push(id);
                self.sought.insert(origin);
            }
        }
    }

    /// Notes that an origin has not sent a missing rumor. Returns whom to ask instead.
    pub(super) fn denied<M: Content>(
        &mut self,
        context: &Context<'_, P, M, impl Host<P, T, W>>,
        id: &Id<P>,
        is_refusal: bool,
    ) -> Option<Output<P, T, W>> {
        let Id::Numbered { origin, incarnation, .. } = *id else { return None };
        if is_refusal || context.host.has_ended(origin, incarnation) {
            let is_first = self.note_denial_of_ended(context, origin, id);
            return is_first.then(|| Output::SeekAmongMembers(id.clone()));
        }
        self.order.denied(id);
        None
    }

    /// Notes that an origin cannot supply a rumor, because it has ended. Returns whether that is new.
    fn note_denial_of_ended<M>(
        &mut self,
        context: &Context<'_, P, M, impl Host<P, T, W>>,
        origin: P,
        id: &Id<P>,
    ) -> bool {
        let is_first = !self.order.has_denied(origin);
        let since = context.now.saturating_sub(context.gossip.config.retained_age);
        if context.host.misses_another(origin, since) {
            self.order.denied_in_partition(id);
        } else {
            self.order.denied(id);
        }
        is_first
    }

    /// Takes the answer to the [question for dates](Self::ask_for_dates), and leaves the messages from before this node's entry out of the gap.
    pub(super) fn count_from_entry<M: Content, H>(
        &mut self,
        context: &Context<'_, P, M, H>,
        origin: P,
        positions: Vec<Position<P>>,
    ) {
        // a delayed answer makes rumors look younger, so that none that is owed is left out
        let mut records = positions.into_iter().map(|position| PositionRecord::stated(position, context.now));
        let is_earlier =
            |record: &PositionRecord<P>| context.gossip.claim(&record.last_rumor(), record.born) == StayClaim::Earlier;
        if let Some(record) = records.find(|record| record.origin == origin && is_earlier(record)) {
            let knows_next = context.gossip.knows(&record.rumor(record.place.previous + 1));
            self.order.count_at_least_from(origin, record.place, knows_next, &context.gossip.config);
        }
    }
}

fn output_of<P, T, W>(origin: P, step: Step<T>) -> Output<P, T, W> {
    match step {
        Step::Perform(rumor) => Output::Perform(rumor),
        Step::Gap(missed) => Output::Gap { origin, missed },
        Step::Skip(rumor) => Output::Skip(rumor),
    }
}

/// Returns the sequence of a rumor in the life of its place. An origin that has had to take a later life gives one more rumor a place in
/// the earlier one.
const fn sequence_at(place: Place, incarnation: u64, sequence: u64) -> u64 {
    if place.life == incarnation { sequence } else { place.previous + 1 }
}

/// Whether a rumor of this birth is older than members retain rumors.
pub(super) fn has_expired<P, M, H>(context: &Context<'_, P, M, H>, born: Micros) -> bool {
    born < micros(context.now) - micros(context.gossip.config.retained_age)
}

/// Whether the next rumor of its life that this node holds shows that a rumor has expired.
fn precedes_retained<P: PeerId, M: Content, H>(context: &Context<'_, P, M, H>, id: &Id<P>) -> bool {
    let store = &context.gossip.store;
    let Some(next) = store.between(Some(id), None).next() else { return false };
    let Some(held) = store.get(next) else { return false };
    let Some(((incarnation, sequence), pause)) = held.message.predecessor() else { return false };
    let is_not_later = matches!(*id, Id::Numbered { origin, incarnation: life, sequence: own }
        if next.origin() == Some(origin) && life == incarnation && own <= sequence);
    is_not_later && has_expired(context, held.born - micros(pause))
}

/// Whether this node has left its cluster, and goes on running. Members refuse its pulls until it rejoins, whatever they hold, so it
/// waits as one behind a partition does. A node that stops cannot wait, because it has to run the rumors that it has promised.
pub(super) fn awaits_rejoin<P, M, T, W>(context: &Context<'_, P, M, impl Host<P, T, W>>) -> bool {
    context.host.has_left_cluster() && !context.host.is_stopping()
}

/// Whether another node can have started this rumor.
pub(super) fn is_believed<P: PeerId, M: Content, T, W>(
    context: &Context<'_, P, M, impl Host<P, T, W>>,
    id: &Id<P>,
) -> bool {
    id.origin() != Some(context.gossip.me) && context.gossip.disbelieves(context.host, id).is_none()
}
