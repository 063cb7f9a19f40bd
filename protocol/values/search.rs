//! [`CatchUpSearch`]: which members a new replica asks for the values that were written before it started.
//!
//! One member that has caught up is enough. If there is none, as in a new group, somebody has to ask every member, because any of them could
//! hold values. The lowest member on the ring that answers does that, and the others wait for it. This takes O(n) questions in all.
//!
//! A silent member could hold values, too. The search waits until it answers or the membership removes it.
//!
//! A node that is not ready yet may have its list of members from a node that has ended since. Before its search ends without a member
//! that has caught up, that list has to be *confirmed*: by a comparison with a node that is ready, or else by the membership.

use std::collections::{BTreeMap, BTreeSet};

use crate::{group::Group, identity::Nid};

/// How many members a brief search asks at most. A guess.
const MAX_ASKED: usize = 16;

/// How a comparison has ended.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Outcome {
    /// This replica has all that the peer had.
    Pulled {
        /// Whether the two differed.
        differed: bool,
        /// Whether the peer had caught up.
        has_caught_up: bool,
    },
    /// The peer holds no values: no process runs at its address, or it has none of any group.
    Absent,
    /// Nothing is known.
    Silent,
}

/// Whether the list of members that a search has asked is confirmed.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) enum Confirmation {
    #[default]
    NotRequested,
    Requested,
    Given,
}

/// What a replica has found out while it catches up.
#[derive(Debug, Default)]
pub(super) struct CatchUpSearch {
    /// Whether the replica has been whole before, so that what it lacks is recent. One round of attempts then ends the search.
    pub is_brief: bool,
    outcomes: BTreeMap<Nid, Outcome>,
    /// Whether any node has answered, which shows that this node is not the one that is cut off.
    pub has_witness: bool,
    /// Whether a member was removed that had not answered.
    has_lost_silent_member: bool,
    /// How many members may be asked without a pause.
    credit: usize,
    /// Whether another member is to be asked beside the leader, which is the lowest member on the ring that has answered.
    doubts_leader: bool,
    pub confirmation: Confirmation,
}

impl CatchUpSearch {
    pub(super) fn brief() -> CatchUpSearch {
        CatchUpSearch { is_brief: true, ..CatchUpSearch::default() }
    }

    pub(super) fn has_begun(&self) -> bool {
        !self.outcomes.is_empty()
    }

    pub(super) fn has_asked(&self, member: &Nid) -> bool {
        self.outcomes.contains_key(member)
    }

    /// Forgets the members that have answered. A holder that has gone since may have handed its values to one of them.
    pub(super) fn doubt_answers(&mut self) {
        if !self.is_brief {
            self.outcomes.retain(|_, outcome| !matches!(outcome, Outcome::Pulled { .. }));
        }
        self.credit += 1;
    }

    /// Forgets all outcomes, so that each member is asked again.
    pub(super) fn start_over(&mut self) {
        self.outcomes.clear();
        self.confirmation = Confirmation::NotRequested;
        self.credit += 1;
    }

    /// Forgets the nodes that are no members.
    pub(super) fn retain(&mut self, members: &Group) {
        self.has_lost_silent_member |=
            self.outcomes.iter().any(|(nid, outcome)| *outcome == Outcome::Silent && !members.contains(nid));
        self.outcomes.retain(|nid, _| members.contains(nid));
    }

    pub(super) fn note(&mut self, peer: Nid, outcome: Outcome) {
        self.has_witness |= matches!(outcome, Outcome::Pulled { .. });
        let former = self.outcomes.insert(peer, outcome);
        if outcome == Outcome::Absent && former != Some(outcome) {
            self.doubt_answers();
        }
        // the round widens with each answer
        if former.is_none() {
            self.credit += 2;
        }
    }

    /// Returns whether the search is complete. `peers` is the number of other members.
    pub(super) fn is_over(&self, peers: usize) -> bool {
        if self.is_brief {
            self.outcomes.len() >= peers.min(MAX_ASKED)
        } else {
            self.outcomes.len() >= peers && !self.doubts_removal() && self.silent().next().is_none()
        }
    }

    /// Returns whether a silent member was removed while this node may have been the one that was cut off.
    pub(super) fn doubts_removal(&self) -> bool {
        !self.is_brief && self.has_lost_silent_member && !self.has_witness
    }

    /// Iterates over the members whose last comparison has failed.
    pub(super) fn silent(&self) -> impl Iterator<Item = &Nid> {
        self.outcomes.iter().filter(|(_, outcome)| **outcome == Outcome::Silent).map(|(member, _)| member)
    }

    /// Returns the next member to ask, other than those that are being asked. `is_due` says that a pause has passed, and
    /// `draw` is a random number.
    pub(super) fn next(
        &mut self,
        me: &Nid,
        members: &Group,
        asking: &BTreeSet<Nid>,
        is_due: bool,
        draw: u64,
    ) -> Option<Nid> {
        let doubts_leader = std::mem::take(&mut self.doubts_leader);
        if !is_due && !doubts_leader && self.credit == 0 {
            return None;
        }
        self.credit = self.credit.saturating_sub(1);
        let unasked = self.first_unasked(me, members, asking);
        match self.leader_to_wait_for(me, unasked) {
            Some(leader) if is_due && !asking.contains(&leader) => {
                self.credit = 0;
                self.doubts_leader = draw.is_multiple_of(4);
                Some(leader)
            }
            // the leader may be unable to finish
            Some(_) => {
                self.credit = 0;
                let other = unasked.or_else(|| self.silent().find(|member| !asking.contains(member)).copied());
                if is_due || doubts_leader { other } else { None }
            }
            None if is_due && unasked.is_none() => self.draw_retry(asking, draw),
            None => unasked,
        }
    }

    /// Returns the lowest other member on the ring that has not been asked, and is not being asked.
    fn first_unasked(&self, me: &Nid, members: &Group, asking: &BTreeSet<Nid>) -> Option<Nid> {
        let after = |member: &Nid| members.around(member).map(|[_, next]| next);
        let mut ring = std::iter::successors(after(&Nid::from_bytes([0; 32])), after).take(members.len());
        ring.find(|member| member != me && !asking.contains(member) && !self.has_asked(member))
    }

    /// Returns the leader, if it is lower than this node and the first unasked member. A brief search waits for no leader.
    fn leader_to_wait_for(&self, me: &Nid, unasked: Option<Nid>) -> Option<Nid> {
        if self.is_brief {
            return None;
        }
        let leader = *self.pulled().next()?;
        let is_lowest = leader < *me && unasked.is_none_or(|unasked| leader < unasked);
        is_lowest.then_some(leader)
    }

    /// Draws a member to ask again. It prefers those whose last comparison has failed.
    fn draw_retry(&self, asking: &BTreeSet<Nid>, draw: u64) -> Option<Nid> {
        let may_retry = |member: &&Nid| !asking.contains(member);
        let mut again: Vec<&Nid> = self.silent().filter(may_retry).collect();
        if again.is_empty() {
            again = self.pulled().filter(may_retry).collect();
        }
        again.get((draw % again.len().max(1) as u64) as usize).map(|member| **member)
    }

    /// Iterates over the members whose values this replica has pulled, lowest first.
    fn pulled(&self) -> impl Iterator<Item = &Nid> {
        self.outcomes.iter().filter(|(_, outcome)| matches!(outcome, Outcome::Pulled { .. })).map(|(member, _)| member)
    }
}
