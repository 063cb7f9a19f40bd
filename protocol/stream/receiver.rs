//! [`Receiver`]: the streams that a node receives.
//!
//! It keeps nothing for an actor whose letters are all passed, and whose refusals are all confirmed.

use std::{
    collections::{BTreeMap, VecDeque},
    time::Duration,
};

use super::post::{Part, Place, PostAnswer, Receipt, Refusal};
use crate::{
    call::Position,
    release_if_empty,
    value::Text,
    window::{FIRST_CREDIT, ReceiveWindow},
};

/// The most streams that a node remembers. A guess: several threads of each member of a large cluster.
const MAX_STREAMS: usize = 65_536;

/// The most refusals that a node remembers. A guess: the full windows of several senders.
const MAX_REFUSALS: usize = 262_144;

/// Why a post or a call has no turn.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum OutOfTurn {
    /// The node was restarted, or has had to forget the stream.
    #[error("this node does not know the stream of these messages")]
    UnknownStream,
    /// An earlier post is missing, or an earlier part was refused.
    #[error("earlier messages of this sender have not arrived")]
    Gap,
}

/// Whether a post has arrived before.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Arrival {
    /// It has not, so its parts have to be taken or refused now.
    First,
    /// It has.
    Repeated,
}

/// When a call may begin.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum CallTurn {
    /// At once.
    Now,
    /// After letters that wait. Pass it to [`Receiver::hold`].
    AfterLetters,
}

/// The streams that a node receives. `C` is a call that waits behind letters.
#[derive(Debug)]
pub struct Receiver<C> {
    streams: BTreeMap<u32, Incoming<C>>,
    uses: u64,
    /// The number of refusals in all streams.
    refusals: usize,
}

#[derive(Debug)]
struct Incoming<C> {
    window: ReceiveWindow,
    last_use: u64,
    actors: BTreeMap<Text, Backlog<C>>,
    /// The parts that were refused and that their sender has not confirmed, by their places.
    refused: VecDeque<RefusedPart>,
}

#[derive(Debug)]
struct RefusedPart {
    place: Place,
    actor: Text,
    why: Refusal,
}

/// What a stream has for one actor.
#[derive(Debug)]
struct Backlog<C> {
    /// The parts that are taken and not passed.
    parts: VecDeque<Place>,
    /// The calls that wait, each with the last part before it.
    calls: VecDeque<(Place, C)>,
    /// The last post whose refusal keeps further messages out until it is confirmed.
    refused_in: Option<u64>,
    /// Whether those parts will never be passed.
    is_closed: bool,
}

impl<C> Default for Backlog<C> {
    fn default() -> Backlog<C> {
        Backlog { parts: VecDeque::new(), calls: VecDeque::new(), refused_in: None, is_closed: false }
    }
}

impl<C> Default for Receiver<C> {
    fn default() -> Receiver<C> {
        Receiver { streams: BTreeMap::new(), uses: 0, refusals: 0 }
    }
}

impl<C> Incoming<C> {
    fn has_waiting(&self) -> bool {
        self.actors.values().any(|backlog| !backlog.parts.is_empty() && !backlog.is_closed)
    }

    /// Forgets the refusals of the posts before a number, and returns how many these were.
    fn confirm(&mut self, before: u64) -> usize {
        let mut count = 0;
        while let Some(RefusedPart { place, actor, why }) = self.refused.pop_front_if(|part| part.place.post < before) {
            count += 1;
            let Some(backlog) = self.actors.get_mut(&actor) else { continue };
            if why == Refusal::Closed {
                backlog.parts.clear();
            }
            backlog.refused_in.take_if(|post| *post == place.post);
            self.forget_if_blank(&actor);
        }
        if self.refused.is_empty() {
            self.refused = VecDeque::new();
        }
        count
    }

    fn forget_if_blank(&mut self, actor: &str) {
        if self.actors.get(actor).is_some_and(|backlog| backlog.parts.is_empty() && backlog.refused_in.is_none()) {
            self.actors.remove(actor);
            release_if_empty(&mut self.actors);
        }
    }
}

impl<C> Receiver<C> {
    /// Opens a stream with an id that `draw` returns. The idle streams that have been unused for longest make room.
    pub fn open(&mut self, mut draw: impl FnMut() -> u32) -> u32 {
        if self.streams.len() >= MAX_STREAMS {
            // the inbox bounds how many streams have letters that wait
            let idle = self.streams.iter().filter(|(_, stream)| !stream.has_waiting());
            let mut idle = Vec::from_iter(idle.map(|(id, stream)| (stream.last_use, *id)));
            idle.sort_unstable();
            for (_, id) in idle.into_iter().take(MAX_STREAMS / 8) {
                self.forget(id);
            }
        }
        let id = std::iter::repeat_with(&mut draw).find(|id| !self.streams.contains_key(id)).unwrap_or_default();
        self.uses += 1;
        let window = ReceiveWindow::default();
        self.streams
            .insert(id, Incoming { window, last_use: self.uses, actors: BTreeMap::new(), refused: VecDeque::new() });
        id
    }

    /// Forgets a stream. Its sender takes that for a restart of this node.
    fn forget(&mut self, id: u32) {
        if let Some(stream) = self.streams.remove(&id) {
            self.refusals -= stream.refused.len();
        }
    }

    /// Takes the number of a post of so many bytes.
    ///
    /// # Errors
    /// If the post has no turn. Nothing has changed then.
    pub fn arrive(&mut self, now: Duration, position: Position, bytes: usize) -> Result<Arrival, OutOfTurn> {
        if self.refusals >= MAX_REFUSALS
            && let Some((&most, _)) = self.streams.iter().max_by_key(|(_, stream)| stream.refused.len())
        {
            self.forget(most);
        }
        let stream = self.streams.get_mut(&position.stream).ok_or(OutOfTurn::UnknownStream)?;
        self.uses += 1;
        stream.last_use = self.uses;
        if position.number > stream.window.next() {
            return Err(OutOfTurn::Gap);
        }
        if position.number < stream.window.next() {
            return Ok(Arrival::Repeated);
        }
        stream.window.take(now, bytes);
        self.refusals -= stream.confirm(position.confirmed);
        Ok(Arrival::First)
    }

    /// Checks that a stream may bring a further part for an actor. Returns whether earlier ones are taken and not passed.
    ///
    /// # Errors
    /// The refusal that the part gets, whatever the state of the actor is.
    pub fn check(&self, stream: u32, actor: &str) -> Result<bool, Refusal> {
        match self.streams.get(&stream).and_then(|stream| stream.actors.get(actor)) {
            Some(Backlog { is_closed: true, .. }) => Err(Refusal::Closed),
            Some(Backlog { refused_in: Some(_), .. }) => Err(Refusal::Later),
            Some(Backlog { parts, .. }) => Ok(!parts.is_empty()),
            None => Ok(false),
        }
    }

    /// Notes that a part of a post that has just arrived is not taken.
    pub fn refuse(&mut self, stream: u32, part: &Part<'_>, why: Refusal) {
        let Some(stream) = self.streams.get_mut(&stream) else { return };
        let actor = Text::from(part.actor);
        // A probe that is told to come later keeps nothing out, or two queues for one actor could refuse each other for ever.
        if !part.indices.is_empty() || why != Refusal::Later {
            stream.actors.entry(actor.clone()).or_default().refused_in = Some(part.place.post);
        }
        stream.refused.push_back(RefusedPart { place: part.place, actor, why });
        self.refusals += 1;
    }

    /// Notes that a part of such a post is taken, and is not passed at once.
    pub fn keep(&mut self, stream: u32, part: &Part<'_>) {
        if let Some(stream) = self.streams.get_mut(&stream) {
            stream.actors.entry(part.actor.into()).or_default().parts.push_back(part.place);
        }
    }

    /// Notes that such a part is passed, and returns the calls that have to begin before any later one is.
    pub fn pass(&mut self, stream: u32, actor: &str, place: Place) -> Vec<C> {
        let Some(stream) = self.streams.get_mut(&stream) else { return Vec::new() };
        let Some(Backlog { parts, calls, .. }) = stream.actors.get_mut(actor) else { return Vec::new() };
        if let Ok(index) = parts.binary_search(&place) {
            parts.remove(index);
        }
        let count = calls.partition_point(|(last, _)| parts.front().is_none_or(|first| first > last));
        let begun = calls.drain(..count).map(|(_, call)| call).collect();
        stream.forget_if_blank(actor);
        begun
    }

    /// Notes that the parts that wait for an actor go back to their sender. Returns the calls behind them, which must not run.
    pub fn close(&mut self, stream: u32, actor: &str) -> Vec<C> {
        let backlog = self.streams.get_mut(&stream).and_then(|stream| stream.actors.get_mut(actor));
        let Some(backlog) = backlog else { return Vec::new() };
        backlog.is_closed = true;
        backlog.calls.drain(..).map(|(_, call)| call).collect()
    }

    /// Decides when a call may begin that follows the posts before a position.
    ///
    /// # Errors
    /// If the call would overtake letters that its sender still has.
    pub fn turn_of_call(&self, position: Position, actor: &str) -> Result<CallTurn, OutOfTurn> {
        let stream = self.streams.get(&position.stream).ok_or(OutOfTurn::UnknownStream)?;
        match stream.actors.get(actor) {
            _ if position.number > stream.window.next() => Err(OutOfTurn::Gap),
            Some(Backlog { is_closed: true, .. }) => Err(OutOfTurn::Gap),
            Some(Backlog { refused_in: Some(post), .. }) if *post >= position.confirmed => Err(OutOfTurn::Gap),
            Some(Backlog { parts, .. }) if !parts.is_empty() => Ok(CallTurn::AfterLetters),
            _ => Ok(CallTurn::Now),
        }
    }

    /// Keeps such a call. Now and then this drops the calls that are no longer `wanted`.
    pub fn hold(&mut self, stream: u32, actor: &str, call: C, is_wanted: impl Fn(&C) -> bool) {
        let backlog = self.streams.get_mut(&stream).and_then(|stream| stream.actors.get_mut(actor));
        let Some(Backlog { parts, calls, .. }) = backlog else { return };
        if calls.len() == calls.capacity() {
            calls.retain(|(_, call)| is_wanted(call));
            calls.reserve(calls.len());
        }
        if let Some(last) = parts.back() {
            calls.push_back((*last, call));
        }
    }

    /// Returns the answer to a post. `actors` has the index and the actor of each part that is refused or may wait, and `room` is what the
    /// node has for the stream. An opening has no number.
    ///
    /// # Errors
    /// [`OutOfTurn::UnknownStream`].
    pub fn answer<'a>(
        &self,
        now: Duration,
        (id, number): (u32, Option<u64>),
        actors: impl Iterator<Item = (u8, &'a str)>,
        room: usize,
    ) -> Result<PostAnswer, OutOfTurn> {
        let stream = self.streams.get(&id).ok_or(OutOfTurn::UnknownStream)?;
        let mut receipts = Vec::new();
        if let Some(post) = number.filter(|_| !stream.actors.is_empty() || !stream.refused.is_empty()) {
            for (part, actor) in actors {
                let waits_from = stream.actors.get(actor).and_then(|backlog| backlog.parts.front().copied());
                let found = stream.refused.binary_search_by_key(&Place { post, part }, |refused| refused.place);
                let refusal = found.ok().map(|index| stream.refused[index].why.clone());
                if waits_from.is_some() || refusal.is_some() {
                    receipts.push(Receipt { part, waits_from, refusal });
                }
            }
        }
        // A full node refuses each part by itself, so this credit takes no room. Without it, a message for an idle actor would wait for
        // the answer to the probes of other queues.
        let mut update = stream.window.update(now, room.max(FIRST_CREDIT));
        // only the answer to a post has the receipts of that post
        update.next = number.map_or(0, |number| number + 1);
        Ok(PostAnswer { stream: id, update, receipts })
    }
}
