//! Sends one-way messages to other nodes. [`posts`](chinwag_protocol::link::posts) describes the exchange.
//!
//! ```text
//! do_send, tell -> the outbox of the actor, within a budget -> comm.post(letters) -> the inbox of the other node
//! ```
//!
//! A node without `comm.post`, such as a reference node, gets the messages as calls with a long deadline, one after the other.

use std::{sync::Arc, time::Duration};

use chinwag_protocol::{
    call::{Call, CallError, Client, DEFAULT_DEADLINE, ErrorKind, Performed},
    identity::Gid,
    link::posts::{Letter, Post},
    packed::{Packed, read_result},
};
use tokio::time::Instant;

use crate::{
    lifecycle::Phase,
    limits::limiter::Permit,
    runtime::{backoff::Backoff, errors::stopping},
    telemetry::reports::MessageKind,
    wiring::{
        doors::Doors,
        outboxes::{Item, Outbox, Outgoing, Stream, Target},
    },
};

/// How long a node can be silent until the messages for it count as lost, and the deadline of a message that is sent as a call: the longest
/// that a node grants by default.
const PATIENCE: Duration = Duration::from_secs(60);

/// The pause before a message is sent again.
pub(super) const RETRY_PAUSE: Duration = Duration::from_millis(10);

/// The pauses while its node does not answer.
const SILENCE: Backoff = Backoff::new(RETRY_PAUSE, Duration::from_secs(1));

/// Takes room for a message to a destination among those that have been accepted.
///
/// # Errors
/// [`ErrorKind::Busy`] if too many wait, or too many for this destination.
pub(crate) fn reserve(doors: &Doors, destination: Client, bytes: usize) -> Result<Permit, CallError> {
    let full = |why| CallError::new(ErrorKind::Busy, format!("too many bytes of messages wait already: {why}"));
    doors.budgets.posted.take(destination, size_of::<Item>() + bytes).map_err(full)
}

/// Does the same, and waits for the room.
///
/// # Errors
/// [`ErrorKind::Busy`] if the message is larger than all room, and [`ErrorKind::Stopping`].
pub(crate) async fn wait_for_room(doors: &Arc<Doors>, destination: Client, bytes: usize) -> Result<Permit, CallError> {
    let mut reserved = Err(stopping(&"this message"));
    let room = doors.budgets.posted.until(|posted| {
        // read first: a permit that is dropped in between would otherwise make the message look too large
        let is_empty = posted.held() == 0;
        reserved = reserve(doors, destination, bytes);
        reserved.is_ok() || is_empty
    });
    tokio::select! {
        biased;
        () = room => reserved,
        () = doors.until(|lifecycle| lifecycle.phase() == Phase::Ended) => Err(stopping(&"this message")),
    }
}

/// Sends the one-way messages of a queue. `exchange` makes a call in the actor's lane, past the queue.
pub(super) struct Posting<'a, E> {
    pub doors: &'a Doors,
    pub target: &'a Target,
    pub queue: (&'a Outbox, usize),
    pub exchange: E,
}

impl<E: Fn(Call, Packed) -> F, F: Future<Output = Result<Packed, CallError>>> Posting<'_, E> {
    /// Sends a batch, and reports the messages that are lost.
    pub(super) async fn send(&self, batch: &[Outgoing]) {
        let (sent, why) = match self.send_post(batch).await {
            Ok(()) => return,
            Err(why) if why.lacks_method() => match self.send_calls(batch).await {
                Ok(()) => return,
                Err(failed) => failed,
            },
            Err(why) => (0, why),
        };
        self.set_stream(None);
        batch[sent..].iter().for_each(|lost| self.report(&lost.letter, &why));
        if why.kind == ErrorKind::Unreachable || why.kind == ErrorKind::DeadlineExceeded {
            // each further batch would wait as long for a node that is gone
            let (outbox, index) = self.queue;
            for item in outbox.with(index, |queue| queue.extract(|item| matches!(item, Item::Letter(_)))) {
                let Item::Letter(lost) = item else { continue };
                self.report(&lost.letter, &why);
            }
        }
    }

    fn report(&self, letter: &Letter, why: &CallError) {
        self.doors.reports.message_failed(
            MessageKind::OneWay,
            &format_args!("{}.{} of {}", self.target.key.actor, letter.method, self.target.node),
            why,
        );
    }

    fn set_stream(&self, stream: Option<Stream>) {
        self.queue.0.with(self.queue.1, |queue| queue.stream = stream);
    }

    /// Sends a batch until the actor has it, or its node refuses it or is gone.
    async fn send_post(&self, batch: &[Outgoing]) -> Result<(), CallError> {
        let mut context = batch.first().map(|first| first.context.clone()).unwrap_or_default();
        context.time_left = DEFAULT_DEADLINE;
        let (mut stream, clock) = (self.queue.0.with(self.queue.1, |queue| queue.stream), self.doors.clock);
        let (mut heard, mut backoff) = (Instant::now(), SILENCE);
        loop {
            // another thread goes on from here if this one ends
            self.set_stream(stream.map(|stream| Stream { may_have_arrived: true, ..stream }));
            let letters = batch.iter().filter(|_| stream.is_some()).map(|outgoing| outgoing.letter.clone()).collect();
            let (id, first) = stream.map(|stream| (stream.id, stream.next)).unzip();
            let post = Post { stream: id, first: first.unwrap_or(0), actor: self.target.key.actor.clone(), letters };
            let call = Call::new(Gid::local(), "comm", "post", Vec::new()).within(context.clone());
            let why = match ((self.exchange)(call, post.pack()).await, stream) {
                (Ok(opened), None) => {
                    stream = Some(Stream { id: read_result(Ok(opened))?, next: 0, may_have_arrived: false });
                    continue;
                }
                (Ok(_), Some(Stream { id, next, .. })) => {
                    self.set_stream(Some(Stream { id, next: next + batch.len() as u64, may_have_arrived: false }));
                    return Ok(());
                }
                (Err(why), _) => why,
            };
            match why.kind {
                ErrorKind::Stale if stream.is_some_and(|stream| stream.may_have_arrived) => {
                    let why = "the node was restarted while the message was under way";
                    return Err(CallError::new(ErrorKind::Interrupted, why));
                }
                ErrorKind::Stale if stream.take().is_some() => continue,
                ErrorKind::Busy => (heard, backoff) = (Instant::now(), SILENCE),
                ErrorKind::Unauthorized => return Err(why),
                _ if why.is_answer() || why.is_refusal() || clock.since(heard) >= PATIENCE => return Err(why),
                _ => {}
            }
            if let Some(stream) = &mut stream {
                // a node that is busy may have taken the letters, and wait for their actor
                stream.may_have_arrived |= why.kind == ErrorKind::Busy || why.performed() != Performed::No;
            }
            clock.sleep(backoff.pause()).await;
        }
    }

    /// Sends messages as calls. Returns how many were sent before the node failed to answer, and why.
    async fn send_calls(&self, batch: &[Outgoing]) -> Result<(), (usize, CallError)> {
        for (index, Outgoing { letter, context, .. }) in batch.iter().enumerate() {
            let mut call = Call::new(Gid::local(), self.target.key.actor.clone(), letter.method.clone(), Vec::new())
                .within(context.clone());
            call.context.time_left = PATIENCE;
            let reply = loop {
                match (self.exchange)(call.clone(), letter.message.clone()).await {
                    Err(why) if why.is_refused_as(&ErrorKind::Busy) => self.doors.clock.sleep(RETRY_PAUSE).await,
                    reply => break reply,
                }
            };
            match reply {
                Err(why) if why.is_refusal() => return Err((index, why)),
                Err(why) => self.report(letter, &why),
                Ok(_) => {}
            }
        }
        Ok(())
    }
}
