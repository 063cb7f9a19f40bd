//! What all threads know of a node's peers: [`ClusterView`] and [`PeerTraffic`]. Neither can send a message.

use std::sync::Arc;

use chinwag_protocol::{group::Groups, identity::Nid, path::Paths};

use super::{group_changes::GroupChanges, outboxes::Outboxes, standing::OwnStanding};
use crate::{
    cluster::{calls::Calls, facts::Facts, zone_meter::ZoneMeter},
    runtime::owner::PublishedToAll,
};

/// What the membership and the map of groups publish.
pub(crate) struct ClusterView {
    /// What the members say of themselves.
    pub facts: Arc<Facts>,
    /// The members of the groups, so that a message gets its member on its sender's thread.
    pub views: Arc<PublishedToAll<Groups>>,
    /// Reports that the map of groups may have changed.
    pub group_changes: Arc<GroupChanges>,
    pub standing: Arc<OwnStanding>,
}

/// What this node has under way to its peers, and how they respond.
pub(crate) struct PeerTraffic {
    /// What the node knows of the way to each peer.
    pub paths: Arc<Paths<Nid>>,
    /// The one-way messages and typed rumors that have yet to leave.
    pub outboxes: Outboxes,
    pub calls: Calls,
    pub zone_meter: Arc<ZoneMeter>,
}
