//! [`SendQueue`]: the messages of one thread for one destination, from their acceptance until they are passed or answered.
//!
//! ```text
//! waiting -> sent in a part -> passed                      waiting -> a call under way -> answered
//!    ^           '-> refused: the queue halts until all later messages are back, too
//!    '------------------'
//! ```
//!
//! Each frame gets a number when it is accepted, and one that comes back takes its old place. The queue does not know where its frames
//! go, so a destination that has moved needs only an [idle](SendQueue::is_settled) moment to be given another route.

use std::{collections::VecDeque, time::Duration};

use super::post::Place;
use crate::window::RecentBytes;

/// What a letter counts as beside its bytes, for its credit: about its memory while it waits at the receiver.
const LETTER_WEIGHT: usize = 64;

/// The shortest pause before a probe. The pause is half of the time since the last progress.
const MIN_PROBE_PAUSE: Duration = Duration::from_millis(1);

/// The longest pause between two probes of a queue, and what each other queue of its stream that probes adds to it. Both are guesses.
const MAX_PROBE_PAUSE: Duration = Duration::from_millis(100);
const PAUSE_PER_PROBE: Duration = Duration::from_micros(100);

/// The probes of an actor that hangs get rarer still: their pause grows to this fraction of the stall, and up to this time. Both are guesses.
const STALL_PER_PAUSE: u32 = 32;
const MAX_STALLED_PAUSE: Duration = Duration::from_secs(2);

/// A number of letters, and the bytes of their messages.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Weight {
    /// The number.
    pub count: usize,
    /// The bytes.
    pub bytes: usize,
}

impl Weight {
    fn add(&mut self, other: Weight) {
        self.count += other.count;
        self.bytes += other.bytes;
    }

    fn subtract(&mut self, other: Weight) {
        self.count -= other.count;
        self.bytes -= other.bytes;
    }

    const fn credit(self) -> usize {
        self.bytes + self.count * LETTER_WEIGHT
    }
}

/// One-way messages that stay together.
pub trait Letters {
    /// Returns how many they are, and how long.
    fn weight(&self) -> Weight;
}

/// What waits in a queue.
#[derive(Debug, PartialEq, Eq)]
pub enum Frame<L, C> {
    /// One-way messages.
    Letters(L),
    /// A message whose sender waits for an answer.
    Call(C),
}

/// What a queue has to send.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Next {
    /// A part with letters.
    Letters,
    /// An empty part.
    Probe,
    /// A call that no letter of the queue can be overtaken by.
    Call,
    /// A call that has to state its position in the stream, because earlier letters are not passed yet.
    CallBehindLetters,
}

/// What has become of the letters of a part.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum PartFate {
    /// The receiver has them.
    Taken,
    /// They go back, and wait until a probe finds room.
    Later,
    /// They go back.
    Returned,
    /// They go back, and so do the earlier ones that are not passed.
    AllReturned,
    /// They are given up.
    Lost,
}

/// How a call has ended.
#[derive(Debug)]
pub enum CallEnd<C> {
    /// It was not run, and goes back.
    Returned(C),
    /// It was not run.
    Refused,
    /// It was run, or may have been.
    Run,
}

#[derive(Debug)]
struct Sent<L> {
    letters: L,
    number: u64,
    place: Place,
    at: Duration,
}

/// The messages of one thread for one destination. `L` are its letters, `C` its calls, and `M` the marks that wait for earlier letters.
#[derive(Debug)]
pub struct SendQueue<L, C, M> {
    /// By their numbers.
    waiting: VecDeque<(u64, Frame<L, C>)>,
    waiting_weight: Weight,
    /// The letters that have left and are not passed, by their places.
    sent: VecDeque<Sent<L>>,
    sent_weight: Weight,
    /// The parts without a receipt, with the empty ones.
    parts: usize,
    /// The numbers of the calls without an answer.
    calls: VecDeque<u64>,
    /// Each has the number of the first frame after it.
    marks: Vec<(u64, M)>,
    next_number: u64,
    /// The number after the last frame that may have run.
    run_until: u64,
    /// Set after a refusal. Nothing leaves while a part, or a call with a higher number, can still come back.
    halted_at: Option<u64>,
    /// Since when the receiver has had no room.
    full_since: Option<Duration>,
    /// When letters have last been passed, or have begun to be under way.
    progress_at: Duration,
    probe_at: Option<Duration>,
    passed: RecentBytes,
}

impl<L, C, M> Default for SendQueue<L, C, M> {
    fn default() -> SendQueue<L, C, M> {
        SendQueue {
            waiting: VecDeque::new(),
            waiting_weight: Weight::default(),
            sent: VecDeque::new(),
            sent_weight: Weight::default(),
            parts: 0,
            calls: VecDeque::new(),
            marks: Vec::new(),
            next_number: 0,
            run_until: 0,
            halted_at: None,
            full_since: None,
            progress_at: Duration::ZERO,
            probe_at: None,
            passed: RecentBytes::default(),
        }
    }
}

/// What waits.
impl<L: Letters, C, M> SendQueue<L, C, M> {
    /// Adds a frame behind all others.
    pub fn push(&mut self, frame: Frame<L, C>) {
        let number = self.take_number();
        self.insert(self.waiting.len(), number, frame);
    }

    fn take_number(&mut self) -> u64 {
        self.next_number += 1;
        self.next_number - 1
    }

    fn insert(&mut self, index: usize, number: u64, frame: Frame<L, C>) {
        if let Frame::Letters(letters) = &frame {
            self.waiting_weight.add(letters.weight());
        }
        push_sparingly(&mut self.waiting, index, (number, frame));
    }

    /// Lets `change` work on the waiting frame with an index, if that has letters. Returns its result.
    fn change_letters<T>(&mut self, index: usize, change: impl FnOnce(&mut L) -> T) -> Option<T> {
        let Some((_, Frame::Letters(letters))) = self.waiting.get_mut(index) else { return None };
        self.waiting_weight.subtract(letters.weight());
        let result = change(letters);
        self.waiting_weight.add(letters.weight());
        Some(result)
    }

    /// Lets `append` add to the last frame, if that has letters and nothing later has left. Returns whether it has.
    pub fn append(&mut self, append: impl FnOnce(&mut L) -> bool) -> bool {
        let is_last = self.waiting.back().is_some_and(|(number, _)| number + 1 == self.next_number);
        is_last && self.change_letters(self.waiting.len() - 1, append).unwrap_or(false)
    }

    /// Lets `shorten` take from the first frame, if that has letters. Returns whether it has.
    pub fn shorten(&mut self, shorten: impl FnOnce(&mut L) -> bool) -> bool {
        self.change_letters(0, shorten).unwrap_or(false)
    }

    /// Returns the first frame that waits.
    pub fn front(&self) -> Option<&Frame<L, C>> {
        self.waiting.front().map(|(_, frame)| frame)
    }

    /// Returns that frame if it has letters.
    pub fn first_letters(&self) -> Option<&L> {
        match self.front()? {
            Frame::Letters(letters) => Some(letters),
            Frame::Call(_) => None,
        }
    }

    /// Iterates over the calls that wait.
    pub fn waiting_calls(&self) -> impl Iterator<Item = &C> {
        self.waiting.iter().filter_map(|(_, frame)| match frame {
            Frame::Letters(_) => None,
            Frame::Call(call) => Some(call),
        })
    }

    /// Returns the weight of the letters that wait.
    pub const fn waiting_weight(&self) -> Weight {
        self.waiting_weight
    }

    /// Takes the first frame out of the queue.
    pub fn pop(&mut self) -> Option<Frame<L, C>> {
        self.pop_numbered().map(|(_, frame)| frame)
    }

    fn pop_numbered(&mut self) -> Option<(u64, Frame<L, C>)> {
        let first = self.waiting.pop_front()?;
        if let (_, Frame::Letters(letters)) = &first {
            self.waiting_weight.subtract(letters.weight());
        }
        Some(first)
    }

    /// Takes out the waiting frames that satisfy `predicate`.
    pub fn extract(&mut self, mut predicate: impl FnMut(&Frame<L, C>) -> bool) -> Vec<Frame<L, C>> {
        self.extract_numbered(|_, frame| predicate(frame))
    }

    fn extract_numbered(&mut self, mut predicate: impl FnMut(u64, &Frame<L, C>) -> bool) -> Vec<Frame<L, C>> {
        let mut extracted = Vec::new();
        for _ in 0..self.waiting.len() {
            match self.pop_numbered() {
                Some((number, frame)) if predicate(number, &frame) => extracted.push(frame),
                Some((number, frame)) => self.insert(self.waiting.len(), number, frame),
                None => {}
            }
        }
        extracted
    }

    /// Moves the waiting frames and the marks to a new queue. This one keeps what is under way.
    #[must_use]
    pub fn split_off_waiting(&mut self) -> SendQueue<L, C, M> {
        SendQueue {
            waiting: std::mem::take(&mut self.waiting),
            waiting_weight: std::mem::take(&mut self.waiting_weight),
            marks: std::mem::take(&mut self.marks),
            next_number: self.next_number,
            ..SendQueue::default()
        }
    }

    /// Keeps a mark until all earlier frames have left the queue, and all earlier letters are passed or lost.
    pub fn mark(&mut self, mark: M) {
        // the mark takes a number, so that no later letter joins an earlier frame
        let number = self.take_number();
        self.marks.push((number, mark));
    }

    /// Returns whether it keeps a mark.
    pub fn has_marks(&self) -> bool {
        !self.marks.is_empty()
    }

    /// Drops the marks that nothing is before, and those that `is_needless` names.
    pub fn pass_marks(&mut self, is_needless: impl Fn(&M) -> bool) {
        let firsts = [self.sent.front().map(|sent| sent.number), self.waiting.front().map(|(number, _)| *number)];
        let oldest = firsts.into_iter().flatten().min().unwrap_or(u64::MAX);
        self.marks.retain(|(number, mark)| *number > oldest && !is_needless(mark));
    }
}

/// What is under way.
impl<L: Letters, C, M> SendQueue<L, C, M> {
    /// Returns what may leave now. At most `most_calls` calls are under way.
    pub fn next(&self, now: Duration, most_calls: usize) -> Option<Next> {
        if self.halted_at.is_some() {
            return (self.awaits_later_letters() && self.needs_probe(now)).then_some(Next::Probe);
        }
        match self.front() {
            Some(Frame::Letters(_)) if self.has_credit(now) => Some(Next::Letters),
            _ if self.needs_probe(now) => Some(Next::Probe),
            Some(Frame::Call(_)) if self.calls.len() >= most_calls => None,
            Some(Frame::Call(_)) if self.sent.is_empty() => Some(Next::Call),
            Some(Frame::Call(_)) => Some(Next::CallBehindLetters),
            Some(Frame::Letters(_)) | None => None,
        }
    }

    /// Returns whether a frame has come back while later letters wait at the receiver. These may yet be passed, or come back, too.
    fn awaits_later_letters(&self) -> bool {
        self.waiting.front().zip(self.sent.back()).is_some_and(|((first, _), last)| *first < last.number)
    }

    /// Returns whether further letters may leave.
    pub fn has_credit(&self, now: Duration) -> bool {
        self.full_since.is_none() && self.sent_weight.credit() < self.passed.credit(now)
    }

    /// Returns whether the queue has to ask its receiver how far the letters have got.
    pub fn needs_probe(&self, now: Duration) -> bool {
        self.probe_at.is_some_and(|due| due <= now)
    }

    /// Notes that a part leaves. Report its receipt to [`note_receipt`](Self::note_receipt) or [`end_part`](Self::end_part), once.
    pub fn begin_part(&mut self, now: Duration) {
        if self.sent.is_empty() && self.full_since.is_none() {
            self.progress_at = now;
        }
        self.parts += 1;
        self.probe_at = None;
    }

    /// Notes that the first letters leave in that part.
    pub fn send_letters(&mut self, now: Duration, place: Place) {
        if self.first_letters().is_some()
            && let Some((number, Frame::Letters(letters))) = self.pop_numbered()
        {
            self.sent_weight.add(letters.weight());
            let end = self.sent.len();
            push_sparingly(&mut self.sent, end, Sent { letters, number, place, at: now });
        }
    }

    /// Takes the first frame if it is a call, and returns it with its number. Report its end to [`end_call`](Self::end_call).
    pub fn send_call(&mut self) -> Option<(u64, C)> {
        if self.first_letters().is_some() {
            return None;
        }
        let (number, Frame::Call(call)) = self.pop_numbered()? else { return None };
        self.calls.push_back(number);
        Some((number, call))
    }

    /// Returns the number of a call that may leave at once, because nothing is before it.
    pub fn call_at_once(&mut self, most_calls: usize) -> Option<u64> {
        let is_first = self.waiting.is_empty() && self.sent.is_empty() && self.halted_at.is_none();
        if !is_first || self.calls.len() >= most_calls {
            return None;
        }
        let number = self.take_number();
        self.calls.push_back(number);
        Some(number)
    }

    /// Notes that the call with a number has ended.
    pub fn end_call(&mut self, number: u64, end: CallEnd<C>) {
        if let Some(index) = self.calls.iter().position(|call| *call == number) {
            self.calls.remove(index);
        }
        match end {
            CallEnd::Returned(call) => self.take_back(number, Frame::Call(call)),
            CallEnd::Refused => {}
            CallEnd::Run => self.run_until = self.run_until.max(number + 1),
        }
    }

    /// Notes the receipt of a part, and returns the letters that are lost. The letters before `waits_from` are passed.
    pub fn note_receipt(&mut self, now: Duration, place: Place, waits_from: Option<Place>, fate: PartFate) -> Vec<L> {
        if fate == PartFate::Taken {
            self.full_since = None;
        }
        let is_passed = |sent: &mut Sent<L>| {
            let is_taken = sent.place < place || (sent.place == place && fate == PartFate::Taken);
            is_taken && waits_from.is_none_or(|first| sent.place < first)
        };
        while let Some(passed) = self.sent.pop_front_if(is_passed) {
            let weight = passed.letters.weight();
            self.sent_weight.subtract(weight);
            self.passed.add(now, weight.credit());
            self.run_until = self.run_until.max(passed.number + 1);
            self.progress_at = now;
        }
        if fate == PartFate::Later {
            self.full_since.get_or_insert(now);
            self.passed = RecentBytes::default();
        }
        self.end_part(place, fate)
    }

    /// Notes the fate of a part, and nothing of earlier ones. Returns the letters that are lost.
    pub fn end_part(&mut self, place: Place, fate: PartFate) -> Vec<L> {
        self.parts = self.parts.saturating_sub(1);
        let end = self.sent.partition_point(|sent| sent.place <= place);
        let start =
            if fate == PartFate::AllReturned { 0 } else { self.sent.partition_point(|sent| sent.place < place) };
        if fate == PartFate::Taken {
            return Vec::new();
        }
        // the receiver refuses what follows, whether or not these letters go back
        self.halted_at.get_or_insert(u64::MAX);
        let mut lost = Vec::new();
        for Sent { letters, number, .. } in Vec::from_iter(self.sent.drain(start..end)) {
            self.sent_weight.subtract(letters.weight());
            if fate == PartFate::Lost {
                self.halt_at(number);
                self.run_until = self.run_until.max(number + 1);
                lost.push(letters);
            } else {
                self.take_back(number, Frame::Letters(letters));
            }
        }
        lost
    }

    /// Gives up the letters that wait at the receiver, because their stream has ended.
    pub fn give_up_sent(&mut self) -> Vec<L> {
        if let Some(last) = self.sent.back() {
            self.run_until = self.run_until.max(last.number + 1);
        }
        self.sent_weight = Weight::default();
        self.forget_receiver();
        self.sent.drain(..).map(|sent| sent.letters).collect()
    }

    /// Forgets what the queue has learnt of the pace and the room of its receiver.
    pub fn forget_receiver(&mut self) {
        self.full_since = None;
        self.probe_at = None;
        self.passed = RecentBytes::default();
    }

    fn halt_at(&mut self, number: u64) {
        self.halted_at = Some(self.halted_at.map_or(number, |earlier| earlier.min(number)));
    }

    fn take_back(&mut self, number: u64, frame: Frame<L, C>) {
        self.halt_at(number);
        let index = self.waiting.partition_point(|(earlier, _)| *earlier < number);
        self.insert(index, number, frame);
    }

    /// Lets the queue go on if all that follows a refusal is back. Returns the calls that have come back and cannot leave again, because a
    /// later message may have run. That happens only to calls: a receiver takes nothing behind letters that it lacks.
    pub fn resume(&mut self) -> Vec<C> {
        let Some(first) = self.halted_at else { return Vec::new() };
        if self.parts > 0 || self.calls.iter().any(|call| *call > first) || self.awaits_later_letters() {
            return Vec::new();
        }
        self.halted_at = None;
        let run_until = self.run_until;
        let mut overtaken = Vec::new();
        if self.waiting.front().is_some_and(|(number, _)| *number < run_until) {
            for frame in self.extract_numbered(|number, frame| number < run_until && matches!(frame, Frame::Call(_))) {
                if let Frame::Call(call) = frame {
                    overtaken.push(call);
                }
            }
        }
        overtaken
    }

    /// Decides after a receipt when the queue probes next, unless it has no reason to. Its stream has planned `other_probes` already.
    pub fn plan_probe(&mut self, now: Duration, other_probes: usize) -> Option<Duration> {
        let beside_others = MAX_PROBE_PAUSE + PAUSE_PER_PROBE * u32::try_from(other_probes).unwrap_or(u32::MAX);
        let longest = beside_others.max((self.lag(now) / STALL_PER_PAUSE).min(MAX_STALLED_PAUSE));
        if self.waiting_weight.count == 0 {
            self.full_since = None;
        }
        let has_reason = self.parts == 0 && (!self.sent.is_empty() || self.full_since.is_some());
        let pause = (now.saturating_sub(self.progress_at) / 2).clamp(MIN_PROBE_PAUSE, longest);
        self.probe_at = if has_reason { Some(now + pause) } else { None };
        self.probe_at
    }

    /// Returns for how long the oldest letters have waited for their receiver.
    pub fn lag(&self, now: Duration) -> Duration {
        let since = self.sent.front().map(|sent| sent.at).or(self.full_since);
        since.map_or(Duration::ZERO, |since| now.saturating_sub(since))
    }

    /// Returns the number of letters that wait or are under way.
    pub const fn letters(&self) -> usize {
        self.waiting_weight.count + self.sent_weight.count
    }

    /// Returns the number of calls without an answer.
    pub fn calls_under_way(&self) -> usize {
        self.calls.len()
    }

    /// Returns whether a part has no receipt, or letters are not passed.
    pub fn has_letters_under_way(&self) -> bool {
        self.parts > 0 || !self.sent.is_empty()
    }

    /// Returns whether nothing is under way, so that nothing can come back.
    pub fn is_settled(&self) -> bool {
        !self.has_letters_under_way() && self.calls.is_empty()
    }

    /// Returns whether a new queue would have less credit by enough to matter.
    pub fn has_earned_credit(&self, now: Duration) -> bool {
        self.passed.credit(now) > 2 * RecentBytes::default().credit(now)
    }

    /// Frees the memory of the parts that are empty.
    pub fn release(&mut self) {
        if self.waiting.is_empty() && self.sent.is_empty() {
            self.waiting.shrink_to(1);
            self.sent.shrink_to(1);
        }
    }
}

/// Inserts an element, without the spare room of a first allocation. Most queues of unnamed actors never get a second one.
fn push_sparingly<T>(elements: &mut VecDeque<T>, index: usize, element: T) {
    if elements.capacity() == 0 {
        elements.reserve_exact(1);
    }
    elements.insert(index, element);
}
