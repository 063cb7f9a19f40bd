//! Leaving the cluster, entering it again, and removing a member that cannot leave by itself.

use actix::{Context, ResponseFuture};
use chinwag_protocol::{call::CallError, identity::NodeAddr, member_list::Removal, swim::Input, value::Value};
use tokio::time::timeout_at;

use super::actor::{FAREWELL, Membership};

impl Membership {
    /// Leaves. Completes when the first peers have the farewell, at the latest after [`FAREWELL`].
    pub(super) fn leave(&mut self, context: &mut Context<Membership>) -> ResponseFuture<()> {
        self.membership.borrow_mut().end_tasks();
        self.membership.borrow_mut().settling.leave();
        self.membership.borrow().owned.standing.set_joined(false);
        self.drive([Input::Leave], context);
        let farewell = self.membership.borrow_mut().farewell.take();
        let deadline = self.state.clock.after(FAREWELL);
        Box::pin(async move {
            if let Some(farewell) = farewell {
                // Peers that are slower get the farewell from other peers.
                let _ = timeout_at(deadline, farewell).await;
            }
        })
    }

    /// Takes part again if this node has left. The members put it back into the groups that it left.
    pub(super) fn rejoin(&mut self, context: &mut Context<Membership>) {
        if self.membership.borrow().swim.has_left() && !self.membership.borrow().ended {
            self.drive([Input::Start], context);
            self.resume_joining();
        }
    }

    /// Removes a node from every group of this node, as if it had left.
    pub(super) fn remove(&mut self, node: &Value, context: &mut Context<Membership>) -> Result<(), CallError> {
        let rejected = |why: &dyn std::fmt::Display| CallError::argument("membership.remove", 1, "node", why);
        let peer = NodeAddr::from_value(node).map_err(|why| rejected(&why))?.key();
        if peer == self.state.nid {
            return Err(rejected(&"it is this node itself, which leaves by membership.leave"));
        }
        let shared = self.membership.clone();
        let mut membership = shared.borrow_mut();
        self.apply_inputs(&mut membership, []);
        let outputs = membership.swim.force_leave(self.state.now(), peer);
        self.carry_out_all(&mut membership, outputs);
        // a peer that had failed, or was removed from `all` alone, causes no event
        if let Some(incarnation) = membership.swim.incarnation_of(&peer) {
            membership.dismiss(&peer, Removal::Left { life: incarnation.life });
        }
        self.finish(&mut membership, context);
        Ok(())
    }
}
