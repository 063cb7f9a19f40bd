//! Lets the messages for a singleton wait while no instance takes them, and a member can start one.
//!
//! ```text
//! one-way messages   wait in an outbox of the singleton, and then move to that of its next instance, in order
//! calls              wait in the same line, within their deadlines; so do those that the last instance has refused
//! ```
//!
//! A call is let go before later one-way messages, on which the next instance would otherwise spend the rest of the call's time. The line
//! does not wait for the caller's thread, which may be blocked, so a call from another thread can still be passed.
//!
//! No message that may have run waits here.

use std::{future::ready, sync::Arc, time::Duration};

use chinwag_protocol::call::{CallError, Client, ErrorKind, Performed, Remote};
use futures_util::future::{BoxFuture, OptionFuture};
use tokio::{
    sync::oneshot,
    task::yield_now,
    time::{Instant, timeout_at},
};

use super::{
    choice::{Choice, Offering},
    gauges::Gauges,
    typed,
};
use crate::{
    limits::limiter::client_of,
    runtime::{time_limit::TimeLimit, work::WorkToken},
    telemetry::reports::MessageKind,
    wiring::{
        caller::Caller,
        node_wiring::NodeWiring,
        outboxes::{Item, NODE_QUEUE, Outbox, Outgoing, Pacing, Queue, Target},
    },
};

/// The pause before a call is made again that an instance has refused. A guess: the news of its end takes about as long.
const RETRY_PAUSE: Duration = Duration::from_millis(100);

/// How often the places of calls that have ended are removed from the line. A guess.
const SWEEP_INTERVAL: Duration = Duration::from_secs(1);

/// A singleton whose messages wait.
pub(crate) struct Vacancy {
    wiring: Arc<NodeWiring>,
    remote: Remote,
    waiting: Arc<Outbox>,
}

impl<A> Offering<A> {
    /// Returns the vacancy for which a message has to wait, if there is one.
    pub(crate) fn vacancy(&self, wiring: &Arc<NodeWiring>) -> Option<Box<Vacancy>> {
        let succession = self.succession.as_ref()?;
        let waits = succession.is_vacant || succession.waiting.with(NODE_QUEUE, |queue| queue.is_pumped);
        if waits { self.next_vacancy(wiring) } else { None }
    }

    /// Returns the vacancy for which a call may wait that has failed, because its instance was gone before this node knew.
    fn vacancy_after(&self, wiring: &Arc<NodeWiring>, why: &CallError) -> Option<Box<Vacancy>> {
        use ErrorKind::{NoOffer, Stopping, UnknownService, Unreachable};
        let is_gone =
            why.performed() == Performed::No && matches!(why.kind, NoOffer | Stopping | UnknownService | Unreachable);
        if is_gone && !wiring.stage.has_ended() { self.next_vacancy(wiring) } else { None }
    }

    fn next_vacancy(&self, wiring: &Arc<NodeWiring>) -> Option<Box<Vacancy>> {
        let waiting = self.succession.as_ref()?.waiting.clone();
        Some(Box::new(Vacancy { wiring: wiring.clone(), remote: self.remote(), waiting }))
    }
}

impl Vacancy {
    /// Waits until a call may go to an instance. `refusal` is the error of its last attempt.
    ///
    /// # Errors
    /// [`ErrorKind::Busy`] if too many calls wait. At the deadline, the refusal or else [`ErrorKind::NoOffer`].
    async fn wait(
        self: Box<Vacancy>,
        caller: &Caller,
        deadline: Instant,
        refusal: Option<CallError>,
    ) -> Result<(), CallError> {
        let wiring = caller.wiring();
        let clock = wiring.time.clock;
        let name = format!("the singleton {} of {}", self.remote.service, self.remote.gid);
        let client = caller.context()?.client();
        let place = self.waiting.with(NODE_QUEUE, |queue| queue.waiting().take(client, 1));
        let place =
            place.map_err(|why| CallError::new(ErrorKind::Busy, format!("too many calls wait for {name}: {why}")))?;
        let is_refused = refusal.is_some();
        let filled = async move {
            if is_refused {
                clock.sleep(RETRY_PAUSE).await;
            }
            let (watcher, turn) = oneshot::channel();
            // the call itself meets any error
            drop(self.line_up(Item::Watcher(watcher), Pacing::None));
            drop(turn.await);
        };
        let is_filled = wiring.wait_until(deadline, filled).await?;
        drop(place);
        if is_filled && Instant::now() < deadline {
            return Ok(());
        }
        Err(refusal
            .unwrap_or_else(|| CallError::new(ErrorKind::NoOffer, format!("no member has started {name} in time"))))
    }

    /// Returns whose share of the room for one-way messages these take.
    pub(crate) fn destination(&self) -> Client {
        client_of(client_of(Client::NODE, self.remote.gid.as_str()), &self.remote.service)
    }

    /// Accepts a one-way message. If many wait, this returns what ends once they have left.
    ///
    /// # Errors
    /// [`ErrorKind::Stopping`] if the node has ended.
    pub(crate) fn hold(self, outgoing: Outgoing, pacing: Pacing) -> Result<Option<oneshot::Receiver<()>>, CallError> {
        self.line_up(Item::Letter(outgoing), pacing)
    }

    /// Adds an item to the line, and starts the task that empties it.
    fn line_up(self, item: Item, pacing: Pacing) -> Result<Option<oneshot::Receiver<()>>, CallError> {
        let (room, is_first) = self.waiting.with(NODE_QUEUE, |queue| (queue.room(pacing), queue.push(item)));
        if is_first {
            self.wiring.clone().post(Box::pin(WaitingLetters(Some(self)).pass_on()))?;
        }
        Ok(room)
    }

    /// Waits until an instance takes messages or no member can start one, and returns the instance.
    async fn until_filled(&self) -> Result<Arc<Target>, CallError> {
        let mut facts = self.wiring.cluster.facts.changes();
        let mut groups = self.wiring.cluster.group_changes.subscribe();
        loop {
            let offering = Offering::find(&Caller::new(self.wiring.clone()), self.remote.clone(), &[], |_| ())?;
            if !offering.succession.as_ref().is_some_and(|succession| succession.is_vacant) {
                // the choice by a key does not depend on the method
                let host = &offering.one(Gauges::of(&self.wiring), Choice::Owner(0), &[])?.provider;
                return Ok(Arc::new(Target::new(host.node.bare(), host.service.clone())));
            }
            tokio::select! {
                biased;
                // the node has these as long as this task
                _ = facts.changed() => {}
                _ = groups.changed() => {}
            }
        }
    }

    /// Passes on the one-way messages at the front of the line, and then lets the calls behind them go.
    async fn advance(&self, instance: &Result<Arc<Target>, CallError>) {
        let Vacancy { wiring, waiting, .. } = self;
        waiting.with(NODE_QUEUE, |queue| self.move_letters(queue, instance));
        // a message for an actor of this node passes no outbox, and would overtake these
        if let Ok(instance) = instance
            && instance.is_of(&wiring.me)
            && let Ok(outbox) = instance.outbox(&wiring.traffic.outboxes)
        {
            OptionFuture::from(outbox.with(NODE_QUEUE, Queue::watch)).await;
        }
        waiting.with(NODE_QUEUE, Queue::pass_watchers);
    }

    /// Moves the messages before the first call to the outbox of an instance, or reports them as lost.
    fn move_letters(&self, queue: &mut Queue, instance: &Result<Arc<Target>, CallError>) {
        while queue.first_letter().is_some() {
            for outgoing in queue.take_letters(|_, _| true) {
                let count = outgoing.letters.count();
                let posted =
                    instance.clone().and_then(|instance| typed::post(&self.wiring, &instance, outgoing, Pacing::None));
                if let Err(why) = posted {
                    self.wiring.reports.messages_failed(count, MessageKind::OneWay, &self.remote.service, &why);
                }
            }
        }
    }
}

/// Finds the members for one call, as often as it has to wait for the instance of a singleton.
pub(crate) struct InstanceSearch<'a> {
    caller: &'a Caller,
    /// The time of the call. It is an instant once the call has met a singleton.
    pub limit: TimeLimit,
    /// The vacancy and the error after an attempt that was refused.
    refused: Option<(Box<Vacancy>, Box<CallError>)>,
    pub has_waited: bool,
    /// Whether the call began before its node refused new work. Its further attempts are no new work then.
    pub is_accepted: bool,
    /// Makes a drain wait between two attempts, too.
    _work: Option<WorkToken>,
}

impl<'a> InstanceSearch<'a> {
    pub(crate) fn new(caller: &'a Caller, limit: TimeLimit) -> InstanceSearch<'a> {
        let _work = caller.delay_drain();
        let is_accepted = !caller.wiring().stage.refuses_sends();
        InstanceSearch { caller, limit, refused: None, has_waited: false, is_accepted, _work }
    }

    /// Begins a wait, which takes from the time of the call. Returns the call's deadline.
    pub(crate) fn begin_waiting(&mut self) -> Instant {
        let deadline = self.limit.instant();
        self.limit = TimeLimit::At(deadline);
        self.has_waited = true;
        deadline
    }

    /// Returns the wait that comes before the next attempt, if there is one. The members have to be read again after it.
    pub(crate) fn pause<A>(&mut self, offering: &Offering<A>) -> Option<BoxFuture<'a, Result<(), CallError>>> {
        if offering.succession.is_some() {
            self.limit = TimeLimit::At(self.limit.instant());
        }
        let (vacancy, refusal) = match self.refused.take() {
            Some((vacancy, why)) => (vacancy, Some(*why)),
            None => (offering.vacancy(self.caller.wiring())?, None),
        };
        let deadline = self.begin_waiting();
        if !self.is_accepted
            && let Err(why) = self.caller.refuse_new_work()
        {
            return Some(Box::pin(ready(Err(why))));
        }
        Some(Box::pin(vacancy.wait(self.caller, deadline, refusal)))
    }

    /// Notes how the attempts have ended. Returns whether the call waits for the next instance.
    pub(crate) fn goes_on<A>(&mut self, offering: &Offering<A>, error: Option<&CallError>) -> bool {
        let Some(why) = error.filter(|_| self.is_accepted) else { return false };
        self.refused =
            offering.vacancy_after(self.caller.wiring(), why).map(|vacancy| (vacancy, Box::new(why.clone())));
        self.refused.is_some()
    }
}

/// The task that passes on the messages of a vacancy, until it has. If it ends with its node before, it releases their senders.
struct WaitingLetters(Option<Vacancy>);

impl WaitingLetters {
    async fn pass_on(mut self) {
        while let Some(vacancy) = &self.0 {
            let Vacancy { wiring, waiting, .. } = vacancy;
            match timeout_at(wiring.time.clock.after(SWEEP_INTERVAL), vacancy.until_filled()).await {
                Ok(instance) => vacancy.advance(&instance).await,
                Err(_) => {
                    let has_ended = |item: &Item| matches!(item, Item::Watcher(call) if call.is_closed());
                    drop(waiting.with(NODE_QUEUE, |queue| queue.extract(has_ended)));
                }
            }
            if waiting.with(NODE_QUEUE, |queue| queue.items.is_empty() && queue.end_pump().is_empty()) {
                self.0 = None;
            } else {
                // the calls that were let go leave before the next one-way messages
                yield_now().await;
            }
        }
    }
}

impl Drop for WaitingLetters {
    fn drop(&mut self) {
        if let Some(vacancy) = &self.0 {
            drop(vacancy.waiting.with(NODE_QUEUE, Queue::end_pump));
        }
    }
}
