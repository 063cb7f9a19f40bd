//! Puts the rumors that this node has to perform into its [inbox](crate::dispatch::inbox).
//!
//! A node with a folder for its state stores a rumor as seen just before it runs. If the node ends earlier, the next process obtains the
//! rumor from a peer. If it crashes later, the next process counts the rumor as skipped, and does not perform it again.

use chinwag_protocol::{
    call::{Call, CallError, Client, Reply, Rights},
    identity::{Gid, Nid},
    peer::{Message, Method},
    rumor, value,
};
use tokio::sync::oneshot;

use super::{actor::Gossip, group::GroupGossip, outcomes::PendingOutcome};
use crate::{
    dispatch::inbox::Accepted,
    persistence::saving::Performing,
    request::{Source, arguments},
    runtime::errors::stopping,
    telemetry::reports::MessageKind,
};

impl Gossip {
    /// Performs a message of another node.
    pub(super) fn perform_received(
        &self,
        origin: Client,
        (gid, group): (&Gid, &mut GroupGossip),
        id: &rumor::Id<Nid>,
        message: &Message,
    ) -> oneshot::Receiver<Reply> {
        let call = match to_call(message, self.state.settings.rumors) {
            Ok(call) => call,
            Err(why) => {
                let name = format_args!("{}.{}", message.remote.service, message.remote.method);
                self.caller.doors().reports.message_failed(MessageKind::Rumor, &name, &why);
                return refused(why);
            }
        };
        // news of membership can be performed twice, and need not be stored first
        let saving = self.state.saving.clone().filter(|saving| !call.is_protocol() || saving.is_frozen());
        let Some(saving) = saving else { return self.perform(origin, gid, message, call, None) };
        group.postpone(id);
        if saving.is_frozen() {
            // it is never stored as seen, so it is left to the next process
            return self.perform(origin, gid, message, call, None);
        }
        saving.postpone();
        let (shared, of, id) = (self.shared.clone(), gid.clone(), id.clone());
        self.inbox.add(accepted(origin, gid, message, call), async move {
            let performing = shared.reserve(&of, &id, &saving).ok_or_else(|| stopping(&"this message"))?;
            saving.saved().await;
            Ok(performing)
        })
    }

    /// Performs a message that this node has sent, which makes this call.
    pub(super) fn perform_own(&self, gid: &Gid, message: &Message, call: Call) -> oneshot::Receiver<Reply> {
        let counted = self.state.saving.as_ref().filter(|_| !call.is_protocol()).map(|saving| {
            // the rumor may wait for its actor, so its count goes to the disk at once
            drop(saving.saved());
            saving.perform()
        });
        self.perform(Client::NODE, gid, message, call, counted)
    }

    /// Performs a message that is not stored first, unless the node is stopping now. Earlier messages are still performed then.
    fn perform(
        &self,
        origin: Client,
        gid: &Gid,
        message: &Message,
        call: Call,
        counted: Option<Performing>,
    ) -> oneshot::Receiver<Reply> {
        match self.caller.doors().check_admits(Source::Handle, &call) {
            Ok(()) => self.inbox.add(accepted(origin, gid, message, call), std::future::ready(Ok(counted))),
            Err(why) => refused(why),
        }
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

/// Returns the outcome of a rumor that does not reach the inbox.
fn refused(why: CallError) -> oneshot::Receiver<Reply> {
    let (outcome, receiver) = oneshot::channel();
    drop(outcome.send(Err(why)));
    receiver
}

/// Returns a rumor as the inbox takes it. Its call can take more memory than its message, because the arguments share nothing.
fn accepted(origin: Client, gid: &Gid, message: &Message, call: Call) -> Accepted {
    let bytes = message.memory_bytes().max(value::memory_bytes(&call.arguments));
    Accepted { call, rumor_of: Some(gid.clone()), origin, bytes }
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
