//! [`Uplink`]: what a node sends leaves it piece by piece, at the bandwidth of the node.

use std::time::Duration;

/// The way out of one node. Times count from the start of a run.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Uplink {
    /// When the last byte that it has been given leaves.
    free_at: Duration,
}

impl Uplink {
    /// Queues what takes this long to send. Returns when its last byte leaves.
    pub(crate) fn queue(&mut self, now: Duration, takes: Duration) -> Duration {
        self.free_at = self.free_at.max(now) + takes;
        self.free_at
    }

    pub(crate) const fn free_at(self) -> Duration {
        self.free_at
    }
}

/// Returns how long a line of this bandwidth takes for some bytes. Without a bandwidth, that is no time.
pub(crate) fn sending_time(bytes: usize, bytes_per_second: Option<u64>) -> Duration {
    bytes_per_second.map_or(Duration::ZERO, |rate| Duration::from_secs_f64(bytes as f64 / rate.max(1) as f64))
}
