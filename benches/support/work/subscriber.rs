//! What a subscriber or a watcher has had, on chinwag and on NATS.

use std::time::{Duration, SystemTime, UNIX_EPOCH};

use serde::{Deserialize, Serialize};

use crate::support::median;

/// A message of 100 characters, with its number and the time at which it was sent if that is measured.
#[derive(Serialize, Deserialize)]
pub struct Said {
    number: u64,
    sent: Option<u64>,
    text: String,
}

impl Said {
    pub fn new(number: u64, is_timed: bool) -> Said {
        Said { number, text: "x".repeat(100), sent: is_timed.then(now) }
    }
}

/// Nanoseconds since 1970. All processes of a machine have the same clock.
pub fn now() -> u64 {
    SystemTime::now().duration_since(UNIX_EPOCH).unwrap().as_nanos() as u64
}

/// The pause between two messages whose latency is measured, and their number.
pub const PAUSE: Duration = Duration::from_millis(1);
pub const TIMED: u64 = 1_000;

#[derive(Clone, Default, Serialize, Deserialize)]
pub struct Had {
    pub count: u64,
    pub out_of_order: u64,
    /// When the last message came that was awaited, in microseconds since 1970.
    pub last: u64,
    microseconds: Vec<f64>,
}

impl Had {
    /// Takes a message, of which `awaited` will come.
    pub fn take(&mut self, said: &Said, awaited: u64) {
        self.out_of_order += u64::from(said.number != self.count);
        self.count += 1;
        self.microseconds.extend(said.sent.map(|sent| (now() - sent) as f64 / 1e3));
        if self.count >= awaited {
            self.last = now() / 1_000;
        }
    }

    /// The median time from the publisher to this subscriber.
    pub fn latency(&self) -> f64 {
        median(&self.microseconds)
    }
}

/// Returns the messages per second from `began` until the last subscriber had the last.
pub fn rate(had: &[Had], began: u64) -> f64 {
    assert!(had.iter().all(|had| had.out_of_order == 0), "a subscriber has got a message out of order");
    had[0].count as f64 / (had.iter().map(|had| had.last).max().unwrap() - began / 1_000) as f64 * 1e6
}
