//! Performs messages on this node.
//!
//! ```text
//! it arrives   -> waits for its turn, and until the node has its services
//!              -> is stored as seen, on a node that remembers what it performs
//!              -> is performed
//! ```
//!
//! If the node ends in the first step, the next process obtains the message from a peer. If it crashes later, the next process counts
//! the message as skipped, and does not perform it again.

use std::{future::ready, time::Duration};

use chinwag_protocol::{
    call::{Call, CallError, Client, ErrorKind, Reply, Rights},
    identity::{Gid, Nid},
    peer::{Message, Method},
    rumor, value,
};
use tokio::{sync::oneshot, time::Instant};

use super::{actor::Gossip, group::GroupGossip, outcomes::PendingOutcome};
use crate::{
    cluster::providers::name_in, limits::performs::Performed, persistence::saving::Performing, request::arguments,
    runtime::errors::stopping, wiring::doors::Doors,
};

/// How long a message is tried again while the node is too busy to perform it.
const RETRY_TIME: Duration = Duration::from_secs(60);

/// The pause before a message is tried again.
const RETRY_PAUSE: Duration = Duration::from_millis(50);

impl Gossip {
    /// Performs a message of another node.
    pub(super) fn perform_received(
        &self,
        origin: Client,
        (gid, group): (&Gid, &mut GroupGossip),
        id: &rumor::Id<Nid>,
        message: &Message,
    ) -> oneshot::Receiver<Reply> {
        let call = to_call(message, self.state.settings.rumors);
        let performed = self.state.performs.add(origin, memory_bytes(message, call.as_ref().ok()));
        let saving = self.state.saving.clone();
        let call = match &saving {
            Some(saving) if saving.is_frozen() => {
                // it is never stored as seen, so it is left to the next process
                group.postpone(id);
                call.and_then(|call| if call.is_protocol() { Ok(call) } else { Err(stopping(&call)) })
            }
            // A node that still stores what it sees performs it, even if another thread has just told it to stop.
            Some(_) => call,
            None => call.and_then(|call| self.admit(call)),
        };
        let call = match call {
            Ok(call) if !call.is_protocol() => call,
            // news of membership needs no service, and can be performed twice
            call => return self.perform(gid, performed, ready(call.map(|call| (call, None)))),
        };
        let starting = self.shared.starting();
        let waits = starting.is_some() || !performed.has_turn();
        if let Some(saving) = saving.as_ref().filter(|_| waits) {
            saving.postpone();
            group.postpone(id);
        }
        let mut performing = saving.as_ref().filter(|_| !waits).map(|saving| saving.perform());
        let (shared, of, id) = (self.shared.clone(), gid.clone(), id.clone());
        self.perform(gid, performed, async move {
            if let Some(mut starting) = starting {
                // nothing is sent, so the wait ends when the channel closes
                let _ = starting.changed().await;
            }
            let Some(saving) = saving else { return Ok((call, None)) };
            if waits {
                performing = Some(shared.reserve(&of, &id, &saving).ok_or_else(|| stopping(&call))?);
            }
            saving.saved().await;
            Ok((call, performing))
        })
    }

    /// Performs a message that this node has sent, which makes this call.
    pub(super) fn perform_own(&self, gid: &Gid, message: &Message, call: Call) -> oneshot::Receiver<Reply> {
        let performed = self.state.performs.add(Client::NODE, memory_bytes(message, Some(&call)));
        let counted = self.state.saving.as_ref().filter(|_| !call.is_protocol());
        self.perform(gid, performed, ready(self.admit(call).map(|call| (call, counted.map(|saving| saving.perform())))))
    }

    /// Checks that the node is not stopping. This happens when a message arrives, so that earlier messages are still performed.
    fn admit(&self, call: Call) -> Result<Call, CallError> {
        self.caller.doors().check_admits(&call).map(|()| call)
    }

    /// Performs a message in a task of its own. When it is the message's turn, `prepared` provides its call.
    fn perform(
        &self,
        gid: &Gid,
        mut performed: Performed,
        prepared: impl Future<Output = Result<(Call, Option<Performing>), CallError>> + 'static,
    ) -> oneshot::Receiver<Reply> {
        let (doors, gid) = (self.caller.doors().clone(), gid.clone());
        let (sender, receiver) = oneshot::channel();
        crate::runtime::task::spawn(async move {
            performed.turn().await;
            let outcome = match prepared.await {
                Ok((call, _performing)) => perform(&doors, &gid, call).await,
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

/// Returns how much memory a message takes while it is performed. Its call can take more, because the arguments share nothing.
fn memory_bytes(message: &Message, call: Option<&Call>) -> usize {
    message.memory_bytes().max(call.map_or(0, |call| value::memory_bytes(&call.arguments)))
}

/// Performs the call of a message in a group. Tries again while the node is `Busy`, which promises that the call was not performed.
async fn perform(doors: &Doors, gid: &Gid, mut call: Call) -> Reply {
    // an actor that the node offers in this group comes before one that it offers everywhere
    if call.gid.is_local()
        && !doors.offers.is_empty()
        && let Some(offered) = doors.offers.find(&name_in(gid, &call.service))
    {
        call.service = offered.name.clone();
    }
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
