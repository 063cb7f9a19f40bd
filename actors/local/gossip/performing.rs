//! Puts the rumors that this node has to run into its [inbox](crate::dispatch::inbox).
//!
//! A node with a folder for its state stores a rumor as seen just before it runs. If the node crashes earlier, the next process obtains the
//! rumor from a peer. If it crashes later, the next process counts the rumor as skipped, and does not run it again. A node that stops
//! leaves what has not begun in its [file](crate::persistence::backlog).

use std::rc::Rc;

use chinwag_protocol::{
    PeerId as _,
    call::{Call, CallError, Client, ErrorKind, Reply, Rights},
    group::Group,
    identity::{Gid, Nid},
    link::posts::Letter,
    peer::{Bundle, Message, Shared},
    rumor::{Id, Rumor},
    value::Value,
};
use tokio::sync::oneshot;

use super::{
    actor::Gossip,
    group::GroupMachines,
    host::{NewRumor, client_of, has_room_for_own},
    outcomes::PendingOutcome,
};
use crate::{
    dispatch::inbox::Accepted,
    persistence::backlog::RumorBacklog,
    request::{Source, arguments, value},
    telemetry::reports::MessageKind,
};

impl Gossip {
    /// Runs a rumor of another node.
    pub(super) fn perform_received(&self, gid: &Gid, group: &mut GroupMachines, members: &Group, rumor: NewRumor) {
        let NewRumor { id, message, outcome, held_back } = rumor;
        let (call, letters) = match to_call(&message, self.state.settings.rumors) {
            Ok(calls) => calls,
            Err(why) => {
                group.reserve(&id);
                return self.refuse(&message, why, outcome);
            }
        };
        let backlog = self.backlog_for(&call);
        if backlog.is_some() {
            group.postpone(&id);
        }
        // A rumor that a stopping node never stores as seen is left to the next process. Earlier ones are still run.
        if let Err(why) = self.caller.wiring().stage.check_admits(Source::Server, &call)
            && held_back.is_none()
        {
            return report_outcome(outcome, Err(why));
        }
        let origin = client_of(id.origin(), members, self.state.nid);
        let accepted = accepted(origin, sender_key(&id), gid, &message, call, letters);
        if backlog.is_none() && self.inbox.hand_over_if_lone(&accepted) {
            return report_outcome(outcome, value(Value::Null));
        }
        let receipt = backlog.map(|backlog| backlog.accept(gid, id, message, None));
        self.inbox.add(accepted, receipt, |reply| report_outcome(outcome, reply));
    }

    /// Returns the backlog that stores a rumor with this call, if any.
    fn backlog_for(&self, call: &Call) -> Option<&Rc<RumorBacklog>> {
        let backlog = self.shared.backlog.get()?;
        // news of membership can be run twice, and need not be stored first
        if call.is_protocol() { None } else { Some(backlog) }
    }

    /// Runs a message that this node has sent, which makes this call. A node that stops does so, too, because the other members do.
    pub(super) fn perform_own(
        &self,
        gid: &Gid,
        group: &mut GroupMachines,
        id: Id<Nid>,
        message: &Shared,
        call: Call,
        letters: Option<Vec<Letter>>,
    ) -> oneshot::Receiver<Reply> {
        let (outcome, receiver) = oneshot::channel();
        let outcome = Some(outcome);
        if !call.is_protocol() && !has_room_for_own(&self.inbox) {
            let why = "the actors of this node have made no progress with its own rumors";
            self.refuse(message, CallError::new(ErrorKind::Busy, why), outcome);
        } else {
            let backlog = self.backlog_for(&call);
            let accepted = accepted(Client::NODE, sender_key(&id), gid, message, call, letters);
            let receipt = backlog.map(|backlog| {
                // no peer gives this rumor to the next process, so its count goes to the disk at once
                let receipt = backlog.accept(gid, id, message.clone(), None);
                receipt.mark_by(|gid, id| group.reserve_for_batch(gid, id, &self.state));
                drop(backlog.saving.saved());
                receipt
            });
            self.inbox.add(accepted, receipt, |reply| report_outcome(outcome, reply));
        }
        receiver
    }

    /// Runs a rumor that the former process has left. `left` is its number in the file, and how many of its messages have begun.
    pub(super) fn perform_left(&self, gid: &Gid, Rumor { id, message, .. }: Rumor<Nid, Shared>, left: (u64, usize)) {
        let Some(backlog) = self.shared.backlog.get() else { return };
        let members = self.state.groups.borrow().get(gid).unwrap_or_default();
        let origin = client_of(id.origin(), &members, self.state.nid);
        let sender = sender_key(&id);
        let rights = if origin == Client::NODE { Rights::ALL } else { self.state.settings.rumors };
        let receipt = backlog.accept(gid, id, message.clone(), Some(left));
        match to_call(&message, rights) {
            Ok((call, letters)) => {
                self.inbox.add(accepted(origin, sender, gid, &message, call, letters), Some(receipt), drop);
            }
            Err(why) => {
                receipt.mark();
                self.refuse(&message, why, None);
            }
        }
    }

    /// Reports a rumor that does not reach the inbox.
    fn refuse(&self, message: &Message, why: CallError, outcome: Option<oneshot::Sender<Reply>>) {
        let (service, method, count) = message.calls();
        let reports = &self.caller.wiring().reports;
        reports.messages_failed(count as usize, MessageKind::Rumor, &format_args!("{service}.{method}"), &why);
        report_outcome(outcome, Err(why));
    }

    /// Keeps the outcomes of messages from reference nodes, until the sender's own request asks for them.
    pub(super) fn keep_outcomes(&self, gid: &Gid, performed: Vec<PendingOutcome>) {
        for PendingOutcome { id, outcome } in performed {
            if let Id::Opaque(text) = &id {
                self.shared.outcomes.borrow_mut().keep(gid, text, outcome, self.state.now());
            }
        }
    }
}

/// Passes the outcome of a rumor on, if its sender waits for it.
pub(super) fn report_outcome(outcome: Option<oneshot::Sender<Reply>>, reply: Reply) {
    if let Some(outcome) = outcome {
        drop(outcome.send(reply));
    }
}

/// Returns the number of a rumor's origin. The inbox keeps the rumors with the same number in order.
fn sender_key(id: &Id<Nid>) -> u64 {
    id.origin().map_or(0, |origin| origin.bits())
}

/// Returns a rumor as the inbox takes it. Its call can take more memory than its message, because the arguments share nothing.
fn accepted(
    origin: Client,
    sender: u64,
    gid: &Gid,
    message: &Message,
    call: Call,
    letters: Option<Vec<Letter>>,
) -> Accepted {
    let mut accepted = Accepted::new(call, letters, origin, sender, Some(gid.clone()));
    accepted.bytes = accepted.bytes.max(message.memory_bytes());
    accepted
}

/// Returns the call that runs a message on this node, with these rights at the most, and the letters if it is a bundle.
pub(super) fn to_call(message: &Message, rights: Rights) -> Result<(Call, Option<Vec<Letter>>), CallError> {
    let (arguments, letters) = match Bundle::read(message).transpose()? {
        Some(Bundle { letters, options: Some(options), .. }) => (vec![Value::Undefined, options], Some(letters)),
        Some(Bundle { letters, options: None, .. }) => (Vec::new(), Some(letters)),
        None => (arguments::elements("gossip.send", &message.arguments)?, None),
    };
    let (service, method, _) = message.calls();
    let mut call = Call::new(message.remote.gid.clone(), service, method, arguments);
    // A rumor may carry the news of membership and the writes of shared values. It may make no other request of the protocols, because
    // nobody could check its sender.
    let is_news = letters.is_none() && call.is_protocol() && matches!(call.method.as_str(), "changes" | "news");
    let needs_all_rights = is_news || is_write(&call, letters.as_deref());
    call.context.rights = rights.and(message.rights).and(if needs_all_rights { Rights::ALL } else { Rights::TOOL });
    Ok((call, letters))
}

/// Returns whether a rumor has nothing but writes of shared values.
pub(super) fn is_write(call: &Call, letters: Option<&[Letter]>) -> bool {
    let are_writes = |letters: &[Letter]| letters.iter().all(|letter| letter.method == "merge");
    call.gid.is_local() && call.service == "comm" && letters.is_some_and(are_writes)
}
