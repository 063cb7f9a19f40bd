//! Sees to the [`Followup`] of a change of an outbox, and ends the messages that will not arrive.

use std::sync::Arc;

use chinwag_protocol::{
    call::{CallError, ErrorKind},
    identity::NodeAddr,
    keys::listed_method,
};

use super::{
    node_wiring::NodeWiring,
    outboxes::{Followup, Instance, Item, Listed, Outbox, OutboxState, Peer, QueueRef},
};
use crate::telemetry::reports::MessageKind;

impl NodeWiring {
    /// Tells the tasks what an outbox has for them, and starts those that are missing. The outbox must not be locked. `peer` is the node of
    /// its actor, which a destination that moves does not need.
    pub(crate) fn follow_up(self: &Arc<NodeWiring>, outbox: &Arc<Outbox>, peer: Option<Peer<'_>>, followup: Followup) {
        let Followup { listings, overtaken, sweep_at, needs_route } = followup;
        let tasks = &*self.shortcuts.sending;
        for listing in listings {
            let of_instance =
                listing.instance.as_ref().map(|instance| Peer { node: &instance.node, key: &instance.key });
            let Some(peer) = of_instance.or(peer) else { continue };
            let list = self.traffic.outboxes.streams.of(peer, listing.thread, listing.class);
            let queue = QueueRef { outbox: outbox.clone(), index: listing.index };
            if list.add(Listed { queue, next: listing.next }) {
                tasks.start_stream(self, list);
            }
        }
        if !overtaken.is_empty() {
            let why = "its connection or its host has failed, and later messages of its sender have gone ahead";
            self.fail(outbox, peer.map(|peer| peer.node), overtaken, &CallError::new(ErrorKind::Unreachable, why));
        }
        if let Some(due) = sweep_at {
            tasks.start_expiry(self, outbox, peer, due);
        }
        if needs_route {
            tasks.start_route(self, outbox);
        }
    }

    /// Changes the route of an outbox, and lets all its queues go on.
    pub(crate) fn reroute<T>(
        self: &Arc<NodeWiring>,
        outbox: &Arc<Outbox>,
        change: impl FnOnce(&mut OutboxState) -> T,
    ) -> T {
        let mut state = outbox.lock();
        let result = change(&mut state);
        let followup = state.advance_all(&self.time, self.traffic.outboxes.bounds);
        drop(state);
        self.follow_up(outbox, None, followup);
        result
    }

    /// Makes further messages of an outbox wait for another instance, if the present one satisfies `predicate`.
    pub(crate) fn leave_if(self: &Arc<NodeWiring>, outbox: &Arc<Outbox>, predicate: impl FnOnce(&Instance) -> bool) {
        if let Some(instance) = outbox.instance().filter(|instance| predicate(instance)) {
            self.reroute(outbox, |state| state.leave(&instance));
        }
    }

    /// Ends messages of an outbox that is not locked. Calls get the error, and one-way messages are reported with the `node` that they
    /// were for, if there is one.
    pub(crate) fn fail(
        &self,
        outbox: &Outbox,
        node: Option<&NodeAddr>,
        items: impl IntoIterator<Item = Item>,
        why: &CallError,
    ) {
        for item in items {
            match item {
                Item::Call(call) => call.replier.reply(Err(why.clone())),
                Item::Letters(outgoing) => {
                    let letters = &outgoing.letters;
                    self.report_lost(outbox, node, letters.count(), &letters.first().method, why);
                }
            }
        }
    }

    /// Logs and counts one-way messages for a method that are lost, or may be.
    pub(crate) fn report_lost(
        &self,
        outbox: &Outbox,
        node: Option<&NodeAddr>,
        count: usize,
        method: &str,
        why: &CallError,
    ) {
        let locator = outbox.locator();
        // the instances of all keys of a name count as one actor
        let (group, actor) = locator.as_ref().map(|locator| locator.name()).unzip();
        let place = node.map(ToString::to_string).or(group.map(ToString::to_string)).unwrap_or_default();
        let name = format_args!("{}.{} of {place}", actor.unwrap_or(&outbox.actor), listed_method(method));
        self.reports.messages_failed(count, MessageKind::OneWay, &name, why);
    }
}
