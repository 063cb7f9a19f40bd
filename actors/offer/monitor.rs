//! Whether the actor behind a [`RemoteRecipient`] still runs.

use std::{sync::atomic::Ordering, time::Duration};

use chinwag_protocol::{
    call::{Call, DEFAULT_DEADLINE, ErrorKind},
    identity::Gid,
    value::Value,
};

use super::{address::RemoteRecipient, receiver::RemoteMessage};
use crate::{
    cluster::providers::{is_unlisted, offer_key},
    wiring::caller::Caller,
};

/// How often a node is asked whether it still has an actor that was not offered under a name. A guess.
const INQUIRY: Duration = Duration::from_secs(1);

/// After how many such questions in a row without an answer a node that is no member counts as gone. A guess: each takes up to five
/// seconds, and a node that is only busy answers one of them.
const MAX_UNANSWERED: u32 = 3;

impl<M: RemoteMessage> RemoteRecipient<M> {
    /// Returns whether the actor runs, as far as this node knows. An actor that was not offered under a name counts as running until
    /// its node answers a message with the opposite, or [`closed`](RemoteRecipient::closed) has found out.
    ///
    /// ```
    /// # use chinwag_actors::example::*;
    /// # run(async |node, shop| {
    /// let total = node.recipient::<Total>(node.addr(), "inventory", "total");
    /// assert!(total.connected());
    /// node.withdraw("inventory").await?;
    /// assert!(!total.connected());
    /// # Ok(()) });
    /// ```
    pub fn connected(&self) -> bool {
        let Ok(caller) = self.caller() else { return false };
        match self.local(caller) {
            Some(local) if local.offered.is_withdrawn() => self.anew().connected(),
            Some(local) => local.offered.is_connected(),
            None if is_unlisted(self.to.service()) => !self.to.gone.load(Ordering::Relaxed),
            None => self.is_listed(caller),
        }
    }

    /// Returns whether the node of the actor is a member and says that it offers the actor.
    fn is_listed(&self, caller: &Caller) -> bool {
        let known = caller.doors().facts.known();
        let member = known.members.get(&self.node().key());
        member.is_some_and(|member| member.entries.contains_key(offer_key(self.to.service()).as_str()))
    }

    /// Waits until the actor has stopped or is no longer offered, or its node is gone. The membership decides whether a member is gone;
    /// any other node is gone once it has left several questions in a row unanswered.
    ///
    /// ```
    /// # use actix::{Actor, ActorContext, Context, Handler, Message};
    /// # use chinwag_actors::offer::Offer;
    /// # use serde::{Deserialize, Serialize};
    /// # #[derive(Message, Serialize, Deserialize)]
    /// # #[rtype(result = "()")]
    /// # struct Leave;
    /// # struct Guest;
    /// # impl Actor for Guest { type Context = Context<Guest>; }
    /// # impl Handler<Leave> for Guest {
    /// #     type Result = ();
    /// #     fn handle(&mut self, _: Leave, context: &mut Context<Guest>) { context.stop(); }
    /// # }
    /// # use chinwag_actors::{environment::Environment, node};
    /// # actix::System::new().block_on(async {
    /// # let node = node::start(Environment::isolated("127.0.0.1:8080".parse()?));
    /// # node.offer(Offer::new("guest", Guest.start()).handles::<Leave>("leave")).await?;
    /// let guest = node.recipient::<Leave>(node.addr(), "guest", "leave");
    /// assert!(guest.connected());
    /// guest.send(Leave).await?;
    /// guest.closed().await;
    /// assert!(!guest.connected());
    /// # Ok::<(), Box<dyn std::error::Error>>(()) }).unwrap();
    /// ```
    pub async fn closed(&self) {
        let Ok(caller) = self.caller() else { return };
        match self.local(caller) {
            // another actor may have its name by now
            Some(local) if local.offered.is_withdrawn() => return Box::pin(self.anew().closed()).await,
            Some(local) => return local.offered.withdrawn().await,
            None => {}
        }
        let doors = caller.doors();
        let (mut facts, mut groups) = (doors.facts.changes(), doors.group_changes.subscribe());
        let (mut was_listed, mut was_member, mut unanswered) = (false, false, 0);
        loop {
            facts.mark_unchanged();
            let (is_listed, is_member) = (self.is_listed(caller), self.is_on_a_member(caller, was_member).await);
            if doors.has_ended() {
                return;
            }
            if was_listed && !is_listed || was_member && !is_member {
                return self.to.gone.store(true, Ordering::Relaxed);
            }
            (was_listed, was_member) = (is_listed, is_member);
            // an actor that was not offered under a name, or a node that is no member
            if !is_listed {
                unanswered = match self.ask_whether_it_runs(caller).await {
                    Some(true) => 0,
                    Some(false) => return,
                    None => unanswered + 1,
                };
                // the membership decides whether a silent member is gone
                if unanswered >= MAX_UNANSWERED && !is_member {
                    return self.to.gone.store(true, Ordering::Relaxed);
                }
            }
            // an error means that this node has ended
            tokio::select! {
                biased;
                changed = facts.changed() => if changed.is_err() { return },
                changed = groups.changed() => if changed.is_err() { return },
                () = doors.clock.sleep(INQUIRY), if !is_listed => {}
            }
        }
    }

    /// Returns whether the node of the actor is a member, as far as a membership watches it. `before` is the last answer, which
    /// holds if this node cannot tell now.
    async fn is_on_a_member(&self, caller: &Caller, before: bool) -> bool {
        let is_watched = caller.doors().membership.is_some();
        is_watched && caller.members(&Gid::all()).await.map_or(before, |all| all.contains(&self.node().key()))
    }

    /// Asks the node whether it has the actor. Returns `None` if it does not answer, because it may still have it.
    async fn ask_whether_it_runs(&self, caller: &Caller) -> Option<bool> {
        // how long calls of the application may take says nothing of the node
        let caller = caller.on_its_own().with_deadline(DEFAULT_DEADLINE);
        let call = Call::new(Gid::local(), "routes", "get", vec![Value::from(self.to.service().as_str())]);
        let runs = match caller.call_on(self.node(), call).await {
            Err(why) if why.is_refusal() => false,
            Err(why) => match why.kind {
                ErrorKind::UnknownService | ErrorKind::Stopping => false,
                ErrorKind::DeadlineExceeded
                | ErrorKind::Interrupted
                | ErrorKind::Unreachable
                | ErrorKind::BadAnswer => return None,
                _ => true,
            },
            Ok(_) => true,
        };
        self.to.gone.store(!runs, Ordering::Relaxed);
        Some(runs)
    }
}
