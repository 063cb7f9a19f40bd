//! [`Tenure`]: what the views of a node have said of the node itself. The rosters keep it, and gossip reads it.

use std::time::Duration;

/// The place of a node in one group, with times since the start of the node.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Tenure {
    /// The node has no view of the group, or has heard of its shared removal.
    Removed,
    /// The node has had a view `since` this time, which has never listed it. The views of others may list it.
    Unlisted {
        /// When it got the view.
        since: Duration,
        /// Whether it has put that view itself, and knows of no shared put. Otherwise the members follow their edits.
        is_own_view: bool,
    },
    /// The view has listed the node. A private removal does not change that.
    Listed {
        /// When it got the view, or came back after a removal.
        since: Duration,
        /// When the view first listed it.
        listed: Duration,
    },
}

impl Tenure {
    /// Returns the tenure of a node that has been listed since this time.
    pub const fn listed_at(time: Duration) -> Tenure {
        Tenure::Listed { since: time, listed: time }
    }

    /// Returns the tenure of a node that has a view now, and has not been removed.
    pub(crate) const fn with_view(self, now: Duration, is_listed: bool, is_own_view: bool) -> Tenure {
        let since = match self {
            Tenure::Removed => now,
            Tenure::Unlisted { since, .. } => since,
            Tenure::Listed { .. } => return self,
        };
        if is_listed { Tenure::Listed { since, listed: now } } else { Tenure::Unlisted { since, is_own_view } }
    }
}
