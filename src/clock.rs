//! The time of day.

use std::time::{SystemTime, UNIX_EPOCH};

/// The time by the system's clock, in microseconds since 1970. It is 0 if the clock shows an earlier time.
pub(crate) fn microseconds() -> u64 {
    let since = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default();
    u64::try_from(since.as_micros()).unwrap_or(u64::MAX)
}

/// The same in milliseconds.
pub(crate) fn milliseconds() -> u64 {
    microseconds() / 1_000
}
