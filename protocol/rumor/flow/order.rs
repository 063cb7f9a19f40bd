//! [`Order`]: holds a rumor back until the earlier ones of its origin have been run, or are known to be lost.
//!
//! ```text
//! a rumor is new                    add      it waits behind the earlier ones of its origin
//! the one before it has run         next  -> Perform
//! it has waited for a tick          missing  the driver asks the origin for the one before it
//! the origin has not, or is dead    denied   after a few of these, in which comparisons go on: next -> Gap, Perform
//! ```
//!
//! A rumor names its predecessor ([`Place`]), because the numbers of an origin have holes: the news of membership use them, too, and
//! need no order. If the former process of the member has run the predecessor, the rumor waits for the last one that this process
//! left out. If the predecessor is from before the member's [stay](crate::rumor::history::stay), the rumor waits for the last one with replay.
//! While an origin is cut off, its missing rumor may still come, so the later ones wait for as long as rumors are retained.

use std::{collections::BTreeMap, ops::Bound, time::Duration};

use super::{place::Place, writes::Writes};
use crate::{
    peer_id::PeerId,
    rumor::{Content, Gossip, GossipConfig, Id, MessageCount},
};

/// How often an origin has to deny a rumor until it counts as lost. A guess: comparisons find a rumor within as many ticks if any member
/// holds it.
const DENIALS: u8 = 8;

/// How often a silent origin is asked for the dates of its rumors. A guess.
const MAX_DATE_QUESTIONS: u8 = 2;

/// How many messages an origin can be ahead of its first peers. A guess: what a stream brings while one rumor spreads.
const MAX_MESSAGES_AHEAD: u64 = 8_192;

/// How many missing rumors are looked at one by one, to count a gap.
const MAX_COUNTED_RUMORS: usize = 1 << 16;

/// A new rumor. `T` is what runs it.
#[derive(Debug)]
pub struct Arrival<T> {
    /// Its place.
    pub place: Place,
    /// The number of its messages.
    pub messages: u64,
    /// The memory that it takes.
    pub bytes: usize,
    /// What runs it, or `None` if it only says that its predecessor exists.
    pub rumor: Option<T>,
}

/// What a member does next.
#[derive(Debug, PartialEq, Eq)]
pub enum Step<T> {
    /// Run this rumor.
    Perform(T),
    /// Report that this many messages of the origin are lost.
    Gap(u64),
    /// Drop this rumor, which has been reported as lost.
    Skip(T),
}

/// The rumors of one group that a member holds back.
#[derive(Debug)]
pub struct Order<P, T> {
    /// By life and sequence. No origin is without one.
    held: BTreeMap<P, HeldBack<T>>,
    /// By origin and life. Lives have no order among them, because rumors of an earlier one can come at any time.
    done: BTreeMap<(P, u64), Done>,
    count: usize,
    bytes: usize,
}

#[derive(Debug)]
struct HeldBack<T> {
    rumors: BTreeMap<(u64, u64), EarlyRumor<T>>,
    /// Since when the first of them has been the first, and how often its predecessor was denied since.
    since: Duration,
    denials: u8,
    dating: Dating,
    /// The last of them that the node runs even if it stops.
    promised: Option<(u64, u64)>,
    /// What the origin has said to be writes of values.
    writes: Writes,
}

/// How far the origin has been asked which of the missing rumors precede the stay. Without its answer, a gap counts these, too.
#[derive(Clone, Copy, Debug)]
enum Dating {
    Due { failures: u8 },
    Asked { failures: u8 },
    Over,
}

impl<T> HeldBack<T> {
    fn since(now: Duration) -> HeldBack<T> {
        HeldBack {
            rumors: BTreeMap::new(),
            since: now,
            denials: 0,
            dating: Dating::Due { failures: 0 },
            promised: None,
            writes: Writes::default(),
        }
    }

    /// Notes that another rumor is the first now.
    fn begin_wait(&mut self, now: Duration) {
        self.since = now;
        self.denials = 0;
        self.dating = Dating::Due { failures: 0 };
    }

    fn may_still_come(&self, now: Duration, config: &GossipConfig) -> bool {
        self.denials < DENIALS && now.saturating_sub(self.since) < config.retained_age
    }
}

#[derive(Debug)]
struct EarlyRumor<T> {
    /// Its `previous` becomes the rumor that it really waits for, or 0. One with messages and without a rumor is doubtful.
    arrival: Arrival<T>,
    /// The sequence of the last rumor with replay before it, or 0.
    replayed: u64,
    /// Whether a gap has counted it.
    is_counted: bool,
}

/// How far the rumors of one life of an origin have been run.
#[derive(Clone, Copy, Debug, Default)]
struct Done {
    /// The number of the next message, if it is known.
    number: Option<u64>,
    /// The sequence of the last rumor that was run.
    sequence: u64,
    /// The rumors up to this sequence that have not come yet were reported as lost.
    lost: u64,
    /// Whether a rumor has gone ahead of a missing one, which no later stay may replay.
    has_overtaken: bool,
    /// Whether a gap has counted all earlier messages of the life, also those from before the stay.
    has_counted_earlier: bool,
}

impl Done {
    fn counting_from(number: u64) -> Done {
        Done { number: Some(number), ..Done::default() }
    }

    fn overtaken_by(sequence: u64) -> Done {
        Done { sequence, has_overtaken: true, ..Done::default() }
    }

    /// Notes that a rumor is run, or reported as doubtful.
    fn advance<P: Copy>(
        &mut self,
        origin: P,
        sequence: u64,
        place: Place,
        messages: u64,
        past: &mut impl PastRumors<P>,
    ) {
        if place.previous + 1 < sequence {
            past.pass((origin, place.life), MessageCount { sequence: sequence - 1, messages: place.number });
        }
        let next = Id::Numbered { origin, incarnation: place.life, sequence: sequence + 1 };
        self.number = (past.part(&next) == StreamPart::Present).then_some(place.number + messages);
        self.sequence = self.sequence.max(sequence);
    }
}

/// The part of its stream to which a rumor belongs.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum StreamPart {
    /// It is from before the stay.
    Earlier,
    /// The former process has dealt with it, but not with the one that has this sequence, unless that is 0.
    Former(u64),
    /// It is the task of this process.
    Present,
}

/// What a member knows of the rumors that do not wait in its [`Order`].
trait PastRumors<P> {
    fn has_seen(&self, id: &Id<P>) -> bool;

    fn part(&self, _id: &Id<P>) -> StreamPart {
        StreamPart::Present
    }

    /// Returns how far the former process had come in a life.
    fn former_count(&self, _life: (P, u64)) -> Option<MessageCount> {
        None
    }

    /// Notes that the member waits for no rumor of a life up to the one that `count` names.
    fn pass(&mut self, _life: (P, u64), _count: MessageCount) {}
}

struct SeenPredicate<F>(F);

impl<P, F: Fn(&Id<P>) -> bool> PastRumors<P> for SeenPredicate<F> {
    fn has_seen(&self, id: &Id<P>) -> bool {
        self.0(id)
    }
}

impl<P: PeerId, M: Content> PastRumors<P> for Gossip<P, M> {
    fn has_seen(&self, id: &Id<P>) -> bool {
        Gossip::has_seen(self, id)
    }

    fn part(&self, id: &Id<P>) -> StreamPart {
        let Id::Numbered { origin, incarnation, sequence } = *id else { return StreamPart::Present };
        match self.performed_formerly().filter(|former| former.seen.is_marked(id)) {
            Some(former) => StreamPart::Former(former.seen.unmarked_below((origin, incarnation), sequence)),
            None if self.stay.has_skipped(id) => StreamPart::Earlier,
            None => StreamPart::Present,
        }
    }

    fn former_count(&self, life: (P, u64)) -> Option<MessageCount> {
        self.former_process.as_ref()?.counts.get(&life).copied()
    }

    fn pass(&mut self, life: (P, u64), count: MessageCount) {
        Gossip::pass(self, life, count);
    }
}

/// The first waiting rumor of an origin, beside how far its stream has come.
struct FirstWaiting<'a, P, T> {
    origin: P,
    sequence: u64,
    waiting: &'a mut EarlyRumor<T>,
    done: &'a mut Done,
}

/// What keeps the first rumor of an origin from its turn.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Obstacle {
    /// A rumor that the member is owed.
    Owed,
    /// A rumor with replay from before the stay. It is no loss if nobody retains it.
    Replayed,
}

impl<P: Copy, T> FirstWaiting<'_, P, T> {
    fn id(&self, sequence: u64) -> Id<P> {
        Id::Numbered { origin: self.origin, incarnation: self.waiting.arrival.place.life, sequence }
    }

    /// Finds the rumor that this one really follows here. Returns what that is, if it has yet to come.
    fn missing(&mut self, past: &impl PastRumors<P>) -> Option<Obstacle> {
        let stated = self.waiting.arrival.place.previous;
        let part = if stated > 0 { past.part(&self.id(stated)) } else { StreamPart::Present };
        let (previous, missing) = match part {
            StreamPart::Present => (stated, Obstacle::Owed),
            StreamPart::Former(previous) => (previous, Obstacle::Owed),
            StreamPart::Earlier => (self.waiting.replayed, Obstacle::Replayed),
        };
        // The numbers also count the messages of the other parts. They begin again if an origin has forgotten a deleted group.
        let has_fallen =
            self.done.number > Some(self.waiting.arrival.place.number) && self.sequence > self.done.sequence;
        if part != StreamPart::Present || has_fallen {
            self.done.number = None;
        }
        self.waiting.arrival.place.previous = previous;
        let passed = if missing == Obstacle::Owed { self.done.lost } else { self.done.lost.max(self.done.sequence) };
        (passed < previous && previous < self.sequence && !past.has_seen(&self.id(previous))).then_some(missing)
    }

    /// Stops waiting for earlier rumors. Returns how many messages before this one are lost, without the writes among them.
    fn give_up(&mut self, missing: Option<Obstacle>, writes: &Writes, past: &mut impl PastRumors<P>) -> u64 {
        let place @ Place { life, previous, number } = self.waiting.arrival.place;
        let (lost, written) = match (self.done.number, missing) {
            _ if self.sequence <= self.done.lost => (0, 0),
            (Some(next), _) => (number.saturating_sub(next), writes.count(next, place)),
            (None, Some(Obstacle::Owed)) => self.count_missing(writes, past),
            (None, Some(Obstacle::Replayed) | None) => (0, 0),
        };
        self.done.has_overtaken |= missing == Some(Obstacle::Replayed);
        self.done.has_counted_earlier |= lost > 0 && lost == number;
        if missing.is_some() || lost > 0 {
            self.waiting.arrival.place.previous = 0;
            self.waiting.replayed = 0;
            self.done.number = Some(number);
        }
        if missing == Some(Obstacle::Owed) {
            self.done.lost = previous;
        }
        if missing == Some(Obstacle::Owed) || lost > 0 {
            past.pass((self.origin, life), MessageCount { sequence: self.sequence - 1, messages: number });
        }
        lost.saturating_sub(written)
    }

    /// Counts the lost messages of a stream in which this process has no number to count from. Unless the loss begins with the stream, or
    /// where the former process has ended, each missing rumor counts as one. Returns them, and how many are known to be writes.
    ///
    /// The former process can have run later rumors while a missing one waited for its actor. Their messages are not stored, so the count
    /// includes them.
    fn count_missing(&self, writes: &Writes, past: &impl PastRumors<P>) -> (u64, u64) {
        let place @ Place { life, previous, number } = self.waiting.arrival.place;
        let earlier = (self.done.lost + 1..=previous).rev().take(MAX_COUNTED_RUMORS);
        let left_to_this_process =
            earlier.filter(|sequence| !matches!(past.part(&self.id(*sequence)), StreamPart::Former(_)));
        let (missing, first) = left_to_this_process
            .take_while(|sequence| {
                !past.has_seen(&self.id(*sequence)) && past.part(&self.id(*sequence)) != StreamPart::Earlier
            })
            .fold((0, previous), |(count, _), sequence| (count + 1, sequence));
        let before_loss = if missing == 0 { previous } else { first - 1 };
        let (lost, first_number) = match past.former_count((self.origin, life)) {
            _ if before_loss == 0 => (number, Some(0)),
            Some(count) if count.sequence == before_loss => {
                (number.saturating_sub(count.messages).max(missing), Some(count.messages))
            }
            _ => (missing.min(number), None),
        };
        let is_counted_to_end = previous - first + 1 < MAX_COUNTED_RUMORS as u64;
        // uncounted ones are covered only if the writes begin with the stream
        let first = if is_counted_to_end { first } else { self.done.lost + 1 };
        if writes.cover(life, &(first..=previous)) {
            return (lost, lost);
        }
        (lost, first_number.map_or(0, |first| writes.count(first, place)))
    }

    /// Returns whether this rumor must not run, and no gap has counted it: it is doubtful, or a later one has overtaken its replay.
    fn is_uncounted_loss(&self, past: &impl PastRumors<P>) -> bool {
        let EarlyRumor { arrival, is_counted, .. } = &*self.waiting;
        let is_loss = match arrival.rumor {
            None => self.sequence > self.done.lost,
            Some(_) if self.done.has_counted_earlier && self.sequence <= self.done.lost => false,
            Some(_) => self.sequence < self.done.sequence && past.part(&self.id(self.sequence)) == StreamPart::Earlier,
        };
        is_loss && arrival.messages > 0 && !is_counted
    }
}

impl<P, T> Default for Order<P, T> {
    fn default() -> Self {
        Order { held: BTreeMap::new(), done: BTreeMap::new(), count: 0, bytes: 0 }
    }
}

impl<P: Copy + Ord, T> Order<P, T> {
    /// Adds a rumor that is new here.
    pub fn add(&mut self, now: Duration, origin: P, sequence: u64, arrival: Arrival<T>) {
        let replayed = 0;
        self.add_after(now, origin, sequence, arrival, replayed);
    }

    /// Adds a rumor that follows the one with replay that has the sequence `replayed`.
    pub(crate) fn add_after(&mut self, now: Duration, origin: P, sequence: u64, arrival: Arrival<T>, replayed: u64) {
        let held = self.held.entry(origin).or_insert_with(|| HeldBack::since(now));
        let key = (arrival.place.life, sequence);
        if arrival.rumor.is_none() && arrival.messages == 0 && held.rumors.contains_key(&key) {
            return;
        }
        if held.rumors.first_key_value().is_some_and(|(first, _)| key < *first) {
            held.begin_wait(now);
        }
        self.count += 1;
        self.bytes += arrival.bytes;
        if let Some(replaced) = held.rumors.insert(key, EarlyRumor { arrival, replayed, is_counted: false }) {
            self.count -= 1;
            self.bytes -= replaced.arrival.bytes;
        }
    }

    /// Notes that the node runs a waiting rumor even if it stops.
    pub(crate) fn note_promise(&mut self, origin: P, life: u64, sequence: u64) {
        if let Some(held) = self.held.get_mut(&origin) {
            held.promised = held.promised.max(Some((life, sequence)));
        }
    }

    /// Returns whether a rumor precedes one that was promised.
    pub(crate) fn precedes_promised(&self, origin: P, life: u64, sequence: u64) -> bool {
        self.held.get(&origin).is_some_and(|held| held.promised > Some((life, sequence)))
    }

    /// Counts a new rumor as run if it follows the last one of its life, and nothing of its origin waits. It then needs no entry.
    pub(crate) fn pass_if_next<M: Content>(
        &mut self,
        origin: P,
        sequence: u64,
        arrival: &Arrival<T>,
        machine: &mut Gossip<P, M>,
    ) -> bool
    where
        P: PeerId,
    {
        let Place { life, previous, number } = arrival.place;
        let Some(done) = self.done.get_mut(&(origin, life)) else { return false };
        // the numbers can begin again in a group that was put again, so an earlier rumor can have the next one
        let is_next = done.number == Some(number)
            && done.lost.max(done.sequence) < sequence
            && previous < sequence
            && !self.held.contains_key(&origin);
        if is_next {
            done.advance(origin, sequence, arrival.place, arrival.messages, machine);
        }
        is_next
    }

    /// Notes that the messages of a life before a place are not missing, unless more is known.
    pub(crate) fn count_from(&mut self, origin: P, place: Place, config: &GossipConfig) {
        if !self.held.contains_key(&origin) && !self.done.contains_key(&(origin, place.life)) {
            self.remember(origin, place.life, Done::counting_from(place.number), config);
        }
    }

    /// Notes that the messages before a place are no part of the gap that the rumors of its life wait behind. If the member `knows_next`,
    /// the rumor after that place, then it may have come further without counting.
    pub(crate) fn count_at_least_from(&mut self, origin: P, place: Place, knows_next: bool, config: &GossipConfig) {
        let first = self.held.get(&origin).and_then(|held| held.rumors.values().next()).map(|first| &first.arrival);
        let Some(first) = first.filter(|first| first.place.life == place.life) else { return };
        let number = place.number.min(first.place.number);
        match self.done.get_mut(&(origin, place.life)) {
            Some(done) => done.number = done.number.map(|counted| counted.max(number)),
            None if knows_next => {}
            None => self.remember(origin, place.life, Done::counting_from(number), config),
        }
    }

    /// Forgets how far a life has come, because that was a lie.
    pub(crate) fn revoke(&mut self, origin: P, life: u64) {
        self.done.remove(&(origin, life));
        let Some(held) = self.held.get_mut(&origin) else { return };
        let before = held.rumors.len();
        held.rumors.retain(|(of, _), waiting| *of != life || waiting.arrival.rumor.is_some());
        self.count -= before - held.rumors.len();
        if held.rumors.is_empty() {
            self.held.remove(&origin);
        }
    }

    /// Returns the first origin within a bound whose rumors wait.
    pub(crate) fn first_origin(&self, from: Bound<P>) -> Option<P> {
        self.held.range((from, Bound::Unbounded)).next().map(|(origin, _)| *origin)
    }

    /// Notes that a rumor without a place was run.
    pub fn passed(&mut self, origin: P) {
        for (_, done) in self.done.range_mut((origin, 0)..=(origin, u64::MAX)) {
            done.number = None;
        }
    }

    /// Returns whether an origin has said that it lacks the rumor for which its later ones wait.
    pub(crate) fn has_denied(&self, origin: P) -> bool {
        self.held.get(&origin).is_some_and(|held| held.denials > 0)
    }

    /// Returns whether an origin has to be asked now which of its missing rumors precede the stay, because their gap is about to be
    /// counted. The gap then waits until the question has [ended](Self::note_end_of_dating).
    pub(crate) fn begin_dating(&mut self, now: Duration, origin: P, config: &GossipConfig) -> bool {
        let Some(held) = self.held.get_mut(&origin) else { return false };
        match held.dating {
            Dating::Due { failures } if !held.may_still_come(now, config) => {
                held.dating = Dating::Asked { failures };
                true
            }
            Dating::Due { .. } | Dating::Asked { .. } | Dating::Over => false,
        }
    }

    pub(crate) fn note_end_of_dating(&mut self, origin: P, is_answered: bool) {
        if let Some(held) = self.held.get_mut(&origin)
            && let Dating::Asked { failures } = held.dating
        {
            let is_over = is_answered || failures + 1 >= MAX_DATE_QUESTIONS;
            held.dating = if is_over { Dating::Over } else { Dating::Due { failures: failures + 1 } };
        }
    }

    /// Takes what an origin has said to be writes, which its gaps then leave out.
    pub(crate) fn note_writes(&mut self, origin: P, writes: Writes) {
        if let Some(held) = self.held.get_mut(&origin) {
            held.writes = writes;
        }
    }

    /// Returns the origins whose rumors wait.
    pub fn origins(&self) -> Vec<P> {
        self.held.keys().copied().collect()
    }

    /// Returns the next step for the rumors of an origin, if there is one now. `is_known` says whether this member has seen a rumor, or
    /// has entered the group after it.
    pub fn next(
        &mut self,
        now: Duration,
        origin: P,
        config: &GossipConfig,
        is_known: impl Fn(&Id<P>) -> bool,
    ) -> Option<Step<T>> {
        self.step(now, origin, config, &mut SeenPredicate(is_known))
    }

    /// Returns the next step for the rumors of an origin, judged by what the member's gossip machine knows. The order
    /// then also holds across a restart, and a gap stays final after one.
    pub fn next_of<M: Content>(
        &mut self,
        now: Duration,
        origin: P,
        config: &GossipConfig,
        machine: &mut Gossip<P, M>,
    ) -> Option<Step<T>>
    where
        P: PeerId,
    {
        self.step(now, origin, config, machine)
    }

    /// Moves the first stream of an origin on. Every rumor that is not simply the next one passes here, and every loss.
    fn step(
        &mut self,
        now: Duration,
        origin: P,
        config: &GossipConfig,
        past: &mut impl PastRumors<P>,
    ) -> Option<Step<T>> {
        loop {
            let held = self.held.get_mut(&origin)?;
            let is_patient = held.may_still_come(now, config) || matches!(held.dating, Dating::Asked { .. });
            let (&(life, sequence), waiting) = held.rumors.iter_mut().next()?;
            let mut done = self.done.get(&(origin, life)).copied().unwrap_or_default();
            let mut head = FirstWaiting { origin, sequence, waiting, done: &mut done };
            let missing = head.missing(past);
            if missing.is_some() && is_patient {
                self.save(origin, life, done, config);
                return None;
            }
            let step = match head.give_up(missing, &held.writes, past) {
                0 if head.is_uncounted_loss(past) => {
                    head.waiting.is_counted = true;
                    Some(Step::Gap(head.waiting.arrival.messages))
                }
                0 => self.take_first(now, origin, &mut done, past),
                lost => Some(Step::Gap(lost)),
            };
            self.save(origin, life, done, config);
            if step.is_some() {
                return step;
            }
        }
    }

    /// Removes the first rumor of an origin, whose turn has come.
    fn take_first(
        &mut self,
        now: Duration,
        origin: P,
        done: &mut Done,
        past: &mut impl PastRumors<P>,
    ) -> Option<Step<T>> {
        let (sequence, EarlyRumor { arrival, is_counted, .. }) = self.pop(now, origin)?;
        let is_lost = sequence <= done.lost || sequence < done.sequence && is_counted;
        if !is_lost && (arrival.rumor.is_some() || is_counted) {
            done.advance(origin, sequence, arrival.place, arrival.messages, past);
        }
        arrival.rumor.map(if is_lost { Step::Skip } else { Step::Perform })
    }

    fn pop(&mut self, now: Duration, origin: P) -> Option<(u64, EarlyRumor<T>)> {
        let held = self.held.get_mut(&origin)?;
        let ((_, sequence), waiting) = held.rumors.pop_first()?;
        self.count -= 1;
        self.bytes -= waiting.arrival.bytes;
        held.begin_wait(now);
        if held.rumors.is_empty() {
            self.held.remove(&origin);
            crate::release_if_empty(&mut self.held);
        }
        Some((sequence, waiting))
    }

    /// Takes the next step of a member that has left the group, and returns it with its origin. The member misses nothing any more, and
    /// begins each stream anew if it returns. It is then owed the rumors with replay, so it runs none that follows a missing one of these.
    pub(crate) fn step_after_stay<M: Content>(&mut self, now: Duration, machine: &Gossip<P, M>) -> Option<(P, Step<T>)>
    where
        P: PeerId,
    {
        while let Some(origin) = self.first_origin(Bound::Unbounded) {
            let overtaking = self.count_overtaking(origin, machine);
            if overtaking > 0 {
                return Some((origin, Step::Gap(overtaking)));
            }
            let (sequence, EarlyRumor { arrival, is_counted, .. }) = self.pop(now, origin)?;
            let Some(rumor) = arrival.rumor else { continue };
            let mut done = self.done.get(&(origin, arrival.place.life)).copied().unwrap_or_default();
            if is_counted || sequence <= done.lost {
                return Some((origin, Step::Skip(rumor)));
            }
            done.has_overtaken = true;
            done.sequence = done.sequence.max(sequence);
            self.save(origin, arrival.place.life, done, &machine.config);
            return Some((origin, Step::Perform(rumor)));
        }
        for done in self.done.values_mut().filter(|done| done.has_overtaken) {
            *done = Done::overtaken_by(done.sequence);
        }
        self.done.retain(|_, done| done.number.is_none() && done.lost == 0);
        None
    }

    /// Counts the waiting messages of the first life of an origin as lost, if they follow a rumor with replay that may still come.
    fn count_overtaking(&mut self, origin: P, past: &impl PastRumors<P>) -> u64 {
        let Some(held) = self.held.get_mut(&origin) else { return 0 };
        let Some((&(life, _), first)) = held.rumors.first_key_value() else { return 0 };
        let done = self.done.get(&(origin, life)).copied().unwrap_or_default();
        let replay = Id::Numbered { origin, incarnation: life, sequence: first.replayed };
        if first.is_counted || first.replayed <= done.lost.max(done.sequence) || past.has_seen(&replay) {
            return 0;
        }
        let mut messages = 0;
        for (_, waiting) in held.rumors.range_mut((life, 0)..=(life, u64::MAX)) {
            if !std::mem::replace(&mut waiting.is_counted, true) {
                messages += waiting.arrival.messages;
            }
        }
        messages
    }

    /// Returns the last rumor of each life that has overtaken others.
    pub fn overtakers(&self) -> Vec<Id<P>> {
        let overtaken = self.done.iter().filter(|(_, done)| done.has_overtaken);
        overtaken
            .map(|(&(origin, incarnation), done)| Id::Numbered { origin, incarnation, sequence: done.sequence })
            .collect()
    }

    /// Takes one of these from the order of a deleted group with the same name.
    pub(crate) fn recall_overtaker(&mut self, id: &Id<P>, config: &GossipConfig) {
        if let Id::Numbered { origin, incarnation, sequence } = *id {
            self.save(origin, incarnation, Done::overtaken_by(sequence), config);
        }
    }

    /// Keeps how far a life has come. Its first rumor needs no memory, so that one rumor costs a large group none. The first one in
    /// a group that was put again does, because no replay from before the deletion may follow it.
    fn save(&mut self, origin: P, life: u64, done: Done, config: &GossipConfig) {
        match self.done.get_mut(&(origin, life)) {
            Some(known) => *known = done,
            None if done.number > Some(1) || done.lost > 0 || done.sequence > u64::from(done.number.is_some()) => {
                self.remember(origin, life, done, config);
            }
            None => {}
        }
    }

    fn remember(&mut self, origin: P, life: u64, done: Done, config: &GossipConfig) {
        let lives: Vec<_> = self.done.range((origin, 0)..=(origin, u64::MAX)).map(|(key, _)| *key).collect();
        if lives.len() >= config.lives.max(1) {
            self.done.remove(&lives[0]);
        } else if self.done.len() >= config.origins.max(1) {
            self.done.pop_first();
        }
        self.done.insert((origin, life), done);
    }

    /// Returns the rumor that the others of an origin wait for, and since when.
    pub fn missing(&self, origin: P) -> Option<(Id<P>, Duration)> {
        let held = self.held.get(&origin)?;
        let Place { life, previous, .. } = held.rumors.first_key_value()?.1.arrival.place;
        Some((Id::Numbered { origin, incarnation: life, sequence: previous }, held.since))
    }

    /// Notes that the origin of a rumor does not hold it, or that its process has ended.
    pub fn denied(&mut self, id: &Id<P>) {
        let origin = id.origin().filter(|origin| self.missing(*origin).is_some_and(|(missing, _)| missing == *id));
        if let Some(held) = origin.and_then(|origin| self.held.get_mut(&origin)) {
            held.denials = held.denials.saturating_add(1);
        }
    }

    /// Notes the same for a life that has ended, while members that may hold the rumor are out of reach. The rumors of that life wait
    /// for these members, unless they hold up those of a later life.
    pub fn denied_in_partition(&mut self, id: &Id<P>) {
        let Id::Numbered { origin, incarnation, .. } = *id else { return };
        if self.holds_later_life(origin, incarnation) {
            self.denied(id);
        } else if let Some(held) = self.held.get_mut(&origin) {
            held.denials = held.denials.max(1);
        }
    }

    /// Returns whether rumors wait that an origin has started in a later life than this one.
    pub(crate) fn holds_later_life(&self, origin: P, life: u64) -> bool {
        let last = self.held.get(&origin).and_then(|held| held.rumors.keys().next_back());
        last.is_some_and(|(later, _)| *later > life)
    }

    /// Returns whether a rumor waits here that is not later than this one.
    pub fn holds_up_to(&self, id: &Id<P>) -> bool {
        let Id::Numbered { origin, incarnation, sequence } = *id else { return false };
        let first = self.held.get(&origin).and_then(|held| held.rumors.keys().next());
        first.is_some_and(|first| *first <= (incarnation, sequence))
    }

    /// Returns whether there is no room for a rumor. The last room is for those that others wait for.
    pub fn refuses(&self, id: &Id<P>, config: &GossipConfig) -> bool {
        let is_beyond =
            |times: usize| self.count >= times * config.queue_count.max(1) || self.bytes > times * config.queue_bytes;
        is_beyond(1)
            && (self.holds_up_to(id)
                || (is_beyond(2) && id.origin().is_some_and(|origin| !self.held.contains_key(&origin))))
    }

    /// Returns whether further rumors may wait for a busy actor. There is room for all that the [window](crate::rumor::Window) of an origin lets
    /// it send.
    pub fn can_hold_back(&self, config: &GossipConfig) -> bool {
        self.count < config.retained_count.min(config.queue_count)
            && self.bytes < config.retained_bytes.min(config.queue_bytes)
    }

    /// Returns whether a rumor waits for earlier ones that are probably just under way, so that its origin need not wait with it.
    pub fn is_slightly_ahead(&self, id: &Id<P>) -> bool {
        let Id::Numbered { origin, incarnation, sequence } = *id else { return false };
        let waiting = self.held.get(&origin).and_then(|held| held.rumors.get(&(incarnation, sequence)));
        let next = || self.done.get(&(origin, incarnation)).and_then(|done| done.number).unwrap_or(0);
        waiting.is_some_and(|waiting| waiting.arrival.place.number.saturating_sub(next()) < MAX_MESSAGES_AHEAD)
    }

    /// Returns a number that changes whenever a rumor of an origin is passed on. Arrivals do not count: a member whose actor has stalled has
    /// those, too, and would make the origin wait again each time that it goes on.
    pub fn progress(&self, origin: P) -> u64 {
        let lives = self.done.range((origin, 0)..=(origin, u64::MAX));
        lives.filter_map(|(_, done)| done.number).fold(0, u64::wrapping_add)
    }

    /// Returns how many rumors wait.
    pub fn waiting(&self) -> usize {
        self.count
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use proptest::prelude::*;

    use super::*;

    /// A member, and one origin whose rumors have even sequences and three messages each.
    #[derive(Default)]
    struct OrderedMember {
        order: Order<u32, u64>,
        seen: BTreeSet<u64>,
        now: Duration,
    }

    impl OrderedMember {
        fn receive(&mut self, index: u64) -> Vec<Step<u64>> {
            let place = Place { life: 1, previous: 2 * index, number: 3 * index };
            self.seen.insert(2 * index + 2);
            self.order.add(self.now, 0, 2 * index + 2, Arrival { place, messages: 3, bytes: 10, rumor: Some(index) });
            self.steps()
        }

        fn steps(&mut self) -> Vec<Step<u64>> {
            let is_known = |id: &Id<u32>| matches!(id, Id::Numbered { sequence, .. } if self.seen.contains(sequence));
            std::iter::from_fn(|| self.order.next(self.now, 0, &GossipConfig::default(), is_known)).collect()
        }
    }

    proptest! {
        #![proptest_config(crate::properties::seeded(256))]

        #[test]
        fn rumors_are_performed_in_order_however_they_arrive(arriving in Just(Vec::from_iter(0..30_u64)).prop_shuffle()) {
            let mut member = OrderedMember::default();
            let steps: Vec<_> = arriving.into_iter().flat_map(|index| member.receive(index)).collect();
            prop_assert_eq!(steps, Vec::from_iter((0..30).map(Step::Perform)));
            prop_assert_eq!((member.order.count, member.order.bytes), (0, 0));
        }
    }

    #[test]
    fn messages_that_the_origin_denies_are_counted_and_not_performed_later() {
        let mut member = OrderedMember::default();
        assert_eq!(member.receive(0), [Step::Perform(0)]);
        assert_eq!(member.receive(3), []);
        let (missing, _) = member.order.missing(0).unwrap();
        for _ in 1..DENIALS {
            member.order.denied(&missing);
        }
        assert_eq!(member.steps(), []);
        member.order.denied(&missing);
        assert_eq!(member.steps(), [Step::Gap(6), Step::Perform(3)]);
        assert_eq!(member.receive(1), [Step::Skip(1)]);
        assert_eq!(member.receive(4), [Step::Perform(4)]);
    }

    #[test]
    fn the_rumors_of_a_silent_origin_wait_for_as_long_as_the_missing_one_can_come() {
        let mut member = OrderedMember::default();
        assert_eq!(member.receive(2), []);
        member.now = GossipConfig::default().retained_age - Duration::from_secs(1);
        assert_eq!(member.steps(), []);
        member.now += Duration::from_secs(1);
        assert_eq!(member.steps(), [Step::Gap(6), Step::Perform(2)]);
    }

    #[test]
    fn the_rumors_of_an_ended_life_wait_in_a_partition_until_they_hold_up_a_later_life() {
        let mut member = OrderedMember::default();
        assert_eq!(member.receive(1), []);
        let (missing, _) = member.order.missing(0).unwrap();
        for _ in 0..DENIALS {
            member.order.denied_in_partition(&missing);
        }
        assert_eq!(member.steps(), []);
        let place = Place { life: 2, ..Place::default() };
        member.order.add(member.now, 0, 1, Arrival { place, messages: 1, bytes: 10, rumor: Some(7) });
        for _ in 0..DENIALS {
            member.order.denied_in_partition(&missing);
        }
        assert_eq!(member.steps(), [Step::Gap(3), Step::Perform(1), Step::Perform(7)]);
    }

    #[test]
    fn a_full_member_still_takes_the_rumor_that_the_others_wait_for() {
        let mut member = OrderedMember::default();
        let config = GossipConfig { queue_count: 2, ..GossipConfig::default() };
        for index in 1..5 {
            drop(member.receive(index));
        }
        let refuses = |sequence| member.order.refuses(&Id::Numbered { origin: 0, incarnation: 1, sequence }, &config);
        assert_eq!([2, 12].map(refuses), [false, true]);
    }
}
