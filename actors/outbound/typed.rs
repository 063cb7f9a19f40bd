//! Sends typed messages to the actors of other nodes, in the order in which they were sent.
//!
//! ```text
//! send      -> the lane of the actor on the sender's thread -> a link of that thread
//! do_send   -> the outbox of the actor (`posting.rs`) -> the lane on the node's thread -> a link of that thread
//! ```
//!
//! A message that changes from one way to the other waits for a [`Mark`], which passes once the earlier ones have reached the actor. A
//! message goes to its link at once if nothing waits in its lane, and a task empties the lane otherwise.

use std::{
    pin::pin,
    rc::Rc,
    sync::{Arc, atomic::Ordering},
    time::Duration,
};

use actix::Arbiter;
use chinwag_protocol::{
    call::{Call, CallError, Client, ErrorKind},
    packed::Packed,
};
use futures_util::future::Either;
use tokio::time::{Instant, timeout};

use super::lanes::{Lane, Lanes, Queued, note_answer};
use crate::{
    platform::transport::{Replier, Typed},
    request::{Request, Source},
    runtime::{errors::stopping, task::spawn, thread_bound::ThreadBound},
    wiring::{
        doors::{Doors, Egress},
        messages::DispatchPacked,
        outboxes::{Mark, Target, mark},
    },
};

/// How often the messages that wait in a lane are checked for their deadlines.
const CHECK: Duration = Duration::from_millis(10);

/// Sends a message after those in the actor's outbox, and returns the future of its answer. `call` has its context.
pub(crate) fn send(
    doors: &Arc<Doors>,
    target: &Arc<Target>,
    call: Call,
    message: Packed,
) -> impl Future<Output = Result<Packed, CallError>> + Send + use<> {
    send_after(doors, target, doors.outboxes.mark(&target.key), call, message)
}

/// Sends a message from any thread, once `after` has passed.
pub(super) fn send_after(
    doors: &Arc<Doors>,
    target: &Arc<Target>,
    after: Option<Mark>,
    call: Call,
    message: Packed,
) -> impl Future<Output = Result<Packed, CallError>> + Send + use<> {
    let (doors, target) = (doors.clone(), target.clone());
    if target.node.is_same_node(&doors.me) {
        let dispatch = DispatchPacked(Source::Nested, Request::new(call, doors.clock), message);
        let sent = if after.is_none() { Ok(doors.routes.deliver(dispatch)) } else { Err(Box::new(dispatch)) };
        return Either::Left(Box::pin(async move {
            if let Some(after) = after {
                after.await;
            }
            sent.unwrap_or_else(|dispatch| doors.routes.deliver(*dispatch)).await?
        }));
    }
    let ((replier, answer), typed) = (Replier::new(), Typed { call, message, lane: target.lane });
    let crossing = match egress(&doors, &target) {
        Some(egress) => {
            egress.send(&target, after, typed, replier);
            None
        }
        None => {
            let target = target.clone();
            on_node(&doors, move |egress| egress.send(&target, after, typed, replier));
            Some(Crossing::new(&doors))
        }
    };
    Either::Right(async move {
        let (reply, _crossing) = (answer.await, crossing);
        note_answer(&doors, &target.node, &reply).await;
        reply.map(Packed::from)
    })
}

/// Returns what passes once an actor has the messages that are under way to it from this thread, of either kind.
pub(crate) fn under_way(doors: &Arc<Doors>, target: &Arc<Target>) -> impl Iterator<Item = Mark> + use<> {
    doors.outboxes.mark(&target.key).into_iter().chain(flush(doors, target))
}

/// Returns what passes once the calls that this thread has under way to an actor have reached it, or `None` if there are none.
pub(super) fn flush(doors: &Arc<Doors>, target: &Arc<Target>) -> Option<Mark> {
    match egress(doors, target) {
        Some(egress) => egress.flush(target),
        None => (doors.outboxes.crossing.load(Ordering::Acquire) > 0).then(|| flush_on_node(doors, target.clone())),
    }
}

/// Does the same for the calls that go through the node's thread.
pub(super) fn flush_on_node(doors: &Arc<Doors>, target: Arc<Target>) -> Mark {
    let (tell, told) = tokio::sync::oneshot::channel();
    on_node(doors, move |egress| drop(tell.send(egress.flush(&target))));
    mark(async move {
        if let Ok(Some(flushed)) = told.await {
            flushed.await;
        }
    })
}

fn egress(doors: &Arc<Doors>, target: &Arc<Target>) -> Option<Rc<dyn Egress>> {
    doors.egress.get().and_then(ThreadBound::get).or_else(|| doors.comm_here.as_ref()?.egress(doors, target))
}

/// Runs a closure on the node's thread, after those that were given before it. A node that has ended drops it.
fn on_node(doors: &Arc<Doors>, run: impl FnOnce(Rc<dyn Egress>) + Send + 'static) {
    let node = doors.clone();
    let _ = doors.post(Box::pin(async move {
        if let Some(egress) = node.egress.get().and_then(ThreadBound::get) {
            run(egress);
        }
    }));
}

/// Counts a call that goes through the node's thread.
struct Crossing(Arc<Doors>);

impl Crossing {
    fn new(doors: &Arc<Doors>) -> Crossing {
        doors.outboxes.crossing.fetch_add(1, Ordering::AcqRel);
        Crossing(doors.clone())
    }
}

impl Drop for Crossing {
    fn drop(&mut self) {
        self.0.outboxes.crossing.fetch_sub(1, Ordering::AcqRel);
    }
}

impl Egress for Lanes {
    fn send(self: Rc<Lanes>, target: &Arc<Target>, after: Option<Mark>, typed: Typed, mut replier: Replier) {
        let lane = match typed.call.check_names().and_then(|()| self.lane(&target.node, &target.key)) {
            Ok(lane) => lane,
            Err(why) => return replier.reply(Err(why)),
        };
        lane.needs_flush.set(true);
        let client = typed.call.context.client();
        if after.is_none() && !lane.is_pumped.get() && self.transport.is_linked(&target.node) {
            replier.permit = lane.under_way.try_turn(client);
            if replier.permit.is_some() {
                return self.transport.send(&target.node, typed, replier);
            }
        }
        // a lane has room for what it could send at once, if it did not have to start a task first
        let is_next = lane.under_way.held() + lane.waiting.held() < self.bounds.under_way;
        let waits = if is_next { Ok(lane.waiting.charge(client, 1)) } else { lane.waiting.take(client, 1) };
        match waits {
            Ok(waits) => {
                let deadline = self.caller.doors().clock.after(typed.call.context.time_left);
                self.enqueue(target, &lane, Queued { after, message: Some((typed, deadline, waits)), replier });
            }
            Err(why) => replier
                .reply(Err(CallError::new(ErrorKind::Busy, format!("too many calls to {target} are waiting: {why}")))),
        }
    }

    fn flush(self: Rc<Lanes>, target: &Arc<Target>) -> Option<Mark> {
        let lane = self.lanes.borrow().get(&target.key).cloned()?;
        (lane.needs_flush.take() && (lane.is_pumped.get() || lane.under_way.held() > 0)).then(|| {
            let (replier, flushed) = Replier::new();
            self.enqueue(target, &lane, Queued { after: None, message: None, replier });
            mark(flushed)
        })
    }
}

impl Lanes {
    /// Makes the next messages to an actor wait for a mark.
    pub(super) fn wait_for(self: &Rc<Lanes>, target: &Arc<Target>, after: Mark) {
        if let Ok(lane) = self.lane(&target.node, &target.key) {
            lane.needs_flush.set(true);
            self.enqueue(target, &lane, Queued { after: Some(after), message: None, replier: Replier::new().0 });
        }
    }

    fn enqueue(self: &Rc<Lanes>, target: &Arc<Target>, lane: &Lane, queued: Queued) {
        lane.queue.borrow_mut().push_back(queued);
        if lane.is_pumped.replace(true) {
            return;
        }
        // the sender may be a task that cannot start local ones
        let (lanes, target, doors) = (ThreadBound::new(self.clone()), target.clone(), self.caller.doors());
        let start = async move {
            let Some(lanes) = lanes.get() else { return };
            let lane = lanes.lanes.borrow().get(&target.key).cloned();
            lane.into_iter().for_each(|lane| drop(spawn(lanes.clone().pump(target.clone(), lane))));
        };
        let has_started = match doors.is_own_thread() {
            true => doors.post(Box::pin(start)).is_ok(),
            false => Arbiter::try_current().is_some_and(|arbiter| arbiter.spawn(start)),
        };
        if !has_started {
            lane.is_pumped.set(false);
            lane.queue.take().into_iter().for_each(|queued| queued.replier.reply(Err(stopping(&"this message"))));
        }
    }

    /// Sends what waits in a lane.
    async fn pump(self: Rc<Lanes>, target: Arc<Target>, lane: Rc<Lane>) {
        let clock = self.caller.doors().clock;
        loop {
            let front = |queued: &mut Queued| {
                (queued.after.take(), queued.message.as_ref().map(|(typed, ..)| typed.call.context.client()))
            };
            let Some((after, client)) = lane.queue.borrow_mut().front_mut().map(front) else { break };
            // the messages that wait can end meanwhile, so the front is read again after each wait
            if let Some(after) = after {
                expiring(&target, &lane, after).await;
                continue;
            }
            let client = client.unwrap_or(Client::NODE);
            let permit = match lane.under_way.try_turn(client) {
                Some(permit) => permit,
                None => expiring(&target, &lane, lane.under_way.turn(client)).await,
            };
            let is_ready = lane.queue.borrow().front().is_some_and(|queued| queued.after.is_none());
            let next = is_ready.then(|| lane.queue.borrow_mut().pop_front()).flatten();
            let Some(Queued { message, mut replier, .. }) = next else { continue };
            replier.permit = Some(permit);
            match message {
                None => self.transport.flush(&target.node, target.lane, replier),
                Some(_) if replier.is_gone() => {}
                Some((mut typed, deadline, _)) => {
                    typed.call.context.time_left = clock.until(deadline);
                    self.transport.send(&target.node, typed, replier);
                }
            }
        }
        lane.is_pumped.set(false);
    }
}

/// Waits for something, and meanwhile ends the messages of a lane whose time is over.
async fn expiring<T>(target: &Target, lane: &Lane, awaited: impl Future<Output = T>) -> T {
    let mut awaited = pin!(awaited);
    loop {
        if let Ok(result) = timeout(CHECK, &mut awaited).await {
            return result;
        }
        let is_over = |queued: &Queued| {
            queued.message.as_ref().is_some_and(|(_, end, _)| *end <= Instant::now() || queued.replier.is_gone())
        };
        let (over, waiting): (Vec<_>, Vec<_>) = lane.queue.take().into_iter().partition(is_over);
        lane.queue.replace(waiting.into());
        for queued in over {
            let why = format!("earlier messages to {target} left no room for this one within its deadline");
            queued.replier.reply(Err(CallError::new(ErrorKind::Busy, why)));
        }
    }
}
