//! A sliding window: numbered batches, of which several are under way. One-way messages and the feeds of topics use it.
//!
//! ```text
//! sender                        receiver
//! batch 0                  ->   takes it
//!                          <-   { next: 1, credit }    1 is the first number that it has not taken
//! batches 1, 2, …          ->   takes them in order, while their bytes are within the credit
//! batch 3                  -x   the link breaks
//! batch 4                  ->   refuses it, because it is behind a gap
//! batch 3 again            ->   once all requests have ended, the sender goes back, without credit
//! ```
//!
//! TCP repeats packets and controls congestion. So the window only bounds memory, passes the receiver's pace back, and survives a broken
//! link, as the flow control of QUIC does (RFC 9000, section 4).
//!
//! The credit is what the receiver has taken in the last seconds, as far as it has room. It thus grows while the receiver keeps up,
//! and lapses if it is not used. It reserves nothing: a receiver that has become full refuses a batch, and the sender goes back.
//! A sender without credit has one batch under way.

#[cfg(test)]
mod tests;

use std::{collections::VecDeque, time::Duration};

use serde::{Deserialize, Serialize};

/// The most credit of a stream, in bytes: what Linux lets one connection have under way by default (`tcp_wmem`).
pub const MAX_CREDIT: usize = 4 << 20;

/// The credit of a stream that has been idle. A guess: several times the first window of TCP.
pub(crate) const FIRST_CREDIT: usize = 64 << 10;

/// The most batches under way, unless the next one is full. A guess: a steady trickle of single messages reaches it only beyond a
/// thousand a second at 100 ms.
const MAX_BATCHES: usize = 128;

/// The most batches under way, with full ones. A sender that is woken for every few messages reaches [`MAX_BATCHES`] within milliseconds,
/// and would then wait for a round trip with most of its credit unused. As in Nagle's algorithm (RFC 896), only small batches wait.
const MAX_BATCHES_WITH_FULL: usize = 2 * MAX_BATCHES;

/// Credit counts the bytes of this period and the last one. It has to be longer than a round trip, or the credit could not grow.
const PERIOD: Duration = Duration::from_secs(2);

/// What a receiver says in each answer.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct WindowUpdate {
    /// The first number that it has not taken.
    pub next: u64,
    /// A further batch may leave while fewer bytes than these are under way.
    pub credit: usize,
}

impl WindowUpdate {
    /// Returns the update for a sender whose requests can overtake each other.
    #[must_use]
    pub const fn without_credit(self) -> WindowUpdate {
        WindowUpdate { credit: 0, ..self }
    }
}

/// What a sender knows of the size of its next batch.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum BatchSize {
    /// It may be small.
    Any,
    /// Waiting would not make it larger.
    Full,
}

/// What a sender knows of a batch that has no acknowledgement.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Fate {
    /// The receiver does not have it.
    Undelivered,
    /// It may have arrived.
    Unknown,
}

#[derive(Debug)]
struct Unacknowledged<B> {
    batch: B,
    bytes: usize,
    made_at: Duration,
    /// How often it has been sent without a refusal.
    attempts: u32,
}

/// The end of a stream that sends batches of the type `B`. It keeps each one until it is acknowledged.
#[derive(Debug)]
pub struct SendWindow<B> {
    batches: VecDeque<Unacknowledged<B>>,
    /// How many of them, from the front, are under way, and their bytes.
    sent: usize,
    sent_bytes: usize,
    /// The number of the first one.
    first: u64,
    requests: usize,
    credit: usize,
    granted_at: Duration,
    /// Whether a request has failed, so that nothing leaves until the others have ended.
    is_halted: bool,
}

impl<B> Default for SendWindow<B> {
    fn default() -> SendWindow<B> {
        SendWindow {
            batches: VecDeque::new(),
            sent: 0,
            sent_bytes: 0,
            first: 0,
            requests: 0,
            credit: 0,
            granted_at: Duration::ZERO,
            is_halted: false,
        }
    }
}

impl<B> SendWindow<B> {
    /// Begins a stream whose receiver has granted credit when it opened.
    pub fn with_credit(now: Duration, credit: usize) -> SendWindow<B> {
        SendWindow { credit: credit.min(MAX_CREDIT), granted_at: now, ..SendWindow::default() }
    }

    /// Returns for how long the oldest batch has waited for its acknowledgement.
    pub fn lag(&self, now: Duration) -> Duration {
        self.batches.front().map_or(Duration::ZERO, |oldest| now.saturating_sub(oldest.made_at))
    }

    /// Iterates over the batches that have no acknowledgement.
    pub fn batches(&self) -> impl Iterator<Item = &B> {
        self.batches.iter().map(|waiting| &waiting.batch)
    }

    /// Returns the first of them.
    pub fn first_mut(&mut self) -> Option<&mut B> {
        self.batches.front_mut().map(|first| &mut first.batch)
    }

    /// Returns the first number that is not acknowledged.
    pub const fn first_unacknowledged(&self) -> u64 {
        self.first
    }

    /// Returns the number of the next new batch.
    pub fn end(&self) -> u64 {
        self.first + self.batches.len() as u64
    }

    /// Returns whether all batches are acknowledged.
    pub fn is_empty(&self) -> bool {
        self.batches.is_empty()
    }

    /// Returns whether a batch waits to be sent again.
    pub fn has_unsent(&self) -> bool {
        self.sent < self.batches.len()
    }

    /// Returns the bytes of the batches that only credit has allowed, which are all but the first.
    pub fn bytes_on_credit(&self) -> usize {
        self.batches.iter().skip(1).map(|waiting| waiting.bytes).sum()
    }

    /// Returns whether a batch may leave now.
    pub fn has_room(&self, now: Duration) -> bool {
        self.has_room_for(now, BatchSize::Any)
    }

    /// Returns whether a batch of this size may leave now.
    pub fn has_room_for(&self, now: Duration, size: BatchSize) -> bool {
        let most = match size {
            BatchSize::Any => MAX_BATCHES,
            BatchSize::Full => MAX_BATCHES_WITH_FULL,
        };
        let has_lapsed = now.saturating_sub(self.granted_at) > 2 * PERIOD;
        let credit = if has_lapsed { self.credit.min(FIRST_CREDIT) } else { self.credit };
        !self.is_halted && (self.sent == 0 || self.sent_bytes < credit && self.sent < most)
    }

    /// Returns the next batch to send and its number, if one may leave. `fill` makes a new one, and returns it with its bytes.
    /// Report the outcome to [`answered`](Self::answered) or [`failed`](Self::failed), once.
    pub fn send(
        &mut self,
        now: Duration,
        size: BatchSize,
        fill: impl FnOnce() -> Option<(B, usize)>,
    ) -> Option<(u64, &B)> {
        if !self.has_room_for(now, size) {
            return None;
        }
        if !self.has_unsent() {
            let (batch, bytes) = fill()?;
            self.batches.push_back(Unacknowledged { batch, bytes, made_at: now, attempts: 0 });
        }
        let number = self.first + self.sent as u64;
        let next = self.batches.get_mut(self.sent)?;
        next.attempts += 1;
        self.sent += 1;
        self.sent_bytes += next.bytes;
        self.requests += 1;
        Some((number, &next.batch))
    }

    /// Notes the answer to a request, and returns the batches that are acknowledged now.
    pub fn answered(&mut self, now: Duration, WindowUpdate { next, credit }: WindowUpdate) -> Vec<B> {
        self.credit = credit.min(MAX_CREDIT);
        self.granted_at = now;
        let mut acknowledged = Vec::new();
        while self.first < next
            && let Some(first) = self.batches.pop_front()
        {
            self.first += 1;
            // after the sender has gone back, the receiver can be ahead of it
            if self.sent > 0 {
                self.sent -= 1;
                self.sent_bytes -= first.bytes;
            }
            acknowledged.push(first.batch);
        }
        if self.batches.is_empty() {
            self.batches.shrink_to(1);
        }
        self.end_request();
        acknowledged
    }

    /// Notes that the request for the batch with a number was refused, or has no answer.
    pub fn failed(&mut self, number: u64, fate: Fate) {
        let index = number.checked_sub(self.first).and_then(|index| usize::try_from(index).ok());
        if fate == Fate::Undelivered
            && let Some(refused) = index.and_then(|index| self.batches.get_mut(index))
        {
            refused.attempts = refused.attempts.saturating_sub(1);
        }
        self.is_halted = true;
        self.end_request();
    }

    fn end_request(&mut self) {
        self.requests = self.requests.saturating_sub(1);
        if self.is_halted && self.requests == 0 {
            self.go_back();
        }
    }

    /// Goes on with the first batch that has no acknowledgement. Call this if the requests under way will never be reported.
    pub fn go_back(&mut self) {
        self.sent = 0;
        self.sent_bytes = 0;
        self.requests = 0;
        self.credit = 0;
        self.is_halted = false;
    }

    /// Ends the stream, and returns the batches that have no acknowledgement, in order and with their numbers.
    pub fn into_batches(self) -> impl Iterator<Item = (u64, B, Fate)> {
        (self.first..).zip(self.batches).map(|(number, Unacknowledged { batch, attempts, .. })| {
            (number, batch, if attempts == 0 { Fate::Undelivered } else { Fate::Unknown })
        })
    }
}

/// The end of a stream that receives.
#[derive(Clone, Copy, Debug, Default)]
pub struct ReceiveWindow {
    next: u64,
    taken: RecentBytes,
}

impl ReceiveWindow {
    /// Returns the number of the next batch. A later one is behind a gap, and has to be refused.
    pub const fn next(&self) -> u64 {
        self.next
    }

    /// Notes that this batch is taken, which has so many bytes.
    pub fn take(&mut self, now: Duration, bytes: usize) {
        self.next += 1;
        self.taken.add(now, bytes);
    }

    /// Returns what an answer says, given the `room` that the receiver has for this stream.
    pub fn update(&self, now: Duration, room: usize) -> WindowUpdate {
        WindowUpdate { next: self.next, credit: self.taken.credit(now).min(room) }
    }
}

/// The bytes that have earned credit lately.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct RecentBytes {
    /// The period in which bytes were last added, and the bytes of that period and of the one before it.
    period: u32,
    bytes: [u32; 2],
}

impl RecentBytes {
    pub(crate) fn add(&mut self, now: Duration, bytes: usize) {
        let [present, last] = self.at(now);
        self.bytes = [present.saturating_add(bytes.try_into().unwrap_or(u32::MAX)), last];
        self.period = period_of(now);
    }

    fn at(&self, now: Duration) -> [u32; 2] {
        match period_of(now).saturating_sub(self.period) {
            0 => self.bytes,
            1 => [0, self.bytes[0]],
            _ => [0, 0],
        }
    }

    /// Returns the credit that they have earned, with that of an idle stream.
    pub(crate) fn credit(&self, now: Duration) -> usize {
        let recent: usize = self.at(now).into_iter().map(|bytes| MAX_CREDIT.min(bytes as usize)).sum();
        (FIRST_CREDIT + recent).min(MAX_CREDIT)
    }
}

fn period_of(now: Duration) -> u32 {
    (now.as_secs() / PERIOD.as_secs()) as u32
}
