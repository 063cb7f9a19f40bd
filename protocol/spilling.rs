//! [`Spilling`]: when a call for any member leaves its caller's [zone](crate::zone).
//!
//! It leaves if the wait at a near member exceeds the wait at a far one and the longer way. A member's load alone does not show that wait,
//! because a handler that awaits something serves many calls at once. So the caller measures what one call ahead adds to the time of its own.

use std::time::Duration;

/// The share of a mean that a new sample makes, as for the round trips of TCP (RFC 6298).
const GAIN: f64 = 0.125;

/// The least cost of the way into another zone. Shorter waits are noise.
const LEAST_WAY: Duration = Duration::from_millis(1);

/// The least wait in a queue that counts, as a share of a call's own time. Calls vary by themselves, and a member's stated load can be a
/// call that has ended since, so a shorter wait shows no queue. A guess.
const MIN_WAIT_SHARE: f64 = 0.5;

/// How many more calls and batches a near member may have under way than a far one. A guess: more than a quick actor leaves waiting.
const MAX_EXTRA_BACKLOG: u64 = 6;

/// Returns whether a one-way message should go to the far member, by their loads. Such messages have no answers whose times would show a wait.
pub const fn is_backed_up(near_load: u64, far_load: u64) -> bool {
    near_load > far_load.saturating_add(MAX_EXTRA_BACKLOG)
}

/// What a caller has measured of one method, on the members of its zone. Times are in seconds.
///
/// ```
/// use std::time::Duration;
/// use chinwag_protocol::spilling::Spilling;
///
/// let (ms, mut serial, mut concurrent) = (Duration::from_millis, Spilling::default(), Spilling::default());
/// for ahead in 0..8 {
///     serial.note(ahead, ms(50) * (ahead as u32 + 1));
///     concurrent.note(ahead, ms(50));
/// }
/// // two calls ahead take longer than a round trip of 80 ms, and one does not
/// assert!(serial.spills((2, ms(0)), (0, ms(80))) && !serial.spills((1, ms(0)), (0, ms(80))));
/// assert!(!concurrent.spills((100, ms(0)), (0, ms(80))) && concurrent.spills((1, ms(200)), (0, ms(80))));
/// ```
#[derive(Clone, Copy, Debug, Default)]
pub struct Spilling {
    /// The mean time of calls on idle members.
    idle: Option<f64>,
    /// The least time of any call, which stands for that until there is one.
    least: Option<f64>,
    /// The means of the calls ahead of a call, and of the time that it has taken beyond that on an idle member.
    ahead: f64,
    waited: f64,
    /// When the caller's own actor last had no backlog.
    kept_up: Duration,
}

impl Spilling {
    /// Notes how long a near member has taken to answer a call that had `ahead` calls before it.
    pub fn note(&mut self, ahead: u64, took: Duration) {
        let took = took.as_secs_f64();
        let towards = |mean: f64, sample: f64| mean + GAIN * (sample - mean);
        self.least = Some(self.least.map_or(took, |least| least.min(took)));
        if ahead == 0 {
            self.idle = Some(self.idle.map_or(took, |idle| towards(idle, took)));
        } else {
            self.waited = towards(self.waited, took - self.alone());
            self.ahead = towards(self.ahead, ahead as f64);
        }
    }

    /// Returns for how long the caller's own actor has been behind. It has `backlog` of the caller's one-way messages to run now.
    pub const fn own_lag(&mut self, now: Duration, backlog: u64) -> Duration {
        if !is_backed_up(backlog, 0) {
            self.kept_up = now;
        }
        now.saturating_sub(self.kept_up)
    }

    /// Returns the time of a call on a near member without its wait behind `ahead` other calls.
    pub fn without_wait(&self, ahead: u64, took: Duration) -> Duration {
        took.saturating_sub(Duration::try_from_secs_f64(self.each() * ahead as f64).unwrap_or_default())
    }

    /// Returns what one call ahead adds to the time of a call.
    fn each(&self) -> f64 {
        if self.ahead > 0.0 { self.waited.max(0.0) / self.ahead } else { 0.0 }
    }

    fn alone(&self) -> f64 {
        self.idle.or(self.least).unwrap_or_default()
    }

    /// Returns whether a call should go to the far member. The near one has a load, and has left this node's calls without any answer for
    /// some time. The far one has a load and a round trip.
    pub fn spills(&self, (near_load, silence): (u64, Duration), (far_load, way): (u64, Duration)) -> bool {
        let each = self.each();
        let estimate = each * near_load as f64;
        let queued = if estimate < MIN_WAIT_SHARE * self.alone() { 0.0 } else { estimate };
        let here = queued.max(silence.as_secs_f64() - 2.0 * self.alone());
        here > each * far_load as f64 + way.max(LEAST_WAY).as_secs_f64()
    }
}

/// For how long a member has left a caller without an answer.
///
/// ```
/// use std::time::Duration;
/// use chinwag_protocol::spilling::Silence;
///
/// let (s, mut silence) = (Duration::from_secs, Silence::default());
/// silence.begin(s(10));
/// assert_eq!((silence.length(s(12)), silence.is_shunned(s(12))), (s(2), false));
/// silence.end(s(15), s(5), false);
/// assert_eq!([19, 20].map(|now| silence.is_shunned(s(now))), [true, false]);
/// ```
#[derive(Clone, Copy, Debug, Default)]
pub struct Silence {
    under_way: usize,
    since: Duration,
    shunned_until: Duration,
}

impl Silence {
    /// Notes that a call leaves.
    pub const fn begin(&mut self, now: Duration) {
        if self.under_way == 0 {
            self.since = now;
        }
        self.under_way += 1;
    }

    /// Notes that a call has ended after some time. Without an answer, the member is shunned for that time again.
    pub fn end(&mut self, now: Duration, took: Duration, is_answered: bool) {
        self.under_way = self.under_way.saturating_sub(1);
        if is_answered {
            self.since = now;
            self.shunned_until = Duration::ZERO;
        } else {
            self.shunned_until = self.shunned_until.max(now + took);
        }
    }

    /// Returns the time without an answer, while calls are under way.
    pub const fn length(&self, now: Duration) -> Duration {
        if self.under_way == 0 { Duration::ZERO } else { now.saturating_sub(self.since) }
    }

    /// Returns whether calls should go elsewhere, because one has ended without an answer.
    pub fn is_shunned(&self, now: Duration) -> bool {
        now < self.shunned_until
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns whether a call leaves a member with this load, which takes 24 ms when it is idle, and `took` with a load of one.
    fn spills(took: u64, load: u64) -> bool {
        let mut spilling = Spilling::default();
        spilling.note(0, Duration::from_millis(24));
        spilling.note(1, Duration::from_millis(took));
        spilling.spills((load, Duration::ZERO), (0, Duration::from_millis(1)))
    }

    #[test]
    fn jitter_is_no_queue() {
        assert!(!spills(30, 1));
        assert!(spills(48, 1));
        assert!(spills(30, 4));
    }
}
