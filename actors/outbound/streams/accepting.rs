//! Puts a typed message into the queue of its destination, on any thread.

use std::{
    pin::Pin,
    rc::Rc,
    sync::Arc,
    task::{Context, Poll},
};

use chinwag_protocol::{
    call::{Call, CallError, Client, ErrorKind},
    packed::Packed,
};
use futures_util::FutureExt as _;
use tokio::sync::oneshot;

use super::{
    calls::{Callee, LeavingCall},
    way::{Way, to_itself},
};
use crate::{
    limits::limiter::client_of,
    outbound::peer_calls::note_answer,
    platform::transport::{Awaited, Replier, Transport},
    runtime::{
        errors::stopping,
        forwarding::{Author, forwarding},
        supervise::Delivery,
        work::WorkToken,
    },
    wiring::{
        node_wiring::NodeWiring,
        outboxes::{
            Item, Outbox, OutboxState, Outgoing, Pacing, Queue, QueueChoice, QueueRef, QueuedCall, SendingThread,
            Target,
        },
    },
};

/// About the memory of a destination whose messages wait for its instance, with its task and its question.
const WAITING_ROUTE_BYTES: usize = 6 << 10;

/// Returns the destination that all those count as among the one-way messages of a node.
pub(crate) fn waiting_routes() -> Client {
    client_of(Client::NODE, "routes")
}

/// The thread that sends a message.
enum Sender {
    Node(Rc<dyn Transport>),
    /// It has links of its own.
    Linked(Arc<SendingThread>),
    Other,
}

impl Sender {
    fn current(wiring: &Arc<NodeWiring>, target: &Target) -> Sender {
        if let Some(transport) = wiring.shortcuts.transport.get() {
            return Sender::Node(transport);
        }
        let Some(threads) = &wiring.shortcuts.comm_here else { return Sender::Other };
        if target.is_of(&wiring.me) || forwarding() == Some(Author::OtherThread) {
            return Sender::Other;
        }
        threads.thread(wiring).map_or(Sender::Other, Sender::Linked)
    }

    fn thread(&self) -> Option<&Arc<SendingThread>> {
        if let Sender::Linked(thread) = self { Some(thread) } else { None }
    }

    /// Returns the transport of a queue, if this is its thread.
    fn transport_of(&self, queue: &Queue) -> Option<Rc<dyn Transport>> {
        match (self, &queue.thread) {
            (Sender::Node(transport), None) => Some(transport.clone()),
            (Sender::Linked(thread), Some(_)) => thread.transport.get(),
            _ => None,
        }
    }
}

/// Sends a message, and returns the future of its answer. `call` has its context. `work` ends when the answer arrives, even if nobody
/// polls that future.
pub(crate) fn send(
    wiring: &Arc<NodeWiring>,
    target: &Arc<Target>,
    call: Call,
    message: Packed,
    work: Option<WorkToken>,
) -> Answering {
    let outbox = target.outbox(&wiring.traffic.outboxes);
    let is_waiting = |outbox: &&Arc<Outbox>| outbox.lock().queues.iter().any(Queue::can_be_overtaken);
    if target.is_of(&wiring.me) && !outbox.as_ref().is_ok_and(is_waiting) {
        return Answering::Boxed(Box::pin(to_itself(wiring, call, message).map(Result::flatten)));
    }
    let (mut replier, answer) = Replier::with_answer();
    replier.work = work;
    let names = if target.moves() { Ok(()) } else { call.check_names() };
    match names.and(outbox) {
        Ok(outbox) => accept_call(wiring, (target, outbox), (call, message), replier),
        Err(why) => replier.reply(Err(why)),
    }
    if !wiring.cluster.standing.has_unheard() || target.moves() {
        return Answering::Awaited(answer);
    }
    let wiring = wiring.clone();
    let target = target.clone();
    Answering::Boxed(Box::pin(async move {
        let reply = answer.await;
        note_answer(&wiring.cluster, &wiring.actors, &target.node, &reply).await;
        reply.map(Packed::from)
    }))
}

/// The future of the answer to a typed message.
pub(crate) enum Answering {
    Awaited(Awaited),
    Boxed(Delivery<Packed>),
}

impl Future for Answering {
    type Output = Result<Packed, CallError>;

    fn poll(self: Pin<&mut Self>, task: &mut Context<'_>) -> Poll<Self::Output> {
        match self.get_mut() {
            Answering::Awaited(answer) => answer.poll_unpin(task).map_ok(Packed::from),
            Answering::Boxed(answer) => answer.poll_unpin(task),
        }
    }
}

/// Checks that a message that cannot leave now has something to wait for.
fn check_route(wiring: &NodeWiring, state: &OutboxState) -> Result<(), CallError> {
    match &state.routing {
        _ if state.is_open() => Ok(()),
        Some(routing) if !wiring.stage.has_ended() => routing.locator.check(),
        _ => Err(stopping(&"this message")),
    }
}

fn accept_call(
    wiring: &Arc<NodeWiring>,
    (target, outbox): (&Arc<Target>, &Arc<Outbox>),
    (call, message): (Call, Packed),
    replier: Replier,
) {
    let bounds = wiring.traffic.outboxes.bounds;
    let sender = Sender::current(wiring, target);
    let mut state = outbox.lock();
    if let Err(why) = check_route(wiring, &state) {
        drop(state);
        return replier.reply(Err(why));
    }
    let is_open = state.is_open();
    let instance = state.instance().cloned();
    let is_here = instance.as_ref().map_or_else(|| target.is_of(&wiring.me), |instance| instance.host == wiring.nid);
    // another thread may forward the next message, and can only put that into the queue of the node
    let may_change = is_open && !is_here && forwarding().is_none();
    let index =
        state.queue_of_thread(sender.thread(), if may_change { QueueChoice::MayChange } else { QueueChoice::Stay });
    let queue = &mut state.queues[index];
    // The call leaves at once only over an open link, because the sender may be a task that cannot start the task of a new one.
    if is_open
        && let Some(transport) = sender.transport_of(queue)
        && let way = (if is_here { Way::Here } else { Way::Over(transport) })
        && way.keeps_order(instance.as_ref().map_or(&target.node, |instance| &instance.node))
        && let Some(number) = queue.frames.call_at_once(bounds.under_way)
    {
        drop(state);
        let to = instance.map_or_else(|| Callee::Target(target.clone()), Callee::Instance);
        let leaving = LeavingCall { queue: QueueRef { outbox: outbox.clone(), index }, number, to, position: None };
        return leaving.send(wiring, &way, (call, message), None, replier);
    }
    let deadline = wiring.time.clock.after(call.context.time_left);
    let mut call = Box::new(QueuedCall { call, message, deadline, replier, waiting: None });
    if let Err(why) = queue.admit_call(&mut call, bounds) {
        drop(state);
        let why = format!("too many calls to {target} are waiting: {why}");
        return call.replier.reply(Err(CallError::new(ErrorKind::Busy, why)));
    }
    queue.frames.push(Item::Call(call));
    let followup = state.advance(index, &wiring.time, bounds);
    drop(state);
    wiring.follow_up(outbox, Some(target.peer()), followup);
}

/// What the sender of a one-way message may have to wait for.
pub(crate) struct Accepted {
    /// Set if many messages wait for the destination. It resolves once some have left.
    pub room: Option<oneshot::Receiver<()>>,
    /// Whether the message waits for the instance of its destination.
    pub awaits_route: bool,
}

/// Accepts a one-way message.
///
/// # Errors
/// [`ErrorKind::Stopping`] if the node has ended, [`ErrorKind::BadArgument`] if the address is not valid, and the refusal of a locator.
pub(crate) fn post(
    wiring: &Arc<NodeWiring>,
    target: &Arc<Target>,
    letters: Outgoing,
    pacing: Pacing,
) -> Result<Accepted, CallError> {
    if wiring.stage.has_ended() {
        return Err(stopping(&"this message"));
    }
    let outbox = target.outbox(&wiring.traffic.outboxes)?;
    let sender = Sender::current(wiring, target);
    let mut state = outbox.lock();
    check_route(wiring, &state)?;
    let awaits_route = !state.is_open();
    // `do_send` cannot wait, and would be refused in a burst to keys that start as fast as they can
    if let Some(routing) = state.routing.as_mut().filter(|_| awaits_route && pacing != Pacing::None) {
        routing.charge.get_or_insert_with(|| wiring.budgets.posted.charge(waiting_routes(), WAITING_ROUTE_BYTES));
    }
    let index = state.queue_of_thread(sender.thread(), QueueChoice::Stay);
    let room = state.queues[index].room(pacing);
    state.queues[index].push_letters(letters);
    let followup = state.advance(index, &wiring.time, wiring.traffic.outboxes.bounds);
    drop(state);
    wiring.follow_up(outbox, Some(target.peer()), followup);
    Ok(Accepted { room, awaits_route })
}
