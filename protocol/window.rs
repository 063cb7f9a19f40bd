//! A sliding window: numbered batches, of which several are under way. One-way messages and the feeds of topics use it.
//!
//! ```text
//! sender                        receiver
//! batch 0..3               ->   takes it
//!                          <-   { next: 3, credit }    3 is the first number that it has not passed on
//! batches 3..5, 5..9, …    ->   takes them in order, while their bytes are within the credit
//! batch 9..12              -x   the link breaks
//! batch 12..13             ->   refuses it, because it is behind a gap
//! batch 9..12 again        ->   once all requests have ended, the sender goes back, without credit
//! ```
//!
//! TCP repeats packets and controls congestion. So the window only bounds memory, passes the receiver's pace back, and survives a broken
//! link, as the flow control of QUIC does (RFC 9000, section 4).
//!
//! The credit is what the receiver has passed on in the last seconds, as far as it has room. It thus grows while the receiver keeps up,
//! and lapses if it is not used. It reserves nothing: a receiver that has become full refuses a batch, and the sender goes back.
//! A sender without credit has one batch under way.
//!
//! A receiver can *close* its end. It then drops the batches that it has not passed on, and the sender knows that they are undelivered.

#[cfg(test)]
mod tests;

use std::{collections::VecDeque, time::Duration};

use serde::{Deserialize, Serialize};

/// The most credit of a stream, in bytes: what Linux lets one connection have under way by default (`tcp_wmem`).
pub const MAX_CREDIT: usize = 4 << 20;

/// The credit of a stream that has been idle. A guess: several times the first window of TCP.
const FIRST_CREDIT: usize = 64 << 10;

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
    /// The first number that it has not passed on.
    pub next: u64,
    /// A further batch may leave while fewer bytes than these are under way.
    pub credit: usize,
    /// Whether the receiver passes nothing further on.
    pub is_closed: bool,
}

impl WindowUpdate {
    /// Returns the update for a sender whose requests can overtake each other.
    #[must_use]
    pub const fn without_credit(self) -> WindowUpdate {
        WindowUpdate { credit: 0, ..self }
    }
}

/// The numbers of one request, by which its outcome is reported.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Ticket {
    first: u64,
    end: u64,
}

impl Ticket {
    /// Returns the first number.
    pub const fn first(self) -> u64 {
        self.first
    }

    /// Returns whether the request has no batch, and only [asks](SendWindow::ask) for an update.
    pub const fn is_empty(self) -> bool {
        self.first == self.end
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
    /// The receiver has taken it, and may not have passed it on.
    Taken,
}

#[derive(Debug)]
struct Unacknowledged<B> {
    batch: B,
    numbers: Ticket,
    bytes: usize,
    made_at: Duration,
    /// How often it has been sent without a refusal.
    attempts: u32,
}

/// The end of a stream that sends batches of the type `B`. It keeps each one until it is acknowledged.
#[derive(Debug)]
pub struct SendWindow<B> {
    batches: VecDeque<Unacknowledged<B>>,
    /// How many of them, from the front, are under way or taken, and their bytes.
    sent: usize,
    sent_bytes: usize,
    /// The number after the last batch.
    end: u64,
    /// The number after the last batch that the receiver has taken.
    taken: u64,
    requests: usize,
    credit: usize,
    granted_at: Duration,
    /// Whether a request has failed, so that nothing leaves until the others have ended.
    is_halted: bool,
    is_closed: bool,
}

impl<B> Default for SendWindow<B> {
    fn default() -> SendWindow<B> {
        SendWindow {
            batches: VecDeque::new(),
            sent: 0,
            sent_bytes: 0,
            end: 0,
            taken: 0,
            requests: 0,
            credit: 0,
            granted_at: Duration::ZERO,
            is_halted: false,
            is_closed: false,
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

    /// Returns the last batch, and the number after it.
    pub fn last_mut(&mut self) -> Option<(&mut B, u64)> {
        self.batches.back_mut().map(|last| (&mut last.batch, last.numbers.end))
    }

    /// Returns the first number that is not acknowledged.
    pub fn first_unacknowledged(&self) -> u64 {
        self.batches.front().map_or(self.end, |first| first.numbers.first)
    }

    /// Returns whether all batches are acknowledged.
    pub fn is_empty(&self) -> bool {
        self.batches.is_empty()
    }

    /// Returns whether the receiver has closed its end. Nothing further leaves.
    pub const fn is_closed(&self) -> bool {
        self.is_closed
    }

    /// Returns whether a batch waits to be sent again.
    pub fn has_unsent(&self) -> bool {
        self.sent < self.batches.len()
    }

    /// Returns whether the receiver has taken a batch that it has yet to acknowledge.
    pub fn has_taken(&self) -> bool {
        self.batches.front().is_some_and(|first| first.numbers.end <= self.taken)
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
        !self.is_halted && !self.is_closed && (self.sent == 0 || self.sent_bytes < credit && self.sent < most)
    }

    /// Returns the next batch to send, if one may leave. `fill` makes a new one, and returns it with its count of numbers and its bytes.
    /// Report the outcome to [`answered`](Self::answered) or [`failed`](Self::failed), once.
    pub fn send(
        &mut self,
        now: Duration,
        size: BatchSize,
        fill: impl FnOnce() -> Option<(B, u64, usize)>,
    ) -> Option<(Ticket, &B)> {
        if !self.has_room_for(now, size) {
            return None;
        }
        if !self.has_unsent() {
            let (batch, count, bytes) = fill()?;
            let numbers = Ticket { first: self.end, end: self.end + count };
            self.end = numbers.end;
            self.batches.push_back(Unacknowledged { batch, numbers, bytes, made_at: now, attempts: 0 });
        }
        let next = self.batches.get_mut(self.sent)?;
        next.attempts += 1;
        self.sent += 1;
        self.sent_bytes += next.bytes;
        self.requests += 1;
        Some((next.numbers, &next.batch))
    }

    /// Returns an empty request that asks for an update, if batches wait for one and no request is under way that would bring it.
    pub fn ask(&mut self) -> Option<Ticket> {
        (self.requests == 0 && self.has_taken() && !self.is_closed).then(|| {
            self.requests = 1;
            Ticket { first: self.taken, end: self.taken }
        })
    }

    /// Notes that the receiver has taken the batch of a request, and returns the batches that are acknowledged now.
    pub fn answered(&mut self, now: Duration, ticket: Ticket, update: WindowUpdate) -> Vec<B> {
        let WindowUpdate { next, credit, is_closed } = update;
        self.is_closed |= is_closed;
        self.taken = self.taken.max(ticket.end);
        self.credit = credit.min(MAX_CREDIT);
        self.granted_at = now;
        let count = self.batches.partition_point(|waiting| waiting.numbers.end <= next);
        let acknowledged = self.batches.drain(..count).map(|waiting| {
            // after the sender has gone back, the receiver can be ahead of it
            if self.sent > 0 {
                self.sent -= 1;
                self.sent_bytes -= waiting.bytes;
            }
            waiting.batch
        });
        let acknowledged = acknowledged.collect();
        if self.batches.is_empty() {
            self.batches.shrink_to(1);
        }
        self.end_request();
        acknowledged
    }

    /// Notes that a request was refused, or has no answer.
    pub fn failed(&mut self, ticket: Ticket, may_have_arrived: bool) {
        if let Some(refused) = self.batches.iter_mut().find(|waiting| waiting.numbers == ticket && !may_have_arrived) {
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

    /// Goes on with the first batch that the receiver is not known to have. Call this if the requests under way will never be reported.
    pub fn go_back(&mut self) {
        self.sent = self.batches.partition_point(|waiting| waiting.numbers.end <= self.taken);
        self.sent_bytes = self.batches.range(..self.sent).map(|waiting| waiting.bytes).sum();
        self.requests = 0;
        self.credit = 0;
        self.is_halted = false;
    }

    /// Ends the stream, and returns the batches that have no acknowledgement, in order.
    pub fn into_batches(self) -> impl Iterator<Item = (B, Fate)> {
        self.batches.into_iter().map(move |Unacknowledged { batch, numbers, attempts, .. }| match attempts {
            _ if self.is_closed => (batch, Fate::Undelivered),
            _ if numbers.end <= self.taken => (batch, Fate::Taken),
            0 => (batch, Fate::Undelivered),
            _ => (batch, Fate::Unknown),
        })
    }
}

/// The end of a stream that receives.
#[derive(Clone, Copy, Debug, Default)]
pub struct ReceiveWindow {
    taken: u64,
    passed: u64,
    /// The period in which a batch was last passed on, and the bytes of that period and of the one before it.
    period: u32,
    bytes: [u32; 2],
    is_closed: bool,
}

impl ReceiveWindow {
    /// Returns the number after the last batch that was taken. A batch that begins later is behind a gap, and has to be refused.
    pub const fn taken(&self) -> u64 {
        self.taken
    }

    /// Returns the number after the last batch that was passed on.
    pub const fn passed(&self) -> u64 {
        self.passed
    }

    /// Returns whether this end is closed.
    pub const fn is_closed(&self) -> bool {
        self.is_closed
    }

    /// Returns whether a batch is taken, and has yet to be passed on.
    pub const fn has_waiting(&self) -> bool {
        self.passed < self.taken && !self.is_closed
    }

    /// Gives the batches that are not passed on back to the sender, and so all later ones.
    pub const fn close(&mut self) {
        self.is_closed = true;
    }

    /// Notes that the numbers before `end` are taken.
    pub fn take(&mut self, end: u64) {
        self.taken = self.taken.max(end);
    }

    /// Notes that a batch of `bytes` bytes has been passed on, which has the numbers before `end`.
    pub fn pass(&mut self, now: Duration, end: u64, bytes: usize) {
        debug_assert!(!self.is_closed, "the sender takes the batch for undelivered");
        let [present, last] = self.recent_bytes(now);
        self.bytes = [present.saturating_add(bytes.try_into().unwrap_or(u32::MAX)), last];
        self.period = period_of(now);
        self.passed = self.passed.max(end);
    }

    fn recent_bytes(&self, now: Duration) -> [u32; 2] {
        match period_of(now).saturating_sub(self.period) {
            0 => self.bytes,
            1 => [0, self.bytes[0]],
            _ => [0, 0],
        }
    }

    /// Returns what an answer says, given the `room` that the receiver has for this stream.
    pub fn update(&self, now: Duration, room: usize) -> WindowUpdate {
        let recent: usize = self.recent_bytes(now).into_iter().map(|bytes| MAX_CREDIT.min(bytes as usize)).sum();
        let credit = (FIRST_CREDIT + recent).min(MAX_CREDIT).min(room);
        WindowUpdate { next: self.passed, credit, is_closed: self.is_closed }
    }
}

fn period_of(now: Duration) -> u32 {
    (now.as_secs() / PERIOD.as_secs()) as u32
}
