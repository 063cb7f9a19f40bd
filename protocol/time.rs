//! The units of the times for which a [`Duration`] does not fit, because they can be negative, count from 1970, or have to be small.
//!
//! Public signatures and stored formats have plain integers. `new` and `get` convert at that border.

use std::{
    ops::{Add, Sub},
    time::Duration,
};

use serde::{Deserialize, Serialize};

/// Signed microseconds: a time since the node started, or the difference between two times. A time before the start is negative, such
/// as the start of a rumor that is older than the node.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Micros(i64);

impl Micros {
    pub(crate) const MIN: Micros = Micros(i64::MIN);
    pub(crate) const ZERO: Micros = Micros(0);

    pub(crate) const fn new(microseconds: i64) -> Micros {
        Micros(microseconds)
    }

    pub(crate) const fn get(self) -> i64 {
        self.0
    }

    /// Converts to a duration, which is zero for a negative time.
    pub(crate) fn to_duration(self) -> Duration {
        Duration::from_micros(self.0.max(0).unsigned_abs())
    }

    pub(crate) const fn saturating_sub(self, other: Micros) -> Micros {
        Micros(self.0.saturating_sub(other.0))
    }
}

impl Add for Micros {
    type Output = Micros;

    fn add(self, other: Micros) -> Micros {
        Micros(self.0 + other.0)
    }
}

impl Sub for Micros {
    type Output = Micros;

    fn sub(self, other: Micros) -> Micros {
        Micros(self.0 - other.0)
    }
}

/// Converts a duration to signed microseconds.
pub(crate) fn micros(duration: Duration) -> Micros {
    // The limit is a quarter of the range, 73,000 years, so that sums of a few times do not overflow.
    Micros(i64::try_from(duration.as_micros()).unwrap_or(i64::MAX).min(i64::MAX / 4))
}

/// A time of day, in microseconds since 1970.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(transparent)]
pub(crate) struct UnixMicros(u64);

impl UnixMicros {
    /// The earliest time, which also stands for an unknown one.
    pub(crate) const ZERO: UnixMicros = UnixMicros(0);

    pub(crate) const fn new(microseconds: u64) -> UnixMicros {
        UnixMicros(microseconds)
    }

    pub(crate) const fn get(self) -> u64 {
        self.0
    }

    /// Converts from milliseconds since 1970, the unit of [lives](crate::life).
    pub(crate) const fn from_millis(milliseconds: u64) -> UnixMicros {
        UnixMicros(milliseconds.saturating_mul(1_000))
    }

    /// Returns the whole milliseconds since 1970, the unit of [lives](crate::life).
    pub(crate) const fn as_millis(self) -> u64 {
        self.0 / 1_000
    }

    pub(crate) const fn is_zero(&self) -> bool {
        self.0 == 0
    }

    /// Returns the time one microsecond later.
    pub(crate) const fn next(self) -> UnixMicros {
        UnixMicros(self.0.saturating_add(1))
    }

    pub(crate) const fn saturating_add(self, duration: Duration) -> UnixMicros {
        UnixMicros(self.0.saturating_add(duration.as_micros() as u64))
    }

    pub(crate) const fn saturating_sub(self, duration: Duration) -> UnixMicros {
        UnixMicros(self.0.saturating_sub(duration.as_micros() as u64))
    }

    /// Returns the time that has passed since `earlier`, or `None` if that is the later time.
    pub(crate) fn duration_since(self, earlier: UnixMicros) -> Option<Duration> {
        self.0.checked_sub(earlier.0).map(Duration::from_micros)
    }
}

/// Whole seconds since the node started.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub(crate) struct Seconds(u32);

impl Seconds {
    pub(crate) const ZERO: Seconds = Seconds(0);

    /// Rounds a time since the node started down to whole seconds.
    pub(crate) fn of(time: Duration) -> Seconds {
        Seconds(u32::try_from(time.as_secs()).unwrap_or(u32::MAX))
    }

    pub(crate) const fn get(self) -> u32 {
        self.0
    }

    pub(crate) const fn saturating_add(self, seconds: u32) -> Seconds {
        Seconds(self.0.saturating_add(seconds))
    }
}

/// Whole seconds since the node started, or before that if they are negative.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub(crate) struct SignedSeconds(i32);

impl SignedSeconds {
    pub(crate) const ZERO: SignedSeconds = SignedSeconds(0);

    pub(crate) const fn new(seconds: i32) -> SignedSeconds {
        SignedSeconds(seconds)
    }

    pub(crate) const fn get(self) -> i32 {
        self.0
    }
}
