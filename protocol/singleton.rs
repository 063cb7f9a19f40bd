//! Which member runs an actor of which a group has one instance, and the term that it runs in.
//!
//! ```text
//! a candidate   every member that could run the actor says so to all: the highest term that it has heard of
//! claim         the candidate with the lowest id, among those that a node sees alive, claims a term above every term that
//!               it has heard of, and says so to all
//! start         a STEADY later, if there is still no lower id and no higher term
//! stop          as soon as the node sees a lower id or a higher term
//! ```
//!
//! Members hear of each other's terms by their facts ([`facts`](crate::facts)). Each repeats the highest term, so that a term
//! outlives the node that ran in it. A term begins at the life of the node, which is the time of its start, so terms also rise
//! when all candidates restart.
//!
//! A chosen candidate can also ask for a least number of members that answer it, see [`RollCall`].
//!
//! There is no agreement here. Two nodes with the same view never both run the actor, but each side of a partition runs one.
//! A resource that the actors write to can refuse the older one: it remembers the highest [`Term`] that it has seen, and
//! refuses lower ones (a *fencing token*). When the partition heals, the instance that remains is started again if the other
//! side had a higher term.

use std::collections::BTreeMap;
use std::time::Duration;

use serde::{Deserialize, Serialize};

use crate::peer_id::PeerId;

/// How long a node waits between its claim and the start. Meanwhile the node that ran the actor hears of the claim and stops,
/// and all others hear of the term, so that the term outlives this node. A guess: facts take less than a second.
pub const STEADY: Duration = Duration::from_secs(1);

/// The term of one instance. Terms are ordered by number, and terms with equal numbers by the node.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct Term<P> {
    /// The number, which is above that of every earlier term that the node had heard of.
    pub number: u64,
    /// The node that runs the instance.
    pub by: P,
}

/// What a node has to do.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Step<P> {
    /// Nothing.
    Stay,
    /// Nothing yet. Ask again at this time.
    Wait(Duration),
    /// Start an instance in this term.
    Start(Term<P>),
    /// End the instance.
    Stop,
}

/// The view of one candidate.
#[derive(Clone, Debug)]
pub struct Singleton<P> {
    me: P,
    /// The term that this node has claimed, and since when.
    claim: Option<(Term<P>, Duration)>,
    is_running: bool,
    highest: Option<Term<P>>,
}

impl<P: PeerId> Singleton<P> {
    /// Creates a candidate that has heard of no term.
    pub fn new(me: P) -> Self {
        Self { me, claim: None, is_running: false, highest: None }
    }

    /// Returns the term of the instance that runs here.
    pub fn running(&self) -> Option<Term<P>> {
        if self.is_running { self.claim.map(|(term, _)| term) } else { None }
    }

    /// Returns the highest term that this node has heard of or claimed, which it has to state to all members.
    pub fn highest(&self) -> Option<Term<P>> {
        self.highest
    }

    /// Notes that the instance has ended, or did not start.
    pub fn stopped(&mut self) {
        self.claim = None;
        self.is_running = false;
    }

    /// Decides at `now` what to do. `others` are the other candidates that are alive, with the terms that they state, and
    /// `life` is the present life of this node. State [`highest`](Self::highest) afterwards.
    pub fn step(&mut self, now: Duration, life: u64, others: &BTreeMap<P, Option<Term<P>>>) -> Step<P> {
        self.highest = others.values().copied().flatten().chain(self.highest).max();
        let is_chosen = others.keys().all(|other| *other > self.me);
        let claim = self.claim.filter(|(term, _)| is_chosen && self.highest == Some(*term));
        match claim {
            Some(_) if self.is_running => Step::Stay,
            Some((term, since)) if now >= since + STEADY => {
                self.is_running = true;
                Step::Start(term)
            }
            Some((_, since)) => Step::Wait(since + STEADY),
            None if self.is_running => {
                self.stopped();
                Step::Stop
            }
            None if is_chosen => {
                let number = self.highest.map_or(1, |highest| highest.number.saturating_add(1)).max(life);
                let term = Term { number, by: self.me };
                self.claim = Some((term, now));
                self.highest = Some(term);
                Step::Wait(now + STEADY)
            }
            None => {
                self.claim = None;
                Step::Stay
            }
        }
    }
}

/// How long an answer to a [`RollCall`] counts, from when it was asked for. A guess: two answers in a row may be lost, and it is little
/// more than the others need to remove a member.
pub const PRESENT: Duration = Duration::from_secs(5);

/// Which members have lately answered the candidate that is chosen.
///
/// The view of the members cannot tell that in time. A node that nobody answers takes itself for slow, and keeps its members for minutes.
#[derive(Clone, Debug)]
pub struct RollCall<P> {
    /// The least number of members, this node included.
    least: usize,
    /// When the members were first asked, and when last.
    asked: Option<(Duration, Duration)>,
    /// When each member was asked for its latest answer.
    answered: BTreeMap<P, Duration>,
}

impl<P: PeerId> RollCall<P> {
    /// Creates a roll call that needs `least` members, this node included.
    pub fn new(least: usize) -> Self {
        Self { least, asked: None, answered: BTreeMap::new() }
    }

    /// Returns the least number of members.
    pub fn least(&self) -> usize {
        self.least
    }

    /// Returns whether all other members are to be asked now.
    pub fn begin_round(&mut self, now: Duration) -> bool {
        let is_due = self.least > 1 && self.asked.is_none_or(|(_, last)| now >= last + PRESENT / 4);
        if is_due {
            self.asked = Some((self.asked.map_or(now, |(first, _)| first), now));
            self.answered.retain(|_, asked| now < *asked + PRESENT);
        }
        is_due
    }

    /// Notes that a member has answered the round that began at `asked`.
    pub fn answered(&mut self, member: P, asked: Duration) {
        let latest = self.answered.entry(member).or_default();
        *latest = asked.max(*latest);
    }

    /// Returns whether enough members are present, or `None` while the first answers may still come.
    pub fn is_complete(&self, now: Duration) -> Option<bool> {
        let present = 1 + self.answered.values().filter(|asked| now < **asked + PRESENT).count();
        let has_waited = self.asked.is_some_and(|(first, _)| now >= first + PRESENT);
        (present >= self.least || has_waited).then_some(present >= self.least)
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    const NODES: u32 = 4;

    /// Candidates, each with its life. There is no network: those of one side know each other's terms at once.
    struct Candidates {
        now: Duration,
        life: u64,
        nodes: Vec<(Singleton<u32>, u64)>,
        /// The side of each node.
        sides: Vec<u8>,
        started: Vec<Term<u32>>,
    }

    #[derive(Clone, Debug)]
    enum Event {
        Step { node: u32 },
        Wait { milliseconds: u64 },
        Restart { node: u32 },
        Divide { sides: Vec<u8> },
    }

    fn events() -> impl Strategy<Value = Vec<Event>> {
        let event = prop_oneof![
            8 => (0..NODES).prop_map(|node| Event::Step { node }),
            4 => (1..1_500_u64).prop_map(|milliseconds| Event::Wait { milliseconds }),
            1 => (0..NODES).prop_map(|node| Event::Restart { node }),
            1 => prop::collection::vec(0..2_u8, NODES as usize).prop_map(|sides| Event::Divide { sides }),
        ];
        prop::collection::vec(event, 0..100)
    }

    impl Candidates {
        fn new() -> Candidates {
            let nodes = (0..NODES).map(|node| (Singleton::new(node), 1)).collect();
            Candidates { now: Duration::ZERO, life: 1, nodes, sides: vec![0; NODES as usize], started: Vec::new() }
        }

        fn others(&self, node: u32) -> BTreeMap<u32, Option<Term<u32>>> {
            let side = self.sides[node as usize];
            let seen = (0..NODES).filter(|other| *other != node && self.sides[*other as usize] == side);
            seen.map(|other| (other, self.nodes[other as usize].0.highest())).collect()
        }

        /// Lets a node decide, and checks the term that it starts an instance in.
        fn step(&mut self, node: u32) {
            let others = self.others(node);
            let life = self.nodes[node as usize].1;
            let heard = others.values().copied().flatten().chain(self.nodes[node as usize].0.highest()).max();
            let candidate = &mut self.nodes[node as usize].0;
            let step = candidate.step(self.now, life, &others);
            if let Some(claimed) = candidate.highest().filter(|highest| Some(*highest) != heard) {
                let is_above = heard.is_none_or(|heard| claimed.number > heard.number);
                assert!(is_above && claimed.number >= life && claimed.by == node, "{claimed:?} {heard:?}");
            }
            if let Step::Start(term) = step {
                assert!(candidate.highest() == Some(term) && !self.started.contains(&term), "{term:?}");
                assert!(others.keys().all(|other| *other > node));
                self.started.push(term);
            }
        }

        fn settle(&mut self) {
            for _ in 0..6 {
                for node in 0..NODES {
                    self.step(node);
                }
                self.now += STEADY;
            }
        }

        fn running(&self, side: u8) -> Vec<Term<u32>> {
            let on_side = self.nodes.iter().zip(&self.sides).filter(|(_, of)| **of == side);
            on_side.filter_map(|((node, _), _)| node.running()).collect()
        }
    }

    proptest! {
        #[test]
        fn each_side_runs_one_instance_in_the_highest_term_that_is_known_there(events in events()) {
            let mut candidates = Candidates::new();
            for event in events {
                match event {
                    Event::Step { node } => candidates.step(node),
                    Event::Wait { milliseconds } => candidates.now += Duration::from_millis(milliseconds),
                    Event::Restart { node } => {
                        // the time of the start is above every term so far, as lives are milliseconds
                        candidates.life += 1_000;
                        candidates.nodes[node as usize] = (Singleton::new(node), candidates.life);
                    }
                    Event::Divide { sides } => candidates.sides = sides,
                }
            }
            for healed in [false, true] {
                if healed {
                    candidates.sides = vec![0; NODES as usize];
                }
                candidates.settle();
                for side in 0..2 {
                    let is_there = |node: &u32| candidates.sides[*node as usize] == side;
                    let members: Vec<u32> = (0..NODES).filter(is_there).collect();
                    let running = candidates.running(side);
                    prop_assert_eq!(running.iter().map(|term| term.by).collect::<Vec<_>>(),
                        members.first().copied().into_iter().collect::<Vec<_>>());
                    for node in members {
                        prop_assert!(candidates.nodes[node as usize].0.highest() <= running.first().copied());
                    }
                }
            }
        }
    }

    #[test]
    fn a_node_starts_only_after_its_claim_has_stood_for_a_while() {
        let second = Duration::from_secs(1);
        let mut node = Singleton::new(5_u32);
        let lower: BTreeMap<u32, Option<Term<u32>>> = [(3, Some(Term { number: 9, by: 3 })), (8, None)].into();
        let term = |number| Term { number, by: 5 };
        assert_eq!(node.step(second, 1, &lower), Step::Stay);
        assert_eq!(node.highest(), Some(Term { number: 9, by: 3 }));
        // the lowest candidate fails, comes back, and fails again
        let higher: BTreeMap<u32, Option<Term<u32>>> = [(8, None)].into();
        assert_eq!(node.step(2 * second, 1, &higher), Step::Wait(3 * second));
        assert_eq!((node.highest(), node.running()), (Some(term(10)), None));
        assert_eq!(node.step(2 * second, 1, &lower), Step::Stay);
        assert_eq!(node.step(3 * second, 1, &higher), Step::Wait(4 * second));
        assert_eq!(node.step(4 * second, 1, &higher), Step::Start(term(11)));
        assert_eq!(node.step(5 * second, 1, &higher), Step::Stay);
        // the other side of a partition had a higher term
        let healed: BTreeMap<u32, Option<Term<u32>>> = [(8, Some(Term { number: 11, by: 8 }))].into();
        assert_eq!(node.step(6 * second, 1, &healed), Step::Stop);
        assert_eq!(node.step(6 * second, 1, &healed), Step::Wait(7 * second));
        assert_eq!(node.step(7 * second, 1, &healed), Step::Start(term(12)));
        assert_eq!(node.step(8 * second, 1, &lower), Step::Stop);
    }
}
