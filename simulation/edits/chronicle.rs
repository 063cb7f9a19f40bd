//! What an operator can know of a run: starts, ends, faults, and edits with their answers.

use std::{
    cell::RefCell,
    collections::{BTreeMap, BTreeSet},
    ops::{Range, RangeBounds},
    time::Duration,
};

use chinwag_protocol::identity::Gid;

use super::change::{Audience, GroupChange};
use crate::checks::timeline::Fault;

/// The occurrences of a run, in the order of their times.
#[derive(Debug, Default)]
pub(crate) struct Chronicle(pub RefCell<Vec<(Duration, Occurrence)>>);

#[derive(Clone, Debug)]
pub(crate) enum Occurrence {
    /// A node starts again.
    Start {
        node: usize,
        declares: Vec<Gid>,
        has_state: bool,
        has_seeds: bool,
    },
    /// A node is told to stop or to drain.
    Stop {
        node: usize,
        has_disk: bool,
        /// Whether the operator has no answer before the node has ended, as in a drain or a pause.
        answers_late: bool,
    },
    End {
        node: usize,
        is_clean: bool,
    },
    Fault {
        fault: Fault,
        lasts: bool,
    },
    Heal,
    Edit(EditCall),
    /// The same set is put locally on several nodes at once.
    Puts {
        group: String,
        on: BTreeSet<usize>,
        members: Vec<usize>,
        /// When the put has returned on each node. A member enters the group before that.
        answered: BTreeMap<usize, Duration>,
    },
}

#[derive(Clone, Debug)]
pub(crate) struct EditCall {
    pub group: String,
    pub node: usize,
    pub on: Audience,
    pub change: GroupChange,
    pub is_spawn: bool,
    /// When the call returned or its node ended. It is `None` while the call is under way.
    pub ended: Option<Duration>,
    pub receipt: Receipt,
}

/// What the answer to an edit shows.
#[derive(Clone, Debug, Default)]
pub(crate) struct Receipt {
    /// The nodes that answered without an error.
    pub confirmed: BTreeSet<usize>,
    /// Whether the call certainly did nothing, as when the caller does not know the group.
    pub is_refused: bool,
    /// The index by which a removal named its member.
    pub index: Option<usize>,
}

impl Chronicle {
    /// Adds an occurrence, and returns its place.
    pub(crate) fn add(&self, at: Duration, occurrence: Occurrence) -> usize {
        let mut all = self.0.borrow_mut();
        all.push((at, occurrence));
        all.len() - 1
    }

    /// Records the end of the edit at a place.
    pub(crate) fn finish(&self, place: usize, at: Duration, receipt: Receipt) {
        if let Some((_, Occurrence::Edit(call))) = self.0.borrow_mut().get_mut(place) {
            call.ended = Some(at);
            call.receipt = receipt;
        }
    }

    /// Records that one of the local puts at a place has returned.
    pub(crate) fn finish_put(&self, place: usize, at: Duration, node: usize) {
        if let Some((_, Occurrence::Puts { answered, .. })) = self.0.borrow_mut().get_mut(place) {
            answered.insert(node, at);
        }
    }

    /// Returns a number that rises with each occurrence and each answer to an edit.
    pub(crate) fn version(&self) -> usize {
        let all = self.0.borrow();
        all.len()
            + all.iter().filter(|(_, what)| matches!(what, Occurrence::Edit(call) if call.ended.is_some())).count()
    }

    /// Returns the times of the calls that have named a node as a member of some group.
    pub(crate) fn admissions(&self, node: usize) -> Vec<Range<Duration>> {
        let all = self.0.borrow();
        let admissions = all.iter().filter_map(|(at, what)| match what {
            Occurrence::Edit(call) if call.change.admitted().contains(&node) => Some(*at..call.ended.unwrap_or(*at)),
            Occurrence::Puts { members, answered, .. } if members.contains(&node) => {
                Some(*at..*answered.get(&node).unwrap_or(at))
            }
            _ => None,
        });
        admissions.collect()
    }

    /// Whether something has occurred during a time.
    fn has(&self, time: impl RangeBounds<Duration>, is_meant: impl Fn(&Occurrence) -> bool) -> bool {
        self.0.borrow().iter().any(|(at, what)| time.contains(at) && is_meant(what))
    }

    /// Whether a node has said farewell since some time. It does so at once if it is stopped while it runs, and at the end of a drain.
    pub(crate) fn has_stopped(&self, node: usize, since: Duration) -> bool {
        self.has(since.., |what| match what {
            Occurrence::Stop { node: stopped, answers_late: false, .. }
            | Occurrence::End { node: stopped, is_clean: true } => *stopped == node,
            _ => false,
        })
    }

    /// Whether a pause of a node has begun during a time.
    pub(crate) fn was_paused(&self, node: usize, time: Range<Duration>) -> bool {
        self.has(time, |what| matches!(what, Occurrence::Fault { fault, lasts: true } if *fault == Fault::Pause(node)))
    }

    /// Returns when the process of a node has started that ran at some time.
    pub(crate) fn last_start(&self, node: usize, by: Duration) -> Duration {
        let is_start = |what: &Occurrence| matches!(what, Occurrence::Start { node: started, .. } if *started == node);
        self.0.borrow().iter().rfind(|(at, what)| *at <= by && is_start(what)).map_or(Duration::ZERO, |(at, _)| *at)
    }

    /// Whether a node was killed during a time.
    pub(crate) fn has_crashed(&self, node: usize, time: Range<Duration>) -> bool {
        self.has(time, |what| matches!(what, Occurrence::End { node: ended, is_clean: false } if *ended == node))
    }

    /// Whether an edit that began at one time has not answered by another.
    pub(crate) fn is_editing(&self, began: Duration, time: Duration) -> bool {
        self.edits().iter().any(|(at, call)| *at == began && call.ended >= Some(time))
    }

    /// Whether an operator has removed a node from `all` since some time.
    pub(crate) fn has_expelled(&self, node: usize, since: Duration) -> bool {
        self.edits().iter().any(|(at, call)| {
            call.group == "all"
                && call.ended.unwrap_or(*at) >= since
                && matches!(call.change, GroupChange::Rem { member, .. } if member == node)
        })
    }

    /// Returns the edits, with the times at which they began.
    pub(crate) fn edits(&self) -> Vec<(Duration, EditCall)> {
        let all = self.0.borrow();
        all.iter()
            .filter_map(|(at, what)| if let Occurrence::Edit(call) = what { Some((*at, call.clone())) } else { None })
            .collect()
    }
}
