//! A node's own clock, against real time.
//!
//! Every duration in a node (intervals, time limits, the time left to a call) is local time: it is measured by the node's
//! own clock. Real time is tokio's, which all nodes of a process share. Only this file converts between the two, so a
//! simulated node whose clock runs fast both acts early and gives up early.
//!
//! Real time stands still while the machine sleeps. A node's `Uptime` does not, because the rest of the cluster goes on.
//!
//! The time of day is another matter: it can be wrong, and it can jump. It numbers lives and stamps writes, and measures no duration.

use std::{sync::Arc, time::Duration};

use tokio::time::{Instant, sleep};

/// A node's clock, as the rate at which it runs. The rate is 1 outside of simulations.
///
/// ```
/// use chinwag_actors::clock::Clock;
/// use std::time::Duration;
/// let fast = Clock::at_rate(1.25)?;
/// assert_eq!(fast.to_local(Duration::from_secs(4)), Duration::from_secs(5));
/// assert_eq!(fast.to_real(Duration::from_secs(5)), Duration::from_secs(4));
/// # Ok::<(), chinwag_actors::clock::RateError>(())
/// ```
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct Clock {
    rate: f64,
}

/// The lowest rate. A clock that is further off would be replaced.
const MIN_RATE: f64 = 0.1;

/// The highest rate.
const MAX_RATE: f64 = 10.0;

/// A number that is not the rate of a clock.
#[derive(Clone, Debug, PartialEq, thiserror::Error)]
#[error("a clock runs at {MIN_RATE} to {MAX_RATE} times the true rate, not {0}")]
pub struct RateError(f64);

impl Default for Clock {
    fn default() -> Clock {
        Clock { rate: 1.0 }
    }
}

impl Clock {
    /// Returns a clock that advances by `rate` seconds in a second of real time. Range: 0.1 to 10.
    ///
    /// # Errors
    /// [`RateError`] if the rate is out of range.
    pub fn at_rate(rate: f64) -> Result<Clock, RateError> {
        if (MIN_RATE..=MAX_RATE).contains(&rate) { Ok(Clock { rate }) } else { Err(RateError(rate)) }
    }

    /// The seconds by which the clock advances in a second of real time.
    pub fn rate(self) -> f64 {
        self.rate
    }

    /// How far the clock advances in this much real time.
    #[must_use]
    pub fn to_local(self, real: Duration) -> Duration {
        // a clock of rate 1 is exact
        if self.rate == 1.0 { real } else { real.mul_f64(self.rate) }
    }

    /// How much real time passes while the clock advances by this much. Timers are set to real time.
    #[must_use]
    pub fn to_real(self, local: Duration) -> Duration {
        if self.rate == 1.0 { local } else { local.div_f64(self.rate) }
    }

    /// The instant at which the clock will have advanced by this much.
    pub fn after(self, local: Duration) -> Instant {
        Instant::now() + self.to_real(local)
    }

    /// How far the clock advances from now until an instant.
    pub fn until(self, then: Instant) -> Duration {
        self.to_local(then.saturating_duration_since(Instant::now()))
    }

    /// How far the clock has advanced since an instant.
    pub fn since(self, then: Instant) -> Duration {
        self.to_local(then.elapsed())
    }

    /// Waits until the clock has advanced by this much.
    pub(crate) async fn sleep(self, local: Duration) {
        sleep(self.to_real(local)).await;
    }
}

/// Reads a clock that never jumps, and that goes on while the machine sleeps. It shows zero if the system lacks it.
pub type BootClock = fn() -> Duration;

/// The time since a node started, by its clock and with the sleep of its machine. To the protocols, a sleep is thus a pause.
#[derive(Clone, Copy, Debug)]
pub struct Uptime {
    clock: Clock,
    started: Instant,
    /// With what it showed at the start.
    boot_clock: Option<(BootClock, Duration)>,
}

impl Uptime {
    /// Begins to count now.
    pub fn start(clock: Clock, boot_clock: Option<BootClock>) -> Uptime {
        Uptime {
            clock,
            started: Instant::now(),
            boot_clock: boot_clock.map(|read| (read, read())).filter(|(_, shown)| !shown.is_zero()),
        }
    }

    /// Returns the same in real time, from now on.
    #[must_use]
    pub fn restarted(&self) -> Uptime {
        Uptime::start(Clock::default(), self.boot_clock.map(|(read, _)| read))
    }

    /// Returns the time since the start.
    pub fn read(&self) -> Duration {
        self.clock.to_local(match self.boot_clock {
            Some((read, started)) => read().saturating_sub(started),
            None => self.started.elapsed(),
        })
    }
}

/// Reads the time of day as it is now, in microseconds since 1970.
pub type TimeOfDay = Arc<dyn Fn() -> u64 + Send + Sync>;

/// The time of day of a node.
#[derive(Clone)]
pub(crate) enum WallClock {
    Given(TimeOfDay),
    /// A clock that never jumps. It has shown this time since 1970 at the instant `at`.
    Steady {
        shown: Duration,
        at: Instant,
        clock: Clock,
    },
}

impl WallClock {
    /// Returns the microseconds since 1970.
    pub(crate) fn read(&self) -> u64 {
        match self {
            WallClock::Given(read) => read(),
            WallClock::Steady { shown, at, clock } => {
                u64::try_from(shown.saturating_add(clock.since(*at)).as_micros()).unwrap_or(u64::MAX)
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use std::sync::atomic::{AtomicU64, Ordering};

    use super::*;

    #[test]
    fn a_clock_of_rate_1_converts_to_the_nanosecond() {
        let long = Duration::new(1 << 40, 123_456_789);
        assert_eq!((Clock::default().to_local(long), Clock::default().to_real(long)), (long, long));
    }

    #[test]
    fn uptime_includes_the_sleep_of_the_machine() {
        static HOURS: AtomicU64 = AtomicU64::new(5);
        let uptime =
            Uptime::start(Clock::default(), Some(|| Duration::from_secs(3_600 * HOURS.load(Ordering::Relaxed))));
        HOURS.store(7, Ordering::Relaxed);
        assert_eq!(uptime.read(), Duration::from_hours(2));
        assert!(uptime.restarted().read() < Duration::from_hours(1));
    }

    #[test]
    fn a_rate_out_of_range_is_refused() {
        for rate in [0.0, -1.0, 0.09, 10.1, f64::NAN, f64::INFINITY] {
            let why = Clock::at_rate(rate).unwrap_err().to_string();
            assert!(why.ends_with(&format!("not {rate}")), "{why}");
        }
    }
}
