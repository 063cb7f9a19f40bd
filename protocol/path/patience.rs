//! [`Patience`]: every wait for a peer, from the measured times of its path.

use std::time::Duration;

use crate::call::DEFAULT_DEADLINE;

/// The least time by which an answer has to be late for a hedge. A guess: a few turns of the processes on a busy machine.
pub(super) const MIN_MARGIN: Duration = Duration::from_millis(20);

/// The least time until a path counts as stalled, and the margin until a round trip has been measured. It is the least retransmission
/// timeout of Linux.
const MIN_STALL: Duration = Duration::from_millis(200);

/// How long a node waits for one peer. The comments give the times within a site.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Patience {
    /// The usual time of an answer.
    pub round_trip: Duration,
    /// How much longer an answer may take until it is late: 20 ms.
    pub margin: Duration,
    /// The round trip of the peer. If that is unknown, it is that of the farthest peer that is like it.
    pub distance: Duration,
    /// When this node last stood still. No wait counts from an earlier time.
    pub resumed: Duration,
}

impl Patience {
    pub(super) fn new(
        round_trip: Option<Duration>,
        distance: Duration,
        delay: Duration,
        resumed: Duration,
    ) -> Patience {
        let margin = round_trip.map_or(MIN_STALL, |round_trip| MIN_MARGIN.max(round_trip / 4)).max(delay);
        Patience { round_trip: round_trip.unwrap_or_default(), margin, distance, resumed }
    }

    /// Returns the time after which a request may be hedged: 20 ms.
    pub fn hedge(&self) -> Duration {
        self.round_trip + self.margin
    }

    /// Returns the time without progress after which a node goes another way, too: 200 ms.
    pub fn stall(&self) -> Duration {
        self.hedge().max(MIN_STALL)
    }

    /// Returns how much longer a request takes that has to open its link first, with TCP, TLS and an upgrade.
    pub fn opening(&self) -> Duration {
        3 * self.round_trip + self.margin
    }

    /// Returns the time in which a peer at this distance can answer over a link that has to open first.
    pub fn first_answer(&self) -> Duration {
        self.opening() + self.distance
    }

    /// Returns the deadline of a small request, which may have to open its link: 800 ms.
    pub fn timeout(&self) -> Duration {
        (4 * self.stall()).max(5 * self.distance).min(DEFAULT_DEADLINE)
    }

    /// Returns the same for a request that makes its peer work, or whose failure costs much: 2 s.
    pub fn long_timeout(&self) -> Duration {
        self.timeout().max(10 * MIN_STALL)
    }

    /// Returns how long a path that has stalled is avoided: 10 s.
    pub fn retry(&self) -> Duration {
        5 * self.long_timeout()
    }
}

/// The last few round trips in microseconds, the latest first. An empty place has 0.
#[derive(Clone, Copy, Debug)]
pub(super) struct Samples<const COUNT: usize>([u32; COUNT]);

impl<const COUNT: usize> Default for Samples<COUNT> {
    fn default() -> Self {
        Samples([0; COUNT])
    }
}

impl<const COUNT: usize> Samples<COUNT> {
    pub(super) fn add(&mut self, took: Duration) {
        self.0.rotate_right(1);
        self.0[0] = micros(took).max(1);
    }

    fn all(&self) -> impl Iterator<Item = Duration> {
        self.0.iter().take_while(|micros| **micros > 0).map(|micros| duration(*micros))
    }

    pub(super) fn last(&self) -> Option<Duration> {
        self.all().next()
    }

    pub(super) fn least(&self) -> Option<Duration> {
        self.all().min()
    }

    pub(super) fn most(&self) -> Option<Duration> {
        self.all().max()
    }

    pub(super) fn median(&self) -> Option<Duration> {
        let mut sorted = self.0;
        let count = self.all().count();
        sorted[..count].sort_unstable();
        Some(duration(sorted[count.checked_sub(1)? / 2]))
    }
}

/// The smoothed time by which answers exceed their round trips, and its variation, in microseconds (RFC 6298).
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Delay {
    usual: u32,
    variation: u32,
}

impl Delay {
    pub(super) fn add(&mut self, delay: Duration) {
        let towards = |from: u32, to: u32, share: u32| from - from.div_ceil(share) + to / share;
        self.variation = towards(self.variation, self.usual.abs_diff(micros(delay)), 4);
        self.usual = towards(self.usual, micros(delay), 8);
    }

    pub(super) fn variation(&self) -> Duration {
        duration(self.variation)
    }

    /// Returns the delay that few answers exceed.
    pub(super) fn longest(&self) -> Duration {
        duration(self.usual) + 4 * self.variation()
    }
}

fn micros(time: Duration) -> u32 {
    time.as_micros().try_into().unwrap_or(u32::MAX)
}

fn duration(micros: u32) -> Duration {
    Duration::from_micros(micros.into())
}
