//! The seeds of a node that has joined. Nodes that reach a common seed belong to one cluster, so a node keeps watching its seeds.
//!
//! ```text
//! the address is that of a member       nothing is sent: probes watch it
//! any other address                     A -- ping --> S    without a sender, so that it changes nothing there
//!   S is a member under another name, has left, or was removed by an operator    nothing
//!   S is a peer that a verdict removed                                           it is told so, and returns
//!   S is any other process, or has rejoined since it left                        A joins through it, which merges the clusters
//! ```
//!
//! A seed that restarts while no other seed runs knows nothing of the members, and would [start a cluster](crate::join::Settling) of its
//! own. Members that have lost all their seeds therefore look often for a while.

use std::time::Duration;

use rand::RngExt as _;

use super::machine::Swim;
use super::member::MemberRecord;
use super::standing::Status;
use super::statement::Statement;
use crate::Chance;
use crate::peer_id::PeerId;

/// The longest pause between two looks at the seeds, in reconnect intervals. A guess: with the default interval, a node looks three
/// times within 30 s.
const LONGEST_PAUSE: u32 = 2;

/// How often the pause doubles until it is the longest. Nodes that start together are most likely to form separate clusters.
const DOUBLINGS: u32 = 2;

/// For how long a node looks often after it has lost its seeds. A guess: most restarts are over by then.
const HURRY_TIME: Duration = Duration::from_mins(1);

/// How many members of a cluster look in each tenth of a period meanwhile, on average. A guess.
const HURRYING_MEMBERS: usize = 4;

/// What the process that answers at a seed's address is to this node.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum SeedStanding<P> {
    /// It is this node or a member, or it is meant to be outside of the cluster.
    Settled,
    /// It is this peer, which a verdict removed. Report its statement as [`Input::Heard`](super::Input::Heard).
    Failed(P),
    /// This node has to join through it.
    Apart,
}

impl<P: PeerId> Swim<P> {
    /// Returns the time until this node looks at its seeds again, after it has looked this many times.
    pub fn seed_pause(&self, looks: u32, chance: &mut Chance) -> Duration {
        let pause = self.config.reconnect_interval * LONGEST_PAUSE / (1 << DOUBLINGS.saturating_sub(looks));
        // random, so that one node finds a restarted seed and the others hear of it
        pause.mul_f64(chance.random_range(0.75..1.0))
    }

    /// Returns whether seeds of this node have ended, and none is left through which they would find the members again.
    pub fn has_lost_seeds(&self, seeds: &[P]) -> bool {
        let has_ended = |seed: &P| {
            matches!(self.status(seed), Some(Status::Failed | Status::Left))
                || self.suspicions.get(seed).is_some_and(|suspicion| suspicion.refused_since.is_some())
        };
        let runs = |seed: &P| *seed == self.me || self.is_member(seed) && !has_ended(seed);
        seeds.iter().any(has_ended) && !seeds.iter().any(runs)
    }

    /// Returns the time until this node looks at its seeds again if it has lost them for this long, or `None` if it is in no hurry.
    pub fn hurried_seed_pause(&self, lost_for: Duration) -> Option<Duration> {
        let share = u32::try_from(self.known.div_ceil(HURRYING_MEMBERS).max(1)).unwrap_or(u32::MAX);
        let pause = (self.config.probe_interval / 10).saturating_mul(share);
        (lost_for < HURRY_TIME && pause < self.config.reconnect_interval).then_some(pause)
    }

    /// Returns whether this node has to ask who answers at the address of a seed.
    pub fn asks_seed(&self, seed: &P) -> bool {
        *seed != self.me && self.status(seed).is_none_or(|status| matches!(status, Status::Failed | Status::Left))
    }

    /// Returns what the process is that has made this statement at the address of a seed.
    pub fn seed_standing(&self, seed: &P, stated: &Statement) -> SeedStanding<P> {
        let life = stated.incarnation.life;
        let has_life = |member: &&MemberRecord<P>| member.incarnation.life == life;
        // A member may state a name, and be reached at an address. Only its life identifies it then.
        let by_life = || if stated.is_passive() { None } else { self.members.iter().find(has_life) };
        let member = self.find(seed).filter(|member| has_life(member) || stated.is_passive()).or_else(by_life);
        let is_related = self.is_related(stated);
        let is_in_cluster = is_related && (stated.cluster.is_some() || stated.view == self.view_hash());
        let is_later = member.is_some_and(|member| stated.incarnation > member.incarnation);
        match member.map(|member| (member.peer, member.status())) {
            // It has rejoined, and may know no member that it could tell.
            Some((_, Status::Left)) if is_later => SeedStanding::Apart,
            Some((_, Status::Left | Status::Expelled)) => SeedStanding::Settled,
            Some((peer, Status::Failed)) if is_related => SeedStanding::Failed(peer),
            Some(_) if is_in_cluster || stated.is_passive() => SeedStanding::Settled,
            None if is_in_cluster && life == self.incarnation.life => SeedStanding::Settled,
            _ => SeedStanding::Apart,
        }
    }
}
