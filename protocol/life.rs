//! [`Lives`]: which lives of other nodes a node believes, and which life it takes when others claim a later one for it.
//!
//! The life of a node is the time of its start, in milliseconds of its own clock. News about a later life supersedes all
//! news about an earlier one. Without limits, one wrong or malicious number would therefore exclude a node permanently,
//! because the node could not state a later life. All limits are relative to the clock of the node that applies them:
//!
//! ```text
//! 1 h       the latest life that one node can claim for another
//! 1 h 15    the latest claim about itself that a node answers with a later life. Clocks differ, so this is more
//! 1 h 30    the life that a node takes when such claims are repeated. No claim is believed that exceeds it, until half an
//!           hour later
//! 1 h 35    the latest life that a node holds for a peer against that peer's own answer
//! 1 h 40    the latest claim that a node answers until it has taken such a life, because its former process may have taken one
//! 2 h       the latest life that a node can state when it is asked at its own address
//! ```
//!
//! These limits fit together if the clocks of the nodes differ by less than a quarter of an hour. Answers therefore state the clock
//! of their node, and each node uses the median of its own clock and those of the last peers that answered it. A minority of wrong
//! or lying peers cannot move a median. Nodes state their clocks without this correction, so that errors do not add up. A clock that
//! is far behind has no vote, even on its own node.
//!
//! A node can always contradict what others say of it, also after a restart: whatever other nodes believe, the node's own
//! answer can exceed it. And a liar that repeats its claims does not force the node through one life after the other.
//! Lives may be behind by any amount.
//!
//! A life that is too far ahead would outlast the wrong clock that caused it, also in a data directory. Its node therefore *abandons* it
//! once its clock is right, and continues in a life of the present time. This is the only way in which a life goes down. Peers that have
//! believed the abandoned life forget it, because it is beyond their limits, too.

use std::time::Duration;

/// The largest number of a life, a rumor or a version that is accepted on the wire. These numbers only rise, so there has to be
/// room above whatever another node claims. As milliseconds since 1970, 2^48 is in the year 10889. Numbers on the wire can be
/// doubles, which are exact up to 2^53.
pub const MOST: u64 = 1 << 48;

const MINUTE: u64 = 60_000;

/// How far ahead of this node's clock the life of another node may be, as others claim it.
pub const LIFE_AHEAD: Duration = Duration::from_hours(1);

const CLAIMED: u64 = 60 * MINUTE;
const ANSWERED: u64 = 75 * MINUTE;
const TAKEN: u64 = 90 * MINUTE;
const HELD: u64 = 95 * MINUTE;
const ANSWERED_AT_FIRST: u64 = 100 * MINUTE;
const STATED: u64 = 120 * MINUTE;

/// How often a node takes the life after the claimed one, before it takes one that no claim exceeds. Usually the claims are
/// true: they are about an earlier start of the node whose clock was ahead.
const MODEST_RAISES: u8 = 2;

/// Among how many lives a process whose clock was set back chooses, by the time of its start. A guess: few enough that the limits above
/// still fit together.
const SPREAD: u64 = 10_000;

/// By how many milliseconds a clock has to change before that counts. Two clocks are never read at quite the same time.
const MIN_CLOCK_STEP: u64 = 1_000;

/// The number of peers whose clocks are remembered. A guess: with its own clock, a node outvotes four wrong ones.
const WITNESSES: usize = 8;

/// The clock of a node as far as lives are concerned, and how often the node had to take a later life.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct Lives {
    /// The life with which this node was started, or that it took for an abandoned one.
    born: u64,
    /// The start of this node, as that life tells it.
    began: StartMillis,
    /// The start of this node, as its clock tells it now.
    start: StartMillis,
    /// The last peers that answered, the latest last.
    witnesses: Vec<Witness>,
    /// How far this node's clock is behind the median.
    behind_millis: i64,
    raises: u8,
}

/// The time of a peer. It is kept as the start of this node by that time, which stays true when this node's clock is set.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
struct Witness {
    /// The hash of its id.
    peer: u64,
    /// By its clock, or by its life if the clock is too early for that.
    start: StartMillis,
    /// By its clock alone, if it has stated one.
    stated: Option<StartMillis>,
}

fn millis(time: Duration) -> i64 {
    i64::try_from(time.as_millis()).unwrap_or(i64::MAX)
}

/// When this node has started according to some clock, in milliseconds since 1970. It stands for that clock, whose reading is this
/// time plus the time since the start.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
struct StartMillis(i64);

impl StartMillis {
    /// Returns the start by a clock that shows `clock_millis` at `now`.
    fn by_clock(clock_millis: u64, now: Duration) -> StartMillis {
        StartMillis(clock_millis.min(MOST).cast_signed().saturating_sub(millis(now)))
    }

    /// Returns what this clock shows at `now`, in milliseconds since 1970.
    fn clock_at(self, now: Duration) -> u64 {
        self.0.saturating_add(millis(now)).max(0).cast_unsigned()
    }

    /// Returns how many milliseconds this clock is ahead of another.
    fn millis_ahead_of(self, other: StartMillis) -> i64 {
        self.0.saturating_sub(other.0)
    }

    fn plus_millis(self, milliseconds: i64) -> StartMillis {
        StartMillis(self.0.saturating_add(milliseconds))
    }
}

/// The limits at one moment.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct LifeLimits {
    /// The latest life that others can claim for a node.
    pub claimed: u64,
    /// The latest life that a node can state of itself when it is asked at its address.
    pub stated: u64,
    /// The latest claim about this node itself that it answers with a later life.
    pub answered: u64,
    /// The earliest life that this node takes then.
    pub next: u64,
    /// The life with which this process began.
    pub born: u64,
}

/// No limits except those of the wire, for machines without a clock.
impl Default for LifeLimits {
    fn default() -> LifeLimits {
        LifeLimits { claimed: MOST, stated: MOST, answered: MOST - 1, next: 0, born: MOST }
    }
}

impl LifeLimits {
    /// Returns the life that this node has to take so that a claim about a life of its own no longer holds, or `None` if no
    /// other node believes the claim.
    pub fn above(&self, claimed: u64) -> Option<u64> {
        // An earlier process whose clock was set back may have answered the same claim, and the peer may not have heard of that. In
        // the same life, both would give their messages the same numbers.
        let spread = if claimed > self.born.saturating_add(SPREAD) { self.born % SPREAD } else { 0 };
        (claimed <= self.answered).then(|| self.next.max(claimed.saturating_add(1 + spread)))
    }
}

impl Lives {
    /// Creates the limits of a node that starts in this life.
    pub const fn new(born: u64) -> Lives {
        let start = StartMillis(if born < MOST { born } else { MOST }.cast_signed());
        Lives { born, began: start, start, witnesses: Vec::new(), behind_millis: 0, raises: 0 }
    }

    /// Notes what this node's clock shows at `now`, in milliseconds since 1970. Without this call, the clock is the first life plus the
    /// time since the start.
    pub fn set_clock(&mut self, now: Duration, clock: u64) {
        let start = StartMillis::by_clock(clock, now);
        if start.millis_ahead_of(self.start).unsigned_abs() >= MIN_CLOCK_STEP {
            self.start = start;
            self.find_median();
        }
    }

    /// Returns what this node's own clock shows at `now`, the time since its start. The result is in milliseconds since 1970.
    pub fn own_clock(&self, now: Duration) -> u64 {
        self.start.clock_at(now)
    }

    /// Returns the limits at `now`, the time since this node's start.
    pub fn limits(&self, now: Duration) -> LifeLimits {
        let after = |ahead| self.median(now).saturating_add(ahead);
        LifeLimits {
            claimed: after(CLAIMED),
            stated: after(STATED),
            answered: after(if self.raises <= MODEST_RAISES { ANSWERED_AT_FIRST } else { ANSWERED }),
            next: if self.raises < MODEST_RAISES { 0 } else { after(TAKEN) },
            born: self.born,
        }
    }

    fn median(&self, now: Duration) -> u64 {
        self.start.plus_millis(self.behind_millis).clock_at(now)
    }

    /// Returns the latest life of a peer that counts against an earlier one that the peer itself states. If it is later, the peer has
    /// abandoned it, or could not exceed it.
    pub fn held(&self, now: Duration) -> u64 {
        self.median(now).saturating_add(HELD)
    }

    /// Abandons this node's life if every clock says that it is too late, and its own clock is right. Returns the next life.
    pub fn abandon_unbelieved(&mut self, now: Duration, life: u64) -> Option<u64> {
        let is_beyond = |start: StartMillis| life > start.clock_at(now).saturating_add(STATED);
        if !is_beyond(self.start) {
            return None;
        }
        let stating = || self.witnesses.iter().filter_map(|witness| Some((witness.stated?, witness.start)));
        let median = self.start.plus_millis(self.median_of(stating().map(|(_, start)| start)));
        let agree = stating().next().is_some() && stating().all(|(stated, _)| is_beyond(stated));
        let is_right = median.millis_ahead_of(self.start) <= STATED.cast_signed();
        (agree && is_right && is_beyond(median)).then(|| self.begin_again(now, median))
    }

    /// Abandons this node's life, which a member has refused as too late, if its own clock agrees. Returns the next life.
    pub fn abandon_refused(&mut self, now: Duration, life: u64) -> Option<u64> {
        // A life that answers a claim is known to other members, which would claim it again.
        let is_ahead = self.raises == 0 && life > self.own_clock(now).saturating_add(MINUTE);
        is_ahead.then(|| self.begin_again(now, self.start))
    }

    fn begin_again(&mut self, now: Duration, start: StartMillis) -> u64 {
        self.born = start.clock_at(now).max(1);
        self.began = start;
        self.raises = 0;
        self.find_median();
        self.born
    }

    /// Notes that this node took a later life.
    pub fn raised(&mut self) {
        self.raises = self.raises.saturating_add(1);
    }

    /// Returns the latest life that is possible by the clock of any witness. A node asks members with such lives although it does not
    /// believe them yet, because their answers may show that it has the time from a minority.
    pub fn possible(&self, now: Duration) -> u64 {
        let latest =
            self.witnesses.iter().map(|witness| self.ahead(witness.start)).fold(self.behind_millis.max(0), i64::max);
        self.own_clock(now).saturating_add_signed(latest).saturating_add(STATED)
    }

    /// Whether no peer has answered yet.
    pub fn has_no_witness(&self) -> bool {
        self.witnesses.is_empty()
    }

    /// Notes the life and the clock that a peer has stated in an answer, both in milliseconds since 1970. `peer` is a hash of its id.
    ///
    /// The life stands in for a clock that is too early for it, because the peer then has its life from nodes with better clocks.
    /// A peer that states no clock counts as having that of this node.
    pub fn compare_clocks(&mut self, now: Duration, peer: u64, life: u64, clock: Option<u64>) {
        let stated = clock.map(|clock| StartMillis::by_clock(clock, now));
        let start = stated.unwrap_or(self.start.max(self.began));
        let start =
            if life > start.clock_at(now).saturating_add(STATED) { StartMillis::by_clock(life, now) } else { start };
        self.witnesses.retain(|witness| witness.peer != peer);
        if self.witnesses.len() == WITNESSES {
            self.witnesses.remove(0);
        }
        self.witnesses.reserve_exact(1);
        self.witnesses.push(Witness { peer, start, stated });
        self.find_median();
    }

    /// Returns how many milliseconds a peer's clock is ahead of this node's, as far as that matters.
    fn ahead(&self, start: StartMillis) -> i64 {
        let ahead = start.millis_ahead_of(self.start);
        if ahead.unsigned_abs() < MINUTE { 0 } else { ahead }
    }

    /// Returns how far the median of these clocks and this node's own is ahead of the latter.
    fn median_of(&self, starts: impl Iterator<Item = StartMillis>) -> i64 {
        // A clock that is far behind is wrong, because a node whose clock is far ahead is not admitted. It confirms no other.
        let voting = starts.filter(|start| start.millis_ahead_of(self.start) >= -STATED.cast_signed());
        let mut clocks: Vec<i64> = voting.map(|start| self.ahead(start)).chain([0]).collect();
        clocks.sort_unstable();
        loop {
            // Of two medians the later one counts, so that a newcomer whose clock is behind believes its seed.
            let median = clocks[clocks.len() / 2];
            // a clock that is far behind the median is wrong, too
            let lagging = clocks.partition_point(|clock| *clock < median.saturating_sub(STATED.cast_signed()));
            if lagging == 0 {
                return median;
            }
            clocks.drain(..lagging);
        }
    }

    fn find_median(&mut self) {
        // Until a peer answers, the node's own life stands in, which a data directory keeps up while the clock is behind.
        self.behind_millis = if self.witnesses.is_empty() {
            self.began.millis_ahead_of(self.start).max(0)
        } else {
            self.median_of(self.witnesses.iter().map(|witness| witness.start))
        };
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const BORN: u64 = 1_700_000_000_000;

    #[test]
    fn a_node_can_exceed_every_claim_that_others_believe_and_they_believe_its_answer() {
        // the clocks of the others differ by up to a quarter of an hour
        for skew in [0, 5 * MINUTE, 15 * MINUTE] {
            let mut lives = Lives::new(BORN);
            let mut own = BORN;
            let mut taken = 0;
            for second in 0..1_200 {
                let now = Duration::from_secs(second);
                let fast = Lives::new(BORN + skew).limits(now);
                let slow = Lives::new(BORN - skew).limits(now);
                let claimed = fast.claimed;
                if claimed <= own {
                    continue;
                }
                own = lives.limits(now).above(claimed).expect("the node answers what others believe");
                lives.raised();
                taken += 1;
                assert!(own > claimed && own <= slow.stated, "second {second}, skew {skew}");
            }
            assert!(taken <= 4, "a liar forced {taken} lives within twenty minutes");
            // the node restarts, and the others know its last life
            let now = Duration::from_mins(20);
            let again = Lives::new(BORN + 1_200_000).limits(Duration::ZERO).above(own);
            assert!(again.is_some_and(|again| again > own && again <= Lives::new(BORN - skew).limits(now).stated));
        }
    }

    #[test]
    fn a_node_with_a_wrong_clock_has_the_limits_of_its_peers() {
        let day = 24 * 60 * MINUTE;
        let now = Duration::from_secs(5);
        let right = Lives::new(BORN);
        for born in [1, BORN - 41 * day, BORN - 119 * MINUTE, BORN - 59 * MINUTE, BORN + 59 * MINUTE] {
            // the peers may have run for long, or a liar may have forced them into lives that are ahead of their clocks
            for life in [BORN - 100 * day, BORN + TAKEN] {
                let mut own = Lives::new(born);
                for peer in 1..=2 {
                    own.compare_clocks(now, peer, life, Some(right.own_clock(now)));
                }
                assert_eq!(
                    own.limits(10_000 * now),
                    LifeLimits { born, ..right.limits(10_000 * now) },
                    "{born} {life}"
                );
            }
        }
    }

    #[test]
    fn two_processes_whose_clock_was_set_back_answer_the_same_claim_with_different_lives() {
        let taken = |start| Lives::new(BORN - 30 * MINUTE + start).limits(Duration::ZERO).above(BORN);
        assert!(taken(0) > Some(BORN) && (1..SPREAD).all(|start| taken(start) > taken(start - 1)));
    }

    #[test]
    fn limits_follow_the_clock_when_it_is_corrected_and_the_peers_when_it_jumps_back() {
        let day = 24 * 60 * MINUTE;
        let now = Duration::from_secs(5);
        let right = Lives::new(BORN);
        let mut alone = Lives::new(BORN - day);
        alone.set_clock(now, right.own_clock(now));
        assert_eq!(alone.limits(now).claimed, right.limits(now).claimed);
        let mut member = right.clone();
        for peer in 1..=2 {
            member.compare_clocks(now, peer, BORN, Some(right.own_clock(now)));
        }
        member.set_clock(now, BORN - day);
        assert_eq!(member.limits(now), right.limits(now));
        assert_eq!(member.abandon_unbelieved(now, BORN), None);
    }

    #[test]
    fn a_life_is_abandoned_only_when_every_clock_says_that_it_is_too_late() {
        let fast = BORN + 180 * MINUTE;
        let now = Duration::ZERO;
        let abandoned = |own: u64, peers: &[(u64, u64)]| {
            let mut lives = Lives::new(fast);
            lives.set_clock(now, own);
            for (peer, (life, clock)) in (1..).zip(peers) {
                lives.compare_clocks(now, peer, *life, Some(*clock));
            }
            (lives.clone().abandon_unbelieved(now, fast), lives.abandon_refused(now, fast))
        };
        assert_eq!(abandoned(BORN, &[(BORN, BORN)]), (Some(BORN), Some(BORN)));
        assert_eq!(abandoned(fast, &[(BORN, BORN); 3]), (None, None), "its clock is still wrong");
        assert_eq!(abandoned(BORN, &[]).0, None, "its clock may have been set back");
        assert_eq!(abandoned(BORN, &[(BORN, BORN), (BORN, BORN), (BORN, fast)]).0, None, "one peer may be right");
        assert_eq!(abandoned(BORN, &[(fast, BORN); 2]).0, None, "the whole cluster has such lives");
    }

    #[test]
    fn two_clocks_that_lag_by_different_years_do_not_outvote_a_right_one() {
        let year = 365 * 24 * 60 * MINUTE;
        let now = Duration::ZERO;
        let mut lives = Lives::new(BORN - 9 * year);
        lives.compare_clocks(now, 1, BORN - 3 * year, Some(BORN - 3 * year));
        assert_eq!(lives.abandon_unbelieved(now, BORN), None);
        lives.compare_clocks(now, 2, BORN, Some(BORN));
        assert_eq!(lives.limits(now).claimed, BORN + CLAIMED);
    }

    #[test]
    fn a_node_exceeds_the_life_of_its_former_process_after_any_number_of_other_claims() {
        let former = BORN + TAKEN;
        let now = Duration::from_secs(1);
        let mut lives = Lives::new(BORN + 1);
        let mut own = BORN + 1;
        for _ in 0..=MODEST_RAISES {
            assert!(lives.limits(now).above(former) > Some(former));
            own = lives.limits(now).above(own + 1).unwrap();
            lives.raised();
        }
        assert!(own > former);
    }

    #[test]
    fn a_claim_that_nobody_believes_is_not_answered() {
        let limits = Lives::new(BORN).limits(Duration::ZERO);
        assert_eq!(limits.above(BORN + 101 * MINUTE), None);
        assert_eq!(limits.above(1 << 53), None);
        assert_eq!(limits.above(u64::MAX), None);
        assert_eq!(limits.above(BORN + 7), Some(BORN + 8));
    }

    #[test]
    fn a_minority_of_peers_does_not_move_the_clock() {
        let day = 24 * 60 * MINUTE;
        let now = Duration::ZERO;
        let moved = |answers: &[(u64, u64)]| {
            let mut own = Lives::new(BORN);
            for (peer, clock) in answers {
                own.compare_clocks(now, *peer, BORN, Some(*clock));
            }
            assert!(own.witnesses.len() <= WITNESSES);
            own.limits(now).claimed - BORN - CLAIMED
        };
        assert_eq!(moved(&[(1, BORN), (2, u64::MAX), (2, MOST), (2, MOST)]), 0);
        assert_eq!(moved(&[(1, BORN), (2, BORN - 5), (3, MOST), (4, MOST)]), 0);
        assert_eq!(moved(&[(1, 0), (2, 0), (3, 0)]), 0, "clocks may be behind by any amount");
        assert_eq!(moved(&[(1, BORN + day)]), day);
        assert_eq!(moved(&[(1, BORN + day), (2, BORN + 2 * day), (3, BORN - day)]), 2 * day);
        assert_eq!(moved(&[(1, BORN + day), (2, BORN + day), (3, MOST)]), day);
        let replaced: Vec<_> = (0..100).map(|peer| (peer, if peer < 95 { MOST } else { BORN })).collect();
        assert_eq!(moved(&replaced), 0);
    }
}
