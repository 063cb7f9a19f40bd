//! [`Order`]: moves the cursors. Every run, skip and gap of a stream is decided in [`Claim::on_rumor`] and [`Claim::on_hole`].

use std::collections::{BTreeMap, BTreeSet, VecDeque};

use super::{
    position::{Head, Position, StreamId},
    table::{Ledger, StreamRecord},
};
use crate::{
    clock::HybridTime,
    peer_id::PeerId,
    release_if_empty,
    rumor::{Content, GossipConfig, Id, Rumor},
    value::Text,
};

/// Which rumors a node is owed.
#[derive(Clone, Copy, Debug)]
pub(in crate::rumor) struct Claim {
    /// The stamp of its stay.
    pub since: HybridTime,
    /// A rumor with a lower stamp may precede the node's [birth](crate::clock::Birth::certain).
    pub certain: HybridTime,
    /// Whether every rumor of the group has replay.
    pub replays_all: bool,
}

/// How a stay ends.
#[derive(Clone, Copy, Debug)]
pub(in crate::rumor) enum StayEnd {
    /// The node is outside since the edit with this stamp, or from now on.
    Removal(Option<HybridTime>),
    /// The next stay has this stamp.
    Return(HybridTime),
}

impl StayEnd {
    /// Returns whether the stay that ends is the last one that can be owed a rumor.
    fn is_last_for(self, stamp: HybridTime, is_replayed: bool) -> bool {
        match self {
            StayEnd::Removal(removed) => removed.is_none_or(|removed| stamp < removed),
            StayEnd::Return(next) => stamp < next && !is_replayed,
        }
    }
}

/// What the cursor does with the next rumor.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(in crate::rumor) enum Verdict {
    Run,
    Skip,
    /// The node cannot tell whether the rumor is from its stay.
    Gap,
    /// The node is owed the rumor, but may have run it and dropped the record.
    Overflow,
}

/// What the cursor does with a hole.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum HoleVerdict {
    Skip,
    /// The node seeks the rumors with replay, and goes on in silence if nobody has them.
    SeekReplay,
    /// The node seeks the rumors, and reports a gap if nobody has them.
    SeekOrReport,
}

impl Claim {
    pub(in crate::rumor) fn on_rumor(self, stamp: HybridTime, replay: bool, floor: HybridTime) -> Verdict {
        let is_replayed = replay || self.replays_all;
        if stamp < self.since && !is_replayed {
            Verdict::Skip
        } else if stamp < floor {
            Verdict::Overflow
        } else if stamp < self.certain && !is_replayed {
            Verdict::Gap
        } else {
            Verdict::Run
        }
    }

    /// Judges the rumors after the cursor up to `end`. No member retains one with a stamp below `retained`.
    fn on_hole(self, record: &StreamRecord, end: Position, retained: impl FnOnce() -> HybridTime) -> HoleVerdict {
        if end.stamp.max(record.cursor.stamp) >= self.since.max(record.floor) {
            return HoleVerdict::SeekOrReport;
        }
        let replayed = if self.replays_all { end.stamp } else { end.replayed };
        if replayed > record.cursor.stamp && replayed >= record.floor.max(retained()) {
            HoleVerdict::SeekReplay
        } else {
            HoleVerdict::Skip
        }
    }
}

/// Messages that a node was owed and does not run.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Gap<P> {
    /// The node that has sent them.
    pub origin: P,
    /// The service that they call.
    pub service: Text,
    /// Their number.
    pub missed: u64,
}

/// The missing rumors that hold up a stream.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Hole {
    /// The sequence of the first one.
    pub first: u64,
    /// The position of the last one.
    pub end: Position,
}

/// What the driver does next.
#[derive(Clone, Debug)]
pub(in crate::rumor) enum Delivery<P, M> {
    Run(Id<P>, M),
    Gap(Gap<P>),
}

/// What the order asks its node when it moves a cursor.
pub(in crate::rumor) trait Turnstile<P> {
    /// Returns whether the node can take another rumor of an origin now.
    fn has_room_for(&self, origin: P) -> bool;

    /// Returns the lowest stamp of a rumor that members may still retain.
    fn retained(&self) -> HybridTime;
}

/// The rumors that wait for their turn in a group.
#[derive(Clone, Debug)]
pub(in crate::rumor) struct Order<P, M> {
    /// The streams whose cursors are before their heads.
    behind: BTreeMap<StreamId<P>, Backlog<M>>,
    /// Those of them whose cursors may move.
    due: BTreeSet<StreamId<P>>,
    /// Those of them that wait for their node.
    blocked: BTreeSet<StreamId<P>>,
    /// What the cursors have passed, and the driver has yet to get.
    passed: VecDeque<Delivery<P, M>>,
    count: usize,
    bytes: usize,
    overflows: u64,
}

#[derive(Clone, Debug)]
struct Backlog<M> {
    /// By sequence.
    waiting: BTreeMap<u64, EarlyRumor<M>>,
    hole: Option<Hole>,
    /// The rumors up to here that are missing will not come.
    given_up: Position,
}

#[derive(Clone, Debug)]
struct EarlyRumor<M> {
    previous: Position,
    position: Position,
    replay: bool,
    bytes: usize,
    message: M,
}

/// How an attempt to move a cursor ends.
enum Step {
    Moved,
    /// The next rumor waits for the node.
    Blocked,
    /// The cursor is at a hole, or at the head.
    Stopped,
}

impl<M> Default for Backlog<M> {
    fn default() -> Self {
        Backlog { waiting: BTreeMap::new(), hole: None, given_up: Position::default() }
    }
}

impl<P, M> Default for Order<P, M> {
    fn default() -> Self {
        Order {
            behind: BTreeMap::new(),
            due: BTreeSet::new(),
            blocked: BTreeSet::new(),
            passed: VecDeque::new(),
            count: 0,
            bytes: 0,
            overflows: 0,
        }
    }
}

impl<P: PeerId, M: Content> Order<P, M> {
    /// Takes a rumor that follows `previous` in a stream, and that the cursor has not passed.
    pub(in crate::rumor) fn add(
        &mut self,
        ledger: &mut Ledger<P>,
        claim: Claim,
        node: &impl Turnstile<P>,
        (stream, previous): (StreamId<P>, Position),
        rumor: &Rumor<P, M>,
    ) {
        let position = previous.then(rumor.stamp, rumor.message.messages(), rumor.replay);
        ledger.note_head(stream, rumor.message.service(), position);
        let Some(record) = ledger.streams.get(&stream) else {
            self.overflows += u64::from(claim.on_rumor(rumor.stamp, rumor.replay, ledger.floor) == Verdict::Overflow);
            return;
        };
        let bytes = rumor.size.memory;
        let early = EarlyRumor { previous, position, replay: rumor.replay, bytes, message: rumor.message.clone() };
        // nearly every rumor is the next one of its stream, and then needs no entry
        let is_next = record.cursor.sequence == previous.sequence && !self.behind.contains_key(&stream);
        let is_plain = position.stamp >= claim.certain && !ledger.is_interrupted(stream);
        if is_next && is_plain && self.passed.is_empty() && node.has_room_for(stream.origin) {
            return self.pass_rumor(ledger, claim, stream, early);
        }
        self.count += 1;
        self.bytes += bytes;
        let replaced = self.behind.entry(stream).or_default().waiting.insert(position.sequence, early);
        debug_assert!(replaced.is_none(), "a rumor is new only once");
        self.due.insert(stream);
    }

    /// Takes a head that a peer has stated. Returns whether it is new.
    pub(in crate::rumor) fn note_head(&mut self, ledger: &mut Ledger<P>, head: &Head<P>) -> bool {
        let is_new = ledger.note_head(head.stream, &head.service, head.position);
        if is_new {
            self.behind.entry(head.stream).or_default();
            self.due.insert(head.stream);
        }
        is_new
    }

    /// Moves the cursor of a stream past the rumor that this node has just started in it. The driver runs that one by itself.
    pub(in crate::rumor) fn note_own(ledger: &mut Ledger<P>, stream: StreamId<P>, service: &str, position: Position) {
        ledger.note_head(stream, service, position);
        ledger.hand_over(stream, position);
    }

    /// Stops waiting for the rumors of a stream up to a position.
    pub(in crate::rumor) fn give_up(&mut self, stream: StreamId<P>, end: Position) {
        if let Some(backlog) = self.behind.get_mut(&stream) {
            backlog.given_up = end;
            self.due.insert(stream);
        }
    }

    /// Judges all streams again, because a stay has begun.
    pub(in crate::rumor) fn reconsider(&mut self, ledger: &Ledger<P>) {
        for (&stream, record) in &ledger.streams {
            if record.cursor.sequence < record.head.sequence {
                self.behind.entry(stream).or_default();
                self.due.insert(stream);
            }
        }
    }

    /// Passes the rumors of a stay that still wait, because it ends. The holes between and after them are lost. Among these
    /// are the rumors that waited in a former process.
    ///
    /// Later rumors stay unpassed with the holes before them, which the next stay may be owed. They wait for that stay if it begins now, as
    /// do those with replay. Otherwise the node forgets them.
    pub(in crate::rumor) fn flush(&mut self, ledger: &mut Ledger<P>, claim: Claim, end: StayEnd) {
        self.due.clear();
        self.blocked.clear();
        for (stream, mut backlog) in std::mem::take(&mut self.behind) {
            while let Some(first) = backlog.waiting.first_entry() {
                let early = first.get();
                let is_of_stay = end.is_last_for(early.position.stamp, early.replay || claim.replays_all);
                if !is_of_stay && matches!(end, StayEnd::Return(_)) {
                    break;
                }
                let early = first.remove();
                self.count -= 1;
                self.bytes -= early.bytes;
                if is_of_stay {
                    self.pass_hole(ledger, claim, stream, early.previous);
                    self.pass_rumor(ledger, claim, stream, early);
                }
            }
            if !backlog.waiting.is_empty() {
                self.behind.insert(stream, backlog);
            } else if let Some(&StreamRecord { head, cursor, .. }) = ledger.streams.get(&stream).map(Box::as_ref)
                && end.is_last_for(head.stamp, head.replayed > cursor.stamp || claim.replays_all)
            {
                self.pass_hole(ledger, claim, stream, head);
            }
        }
    }

    /// Returns what the driver does next, if anything. `claim` is `None` outside of a stay.
    pub(in crate::rumor) fn next(
        &mut self,
        ledger: &mut Ledger<P>,
        claim: Option<Claim>,
        node: &impl Turnstile<P>,
        config: &GossipConfig,
    ) -> Option<Delivery<P, M>> {
        while self.passed.is_empty()
            && let Some(claim) = claim
            && let Some(&stream) = self.due.first()
        {
            match self.step(ledger, claim, node, stream) {
                Step::Moved => continue,
                Step::Blocked => drop(self.blocked.insert(stream)),
                Step::Stopped => {}
            }
            self.due.remove(&stream);
        }
        if self.passed.is_empty() {
            self.make_room(ledger, claim, config);
        }
        let delivery = self.passed.pop_front();
        if delivery.is_none() {
            // the next round of calls tries these again
            self.due = std::mem::take(&mut self.blocked);
            release_if_empty(&mut self.behind);
        }
        delivery
    }

    /// Moves the cursor of a stream once.
    fn step(&mut self, ledger: &mut Ledger<P>, claim: Claim, node: &impl Turnstile<P>, stream: StreamId<P>) -> Step {
        let record = ledger.streams.get(&stream).filter(|record| record.cursor.sequence < record.head.sequence);
        let (Some(record), Some(backlog)) = (record, self.behind.get_mut(&stream)) else {
            self.behind.remove(&stream);
            return Step::Stopped;
        };
        backlog.hole = None;
        // A gap is final only if it is stored, and the stored cursor passes no rumor that has yet to begin.
        let may_report = !ledger.has_unbegun(stream);
        let mut end = record.head;
        if let Some(first) = backlog.waiting.first_entry() {
            end = first.get().previous;
            if end.sequence == record.cursor.sequence {
                let may_pass = match first.get().verdict(claim, record) {
                    Verdict::Run => node.has_room_for(stream.origin) && !ledger.is_interrupted(stream),
                    Verdict::Gap => may_report,
                    Verdict::Skip | Verdict::Overflow => true,
                };
                if !may_pass {
                    return Step::Blocked;
                }
                let early = first.remove();
                self.count -= 1;
                self.bytes -= early.bytes;
                self.pass_rumor(ledger, claim, stream, early);
                return Step::Moved;
            }
        }
        if claim.on_hole(record, end, || node.retained()) != HoleVerdict::Skip {
            if backlog.given_up.sequence <= record.cursor.sequence {
                backlog.hole = Some(Hole { first: record.cursor.sequence + 1, end });
                return Step::Stopped;
            }
            if !may_report {
                return Step::Blocked;
            }
            if backlog.given_up.sequence < end.sequence {
                end = backlog.given_up;
            }
        }
        self.pass_hole(ledger, claim, stream, end);
        Step::Moved
    }

    /// Moves the cursor past the next rumor.
    fn pass_rumor(&mut self, ledger: &mut Ledger<P>, claim: Claim, stream: StreamId<P>, early: EarlyRumor<M>) {
        let Some(record) = ledger.streams.get(&stream) else { return };
        match early.verdict(claim, record) {
            Verdict::Run => {
                ledger.hand_over(stream, early.position);
                return self.passed.push_back(Delivery::Run(stream.rumor(early.position.sequence), early.message));
            }
            Verdict::Gap => self.report(stream, record, early.message.messages()),
            Verdict::Overflow => self.overflows += 1,
            Verdict::Skip => {}
        }
        ledger.move_cursor(stream, early.position);
    }

    /// Moves the cursor past the missing rumors up to `end`, if there are any.
    fn pass_hole(&mut self, ledger: &mut Ledger<P>, claim: Claim, stream: StreamId<P>, end: Position) {
        let Some(record) = ledger.streams.get(&stream).filter(|record| record.cursor.sequence < end.sequence) else {
            return;
        };
        self.report_if_owed(claim, stream, record, end);
        ledger.move_cursor(stream, end);
    }

    fn report_if_owed(&mut self, claim: Claim, stream: StreamId<P>, record: &StreamRecord, end: Position) {
        if claim.on_hole(record, end, HybridTime::default) == HoleVerdict::SeekOrReport {
            self.report(stream, record, end.messages.saturating_sub(record.cursor.messages).max(1));
        }
    }

    fn report(&mut self, stream: StreamId<P>, record: &StreamRecord, missed: u64) {
        self.push(Delivery::Gap(Gap { origin: stream.origin, service: record.service.clone(), missed }));
    }

    /// Drops streams until the table is within its bound. Those with rumors that wait stay, because these have a bound of their own.
    fn make_room(&mut self, ledger: &mut Ledger<P>, claim: Option<Claim>, config: &GossipConfig) {
        while ledger.streams.len() > config.streams.max(1) {
            let is_idle = |stream| self.behind.get(&stream).is_none_or(|backlog| backlog.waiting.is_empty());
            let Some((stream, record)) = ledger.drop_lowest(is_idle) else { return };
            if self.behind.remove(&stream).is_some()
                && let Some(claim) = claim
            {
                self.overflows += 1;
                self.report_if_owed(claim, stream, &record, record.head);
            }
        }
    }

    /// Adds a delivery that no cursor decides.
    pub(in crate::rumor) fn push(&mut self, delivery: Delivery<P, M>) {
        self.passed.push_back(delivery);
    }

    /// Replaces the message of a rumor that waits. Returns whether it does wait.
    pub(in crate::rumor) fn replace(&mut self, id: &Id<P>, message: &M) -> bool {
        let early = id.place().and_then(|(stream, sequence)| self.behind.get_mut(&stream)?.waiting.get_mut(&sequence));
        early.map(|early| early.message = message.clone()).is_some()
    }

    /// Returns whether [`next`](Self::next) may have anything to do.
    pub(in crate::rumor) fn is_due(&self) -> bool {
        !self.passed.is_empty() || !self.due.is_empty()
    }

    /// Returns the position before a rumor, if that rumor waits here.
    pub(in crate::rumor) fn waiting(&self, id: &Id<P>) -> Option<Position> {
        let (stream, sequence) = id.place()?;
        Some(self.behind.get(&stream)?.waiting.get(&sequence)?.previous)
    }

    /// Returns whether a later rumor of its stream waits for this one.
    pub(in crate::rumor) fn is_awaited(&self, id: &Id<P>) -> bool {
        let Some((stream, sequence)) = id.place() else { return false };
        let last = self.behind.get(&stream).and_then(|backlog| backlog.waiting.last_key_value());
        last.is_some_and(|(last, _)| sequence < *last)
    }

    /// Returns whether there is no room for a rumor. The last room is for those that come first in their streams.
    pub(in crate::rumor) fn refuses(&self, ledger: &Ledger<P>, id: &Id<P>, config: &GossipConfig) -> bool {
        let is_beyond =
            |times: usize| self.count >= times * config.queue_count.max(1) || self.bytes > times * config.queue_bytes;
        let Some((stream, sequence)) = id.place().filter(|_| is_beyond(1)) else { return false };
        let Some(backlog) = self.behind.get(&stream) else { return is_beyond(2) };
        let is_first = backlog.waiting.first_key_value().is_none_or(|(first, _)| sequence < *first);
        let is_next = ledger.cursor(stream).is_some_and(|cursor| cursor.sequence + 1 == sequence);
        !is_first || (is_beyond(2) && !is_next)
    }

    /// Returns whether further rumors may wait for a busy node. There is room for all that the window of an origin lets it send.
    pub(in crate::rumor) fn can_hold_back(&self, config: &GossipConfig) -> bool {
        self.count < config.retained_count.min(config.queue_count)
            && self.bytes < config.retained_bytes.min(config.queue_bytes)
    }

    /// Iterates over the holes that hold up their streams.
    pub(in crate::rumor) fn holes(&self) -> impl Iterator<Item = (StreamId<P>, Hole)> {
        self.behind.iter().filter_map(|(stream, backlog)| Some((*stream, backlog.hole?)))
    }

    /// Returns whether some cursor is before its head.
    pub(in crate::rumor) fn is_behind(&self) -> bool {
        !self.behind.is_empty()
    }

    /// Returns how many rumors wait.
    pub(in crate::rumor) const fn len(&self) -> usize {
        self.count
    }

    /// Counts a rumor that the node was owed, and has not run for lack of a record.
    pub(in crate::rumor) const fn note_overflow(&mut self) {
        self.overflows += 1;
    }

    pub(in crate::rumor) fn take_overflows(&mut self) -> u64 {
        std::mem::take(&mut self.overflows)
    }
}

impl<M> EarlyRumor<M> {
    fn verdict(&self, claim: Claim, record: &StreamRecord) -> Verdict {
        claim.on_rumor(self.position.stamp.max(record.cursor.stamp), self.replay, record.floor)
    }
}
