//! [`Window`]: makes an origin wait before the members drop a rumor that one of them still lacks.
//!
//! ```text
//! since the oldest own rumor that is not confirmed, the group has had
//!   a quarter of what members retain    the origin asks every member whether it has all own rumors up to now
//!   a half                              the origin starts no rumor until all have
//! a member reports no progress for `stall_time`, or is gone    it is left behind, until it makes progress again
//! ```
//!
//! The rumors of all origins count, because members retain them together. An origin that sends little asks nobody. One that sends all the
//! time adds a request for each member and thousand rumors, which is less than a minimum that all members gossip would cost.

use std::{collections::BTreeMap, time::Duration};

use crate::rumor::GossipConfig;

/// The pause before a member is asked again that is behind. A guess.
const PAUSE: Duration = Duration::from_millis(50);

/// A longer time without an answer or a failed question shows that this node itself has stood still. A guess.
const STANDSTILL: Duration = Duration::from_secs(10);

/// The least pause between two questions to a member that is left behind, outside of rounds. A guess.
const RECHECK: Duration = Duration::from_secs(1);

/// That pause is at least this part of the time since the last own rumor, so that an idle origin asks rarely. A guess.
const RECHECK_BACKOFF: u32 = 4;

/// The most questions under way. A guess.
const MAX_OPEN_QUESTIONS: usize = 256;

/// A number of rumors, and their memory.
#[derive(Clone, Copy, Debug, Default)]
struct Amount {
    count: u64,
    bytes: u64,
}

/// What a member says of the rumors of an origin.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Progress {
    /// It has all that it was asked about, or it is no living member.
    Reached,
    /// It lacks some. The number changes whenever it runs one.
    Behind(u64),
    /// It has not answered.
    Silent,
}

/// The own rumors of a node in one group.
#[derive(Debug)]
pub struct Window<P> {
    /// The number of own rumors, and when the last one was started.
    next: u64,
    last_start: Duration,
    /// The rumors of all origins that this node has had.
    total: Amount,
    /// `total` before the oldest own rumor that is not confirmed.
    since: Option<Amount>,
    round: Option<PollRound<P>>,
    /// The last answers of the members that are left behind.
    left_behind: BTreeMap<P, Option<u64>>,
    /// When they were last asked outside of a round.
    rechecked: Duration,
    /// The progress of this node itself while it is behind, and since when it has been the same.
    own: Option<(u64, Duration)>,
}

#[derive(Debug)]
struct PollRound<P> {
    /// The number of own rumors that the members are asked about.
    mark: u64,
    total: Amount,
    began: Duration,
    open: BTreeMap<P, PolledMember>,
}

#[derive(Clone, Copy, Debug)]
struct PolledMember {
    progress: Option<u64>,
    progressed: Duration,
    /// When to ask again, or `None` while a question is under way.
    due: Option<Duration>,
    /// When the last question ended, or the round began. `None` once a standstill has been forgiven.
    ended: Option<Duration>,
}

impl PolledMember {
    /// Notes the end of a question. A member can make no progress while the origin stands still, so its time begins again after that.
    /// This happens once without progress, so that questions that always take long cannot hold the origin for good.
    fn note(&mut self, now: Duration, progress: Option<u64>, stall_time: Duration) {
        if progress.is_some() && progress != self.progress {
            self.progress = progress;
            self.progressed = now;
            self.ended = Some(now);
        } else if self.ended.is_some_and(|ended| now.saturating_sub(ended) > stall_time.max(STANDSTILL)) {
            self.progressed = now;
            self.ended = None;
        } else {
            self.ended = self.ended.and(Some(now));
        }
        self.due = Some(now + PAUSE);
    }
}

impl<P> Default for Window<P> {
    fn default() -> Self {
        Window {
            next: Default::default(),
            last_start: Duration::ZERO,
            total: Default::default(),
            since: None,
            round: None,
            left_behind: Default::default(),
            rechecked: Duration::ZERO,
            own: None,
        }
    }
}

impl<P: Copy + Ord> Window<P> {
    /// Returns the time since the last own rumor.
    fn pause(&self, now: Duration) -> Duration {
        now.saturating_sub(self.last_start)
    }

    /// Notes an own rumor.
    pub fn started(&mut self, now: Duration, bytes: usize) {
        self.next += 1;
        self.last_start = now;
        self.since.get_or_insert(self.total);
        self.received(bytes);
    }

    /// Notes a rumor of another origin.
    pub fn received(&mut self, bytes: usize) {
        self.total = Amount { count: self.total.count + 1, bytes: self.total.bytes + bytes as u64 };
    }

    /// Returns whether the rumors since the oldest unconfirmed one take this share of what members retain.
    fn has_used(&self, share: u64, config: &GossipConfig) -> bool {
        self.since.is_some_and(|since| {
            (self.total.count - since.count) * share >= config.retained_count as u64
                || (self.total.bytes - since.bytes) * share >= config.retained_bytes as u64
        })
    }

    /// Ends all questions once no member can get an own rumor any more.
    pub(super) fn expire(&mut self, now: Duration, config: &GossipConfig) {
        if self.pause(now) > config.retained_age {
            self.since = None;
            self.round = None;
            self.left_behind.clear();
        }
    }

    /// Returns whether an own rumor may start. Begins to ask the `members` if it is time for that.
    pub fn admits<I: Iterator<Item = P>>(
        &mut self,
        now: Duration,
        config: &GossipConfig,
        members: impl FnOnce() -> I,
    ) -> bool {
        self.expire(now, config);
        if self.round.is_none() && self.has_used(4, config) {
            let asked = PolledMember { progress: None, progressed: now, due: Some(now), ended: Some(now) };
            let open: BTreeMap<P, PolledMember> = members().map(|member| (member, asked)).collect();
            self.left_behind.retain(|member, _| open.contains_key(member));
            self.round = Some(PollRound { mark: self.next, total: self.total, began: now, open });
            self.end_round();
        }
        !self.has_used(2, config)
    }

    /// Returns whether an own rumor waits for the actors of this node, which are a member like any other.
    pub fn waits_for_itself(&mut self, now: Duration, own: Progress, stall_time: Duration) -> bool {
        self.own = match own {
            Progress::Behind(number) => self.own.filter(|(last, _)| *last == number).or(Some((number, now))),
            Progress::Reached | Progress::Silent => None,
        };
        self.own.is_some_and(|(_, since)| now.saturating_sub(since) < stall_time)
    }

    /// Returns the number of own rumors that members are being asked about, if they are.
    pub(super) fn mark(&self) -> Option<u64> {
        self.round.as_ref().map(|round| round.mark)
    }

    /// Returns whether members are being asked.
    pub fn is_asking(&self) -> bool {
        self.round.is_some()
    }

    /// Returns a member that has yet to confirm the rumors, and since when it has been asked.
    pub fn awaited(&self) -> Option<(P, Duration)> {
        let round = self.round.as_ref()?;
        Some((*round.open.keys().next()?, round.began))
    }

    /// Returns the members to ask now, each with the number of own rumors that it should have.
    pub fn questions(&mut self, now: Duration, is_member: impl Fn(&P) -> bool) -> Vec<(P, u64)> {
        let Some(PollRound { mark, open, .. }) = &mut self.round else { return self.recheck(now, is_member) };
        open.retain(|member, _| is_member(member));
        let room = MAX_OPEN_QUESTIONS.saturating_sub(open.values().filter(|asked| asked.due.is_none()).count());
        let due = open
            .iter_mut()
            .filter_map(|(member, asked)| asked.due.take_if(|due| *due <= now).map(|_| (*member, *mark)));
        let questions: Vec<_> = due.take(room).collect();
        // the round does not wait for a member that is left behind, whose answer only shows whether it is back
        open.retain(|member, asked| asked.due.is_some() || !self.left_behind.contains_key(member));
        self.end_round();
        questions
    }

    /// Returns when the members that are left behind are asked next, if there are any.
    pub(super) fn next_recheck(&self) -> Option<Duration> {
        let pause = RECHECK.max(self.pause(self.rechecked) / RECHECK_BACKOFF);
        (!self.left_behind.is_empty()).then_some(self.rechecked + pause)
    }

    /// Asks the members that are left behind about the last own rumor. The next round may be far off, and a member that has
    /// returned by then must not find the origin running ahead of it.
    fn recheck(&mut self, now: Duration, is_member: impl Fn(&P) -> bool) -> Vec<(P, u64)> {
        if self.next_recheck().is_none_or(|due| now < due) {
            return Vec::new();
        }
        self.rechecked = now;
        self.left_behind.retain(|member, _| is_member(member));
        self.left_behind.keys().take(MAX_OPEN_QUESTIONS).map(|member| (*member, self.next)).collect()
    }

    /// Takes the answer to a question about `mark`. Returns whether the member is left behind from now on.
    pub fn answered(
        &mut self,
        now: Duration,
        (member, mark): (P, u64),
        progress: Progress,
        stall_time: Duration,
    ) -> bool {
        let number = if let Progress::Behind(number) = progress { Some(number) } else { None };
        if progress != Progress::Silent
            && self.left_behind.get(&member).is_some_and(|last| number.is_none() || *last != number)
        {
            self.left_behind.remove(&member);
        }
        let Some(round) = self.round.as_mut().filter(|round| round.mark == mark) else { return false };
        let Some(asked) = round.open.get_mut(&member) else { return false };
        asked.note(now, number, stall_time);
        let is_stalled = progress != Progress::Reached && now.saturating_sub(asked.progressed) >= stall_time;
        if is_stalled {
            self.left_behind.insert(member, asked.progress);
        }
        if is_stalled || progress == Progress::Reached {
            round.open.remove(&member);
            self.end_round();
        }
        is_stalled
    }

    fn end_round(&mut self) {
        if let Some(round) = self.round.take_if(|round| round.open.is_empty()) {
            self.since = (round.mark != self.next).then_some(round.total);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const STALL: Duration = Duration::from_secs(10);

    /// Starts rumors until the window is closed, at most a hundred. Members retain 40.
    fn send(window: &mut Window<u8>, now: Duration) -> usize {
        let config = GossipConfig { retained_count: 40, ..GossipConfig::default() };
        let start = |_: &usize| window.admits(now, &config, || 1..=2).then(|| window.started(now, 10)).is_some();
        (0..100).take_while(start).count()
    }

    /// Lets member 1 say that it has all, and member 2 something else. Returns whether one is left behind.
    fn ask(window: &mut Window<u8>, now: Duration, second: Progress) -> bool {
        let questions = window.questions(now, |_| true);
        let answer = |member| if member == 1 { Progress::Reached } else { second };
        questions.into_iter().filter(|asked| window.answered(now, *asked, answer(asked.0), STALL)).count() > 0
    }

    #[test]
    fn an_origin_waits_for_a_slow_member_for_as_long_as_it_makes_progress() {
        let mut window = Window::default();
        assert_eq!(send(&mut window, Duration::ZERO), 20);
        for round in 0..10 {
            assert!(!ask(&mut window, STALL * round, Progress::Behind(round.into())));
            assert_eq!(send(&mut window, STALL * round), 0);
        }
        ask(&mut window, STALL * 10, Progress::Reached);
        assert_eq!(send(&mut window, STALL * 10), 10);
    }

    #[test]
    fn a_pause_of_the_origin_does_not_count_against_a_member_but_slow_questions_do() {
        let mut window = Window::default();
        send(&mut window, Duration::ZERO);
        let is_left_behind = [0, 15, 30].map(|time| ask(&mut window, STALL * time, Progress::Behind(1)));
        assert_eq!(is_left_behind, [false, false, true]);
    }

    #[test]
    fn a_member_without_progress_is_left_behind_until_it_has_some() {
        let mut window = Window::default();
        send(&mut window, Duration::ZERO);
        assert!(!ask(&mut window, Duration::ZERO, Progress::Behind(1)) && ask(&mut window, STALL, Progress::Behind(1)));
        assert!(send(&mut window, STALL) > 0);
        for (second, sends) in [(Progress::Behind(1), true), (Progress::Behind(2), true), (Progress::Behind(2), false)]
        {
            assert!(!ask(&mut window, STALL, second));
            assert_eq!(send(&mut window, STALL) > 0, sends, "{second:?}");
        }
    }

    #[test]
    fn an_idle_origin_asks_a_member_that_is_left_behind_ever_less_often_until_its_rumors_expire() {
        let config = GossipConfig::default();
        let mut window = Window::default();
        send(&mut window, Duration::ZERO);
        assert!(!ask(&mut window, Duration::ZERO, Progress::Silent) && ask(&mut window, STALL, Progress::Silent));
        let mut questions = 0;
        while let Some(due) = window.next_recheck() {
            window.expire(due, &config);
            questions += window.questions(due, |_| true).len();
            assert!(due < 2 * config.retained_age);
        }
        assert!((10..40).contains(&questions), "{questions}");
    }

    #[test]
    fn a_member_that_returns_between_two_rounds_is_waited_for_in_the_next() {
        let config = GossipConfig { retained_count: 40, ..GossipConfig::default() };
        let mut window = Window::default();
        for _ in 0..10 {
            window.started(Duration::ZERO, 10);
        }
        assert!(window.admits(Duration::ZERO, &config, || 1..=2));
        assert!(!ask(&mut window, Duration::ZERO, Progress::Silent) && ask(&mut window, STALL, Progress::Silent));
        let later = STALL * 2;
        window.started(later, 10);
        ask(&mut window, later, Progress::Reached);
        assert!(window.questions(later, |_| true).is_empty());
        assert!(send(&mut window, later) > 0);
        assert!(!ask(&mut window, later, Progress::Silent));
        assert_eq!(send(&mut window, later), 0);
    }
}
