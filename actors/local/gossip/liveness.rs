//! Observes gossip's requests and answers for signs of life: a request states its sender's incarnation, and an answer shows
//! that a peer is alive.
//!
//! Requests and answers are frequent and rarely change anything. They are checked against the state that the membership publishes, and
//! its actor gets a message only if something changes. The membership reads of gossip only its hashes, which need none of this, so the
//! state is never being changed while gossip reads it.

use std::{cell::Ref, sync::Arc, time::Duration};

use chinwag_protocol::{
    call::{CallError, ErrorKind},
    identity::{Gid, Nid, NodeAddr},
    peer,
    swim::{Input, Relation, Statement, Status},
};
use futures_util::FutureExt as _;

use crate::{
    local::membership::{MembershipState, PublishedMembership, wire},
    runtime::task::spawn,
    wiring::{
        addresses::MembershipAddress,
        messages::{Inputs, Observed},
        state::NodeState,
    },
};

/// Reports signs of life to the membership actor. Does nothing if membership is off.
#[derive(Clone)]
pub(crate) struct LivenessObserver {
    pub membership: Option<PublishedMembership>,
    pub address: Option<Arc<dyn MembershipAddress>>,
}

impl LivenessObserver {
    fn read(&self) -> Option<Ref<'_, MembershipState>> {
        self.membership.as_ref().map(|membership| membership.borrow())
    }

    fn report(&self, observed: Observed) {
        if let Some(membership) = &self.address {
            // Delivery fails if the node has ended.
            spawn(membership.deliver(observed).map(drop));
        }
    }

    /// Returns what this node states about itself.
    pub(super) fn statement(&self) -> Statement {
        self.read().map(|membership| Statement { view: 0, ..membership.swim().statement() }).unwrap_or_default()
    }

    /// Checks that a request does not come from another cluster, as far as its sender states one.
    ///
    /// # Errors
    /// The error for the sender if it belongs to another cluster.
    pub(super) fn check_sender(
        &self,
        state: &NodeState,
        from: Option<Nid>,
        stated: &Statement,
        name: &str,
    ) -> Result<(), CallError> {
        let Some(membership) = self.read() else { return Ok(()) };
        let swim = membership.swim();
        let merges =
            swim.relation(stated, false) == Relation::Stranger && from.is_some_and(|from| swim.merges(&from, stated));
        membership.check_cluster(state, stated, name, merges)?;
        if merges || swim.learns_cluster(stated) {
            self.report(Observed::Cluster(*stated));
        }
        Ok(())
    }

    /// Checks that a peer that asks for the rumors of a group may have them.
    ///
    /// # Errors
    /// The error for a peer that is no longer a member, and may not know that.
    pub(super) fn check_reader(
        &self,
        state: &NodeState,
        peer: &Nid,
        stated: &Statement,
        gid: &Gid,
    ) -> Result<(), CallError> {
        let Some(membership) = self.read() else { return Ok(()) };
        if state.groups.borrow().lists(gid, peer) {
            return Ok(());
        }
        let known = membership.swim().incarnation_of(peer);
        let has_left = membership.swim().status(peer) == Some(Status::Left) && known == Some(stated.incarnation);
        if has_left || state.rosters.borrow().has_removed(gid, peer) {
            return Err(CallError::new(ErrorKind::UnknownGroup, format!("the sender is no longer a member of {gid}")));
        }
        Ok(())
    }

    /// Returns whether a peer has said farewell.
    pub(super) fn has_left(&self, peer: &Nid) -> bool {
        self.read().is_some_and(|membership| membership.swim().status(peer) == Some(Status::Left))
    }

    /// Returns the address of a peer that has failed.
    pub(super) fn last_address(&self, peer: &Nid) -> Option<NodeAddr> {
        let membership = self.read()?;
        let address = membership.address(peer)?;
        let has_failed = membership.swim().status(peer) == Some(Status::Failed);
        has_failed.then(|| address.clone())
    }

    /// Returns whether another node than this peer is suspected, or has failed since that time. It may be behind a partition.
    pub(super) fn misses_another(&self, peer: &Nid, since: Duration) -> bool {
        self.read().is_some_and(|membership| {
            membership.swim().peers().filter(|(other, ..)| other != peer).any(|(other, status, _)| {
                status == Status::Suspect || status == Status::Failed && membership.swim().since(&other) >= Some(since)
            })
        })
    }

    /// Reports how long a peer has taken to answer.
    pub(super) fn note_round_trip(&self, took: Duration) {
        self.report(Observed::RoundTrip(took));
    }

    /// Reports that a peer has sent a request with this statement.
    pub(super) fn request_received(&self, peer: Nid, stated: Statement) {
        let incarnation = (!stated.is_passive()).then_some(stated.incarnation);
        if self.read().is_some_and(|membership| membership.swim().minds(&peer, incarnation)) {
            let input = incarnation.map_or(Input::Answered(peer), |_| Input::Heard { peer, stated });
            self.report(Observed::Inputs(Inputs::of([input])));
        }
    }

    /// Reports the reply of a peer, unless no node answered or a node of another cluster did.
    pub(super) fn reply_received(&self, peer: Nid, reply: &peer::Reply) {
        let unanswered = |error: &CallError| !error.is_sign_of_life() || wire::is_named(error, wire::STRANGER);
        // A peer that was just put is asked by the node whose turn it is, and not by each that enters a group through it.
        let status = self.read().and_then(|membership| membership.swim().status(&peer));
        if status != Some(Status::Pending) && !reply.as_ref().is_err_and(unanswered) {
            self.request_received(peer, Statement::default());
        }
    }
}
