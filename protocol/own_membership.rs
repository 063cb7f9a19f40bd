//! [`OwnMembership`]: what the views of a node have said of the node itself. The rosters keep it, and gossip reads it.

use std::time::Duration;

use serde::{Deserialize, Serialize};

use crate::clock::HybridTime;

/// The place of a node in one group. The time `since` the start of the node tells one membership from the next.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum OwnMembership {
    /// The node has no view of the group, or has heard of its shared removal.
    Removed {
        /// The stamp of the edit that has removed it, if the roster has that.
        edit: Option<HybridTime>,
    },
    /// The node has a view, which has never listed it. The views of others may list it.
    Unlisted {
        /// When it got the view.
        since: Duration,
        /// The stamp of its own put, if the view comes from that. Otherwise the members follow their edits.
        own_put: Option<HybridTime>,
    },
    /// The view has listed the node. A private removal does not change that.
    Listed {
        /// When it got the view, or came back after a removal.
        since: Duration,
        /// The stamp of the edit that has listed it, or `None` if its process has declared the group.
        edit: Option<HybridTime>,
    },
}

/// The last time in which a node was out of a group that it is in again. A node that was away meanwhile has heard of neither edit, so
/// no [`OwnMembership`] shows it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Interruption {
    /// The stamp of an edit that has left the node out. A stay with a lower stamp has ended.
    pub removed: HybridTime,
    /// The stamp of the edit that has listed it again, or `None` if its process has declared the group.
    pub returned: Option<HybridTime>,
}

impl OwnMembership {
    /// That of a node without a view.
    pub const NONE: OwnMembership = OwnMembership::Removed { edit: None };

    /// Returns when the membership began, unless the node has none.
    pub const fn since(self) -> Option<Duration> {
        match self {
            OwnMembership::Removed { .. } => None,
            OwnMembership::Unlisted { since, .. } | OwnMembership::Listed { since, .. } => Some(since),
        }
    }
}
