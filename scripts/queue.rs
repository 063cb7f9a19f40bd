//! The turns that wait for an engine, in the order in which they get it.
//!
//! The engine takes one turn at a time. Turns of one shipper keep their order. A turn that is the first of its shipper is due at
//! the time at which it became the first, plus the processor time that its shipper and its service have lately used, and the
//! engine gets the turn that is due earliest. Therefore:
//!
//! - Code that keeps the engine busy waits behind other code. Calling it on a new connection each time does not help, because its
//!   service has used as much.
//! - Nobody waits without end. Turns that arrive after a turn is due do not overtake it, even if nothing is known of their
//!   shippers and services.
//!
//! What was used counts half after each [`HALF_LIFE`].

use std::{
    collections::{BTreeMap, VecDeque},
    time::Duration,
};

use tokio::time::Instant;

use super::account::Account;

/// The time after which what was used counts half.
const HALF_LIFE: Duration = Duration::from_secs(1);

/// What was used is forgotten below this many nanoseconds.
const NEGLIGIBLE_NANOS: f64 = 10_000.0;

/// The turns that wait, and what shippers and services have lately used.
#[derive(Debug)]
pub(super) struct TurnQueue<T> {
    /// By shipper.
    waiting: BTreeMap<u64, CallerLine<T>>,
    used: BTreeMap<User, Used>,
    /// The number of the next turn, in order of arrival.
    next: u64,
}

/// The turns of one shipper.
#[derive(Debug)]
struct CallerLine<T> {
    /// When the first turn became the first. `None` if it has been put back, and goes before all others.
    since: Option<Instant>,
    turns: VecDeque<QueuedTurn<T>>,
}

#[derive(Debug)]
struct QueuedTurn<T> {
    number: u64,
    account: Account,
    content: T,
}

/// Who uses processor time.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum User {
    Shipper(u64),
    Service(u64),
}

/// Returns the shipper of an account, and its service if it has one.
fn users(account: Account) -> impl Iterator<Item = User> {
    let service = (account.service != 0).then_some(User::Service(account.service));
    [User::Shipper(account.shipper)].into_iter().chain(service)
}

#[derive(Debug)]
struct Used {
    nanoseconds: f64,
    at: Instant,
}

impl Used {
    fn at(&self, now: Instant) -> f64 {
        let half_lives = now.saturating_duration_since(self.at).as_secs_f64() / HALF_LIFE.as_secs_f64();
        self.nanoseconds * 0.5_f64.powf(half_lives)
    }
}

impl<T> Default for TurnQueue<T> {
    fn default() -> TurnQueue<T> {
        TurnQueue { waiting: BTreeMap::new(), used: BTreeMap::new(), next: 0 }
    }
}

impl<T> TurnQueue<T> {
    pub(super) fn is_empty(&self) -> bool {
        self.waiting.is_empty()
    }

    /// Adds a turn after all others of its shipper.
    pub(super) fn push(&mut self, account: Account, content: T, now: Instant) {
        let number = self.next;
        self.next += 1;
        let line =
            self.waiting.entry(account.shipper).or_insert(CallerLine { since: Some(now), turns: VecDeque::new() });
        line.turns.push_back(QueuedTurn { number, account, content });
    }

    /// Puts a turn back that the engine has not begun. It is the next.
    pub(super) fn put_back(&mut self, account: Account, content: T) {
        let line = self.waiting.entry(account.shipper).or_insert(CallerLine { since: None, turns: VecDeque::new() });
        line.since = None;
        line.turns.push_front(QueuedTurn { number: 0, account, content });
    }

    /// Takes the next turn.
    pub(super) fn pop(&mut self, now: Instant) -> Option<T> {
        let due = |(shipper, line): (&u64, &CallerLine<T>)| {
            let first = line.turns.front()?;
            let used: f64 = users(first.account).filter_map(|user| self.used.get(&user)).map(|used| used.at(now)).sum();
            let due = line.since.map(|since| since + Duration::from_nanos(used as u64));
            Some((due, first.number, *shipper))
        };
        let (_, _, shipper) = self.waiting.iter().filter_map(due).min()?;
        let line = self.waiting.get_mut(&shipper)?;
        let turn = line.turns.pop_front();
        line.since = Some(now);
        if line.turns.is_empty() {
            self.waiting.remove(&shipper);
        }
        turn.map(|turn| turn.content)
    }

    /// Returns whether another shipper than this one waits.
    pub(super) fn has_other(&self, shipper: u64) -> bool {
        self.waiting.keys().any(|other| *other != shipper)
    }

    /// Removes the turns for which `keep` does not hold, and returns them.
    pub(super) fn remove(&mut self, mut keep: impl FnMut(&T) -> bool) -> Vec<T> {
        let mut removed = Vec::new();
        self.waiting.retain(|_, line| {
            for turn in std::mem::take(&mut line.turns) {
                if keep(&turn.content) { line.turns.push_back(turn) } else { removed.push(turn.content) }
            }
            !line.turns.is_empty()
        });
        removed
    }

    /// Charges an account for what its code has used.
    pub(super) fn charge(&mut self, account: Account, nanoseconds: u64, now: Instant) {
        self.used.retain(|_, used| used.at(now) > NEGLIGIBLE_NANOS);
        for user in users(account) {
            let used = self.used.entry(user).or_insert(Used { nanoseconds: 0.0, at: now });
            *used = Used { nanoseconds: used.at(now) + nanoseconds as f64, at: now };
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The longest turn while somebody else waits.
    const TURN: Duration = Duration::from_millis(75);

    fn of(shipper: u64, service: u64) -> Account {
        Account { shipper, service }
    }

    #[test]
    fn a_shipper_that_used_less_goes_first_and_turns_of_one_keep_their_order() {
        let now = Instant::now();
        let mut queue = TurnQueue::default();
        for turn in 0..3 {
            queue.push(of(1, 0), turn, now);
        }
        queue.charge(of(1, 0), 50_000_000, now);
        queue.push(of(2, 0), 10, now);
        queue.push(of(3, 0), 11, now);
        let order: Vec<i32> = std::iter::from_fn(|| queue.pop(now)).collect();
        assert_eq!(order, [10, 11, 0, 1, 2]);
        assert!(queue.is_empty());
    }

    #[test]
    fn without_a_difference_turns_go_in_the_order_of_their_arrival() {
        let now = Instant::now();
        let mut queue = TurnQueue::default();
        for turn in 0..6 {
            queue.push(of(turn % 2, 0), turn, now);
        }
        let order: Vec<u64> = std::iter::from_fn(|| queue.pop(now)).collect();
        assert_eq!(order, [0, 1, 2, 3, 4, 5]);
    }

    /// Gives turns to callers that are new each time and use each turn to its end. Returns how many of them come before a caller
    /// that has used 5 ms and arrives when three of them wait. `service` is that of their nth call.
    fn turns_of_new_callers_before_a_known_one(service: impl Fn(u64) -> u64) -> usize {
        let mut now = Instant::now();
        let mut queue = TurnQueue::default();
        let mut last = 100;
        let mut come = |queue: &mut TurnQueue<Account>, now| {
            last += 1;
            queue.push(of(last, service(last)), of(last, service(last)), now);
        };
        for _ in 0..3 {
            come(&mut queue, now);
        }
        let known = of(1, 1);
        for turn in 0..200 {
            if turn == 20 {
                queue.charge(known, 5_000_000, now);
                queue.push(known, known, now);
            }
            let next = queue.pop(now).unwrap();
            if next == known {
                return turn - 20;
            }
            now += TURN;
            queue.charge(next, TURN.as_nanos() as u64, now);
            come(&mut queue, now);
        }
        panic!("the known caller never gets a turn");
    }

    #[test]
    fn callers_that_are_new_each_time_overtake_nobody_who_waits() {
        // only those that waited before
        assert_eq!(turns_of_new_callers_before_a_known_one(|number| number), 3);
    }

    #[test]
    fn a_service_that_keeps_the_engine_busy_waits_behind_others_whoever_calls_it() {
        assert_eq!(turns_of_new_callers_before_a_known_one(|_| 7), 0);
    }

    #[test]
    fn a_shipper_whose_turns_wait_in_a_row_does_not_overtake_others_with_them() {
        let mut now = Instant::now();
        let busy = of(1, 1);
        let other = of(2, 2);
        let mut queue = TurnQueue::default();
        for _ in 0..100 {
            queue.push(busy, busy, now);
        }
        for _ in 0..20 {
            assert_eq!(queue.pop(now), Some(busy));
            // the other one comes while the turn runs, and is the next
            queue.push(other, other, now + TURN / 2);
            now += TURN;
            queue.charge(busy, TURN.as_nanos() as u64, now);
            assert_eq!(queue.pop(now), Some(other));
            queue.charge(other, 1_000_000, now);
        }
    }

    #[test]
    fn what_was_used_counts_half_after_each_half_life_and_is_then_forgotten() {
        let now = Instant::now();
        let mut queue = TurnQueue::<()>::default();
        queue.charge(of(1, 4), 8_000_000, now);
        queue.charge(of(2, 0), 3_000_000, now + 2 * HALF_LIFE);
        for user in [User::Shipper(1), User::Service(4)] {
            assert!((queue.used[&user].at(now + 2 * HALF_LIFE) - 2_000_000.0).abs() < 1.0);
        }
        queue.charge(of(3, 0), 1, now + 60 * HALF_LIFE);
        assert_eq!(queue.used.keys().collect::<Vec<_>>(), [&User::Shipper(3)]);
    }

    #[test]
    fn a_turn_that_is_put_back_is_the_next() {
        let now = Instant::now();
        let mut queue = TurnQueue::default();
        queue.push(of(1, 0), 'a', now);
        queue.push(of(1, 0), 'b', now);
        let first = queue.pop(now).unwrap();
        assert!(!queue.has_other(1) && queue.has_other(2));
        queue.push(of(2, 0), 'c', now);
        queue.charge(of(1, 0), 50_000_000, now);
        queue.put_back(of(1, 0), first);
        assert_eq!(queue.remove(|turn| *turn == 'a'), ['b', 'c']);
        queue.push(of(2, 0), 'd', now);
        assert_eq!((queue.pop(now), queue.pop(now)), (Some('a'), Some('d')));
    }
}
