//! [`Sightings`]: what a subscriber on each node has seen of its views and of its members.

use std::{
    cell::RefCell,
    collections::{BTreeMap, BTreeSet},
    time::Duration,
};

use chinwag_actors::{handle::NodeHandle, prelude::Event};
use chinwag_protocol::{identity::Gid, swim::Incarnation};

use crate::{checks::timeline::ProcessId, network::address};

/// A view, which lasts until the next one of its node.
#[derive(Clone, Debug)]
pub(crate) struct Sighting {
    pub at: Duration,
    pub life: u32,
    /// It is empty if the node does not know the group.
    pub members: BTreeSet<usize>,
}

/// What a node has reported of a peer.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Fate {
    Present,
    Failed,
    Left,
}

/// An event of membership.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Notice {
    pub at: Duration,
    pub observer: ProcessId,
    pub peer: usize,
    pub incarnation: Incarnation,
    pub fate: Fate,
}

/// The views that each node has had of one group, in the order of time.
pub(crate) type GroupSightings = BTreeMap<usize, Vec<Sighting>>;

#[derive(Debug, Default)]
pub(crate) struct Sightings {
    pub views: RefCell<BTreeMap<Gid, GroupSightings>>,
    pub notices: RefCell<Vec<Notice>>,
}

impl Sightings {
    /// Notes a node's view of a group, if it has changed.
    pub(crate) fn note_view(&self, at: Duration, (viewer, life): ProcessId, node: &NodeHandle, gid: &Gid) {
        let view = node.view(gid).unwrap_or_default();
        let members = view.iter().filter_map(|(_, member)| address::index(&member.node)).collect();
        let mut views = self.views.borrow_mut();
        let views = views.entry(gid.clone()).or_default().entry(viewer).or_default();
        if views.last().is_none_or(|last| last.life != life || last.members != members) {
            views.push(Sighting { at, life, members });
        }
    }

    pub(crate) fn note_event(&self, at: Duration, observer: ProcessId, node: &NodeHandle, event: &Event) {
        let (about, fate) = match event {
            Event::GroupChanged { gid } => return self.note_view(at, observer, node, gid),
            Event::Joined(peer) | Event::Rejoined(peer) => (peer, Fate::Present),
            Event::Failed { peer, .. } => (peer, Fate::Failed),
            Event::Left(peer) => (peer, Fate::Left),
            _ => return,
        };
        if let Some(peer) = address::index(&about.node) {
            self.notices.borrow_mut().push(Notice { at, observer, peer, incarnation: about.incarnation, fate });
        }
    }
}
