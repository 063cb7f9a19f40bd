//! [`Periods`]: who had to list whom in one group, at each time of a run.

use std::{collections::BTreeSet, time::Duration};

use super::{
    change::GroupChange,
    chronicle::Occurrence,
    intent::{Binds, Listing},
    replay::{Founders, Replay},
};

/// What the shared edits say of a member.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Standing {
    In,
    Out,
    /// History leaves it open, or a private edit decides.
    Open,
}

/// A time in which no standing changes. It ends where the next one begins.
#[derive(Debug)]
pub(crate) struct Period {
    pub from: Duration,
    /// By viewer, and then by member.
    pub standings: Vec<Vec<Standing>>,
    /// The nodes that have the last edit about themselves.
    pub informed: BTreeSet<usize>,
}

#[derive(Debug)]
pub(crate) struct Periods {
    pub all: Vec<Period>,
    /// When the last deletion began that has left no member, and that the cluster cannot have lost.
    pub last_deletion: Option<Duration>,
}

impl Periods {
    pub(crate) fn of(group: &str, founders: &Founders, chronicle: &[(Duration, Occurrence)]) -> Periods {
        let mut all: Vec<Period> = Vec::new();
        let replay = Replay::observed(group, founders, chronicle, |from, replay| {
            let period = Period::of(from, replay, founders.total);
            if all.last().is_none_or(|last| last.standings != period.standings || last.informed != period.informed) {
                all.push(period);
            }
        });
        let deletions = replay.intent.orders.iter().filter(|order| {
            order.change == GroupChange::Del
                && order.binds.iter().all(|binds| *binds == Binds::Yes)
                && all.iter().rfind(|period| period.from <= order.ended).is_some_and(Period::is_empty)
        });
        Periods { last_deletion: deletions.map(|order| order.began).max(), all }
    }
}

impl Period {
    fn of(from: Duration, replay: &Replay, nodes: usize) -> Period {
        let is_informed = |node: &usize| {
            let last = replay.intent.last(*node, *node);
            !last.is_empty() && last.iter().all(|order| order.holders.contains_key(node))
        };
        let standings_on = |viewer| (0..nodes).map(|member| standing(replay, viewer, member)).collect();
        Period {
            from,
            standings: (0..nodes).map(standings_on).collect(),
            informed: (0..nodes).filter(is_informed).collect(),
        }
    }

    fn is_empty(&self) -> bool {
        self.standings.iter().flatten().all(|standing| *standing == Standing::Out)
    }
}

fn standing(replay: &Replay, viewer: usize, member: usize) -> Standing {
    match replay.intent.listing(viewer, member) {
        Listing::Open(_) => Standing::Open,
        _ if replay.intent.is_local(viewer, member) => Standing::Open,
        Listing::In if replay.intent.is_private_to_members(viewer, member) => Standing::Open,
        Listing::In if replay.may_be_stray(viewer) || replay.may_be_stray(member) => Standing::Open,
        Listing::In => Standing::In,
        Listing::Out => Standing::Out,
    }
}
