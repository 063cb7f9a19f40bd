//! [`Transits`]: how long a request has been under way, at least.
//!
//! A push can lie in a socket for as long as a partition or a pause lasts. Its rumor would then look young, and a node that has started
//! meanwhile would run it. Each request therefore states a clock of its sender that never jumps. The receiver compares how far that clock
//! and its own have advanced since an earlier request, so the two need not agree.

use std::{collections::BTreeMap, time::Duration};

use crate::{
    bounds::{Bounded, Bounds},
    pause::MAX_BURST_TIME,
};

/// The most lives whose clocks are remembered. A guess.
const MAX_LIVES: usize = 1_024;

/// How long a request can lie in a socket. Linux repeats a segment for about as long.
const MAX_TIME_IN_SOCKET: Duration = Duration::from_mins(16);

/// A request with no more delay than this becomes the one that later requests are compared with. A guess.
const MAX_TIMELY_DELAY: Duration = Duration::from_millis(50);

/// The clocks of the peers that have sent requests. Each life has its own, because a socket delivers after its process has ended.
#[derive(Clone, Debug)]
pub struct Transits<P> {
    readings: BTreeMap<(P, u64), Reading>,
    max_lives: usize,
    overflows: u64,
}

#[derive(Clone, Copy, Debug)]
struct Reading {
    clock: Duration,
    arrived: Duration,
    /// Since when all requests have been delayed, and the least of their delays.
    delayed: Option<(Duration, Duration)>,
}

impl<P> Default for Transits<P> {
    fn default() -> Self {
        Transits::within(Bounds::default())
    }
}

impl<P> Transits<P> {
    /// Creates an empty record with these bounds.
    pub fn within(bounds: Bounds) -> Self {
        Transits { readings: BTreeMap::new(), max_lives: bounds.or(Bounded::Clocks, MAX_LIVES), overflows: 0 }
    }

    /// Returns how many clocks were forgotten while requests of their lives could still be under way.
    pub const fn overflows(&self) -> u64 {
        self.overflows
    }
}

impl<P: Copy + Ord> Transits<P> {
    /// Like [`note`](Self::note), but returns `None` for the first request of a life if it `may_have_waited` in a socket, during a
    /// partition or a pause. No earlier request shows for how long, and later ones must not be compared with it.
    pub fn date(
        &mut self,
        now: Duration,
        life: (P, u64),
        has_ended: bool,
        clock: u64,
        may_have_waited: impl FnOnce() -> bool,
    ) -> Option<Duration> {
        let is_undated = !self.readings.contains_key(&life) && may_have_waited();
        (!is_undated).then(|| self.note(now, life, has_ended, clock))
    }

    /// Notes a request that a peer has sent in this life, when its clock showed these milliseconds. Returns how long it has been under way,
    /// at least. `has_ended` says that the life is known to be over, so that its clock cannot have stood still.
    pub fn note(&mut self, now: Duration, (peer, life): (P, u64), has_ended: bool, clock: u64) -> Duration {
        let clock = Duration::from_millis(clock);
        let new = Reading { clock, arrived: now, delayed: None };
        let Some(last) = self.readings.get_mut(&(peer, life)) else {
            if self.readings.len() >= self.max_lives {
                let oldest = self.readings.iter().min_by_key(|(_, reading)| reading.arrived).map(|(key, _)| *key);
                if let Some(forgotten) = oldest.and_then(|key| self.readings.remove(&key))
                    && now < forgotten.arrived + MAX_TIME_IN_SOCKET
                {
                    self.overflows += 1;
                }
            }
            self.readings.insert((peer, life), new);
            return Duration::ZERO;
        };
        let passed = now.saturating_sub(last.arrived);
        // clocks are rounded, and their rates differ by less than a thousandth
        let delay = (last.clock + passed).saturating_sub(clock + passed / 1_000 + Duration::from_millis(1));
        if clock > last.clock && delay <= MAX_TIMELY_DELAY {
            *last = new;
            return Duration::ZERO;
        }
        if has_ended || clock <= last.clock {
            return delay;
        }
        let (since, least) = last.delayed.map_or((now, delay), |(since, least)| (since, least.min(delay)));
        last.delayed = Some((since, least));
        if now.saturating_sub(since) <= MAX_BURST_TIME {
            // If the clock has stood still, the rumor may look expired. It is then not marked as seen, and a comparison brings it.
            return delay;
        }
        // Delayed requests keep coming, so the sender's clock has stood still, as that of a suspended machine does. That explains at most
        // the least delay. A long push may have taken the rest.
        *last = Reading { clock, arrived: now.saturating_sub(delay - least), delayed: Some((now, delay - least)) };
        delay - least
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns the delay in tenths of a second of each request, given when it arrives and what its clock shows, in milliseconds.
    fn delays<const N: usize>(requests: [(u64, u64); N]) -> [u128; N] {
        let mut transits = Transits::default();
        requests.map(|(now, clock)| {
            transits.note(Duration::from_millis(now), (1, 7), false, 5_000_000 + clock).as_millis() / 100
        })
    }

    #[test]
    fn requests_that_were_delayed_are_recognized_before_and_after_a_timely_one() {
        assert_eq!(
            delays([(0, 0), (9_050, 1_000), (9_050, 2_000), (9_100, 9_100), (20_050, 3_000)]),
            [0, 80, 70, 0, 170]
        );
    }

    #[test]
    fn requests_that_outlast_their_process_are_recognized_beside_those_of_the_next() {
        let mut transits = Transits::default();
        let mut delay = |now, life, has_ended, clock: u64| {
            transits.note(Duration::from_secs(now), (1, life), has_ended, clock * 1_000).as_secs_f64().round()
        };
        let delays = [
            delay(2, 7, false, 2),
            delay(25, 8, false, 1),
            delay(31, 7, true, 3),
            delay(33, 7, true, 5),
            delay(35, 8, false, 2),
        ];
        assert_eq!(delays, [0.0, 0.0, 28.0, 28.0, 9.0]);
    }

    #[test]
    fn a_request_that_was_delayed_for_ten_minutes_is_that_old() {
        assert_eq!(delays([(0, 0), (600_000, 1_000), (600_100, 600_100)]), [0, 5_983, 0]);
    }

    #[test]
    fn a_clock_that_drifts_or_has_stood_still_causes_no_lasting_delay() {
        assert_eq!(delays([(0, 0), (3_600_000, 3_599_000)]), [0, 0]);
        assert_eq!(delays([(0, 0), (30_050, 100), (31_100, 1_150), (31_200, 1_250)]), [0, 299, 0, 0]);
        assert_eq!(delays([(0, 0), (1_000, 900), (31_000, 1_000), (33_000, 3_000), (34_000, 4_000)])[3..], [0, 0]);
    }

    #[test]
    fn a_request_that_others_have_overtaken_on_a_full_line_is_later_than_they_are() {
        assert_eq!(delays([(0, 0), (15_850, 14_900), (18_000, 14_700), (18_100, 18_100)]), [0, 9, 23, 0]);
    }
}
