//! [`RoundTrips`]: how long peers take to answer, estimated as TCP does it (RFC 6298).

use std::time::Duration;

/// The unit of the times, which keeps an idle node small. They end at 16 s.
const UNIT: Duration = Duration::from_micros(250);

/// Timers are late by up to this time on any machine.
const LEAST_DELAY: Duration = Duration::from_millis(2);

/// The smoothed time and its variation. Both are 0 until a peer has answered.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct RoundTrips {
    usual: u16,
    variation: u16,
}

impl RoundTrips {
    /// Notes how long an answer has taken.
    pub(super) fn note(&mut self, took: Duration) {
        let took = u16::try_from(took.as_micros() / UNIT.as_micros()).unwrap_or(u16::MAX).max(1);
        let towards = |from: u16, to: u16, share: u16| match to.checked_sub(from) {
            Some(rise) => from + rise.div_ceil(share),
            None => from - (from - to).div_ceil(share),
        };
        *self = match *self {
            RoundTrips { usual: 0, .. } => RoundTrips { usual: took, variation: took / 2 },
            RoundTrips { usual, variation } => {
                RoundTrips { usual: towards(usual, took, 8), variation: towards(variation, usual.abs_diff(took), 4) }
            }
        };
    }

    /// Notes that this node's own timer was late. Its peers are often on the same machine, and their answers may wait to be read.
    pub(super) fn note_delay(&mut self, late: Duration) {
        if self.usual > 0 && late > LEAST_DELAY.max(UNIT * self.variation.into()) {
            self.note(UNIT * self.usual.into() + late);
        }
    }

    /// Returns the time after which an answer is late, if a peer has ever answered.
    pub(super) fn longest(&self) -> Option<Duration> {
        let (usual, variation) = (u32::from(self.usual), u32::from(self.variation));
        (usual > 0).then(|| UNIT * (usual + (4 * variation).max(usual / 4)))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn one_slow_answer_makes_the_next_such_answer_timely() {
        let (mut trips, ms) = (RoundTrips::default(), Duration::from_millis);
        assert_eq!(trips.longest(), None);
        (0..50).for_each(|_| trips.note(ms(40)));
        assert_eq!(trips.longest(), Some(ms(50)));
        trips.note(ms(1_000));
        assert!(trips.longest() > Some(ms(1_000)));
    }
}
