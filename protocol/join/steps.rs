//! [`Join`]: through whom a node tries to join next, and when.
//!
//! ```text
//! next(now)                a seed or a member to join through, a member to ask for groups, a time to wait, or the end
//! report(step, outcome)    how that has ended
//! welcome(member)          a member has noticed that this node was restarted
//! ```
//!
//! A node works in rounds, with a pause after each that doubles. It asks one node at a time.
//!
//! | the node | asks in each round |
//! |---|---|
//! | has seeds | every seed in turn. Once it no longer waits for silent seeds, it also joins through a member that it has met meanwhile. It still tries its seeds then, because that member may have joined through this node. |
//! | remembers its members after a restart | some of them. If all were restarted, they may not know this node, so it does not give up. |
//! | was welcomed, and knows nothing | the member that welcomed it, and from the second round on also others |
//! | has joined | the members that have welcomed it and know groups that it lacks |
//!
//! The exchange with one node is that of [`swim`](crate::swim): a comparison of views. Once a seed has answered, that machine
//! [watches the seeds](crate::swim::Swim::seed_standing). A node may join through one that is as new as itself; [`Settling`](super::Settling) says
//! when it knows the members that came before it.

use std::{collections::VecDeque, time::Duration};

use rand::RngExt as _;

use crate::Chance;

/// The pause after the first round. A guess.
const MIN_PAUSE: Duration = Duration::from_millis(250);

/// The longest pause, so that a node that was started before its seed finds the seed soon after it starts.
const MAX_PAUSE: Duration = Duration::from_secs(10);

/// How many rounds a node waits for silent seeds before it accepts members of any cluster. A guess: about thirty seconds. With 40% of
/// all requests lost, one join in 1,500 fails that often.
const MAX_SEED_ROUNDS: u32 = 8;

/// The most members that are tried in one round. A guess.
pub const MAX_CANDIDATES: usize = 8;

/// How often a node that has not joined yet asks the members that welcome it. A guess.
const WELCOME_INTERVAL: Duration = Duration::from_secs(1);

/// The most members that wait to be asked for groups. A guess; each of them names many groups.
const MAX_WELCOMING: usize = 64;

/// What a node does next.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Step<P> {
    /// Join through the seed with this index, and report the outcome.
    Seed(usize),
    /// Join through a member, and report the outcome.
    Member(P, Reason),
    /// Ask a member that has welcomed this node for the groups that list it, and report the outcome.
    Groups(P),
    /// A round has ended without success. There is nothing to do but to say so.
    Failed {
        /// How it has failed.
        failure: Failure,
        /// The time until the next round.
        pause: Duration,
    },
    /// Ask again after this time.
    Wait(Duration),
    /// There is nothing to do until a member welcomes this node.
    Done,
}

/// Why a node joins through a member.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Reason {
    /// It wants to. The member's groups are merged with its own.
    Join,
    /// It was restarted, and a member has noticed it. Groups that it has been given since then stay as they are.
    Welcome,
}

/// How a step has ended.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Outcome {
    /// It has succeeded.
    Answered,
    /// The seed is this node itself.
    IsSelf,
    /// The member belongs to another cluster.
    Stranger,
    /// Nobody is there, so asking again soon will not help.
    Gone,
    /// There was no useful answer, but there may be one next time.
    Silent,
}

/// How a round has failed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Failure {
    /// No seed has answered.
    NoSeed,
    /// Every seed is this node itself.
    Alone,
    /// No member has answered.
    NoMember,
    /// The former members belong to another cluster.
    Strangers,
}

/// How a node begins.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Start<P> {
    /// With seeds.
    Seeds {
        /// How many there are.
        count: usize,
        /// Whether one is a name, which can lead to other nodes later.
        has_names: bool,
    },
    /// With the members that it knew before it was restarted, if any.
    Members(Vec<P>),
}

#[derive(Debug)]
enum Goal<P> {
    Start(Start<P>),
    /// To join through the member that has welcomed this node, or another one.
    Welcome(P),
    /// To ask the welcoming members for groups, if there are any.
    Groups,
}

/// The outcomes of one round.
#[derive(Debug, Default)]
struct RoundOutcomes {
    asked: usize,
    own: usize,
    strangers: usize,
    silent: usize,
}

/// How far one node has come with joining. `P` is the address of a node.
#[derive(Debug)]
pub struct Join<P> {
    goal: Goal<P>,
    plan: VecDeque<Step<P>>,
    /// `None` between two rounds.
    round: Option<RoundOutcomes>,
    /// How many rounds have failed.
    failed: u32,
    next_round: Duration,
    /// The members that know groups which list this node, and when they are asked next between two rounds.
    welcoming: Vec<P>,
    next_asking: Duration,
    waits_for_seeds: bool,
    /// Whether the node has joined through a member, although it has seeds.
    is_member: bool,
    is_welcomed: bool,
    has_joined: bool,
}

impl<P: Clone + PartialEq> Join<P> {
    /// Creates the state of a node that has asked nobody yet.
    pub fn new(start: Start<P>) -> Join<P> {
        let has_seeds = matches!(start, Start::Seeds { count: 1.., .. });
        let has_goal = has_seeds || matches!(&start, Start::Members(members) if !members.is_empty());
        Join {
            goal: if has_goal { Goal::Start(start) } else { Goal::Groups },
            plan: VecDeque::new(),
            round: None,
            failed: 0,
            next_round: Duration::ZERO,
            welcoming: Vec::new(),
            next_asking: Duration::ZERO,
            waits_for_seeds: has_seeds,
            is_member: false,
            is_welcomed: false,
            has_joined: !has_seeds,
        }
    }

    /// Whether the node has joined, or has no seeds but itself.
    pub const fn has_joined(&self) -> bool {
        self.has_joined
    }

    /// Whether a seed may still answer, so that the node must not accept members of another cluster.
    pub const fn waits_for_seeds(&self) -> bool {
        self.waits_for_seeds
    }

    /// Whether the node still tries its seeds, because none has answered.
    pub const fn tries_seeds(&self) -> bool {
        matches!(self.goal, Goal::Start(Start::Seeds { .. }))
    }

    /// Whether a member has welcomed the node, or it has joined through another node.
    pub const fn is_welcomed(&self) -> bool {
        self.is_welcomed
    }

    /// Whether [`next`](Join::next) has something to do.
    pub fn is_active(&self) -> bool {
        !matches!(self.goal, Goal::Groups) || !self.welcoming.is_empty()
    }

    /// Returns the next step. `members` are the other members that the node knows.
    pub fn next(&mut self, now: Duration, members: impl Iterator<Item = P>, chance: &mut Chance) -> Step<P> {
        if let Some(step) = self.plan.pop_front() {
            return step;
        }
        if let Some(round) = self.round.take()
            && let Some(failed) = self.end_round(&round, now, chance)
        {
            return failed;
        }
        if !self.is_active() {
            self.set_goal(Goal::Groups);
            return Step::Done;
        }
        let asks_meanwhile = !matches!(self.goal, Goal::Groups);
        if now >= self.next_round {
            self.begin_round(members.take(MAX_CANDIDATES));
        } else if asks_meanwhile && now >= self.next_asking {
            self.next_asking = now + WELCOME_INTERVAL;
            self.plan.extend(self.welcoming.iter().rev().cloned().map(Step::Groups));
        }
        let end = if asks_meanwhile { self.next_round.min(self.next_asking) } else { self.next_round };
        self.plan.pop_front().unwrap_or(Step::Wait(end.saturating_sub(now)))
    }

    fn begin_round(&mut self, members: impl Iterator<Item = P>) {
        self.round = Some(RoundOutcomes::default());
        let through = |reason| move |member| Step::Member(member, reason);
        self.plan = match &self.goal {
            Goal::Start(Start::Seeds { count, .. }) => {
                let members = members.filter(|_| !self.waits_for_seeds && !self.is_member);
                members.map(through(Reason::Join)).chain((0..*count).map(Step::Seed)).collect()
            }
            Goal::Start(Start::Members(former)) => {
                let some =
                    former.chunks(MAX_CANDIDATES).nth(self.failed as usize % former.len().div_ceil(MAX_CANDIDATES));
                some.into_iter().flatten().cloned().map(through(Reason::Join)).collect()
            }
            Goal::Welcome(by) => {
                members.filter(|_| self.failed > 0).chain([by.clone()]).map(through(Reason::Welcome)).collect()
            }
            Goal::Groups => self.welcoming.iter().rev().cloned().map(Step::Groups).collect(),
        };
    }

    fn end_round(&mut self, round: &RoundOutcomes, now: Duration, chance: &mut Chance) -> Option<Step<P>> {
        // random, so that nodes do not try in step
        let pause =
            MIN_PAUSE.saturating_mul(1 << self.failed.min(16)).min(MAX_PAUSE).mul_f64(chance.random_range(0.75..1.25));
        self.failed = self.failed.saturating_add(1);
        self.next_round = now + pause;
        self.next_asking = now;
        let failure = match self.goal {
            Goal::Start(Start::Seeds { has_names, .. }) => {
                // if no process listens at the seeds' addresses, there is no cluster to wait for
                self.waits_for_seeds &= round.silent > 0 && self.failed < MAX_SEED_ROUNDS;
                let is_alone = round.own == round.asked;
                self.has_joined |= is_alone;
                if is_alone && !has_names {
                    self.set_goal(Goal::Groups);
                }
                if is_alone { Failure::Alone } else { Failure::NoSeed }
            }
            Goal::Start(Start::Members(_)) if round.strangers == round.asked => Failure::Strangers,
            Goal::Start(Start::Members(_)) => Failure::NoMember,
            Goal::Welcome(_) | Goal::Groups => return None,
        };
        Some(Step::Failed { failure, pause })
    }

    /// Takes the outcome of a step.
    pub fn report(&mut self, step: &Step<P>, outcome: Outcome) {
        let has_seeds = self.tries_seeds();
        match (step, outcome) {
            // a member welcomes a node only once, so one that may be cut off is asked again
            (Step::Groups(_), Outcome::Silent) => {}
            (Step::Groups(member), _) => self.welcoming.retain(|other| other != member),
            (Step::Member(..), Outcome::Answered) if has_seeds => {
                self.is_member = true;
                self.is_welcomed = true;
                self.has_joined = true;
                self.plan.retain(|step| matches!(step, Step::Seed(_)));
            }
            (Step::Member(..), _) if has_seeds => {}
            (_, Outcome::Answered) => {
                if let (Goal::Welcome(by), Step::Member(member, _)) = (&self.goal, step)
                    && by != member
                {
                    self.welcoming.push(by.clone());
                }
                self.waits_for_seeds = false;
                self.is_welcomed = true;
                self.has_joined = true;
                self.set_goal(Goal::Groups);
            }
            (_, failed) => {
                let round = self.round.get_or_insert_default();
                round.asked += 1;
                round.own += usize::from(failed == Outcome::IsSelf);
                round.strangers += usize::from(failed == Outcome::Stranger);
                round.silent += usize::from(failed == Outcome::Silent);
            }
        }
    }

    /// Notes that a member has noticed that this node was restarted. `lacks_groups` says whether it knows groups that list this node, and
    /// that this node does not know. Other members may know other groups.
    pub fn welcome(&mut self, by: P, lacks_groups: bool) {
        // a node that joins by itself gets the groups that way
        if !std::mem::replace(&mut self.is_welcomed, true) && !self.is_active() {
            self.set_goal(Goal::Welcome(by));
        } else if lacks_groups && self.welcoming.len() < MAX_WELCOMING && !self.welcoming.contains(&by) {
            self.welcoming.push(by);
        }
    }

    /// Notes that no seed is silent, which a sample of a long list cannot show. Returns whether the node has waited for one.
    pub const fn stop_waiting(&mut self) -> bool {
        std::mem::replace(&mut self.waits_for_seeds, false)
    }

    /// Ends the pause before the next round.
    pub const fn hurry(&mut self) {
        self.next_round = Duration::ZERO;
    }

    fn set_goal(&mut self, goal: Goal<P>) {
        self.plan.clear();
        self.goal = goal;
        self.round = None;
        self.failed = 0;
        self.next_round = Duration::ZERO;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Runs a node that knows these members for at most a time. Returns whom it has asked.
    fn run(
        join: &mut Join<u8>,
        seconds: u64,
        members: &[u8],
        mut outcome: impl FnMut(&Step<u8>) -> Outcome,
    ) -> Vec<Step<u8>> {
        let mut now = Duration::ZERO;
        let mut chance = Chance::new(1);
        let mut asked = Vec::new();
        while now < Duration::from_secs(seconds) {
            match join.next(now, members.iter().copied(), &mut chance) {
                Step::Done => break,
                Step::Wait(time) => now += time,
                Step::Failed { pause, .. } => assert!(pause <= MAX_PAUSE.mul_f64(1.25)),
                step => {
                    join.report(&step, outcome(&step));
                    asked.push(step);
                }
            }
        }
        asked
    }

    fn seeds(count: usize, has_names: bool) -> Join<u8> {
        Join::new(Start::Seeds { count, has_names })
    }

    #[test]
    fn seeds_are_tried_in_turn_until_one_answers() {
        let mut join = seeds(3, false);
        let asked =
            run(&mut join, 60, &[], |step| if *step == Step::Seed(1) { Outcome::Answered } else { Outcome::Gone });
        assert_eq!(asked, [Step::Seed(0), Step::Seed(1)]);
        assert!(join.has_joined() && !join.waits_for_seeds() && !join.is_active());
    }

    #[test]
    fn a_node_waits_for_silent_seeds_then_joins_through_a_member_and_still_tries_them() {
        let mut join = seeds(1, false);
        let asked =
            run(
                &mut join,
                120,
                &[7, 8],
                |step| if *step == Step::Seed(0) { Outcome::Silent } else { Outcome::Answered },
            );
        let member = asked.iter().position(|step| *step != Step::Seed(0)).unwrap();
        assert_eq!((member, &asked[member]), (MAX_SEED_ROUNDS as usize, &Step::Member(7, Reason::Join)));
        assert!(asked.len() > member + 2 && asked[member + 1..].iter().all(|step| *step == Step::Seed(0)));
        assert!(join.has_joined());
    }

    #[test]
    fn a_node_that_is_its_own_seed_asks_again_only_if_the_seed_is_a_name() {
        for (has_names, asks_again) in [(false, false), (true, true)] {
            let mut join = seeds(1, has_names);
            assert_eq!(run(&mut join, 10, &[], |_| Outcome::IsSelf).len() > 1, asks_again);
            assert!(join.has_joined() && !join.is_welcomed());
        }
    }

    #[test]
    fn a_restarted_node_asks_all_former_members_in_the_end() {
        let mut join = Join::new(Start::Members((0..20).collect()));
        let last = Step::Member(19, Reason::Join);
        let asked = run(&mut join, 60, &[], |step| if *step == last { Outcome::Answered } else { Outcome::Gone });
        assert_eq!(asked, (0..20).map(|member| Step::Member(member, Reason::Join)).collect::<Vec<_>>());
    }

    #[test]
    fn a_welcomed_node_that_joins_through_another_member_still_asks_the_first_for_groups() {
        let mut join = Join::new(Start::Members(Vec::new()));
        let mut silences = 2;
        join.welcome(1, true);
        let asked = run(&mut join, 60, &[2], |step| match step {
            Step::Member(1, _) | Step::Groups(1) if silences > 0 => {
                silences -= 1;
                Outcome::Silent
            }
            _ => Outcome::Answered,
        });
        assert_eq!(
            asked,
            [Step::Member(1, Reason::Welcome), Step::Member(2, Reason::Welcome), Step::Groups(1), Step::Groups(1)]
        );
    }
}
