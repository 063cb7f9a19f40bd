//! What the simulation keeps about each node.

use std::{cell::Cell, rc::Rc, sync::Arc, time::Duration};

use chinwag_actors::handle::NodeHandle;

use super::{process::Process, server::Server};
use crate::skew::WallClock;

/// The state of a node.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum NodeState {
    Up,
    Paused,
    /// The process has ended, and its host refuses connections.
    Crashed,
    /// The host is gone, and nothing answers.
    Vanished,
}

impl NodeState {
    /// Whether the node has a process, running or paused.
    pub(crate) fn lives(self) -> bool {
        matches!(self, NodeState::Up | NodeState::Paused)
    }
}

pub(crate) struct NodeSlot {
    pub node: NodeHandle,
    pub process: Rc<Process>,
    pub server: Rc<Server>,
    pub clock: Arc<WallClock>,
    pub state: NodeState,
    /// Whether the process has ended by itself.
    pub has_stopped: bool,
    pub life: u32,
    /// The incarnation that the node states to others in this life.
    pub incarnation: u64,
    /// When the node entered the gossip of its group, or `None` if it has not yet. A node with a disk enters once.
    pub entered: Rc<Cell<Option<Duration>>>,
    pub past: Past,
}

/// What a node has of its earlier lives.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Past {
    /// The first life that the node remembers, and when that began.
    pub first_life: u32,
    pub since: Duration,
    /// How many messages of gossip the node may never run, because it ended while it ran them.
    pub skipped: u64,
    /// Those of them that it was running when it was killed.
    pub skipped_in_crashes: u64,
}
