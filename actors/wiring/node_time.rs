//! [`NodeTime`]: the clocks of a node.

use std::time::Duration;

use crate::runtime::clock::{Clock, Uptime, WallClock};

/// The clocks of a node. In a simulation, each node has its own.
pub(crate) struct NodeTime {
    pub clock: Clock,
    pub wall_clock: WallClock,
    pub uptime: Uptime,
}

impl NodeTime {
    /// Returns the time since the node's start.
    pub(crate) fn now(&self) -> Duration {
        self.uptime.read()
    }

    /// The time of day as it is now, in microseconds since 1970.
    pub(crate) fn time_of_day(&self) -> u64 {
        self.wall_clock.read()
    }
}
