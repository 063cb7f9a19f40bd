//! The messages that a node has accepted and that have no deadline: rumors, and those of `do_send`.
//!
//! ```text
//! accepted   -> waits until the node has its method      a rumor only, for 30 s
//!            -> waits for its turn
//!            -> is stored as seen                        a rumor only, on a node with a folder for its state
//!            -> goes through the pipeline                again for 60 s if it is refused for the moment
//!            -> has run, or is logged and counted
//! ```
//!
//! The inbox is bounded where messages are accepted, and drops none silently. Each pair of an origin and a service has a share of the turns, and
//! rumors that wait for their method are counted apart, so neither a slow actor nor a missing one holds up the others.

use std::{pin::pin, rc::Rc, time::Duration};

use chinwag_protocol::{
    call::{Call, CallError, Client, ErrorKind, Performed, Reply},
    identity::Gid,
    value::memory_bytes,
};
use tokio::{
    sync::{Mutex, oneshot},
    task::yield_now,
    time::{Instant, timeout_at},
};

use super::{pipeline::Pipeline, rights::check_rights};
use crate::{
    cluster::providers::{is_offered, name_in},
    limits::limiter::{Permit, client_of},
    outbound::choice::check_tags,
    request::{Request, Source},
    runtime::task::spawn,
    settings::defaults::TASK_BYTES,
    telemetry::reports::{MessageKind, is_missing},
    wiring::doors::Ingress as _,
};

/// How long a rumor waits for a service or method that the node does not have. A guess: enough for a program to load its data.
const METHOD_WAIT: Duration = Duration::from_secs(30);

/// How long a message is tried again while its service refuses it for the moment. An offered actor that runs never does.
const RETRY_TIME: Duration = Duration::from_secs(60);

/// The pause before a message is tried again.
const RETRY_PAUSE: Duration = Duration::from_millis(50);

/// The messages that a node has accepted.
pub(crate) struct Inbox {
    pipeline: Rc<Pipeline>,
    /// Held while a message is handed to its service. actix empties a mailbox without yielding, so an actor on the node's thread
    /// that got all messages at once would keep the node from answering probes.
    handing_over: Mutex<()>,
}

/// A message for the inbox.
pub(crate) struct Accepted {
    pub call: Call,
    /// The group in which it spreads, if it is a rumor.
    pub rumor_of: Option<Gid>,
    pub origin: Client,
    /// The memory that it takes.
    pub bytes: usize,
}

/// A message in the inbox.
struct Queued {
    message: Accepted,
    permits: Vec<Permit>,
    /// Takes the first thing that is known of the message: its result, or that its method is missing.
    outcome: Option<oneshot::Sender<Reply>>,
}

impl Queued {
    fn tell(&mut self, reply: Reply) {
        // most senders do not wait
        drop(self.outcome.take().map(|outcome| outcome.send(reply)));
    }
}

impl Inbox {
    pub(crate) fn new(pipeline: Rc<Pipeline>) -> Inbox {
        Inbox { pipeline, handing_over: Mutex::new(()) }
    }

    /// Accepts a one-way message.
    ///
    /// # Errors
    /// [`ErrorKind::Busy`] if the inbox has no room for its sender, and the refusals of the pipeline that are known now.
    pub(crate) fn accept(self: &Rc<Inbox>, call: Call) -> Result<(), CallError> {
        check_rights(&call)?;
        self.pipeline.lacks(&call).map_or(Ok(()), Err)?;
        let (origin, budgets) = (call.context.client(), &self.pipeline.state.budgets);
        if !budgets.has_room_in_inbox(origin) {
            return Err(CallError::new(ErrorKind::Busy, "too many messages wait for their actors on this node"));
        }
        let message = Accepted { bytes: memory_bytes(&call.arguments), call, rumor_of: None, origin };
        drop(self.add(message, async { Ok(()) }));
        Ok(())
    }

    /// Adds a message that has been accepted. `begin` is awaited once, before the message runs or is given up. If it fails, the node is
    /// stopping and leaves the message to its next process. Its result is kept until the message has ended.
    pub(crate) fn add<T: 'static>(
        self: &Rc<Inbox>,
        message: Accepted,
        begin: impl Future<Output = Result<T, CallError>> + 'static,
    ) -> oneshot::Receiver<Reply> {
        let (inbox, (outcome, receiver)) = (self.clone(), oneshot::channel());
        let permits = self.pipeline.state.budgets.add_to_inbox(message.origin, message.bytes);
        let mut queued = Queued { message, permits, outcome: Some(outcome) };
        spawn(async move {
            let reply = inbox.perform(&mut queued, begin).await;
            if let Err(why) = &reply {
                inbox.report(&queued.message, why);
            }
            queued.permits.clear();
            queued.tell(reply);
        });
        receiver
    }

    async fn perform<T>(&self, queued: &mut Queued, begin: impl Future<Output = Result<T, CallError>>) -> Reply {
        let (state, mut first_refusal) = (&self.pipeline.state, None);
        let routed = self.wait_for_method(queued).await;
        let client = client_of(queued.message.origin, &queued.message.call.service);
        let mut turn = if routed.is_ok() { Some(state.budgets.performing.turn(client).await) } else { None };
        let _begun = begin.await?;
        routed?;
        loop {
            let handing_over = self.handing_over.lock().await;
            let request = Request::one_way(self.call_of(&queued.message), state.clock);
            let response = self.pipeline.clone().run(Source::Inbox, request);
            yield_now().await;
            drop(handing_over);
            let why = match response.reply().await {
                Err(why) if self.may_pass(&queued.message, &why) => why,
                reply => return reply,
            };
            debug_assert_eq!(why.performed(), Performed::No, "a message that may have run is not tried again");
            if state.clock.since(*first_refusal.get_or_insert_with(Instant::now)) >= RETRY_TIME {
                return Err(why);
            }
            drop(turn.take());
            state.clock.sleep(RETRY_PAUSE).await;
            turn = Some(state.budgets.performing.turn(client).await);
        }
    }

    /// Whether the reason of a refusal may pass: the service is full, or the program replaces its actor.
    fn may_pass(&self, message: &Accepted, why: &CallError) -> bool {
        let is_replaced = || {
            let names = self.names_of(message);
            let offered = self.pipeline.caller.doors().offers.find(&names.service);
            self.pipeline.lacks(&names).is_some() || offered.is_some_and(|offered| !offered.is_connected())
        };
        why.is_refused_as(&ErrorKind::Busy) || is_missing(why) && !self.has_ended() && is_replaced()
    }

    /// Waits until the node has the method of a message.
    async fn wait_for_method(&self, queued: &mut Queued) -> Result<(), CallError> {
        let Some(why) = self.pipeline.lacks(&self.names_of(&queued.message)) else { return Ok(()) };
        let (state, message) = (&self.pipeline.state, &queued.message);
        if self.is_for_others(message) {
            return Err(why);
        }
        match state.budgets.unrouted.take(client_of(Client::NODE, &message.call.service), TASK_BYTES + message.bytes) {
            Ok(permit) => queued.permits = vec![permit],
            // a node that has just started gets all that it has missed at once, and slows its peers instead
            Err(_) if state.now() < METHOD_WAIT => {}
            Err(_) => return Err(why),
        }
        self.pipeline.caller.doors().reports.rumor_waits(&queued.message.call, METHOD_WAIT);
        queued.tell(Err(why));
        let (added, end) = (self.pipeline.table.borrow().added.clone(), state.clock.after(METHOD_WAIT));
        loop {
            let mut change = pin!(added.notified());
            change.as_mut().enable();
            let Some(why) = self.pipeline.lacks(&self.names_of(&queued.message)) else { return Ok(()) };
            if self.has_ended() || timeout_at(end, change).await.is_err() {
                return Err(why);
            }
        }
    }

    /// Returns the call of a message without its arguments. An actor that the node offers in the rumor's group comes before one that
    /// it offers everywhere.
    fn names_of(&self, Accepted { call, rumor_of, .. }: &Accepted) -> Call {
        let offers = &self.pipeline.caller.doors().offers;
        let group = rumor_of.as_ref().filter(|_| call.gid.is_local() && !offers.is_empty());
        let offered = group.and_then(|gid| offers.find(&name_in(gid, &call.service)));
        let service = offered.map_or_else(|| call.service.clone(), |offered| offered.name.clone());
        Call::new(call.gid.clone(), service, call.method.clone(), Vec::new())
    }

    fn call_of(&self, message: &Accepted) -> Call {
        Call { service: self.names_of(message).service, ..message.call.clone() }
    }

    /// Whether the message is a rumor for members with other tags.
    fn is_for_others(&self, Accepted { call, rumor_of, .. }: &Accepted) -> bool {
        let doors = self.pipeline.caller.doors();
        check_tags(doors, call, call.arguments.get(1)).is_err_and(|why| why.kind == ErrorKind::NoOffer)
            && rumor_of.as_ref().is_some_and(|gid| is_offered(&doors.facts.known(), gid, &call.service))
    }

    fn has_ended(&self) -> bool {
        self.pipeline.caller.doors().offers.is_closed()
    }

    fn report(&self, message: &Accepted, why: &CallError) {
        let is_skipped = is_missing(why) && self.is_for_others(message);
        // a node that ends reports its messages together
        if is_skipped || message.call.is_protocol() || why.is_refused_as(&ErrorKind::Stopping) || self.has_ended() {
            return log::debug!(target: "chinwag::messages", cause:% = why; "{} was not performed: {why}", message.call);
        }
        let kind = if message.rumor_of.is_some() { MessageKind::Rumor } else { MessageKind::OneWay };
        self.pipeline.caller.doors().reports.message_failed(kind, &message.call, why);
    }
}
