//! Sends one-way messages to other nodes. [`posts`](chinwag_protocol::link::posts) describes the exchange.
//!
//! ```text
//! do_send, tell -> the outbox of the actor, within a budget -> comm.post(letters) -> the inbox of the other node
//! ```
//!
//! A node without `comm.post`, such as a reference node, gets the messages as calls with a long deadline, one after the other.

use std::{sync::Arc, time::Duration};

use chinwag_protocol::{
    call::{Call, CallContext, CallError, Client, DEFAULT_DEADLINE, ErrorKind, Performed},
    identity::Gid,
    link::posts::{Letter, Post},
    packed::{Packed, read_result},
};
use tokio::time::Instant;

use super::typed::{flush, send_after};
use crate::{
    limits::limiter::Permit,
    runtime::errors::stopping,
    telemetry::reports::MessageKind,
    wiring::{
        doors::Doors,
        outboxes::{Key, Next, Outgoing, Target},
    },
};

/// How long a node can be silent until the messages for it count as lost, and the deadline of a message that is sent as a call: the longest
/// that a node grants by default.
const PATIENCE: Duration = Duration::from_secs(60);

/// The pause before a message is sent again, and before a sender looks again for room.
pub(super) const RETRY_PAUSE: Duration = Duration::from_millis(10);

/// Takes room for a message to a destination among those that have been accepted.
///
/// # Errors
/// [`ErrorKind::Busy`] if too many wait, or too many for this destination.
pub(crate) fn reserve(doors: &Doors, destination: Client, bytes: usize) -> Result<Permit, CallError> {
    let full = |why| CallError::new(ErrorKind::Busy, format!("too many bytes of messages wait already: {why}"));
    doors.budgets.posted.take(destination, size_of::<Outgoing>() + bytes).map_err(full)
}

/// Does the same, and waits for the room.
///
/// # Errors
/// [`ErrorKind::Busy`] if the message is larger than all room, and [`ErrorKind::Stopping`].
pub(crate) async fn wait_for_room(doors: &Arc<Doors>, destination: Client, bytes: usize) -> Result<Permit, CallError> {
    loop {
        match reserve(doors, destination, bytes) {
            Err(_) if doors.budgets.posted.held() > 0 => {}
            reserved => return reserved,
        }
        // the sender's thread may have no timers
        let (clock, (tell, told)) = (doors.clock, tokio::sync::oneshot::channel::<()>());
        doors.post(Box::pin(async move { drop((clock.sleep(RETRY_PAUSE).await, tell)) }))?;
        let _ = told.await;
    }
}

/// Accepts a message for an actor of another node. Returns how many bytes wait for that actor.
///
/// # Errors
/// [`ErrorKind::Stopping`] if the node has ended.
pub(crate) fn post(
    doors: &Arc<Doors>,
    target: &Arc<Target>,
    letter: Letter,
    context: CallContext,
    permit: Permit,
) -> Result<usize, CallError> {
    let outgoing =
        Outgoing { letter, context, options: None, after: flush(doors, target), outcome: None, _permit: permit };
    let target = target.clone();
    enqueue(doors, &target.key.clone(), outgoing, move |doors, batch| {
        let target = target.clone();
        async move { send_batch(&doors, &target, batch).await }
    })
}

/// Puts a message into an outbox, and starts the task that gives its batches to `send` unless that runs.
pub(super) fn enqueue<F: Future<Output = ()> + Send>(
    doors: &Arc<Doors>,
    key: &Key,
    outgoing: Outgoing,
    send: impl Fn(Arc<Doors>, Vec<Outgoing>) -> F + Send + 'static,
) -> Result<usize, CallError> {
    /// Removes the outbox if its task is dropped, because the node ends.
    struct Emptying(Arc<Doors>, Option<Key>);
    impl Drop for Emptying {
        fn drop(&mut self) {
            self.1.iter().for_each(|key| self.0.outboxes.remove(key));
        }
    }
    if doors.offers.is_closed() {
        return Err(stopping(&"this message"));
    }
    let (is_new, bytes) = doors.outboxes.push(key, outgoing);
    if is_new {
        let mut emptying = Emptying(doors.clone(), Some(key.clone()));
        doors.post(Box::pin(async move {
            while let Some(next) = emptying.1.as_ref().and_then(|key| emptying.0.outboxes.next(key)) {
                match next {
                    Next::Send(batch) => send(emptying.0.clone(), batch).await,
                    Next::Wait(mark) => mark.await,
                }
            }
            emptying.1.take();
        }))?;
    }
    Ok(bytes)
}

async fn send_batch(doors: &Arc<Doors>, target: &Arc<Target>, mut batch: Vec<Outgoing>) {
    let (sent, why) = match send_post(doors, target, &batch).await {
        Ok(()) => return,
        Err(why) if why.lacks_method() => match send_calls(doors, target, &batch).await {
            Ok(()) => return,
            Err(failed) => failed,
        },
        Err(why) => (0, why),
    };
    if why.kind == ErrorKind::Unreachable || why.kind == ErrorKind::DeadlineExceeded {
        // each further batch would wait as long for a node that is gone
        batch.extend(doors.outboxes.take_all(&target.key));
    }
    batch[sent..].iter().for_each(|lost| report(doors, target, &lost.letter, &why));
}

fn report(doors: &Doors, target: &Target, letter: &Letter, why: &CallError) {
    let name = format_args!("{}.{} of {}", target.key.actor, letter.method, target.node);
    doors.reports.message_failed(MessageKind::OneWay, &name, why);
}

/// Sends a batch until the actor has it, or its node refuses it or is gone.
async fn send_post(doors: &Arc<Doors>, target: &Arc<Target>, batch: &[Outgoing]) -> Result<(), CallError> {
    let mut context = batch.first().map(|first| first.context.clone()).unwrap_or_default();
    context.time_left = DEFAULT_DEADLINE;
    let (mut stream, mut may_have_arrived) = (doors.outboxes.take_stream(&target.key), false);
    let (mut heard, mut pause, posts) = (Instant::now(), RETRY_PAUSE, Arc::new(target.of_posts()));
    loop {
        let letters = batch.iter().filter(|_| stream.is_some()).map(|outgoing| outgoing.letter.clone()).collect();
        let (id, first) = stream.unzip();
        let post = Post { stream: id, first: first.unwrap_or(0), actor: target.key.actor.clone(), letters };
        let call = Call::new(Gid::local(), "comm", "post", Vec::new()).within(context.clone());
        let why = match (send_after(doors, &posts, None, call, post.pack()).await, stream) {
            (Ok(opened), None) => {
                stream = Some((read_result(Ok(opened))?, 0));
                continue;
            }
            (Ok(_), Some((id, first))) => {
                doors.outboxes.keep_stream(&target.key, (id, first + batch.len() as u64));
                return Ok(());
            }
            (Err(why), _) => why,
        };
        match why.kind {
            ErrorKind::Stale if may_have_arrived => {
                return Err(CallError::new(
                    ErrorKind::Interrupted,
                    "the node was restarted while the message was under way",
                ));
            }

            ErrorKind::Stale if stream.is_some() => {
                stream = None;
                continue;
            }
            ErrorKind::Busy => (heard, pause) = (Instant::now(), RETRY_PAUSE),
            ErrorKind::Unauthorized => return Err(why),
            _ if why.is_answer() || why.is_refusal() || doors.clock.since(heard) >= PATIENCE => return Err(why),
            _ => {}
        }
        // a node that is busy may have taken the letters, and wait for their actor
        may_have_arrived |= stream.is_some() && (why.kind == ErrorKind::Busy || why.performed() != Performed::No);
        doors.clock.sleep(pause).await;
        pause = (2 * pause).min(Duration::from_secs(1));
    }
}

/// Sends messages as calls. Returns how many were sent before the node failed to answer, and why.
async fn send_calls(doors: &Arc<Doors>, target: &Arc<Target>, batch: &[Outgoing]) -> Result<(), (usize, CallError)> {
    let posts = Arc::new(target.of_posts());
    for (index, Outgoing { letter, context, .. }) in batch.iter().enumerate() {
        let mut call = Call::new(Gid::local(), target.key.actor.clone(), letter.method.clone(), Vec::new())
            .within(context.clone());
        call.context.time_left = PATIENCE;
        let reply: Result<Packed, CallError> = loop {
            match send_after(doors, &posts, None, call.clone(), letter.message.clone()).await {
                Err(why) if why.is_refused_as(&ErrorKind::Busy) => doors.clock.sleep(RETRY_PAUSE).await,
                reply => break reply,
            }
        };
        match reply {
            Err(why) if why.is_refusal() => return Err((index, why)),
            Err(why) => report(doors, target, letter, &why),
            Ok(_) => {}
        }
    }
    Ok(())
}
