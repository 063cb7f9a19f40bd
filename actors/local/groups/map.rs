//! [`GroupMap`]: the only way to change the rosters, and with them the views.
//!
//! Operators change them through the actor of this folder. The membership passes its verdicts in at once: a message could let a call
//! find a member that the node has already declared dead.

use std::{
    cell::{Cell, Ref},
    rc::Rc,
    sync::Arc,
};

use chinwag_protocol::{
    call::CallError,
    group::Groups,
    identity::NodeAddr,
    roster::{Rosters, ServiceChanges},
    swim::ClusterId,
};
use futures_util::future::join_all;

use crate::{
    runtime::owner::{Owner, Published, PublishedToAll},
    wiring::{
        addresses::Addresses,
        group_changes::GroupChanges,
        messages::{Enter, Reconcile},
        node_clock::NodeClock,
    },
};

/// The owner of the rosters and the views.
pub(crate) struct GroupMap {
    views: Owner<PublishedToAll<Groups>>,
    rosters: Owner<Published<Rosters>>,
    changes: Arc<GroupChanges>,
    clock: Rc<NodeClock>,
    /// The cluster of the node that has ordered the last edit, until the membership has looked at its members.
    pub(crate) offered_cluster: Cell<Option<ClusterId>>,
}

impl GroupMap {
    pub(crate) fn new(views: Groups, rosters: Rosters, changes: Arc<GroupChanges>, clock: Rc<NodeClock>) -> GroupMap {
        GroupMap {
            views: PublishedToAll::owned(views),
            rosters: Published::owned(rosters),
            changes,
            clock,
            offered_cluster: Cell::default(),
        }
    }

    /// Returns the views for those that read them.
    pub(crate) fn publish_views(&self) -> Arc<PublishedToAll<Groups>> {
        self.views.publish()
    }

    /// Returns the rosters for those that read them.
    pub(crate) fn publish_rosters(&self) -> Arc<Published<Rosters>> {
        self.rosters.publish()
    }

    pub(crate) fn rosters(&self) -> Ref<'_, Rosters> {
        self.rosters.borrow()
    }

    /// Gives the rosters an input, and reports it if they have changed.
    pub(crate) fn change<T>(&self, input: impl FnOnce(&mut Rosters, &mut Groups) -> T) -> T {
        let mut rosters = self.rosters.borrow_mut();
        let version = rosters.version();
        rosters.set_time(self.clock.uptime(), self.clock.read());
        let output = input(&mut rosters, &mut self.views.borrow_mut());
        if rosters.version() != version {
            self.changes.report();
        }
        output
    }

    /// Takes what the services of the groups have yet to [follow].
    pub(crate) fn take_service_changes(&self) -> ServiceChanges {
        self.rosters.borrow_mut().take_service_changes()
    }
}

/// Starts and ends the services of groups, and tells gossip of those that this node has come into or was removed from.
pub(crate) async fn follow(
    actors: Arc<Addresses>,
    changes: ServiceChanges,
    through: Option<NodeAddr>,
) -> Result<(), CallError> {
    for (gid, why) in changes.refused {
        log::error!(target: "chinwag::groups", cause:% = why; "this node cannot hold the group {gid} as it was put: {why}");
    }
    for gid in changes.replaced {
        actors.lifecycle.deliver(Reconcile(gid)).await?;
    }
    // If the gossip actor panics, its replacement enters the groups.
    join_all(changes.entered.into_iter().map(|gid| actors.gossip.deliver(Enter { gid, through: through.clone() })))
        .await;
    Ok(())
}
