//! Sends typed messages to the actors of other nodes, through the [outbox](crate::wiring::outboxes) of each actor.
//!
//! ```text
//! send            -> the queue -> a link            at once, if nothing waits and the thread has a link
//! do_send, tell   -> the queue -> a post (`posting.rs`) -> a link
//! ```

use std::{
    pin::{Pin, pin},
    rc::Rc,
    sync::Arc,
    task::{Context, Poll},
    time::Duration,
};

use actix::Arbiter;
use chinwag_protocol::{
    call::{Call, CallError, Client, ErrorKind},
    link::posts::MOST_LETTERS,
    packed::Packed,
    path::Patience,
};
use futures_util::{
    FutureExt as _,
    future::{Either, OptionFuture},
};
use tokio::{
    sync::oneshot,
    time::{Instant, timeout},
};

use super::{lanes::note_answer, posting::Posting};
use crate::{
    cluster::providers::is_unlisted,
    limits::limiter::{Limiter, Permit},
    platform::transport::{Awaited, Replier, Transport, Typed},
    request::{Request, Source},
    runtime::{
        backoff::Backoff,
        errors::stopping,
        forwarding::{Author, forwarding},
        supervise::Delivery,
        task::spawn,
        thread_bound::ThreadBound,
        work::WorkToken,
    },
    wiring::{
        messages::DispatchPacked,
        node_wiring::NodeWiring,
        outboxes::{Item, OF_NODE, Outbox, Outgoing, Pacing, Queue, Queued, Target},
    },
};

/// How often the calls that wait in a queue are checked for their deadlines, and how often whether there are any.
const CHECK_INTERVAL: Duration = Duration::from_millis(10);
const RARE_CHECK: Duration = Duration::from_millis(50);

/// The same for an unnamed actor that has kept its messages waiting, as thousands can.
const RAREST_CHECK: Duration = Duration::from_millis(400);

/// The transport of the thread that sends a message.
enum Here {
    Node(Rc<dyn Transport>),
    Own(Rc<dyn Transport>),
    None,
}

impl Here {
    fn of(wiring: &Arc<NodeWiring>, target: &Target) -> Here {
        if let Some(transport) = wiring.shortcuts.transport.get() {
            return Here::Node(transport);
        }
        let Some(threads) = &wiring.shortcuts.comm_here else { return Here::None };
        if target.is_of(&wiring.me) || forwarding() == Some(Author::OtherThread) {
            return Here::None;
        }
        threads.transport(wiring).map_or(Here::None, Here::Own)
    }

    fn carrier(&self) -> Option<usize> {
        if let Here::Own(transport) = self { Some(Rc::as_ptr(transport).addr()) } else { None }
    }

    /// Returns the transport, if this thread empties the queue with this index.
    fn carrying(&self, index: usize) -> Option<&Rc<dyn Transport>> {
        match self {
            Here::Node(transport) => Some(transport),
            Here::Own(transport) => (index != OF_NODE).then_some(transport),
            Here::None => None,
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
    let is_waiting = |outbox: &Arc<Outbox>| outbox.with(OF_NODE, |queue| queue.is_pumped);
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

fn to_itself(wiring: &NodeWiring, call: Call, message: Packed) -> Delivery<Result<Packed, CallError>> {
    wiring.actors.routes.deliver(DispatchPacked(Source::Nested, Request::new(call, wiring.time.clock), message))
}

type Destination<'a> = (&'a Arc<NodeWiring>, &'a Arc<Target>, &'a Arc<Outbox>);

fn enqueue_call(to: Destination<'_>, typed: Typed, mut replier: Replier) {
    let (wiring, target, outbox) = to;
    let client = typed.call.context.client();
    let here = Here::of(wiring, target);
    // Another thread may forward the next message, and can only put that into the queue of the node.
    let step = outbox.with_next(here.carrier(), forwarding().is_none(), |queue, index| {
        // the sender may be a task that cannot start the task of a link
        let linked = here.carrying(index).filter(|transport| !queue.is_pumped && transport.is_linked(&target.node));
        if let Some((transport, permit)) =
            linked.and_then(|transport| Some((transport, queue.under_way.try_turn(client)?)))
        {
            replier.permit = Some(permit);
            return Either::Left((transport, typed, replier));
        }
        // a queue has room for what it could send at once, if it did not have to start a task first
        let is_next = queue.under_way.held() + queue.waiting.held() < wiring.traffic.outboxes.bounds.under_way;
        match if is_next { Ok(queue.waiting.charge(client, 1)) } else { queue.waiting.take(client, 1) } {
            Ok(permit) => {
                let deadline = wiring.time.clock.after(typed.call.context.time_left);
                Either::Right(
                    queue
                        .push(Item::Call(Box::new(Queued { typed, deadline, replier, waiting: Some(permit) })))
                        .then_some(index),
                )
            }
            Err(why) => {
                replier.reply(Err(CallError::new(
                    ErrorKind::Busy,
                    format!("too many calls to {target} are waiting: {why}"),
                )));
                Either::Right(None)
            }
        }
    });
    match step {
        Either::Left((transport, typed, replier)) => transport.send(&target.node, typed, replier),
        Either::Right(new) => {
            if let Some(index) = new {
                Pump::start(to, index, here.carrying(index));
            }
        }
    }
}

/// Accepts a one-way message. If many wait for its actor, this returns what ends once some have arrived.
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
    let here = Here::of(wiring, target);
    let (new, room) = outbox.with_next(here.carrier(), false, |queue, index| {
        let room = queue.room(pacing);
        (queue.push(Item::Letter(outgoing)).then_some(index), room)
    });
    if let Some(index) = new {
        Pump::start((wiring, target, outbox), index, here.carrying(index));
    }
    Ok(room)
}

/// The task that empties a queue.
struct Pump {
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
            (false, None) => drop(self.outbox.with(self.index, |queue| queue.rest())),
            (false, Some(_)) => {
                self.outbox.with(self.index, Queue::abandon);
                Pump::start((&self.wiring, &self.target, &self.outbox), self.index, None);
            }
        }
    }
}

impl Pump {
    fn start((wiring, target, outbox): Destination<'_>, index: usize, here: Option<&Rc<dyn Transport>>) {
        let own = if index == OF_NODE { None } else { here.cloned().map(ThreadBound::new) };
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
                        (Some((queued.typed.call.context.client(), queue.under_way.clone())), false)
                    }
                    Some(_) => (None, false),
                    None => (None, queue.rest().is_empty()),
                }
            });
            match next_call {
                _ if self.is_done => return,
                None => {
                    let starts = is_unlisted(&self.target.key.actor)
                        .then(|| self.wiring.traffic.outboxes.starts(&self.target.key));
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
                    let is_call = |item: &Item| matches!(item, Item::Call(_));
                    let first = self.outbox.with(self.index, |queue| {
                        queue.items.front().is_some_and(is_call).then(|| queue.items.pop_front())
                    });
                    if let Some(Some(Item::Call(queued))) = first {
                        let Queued { mut typed, deadline, mut replier, .. } = *queued;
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
            self.outbox.with(self.index, |queue| (queue.waiting.held() == 0).then(|| queue.arrival_of(MOST_LETTERS)));
        tokio::select! {
            biased;
            start = &mut turn => start,
            _ = OptionFuture::from(call) => Box::pin(self.expiring(turn, || {})).await,
        }
    }

    async fn send_letters(&self, start: Option<Permit>) {
        let exchange = |call, message| {
            let (replier, answer) = Replier::new();
            self.send_now(Typed { call, message, lane: self.target.lane }, replier);
            let wiring = self.wiring.clone();
            let target = self.target.clone();
            async move {
                let reply = answer.await;
                note_answer(&wiring.cluster, &wiring.actors, &target.node, &reply).await;
                reply.map(Packed::from)
            }
        };
        let keeps_order = || {
            let node = &self.target.node;
            node.is_same_node(&self.wiring.me) || self.transport().is_some_and(|transport| transport.is_linked(node))
        };
        let queue = (&*self.outbox, self.index);
        let NodeWiring { me, time, reports, .. } = &*self.wiring;
        let posting = Posting { me, time, reports, target: &self.target, queue, exchange, keeps_order };
        let mut lag = Lag { pump: self, moved: None, released: Duration::ZERO };
        self.expiring(posting.send(start), || lag.look()).await;
    }

    /// Returns the transport of this thread, unless the node has ended.
    fn transport(&self) -> Option<Rc<dyn Transport>> {
        self.own.as_ref().unwrap_or(&self.wiring.shortcuts.transport).get()
    }

    fn send_now(&self, typed: Typed, replier: Replier) {
        if replier.is_gone() {
            return;
        }
        if self.target.is_of(&self.wiring.me) {
            let reply = to_itself(&self.wiring, typed.call, typed.message);
            drop(spawn(reply.map(|reply| replier.reply(reply.and_then(|reply| reply).map(Into::into)))));
            return;
        }
        // without a transport the node has ended, which the end of the replier says
        if let Some(transport) = self.transport() {
            transport.send(&self.target.node, typed, replier);
        }
    }

    /// Waits for something, and meanwhile ends the calls of the queue whose time is over, and calls `look` from time to time.
    async fn expiring<T>(&self, awaited: impl Future<Output = T>, mut look: impl FnMut()) -> T {
        let mut awaited = pin!(awaited);
        let mut rare =
            Backoff::new(RARE_CHECK, if is_unlisted(&self.target.key.actor) { RAREST_CHECK } else { RARE_CHECK });
        loop {
            let is_over = |item: &Item| matches!(item, Item::Call(queued) if queued.deadline <= Instant::now() || queued.replier.is_gone());
            let (over, has_calls) = self.outbox.with(self.index, |queue| {
                let has_calls = queue.waiting.held() > 0;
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

/// Watches how long the one-way messages of a queue wait, so that those for any member can go elsewhere.
struct Lag<'a> {
    pump: &'a Pump,
    /// How many batches had left the queue at the last look, and since when.
    moved: Option<(u64, Duration)>,
    /// The lag at which senders were last released, or zero unless the queue is stuck.
    released: Duration,
}

impl Lag<'_> {
    fn look(&mut self) {
        let Pump { wiring, target, outbox, index, .. } = self.pump;
        let now = wiring.time.now();
        let (taken, lag) =
            outbox.with(*index, |queue| (queue.taken, queue.stream.as_ref().map(|stream| stream.window.lag(now))));
        let (_, since) = *self.moved.insert(self.moved.filter(|(known, _)| *known == taken).unwrap_or((taken, now)));
        let lag = lag.unwrap_or(now - since);
        let explains = |patience: Patience| lag <= patience.stall() + patience.distance;
        // the key of a node is a hash, which most looks do not need
        if lag <= wiring.traffic.paths.patience(None).margin
            || explains(wiring.traffic.paths.patience(Some(target.node.key())))
        {
            return self.end();
        }
        wiring.traffic.outboxes.note_stuck((&target.key, *index), Some(lag));
        // if all members are slow, a sender thus gains few messages
        if lag >= 2 * self.released {
            self.released = lag;
            outbox.with(*index, Queue::release_impatient);
        }
    }

    fn end(&mut self) {
        if !std::mem::take(&mut self.released).is_zero() {
            self.pump.wiring.traffic.outboxes.note_stuck((&self.pump.target.key, self.pump.index), None);
        }
    }
}

impl Drop for Lag<'_> {
    fn drop(&mut self) {
        self.end();
    }
}
