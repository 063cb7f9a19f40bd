//! Sends one-way messages to other nodes. [`posts`](chinwag_protocol::link::posts) describes the exchange.
//!
//! ```text
//! do_send, tell -> the outbox of the actor, within a budget -> comm.post(letters) -> the inbox of the other node
//! ```
//!
//! A node without `comm.post`, such as a reference node, gets the messages as calls with a long deadline, one after the other.

use std::time::Duration;

use chinwag_protocol::{
    call::{Call, CallContext, CallError, Client, DEFAULT_DEADLINE, ErrorKind, Performed},
    identity::{Gid, NodeAddr},
    link::posts::{Causes, Letter, MOST_BYTES, MOST_LETTERS, Post, WINDOWED, read_post_answer},
    packed::{Packed, read_result},
    window::{BatchSize, Fate, SendWindow, Ticket, WindowUpdate},
};
use futures_util::{FutureExt as _, StreamExt as _, future::OptionFuture, stream::FuturesOrdered};
use tokio::{sync::oneshot, time::Instant};

use super::following::Following;
use crate::{
    cluster::providers::is_unlisted,
    lifecycle::Phase,
    limits::{
        budgets::Budgets,
        limiter::{Permit, client_of},
    },
    runtime::{backoff::Backoff, errors::stopping, task::spawn},
    telemetry::reports::{MessageKind, Reports},
    wiring::{
        node_time::NodeTime,
        outboxes::{Batch, Item, LETTER_BYTES, Outbox, Outgoing, Queue, Stream, Target, bytes_of, runs_of},
        stage::Stage,
    },
};

/// How long a node can be silent until the messages for it count as lost, and the deadline of a message that is sent as a call: the longest
/// that a node grants by default.
const PATIENCE: Duration = Duration::from_secs(60);

/// The pause before a message is sent again.
pub(super) const RETRY_PAUSE: Duration = Duration::from_millis(10);

/// The pauses while its node does not answer.
const SILENCE_BACKOFF: Backoff = Backoff::new(RETRY_PAUSE, Duration::from_secs(1));

/// What a message to an actor of this node is charged beside its own size: about the memory of its request and of the task that awaits
/// it. The message is not serialized, so what it points to is not counted.
pub(crate) const LOCAL_BYTES: usize = 512;

/// Takes room for a message to a destination among those that have been accepted.
///
/// # Errors
/// [`ErrorKind::Busy`] if too many wait, or too many for this destination.
pub(crate) fn reserve(budgets: &Budgets, destination: Client, bytes: usize) -> Result<Permit, CallError> {
    let full = |why| CallError::new(ErrorKind::Busy, format!("too many bytes of messages wait already: {why}"));
    budgets.posted.take(destination, LETTER_BYTES + bytes).map_err(full)
}

/// Returns whose share of that room the one-way messages to an actor take.
pub(crate) fn destination(node: &NodeAddr, actor: &str) -> Client {
    client_of(client_of(Client::origin(node.port().into()), node.ip()), actor)
}

/// Waits until there is room for `bytes` of one-way messages to `destination`, and reserves it.
///
/// # Errors
/// [`ErrorKind::Busy`] if the message is larger than all room, and [`ErrorKind::Stopping`].
pub(crate) async fn wait_for_room(
    budgets: &Budgets,
    stage: &Stage,
    destination: Client,
    bytes: usize,
) -> Result<Permit, CallError> {
    let mut reserved = Err(stopping(&"this message"));
    let room = budgets.posted.until_room(destination, LETTER_BYTES + bytes, |posted| {
        // read first: a permit that is dropped in between would otherwise make the message look too large
        let is_empty = posted.held() == 0;
        reserved = reserve(budgets, destination, bytes);
        reserved.is_ok() || is_empty
    });
    tokio::select! {
        biased;
        () = room => reserved,
        () = stage.until(|lifecycle| lifecycle.phase() == Phase::Ended) => Err(stopping(&"this message")),
    }
}

/// Sends the one-way messages of a queue.
pub(super) struct Posting<'a, E, K> {
    pub me: &'a NodeAddr,
    pub time: &'a NodeTime,
    pub reports: &'a Reports,
    pub target: &'a Target,
    pub queue: (&'a Outbox, usize),
    /// Makes a call in the actor's lane, past the queue.
    pub exchange: E,
    /// Returns whether such calls arrive in order. Plain requests do not, so only one of them is under way.
    pub keeps_order: K,
}

/// What happens to the first batch of a stream that ends, if that batch was not delivered.
#[derive(Clone, Copy, PartialEq)]
enum FirstBatch {
    Retry,
    ReportLost,
}

/// The first request of several that has failed.
struct Setback {
    why: CallError,
    /// Whether its letters follow some that the receiver has taken, and has yet to acknowledge.
    follows_taken: bool,
}

/// What a stream does next.
enum Next {
    Send(Ticket, Call, Packed),
    Follow(Following, Call, Packed),
    /// It waits for an answer, or for this sign of a new letter.
    Wait(Option<oneshot::Receiver<()>>),
}

impl<E, F, K> Posting<'_, E, K>
where
    E: Fn(Call, Packed) -> F,
    F: Future<Output = Result<Packed, CallError>> + 'static,
    K: Fn() -> bool,
{
    /// Sends the letters at the front of the queue until the actor has them, or its node refuses some or is gone. `start` is given back
    /// once the first letters have an answer.
    pub(super) async fn send(&self, mut start: Option<Permit>) {
        let clock = self.time.clock;
        let mut heard = Instant::now();
        let mut backoff = SILENCE_BACKOFF;
        loop {
            let on_answer = || {
                start = None;
                heard = Instant::now();
                backoff = SILENCE_BACKOFF;
            };
            let Err(Setback { why, follows_taken }) = self.flow(on_answer).await else { return };
            start = None;
            let is_refused = why.is_answer() || why.kind == ErrorKind::Unauthorized;
            match why.kind {
                ErrorKind::Stale if self.has_stream(|_| true) => return self.end_stream(&why, FirstBatch::Retry),
                // the node may have been restarted with an earlier release, which cannot read these posts
                ErrorKind::BadArgument if !follows_taken && self.has_stream(|stream| !stream.window.is_new()) => {
                    return self.end_stream(&why, FirstBatch::Retry);
                }
                // thousands of streams to sessions that hang would keep both nodes busy
                ErrorKind::Busy if is_unlisted(&self.target.key.actor) => heard = Instant::now(),
                ErrorKind::Busy => (heard, backoff) = (Instant::now(), SILENCE_BACKOFF),
                _ if why.lacks_method() => return self.send_calls(&why).await,
                // the letters of the next stream could overtake those that wait at the receiver
                _ if is_refused && follows_taken => {}
                _ if is_refused || why.is_refusal() || clock.since(heard) >= PATIENCE => return self.give_up(&why),
                _ => {}
            }
            clock.sleep(backoff.pause()).await;
        }
    }

    fn with<T>(&self, work: impl FnOnce(&mut Queue) -> T) -> T {
        self.queue.0.with(self.queue.1, work)
    }

    fn has_stream(&self, holds: impl FnOnce(&Stream) -> bool) -> bool {
        self.with(|queue| queue.stream.as_ref().is_some_and(holds))
    }

    /// Keeps the window full until all is acknowledged, or a request has failed and the others have ended.
    async fn flow(&self, mut on_answer: impl FnMut()) -> Result<(), Setback> {
        self.open().await.map_err(|why| Setback { why, follows_taken: false })?;
        let mut under_way = FuturesOrdered::new();
        let mut setback = None;
        loop {
            let next = if setback.is_none() { self.with(|queue| self.next(queue)) } else { Next::Wait(None) };
            let letter = match next {
                Next::Send(ticket, call, post) => {
                    under_way.push_back(self.post(call, post).map(move |answer| (ticket, answer)));
                    continue;
                }
                Next::Follow(following, call, post) => {
                    spawn(following.run((self.exchange)(call, post)));
                    continue;
                }
                Next::Wait(_) if under_way.is_empty() => return setback.map_or(Ok(()), Err),
                Next::Wait(letter) => OptionFuture::from(letter),
            };
            tokio::select! {
                biased;
                Some((ticket, answer)) = under_way.next() => match answer {
                    Ok((_, update)) => {
                        on_answer();
                        self.note_answer(ticket, update);
                    }
                    Err(why) => setback = setback.or(Some(self.note_failure(ticket, why))),
                },
                Some(_) = letter => {}
            }
        }
    }

    fn post(&self, call: Call, post: Packed) -> impl Future<Output = Result<(u32, Option<WindowUpdate>), CallError>> {
        (self.exchange)(call, post).map(|answer| read_post_answer(read_result(Ok(answer?))?))
    }

    /// Opens a stream, unless there is one.
    async fn open(&self) -> Result<(), CallError> {
        let first = |queue: &mut Queue| match queue.first_letter() {
            Some(letter) if queue.stream.is_none() => Some(call_for(&letter.context)),
            _ => None,
        };
        let Some(call) = self.with(first) else { return Ok(()) };
        let post = Post { stream: None, first: WINDOWED, actor: self.target.key.actor.clone(), letters: Vec::new() };
        let (id, update) = self.post(call, post.pack()).await?;
        let window = SendWindow::with_credit(self.time.now(), self.usable(update).map_or(0, |update| update.credit));
        self.with(|queue| queue.stream = Some(Stream { id, is_windowed: update.is_some(), window }));
        Ok(())
    }

    fn usable(&self, update: Option<WindowUpdate>) -> Option<WindowUpdate> {
        update.map(|update| if (self.keeps_order)() { update } else { update.without_credit() })
    }

    fn next(&self, queue: &mut Queue) -> Next {
        let Some(mut stream) = queue.stream.take() else { return Next::Wait(None) };
        let Stream { id, is_windowed, ref mut window } = stream;
        // Only within this node does a context also say who the client is. A post for `comm` is refused as a whole if it is too deep.
        let has_causes = is_windowed && !self.target.is_of(self.me) && self.target.key.actor != "comm";
        let shares = |first: &Outgoing, next: &Outgoing| {
            if has_causes { first.context.rights == next.context.rights } else { first.is_like(next) }
        };
        let size = queue.batch_size();
        let fill = || {
            let letters = Some(queue.take_letters(shares)).filter(|letters| !letters.is_empty())?;
            let count: usize = letters.iter().map(|outgoing| outgoing.letters.count()).sum();
            let bytes = bytes_of(&letters);
            Some((Batch { letters, followers: Vec::new() }, count as u64, bytes + count * size_of::<Letter>()))
        };
        let write = |ticket: Ticket, batch: &[Outgoing], context: &CallContext| {
            let letters = Vec::new();
            let runs = runs_of(batch);
            let post = Post { stream: Some(id), first: ticket.first(), actor: self.target.key.actor.clone(), letters };
            let mut call = call_for(context);
            if !is_windowed {
                return Next::Send(ticket, call, post.pack_before(&runs, None));
            }
            // what the post has, a letter without a cause would inherit
            call.context.request = None;
            call.context.trace = None;
            call.context.trace_state = None;
            let contexts =
                batch.iter().flat_map(|outgoing| std::iter::repeat_n(&outgoing.context, outgoing.letters.count()));
            Next::Send(ticket, call, post.pack_before(&runs, Some(&Causes::of(contexts))))
        };
        let now = self.time.now();
        let next = if let Some((ticket, batch)) = window.send_sized(now, size, fill) {
            write(ticket, &batch.letters, &batch.letters[0].context)
        } else if let Some(follow) =
            (has_causes && window.has_room(now)).then(|| self.follow(queue, id, window)).flatten()
        {
            follow
        } else if let Some((ticket, waiting)) = window.ask().zip(window.batches().next()) {
            write(ticket, &[], &waiting.letters[0].context)
        } else {
            Next::Wait(next_letters(queue, window, now))
        };
        queue.stream = Some(stream);
        next
    }

    /// Sends the call at the front of the queue behind the last batch. A long one waits, because a post would copy it.
    fn follow(&self, queue: &mut Queue, stream: u32, window: &mut SendWindow<Batch>) -> Option<Next> {
        let (batch, first) = window.last_mut()?;
        let call =
            queue.take_call(|call| call.typed.message.bytes().len() <= MOST_BYTES && call.deadline > Instant::now())?;
        let letter = Letter { method: call.typed.call.method.clone(), message: call.typed.message.clone() };
        let post = Post { stream: Some(stream), first, actor: call.typed.call.service.clone(), letters: vec![letter] };
        let mut outer = Call::new(Gid::local(), "comm", "follow", Vec::new()).within(call.typed.call.context.clone());
        outer.context.time_left = self.time.clock.until(call.deadline);
        let (follower, following) = Following::new(call);
        batch.followers.push(follower);
        Some(Next::Follow(following, outer, post.pack()))
    }

    fn note_answer(&self, ticket: Ticket, update: Option<WindowUpdate>) {
        let now = self.time.now();
        let update = self.usable(update);
        let released = self.with(|queue| Some(queue.stream.as_mut()?.window.answered(now, ticket, update)));
        // their permits are given back outside of the lock
        drop(released);
    }

    fn note_failure(&self, ticket: Ticket, why: CallError) -> Setback {
        let follows_taken = self.with(|queue| {
            let Some(Stream { is_windowed, window, .. }) = &mut queue.stream else { return false };
            // a node of an earlier release that is busy may have taken the letters, and wait for their actor
            window.failed(ticket, why.performed() != Performed::No || !*is_windowed && why.kind == ErrorKind::Busy);
            window.has_taken() && !ticket.is_empty()
        });
        Setback { why, follows_taken }
    }

    /// Reports the letters that may have arrived, and leaves the others to the next stream, unless `first` says otherwise.
    fn end_stream(&self, why: &CallError, first: FirstBatch) {
        let unknown = match why.kind {
            _ if why.performed() == Performed::Unknown => why.clone(),
            ErrorKind::Stale => {
                CallError::new(ErrorKind::Interrupted, "the node was restarted while the message was under way")
            }
            _ => {
                CallError::new(ErrorKind::Interrupted, format!("the message was under way, and then: {}", why.message))
            }
        };
        let mut undelivered = Vec::new();
        let batches =
            self.with(|queue| queue.stream.take()).into_iter().flat_map(|stream| stream.window.into_batches());
        for (index, (mut batch, fate)) in batches.enumerate() {
            if fate != Fate::Undelivered {
                self.report(&batch.letters, &unknown);
                continue;
            }
            if first == FirstBatch::ReportLost && index == 0 {
                self.report(&std::mem::take(&mut batch.letters), why);
            }
            undelivered.push(batch);
        }
        self.with(|queue| {
            for batch in undelivered.into_iter().rev() {
                queue.put_back(batch);
            }
        });
    }

    /// Reports the first letters as lost, or all if their node does not answer or their actor has ended for good.
    fn give_up(&self, why: &CallError) {
        let has_stream = self.has_stream(|_| true);
        self.end_stream(why, FirstBatch::ReportLost);
        let has_ended = why.is_refused_as(&ErrorKind::NoOffer) && is_unlisted(&self.target.key.actor);
        if has_ended {
            self.queue.0.closing.close();
        }
        if has_ended || why.kind == ErrorKind::Unreachable || why.kind == ErrorKind::DeadlineExceeded {
            // each further batch would wait as long for a node that is gone
            for item in self.with(|queue| queue.extract(|item| matches!(item, Item::Letter(_)))) {
                let Item::Letter(lost) = item else { continue };
                self.report(&[lost], why);
            }
        } else if !has_stream {
            self.report(&self.with(|queue| queue.take_letters(Outgoing::is_like)), why);
        }
    }

    fn report(&self, lost: &[Outgoing], why: &CallError) {
        for Outgoing { letters, .. } in lost {
            self.report_lost(letters.count(), &letters.first().method, why);
        }
    }

    fn report_lost(&self, count: usize, method: &str, why: &CallError) {
        let Target { key, node, .. } = self.target;
        let name = format!("{}.{method} of {node}", key.actor);
        self.reports.messages_failed(count, MessageKind::OneWay, &name, why);
    }

    /// Sends the letters as calls, because their node has refused a post for this reason.
    async fn send_calls(&self, refusal: &CallError) {
        self.end_stream(refusal, FirstBatch::Retry);
        // a letter stays in the queue until its call has ended, because this thread can end first
        let first = |queue: &mut Queue| {
            queue.first_letter().map(|first| (first.letters.first().clone(), first.context.clone()))
        };
        while let Some((Letter { method, message }, context)) = self.with(first) {
            let mut call =
                Call::new(Gid::local(), self.target.key.actor.clone(), method.clone(), Vec::new()).within(context);
            call.context.time_left = PATIENCE;
            match (self.exchange)(call, message).await {
                Err(why) if why.is_refused_as(&ErrorKind::Busy) => self.time.clock.sleep(RETRY_PAUSE).await,
                Err(why) if why.is_refusal() => return self.give_up(&why),
                reply => {
                    self.with(Queue::drop_letter);
                    if let Err(why) = reply {
                        self.report_lost(1, &method, &why);
                    }
                }
            }
        }
    }
}

/// Returns what ends once a queue has the letters for a batch that its window lets leave. Returns `None` if only an answer helps.
fn next_letters(queue: &mut Queue, window: &SendWindow<Batch>, now: Duration) -> Option<oneshot::Receiver<()>> {
    let is_behind_other_item = !queue.items.is_empty() && queue.first_letter().is_none();
    if window.is_empty() || is_behind_other_item {
        None
    } else if window.has_room(now) {
        queue.items.is_empty().then(|| queue.arrival_of(1))
    } else {
        window.has_room_for(now, BatchSize::Full).then(|| queue.arrival_of(MOST_LETTERS))
    }
}

/// Returns the call that carries a post whose first letter has this context.
fn call_for(context: &CallContext) -> Call {
    let mut call = Call::new(Gid::local(), "comm", "post", Vec::new()).within(context.clone());
    call.context.time_left = DEFAULT_DEADLINE;
    call
}
