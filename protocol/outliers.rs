//! [`Outliers`]: the members that a call for any member passes over, because they fail or are slow where others are not.
//!
//! A member that fails at once always has the least load, and a near one is preferred, so either would attract the calls. The rules follow
//! Envoy's detection of outliers:
//!
//! | | here | Envoy's default |
//! |---|---|---|
//! | what counts | errors that are the [member's fault](is_fault_of_member) | 5xx, and errors of the connection |
//! | a member is *ejected* after | 3 in a row, or if it is near and slower than far ones | 5 in a row |
//! | the greatest share | half of the members, because groups are small | a tenth |
//! | an ejection ends | with a good answer to a *trial*, or after 30 s for each ejection, up to 300 s | after that time |
//!
//! A trial comes after some calls, and each one that fails doubles their number. Calls go into another [zone](crate::zone) for comparison
//! only while the near ones take longer than the way there.

use std::{collections::BTreeMap, time::Duration};

use crate::{
    call::{CallError, ErrorKind},
    identity::Nid,
    path::Outcome,
};

/// How many calls in a row a member has to fail. A guess: fewer happen to healthy members when some messages are bad.
const FAILURES: u32 = 3;

/// How long each ejection of a member lasts without a trial, and how many add up.
const EJECTION_TIME: Duration = Duration::from_secs(30);
const MAX_EJECTIONS: u32 = 10;

/// What stands before the status of HTTP in the error of an offered program. An error has no other place for the status.
pub const BEFORE_STATUS: &str = "has answered ";

/// For how many calls a member is ejected at least, and how often that doubles. Both are guesses.
const MIN_EJECTION_CALLS: u64 = 16;
const MAX_DOUBLINGS: u32 = 4;

/// After how many good answers in a row a member's past is forgotten. A guess.
const ANSWERS_TO_FORGIVE: u32 = 64;

/// After how many calls the time of far members is measured again. A guess: it costs less than half a percent of the calls.
const CALLS_PER_FAR_SAMPLE: u64 = 256;

/// How many times as long as the far members a near one may take. A guess: more than the means of equal handlers differ.
const MAX_NEAR_SLOWDOWN: f64 = 1.5;

/// How many of the last calls make a mean. A guess.
const MEAN_OF: u32 = 16;

/// The most members with a record. A guess: more than offer one actor.
const MAX_MEMBERS: usize = 1_024;

/// What the calls of one method have shown.
#[derive(Debug, Default)]
pub struct Outliers {
    /// The number of the last call.
    call: u64,
    members: BTreeMap<Nid, CallStatistics>,
    ejected: BTreeMap<Nid, Ejection>,
    far: Mean,
    /// The last call that went far for comparison, and the time of the near member then.
    explored: Option<(u64, Duration)>,
}

#[derive(Debug, Default)]
struct CallStatistics {
    time: Mean,
    /// The calls that it has failed in a row.
    failures: u32,
    ejections: u32,
    /// Its ejections and its failed trials.
    setbacks: u32,
    good_answers: u32,
}

#[derive(Debug)]
struct Ejection {
    /// The last call before it, and the one from which on the member gets a trial.
    since: u64,
    trial: u64,
    ends: Duration,
}

/// A call on one of several members.
#[derive(Clone, Copy, Debug)]
pub struct NumberedCall {
    number: u64,
    member: Nid,
    members: usize,
}

/// The members that may get the next message.
#[derive(Debug)]
pub struct Eligible {
    /// Their indices.
    pub members: Vec<usize>,
    /// Whether more members fail than may be ejected. Their load then misleads, so the message should go to a random one.
    pub has_failing: bool,
}

#[derive(Clone, Copy, Debug, Default)]
struct Mean {
    mean: Duration,
    count: u32,
    last: Duration,
}

impl Mean {
    fn add(&mut self, took: Duration) {
        self.count = (self.count + 1).min(MEAN_OF);
        self.mean = (self.mean * (self.count - 1) + took) / self.count;
        self.last = took;
    }

    /// Returns a time that both the mean and the last call have reached, so that one heavy message does not count.
    fn lasting(&self) -> Duration {
        if self.count < 2 { Duration::ZERO } else { self.mean.min(self.last) }
    }
}

impl CallStatistics {
    fn pause(&self, members: usize) -> u64 {
        MIN_EJECTION_CALLS.max(2 * members as u64) << self.setbacks.saturating_sub(1).min(MAX_DOUBLINGS)
    }
}

impl Outliers {
    /// Notes that a message goes to `member`. `members` is the number of candidates.
    pub fn begin(&mut self, member: Nid, members: usize) -> NumberedCall {
        self.call += 1;
        if let Some(ejection) = self.ejected.get_mut(&member) {
            // one trial at a time
            ejection.trial =
                self.call + self.members.get(&member).map_or(MIN_EJECTION_CALLS, |record| record.pause(members));
        }
        NumberedCall { number: self.call, member, members }
    }

    /// Returns false if every member is eligible.
    pub fn has_ejected(&self) -> bool {
        !self.ejected.is_empty()
    }

    /// Iterates over the members that are ejected.
    pub fn ejected(&self, now: Duration) -> impl Iterator<Item = &Nid> {
        self.ejected.iter().filter(move |(_, ejection)| now < ejection.ends).map(|(member, _)| member)
    }

    /// Returns which of `count` members may get the next message.
    pub fn eligible(&mut self, now: Duration, count: usize, key: impl Fn(usize) -> Nid) -> Eligible {
        self.ejected.retain(|_, ejection| now < ejection.ends);
        let is_ejected =
            |index: &usize| self.ejected.get(&key(*index)).is_some_and(|ejection| self.call < ejection.trial);
        let (mut ejected, mut members): (Vec<usize>, Vec<usize>) = (0..count).partition(is_ejected);
        let has_failing = ejected.len() > count / 2;
        if has_failing {
            // the members take turns, so that each can show that it has recovered
            ejected.sort_by_key(|index| std::cmp::Reverse(self.ejected[&key(*index)].since));
            members.extend(&ejected[count / 2..]);
        }
        Eligible { members, has_failing }
    }

    /// Returns whether the next call should go to a far member with this round trip in place of a near one, to measure its time.
    pub fn explores(&mut self, near: &Nid, round_trip: impl FnOnce() -> Option<Duration>) -> bool {
        let time = self.members.get(near).map_or(Duration::ZERO, |record| record.time.lasting());
        let is_due =
            self.explored.is_none_or(|(call, then)| self.call >= call + CALLS_PER_FAR_SAMPLE || time > 2 * then);
        let explores =
            is_due && !time.is_zero() && round_trip().is_some_and(|way| time > way.mul_f64(MAX_NEAR_SLOWDOWN));
        if explores {
            self.explored = Some((self.call, time));
            self.far = Mean::default();
        }
        explores
    }

    /// Notes that a member has answered a call.
    pub fn note_answer(&mut self, call: NumberedCall) {
        if self.is_outdated(call) {
            return;
        }
        self.ejected.remove(&call.member);
        let Some(record) = self.members.get_mut(&call.member) else { return };
        record.failures = 0;
        record.good_answers = record.good_answers.saturating_add(1);
        if record.good_answers >= ANSWERS_TO_FORGIVE {
            record.ejections = 0;
            record.setbacks = 0;
        }
    }

    /// Notes that a member of another zone has answered a call.
    pub fn note_far_answer(&mut self, call: NumberedCall, took: Duration) {
        self.far.add(took);
        self.note_answer(call);
    }

    /// Notes that a member of the caller's zone has answered a call. `took` is without the wait in its queue.
    pub fn note_near_answer(&mut self, now: Duration, call: NumberedCall, took: Duration) {
        let far = (self.far.count > 0).then_some(self.far.mean);
        let is_trial = self.ejected.contains_key(&call.member);
        let Some(record) = self.record(call) else { return };
        if is_trial {
            // a trial is judged by itself
            record.time = Mean { mean: took, count: 1, last: took };
        }
        record.time.add(took);
        if far.is_some_and(|far| record.time.lasting() > far.mul_f64(MAX_NEAR_SLOWDOWN)) {
            self.eject(now, call);
        } else {
            self.note_answer(call);
        }
    }

    /// Notes that a call has failed because of its member.
    pub fn note_failure(&mut self, now: Duration, call: NumberedCall) {
        let Some(record) = self.record(call) else { return };
        record.failures = record.failures.saturating_add(1);
        if record.failures >= FAILURES {
            self.eject(now, call);
        }
    }

    fn eject(&mut self, now: Duration, call: NumberedCall) {
        let since = self.call;
        // a failed trial belongs to the same ejection, or a busy caller would keep a member out for longer than a quiet one
        let ends = self.ejected.get(&call.member).map(|ejection| ejection.ends).filter(|ends| now < *ends);
        let Some(record) = self.record(call) else { return };
        if ends.is_none() {
            record.ejections = MAX_EJECTIONS.min(record.ejections + 1);
        }
        record.setbacks = record.setbacks.saturating_add(1);
        record.good_answers = 0;
        let ends = ends.unwrap_or(now + EJECTION_TIME * record.ejections);
        let ejection = Ejection { since, trial: since + record.pause(call.members), ends };
        self.ejected.insert(call.member, ejection);
    }

    /// Returns whether a call began before its member was ejected.
    fn is_outdated(&self, call: NumberedCall) -> bool {
        self.ejected.get(&call.member).is_some_and(|ejection| call.number <= ejection.since)
    }

    /// Returns the record of a member, unless the call is outdated.
    fn record(&mut self, call: NumberedCall) -> Option<&mut CallStatistics> {
        if self.members.len() >= MAX_MEMBERS
            && !self.members.contains_key(&call.member)
            && let Some((forgotten, _)) = self.members.pop_first()
        {
            self.ejected.remove(&forgotten);
        }
        (!self.is_outdated(call)).then(|| self.members.entry(call.member).or_default())
    }
}

/// Returns whether another member would probably not have failed. One that is full or stopping is passed over for those reasons. The
/// error of a handler is its result, unless the handler is a program.
pub fn is_fault_of_member(why: &CallError, is_program: bool) -> bool {
    match Outcome::of_error(why) {
        _ if is_fault_of_message(why) => false,
        // the two say that the program is overloaded
        Outcome::Answered => is_program && status_in(why).is_none_or(|status| matches!(status, 408 | 429 | 500..)),
        Outcome::Busy | Outcome::Ending => false,
        _ => true,
    }
}

/// Returns whether every member would refuse a message in this way.
pub fn is_fault_of_message(why: &CallError) -> bool {
    use ErrorKind::{BadAnswer, BadArgument, BadCall, TooDeep, Unsupported};
    matches!(why.kind, BadArgument | BadCall | TooDeep | Unsupported | BadAnswer)
}

/// Returns the status with which a program has answered over HTTP. Its error begins with its URL.
fn status_in(why: &CallError) -> Option<u16> {
    let (_, said) = why.message.split_once(' ')?;
    said.strip_prefix(BEFORE_STATUS)?.get(..3)?.parse().ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Makes calls, each on the near member unless the outliers say otherwise. `near` returns its milliseconds, or `None` for a failure. A
    /// far call takes 20 ms, of which the way is 10. Returns the numbers of the calls that the near member got.
    fn near_calls(calls: u64, near: impl Fn(u64) -> Option<u64>) -> Vec<u64> {
        let ms = Duration::from_millis;
        let mut outliers = Outliers::default();
        let [here, there] = [1, 2].map(|byte| Nid::from_bytes([byte; 32]));
        let mut stays = |number: u64| {
            let is_near = outliers.eligible(ms(0), 2, |index| [here, there][index]).members.contains(&0)
                && !outliers.explores(&here, || Some(ms(10)));
            let (member, took) = if is_near { (here, near(number)) } else { (there, Some(20)) };
            let call = outliers.begin(member, 2);
            match took {
                Some(took) if is_near => outliers.note_near_answer(ms(0), call, ms(took)),
                Some(took) => outliers.note_far_answer(call, ms(took)),
                None => outliers.note_failure(ms(0), call),
            }
            is_near
        };
        (0..calls).filter(|number| stays(*number)).collect()
    }

    #[test]
    fn a_near_member_keeps_the_calls_while_it_answers_about_as_well() {
        assert_eq!(near_calls(1_000, |_| Some(10)).len(), 1_000);
        assert_eq!(near_calls(1_000, |_| Some(25)).len(), 996);
        assert_eq!(near_calls(1_000, |number| Some(if number % 50 == 9 { 100 } else { 1 })).len(), 1_000);
    }

    #[test]
    fn one_that_fails_or_is_slow_gets_ever_fewer_trials_and_all_calls_once_it_has_recovered() {
        for bad in [None, Some(1_000)] {
            let near = near_calls(2_000, |number| if (100..1_000).contains(&number) { bad } else { Some(1) });
            let count = |numbers: std::ops::Range<u64>| near.iter().filter(|number| numbers.contains(number)).count();
            assert!(count(100..1_000) <= 10 && count(1_300..2_000) == 700, "{bad:?}: {near:?}");
        }
    }

    #[test]
    fn failed_trials_do_not_prolong_an_ejection() {
        let mut outliers = Outliers::default();
        for second in 0..20 {
            let call = outliers.begin(Nid::from_bytes([1; 32]), 2);
            outliers.note_failure(Duration::from_secs(second), call);
        }
        assert_eq!([31, 32].map(|second| outliers.ejected(Duration::from_secs(second)).count()), [1, 0]);
    }

    #[test]
    fn scattered_failures_eject_nobody() {
        assert_eq!(near_calls(1_000, |number| (number % 5 > 1).then_some(1)).len(), 1_000);
    }

    #[test]
    fn at_most_half_of_the_members_are_ejected_and_only_for_a_time() {
        let mut outliers = Outliers::default();
        let key = |index: usize| Nid::from_bytes([index as u8; 32]);
        for failing in 0..5 {
            for _ in 0..FAILURES {
                let call = outliers.begin(key(failing), 5);
                outliers.note_failure(Duration::ZERO, call);
            }
            let eligible = outliers.eligible(Duration::ZERO, 5, key);
            assert_eq!(eligible.members.len(), (4 - failing).max(3));
            assert_eq!(eligible.has_failing, failing >= 2);
        }
        assert_eq!(outliers.eligible(EJECTION_TIME, 5, key).members.len(), 5);
        assert!(!outliers.has_ejected());
    }

    #[test]
    fn the_status_of_a_program_says_whose_fault_an_error_is() {
        for (said, counts) in [
            ("http://127.0.0.1/ has answered 404 Not Found: has answered 503", false),
            ("http://127.0.0.1/ has answered 429 Too Many Requests: ", true),
            ("http://127.0.0.1/ has answered 503 Service Unavailable: has answered 404", true),
            ("sh has ended with 1: has answered 404", true),
        ] {
            assert_eq!(is_fault_of_member(&CallError::other(said), true), counts, "{said}");
            assert!(!is_fault_of_member(&CallError::other(said), false));
        }
    }
}
