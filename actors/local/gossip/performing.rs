//! Puts the rumors that this node has to perform into its [inbox](crate::dispatch::inbox).
//!
//! A node with a folder for its state stores a rumor as seen just before it runs. If the node ends earlier, the next process obtains the
//! rumor from a peer. If it crashes later, the next process counts the rumor as skipped, and does not perform it again.

use chinwag_protocol::{
    PeerId as _,
    call::{Call, CallError, Client, ErrorKind, Reply, Rights},
    identity::Gid,
    link::posts::Letter,
    peer::{Bundle, Message, Method},
    rumor,
    value::Value,
};
use tokio::sync::oneshot;

use super::{actor::Gossip, flow::NewRumor, group::GroupGossip, outcomes::PendingOutcome};
use crate::{
    dispatch::inbox::{Accepted, Begin},
    request::{Source, arguments},
    runtime::errors::stopping,
    telemetry::reports::MessageKind,
};

impl Gossip {
    /// Performs a rumor of another node.
    pub(super) fn perform_received(&self, origin: Client, (gid, group): (&Gid, &mut GroupGossip), rumor: NewRumor) {
        let NewRumor { id, message, outcome, held_back } = rumor;
        let (call, letters) = match to_call(&message, self.state.settings.rumors) {
            Ok(calls) => calls,
            Err(why) => {
                group.reserve(&id);
                return self.refuse(&message, why, outcome);
            }
        };
        // news of membership can be performed twice, and need not be stored first
        let saving = self.state.saving.clone().filter(|saving| !call.is_protocol() || saving.is_frozen());
        let admitted =
            if held_back.is_some() { Ok(()) } else { self.caller.doors().check_admits(Source::Handle, &call) };
        let accepted = accepted(origin, (id.origin().map_or(0, |origin| origin.bits()), gid), &message, call, letters);
        if saving.is_some() {
            group.postpone(&id);
        }
        // A rumor that a stopping node never stores as seen is left to the next process. Earlier ones are still performed.
        match (saving.filter(|saving| !saving.is_frozen()), admitted) {
            (Some(saving), _) => {
                saving.postpone();
                let (shared, gid, count) = (self.shared.clone(), gid.clone(), accepted.count());
                let begin = async move {
                    let mut performing =
                        vec![shared.reserve(&gid, &id, &saving).ok_or_else(|| stopping(&"this message"))?];
                    performing.resize_with(count, || saving.perform());
                    saving.saved().await;
                    Ok(performing)
                };
                self.inbox.add(accepted, Some(Box::pin(begin)), outcome);
            }
            (None, Ok(())) => self.inbox.add(accepted, None, outcome),
            (None, Err(why)) => drop(outcome.send(Err(why))),
        }
    }

    /// Performs a message that this node has sent, which makes this call.
    pub(super) fn perform_own(
        &self,
        gid: &Gid,
        message: &Message,
        call: Call,
        letters: Option<Vec<Letter>>,
    ) -> oneshot::Receiver<Reply> {
        let (outcome, receiver) = oneshot::channel();
        if let Err(why) = self.caller.doors().check_admits(Source::Handle, &call) {
            drop(outcome.send(Err(why)));
        } else if !call.is_protocol() && !self.state.budgets.has_room_in_inbox(Client::NODE) {
            let why = "the actors of this node have made no progress with its own rumors";
            self.refuse(message, CallError::new(ErrorKind::Busy, why), outcome);
        } else {
            let saving = self.state.saving.as_ref().filter(|_| !call.is_protocol());
            let accepted = accepted(Client::NODE, (self.state.nid.bits(), gid), message, call, letters);
            let begin = saving.map(|saving| -> Begin {
                // the rumor may wait for its actor, so its count goes to the disk at once
                drop(saving.saved());
                Box::pin(std::future::ready(Ok((0..accepted.count()).map(|_| saving.perform()).collect())))
            });
            self.inbox.add(accepted, begin, outcome);
        }
        receiver
    }

    /// Reports a rumor that does not reach the inbox.
    fn refuse(&self, message: &Message, why: CallError, outcome: oneshot::Sender<Reply>) {
        let (service, method, count) = message.calls();
        (0..count).for_each(|_| {
            self.caller.doors().reports.message_failed(MessageKind::Rumor, &format_args!("{service}.{method}"), &why)
        });
        drop(outcome.send(Err(why)));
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

/// Returns a rumor as the inbox takes it. Its call can take more memory than its message, because the arguments share nothing.
fn accepted(
    origin: Client,
    (sender, gid): (u64, &Gid),
    message: &Message,
    call: Call,
    letters: Option<Vec<Letter>>,
) -> Accepted {
    let mut accepted = Accepted::new(call, letters, origin, (sender, Some(gid.clone())));
    accepted.bytes = accepted.bytes.max(message.memory_bytes());
    accepted
}

/// Returns the call that performs a message on this node, with these rights at the most, and the letters if it is a bundle.
pub(super) fn to_call(message: &Message, rights: Rights) -> Result<(Call, Option<Vec<Letter>>), CallError> {
    let (arguments, letters) = match Bundle::read(message).transpose()? {
        Some(Bundle { letters, options, .. }) => {
            (options.map(|options| vec![Value::Undefined, options]).unwrap_or_default(), Some(letters))
        }
        None => (arguments::elements("gossip.send", &message.arguments)?, None),
    };
    let (service, method, _) = message.calls();
    let mut call = Call::new(message.remote.gid.clone(), service, method, arguments);
    // Rumors carry the news of membership and shared values. They make no other requests of the protocols, because nobody could check their sender.
    let is_news = letters.is_none() && call.is_protocol() && Method::of_name(&call.method).is_none();
    let is_write =
        |letters: &Vec<Letter>| call.service == "comm" && letters.iter().all(|letter| letter.method == "merge");
    let is_own = is_news || call.gid.is_local() && letters.as_ref().is_some_and(is_write);
    call.context.rights = rights.and(message.rights).and(if is_own { Rights::ALL } else { Rights::TOOL });
    Ok((call, letters))
}
