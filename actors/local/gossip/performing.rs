//! Puts the rumors that this node has to run into its [inbox](crate::dispatch::inbox).
//!
//! A node with a folder for its state follows each of them in its [backlog](crate::persistence::backlog).

use std::{rc::Rc, time::Duration};

use chinwag_protocol::{
    call::{Call, CallError, Client, ErrorKind, Reply, Rights},
    group::{Entry, Group},
    identity::{Gid, Nid},
    peer::{Bundle, Message, Shared, WRITES},
    release_if_empty,
    rumor::{Id, Output, Rumor},
    stream::Letter,
    value::Value,
};
use tokio::sync::oneshot;

use super::{
    actor::Gossip,
    group::GroupMachines,
    host::{client_of, has_room_for_own},
    outcomes::PendingOutcome,
};
use crate::{
    dispatch::inbox::{Accepted, RumorSource},
    persistence::backlog::RumorBacklog,
    request::{arguments, value},
    telemetry::reports::MessageKind,
};

/// A rumor that this node has to run.
struct NewRumor {
    id: Id<Nid>,
    message: Shared,
    /// Set if its sender waits for the result, as few do.
    outcome: Option<oneshot::Sender<Reply>>,
}

impl Gossip {
    /// Runs the rumors whose turn has come, and reports the gaps. Returns those that reference nodes have started.
    pub(super) fn deliver(&self, gid: &Gid, group: &mut GroupMachines, entry: &Entry) -> Vec<PendingOutcome> {
        let mut performed = Vec::new();
        let mut outputs = Vec::new();
        while group.machine.may_deliver()
            && group.with_machine(entry, &self.state, |machine, context| machine.deliver(context, &mut outputs))
        {
            match outputs.pop() {
                Some(Output::Perform { id, message }) => {
                    let mut outcome = group.outcomes.remove(&id);
                    // a reference node may ask for the outcome later
                    if outcome.is_none() && id.origin().is_none() {
                        let (sender, receiver) = oneshot::channel();
                        performed.push(PendingOutcome { id: id.clone(), outcome: receiver });
                        outcome = Some(sender);
                    }
                    group.flow.note_received(message.memory_bytes());
                    self.perform_received(gid, group, &entry.members, NewRumor { id, message, outcome });
                }
                // members also get the values by comparing them
                Some(Output::Gap(gap)) if gap.service != WRITES => self.inbox.report_gap(gid, gap),
                _ => {}
            }
        }
        // the senders of rumors that were skipped get the answer of the machine
        group.outcomes.retain(|id, _| group.machine.is_waiting(id));
        release_if_empty(&mut group.outcomes);
        performed
    }

    /// Runs a rumor of another node.
    fn perform_received(&self, gid: &Gid, group: &mut GroupMachines, members: &Group, rumor: NewRumor) {
        let NewRumor { id, message, outcome } = rumor;
        let (call, letters) = match to_call(&message, self.state.settings.rumors) {
            Ok(calls) => calls,
            Err(why) => {
                group.machine.ledger_mut().begin(&id, 0);
                return self.refuse(&message, why, outcome);
            }
        };
        let backlog = self.backlog_for(&call);
        let origin = client_of(id.origin(), members, self.state.nid);
        let accepted = accepted(origin, source(gid, &id, group.retained_age()), &message, call, letters);
        if backlog.is_none() && self.inbox.hand_over_if_lone(&accepted) {
            return report_outcome(outcome, value(Value::Null));
        }
        let backlog_entry = backlog.map(|backlog| backlog.accept(gid, id, message, None));
        self.inbox.add(accepted, backlog_entry, |reply| report_outcome(outcome, reply));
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
            group.machine.ledger_mut().begin(&id, 0);
            self.refuse(message, CallError::new(ErrorKind::Busy, why), outcome);
        } else {
            let backlog = self.backlog_for(&call);
            let accepted = accepted(Client::NODE, source(gid, &id, group.retained_age()), message, call, letters);
            let backlog_entry = backlog.map(|backlog| backlog.accept(gid, id, message.clone(), None));
            self.inbox.add(accepted, backlog_entry, |reply| report_outcome(outcome, reply));
        }
        receiver
    }

    /// Runs a rumor that the former process has left. `left` is its number in the file, and how many of its messages have begun.
    pub(super) fn perform_left(&self, gid: &Gid, Rumor { id, message, .. }: Rumor<Nid, Shared>, left: (u64, usize)) {
        let Some(backlog) = self.shared.backlog.get() else { return };
        let members = self.state.groups.borrow().get(gid).unwrap_or_default();
        let origin = client_of(id.origin(), &members, self.state.nid);
        let retained = self.shared.groups.borrow().get(gid).map(|group| group.retained_age());
        let source = source(gid, &id, retained.unwrap_or(self.state.settings.retained_age));
        let rights = if origin == Client::NODE { Rights::ALL } else { self.state.settings.rumors };
        let backlog_entry = backlog.accept(gid, id, message.clone(), Some(left));
        match to_call(&message, rights) {
            Ok((call, letters)) => {
                self.inbox.add(accepted(origin, source, &message, call, letters), Some(backlog_entry), drop);
            }
            Err(why) => self.refuse(&message, why, None),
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
fn report_outcome(outcome: Option<oneshot::Sender<Reply>>, reply: Reply) {
    if let Some(outcome) = outcome {
        drop(outcome.send(reply));
    }
}

fn source(gid: &Gid, id: &Id<Nid>, retained_age: Duration) -> RumorSource {
    RumorSource { gid: gid.clone(), origin: id.origin(), retained_age }
}

/// Returns a rumor as the inbox takes it. Its call can take more memory than its message, because the arguments share nothing.
fn accepted(
    origin: Client,
    source: RumorSource,
    message: &Message,
    call: Call,
    letters: Option<Vec<Letter>>,
) -> Accepted {
    let mut accepted = Accepted::of_rumor(call, letters, origin, source);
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
fn is_write(call: &Call, letters: Option<&[Letter]>) -> bool {
    let are_writes = |letters: &[Letter]| letters.iter().all(|letter| letter.method == "merge");
    call.gid.is_local() && call.service == "comm" && letters.is_some_and(are_writes)
}
