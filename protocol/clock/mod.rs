//! [`HybridClock`]: the clock that stamps rumors, stays and the edits of groups.
//!
//! ```text
//! reading = max(the time of day, corrected by the peers' median;  the latest reading that the node has made or heard)
//! ```
//!
//! Each request between nodes carries a reading, and so does each answer of membership. An event that a node has heard of thus has a
//! lower stamp than all that the node does afterwards, whatever the clocks show. While they agree, stamps also follow the true time.
//!
//! The median keeps one wrong clock from misleading its node or the others. A clock that a peer has raised stands still until the time
//! of day has caught up. If it ran on, one fast clock would move all others for good.
//!
//! Kulkarni et al. 2014, "Logical physical clocks", describes such clocks without the median.

use std::{fmt, num::ParseIntError, ops::RangeInclusive, str::FromStr, time::Duration};

use serde::{Deserialize, Serialize};

use crate::{life::MOST, time::micros};

/// The number of peers whose clocks are remembered. A guess: with its own clock, a node outvotes four wrong ones.
const MAX_WITNESSES: usize = 8;

/// A smaller difference from the median is not corrected, because two clocks are never read at quite the same time. A guess.
const MIN_CORRECTION: Duration = Duration::from_millis(50);

/// How far a stamp can be ahead of the time of day. The bound only has to leave room for later stamps, so it is wide. A narrow one
/// would make nodes refuse each other's rumors whenever they disagree on the time.
const MAX_LEAD: Duration = Duration::from_millis(MOST);

/// A reading that is further ahead of its node's time of day comes from another clock. A guess.
const MAX_OWN_LEAD: Duration = Duration::from_secs(1);

/// A reading of a [`HybridClock`], in microseconds since 1970.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(transparent)]
pub struct HybridTime(u64);

impl HybridTime {
    /// The time before every event.
    pub const ZERO: HybridTime = HybridTime(0);

    /// Converts from microseconds since 1970.
    pub const fn new(microseconds: u64) -> HybridTime {
        HybridTime(microseconds)
    }

    /// Returns the microseconds since 1970.
    pub const fn get(self) -> u64 {
        self.0
    }

    /// Returns the earliest time after this one.
    #[must_use]
    pub const fn next(self) -> HybridTime {
        HybridTime(self.0.saturating_add(1))
    }

    /// Returns the time that is so much earlier.
    #[must_use]
    pub fn saturating_sub(self, duration: Duration) -> HybridTime {
        HybridTime(self.0.saturating_sub(whole_micros(duration)))
    }
}

impl fmt::Display for HybridTime {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.fmt(f)
    }
}

impl FromStr for HybridTime {
    type Err = ParseIntError;

    fn from_str(text: &str) -> Result<HybridTime, ParseIntError> {
        text.parse().map(HybridTime)
    }
}

fn whole_micros(duration: Duration) -> u64 {
    micros(duration).get().unsigned_abs()
}

/// The two clocks of a node's machine at one moment.
#[derive(Clone, Copy, Debug)]
pub struct LocalTime {
    /// The time since the node started, which never jumps.
    pub uptime: Duration,
    /// The time of day, in microseconds since 1970.
    pub of_day: u64,
}

/// What a message says of its sender's clock.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ClockReading {
    /// The hybrid time, or [`HybridTime::ZERO`] before the sender's [birth](HybridClock::birth).
    pub stamp: HybridTime,
    /// The time of day without a correction, so that errors do not add up.
    pub of_day: u64,
}

impl fmt::Display for ClockReading {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}/{}", self.stamp, self.of_day)
    }
}

impl FromStr for ClockReading {
    type Err = ParseIntError;

    fn from_str(text: &str) -> Result<ClockReading, ParseIntError> {
        let (stamp, of_day) = text.split_once('/').unwrap_or((text, ""));
        Ok(ClockReading { stamp: stamp.parse()?, of_day: of_day.parse()? })
    }
}

/// When a node came to be. It runs no rumor from before that.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Birth {
    /// The birth of its state, which a data directory keeps through restarts.
    pub of_state: HybridTime,
    /// The birth of its present process.
    pub of_process: HybridTime,
    /// The time by which the state was certainly born. It is later than `of_state` if the node was born alone, and its first peer has
    /// shown that its clock was behind.
    pub certain: HybridTime,
}

/// The clock of one node.
#[derive(Clone, Debug, Default)]
pub struct HybridClock {
    /// No further reading is lower.
    latest: HybridTime,
    /// The last peers that have answered, the latest last.
    witnesses: Vec<Witness>,
    /// The birth of the state that a former process has left.
    stored_birth: Option<HybridTime>,
    birth: Option<Birth>,
    /// The uptime at the birth of the process.
    born_at: Duration,
    has_heard_peer: bool,
}

/// The clock of a peer. It is kept as the start of this node by that clock, which stays true when this node's clock is set.
#[derive(Clone, Copy, Debug)]
struct Witness {
    /// The hash of the peer's id.
    peer: u64,
    start: u64,
}

impl HybridClock {
    /// Creates the clock of a process that continues a state with this birth.
    pub fn continuing(birth: HybridTime) -> HybridClock {
        HybridClock { latest: birth, stored_birth: Some(birth), ..HybridClock::default() }
    }

    /// Returns the time now.
    pub fn read(&mut self, now: LocalTime) -> HybridTime {
        let reading = self.latest.max(HybridTime(self.corrected(now)));
        // before its birth, a node has yet to learn whether its clock is ahead
        if self.birth.is_some() {
            self.latest = reading;
        }
        reading
    }

    /// Returns what a message that leaves now says of this clock.
    pub fn reading(&mut self, now: LocalTime) -> ClockReading {
        let stamp = if self.birth.is_some() { self.read(now) } else { HybridTime::ZERO };
        ClockReading { stamp, of_day: now.of_day }
    }

    /// Returns whether no further reading is earlier than this time.
    pub fn has_reached(&self, stamp: HybridTime) -> bool {
        stamp <= self.latest
    }

    /// Returns whether a clock can have shown this time.
    pub fn believes(&self, now: LocalTime, stamp: HybridTime) -> bool {
        stamp.0 <= now.of_day.saturating_add(whole_micros(MAX_LEAD))
    }

    /// Makes all further readings at least this late, if the time is [possible](Self::believes).
    pub fn raise(&mut self, now: LocalTime, stamp: HybridTime) {
        if stamp > self.latest && self.believes(now, stamp) {
            self.latest = stamp;
        }
    }

    /// Takes the reading in a message of a peer.
    pub fn hear(&mut self, now: LocalTime, reading: ClockReading) {
        if !self.has_heard_peer && reading.stamp > HybridTime::ZERO && self.believes(now, reading.stamp) {
            self.has_heard_peer = true;
            self.doubt_lone_birth(now, reading);
        }
        self.raise(now, reading.stamp);
    }

    /// Takes the reading in the answer to a request that was sent at the uptime `asked`. `peer` is a hash of the peer's id. The first
    /// answer stamps the birth, unless its peer has no birth either and another time. Nothing then says which clock is right.
    pub fn hear_answer(&mut self, now: LocalTime, peer: u64, asked: Duration, reading: ClockReading) {
        // The peer has read its clock at some moment of the round trip. Of all such moments, the one counts at which both clocks differ
        // least, so that no delay makes equal clocks differ.
        let starts: RangeInclusive<u64> = reading.of_day.saturating_sub(whole_micros(now.uptime))
            ..=reading.of_day.saturating_sub(whole_micros(asked.min(now.uptime)));
        let own_start = now.of_day.saturating_sub(whole_micros(now.uptime));
        let start = own_start.clamp(*starts.start(), *starts.end());
        self.hear(now, reading);
        self.witnesses.retain(|witness| witness.peer != peer);
        if self.witnesses.len() == MAX_WITNESSES {
            self.witnesses.remove(0);
        }
        self.witnesses.reserve_exact(1);
        self.witnesses.push(Witness { peer, start });
        if reading.stamp > HybridTime::ZERO || start.abs_diff(own_start) < whole_micros(MIN_CORRECTION) {
            self.be_born(now);
        }
    }

    /// Stamps the birth of the process, unless it has one. A node does so when it has nobody to ask, or has waited long enough.
    pub fn be_born(&mut self, now: LocalTime) {
        if self.birth.is_none() {
            self.latest = self.read(now);
            self.born_at = now.uptime;
            let of_state = self.stored_birth.unwrap_or(self.latest);
            self.birth = Some(Birth { of_state, of_process: self.latest, certain: of_state });
        }
    }

    /// Returns the birth of the node, or `None` while it waits for an [answer](Self::hear_answer).
    pub const fn birth(&self) -> Option<Birth> {
        self.birth
    }

    /// Notes what the first peer shows of a birth that only this node's clock has stamped. The birth itself does not move, because that
    /// peer's clock may be the wrong one.
    fn doubt_lone_birth(&mut self, now: LocalTime, reading: ClockReading) {
        let Some(birth) = self.birth.as_mut().filter(|_| self.stored_birth.is_none()) else { return };
        // the time of day may have been set since the birth
        let by_peer = reading.stamp.saturating_sub(now.uptime.saturating_sub(self.born_at));
        if by_peer.saturating_sub(MIN_CORRECTION) >= birth.of_state {
            // a raised clock stands still, so it does not show how long ago the birth was
            let is_raised = reading.stamp.saturating_sub(MAX_OWN_LEAD).0 > reading.of_day;
            birth.certain = if is_raised { reading.stamp } else { by_peer };
        }
    }

    /// Returns the time now, as if no peer had raised the clock. It tells the age of a stamp better if one clock has been fast.
    pub fn unraised(&self, now: LocalTime) -> HybridTime {
        HybridTime(self.corrected(now))
    }

    /// Returns the median of the times of day. Of two medians the earlier one counts: messages raise a slow clock, and nothing lowers
    /// a fast one.
    fn corrected(&self, now: LocalTime) -> u64 {
        let mut times = [now.of_day; MAX_WITNESSES + 1];
        let uptime = whole_micros(now.uptime);
        for (time, witness) in times.iter_mut().zip(&self.witnesses) {
            *time = witness.start.saturating_add(uptime);
        }
        let times = &mut times[..=self.witnesses.len()];
        let is_near = |time: &u64| time.abs_diff(now.of_day) < whole_micros(MIN_CORRECTION);
        if times.iter().all(is_near) {
            return now.of_day;
        }
        times.sort_unstable();
        let median = times[self.witnesses.len() / 2];
        if is_near(&median) { now.of_day } else { median }
    }
}

#[cfg(test)]
mod tests;
