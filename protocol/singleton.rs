//! Which member runs an actor of which a group has one instance, and the term that it runs in.
//!
//! ```text
//! a candidate   every member that could run the actor says so to all: the highest term that it has heard of
//! choice        the *incumbent*, which has started the last instance; of several, that with the highest term; without one, the
//!               candidate with the lowest id
//! claim         the chosen one claims a term above every term that it has heard of, and says so to all
//! tell          it also tells the candidates that could start an instance themselves, and waits until these requests have ended
//! start         a STEADY after the claim, if it is still chosen, there is no higher term, and no candidate follows an incumbent of
//!               which it has not heard
//! stop          as soon as another node is chosen, or an instance has started in a higher term
//! inherit       a candidate that takes the state of a stopped instance becomes the incumbent, so the next instance starts there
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
//! refuses lower ones (a *fencing token*). The node of a higher term can end before any other has heard of it. Only the
//! resource knows that term then, so the refused instance reports it, and the next one starts above it.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use serde::{Deserialize, Serialize};

use crate::peer_id::PeerId;

/// How long a node waits between its claim and the start. Meanwhile the node that ran the actor hears of the claim and stops,
/// and all others hear of the term, so that the term outlives this node. A guess: facts take less than a second.
pub const STEADY: Duration = Duration::from_secs(1);

/// The longest pause after an instance was refused. The sides of a partition that share a resource would otherwise depose each other
/// every second. A guess.
const MAX_PAUSE: Duration = Duration::from_secs(16);

/// After how long without a refusal the pauses start over. A guess: several of the longest.
const CALM_TIME: Duration = Duration::from_mins(2);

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

/// What a candidate states of the instances that have started.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Incumbency<P> {
    /// The number of the term of its last instance, for as long as it has been chosen since.
    pub seat: Option<u64>,
    /// The highest term in which any instance has started, as far as it knows.
    pub started: Option<Term<P>>,
    /// The number of the term of the other candidate that it takes for the incumbent.
    pub follows: Option<u64>,
}

/// What a candidate states to all members.
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
pub struct Rival<P> {
    /// The highest term that it has heard of or claimed.
    pub highest: Option<Term<P>>,
    /// What it knows of the instances that have started.
    pub incumbency: Incumbency<P>,
}

/// The last time that a resource has refused an instance of this node, and the pause after it.
#[derive(Clone, Copy, Debug)]
struct Refusal {
    at: Duration,
    pause: Duration,
}

/// The view of one candidate.
#[derive(Clone, Debug)]
pub struct Singleton<P> {
    me: P,
    /// The term that this node has claimed, and since when.
    claim: Option<(Term<P>, Duration)>,
    is_running: bool,
    highest: Option<Term<P>>,
    incumbency: Incumbency<P>,
    refusal: Option<Refusal>,
    /// The highest seat that this node has seen an incumbent state.
    highest_seat: Option<u64>,
    /// The candidates that have to be told of the last claim, and those that are being told.
    untold: BTreeSet<P>,
    being_told: BTreeSet<P>,
}

impl<P: PeerId> Singleton<P> {
    /// Creates a candidate that has heard of no term.
    pub fn new(me: P) -> Self {
        let incumbency = Incumbency { seat: None, started: None, follows: None };
        Self {
            me,
            claim: None,
            is_running: false,
            highest: None,
            incumbency,
            refusal: None,
            highest_seat: None,
            untold: BTreeSet::new(),
            being_told: BTreeSet::new(),
        }
    }

    /// Returns the term of the instance that runs here.
    pub fn running(&self) -> Option<Term<P>> {
        if self.is_running { self.claim.map(|(term, _)| term) } else { None }
    }

    /// Returns what this node has to state to all members.
    pub fn statement(&self) -> Rival<P> {
        Rival { highest: self.highest, incumbency: self.incumbency }
    }

    /// Notes that the instance has ended, or did not start.
    pub fn stopped(&mut self) {
        self.claim = None;
        self.is_running = false;
    }

    /// Notes that the node cannot run the actor for now, and so is no incumbent when it returns.
    pub fn stand_down(&mut self) {
        self.stopped();
        self.incumbency.seat = None;
        self.incumbency.follows = None;
    }

    /// Makes this node the incumbent, because it has the state of the instance of this term. Returns false if a later one has started.
    pub fn inherit(&mut self, term: Term<P>) -> bool {
        if Some(term) < self.incumbency.started || self.is_running {
            return false;
        }
        let seat = self.highest_seat.unwrap_or(0).max(term.number).saturating_add(1);
        self.incumbency = Incumbency { seat: Some(seat), started: Some(term), follows: None };
        self.highest = self.highest.max(Some(term));
        self.highest_seat = Some(seat);
        true
    }

    /// Notes that a resource has seen this term. The next step stops an instance of a lower one.
    pub fn note_higher(&mut self, now: Duration, term: Term<P>) {
        if Some(term) <= self.incumbency.started {
            return;
        }
        self.incumbency.started = Some(term);
        self.highest = self.highest.max(Some(term));
        let last = self.refusal.filter(|last| now < last.at + CALM_TIME);
        let pause = last.map_or(Duration::ZERO, |last| (2 * last.pause).clamp(STEADY, MAX_PAUSE));
        self.refusal = Some(Refusal { at: now, pause });
    }

    /// Returns, once after a claim, a candidate that may be about to start an instance itself, and that claim. Tell it directly, because
    /// gossip can take longer than [`STEADY`]. No instance starts until [`note_told`](Self::note_told).
    pub fn next_to_tell(&mut self) -> Option<(P, Term<P>)> {
        let (claim, _) = self.claim?;
        let rival = self.untold.pop_first()?;
        self.being_told.insert(rival);
        Some((rival, claim))
    }

    /// Notes that a candidate has heard of a claim, or cannot be reached. It is then on the other side of a partition.
    pub fn note_told(&mut self, rival: P, claim: Term<P>) {
        if self.claim.is_some_and(|(present, _)| present == claim) {
            self.being_told.remove(&rival);
        }
    }

    /// Returns whether another instance may run or start, although this node is chosen.
    fn is_contested(&self, rivals: &BTreeMap<P, Rival<P>>) -> bool {
        rivals.values().any(|rival| rival.incumbency.follows > self.highest_seat)
            || self.being_told.iter().any(|rival| rivals.contains_key(rival))
    }

    /// Claims a term above all others.
    fn claim(&mut self, now: Duration, life: u64, rivals: &BTreeMap<P, Rival<P>>) {
        let number = self.highest.map_or(1, |highest| highest.number.saturating_add(1)).max(life);
        let term = Term { number, by: self.me };
        let outbid = self.highest.map(|highest| highest.by).filter(|by| rivals.contains_key(by));
        // it is chosen in its own view until it hears that this node is a candidate
        let runner_up = rivals.keys().next().copied();
        self.untold = outbid.into_iter().chain(runner_up).collect();
        self.being_told.clear();
        self.claim = Some((term, now));
        self.highest = Some(term);
    }

    /// Returns whether this node is to run the actor.
    pub fn is_chosen(&self, rivals: &BTreeMap<P, Rival<P>>) -> bool {
        let seats = rivals.iter().filter_map(|(id, rival)| Some((rival.incumbency.seat?, *id)));
        match seats.chain(self.incumbency.seat.map(|seat| (seat, self.me))).max() {
            Some((_, incumbent)) => incumbent == self.me,
            None => rivals.keys().all(|rival| *rival > self.me),
        }
    }

    /// Decides at `now` what to do. `rivals` are the other candidates that are alive, and `life` is the present life of this node. Publish
    /// the [`statement`](Self::statement) afterwards.
    pub fn step(&mut self, now: Duration, life: u64, rivals: &BTreeMap<P, Rival<P>>) -> Step<P> {
        for rival in rivals.values() {
            let started = rival.incumbency.started;
            self.incumbency.started = self.incumbency.started.max(started);
            self.highest = self.highest.max(rival.highest).max(started);
        }
        let is_chosen = self.is_chosen(rivals);
        if !is_chosen {
            self.incumbency.seat = None;
        }
        let seat_of_rival = rivals.values().filter_map(|rival| rival.incumbency.seat).max();
        self.incumbency.follows = if is_chosen { None } else { seat_of_rival };
        self.highest_seat = self.highest_seat.max(seat_of_rival);
        // a newcomer can claim a term before it hears of the incumbent
        let highest = if self.is_running { self.incumbency.started } else { self.highest };
        let claim = self.claim.filter(|(term, _)| is_chosen && highest == Some(*term));
        let end_of_pause = self.refusal.map_or(Duration::ZERO, |refusal| refusal.at + refusal.pause);
        match claim {
            Some(_) if self.is_running => Step::Stay,
            Some((_, since)) if now < since + STEADY => Step::Wait(since + STEADY),
            Some(_) if self.is_contested(rivals) => Step::Wait(now + STEADY),
            Some((term, _)) => {
                self.is_running = true;
                self.incumbency = Incumbency { seat: Some(term.number), started: Some(term), follows: None };
                self.highest_seat = self.highest_seat.max(Some(term.number));
                Step::Start(term)
            }
            None if self.is_running => {
                self.stopped();
                Step::Stop
            }
            None if is_chosen && now < end_of_pause => Step::Wait(end_of_pause),
            None if is_chosen => {
                self.claim(now, life, rivals);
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
///
/// After a partition, the smaller side stops its instance within 5.5 s, and the larger side starts one after 4 s at the
/// earliest, or after 2 s if its connections are refused. The difference is the overlap that the manual allows.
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
    enum SingletonEvent {
        Step { node: u32 },
        Wait { milliseconds: u64 },
        Restart { node: u32 },
        Divide { sides: Vec<u8> },
    }

    fn events() -> impl Strategy<Value = Vec<SingletonEvent>> {
        let event = prop_oneof![
            8 => (0..NODES).prop_map(|node| SingletonEvent::Step { node }),
            4 => (1..1_500_u64).prop_map(|milliseconds| SingletonEvent::Wait { milliseconds }),
            1 => (0..NODES).prop_map(|node| SingletonEvent::Restart { node }),
            1 => prop::collection::vec(0..2_u8, NODES as usize).prop_map(|sides| SingletonEvent::Divide { sides }),
        ];
        prop::collection::vec(event, 0..100)
    }

    impl Candidates {
        fn new() -> Candidates {
            let nodes = (0..NODES).map(|node| (Singleton::new(node), 1)).collect();
            Candidates { now: Duration::ZERO, life: 1, nodes, sides: vec![0; NODES as usize], started: Vec::new() }
        }

        fn others(&self, node: u32) -> BTreeMap<u32, Rival<u32>> {
            let side = self.sides[node as usize];
            let seen = (0..NODES).filter(|other| *other != node && self.sides[*other as usize] == side);
            seen.map(|other| (other, self.nodes[other as usize].0.statement())).collect()
        }

        /// Lets a node decide, and checks the term that it starts an instance in.
        fn step(&mut self, node: u32) {
            let others = self.others(node);
            let life = self.nodes[node as usize].1;
            let heard =
                others.values().filter_map(|other| other.highest).chain(self.nodes[node as usize].0.highest).max();
            let candidate = &mut self.nodes[node as usize].0;
            let seat = candidate.incumbency.seat;
            let step = candidate.step(self.now, life, &others);
            if let Some(claimed) = candidate.highest.filter(|highest| Some(*highest) != heard) {
                let is_above = heard.is_none_or(|heard| claimed.number > heard.number);
                assert!(is_above && claimed.number >= life && claimed.by == node, "{claimed:?} {heard:?}");
            }
            if let Step::Start(term) = step {
                assert!(candidate.highest == Some(term) && !self.started.contains(&term), "{term:?}");
                let has_incumbent = others.values().any(|other| other.incumbency.seat.is_some());
                assert!(seat.is_some() || !has_incumbent && others.keys().all(|other| *other > node));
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
        #![proptest_config(crate::properties::seeded(256))]

        #[test]
        fn each_side_runs_one_instance_in_the_highest_term_that_has_started_there(events in events()) {
            let mut candidates = Candidates::new();
            for event in events {
                match event {
                    SingletonEvent::Step { node } => candidates.step(node),
                    SingletonEvent::Wait { milliseconds } => candidates.now += Duration::from_millis(milliseconds),
                    SingletonEvent::Restart { node } => {
                        // the time of the start is above every term so far, as lives are milliseconds
                        candidates.life += 1_000;
                        candidates.nodes[node as usize] = (Singleton::new(node), candidates.life);
                    }
                    SingletonEvent::Divide { sides } => candidates.sides = sides,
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
                    prop_assert_eq!(running.len(), members.len().min(1));
                    for node in members {
                        prop_assert!(candidates.nodes[node as usize].0.incumbency.started <= running.first().copied());
                    }
                }
            }
        }
    }

    fn incumbent() -> Singleton<u32> {
        let mut node = Singleton::new(5);
        node.step(Duration::ZERO, 1, &BTreeMap::new());
        assert_eq!(node.step(STEADY, 1, &BTreeMap::new()), Step::Start(Term { number: 1, by: 5 }));
        node
    }

    #[test]
    fn an_incumbent_yields_to_a_higher_instance_and_not_to_a_claim() {
        let highest = Some(Term { number: 9, by: 3 });
        for (incumbency, step) in [
            (Incumbency { seat: None, started: None, follows: None }, Step::Stay),
            (Incumbency { seat: Some(9), started: highest, follows: None }, Step::Stop),
        ] {
            assert_eq!(incumbent().step(STEADY, 1, &[(3, Rival { highest, incumbency })].into()), step);
        }
    }

    #[test]
    fn an_instance_starts_only_once_the_runner_up_has_been_told() {
        let incumbency = Incumbency { seat: None, started: None, follows: None };
        let rivals = BTreeMap::from([7, 8].map(|id| (id, Rival { highest: None, incumbency })));
        let mut node = Singleton::new(5);
        node.step(Duration::ZERO, 1, &rivals);
        let (rival, claim) = node.next_to_tell().unwrap();
        assert_eq!((rival, node.next_to_tell()), (7, None));
        std::assert_matches!(node.step(2 * STEADY, 1, &rivals), Step::Wait(_));
        node.note_told(rival, claim);
        assert_eq!(node.step(2 * STEADY, 1, &rivals), Step::Start(claim));
    }

    #[test]
    fn no_instance_starts_while_a_rival_follows_an_unknown_incumbent() {
        let started = Some(Term { number: 9, by: 3 });
        let rival = |seat, follows| Rival { highest: started, incumbency: Incumbency { seat, started, follows } };
        let follower = BTreeMap::from([(7, rival(None, Some(9)))]);
        for has_known_incumbent in [false, true] {
            let mut node = Singleton::new(5);
            if has_known_incumbent {
                node.step(Duration::ZERO, 1, &[(3, rival(Some(9), None))].into());
                assert_eq!(node.incumbency.follows, Some(9));
            }
            node.step(Duration::ZERO, 1, &follower);
            assert_eq!(matches!(node.step(STEADY, 1, &follower), Step::Start(_)), has_known_incumbent);
        }
    }

    #[test]
    fn a_refused_instance_stops_and_the_next_starts_above_that_term_after_a_pause_that_grows() {
        let mut node = incumbent();
        let mut now = STEADY;
        let mut waits = Vec::new();
        for number in (10..80).step_by(10) {
            let refused = now;
            node.note_higher(now, Term { number, by: 7 });
            assert_eq!(node.step(now, 1, &BTreeMap::new()), Step::Stop);
            while let Step::Wait(until) = node.step(now, 1, &BTreeMap::new()) {
                now = until;
            }
            assert_eq!(node.running(), Some(Term { number: number + 1, by: 5 }));
            waits.push((now - refused).as_secs());
        }
        assert_eq!(waits, [1, 2, 3, 5, 9, 17, 17]);
    }

    #[test]
    fn a_node_starts_only_after_its_claim_has_stood_for_a_while() {
        let second = Duration::from_secs(1);
        let mut node = Singleton::new(5_u32);
        let rival = |started| Rival { highest: started, incumbency: Incumbency { seat: None, started, follows: None } };
        let lower = BTreeMap::from([(3, rival(Some(Term { number: 9, by: 3 }))), (8, rival(None))]);
        let term = |number| Term { number, by: 5 };
        assert_eq!(node.step(second, 1, &lower), Step::Stay);
        assert_eq!(node.highest, Some(Term { number: 9, by: 3 }));
        // the lowest candidate fails, comes back, and fails again
        let higher = BTreeMap::from([(8, rival(None))]);
        assert_eq!(node.step(2 * second, 1, &higher), Step::Wait(3 * second));
        assert_eq!((node.highest, node.running()), (Some(term(10)), None));
        assert_eq!(node.step(2 * second, 1, &lower), Step::Stay);
        assert_eq!(node.step(3 * second, 1, &higher), Step::Wait(4 * second));
        assert_eq!(node.step(4 * second, 1, &higher), Step::Start(term(11)));
        assert_eq!(node.step(5 * second, 1, &higher), Step::Stay);
        // the other side of a partition had a higher term
        let healed = BTreeMap::from([(8, rival(Some(Term { number: 11, by: 8 })))]);
        assert_eq!(node.step(6 * second, 1, &healed), Step::Stop);
        assert_eq!(node.step(6 * second, 1, &healed), Step::Wait(7 * second));
        assert_eq!(node.step(7 * second, 1, &healed), Step::Start(term(12)));
        // an incumbent stays when a lower candidate returns
        assert_eq!(node.step(8 * second, 1, &lower), Step::Stay);
    }
}
