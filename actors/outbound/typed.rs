//! Sends typed messages to the actors of other nodes, through the [outbox](crate::wiring::outboxes) of each actor.
//!
//! ```text
//! send            -> the queue -> a link            at once, if nothing waits and the thread has a link
//! do_send, tell   -> the queue -> a post -> a link  by the queue's own task (`pump.rs`), or in a shared stream (`shared_stream.rs`)
//! ```

use std::{
    pin::Pin,
    rc::Rc,
    sync::Arc,
    task::{Context, Poll},
};

use chinwag_protocol::{
    call::{Call, CallError, ErrorKind},
    link::shared::MAX_SHARED_BYTES,
    packed::Packed,
};
use futures_util::{FutureExt as _, future::Either};
use tokio::sync::oneshot;

use super::{
    peer_calls::note_answer,
    pump::{Pump, TargetOutbox, to_itself},
    shared_stream,
};
use crate::{
    platform::transport::{Awaited, Replier, Tidying, Transport, Typed},
    runtime::{
        errors::stopping,
        forwarding::{Author, forwarding},
        supervise::Delivery,
        work::WorkToken,
    },
    wiring::{
        node_wiring::NodeWiring,
        outboxes::{Item, NODE_QUEUE, Outbox, Outgoing, Pacing, Queue, QueuedCall, Target},
    },
};

/// The transport of the thread that sends a message.
enum ThreadTransport {
    Node(Rc<dyn Transport>),
    Own(Rc<dyn Transport>),
    None,
}

impl ThreadTransport {
    fn of(wiring: &Arc<NodeWiring>, target: &Target) -> ThreadTransport {
        if let Some(transport) = wiring.shortcuts.transport.get() {
            return ThreadTransport::Node(transport);
        }
        let Some(threads) = &wiring.shortcuts.comm_here else { return ThreadTransport::None };
        if target.is_of(&wiring.me) || forwarding() == Some(Author::OtherThread) {
            return ThreadTransport::None;
        }
        threads.transport(wiring).map_or(ThreadTransport::None, ThreadTransport::Own)
    }

    /// Returns a number that identifies the thread's own transport, if it has one.
    fn transport_id(&self) -> Option<usize> {
        if let ThreadTransport::Own(transport) = self { Some(Rc::as_ptr(transport).addr()) } else { None }
    }

    /// Returns the transport, if this thread empties the queue with this index.
    fn for_queue(&self, index: usize) -> Option<&Rc<dyn Transport>> {
        match self {
            ThreadTransport::Node(transport) => Some(transport),
            ThreadTransport::Own(transport) if index != NODE_QUEUE => Some(transport),
            ThreadTransport::Own(_) | ThreadTransport::None => None,
        }
    }
}

/// Sends a message from any thread, and returns the future of its answer. `call` has its context. `work` ends when the answer
/// arrives, even if nobody polls that future.
pub(crate) fn send(
    wiring: &Arc<NodeWiring>,
    target: &Arc<Target>,
    call: Call,
    message: Packed,
    work: Option<WorkToken>,
) -> Answering {
    let is_waiting = |outbox: &Arc<Outbox>| outbox.with(NODE_QUEUE, |queue| queue.is_pumped);
    if target.is_of(&wiring.me) && !target.outbox(&wiring.traffic.outboxes).is_ok_and(is_waiting) {
        return Answering::Boxed(Box::pin(to_itself(wiring, call, message).map(|reply| reply?)));
    }
    let (mut replier, answer) = Replier::with_answer();
    replier.work = work;
    match call.check_names().and_then(|()| target.outbox(&wiring.traffic.outboxes)) {
        Ok(outbox) => enqueue_call((wiring, target, outbox), Typed { call, message, lane: target.lane }, replier),
        Err(why) => replier.reply(Err(why)),
    }
    if !wiring.cluster.standing.has_unheard() {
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

/// The tasks that have to be started or told after a queue has got an item. That happens once the outbox is unlocked.
#[derive(Default)]
struct QueueWakeup {
    /// The index of the queue, if it needs a task.
    pump: Option<usize>,
    /// Whether it waits for a turn in the shared stream.
    needs_turn: bool,
    /// Resolves when the shared stream releases the queue. Set if the queue needs a task of its own then.
    successor: Option<oneshot::Receiver<()>>,
}

impl QueueWakeup {
    /// Adds an item to the queue with an index. `may_share` says whether it may take the shared stream, as a letter for a key or
    /// for an unnamed actor of another node may.
    fn after_push(queue: &mut Queue, index: usize, item: Item, may_share: bool) -> QueueWakeup {
        let is_call = matches!(item, Item::Call(_));
        let is_first = queue.push(item);
        let is_shared = is_first && may_share && index == NODE_QUEUE && queue.begin_sharing();
        QueueWakeup {
            pump: if is_first && !is_shared { Some(index) } else { None },
            needs_turn: queue.ask_for_turn(),
            // somebody has to watch the deadline of a call
            successor: if is_call { queue.watch_release() } else { None },
        }
    }

    fn wake(self, to: TargetOutbox<'_>, here: &ThreadTransport) {
        if let Some(index) = self.pump {
            Pump::start(to, index, here.for_queue(index));
        }
        if let Some(released) = self.successor {
            Pump::start_after(to, released);
        }
        if self.needs_turn {
            shared_stream::list(to);
        }
    }
}

pub(super) fn enqueue_call(to: TargetOutbox<'_>, typed: Typed, mut replier: Replier) {
    let (wiring, target, outbox) = to;
    let client = typed.call.context.client();
    let here = ThreadTransport::of(wiring, target);
    if outbox.is_of_unnamed {
        replier.tidying = Some(Tidying(outbox.clone()));
    }
    // Another thread may forward the next message, and can only put that into the queue of the node.
    let may_change_queue = forwarding().is_none();
    let step = outbox.with_queue_of_thread(here.transport_id(), may_change_queue, |queue, index| {
        if outbox.is_of_unnamed && index == NODE_QUEUE && typed.message.bytes().len() > MAX_SHARED_BYTES {
            queue.note_long_call();
        }
        // The call leaves at once only over an open link, because the sender may be a task that cannot start the task of a new one.
        let is_next_to_leave = !queue.is_pumped && !target.is_of(&wiring.me);
        if let Some(transport) = here.for_queue(index)
            && is_next_to_leave
            && transport.is_linked(&target.node)
            && let Some(permit) = queue.under_way().try_turn(client)
        {
            replier.permit = Some(permit);
            return Either::Left((transport, typed, replier));
        }
        // A call that only waits for the queue's task to start is not refused by the bound on waiting calls.
        let has_free_slot = queue.calls_under_way() + queue.calls_waiting() < wiring.traffic.outboxes.bounds.under_way;
        let permit =
            if has_free_slot { Ok(queue.waiting().charge(client, 1)) } else { queue.waiting().take(client, 1) };
        match permit {
            Ok(permit) => {
                let deadline = wiring.time.clock.after(typed.call.context.time_left);
                let call = Item::Call(Box::new(QueuedCall { typed, deadline, replier, waiting: Some(permit) }));
                let may_share = false;
                Either::Right(QueueWakeup::after_push(queue, index, call, may_share))
            }
            Err(why) => {
                let why = format!("too many calls to {target} are waiting: {why}");
                replier.reply(Err(CallError::new(ErrorKind::Busy, why)));
                Either::Right(QueueWakeup::default())
            }
        }
    });
    match step {
        Either::Left((transport, typed, replier)) => transport.send(&target.node, typed, replier),
        Either::Right(wakeup) => wakeup.wake(to, &here),
    }
}

/// Accepts a one-way message. If many wait for its actor, this returns a receiver that resolves once some have left.
///
/// # Errors
/// [`ErrorKind::Stopping`] if the node has ended, and [`ErrorKind::BadArgument`] if the address is not valid.
pub(crate) fn post(
    wiring: &Arc<NodeWiring>,
    target: &Arc<Target>,
    outgoing: Outgoing,
    pacing: Pacing,
) -> Result<Option<oneshot::Receiver<()>>, CallError> {
    if wiring.stage.has_ended() {
        return Err(stopping(&"this message"));
    }
    let outbox = target.outbox(&wiring.traffic.outboxes)?;
    let here = ThreadTransport::of(wiring, target);
    let may_share = outbox.is_of_unnamed && (outgoing.place.is_some() || !target.is_of(&wiring.me));
    let may_change_queue = false;
    let (room, wakeup) = outbox.with_queue_of_thread(here.transport_id(), may_change_queue, |queue, index| {
        (queue.room(pacing), QueueWakeup::after_push(queue, index, Item::Letter(outgoing), may_share))
    });
    wakeup.wake((wiring, target, outbox), &here);
    Ok(room)
}
