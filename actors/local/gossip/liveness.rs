//! Observes gossip's requests and answers for signs of life: a request states its sender's incarnation, and an answer shows
//! that a peer is alive.
//!
//! Requests and answers are frequent and rarely change anything. They are checked against the shared state first, and the
//! membership actor gets a message only if something changes.

use std::{sync::Arc, time::Duration};

use chinwag_protocol::{
    call::{CallError, ErrorKind},
    identity::{Gid, Nid},
    life::LifeLimits,
    peer,
    swim::{Input, Statement, Status},
};

use super::{state::SharedMembership, wire};
use crate::{
    cluster::events::Event,
    wiring::{doors::Doors, messages::Inputs, state::NodeState},
};

/// What membership knows of the lives of nodes, for gossip, whose messages are numbered by life.
pub(crate) struct KnownLives(Option<SharedMembership>);

impl KnownLives {
    /// Returns which lives of other nodes this node accepts. Without membership, nothing shows whether its clock is right, so
    /// it accepts all.
    pub(crate) fn limits(&self, now: Duration) -> LifeLimits {
        let membership = self.0.as_ref().and_then(|membership| membership.try_borrow().ok());
        membership.map(|membership| membership.swim.life_limits(now)).unwrap_or_default()
    }

    /// Returns the life that a member states.
    pub(crate) fn of(&self, peer: &Nid) -> Option<u64> {
        let membership = self.0.as_ref()?.try_borrow().ok()?;
        let incarnation = membership.swim.incarnation_of(peer)?;
        (!incarnation.is_passive()).then_some(incarnation.life)
    }
}

/// Reports signs of life to the membership actor. Does nothing if membership is off.
#[derive(Clone)]
pub(crate) struct LivenessObserver {
    membership: Option<SharedMembership>,
    doors: Arc<Doors>,
}

impl LivenessObserver {
    pub(crate) fn new(membership: Option<SharedMembership>, doors: Arc<Doors>) -> LivenessObserver {
        LivenessObserver { membership, doors }
    }

    /// Returns what this node states about itself.
    pub(crate) fn statement(&self) -> Statement {
        let membership = self.membership.as_ref().and_then(|membership| membership.try_borrow().ok());
        membership.map(|membership| Statement { view: 0, ..membership.swim.statement() }).unwrap_or_default()
    }

    /// Returns whether a member lives, but answers this node only through others.
    pub(crate) fn answers_only_indirectly(&self, peer: &Nid) -> bool {
        let membership = self.membership.as_ref().and_then(|membership| membership.try_borrow().ok());
        membership.is_some_and(|membership| membership.swim.answers_only_indirectly(peer))
    }

    /// Tells the subscribers of an event of gossip.
    pub(crate) fn notify(&self, event: Event) {
        if let Some(membership) = self.membership.as_ref().and_then(|membership| membership.try_borrow().ok()) {
            membership.notify(event);
        }
    }

    /// Returns what membership knows of the lives of nodes.
    pub(crate) fn lives(&self) -> KnownLives {
        KnownLives(self.membership.clone())
    }

    /// Makes membership state the later life that gossip has taken.
    pub(crate) fn life_raised(&self) {
        if self.membership.is_some() {
            let doors = self.doors.clone();
            crate::runtime::task::spawn(async move {
                // Delivery fails if the node has ended.
                let _ = doors.ask_membership(Inputs::of([])).await;
            });
        }
    }

    /// Checks that a request does not come from another cluster, as far as its sender states one.
    ///
    /// # Errors
    /// The error for the sender if it belongs to another cluster.
    pub(crate) fn check_sender(&self, state: &NodeState, stated: &Statement, name: &str) -> Result<(), CallError> {
        let Some(mut membership) = self.membership.as_ref().and_then(|membership| membership.try_borrow_mut().ok())
        else {
            return Ok(());
        };
        membership.check_sender(state, stated, name, false)
    }

    /// Checks that a peer that asks for the rumors of a group may have them.
    ///
    /// # Errors
    /// The error for a peer that is no longer a member, and may not know that.
    pub(crate) fn check_reader(
        &self,
        state: &NodeState,
        peer: &Nid,
        stated: &Statement,
        gid: &Gid,
    ) -> Result<(), CallError> {
        let membership = self.membership.as_ref().and_then(|membership| membership.try_borrow().ok());
        let (peer, groups) = ((peer, stated.incarnation), state.groups.borrow());
        if membership.is_some_and(|membership| membership.list.withholds(peer, gid, &groups, &membership.swim)) {
            return Err(CallError::new(ErrorKind::UnknownGroup, format!("the sender is no longer a member of {gid}")));
        }
        Ok(())
    }

    /// Returns whether the membership takes this life of a peer to be over.
    pub(crate) fn has_ended(&self, peer: &Nid, life: u64) -> bool {
        let membership = self.membership.as_ref().and_then(|membership| membership.try_borrow().ok());
        membership.is_some_and(|membership| {
            matches!(membership.swim.status(peer), Some(Status::Failed | Status::Left))
                || membership.swim.incarnation_of(peer).is_some_and(|known| known.life > life)
        })
    }

    /// Reports how long a peer has taken to answer.
    pub(crate) fn note_round_trip(&self, took: Duration) {
        if let Some(mut membership) = self.membership.as_ref().and_then(|membership| membership.try_borrow_mut().ok()) {
            membership.swim.note_round_trip(took);
        }
    }

    /// Reports that a peer has sent a request with this statement.
    pub(crate) fn request_received(&self, peer: Nid, stated: Statement) {
        let incarnation = (!stated.is_passive()).then_some(stated.incarnation);
        let minds = |membership: &SharedMembership| Some(membership.try_borrow().ok()?.swim.minds(&peer, incarnation));
        if self.membership.as_ref().and_then(minds) != Some(true) {
            return;
        }
        let input = match incarnation {
            Some(_) => Input::Heard { peer, stated },
            None => Input::Answered(peer),
        };
        let doors = self.doors.clone();
        crate::runtime::task::spawn(async move {
            // Delivery fails if the node has ended.
            let _ = doors.ask_membership(Inputs::of([input])).await;
        });
    }

    /// Reports the reply of a peer, unless no node answered or a node of another cluster did.
    pub(crate) fn reply_received(&self, peer: Nid, reply: &peer::Reply) {
        let unanswered = |error: &CallError| !error.kind.is_answer() || wire::is_named(error, wire::STRANGER);
        // A peer that was just put is asked by the node whose turn it is, and not by each that enters a group through it.
        let status = self.membership.as_ref().and_then(|membership| membership.try_borrow().ok()?.swim.status(&peer));
        if status != Some(Status::Pending) && !reply.as_ref().is_err_and(unanswered) {
            self.request_received(peer, Statement::default());
        }
    }
}
