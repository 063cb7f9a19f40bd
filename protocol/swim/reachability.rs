//! Whether other nodes reach this one.
//!
//! A machine whose address has changed still reaches its members, and learns from their answers that they accuse it. If it contradicted
//! them, they would list a member on which every call times out. It therefore holds its refutation back until a probe reaches it.
//! Accusers probe and tell the accused directly, so a node that can be reached does not wait for long.
//!
//! A new process at the address of a removed member may be out of reach from its start, as while a name server still has its former IP
//! address. Its own requests therefore only make a member call it back, and its answer makes it a member again.

use std::time::Duration;

use super::interface::Output;
use super::machine::Swim;
use super::standing::{Claim, Status, Update};
use crate::peer_id::PeerId;

/// For how many periods a probe shows that this node can be reached. A guess: its neighbours probe it several times in that time, and
/// a verdict takes longer.
const REACHED_FOR: u32 = 3;

impl<P: PeerId> Swim<P> {
    /// Notes that a probe has reached this node, and refutes the accusation that has waited for that. A machine that is never told so
    /// holds nothing back.
    #[must_use = "the outputs are the protocol"]
    pub fn note_reached(&mut self, now: Duration) -> Vec<Output<P>> {
        self.reachability.reached = Some(now);
        if let Some((_, accusation)) = self.reachability.unrefuted.take() {
            self.learn_of_self(now, accusation);
        }
        std::mem::take(&mut self.outbox)
    }

    /// Returns whether this node has known of an accusation for some periods, and no probe has reached it since.
    pub fn is_out_of_reach(&self, now: Duration) -> bool {
        self.reachability.unrefuted.is_some_and(|(since, _)| now > since + self.config.probe_interval * REACHED_FOR)
    }

    /// Returns whether any probe has reached this process.
    pub fn was_reached(&self) -> bool {
        self.asking.first_probed.is_some()
    }

    /// Returns whether a peer that says this of itself in a request has to answer a probe before it is listed.
    pub(super) fn needs_call_back(&self, update: &Update<P>) -> bool {
        let has_restarted = self.find(&update.peer).is_some_and(|member| {
            matches!(member.status(), Status::Failed | Status::Left)
                && update.incarnation.life > member.incarnation.life
        });
        has_restarted && update.claim == Claim::Alive && self.reachability.reached.is_some()
    }

    /// Keeps an accusation of this node for later if no probe has reached it lately. Returns whether it has kept it.
    pub(super) fn postpones_refutation(&mut self, now: Duration, accusation: Update<P>) -> bool {
        let lasts = self.config.probe_interval * REACHED_FOR;
        let is_unreached = self.reachability.reached.is_some_and(|reached| now > reached + lasts);
        if !is_unreached || !matches!(accusation.claim, Claim::Suspect | Claim::Dead) {
            return false;
        }
        let (_, kept) = self.reachability.unrefuted.get_or_insert((now, accusation));
        *kept = accusation.max(*kept);
        true
    }
}
