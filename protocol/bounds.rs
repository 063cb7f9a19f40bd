//! [`Bounds`]: tiny bounds on what a node remembers, with which a simulated minute forgets as much as a real year.

use std::num::NonZeroU8;

use serde::{Deserialize, Serialize};

/// Something of which a node remembers only so much.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
#[non_exhaustive]
pub enum Bounded {
    /// The groups of which it has a view.
    Groups,
    /// Its rosters, with those of deleted groups.
    Rosters,
    /// The removed nodes in one roster.
    Removals,
    /// The members that have failed or left.
    GoneMembers,
    /// The declarations of nodes that its membership does not know.
    Declarations,
    /// The edits that it keeps for absent members.
    MissedEdits,
    /// The deleted groups of which it remembers the rumors that have run.
    DeletedGroups,
    /// The streams of all origins in a group, beside one for each rumor that it may retain.
    Origins,
    /// The addresses of senders outside a group.
    Senders,
    /// The peers whose round trips it has measured.
    Paths,
    /// The seconds for which it retains a rumor.
    RetainedSeconds,
    /// The deleted groups that it compares with its peers.
    FreshDeletions,
    /// The seconds for which it remembers a member that has failed or left.
    GoneSeconds,
}

impl Bounded {
    /// Everything that is bounded.
    pub const ALL: &[Bounded] = &[
        Bounded::Groups,
        Bounded::Rosters,
        Bounded::Removals,
        Bounded::GoneMembers,
        Bounded::Declarations,
        Bounded::MissedEdits,
        Bounded::DeletedGroups,
        Bounded::Origins,
        Bounded::Senders,
        Bounded::Paths,
        Bounded::RetainedSeconds,
        Bounded::FreshDeletions,
        Bounded::GoneSeconds,
    ];
}

/// The bounds that replace the usual ones. A real node has none.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Bounds([Option<NonZeroU8>; Bounded::ALL.len()]);

impl Bounds {
    /// Returns a bound, if it is replaced.
    pub fn get(self, bounded: Bounded) -> Option<u8> {
        self.0[bounded as usize].map(NonZeroU8::get)
    }

    /// Returns the bound that holds.
    pub fn or(self, bounded: Bounded, usual: usize) -> usize {
        self.get(bounded).map_or(usual, usize::from)
    }
}

impl FromIterator<(Bounded, u8)> for Bounds {
    fn from_iter<I: IntoIterator<Item = (Bounded, u8)>>(replaced: I) -> Bounds {
        let mut bounds = Bounds::default();
        for (bounded, bound) in replaced {
            bounds.0[bounded as usize] = NonZeroU8::new(bound);
        }
        bounds
    }
}
