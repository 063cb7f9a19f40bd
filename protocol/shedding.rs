//! Load shedding: a node that has more calls than time admits fewer of them at once.
//!
//! A node's thread works in passes. In each pass, it serves everything that was ready when the pass began. A call that it answers keeps
//! its place in the [pool](crate::pool) until the pass ends, so the size of the pool bounds a pass. That bound counts calls and not time.
//! If calls take 200 us, a full pass takes a quarter of a second, and every probe, health check and new connection waits for several passes.
//!
//! After a long pass in which calls were refused, each answered call therefore keeps several places. The node works as much as
//! before, in shorter passes, and clients still have their shares of the pool. This follows Maurer 2015, "Fail at scale": a
//! long queue takes a burst, and an overloaded server keeps a short one.
//!
//! Refusals during that time do not extend it. Otherwise, one burst could make a node refuse steady callers without end, although the
//! whole pool has room for them.

use std::time::Duration;

/// How long a pass of an overloaded node should take. Several passes then fit into the time that a probe has.
const TARGET_PASS_TIME: Duration = Duration::from_millis(25);

/// How long passes are kept short. A node is to recover from an overload within a second.
const HOLD_TIME: Duration = Duration::from_millis(750);

/// The most places that an answered call keeps. A pass thus has room for many clients, however slow the calls of one of them are.
const MAX_WEIGHT: usize = 8;

/// Decides how many places an answered call keeps until its pass ends.
///
/// ```
/// use std::time::Duration;
///
/// use chinwag_protocol::shedding::Shedding;
///
/// let ms = Duration::from_millis;
/// let mut shedding = Shedding::new(1_024);
/// shedding.begin_pass(ms(0));
/// shedding.note_refusal();
/// shedding.end_pass(1_024, ms(100));
/// // a quarter as many calls take 25 ms
/// assert_eq!(shedding.weight(), 4);
/// shedding.begin_pass(ms(1_000));
/// assert_eq!(shedding.weight(), 1);
/// ```
#[derive(Debug)]
pub struct Shedding {
    places: usize,
    began: Duration,
    has_refused: bool,
    weight: usize,
    /// When the weight returns to 1.
    until: Duration,
}

impl Shedding {
    /// Begins without an overload, for a pool of this many places.
    pub const fn new(places: usize) -> Shedding {
        Shedding { places, began: Duration::ZERO, has_refused: false, weight: 1, until: Duration::ZERO }
    }

    /// Notes that the first call of a pass has been answered.
    pub fn begin_pass(&mut self, now: Duration) {
        self.began = now;
        self.has_refused = false;
        if now >= self.until {
            self.weight = 1;
        }
    }

    /// Notes that there was no place for a call.
    pub const fn note_refusal(&mut self) {
        self.has_refused = true;
    }

    /// Notes that a pass has ended, in which this many calls were answered.
    pub fn end_pass(&mut self, answered: usize, now: Duration) {
        // with few answers, the pool is full of calls that wait for something other than the thread
        if !self.has_refused || self.weight > 1 || answered <= self.places / 4 {
            return;
        }
        let targets = now.saturating_sub(self.began).div_duration_f64(TARGET_PASS_TIME);
        self.weight = ((targets * self.places as f64 / answered as f64) as usize).clamp(1, MAX_WEIGHT);
        self.until = now + HOLD_TIME;
    }

    /// Returns how many places an answered call keeps: 1, unless the node is overloaded.
    pub const fn weight(&self) -> usize {
        self.weight
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Runs a pass between two times in milliseconds, and returns the weight afterwards.
    fn pass(shedding: &mut Shedding, from: u64, to: u64, answered: usize, refuses: bool) -> usize {
        shedding.begin_pass(Duration::from_millis(from));
        if refuses {
            shedding.note_refusal();
        }
        shedding.end_pass(answered, Duration::from_millis(to));
        shedding.weight()
    }

    #[test]
    fn only_a_long_and_full_pass_is_an_overload() {
        let weight = |took, answered, refuses| pass(&mut Shedding::new(1_024), 0, took, answered, refuses);
        assert_eq!(weight(900, 1_024, false), 1, "the burst had room");
        assert_eq!(weight(20, 1_024, true), 1, "the calls are quick");
        assert_eq!(weight(900, 3, true), 1, "calls that hang have the places");
        assert_eq!(weight(50, 512, true), 4, "one client has used its share");
        assert_eq!(weight(60_000, 1_024, true), MAX_WEIGHT);
    }

    #[test]
    fn refusals_in_short_passes_do_not_prolong_an_overload() {
        let mut shedding = Shedding::new(1_024);
        assert_eq!(pass(&mut shedding, 0, 50, 1_024, true), 2);
        for from in (50..800).step_by(25) {
            assert_eq!(pass(&mut shedding, from, from + 25, 512, true), 2);
        }
        assert_eq!(pass(&mut shedding, 800, 830, 600, false), 1);
    }
}
