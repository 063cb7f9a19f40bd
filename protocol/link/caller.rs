//! [`CallerEnd`]: the end of a link that makes calls.

use std::{collections::BTreeMap, time::Duration};

use bytes::Bytes;

use super::{
    frames::{Frames, Lane, Malformed},
    message::{Head, Parcel, read_answer},
};
use crate::{call::CallError, value::Text};

/// How often calls under way are checked for callers that have given up. A guess.
const SWEEP: Duration = Duration::from_millis(100);

/// Calls that follow each other within this time share a timer. A guess.
const HOT: Duration = Duration::from_millis(10);

/// How long a peer can be silent while calls are under way until it is pinged, until the link is doubted, and until new calls need
/// another link. The pings also keep proxies from closing a link with a long call. All three are guesses.
const PING: Duration = Duration::from_millis(500);
const DOUBT: Duration = Duration::from_secs(2);
const RETIRE: Duration = Duration::from_secs(10);

/// What a link is good for.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Health {
    /// The peer answers.
    Good,
    /// The peer may be gone, or TCP may wait long before it sends again. Only calls that need its order use the link.
    Doubted,
    /// No new call uses the link.
    Retired,
    /// The link can be closed: no call is under way, and it is unused or the peer is silent.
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
    ended: Ended<T>,
    lane: Lane,
    deadline: Duration,
}

/// The calls under way on a link. `T` is what waits for an answer, and times count from any fixed moment.
#[derive(Debug)]
pub struct CallerEnd<T> {
    /// The bytes in both directions.
    pub frames: Frames,
    pending: BTreeMap<u32, Pending<T>>,
    last_id: u32,
    last_call: Duration,
    /// Since when an answer has been awaited and nothing has arrived.
    silent_since: Option<Duration>,
    is_pinged: bool,
    /// No deadline is earlier than this.
    next_sweep: Option<Duration>,
    /// Whether the last call came soon after the one before it.
    is_hot: bool,
}

impl<T> CallerEnd<T> {
    /// Begins a link that reads answers of at most `longest` bytes.
    pub fn new(now: Duration, longest: usize) -> CallerEnd<T> {
        let (frames, pending) = (Frames::new(longest), BTreeMap::new());
        CallerEnd {
            frames,
            pending,
            last_id: 0,
            last_call: now,
            silent_since: None,
            is_pinged: false,
            next_sweep: None,
            is_hot: false,
        }
    }

    /// Sends a call in a lane, or without an order.
    pub fn call(&mut self, now: Duration, lane: Option<Lane>, parcel: Parcel, caller: T) {
        let names = [parcel.call.service.clone(), parcel.call.method.clone()];
        let (id, lane) = self.begin(now, lane, parcel.call.context.time_left, Ended { caller, names });
        parcel.write(&mut self.frames, lane, id);
    }

    /// Asks for an empty answer, which shows that the earlier calls of a lane have begun.
    pub fn flush(&mut self, now: Duration, lane: Lane, time_left: Duration, caller: T) {
        let (id, lane) =
            self.begin(now, Some(lane), time_left, Ended { caller, names: ["link".into(), "ping".into()] });
        self.frames.push(lane, id, &Head::Ping { id }, Bytes::new());
    }

    fn begin(&mut self, now: Duration, lane: Option<Lane>, time_left: Duration, ended: Ended<T>) -> (u32, Lane) {
        // 0 is the id of the link's own pings
        self.last_id = self.last_id.checked_add(1).unwrap_or(1);
        let (lane, deadline) = (lane.unwrap_or(Lane::own(self.last_id)), now + time_left);
        self.pending.insert(self.last_id, Pending { ended, lane, deadline });
        (self.is_hot, self.last_call) = (now.saturating_sub(self.last_call) < HOT, now);
        self.silent_since.get_or_insert(now);
        self.next_sweep = Some(self.next_sweep.unwrap_or(now + SWEEP).min(deadline));
        (self.last_id, lane)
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
        self.frames.receive(batch);
        while let Some(message) = self.frames.next_message()? {
            let (id, reply) = read_answer(&message)?;
            if let Some(pending) = self.pending.remove(&id) {
                answer(pending.ended.caller, reply);
            }
        }
        (self.silent_since, self.is_pinged) = ((!self.pending.is_empty()).then_some(now), false);
        // a timer for nothing wakes the process, and one that moves with every call costs a busy link more
        self.next_sweep = self.next_sweep.filter(|_| self.is_hot || !self.pending.is_empty());
        Ok(())
    }

    /// Ends the calls that are late or whose callers are gone, and returns them.
    pub fn sweep(&mut self, now: Duration, is_gone: impl Fn(&T) -> bool) -> Vec<Ended<T>> {
        let is_over = |pending: &Pending<T>| pending.deadline <= now || is_gone(&pending.ended.caller);
        let over: Vec<u32> = self.pending.iter().filter(|(_, pending)| is_over(pending)).map(|(id, _)| *id).collect();
        let mut ended = Vec::new();
        for (id, pending) in over.into_iter().filter_map(|id| self.pending.remove_entry(&id)) {
            if !self.frames.withdraw(pending.lane, id) {
                self.frames.push(pending.lane, 0, &Head::Cancel { id }, Bytes::new());
            }
            ended.push(pending.ended);
        }
        if self.silence(now) >= PING && !std::mem::replace(&mut self.is_pinged, true) {
            self.frames.push(Lane::own(0), 0, &Head::Ping { id: 0 }, Bytes::new());
        }
        let deadlines = self.pending.values().map(|pending| pending.deadline);
        self.next_sweep = deadlines.chain(self.silent_since.map(|_| now + SWEEP)).min();
        ended
    }

    /// Returns when to call [`sweep`](Self::sweep) and to ask for the [`health`](Self::health) again.
    pub fn wake_at(&self, idle: Duration) -> Duration {
        self.next_sweep.unwrap_or(self.last_call.saturating_add(idle))
    }

    /// Returns what the link is good for, if it may be unused for as long as `idle`.
    pub fn health(&self, now: Duration, idle: Duration) -> Health {
        match self.silence(now) {
            silence if self.pending.is_empty() && (silence >= DOUBT || now.saturating_sub(self.last_call) >= idle) => {
                Health::Over
            }
            silence if silence >= RETIRE => Health::Retired,
            silence if silence >= DOUBT => Health::Doubted,
            _ => Health::Good,
        }
    }

    fn silence(&self, now: Duration) -> Duration {
        self.silent_since.map_or(Duration::ZERO, |since| now.saturating_sub(since))
    }

    /// Returns when the last call was made, unless calls are under way.
    pub fn unused_since(&self) -> Option<Duration> {
        self.pending.is_empty().then_some(self.last_call)
    }

    /// Ends all calls, because the connection has ended.
    pub fn end(&mut self) -> impl Iterator<Item = Ended<T>> + use<T> {
        std::mem::take(&mut self.pending).into_values().map(|pending| pending.ended)
    }
}
