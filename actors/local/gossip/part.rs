//! Gossip as a [`Part`] of the node's lifecycle.

use std::{rc::Rc, sync::Arc};

use super::state::GossipState;
use crate::{
    dispatch::inbox::Inbox,
    lifecycle::Part,
    wiring::{doors::Doors, state::NodeState},
};

/// Gossip as a part of the node's lifecycle.
#[allow(dead_code)]
pub(crate) struct GossipPart {
    pub state: Rc<NodeState>,
    pub doors: Arc<Doors>,
    pub gossip: Rc<GossipState>,
    pub inbox: Rc<Inbox>,
}

impl Part for GossipPart {}
