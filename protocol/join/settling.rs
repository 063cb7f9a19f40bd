//! [`Settling`]: when a node knows the members that hold what came before it, or knows that there are none.
//!
//! ```text
//! A -- settled() --> B      B answers with its Report
//!   B is settled            A joins through B, unless it has done so since B is. A is then settled, too.
//!   B is new                A also asks the seeds of B, because B may be waiting for one of them
//! ```
//!
//! A node asks in rounds. In each it asks all addresses of its seeds and some of its members at once, so that silent ones do not delay
//! the others. If it finds no settled member, the end of the round decides:
//!
//! | the node | the round | the node is settled |
//! |---|---|---|
//! | any | a settled member has refused it for its clock | no |
//! | remembers members, and no probe has reached it | a member has failed to call it back | no |
//! | remembers members | one of them refuses its secret or the name of its cluster, and none accepts it | no |
//! | remembers members | | yes |
//! | is new | some node is silent, or is about to remember | no |
//! | is new | every seed is the node itself | yes |
//! | is new | it has met new nodes | after [`LINGER`] |
//! | is new | nobody listens | after [`LINGER_ALONE`] |
//!
//! A node that ends before it has obtained what came before it is new again at its next start, whomever it has met.
//!
//! The last three rows start a cluster from nothing. No node can tell that from a restart of all seeds of a cluster whose other members
//! run on, until one of those members finds it. They [look often](crate::swim::Swim::hurried_seed_pause) when they have lost their seeds,
//! and the node lingers for that long.

use std::time::Duration;

use serde::{Deserialize, Serialize};

/// How long new nodes wait for older members before they start a cluster. A guess: two looks of those members, and no longer than the
/// first of the nodes pauses before it joins the others.
pub const LINGER: Duration = Duration::from_millis(250);

/// How long a node waits before it starts a cluster if it has met nobody, although it has seeds besides itself. A
/// guess: members probe a restarted node by then.
pub const LINGER_ALONE: Duration = Duration::from_secs(3);

/// How long a refusal can take. Windows repeats its attempt, and reports a closed port only after just over 2 s.
const REFUSAL_TIME: Duration = Duration::from_millis(2_500);

/// The shortest and the longest pause between two rounds. Guesses.
const MIN_PAUSE: Duration = Duration::from_millis(50);
const MAX_PAUSE: Duration = Duration::from_secs(2);

/// How far a node has come.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
#[non_exhaustive]
pub enum Stage {
    /// It knows nothing of earlier members.
    New,
    /// It remembers members, and is settled after one round.
    Returning,
    /// It knows the members that hold what came before it, or that there are none.
    Settled,
    /// It has left, and admits nobody.
    Left,
}

/// The answer to `gossip.settled`. A node without that method counts as settled.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Report {
    /// How far the node has come.
    pub stage: Stage,
    /// For how many microseconds it has been in that stage.
    #[serde(default)]
    pub micros: u64,
    /// The address that the node states.
    #[serde(default)]
    pub from: String,
    /// The name of its cluster.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub name: String,
    /// Its seeds, while it is unsettled or has a sponsor.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub seeds: Vec<String>,
    /// The member through which it has settled, until it is ready.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub sponsor: Option<String>,
}

/// What a node has found at an address, short of a settled member that has admitted it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
#[non_exhaustive]
pub enum Finding {
    /// The node itself.
    Own,
    /// The connection is refused, the name has no address, or the node there has left.
    Nobody,
    /// Another new node.
    New,
    /// There may be a member, and there was no useful answer.
    Silent,
    /// A member that does not accept the node's clock, secret or cluster, or cannot call it back.
    Refused,
}

/// Whether one node is settled.
#[derive(Clone, Debug)]
pub struct Settling {
    stage: Stage,
    /// When the stage began.
    since: Duration,
    rounds: u32,
}

impl Settling {
    /// Creates the state of a node at its start.
    pub const fn new(has_seeds: bool, remembers_members: bool) -> Settling {
        let stage = match (remembers_members, has_seeds) {
            (true, _) => Stage::Returning,
            (false, true) => Stage::New,
            (false, false) => Stage::Settled,
        };
        Settling { stage, since: Duration::ZERO, rounds: 0 }
    }

    /// Returns how far the node has come.
    pub const fn stage(&self) -> Stage {
        self.stage
    }

    /// Returns the least time for which a round waits for an answer. Only a new node has to tell a refusal from silence.
    pub fn least_wait(&self) -> Duration {
        if self.stage == Stage::New { REFUSAL_TIME } else { Duration::ZERO }
    }

    /// Returns what the node answers at `now`.
    pub fn report(&self, now: Duration, has_left: bool, from: String, name: String, seeds: Vec<String>) -> Report {
        let stage = if has_left { Stage::Left } else { self.stage };
        let micros = u64::try_from(now.saturating_sub(self.since).as_micros()).unwrap_or(u64::MAX);
        let seeds = if stage == Stage::Settled { Vec::new() } else { seeds };
        Report { stage, micros, from, name, seeds, sponsor: None }
    }

    /// Returns when the stage began.
    pub(super) const fn since(&self) -> Duration {
        self.since
    }

    /// Makes the node new again.
    pub(super) fn start_over(&mut self) {
        self.stage = Stage::New;
    }

    /// Notes that other nodes can reach this one from now on, so that lingering counts.
    pub fn begin(&mut self, now: Duration) {
        self.since = now;
        self.rounds = 0;
    }

    /// Notes that the node has joined through a settled member, or that an operator has declared it ready.
    pub fn settle(&mut self, now: Duration) {
        if self.stage != Stage::Settled {
            self.stage = Stage::Settled;
            self.since = now;
        }
    }

    /// Notes that the node leaves. The members change meanwhile, so it has to ask again if it returns.
    pub fn leave(&mut self) {
        if self.stage == Stage::Settled {
            self.stage = Stage::Returning;
        }
    }

    /// Ends a round that `began` at some time, with the greatest of its findings. Returns the pause until the next round, or `None` if
    /// the node is settled.
    pub fn end_round(&mut self, now: Duration, began: Duration, greatest: Finding) -> Option<Duration> {
        let pause = MIN_PAUSE.saturating_mul(1 << self.rounds.min(16)).min(MAX_PAUSE);
        self.rounds = self.rounds.saturating_add(1);
        let linger = match (self.stage, greatest) {
            (Stage::Settled | Stage::Left, _) => return None,
            (_, Finding::Refused) | (Stage::New, Finding::Silent) => return Some(pause),
            (Stage::Returning, _) | (Stage::New, Finding::Own) => Duration::ZERO,
            (Stage::New, Finding::New) => LINGER,
            (Stage::New, Finding::Nobody) => LINGER_ALONE,
        };
        // a round that began earlier has not asked the members that came last
        if began < self.since + linger {
            let next = if began < self.since + LINGER { LINGER } else { linger };
            return Some(pause.min(LINGER).min((self.since + next).saturating_sub(now)).max(Duration::from_millis(1)));
        }
        self.settle(now);
        None
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns when a node is settled whose rounds all have this finding, or `None` if it is not within an hour.
    fn settled_at(mut settling: Settling, finding: Finding) -> Option<Duration> {
        let mut now = Duration::ZERO;
        while let Some(pause) = settling.end_round(now, now, finding) {
            now += pause;
            if now > Duration::from_hours(1) {
                return None;
            }
        }
        assert_eq!(settling.stage(), Stage::Settled);
        Some(now)
    }

    #[test]
    fn a_new_node_settles_by_itself_only_if_nobody_can_hold_anything() {
        let times = [Finding::Own, Finding::New, Finding::Nobody, Finding::Silent, Finding::Refused]
            .map(|finding| settled_at(Settling::new(true, false), finding));
        assert_eq!(times, [Some(Duration::ZERO), Some(LINGER), Some(LINGER_ALONE), None, None]);
    }

    #[test]
    fn a_node_that_remembers_members_settles_after_one_round_unless_its_clock_is_refused() {
        let mut left = Settling::new(false, false);
        assert_eq!(left.stage(), Stage::Settled);
        left.leave();
        for settling in [Settling::new(true, true), left] {
            assert_eq!(settling.stage(), Stage::Returning);
            assert_eq!(settled_at(settling.clone(), Finding::Silent), Some(Duration::ZERO));
            assert_eq!(settled_at(settling, Finding::Refused), None);
        }
    }
}
