//! How long a message waits for a service that is not there, and what becomes of it afterwards.
//!
//! | the service | a rumor waits | and then is |
//! |---|---|---|
//! | is there, and lacks the method | not at all | counted as missing |
//! | has never been there | 30 s | counted as missing |
//! | is or was offered by this node, also before its restart | for as long as rumors are retained | a gap |

use std::{
    rc::{Rc, Weak},
    time::Duration,
};

use chinwag_protocol::{
    call::{CallError, Client, ErrorKind},
    identity::{Gid, Nid},
    rumor::Gap,
};
use futures_util::FutureExt as _;
use tokio::time::timeout;

use super::{Accepted, Inbox, InboxItem, LineKey, RumorSource, SERVICE_WAIT, ServiceWait};
use crate::{
    cluster::{
        events::Event,
        providers::{candidate_key, is_unnamed, name_in, runs_elsewhere},
    },
    limits::limiter::client_of,
    runtime::task::spawn,
    settings::defaults::TASK_BYTES,
    wiring::{messages::Observed, node_wiring::NodeWiring},
};

/// The longest timer of a line that waits. A pause of the process shows only as far as it makes a timer late. A guess.
const MAX_SLEEP: Duration = Duration::from_secs(1);

impl Inbox {
    /// Lets a rumor wait for its service if there is room for that, and tells its sender `why`. Returns whether it waits.
    pub(super) fn let_wait(&self, queued: &mut InboxItem, why: &CallError) -> bool {
        let state = &self.pipeline.state;
        let message = queued.message.clone();
        let Some(source) = &message.rumor_of else { return false };
        if why.kind == ErrorKind::UnknownMethod || self.is_for_others(&message) || is_unnamed(&message.call.service) {
            return false;
        }
        let is_for_offer = self.has_offered(&message, source);
        let longest = if is_for_offer { source.retained_age.max(SERVICE_WAIT) } else { SERVICE_WAIT };
        queued.wait = Some(ServiceWait { longest, is_for_offer });
        match state.budgets.unrouted.take(client_of(Client::NODE, &message.call.service), TASK_BYTES + message.bytes) {
            Ok(permit) => message.mark_unrouted(permit),
            // A node that has just started gets all that it has missed at once. These rumors wait in their origin's share of the
            // inbox, which slows that origin. The node's own rumors do not, so that it never slows itself.
            Err(_) if state.now() < SERVICE_WAIT && message.origin != Client::NODE => {
                queued.wait = Some(ServiceWait { longest: SERVICE_WAIT, is_for_offer });
            }
            Err(_) => return false,
        }
        self.pipeline.caller.wiring().reports.rumor_waits(&message.call, longest);
        queued.report_outcome(Err(why.clone()));
        true
    }

    /// Returns whether this node or its former process has offered the actor of a rumor. A singleton that is not here runs elsewhere.
    fn has_offered(&self, message: &Accepted, RumorSource { gid, .. }: &RumorSource) -> bool {
        let wiring = self.pipeline.caller.wiring();
        let service = &message.call.service;
        let is_candidate = || {
            let facts = wiring.cluster.facts.known();
            facts
                .members
                .get(&self.pipeline.state.nid)
                .is_some_and(|own| own.entries.contains_key(&*candidate_key(gid, service)))
        };
        message.call.gid.is_local()
            && (wiring.offers.has_had(service) || (wiring.offers.has_had(&name_in(gid, service)) && !is_candidate()))
    }

    /// Returns the source of a rumor for an offered actor.
    fn awaiting_source<'a>(&self, message: &'a Accepted) -> Option<&'a RumorSource> {
        message.rumor_of.as_ref().filter(|source| self.has_offered(message, source))
    }

    /// Takes the next message of a line once its service is there, and gives up those that have waited long enough.
    pub(super) async fn take_next(&self, line: &LineKey) -> Option<InboxItem> {
        loop {
            let (message, wait) = {
                let lines = self.lines.borrow();
                let first = lines.get(line)?.queue.front()?;
                (first.message.clone(), first.wait)
            };
            // A message whose service was there when it came goes on in any case, because the program may be replacing its actor.
            let lacking = wait.and_then(|wait| Some((wait, self.lacks(&message)?)));
            if let Some((wait, why)) = &lacking {
                let left = wait.longest.saturating_sub(self.running_time_since(message.added_at));
                if why.kind != ErrorKind::UnknownMethod && !left.is_zero() && !self.has_ended() {
                    let added = self.pipeline.table.borrow().added.clone();
                    self.wait(left.min(MAX_SLEEP), added.notified()).await;
                    continue;
                }
            }
            let mut first = self.lines.borrow_mut().get_mut(line)?.queue.pop_front()?;
            let Some((_, why)) = lacking else { return Some(first) };
            first.wait.take_if(|_| why.kind == ErrorKind::UnknownMethod);
            self.give_up(first, why);
        }
    }

    /// Returns whether a message still waits for an actor or program that has been gone since some time.
    pub(super) fn awaits_return(&self, message: &Accepted, since: Duration) -> bool {
        // the calls behind such a message would wait, too, although the next instance could have them
        let NodeWiring { cluster, nid, .. } = &**self.pipeline.caller.wiring();
        if runs_elsewhere(&cluster.facts.known(), nid, &message.call.service) {
            return false;
        }
        let retained = self.awaiting_source(message).map_or(Duration::ZERO, |source| source.retained_age);
        self.running_time_since(since.max(message.added_at)) < SERVICE_WAIT
            || self.running_time_since(message.added_at) < retained
    }

    /// Ends the message with this index, whose actor or program has not come back.
    pub(super) fn end_absent(&self, message: &Accepted, index: usize, why: &CallError) {
        match self.awaiting_source(message) {
            Some(_) => self.end_in_gap(message, 1, why),
            None => self.end(message, 1, Some((index, why))),
        }
    }

    /// Ends so many messages of a rumor as a gap. A rumor of a reference node has no origin to name, and is only counted.
    pub(super) fn end_in_gap(&self, message: &Accepted, count: usize, why: &CallError) {
        let Some(RumorSource { gid, origin: Some(origin), .. }) = &message.rumor_of else {
            return self.end(message, count, Some((0, why)));
        };
        self.end(message, count, None);
        self.report_gap(gid, Gap { origin: *origin, service: message.call.service.clone(), missed: count as u64 });
    }

    /// Logs and counts a gap, and tells the subscribers of the node's events.
    pub(crate) fn report_gap(&self, gid: &Gid, Gap { origin, service, missed }: Gap<Nid>) {
        let wiring = self.pipeline.caller.wiring();
        wiring.reports.rumors_missed(gid, &origin.sid(), &service, missed);
        if let Some(membership) = &wiring.actors.membership {
            // Delivery fails if the node has ended.
            spawn(
                membership.deliver(Observed::Event(Event::Gap { gid: gid.clone(), origin, service, missed })).map(drop),
            );
        }
    }

    /// Returns the messages of a line that have begun or are in its queue.
    pub(super) fn messages_of(&self, line: &LineKey) -> Vec<Rc<Accepted>> {
        let lines = self.lines.borrow();
        let begun = self.begun.borrow();
        let begun = begun.iter().filter_map(Weak::upgrade).filter(|message| message.line() == *line);
        let queued = lines.get(line).into_iter().flat_map(|waiting| &waiting.queue);
        begun.chain(queued.map(|queued| queued.message.clone())).collect()
    }

    /// Takes rumors whose actor is gone out of their origin's share, so that its rumors for other actors go on.
    pub(super) fn mark_all_unrouted(&self, messages: impl IntoIterator<Item = Rc<Accepted>>) {
        let unrouted = &self.pipeline.state.budgets.unrouted;
        // they were accepted, so they may exceed that bound once
        if unrouted.fill().share() < 1.0 {
            for message in messages.into_iter().filter(|message| !message.is_unrouted.get()) {
                message.mark_unrouted(unrouted.charge(client_of(Client::NODE, &message.call.service), message.bytes));
            }
        }
    }

    /// Returns for how long the process has run since some time. A program cannot offer an actor while it is suspended, so a message
    /// would otherwise be given up at the moment at which the program continues.
    pub(super) fn running_time_since(&self, time: Duration) -> Duration {
        let state = &self.pipeline.state;
        state.now().saturating_sub(time).saturating_sub(state.paths.paused_since(time))
    }

    /// Waits for an event for at most this long, and reports it if the process was paused meanwhile.
    pub(super) async fn wait(&self, longest: Duration, event: impl Future) {
        let state = &self.pipeline.state;
        let due = state.now() + longest;
        drop(timeout(state.clock.to_real(longest), event).await);
        let now = state.now();
        state.paths.note_timer(now, now.saturating_sub(due));
    }

    /// Whether the service of a message has been withdrawn, or its actor has stopped.
    pub(super) fn is_gone(&self, message: &Accepted) -> bool {
        let names = self.call_without_arguments(message);
        let offered = self.pipeline.caller.wiring().offers.find(&names.service);
        let is_withdrawn = self.pipeline.lacks(&names).is_some_and(|why| why.kind != ErrorKind::UnknownMethod);
        is_withdrawn || offered.is_some_and(|offered| !offered.is_connected())
    }
}
