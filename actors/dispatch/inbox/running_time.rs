//! [`RunningTime`]: the clock by which messages wait for their actor.
//!
//! A program cannot offer an actor while its process is suspended. If that time counted, a message could be given up at the moment at
//! which the program continues.

use std::{cell::Cell, time::Duration};

use tokio::time::Instant;

/// How often a task that waits has to read the time. A guess.
pub(super) const READING_INTERVAL: Duration = Duration::from_secs(1);

/// The most time that counts between two readings.
const MAX_STEP: Duration = READING_INTERVAL.saturating_mul(2);

/// Real time without the periods in which the node's thread did not run. It is exact only while it is read regularly.
pub(super) struct RunningTime {
    counted: Cell<Duration>,
    last_reading: Cell<Instant>,
}

impl RunningTime {
    pub(super) fn new() -> RunningTime {
        RunningTime { counted: Cell::default(), last_reading: Cell::new(Instant::now()) }
    }

    pub(super) fn now(&self) -> Duration {
        let now = Instant::now();
        let step = now.saturating_duration_since(self.last_reading.replace(now));
        self.counted.set(self.counted.get() + step.min(MAX_STEP));
        self.counted.get()
    }
}
