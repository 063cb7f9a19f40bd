//! [`CallerEnd`]: the end of a link that makes calls.

use std::{collections::VecDeque, time::Duration};

use bytes::Bytes;

use super::{
    frames::{BATCH, Frames, Lane, Malformed},
    message::{MessageHead, NOTICE, Parcel, Succession, read_answer},
};
use crate::{
    call::{Call, CallError, MAX_DEADLINE},
    pause,
    value::Text,
};

/// How often calls under way are checked for callers that have given up. A guess.
const SWEEP_INTERVAL: Duration = Duration::from_millis(100);

/// Calls that follow each other within this time share a timer. A guess.
const SHARED_TIMER_WINDOW: Duration = Duration::from_millis(10);

/// How long a peer can be silent while calls are under way until it is pinged, until the link is doubted, and until new calls need
/// another link. The pings also keep proxies from closing a link with a long call. All three are guesses.
const PING_AFTER: Duration = Duration::from_millis(500);
const DOUBT_AFTER: Duration = Duration::from_secs(2);
const RETIRE_AFTER: Duration = Duration::from_secs(10);

/// After how long without a byte from the peer a link is *stale*: a NAT or a firewall may have forgotten it. A guess: they keep a
/// connection for half a minute at least.
const STALE_AFTER: Duration = Duration::from_secs(10);

/// The least time in which a stale link has to answer a ping. A guess: short enough to leave a probe time for another connection.
const MIN_PROOF_TIME: Duration = Duration::from_millis(250);

/// What a link is good for.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Health {
    /// The peer answers.
    Good,
    /// The peer may be gone, or TCP may wait long before it sends again. Only calls that need its order use the link.
    Doubted,
    /// No new call uses the link. Typed messages wait until the peer answers again, or until none is under way on this link.
    Retired,
    /// The link can be closed: no call is under way, and it is unused or the peer is silent. Or it was stale, and has
    /// not answered.
    Over,
}

/// A call that has ended without an answer.
#[derive(Debug, PartialEq, Eq)]
pub struct Ended<T> {
    /// What waits for the answer.
    pub caller: T,
    /// The service and the method.
    pub names: [Text; 2],
}

#[derive(Debug)]
struct Pending<T> {
    id: u32,
    ended: Ended<T>,
    lane: Lane,
    is_ordered: bool,
    began: Duration,
    deadline: Duration,
    /// For a transfer: its time, which counts from the link's last progress, and when it ends in any case.
    transfer: Option<(Duration, Duration)>,
}

/// How far a link is with giving way to a new one.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Renewal {
    Unwanted,
    Wanted,
    /// The answer to the ping with this id shows that all calls have begun, so that none can be overtaken.
    Asked(u32),
}

/// The calls under way on a link. `T` is what waits for an answer, and times count from any fixed moment.
#[derive(Debug)]
pub struct CallerEnd<T> {
    /// The bytes in both directions.
    pub frames: Frames,
    /// In the order in which they were made, which most answers have, too.
    pending: VecDeque<Pending<T>>,
    last_id: u32,
    last_call: Duration,
    last_heard: Duration,
    /// When the link has last made progress, or has begun to have calls under way.
    last_progress: Duration,
    /// Since when an answer has been awaited and nothing has arrived.
    silent_since: Option<Duration>,
    is_pinged: bool,
    /// Whether the link is stale and its ping has no answer yet, and how long that may take.
    is_unproven: bool,
    proof_time: Duration,
    /// How much of a silence does not count, because this machine or the peer is slow.
    grace: Duration,
    /// The shortest time that an answer, or else the opening of the link, has taken.
    round_trip: Duration,
    /// Whether the link is stale and has taken calls without a ping.
    is_trusted: bool,
    /// No deadline is earlier than this.
    next_sweep: Option<Duration>,
    /// Whether the last call came soon after the one before it.
    is_hot: bool,
    renewal: Renewal,
}

impl<T> CallerEnd<T> {
    /// Begins a link that reads answers of at most `longest` bytes.
    pub fn new(now: Duration, longest: usize) -> CallerEnd<T> {
        CallerEnd {
            frames: Frames::new(longest),
            pending: VecDeque::new(),
            last_id: 0,
            last_call: now,
            last_heard: now,
            last_progress: now,
            silent_since: None,
            is_pinged: false,
            is_unproven: false,
            proof_time: MIN_PROOF_TIME,
            grace: Duration::ZERO,
            round_trip: Duration::ZERO,
            is_trusted: false,
            next_sweep: None,
            is_hot: false,
            renewal: Renewal::Unwanted,
        }
    }

    /// Makes a link that opens expect peers to be as slow as the last one was. They often share a machine or a network.
    pub fn expect_grace(&mut self, grace: Duration) {
        self.grace = grace.min(RETIRE_AFTER);
    }

    /// Notes that the connection has opened, which shows how long the peer takes to answer.
    pub fn opened(&mut self, now: Duration, succession: Succession) {
        self.round_trip = now.saturating_sub(self.last_heard);
        self.proof_time = self.round_trip.saturating_mul(2).clamp(MIN_PROOF_TIME, DOUBT_AFTER);
        self.note_pace(self.round_trip);
        self.last_heard = now;
        self.last_progress = now;
        self.frames.push(Lane::own(NOTICE), NOTICE, &MessageHead::Follows(succession), Bytes::new());
    }

    /// Notes that a timer of this link was so late. Another connection would be no sooner on a busy machine, and would add to its load.
    pub fn note_late(&mut self, late: Duration) {
        self.grace = self.grace.saturating_add(pause::for_late_timer(late)).min(RETIRE_AFTER);
    }

    /// Notes that the peer has answered after a silence. Beyond the time of a ping, that shows how slow it is.
    fn note_pace(&mut self, silence: Duration) {
        self.grace = (self.grace / 2).max(silence.saturating_sub(PING_AFTER).saturating_mul(2)).min(RETIRE_AFTER);
    }

    /// Returns how much longer than usual the peer may take until the link is doubted.
    pub fn grace(&self) -> Duration {
        self.grace
    }

    /// Returns whether a call may be sent now. A stale link is pinged, and until it answers takes only calls that can be made again.
    pub fn admits(&mut self, now: Duration, is_repeatable: bool) -> bool {
        if self.is_stale(now) {
            self.is_trusted = false;
            self.is_unproven = true;
            self.silent_since = Some(now);
            self.next_sweep = Some(now + SWEEP_INTERVAL);
            self.ping();
        }
        (is_repeatable || !self.is_unproven) && self.is_in_use(now)
    }

    /// Returns whether a call may be sent now whose caller goes another way by itself if the answer is late. It needs no ping.
    pub fn admits_on_trust(&mut self, now: Duration) -> bool {
        self.is_trusted = self.is_stale(now);
        self.is_in_use(now)
    }

    fn is_stale(&self, now: Duration) -> bool {
        (self.silent_since.is_none() || self.is_trusted) && now.saturating_sub(self.last_heard) >= STALE_AFTER
    }

    fn is_in_use(&self, now: Duration) -> bool {
        self.silence(now) < RETIRE_AFTER && self.renewal == Renewal::Unwanted
    }

    fn ping(&mut self) {
        if !std::mem::replace(&mut self.is_pinged, true) {
            self.frames.push(Lane::own(NOTICE), NOTICE, &MessageHead::Ping { id: NOTICE }, Bytes::new());
        }
    }

    /// Sends a call in a lane, or without an order.
    pub fn call(&mut self, now: Duration, lane: Option<Lane>, parcel: Parcel, caller: T) {
        let names = [parcel.call.service.clone(), parcel.call.method.clone()];
        let (id, lane) = self.begin(now, lane, &parcel.call, Ended { caller, names });
        parcel.write(&mut self.frames, lane, id);
    }

    /// Returns whether a notice of `bytes` bytes may be sent. Nothing ends a notice that waits, so only few do.
    pub fn takes_notice(&self, bytes: usize) -> bool {
        self.frames.unsent() + bytes <= BATCH / 2
    }

    /// Sends a call that gets no answer.
    pub fn notify(&mut self, now: Duration, parcel: Parcel) {
        self.last_call = now;
        parcel.write(&mut self.frames, Lane::own(NOTICE), NOTICE);
    }

    fn next_id(&mut self) -> u32 {
        self.last_id = self.last_id.checked_add(1).unwrap_or(NOTICE + 1);
        self.last_id
    }

    fn begin(&mut self, now: Duration, lane: Option<Lane>, call: &Call, ended: Ended<T>) -> (u32, Lane) {
        let time_left = call.context.time_left;
        let id = self.next_id();
        let is_ordered = lane.is_some();
        let deadline = now + time_left;
        let lane = lane.unwrap_or(Lane::own(id));
        if self.pending.is_empty() {
            self.last_progress = now;
        }
        let transfer = call.is_transfer().then_some((time_left, now + MAX_DEADLINE));
        self.pending.push_back(Pending { id, ended, lane, is_ordered, began: now, deadline, transfer });
        self.is_hot = now.saturating_sub(self.last_call) < SHARED_TIMER_WINDOW;
        self.last_call = now;
        self.silent_since.get_or_insert(now);
        self.next_sweep = Some(self.next_sweep.unwrap_or(now + SWEEP_INTERVAL).min(deadline));
        (id, lane)
    }

    /// Takes the call with an id out of those under way. Ids rise from that of the oldest, and wrap around.
    fn take(&mut self, id: u32) -> Option<Pending<T>> {
        let oldest = self.pending.front()?.id;
        if id == oldest {
            return self.pending.pop_front();
        }
        let place = self.pending.binary_search_by_key(&id.wrapping_sub(oldest), |call| call.id.wrapping_sub(oldest));
        self.pending.remove(place.ok()?)
    }

    /// Takes a batch, and passes on each answer that is complete.
    ///
    /// # Errors
    /// [`Malformed`] if the batch has anything but answers.
    pub fn receive(
        &mut self,
        now: Duration,
        batch: Bytes,
        mut answer: impl FnMut(T, Result<Bytes, CallError>),
    ) -> Result<(), Malformed> {
        let mut has_moved = batch.is_empty();
        let unfinished = self.frames.unfinished();
        self.frames.receive(batch);
        while let Some(message) = self.frames.next_message()? {
            let (length, most) = self.frames.last_length();
            let (id, reply) = read_answer(&message, length, most)?;
            has_moved |= id != NOTICE || reply.as_ref().is_ok_and(|report| !report.is_empty());
            if self.renewal == Renewal::Asked(id) {
                for pending in &mut self.pending {
                    pending.is_ordered = false;
                }
            }
            if let Some(pending) = self.take(id) {
                self.round_trip = self.round_trip.min(now.saturating_sub(pending.began));
                answer(pending.ended.caller, reply);
            }
        }
        if has_moved || self.frames.unfinished() > unfinished {
            self.last_progress = now;
        }
        self.note_pace(self.silent_since.map_or(Duration::ZERO, |since| now.saturating_sub(since)));
        self.silent_since = (!self.pending.is_empty()).then_some(now);
        self.last_heard = now;
        self.is_pinged = false;
        self.is_unproven = false;
        self.is_trusted = false;
        // a timer for nothing wakes the process, and one that moves with every call costs a busy link more
        if self.pending.is_empty() && !self.is_hot {
            self.next_sweep = None;
            self.pending = VecDeque::new();
        }
        Ok(())
    }

    /// Ends the calls that are late or whose callers are gone, and returns them.
    pub fn sweep(&mut self, now: Duration, is_gone: impl Fn(&T) -> bool) -> Vec<Ended<T>> {
        for Pending { deadline, transfer, .. } in &mut self.pending {
            if let Some((time, end)) = *transfer {
                *deadline = end.min(self.last_progress + time).max(*deadline);
            }
        }
        let is_over = |pending: &Pending<T>| pending.deadline <= now || is_gone(&pending.ended.caller);
        let (over, under_way): (Vec<_>, Vec<_>) = self.pending.drain(..).partition(is_over);
        self.pending = under_way.into();
        for Pending { id, lane, .. } in &over {
            if !self.frames.withdraw(*lane, *id) {
                self.frames.push(*lane, NOTICE, &MessageHead::Cancel { id: *id }, Bytes::new());
            }
        }
        if self.silent_since.is_some_and(|since| now >= since + PING_AFTER) {
            self.ping();
        }
        if self.renewal == Renewal::Wanted && self.frames.unsent() == 0 {
            let id = self.next_id();
            self.frames.push(Lane::own(id), NOTICE, &MessageHead::Ping { id }, Bytes::new());
            self.renewal = Renewal::Asked(id);
        }
        let deadlines = self.pending.iter().map(|pending| pending.deadline);
        let proof = match self.silent_since {
            Some(since) if self.is_unproven => Some(since + self.grace + self.proof_time),
            _ => None,
        };
        self.next_sweep = deadlines.chain(proof).chain(self.silent_since.map(|_| now + SWEEP_INTERVAL)).min();
        over.into_iter().map(|pending| pending.ended).collect()
    }

    /// Retires the link although its peer answers. The calls under way go on.
    pub fn renew(&mut self) {
        if self.renewal == Renewal::Unwanted {
            self.renewal = Renewal::Wanted;
        }
    }

    /// Returns when to call [`sweep`](Self::sweep) and to ask for the [`health`](Self::health) again.
    pub fn wake_at(&self, idle: Duration) -> Duration {
        self.next_sweep.unwrap_or(self.last_call.saturating_add(idle))
    }

    /// Returns what the link is good for, if it may be unused for as long as `idle`.
    pub fn health(&self, now: Duration, idle: Duration) -> Health {
        match self.silence(now) {
            _ if self.renewal != Renewal::Unwanted => {
                if self.pending.is_empty() {
                    Health::Over
                } else {
                    Health::Retired
                }
            }
            silence if self.is_unproven => {
                if silence < self.proof_time {
                    Health::Good
                } else {
                    Health::Over
                }
            }
            silence
                if self.pending.is_empty()
                    && (silence >= DOUBT_AFTER || now.saturating_sub(self.last_call) >= idle) =>
            {
                Health::Over
            }
            silence if silence >= RETIRE_AFTER => Health::Retired,
            silence if silence >= DOUBT_AFTER => Health::Doubted,
            _ => Health::Good,
        }
    }

    fn silence(&self, now: Duration) -> Duration {
        self.silent_since.map_or(Duration::ZERO, |since| now.saturating_sub(since + self.grace))
    }

    /// Returns for how long the calls under way have made no progress, beyond what the peer's distance explains.
    pub fn stalled_for(&self, now: Duration) -> Duration {
        now.saturating_sub(self.last_progress + self.round_trip)
    }

    /// Returns whether no call is under way or has been a moment ago, so that buffers can be freed.
    pub fn is_at_rest(&self) -> bool {
        self.next_sweep.is_none()
    }

    /// Returns the number of calls that have no answer yet.
    pub fn under_way(&self) -> usize {
        self.pending.len()
    }

    /// Returns whether a call is under way that later ones must not overtake on another link.
    pub fn has_ordered_calls(&self) -> bool {
        self.pending.iter().any(|pending| pending.is_ordered)
    }

    /// Returns when the last call was made, unless calls are under way.
    pub fn unused_since(&self) -> Option<Duration> {
        (self.pending.is_empty() && !self.is_unproven).then_some(self.last_call)
    }

    /// Ends all calls, because the connection has ended.
    pub fn end(&mut self) -> impl Iterator<Item = Ended<T>> + use<T> {
        std::mem::take(&mut self.pending).into_iter().map(|pending| pending.ended)
    }
}
