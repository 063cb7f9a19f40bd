//! Clocks that are wrong.

use std::sync::atomic::{AtomicI64, Ordering};

use chinwag_actors::clock::Clock;
use serde::{Deserialize, Serialize};
use tokio::time::Instant;

use crate::error::SimulationError;

/// The largest offset of a clock in milliseconds: ten years.
pub const MOST_OFFSET: i64 = 315_360_000_000;

/// What a correct clock shows when a simulation starts, in milliseconds. Any number above [`MOST_OFFSET`] would do.
const START: i64 = 946_684_800_000;

/// The clock of one node. The rate scales its seconds. The offset shifts its time of day, from which the node takes its
/// incarnations.
///
/// ```
/// use chinwag_simulation::Skew;
///
/// // the clock of node 3 runs a tenth too fast, and is a minute behind
/// let skew = Skew::none(3).rate(1.1).offset(-60_000);
/// assert!(skew.checked(4).is_ok() && skew.checked(3).is_err());
/// ```
#[derive(Clone, Copy, Debug, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
#[non_exhaustive]
pub struct Skew {
    /// The node's number.
    pub node: usize,
    /// Seconds that the clock shows in one real second, from 0.1 to 10.
    #[serde(default = "right")]
    pub rate: f64,
    /// How far the clock is ahead at the start, in milliseconds.
    #[serde(default)]
    pub offset: i64,
}

fn right() -> f64 {
    1.0
}

impl Skew {
    /// A correct clock.
    pub fn none(node: usize) -> Skew {
        Skew { node, rate: right(), offset: 0 }
    }

    /// Sets the seconds that the clock shows in one real second, from 0.1 to 10.
    #[must_use]
    pub fn rate(self, rate: f64) -> Skew {
        Skew { rate, ..self }
    }

    /// Sets how far the clock is ahead at the start, in milliseconds.
    #[must_use]
    pub fn offset(self, offset: i64) -> Skew {
        Skew { offset, ..self }
    }

    /// Returns this clock if it is in range and one of `nodes` nodes has it.
    ///
    /// # Errors
    /// A [`SimulationError`] that says what is out of range.
    pub fn checked(self, nodes: usize) -> Result<Skew, SimulationError> {
        Clock::at_rate(self.rate).map_err(|why| SimulationError::Argument(why.to_string()))?;
        if self.offset.unsigned_abs() > MOST_OFFSET.unsigned_abs() {
            let why = format!("a clock is at most {MOST_OFFSET} ms off, not {}", self.offset);
            return Err(SimulationError::Argument(why));
        }
        if self.node >= nodes {
            let last = nodes.saturating_sub(1);
            return Err(SimulationError::Argument(format!(
                "a clock names node {}; the last node is {last}",
                self.node
            )));
        }
        Ok(self)
    }

    pub(super) fn is_right(self) -> bool {
        self == Skew::none(self.node)
    }

    /// Returns by how much the clock can have been off until a time.
    pub(super) fn error(self, by: std::time::Duration) -> std::time::Duration {
        std::time::Duration::from_millis(self.offset.unsigned_abs()) + by.mul_f64((self.rate - right()).abs())
    }

    pub(super) fn clock(self) -> Clock {
        // the rate was checked
        Clock::at_rate(self.rate).unwrap_or_default()
    }

    /// What the clock shows after this much virtual time since the start of the simulation, in milliseconds.
    pub(super) fn time_of_day(self, passed: std::time::Duration) -> u64 {
        let shown = i64::try_from(self.clock().to_local(passed).as_millis()).unwrap_or(0);
        (START + self.offset + shown).unsigned_abs()
    }
}

/// The time of day in one life of a node.
pub(super) struct WallClock {
    skew: Skew,
    /// The present offset, which replaces that of the skew.
    offset: AtomicI64,
    /// When the simulation started.
    started: Instant,
}

impl WallClock {
    pub(super) fn new(skew: Skew, started: Instant) -> WallClock {
        WallClock { skew, offset: skew.offset.into(), started }
    }

    pub(super) fn jump(&self, offset: i64) {
        self.offset.store(offset, Ordering::Relaxed);
    }

    pub(super) fn offset(&self) -> i64 {
        self.offset.load(Ordering::Relaxed)
    }

    pub(super) fn microseconds(&self) -> u64 {
        self.skew.offset(self.offset()).time_of_day(self.started.elapsed()) * 1_000
    }
}
