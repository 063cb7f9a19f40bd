//! The rumors that were offered and have not been received: which nodes offered them, and which were asked.

use std::collections::{BTreeMap, VecDeque};

use crate::rumor::{message::Id, push::arcs::Handover};

/// The number of offerers that are remembered per rumor: enough for one of them to be alive.
pub(crate) const MAX_OFFERERS: usize = 8;

/// The number of pulls for a rumor before the node waits for another offer or a comparison. At 30% loss per message a
/// pull fails with probability 51%, so one node in 50,000 gives up. If each offerer were asked once, one in 200 would.
const MAX_PULL_ATTEMPTS: u8 = 16;

/// After how many failed pulls a node on a network that loses requests makes two at a time. A guess: few nodes get that far, and
/// they decide when the last one has a rumor.
const SINGLE_ATTEMPTS: u8 = 3;

/// How this node has learned that it lacks a rumor.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Discovery {
    /// A peer has offered the rumor.
    Offered,
    /// A comparison, or another form of repair, has shown the gap.
    Compared,
}

#[derive(Clone, Debug)]
pub(crate) struct Wants<P> {
    /// The values are boxed, because a map of one entry has room for eleven.
    wanted: BTreeMap<Id<P>, Box<Want<P>>>,
    /// The ids that are wanted and have no pull under way, in the order of their first offers. Other ids in this queue
    /// are skipped.
    ready: VecDeque<Id<P>>,
    /// How many rumors are likely to fit in an answer, until none is wanted any more. Pulls ask for no more, so that several are under way.
    fitting: Option<usize>,
}

#[derive(Clone, Debug)]
struct Want<P> {
    /// The nodes that offered the rumor, in the order of their offers.
    offerers: Vec<P>,
    /// The number of the pull under way, of which there is never more than one.
    pull: Option<u64>,
    attempts: u8,
    /// Whether a comparison found the rumor first, so that it is not new in the group.
    compared: bool,
    /// The arcs that this node serves once it has the rumor.
    arcs: Vec<Handover>,
}

/// What was known of a rumor before it arrived.
#[derive(Debug, Default)]
pub(crate) struct Expected {
    /// The pull under way for it.
    pub(crate) pull: Option<u64>,
    /// Whether a comparison found it first.
    pub(crate) compared: bool,
    /// The arcs that came with its offers.
    pub(crate) arcs: Vec<Handover>,
}

/// Why a pull did not bring a rumor.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum PullFailure {
    /// The answer was full, and the peer holds the rumor.
    LeftOver,
    /// The peer does not hold the rumor.
    NotHeld,
    /// There was no answer. The peer is asked again after the others.
    Failed,
}

impl<P> Default for Wants<P> {
    fn default() -> Self {
        Wants { wanted: BTreeMap::new(), ready: VecDeque::new(), fitting: None }
    }
}

impl<P: Copy + Ord> Wants<P> {
    pub(crate) fn len(&self) -> usize {
        self.wanted.len()
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.wanted.is_empty()
    }

    /// Notes that `from` holds a rumor that this node lacks, for at most `limit` rumors.
    pub(crate) fn note(&mut self, id: &Id<P>, from: P, discovery: Discovery, limit: usize) {
        if self.wanted.is_empty() {
            self.fitting = None;
        }
        if let Some(want) = self.wanted.get_mut(id) {
            if want.offerers.len() < MAX_OFFERERS && !want.offerers.contains(&from) {
                want.offerers.push(from);
            }
        } else if self.wanted.len() < limit.max(1) {
            let compared = discovery == Discovery::Compared;
            let want = Want { offerers: vec![from], pull: None, attempts: 0, compared, arcs: Vec::new() };
            self.wanted.insert(id.clone(), Box::new(want));
            self.ready.push_back(id.clone());
        }
    }

    /// Keeps an arc until its rumor arrives. Returns whether the rumor is wanted, and there is room for the arc.
    pub(crate) fn add_arc(&mut self, id: &Id<P>, arc: Handover) -> bool {
        let want = self.wanted.get_mut(id).filter(|want| want.arcs.len() < MAX_OFFERERS);
        want.map(|want| want.arcs.push(arc)).is_some()
    }

    /// Returns whether an arc waits for a rumor.
    pub(crate) fn has_arc(&self, id: &Id<P>) -> bool {
        self.wanted.get(id).is_some_and(|want| !want.arcs.is_empty())
    }

    /// Notes that an answer had `count` rumors, and whether it had no room for more.
    pub(crate) fn note_answer(&mut self, count: usize, is_full: bool) {
        self.fitting = match self.fitting {
            _ if is_full => Some(count),
            // the next rumors may be smaller
            Some(fitting) if count >= fitting => Some(fitting.saturating_mul(2)),
            fitting => fitting,
        };
    }

    /// Returns the next peer to ask, and the rumors to ask for: the one that has waited longest, and others that the
    /// same peer offered. From now on pull `number` is under way for them.
    pub(crate) fn next(&mut self, number: u64, limit: usize) -> Option<(P, Vec<Id<P>>)> {
        let mut peer = None;
        let mut ids = Vec::new();
        let mut passed_over = Vec::new();
        while let Some(id) = self.ready.pop_front() {
            let Some(want) = self.wanted.get_mut(&id).filter(|want| want.pull.is_none()) else {
                continue;
            };
            let asked = *peer.get_or_insert(want.offerers[0]);
            if want.offerers.contains(&asked) {
                want.pull = Some(number);
                want.attempts = want.attempts.saturating_add(1);
                ids.push(id);
            } else {
                passed_over.push(id);
            }
            // The second condition bounds the search to a few batches.
            if ids.len() >= limit.min(self.fitting.unwrap_or(limit)).max(1) || passed_over.len() >= 4 * limit.max(1) {
                break;
            }
        }
        for id in passed_over.into_iter().rev() {
            self.ready.push_front(id);
        }
        peer.map(|peer| (peer, ids))
    }

    /// Returns a further peer to ask for a rumor whose pulls keep failing. It can be the same one.
    pub(crate) fn second_offerer(&self, id: &Id<P>) -> Option<P> {
        self.wanted.get(id).filter(|want| want.attempts > SINGLE_ATTEMPTS)?.offerers.last().copied()
    }

    /// Notes that a pull has ended and did not bring this rumor.
    pub(crate) fn unanswered(&mut self, id: &Id<P>, peer: P, number: u64, outcome: PullFailure) {
        let Some(want) = self.wanted.get_mut(id).filter(|want| want.pull == Some(number)) else {
            return;
        };
        want.pull = None;
        match outcome {
            PullFailure::LeftOver => {
                // Nothing failed, so this does not count as an attempt.
                want.attempts = want.attempts.saturating_sub(1);
                return self.ready.push_front(id.clone());
            }
            PullFailure::NotHeld => want.offerers.retain(|offerer| *offerer != peer),
            PullFailure::Failed => {
                if let Some(at) = want.offerers.iter().position(|offerer| *offerer == peer) {
                    want.offerers[at..].rotate_left(1);
                }
            }
        }
        if want.offerers.is_empty() || want.attempts >= MAX_PULL_ATTEMPTS {
            self.wanted.remove(id);
        } else {
            self.ready.push_back(id.clone());
        }
    }

    /// Asks a peer no more. The rumors that only it has offered are left to later offers and comparisons.
    pub(crate) fn forget_offerer(&mut self, peer: P) {
        self.wanted.retain(|_, want| {
            want.offerers.retain(|offerer| *offerer != peer);
            !want.offerers.is_empty()
        });
    }

    /// Forgets a rumor that arrived.
    pub(crate) fn arrived(&mut self, id: &Id<P>) -> Expected {
        let expected = |want: Box<Want<P>>| Expected { pull: want.pull, compared: want.compared, arcs: want.arcs };
        self.wanted.remove(id).map(expected).unwrap_or_default()
    }

    /// Returns whether pull `number` asks for this rumor, which has not arrived otherwise.
    pub(crate) fn awaits(&self, id: &Id<P>, number: u64) -> bool {
        self.wanted.get(id).is_some_and(|want| want.pull == Some(number))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_peer_that_has_ended_is_not_asked_again() {
        let mut wants = Wants::default();
        let [lost, held] = [1, 2].map(|sequence| Id::Numbered { origin: 1, token: 1, sequence });
        for (id, from) in [(&lost, 1), (&held, 1), (&held, 2)] {
            wants.note(id, from, Discovery::Offered, 100);
        }
        let (_, asked) = wants.next(1, 64).unwrap();
        wants.forget_offerer(1);
        for id in &asked {
            wants.unanswered(id, 1, 1, PullFailure::Failed);
        }
        assert_eq!((wants.next(2, 64), wants.len()), (Some((2, vec![held])), 1));
    }

    #[test]
    fn pulls_shrink_after_a_full_answer_and_grow_again() {
        let mut wants = Wants::default();
        for sequence in 1..=100 {
            wants.note(&Id::Numbered { origin: 1, token: 1, sequence }, 1, Discovery::Compared, 100);
        }
        wants.note_answer(1, true);
        let asked = [1, 2, 3, 4].map(|number| {
            let count = wants.next(number, 64).unwrap().1.len();
            wants.note_answer(count, false);
            count
        });
        assert_eq!(asked, [1, 2, 4, 8]);
    }
}
