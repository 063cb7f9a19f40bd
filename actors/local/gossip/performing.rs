//! Performs messages on this node.

use std::{future::Ready, time::Duration};

use chinwag_protocol::{
    PeerId as _,
    call::{Call, CallError, Client, ErrorKind, Reply, Rights},
    group::Group,
    identity::{Gid, Nid},
    peer::{Message, Method, Shared},
    rumor,
};
use tokio::{sync::oneshot, time::Instant};

use super::{actor::Gossip, outcomes::PendingOutcome};
use crate::{arguments, doors::Doors, providers::name_in};

/// How long a message is tried again while the node is too busy to perform it.
const RETRY_TIME: Duration = Duration::from_secs(60);

/// The pause before a message is tried again.
const RETRY_PAUSE: Duration = Duration::from_millis(50);

impl Gossip {
    /// Returns the client to which a rumor's origin is charged. Reference nodes do not identify themselves, and anybody can make up
    /// origins, so all that are no members share one client.
    pub(super) fn origin(&self, id: &rumor::Id<Nid>, members: &Group) -> Client {
        match id {
            rumor::Id::Numbered { origin, .. } if *origin == self.state.nid => Client::NODE,
            rumor::Id::Numbered { origin, .. } if members.contains(origin) => Client::origin(origin.bits()),
            rumor::Id::Numbered { .. } | rumor::Id::Opaque(_) => Client::origin(0),
        }
    }

    /// Performs a message of another node. On a node that remembers what it performs, this waits until the message is stored as
    /// seen, so that it is not performed again after a crash.
    pub(super) fn perform_received(&self, origin: Client, gid: &Gid, message: &Shared) -> oneshot::Receiver<Reply> {
        let rights = self.state.settings.rumors;
        match &self.state.saving {
            // the message is then marked as seen in any case
            Some(saving) if !saving.is_frozen() => {
                let call = self.call_in(gid, message, rights);
                // requests of the protocols can be performed twice
                let is_idempotent = call.as_ref().is_ok_and(Call::is_protocol);
                let saved = (!is_idempotent).then(|| saving.saved());
                self.perform_call(origin, message.memory_bytes(), call, saved)
            }
            _ => self.perform(origin, gid, message, rights),
        }
    }

    /// Performs a message on this node with these rights, in a task of its own, when it is the message's turn.
    pub(super) fn perform(
        &self,
        origin: Client,
        gid: &Gid,
        message: &Shared,
        rights: Rights,
    ) -> oneshot::Receiver<Reply> {
        // Admission is checked now, because a message that arrived before the node was told to stop is still performed.
        let admitted = |call| self.caller.doors().check_admits(&call).map(|()| call);
        let call = self.call_in(gid, message, rights).and_then(admitted);
        self.perform_call(origin, message.memory_bytes(), call, None::<Ready<()>>)
    }

    /// Returns the call that performs a message of a group on this node. An actor that the node offers in this group comes before one
    /// that it offers everywhere.
    fn call_in(&self, gid: &Gid, message: &Message, rights: Rights) -> Result<Call, CallError> {
        let (mut call, offers) = (to_call(message, rights)?, &self.caller.doors().offers);
        if call.gid.is_local()
            && !offers.is_empty()
            && let Some(offered) = offers.find(&name_in(gid, &call.service))
        {
            call.service = offered.name.clone();
        }
        Ok(call)
    }

    fn perform_call(
        &self,
        origin: Client,
        bytes: usize,
        call: Result<Call, CallError>,
        saved: Option<impl Future<Output = ()> + 'static>,
    ) -> oneshot::Receiver<Reply> {
        let mut performed = self.shared.performs.add(origin, bytes);
        let doors = self.caller.doors().clone();
        let counted = self.state.saving.as_ref().filter(|_| call.as_ref().is_ok_and(|call| !call.is_protocol()));
        let performing = counted.map(|saving| saving.perform());
        let (sender, receiver) = oneshot::channel();
        crate::task::spawn(async move {
            let _performing = performing;
            if let Some(saved) = saved {
                saved.await;
            }
            performed.turn().await;
            let outcome = match call {
                Ok(call) => perform(&doors, call).await,
                Err(error) => Err(error),
            };
            if let Err(why) = &outcome {
                log::debug!(target: "chinwag::gossip", cause:% = why; "a message was performed and failed: {why}");
            }
            drop(performed);
            // Most receivers are dropped, because only the message's sender waits for the outcome.
            let _ = sender.send(outcome);
        });
        receiver
    }

    /// Keeps the outcomes of messages from reference nodes, until the sender's own request asks for them.
    pub(super) fn keep_outcomes(&self, gid: &Gid, performed: Vec<PendingOutcome>) {
        for PendingOutcome { id, outcome } in performed {
            if let rumor::Id::Opaque(text) = &id {
                self.shared.outcomes.borrow_mut().keep(gid, text, outcome, self.state.now());
            }
        }
    }
}

/// Performs a call. Tries again while the node is `Busy`, which promises that the call was not performed.
async fn perform(doors: &Doors, call: Call) -> Reply {
    let (began, clock) = (Instant::now(), doors.clock);
    loop {
        let outcome = doors.perform_message(call.clone()).await;
        match outcome {
            Err(busy) if busy.kind == ErrorKind::Busy && clock.since(began) < RETRY_TIME => {
                clock.sleep(RETRY_PAUSE).await;
            }
            outcome => return outcome,
        }
    }
}

/// Returns the call that performs a message on this node, with these rights at the most.
pub(super) fn to_call(message: &Message, rights: Rights) -> Result<Call, CallError> {
    let arguments = arguments::elements("gossip.send", &message.arguments)?;
    let mut call = Call::new(message.remote.gid.clone(), &*message.remote.service, &*message.remote.method, arguments);
    // Rumors carry the news of membership. They make no other requests of the protocols, because nobody could check their sender.
    let is_news = call.is_protocol() && Method::of_name(&call.method).is_none();
    call.context.rights = rights.and(message.rights).and(if is_news { Rights::ALL } else { Rights::TOOL });
    Ok(call)
}
