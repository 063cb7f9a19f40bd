//! [`Pump`]: the task that empties one queue of an outbox.

use std::{pin::pin, rc::Rc, sync::Arc, time::Duration};

use actix::Arbiter;
use chinwag_protocol::{
    call::{Call, CallError, Client, ErrorKind},
    link::posts::MOST_LETTERS,
    packed::Packed,
};
use futures_util::{FutureExt as _, future::OptionFuture};
use tokio::{
    sync::oneshot,
    time::{Instant, timeout},
};

use super::{
    lag::Lag,
    own_stream::OwnStream,
    peer_calls::note_answer,
    posting::{FlowEnd, Posting},
};
use crate::{
    limits::limiter::{Limiter, Permit},
    platform::transport::{Replier, Transport, Typed},
    request::{Request, Source},
    runtime::{backoff::Backoff, supervise::Delivery, task::spawn, thread_bound::ThreadBound},
    wiring::{
        messages::DispatchPacked,
        node_wiring::NodeWiring,
        outboxes::{Item, NODE_QUEUE, Outbox, Queue, QueuedCall, Target},
    },
};

/// How often the calls that wait in a queue are checked for their deadlines, and how often whether there are any.
const CHECK_INTERVAL: Duration = Duration::from_millis(10);
const RARE_CHECK: Duration = Duration::from_millis(50);

/// The same for an unnamed actor that has kept its messages waiting, as thousands can.
pub(super) const RAREST_CHECK: Duration = Duration::from_millis(400);

pub(super) type TargetOutbox<'a> = (&'a Arc<NodeWiring>, &'a Arc<Target>, &'a Arc<Outbox>);

/// Puts a call on an actor of this node into the pipeline.
pub(super) fn to_itself(wiring: &NodeWiring, call: Call, message: Packed) -> Delivery<Result<Packed, CallError>> {
    wiring.actors.routes.deliver(DispatchPacked(Source::Nested, Request::new(call, wiring.time.clock), message))
}

/// Makes a call past the queues, on the node of a target.
pub(super) fn send_now(
    wiring: &NodeWiring,
    transport: Option<Rc<dyn Transport>>,
    target: &Target,
    typed: Typed,
    replier: Replier,
) {
    if replier.is_gone() {
        return;
    }
    if target.is_of(&wiring.me) {
        let reply = to_itself(wiring, typed.call, typed.message);
        drop(spawn(reply.map(|reply| replier.reply(reply.and_then(|reply| reply).map(Into::into)))));
        return;
    }
    // without a transport the node has ended, which the end of the replier says
    if let Some(transport) = transport {
        transport.send(&target.node, typed, replier);
    }
}

/// Returns what takes the answer to a post or a follower, and the future of that answer.
pub(super) fn await_answer(
    wiring: &Arc<NodeWiring>,
    target: &Arc<Target>,
) -> (Replier, impl Future<Output = Result<Packed, CallError>> + use<>) {
    let (replier, answer) = Replier::new();
    let wiring = wiring.clone();
    let target = target.clone();
    let answer = async move {
        let reply = answer.await;
        note_answer(&wiring.cluster, &wiring.actors, &target.node, &reply).await;
        reply.map(Packed::from)
    };
    (replier, answer)
}

/// The task that empties a queue.
pub(super) struct Pump {
    wiring: Arc<NodeWiring>,
    target: Arc<Target>,
    outbox: Arc<Outbox>,
    index: usize,
    /// The transport of the queue's own thread, or `None` on the node's thread.
    own: Option<ThreadBound<dyn Transport>>,
    is_done: bool,
}

impl Drop for Pump {
    /// The thread has ended. The node's thread goes on in its place, unless that is the one.
    fn drop(&mut self) {
        match (self.is_done, &self.own) {
            (true, _) => {}
            (false, None) => drop(self.outbox.with(self.index, |queue| queue.end_pump())),
            (false, Some(_)) => {
                self.outbox.with(self.index, Queue::abandon);
                Pump::start((&self.wiring, &self.target, &self.outbox), self.index, None);
            }
        }
    }
}

impl Pump {
    /// Starts the task of a queue, on the node's thread unless the queue has the transport of this one.
    pub(super) fn start((wiring, target, outbox): TargetOutbox<'_>, index: usize, here: Option<&Rc<dyn Transport>>) {
        let own = if index == NODE_QUEUE { None } else { here.cloned().map(ThreadBound::new) };
        let arbiter = own.as_ref().and_then(|_| Arbiter::try_current());
        let node = wiring.clone();
        let target = target.clone();
        let outbox = outbox.clone();
        let pump = Pump { wiring: node, target, outbox, index, own, is_done: false }.run();
        // a thread that has ended drops the task
        match arbiter {
            Some(arbiter) => drop(arbiter.spawn(pump)),
            None => drop(wiring.post(Box::pin(pump))),
        }
    }

    /// Starts the task of a queue that the shared stream still has. Until that is `released`, the task only ends the calls whose time is over.
    pub(super) fn start_after((wiring, target, outbox): TargetOutbox<'_>, released: oneshot::Receiver<()>) {
        let target = target.clone();
        let outbox = outbox.clone();
        let pump = Pump { wiring: wiring.clone(), target, outbox, index: NODE_QUEUE, own: None, is_done: false };
        // a node that has ended drops the task
        let _ = wiring.post(Box::pin(async move {
            let _ = pump.expiring(released, || {}).await;
            pump.run().await;
        }));
    }

    async fn run(mut self) {
        loop {
            let next_call;
            (next_call, self.is_done) = self.outbox.with(self.index, |queue| {
                if queue.stream.as_ref().is_some_and(|stream| !stream.window.is_empty()) {
                    return (None, false);
                }
                queue.pass_watchers();
                match queue.items.front() {
                    Some(Item::Call(queued)) => {
                        let client = queued.typed.call.context.client();
                        (Some((client, queue.under_way().clone())), false)
                    }
                    Some(_) => (None, false),
                    None => (None, queue.end_pump().is_empty()),
                }
            });
            match next_call {
                _ if self.is_done => return,
                None => {
                    let starts =
                        self.outbox.is_of_unnamed.then(|| self.wiring.traffic.outboxes.start_limiter(&self.target.key));
                    let start = OptionFuture::from(starts.as_ref().map(|starts| self.wait_to_start(starts))).await;
                    // the box keeps the tasks small that wait to start
                    Box::pin(self.send_letters(start)).await;
                }
                Some((client, under_way)) => {
                    let permit = match under_way.try_turn(client) {
                        Some(permit) => permit,
                        None => Box::pin(self.expiring(under_way.turn(client), || {})).await,
                    };
                    // the call can have ended meanwhile
                    let is_call = |item: &mut Item| matches!(item, Item::Call(_));
                    let first = self.outbox.with(self.index, |queue| queue.items.pop_front_if(is_call));
                    if let Some(Item::Call(queued)) = first {
                        let QueuedCall { mut typed, deadline, mut replier, .. } = *queued;
                        typed.call.context.time_left = self.wiring.time.clock.until(deadline);
                        replier.permit = Some(permit);
                        self.send_now(typed, replier);
                    }
                }
            }
        }
    }

    /// Waits for a place among the streams that start. It needs no timer until a call waits in the queue, too.
    async fn wait_to_start(&self, starts: &Limiter) -> Permit {
        if let Some(start) = starts.try_turn(Client::NODE) {
            return start;
        }
        let mut turn = pin!(starts.turn(Client::NODE));
        let call =
            self.outbox.with(self.index, |queue| (queue.calls_waiting() == 0).then(|| queue.arrival_of(MOST_LETTERS)));
        tokio::select! {
            biased;
            start = &mut turn => start,
            _ = OptionFuture::from(call) => Box::pin(self.expiring(turn, || {})).await,
        }
    }

    async fn send_letters(&self, start: Option<Permit>) {
        let exchange = |call, message| {
            let (replier, answer) = await_answer(&self.wiring, &self.target);
            self.send_now(Typed { call, message, lane: self.target.lane }, replier);
            answer
        };
        let keeps_order = || {
            let node = &self.target.node;
            node.is_same_node(&self.wiring.me) || self.transport().is_some_and(|transport| transport.is_linked(node))
        };
        let time = &self.wiring.time;
        let stream = OwnStream { wiring: &self.wiring, target: &self.target, outbox: &self.outbox, index: self.index };
        let sending = async {
            if (Posting { time, bag: &stream, exchange, keeps_order }).send(start).await == FlowEnd::Unsupported {
                stream.send_calls(exchange).await;
            }
        };
        let mut lag = Lag::new(&self.wiring, &self.target, self.index);
        self.expiring(sending, || self.look_at(&mut lag)).await;
    }

    fn look_at(&self, lag: &mut Lag<'_>) {
        let now = self.wiring.time.now();
        let progress = |queue: &mut Queue| (queue.taken, queue.stream.as_ref().map(|stream| stream.window.lag(now)));
        let (taken, waited) = self.outbox.with(self.index, progress);
        if lag.look(taken, waited) {
            self.outbox.with(self.index, Queue::release_impatient);
        }
    }

    /// Returns the transport of this thread, unless the node has ended.
    fn transport(&self) -> Option<Rc<dyn Transport>> {
        self.own.as_ref().unwrap_or(&self.wiring.shortcuts.transport).get()
    }

    fn send_now(&self, typed: Typed, replier: Replier) {
        send_now(&self.wiring, self.transport(), &self.target, typed, replier);
    }

    /// Waits for something, and meanwhile ends the calls of the queue whose time is over, and calls `look` from time to time.
    async fn expiring<T>(&self, awaited: impl Future<Output = T>, mut look: impl FnMut()) -> T {
        let mut awaited = pin!(awaited);
        let mut rare = Backoff::new(RARE_CHECK, if self.outbox.is_of_unnamed { RAREST_CHECK } else { RARE_CHECK });
        loop {
            let is_over = |item: &Item| matches!(item, Item::Call(queued) if queued.deadline <= Instant::now() || queued.replier.is_gone());
            let (over, has_calls) = self.outbox.with(self.index, |queue| {
                let has_calls = queue.calls_waiting() > 0;
                (
                    if has_calls && queue.items.iter().any(is_over) { queue.extract(is_over) } else { Vec::new() },
                    has_calls,
                )
            });
            for item in over {
                let Item::Call(queued) = item else { continue };
                let why = format!("earlier messages to {} left no room for this one within its deadline", self.target);
                queued.replier.reply(Err(CallError::new(ErrorKind::Busy, why)));
            }
            if let Ok(result) = timeout(if has_calls { CHECK_INTERVAL } else { rare.pause() }, &mut awaited).await {
                return result;
            }
            look();
        }
    }
}
