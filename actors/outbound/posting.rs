//! Keeps a stream of one-way messages flowing. [`posts`](chinwag_protocol::link::posts) describes the exchange.
//!
//! ```text
//! do_send, tell -> the outbox of the actor, within a budget -> comm.post(letters) -> the other node
//! ```
//!
//! This is the same for the stream of one actor (`own_stream.rs`), and for the one that unnamed actors share (`shared_stream.rs`).

use std::time::Duration;

use chinwag_protocol::{
    call::{Call, CallContext, CallError, DEFAULT_DEADLINE, ErrorKind, Performed},
    envelope::read_answer,
    identity::Gid,
    link::{
        posts::Post,
        shared::{PostAnswer, Verdict},
    },
    packed::{Packed, read_result},
    window::{Fate, SendWindow, Ticket, WindowUpdate},
};
use futures_util::{FutureExt as _, StreamExt as _, future::OptionFuture, stream::FuturesOrdered};
use tokio::{sync::oneshot, task::yield_now, time::Instant};

use super::following::Following;
use crate::{
    limits::limiter::Permit,
    runtime::{backoff::Backoff, errors::has_stopped, task::spawn},
    wiring::{node_time::NodeTime, outboxes::Stream},
};

/// How long a node can be silent until the messages for it count as lost, and the deadline of a message that is sent as a call: the longest
/// that a node grants by default.
pub(super) const PATIENCE: Duration = Duration::from_mins(1);

/// The pause before a message is sent again.
pub(super) const RETRY_PAUSE: Duration = Duration::from_millis(10);

/// The pauses while its node does not answer.
const SILENCE_BACKOFF: Backoff = Backoff::new(RETRY_PAUSE, Duration::from_secs(1));

/// The pauses while the link has yet to take the last post. A guess.
const CONGESTION_BACKOFF: Backoff = Backoff::new(Duration::from_millis(1), Duration::from_millis(32));

/// Where the letters of a stream come from, and where they go back to.
pub(super) trait Mailbag {
    type Batch;

    /// Whether an answer acknowledges only its own post. Otherwise it acknowledges the earlier ones, too.
    const NEEDS_EACH_ANSWER: bool;

    /// Returns whether thousands of such streams can wait for a busy receiver, so that each should ask it rarely.
    fn is_one_of_many(&self) -> bool;

    /// Works on the stream, if there is one.
    fn with_stream<T>(&self, work: impl FnOnce(&mut Stream<Self::Batch>) -> T) -> Option<T>;

    fn take_stream(&self) -> Option<Stream<Self::Batch>>;

    /// Returns the post that opens a stream and its context, if letters wait and there is no stream.
    fn opening(&self) -> Option<(Post, CallContext)>;

    fn note_opened(&self, stream: Stream<Self::Batch>);

    fn next(&self) -> Next;

    /// Takes the batches that an answer has acknowledged.
    fn note_acknowledged(&self, batches: Vec<Self::Batch>, verdict: Verdict);

    /// Reports the letters of a batch as lost, and takes them out of it.
    fn report(&self, batch: &mut Self::Batch, why: &CallError);

    /// Takes back batches that the receiver does not have.
    fn put_back(&self, batches: Vec<Self::Batch>);

    /// Deals with the letters that have not left, after their node has refused the first ones or is gone.
    fn give_up(&self, why: &CallError, had_stream: bool);
}

/// Sends the one-way messages of a mailbag.
pub(super) struct Posting<'a, B, E, K> {
    pub time: &'a NodeTime,
    pub bag: &'a B,
    /// Makes a call in the stream's lane, past the queues.
    pub exchange: E,
    /// Returns whether such calls arrive in order. Plain requests do not, so only one of them is under way.
    pub keeps_order: K,
}

/// Why a stream has stopped flowing.
#[derive(PartialEq, Eq)]
pub(super) enum FlowEnd {
    /// Nothing is under way, or its letters have been dealt with.
    Done,
    /// The node has no `comm.post`, like a reference node. The letters are back in their mailbag.
    Unsupported,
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
pub(super) enum Next {
    Send(Ticket, Call, Packed),
    Follow(Following, Call, Packed),
    /// It waits for an answer, or for this sign of a new letter.
    Wait(Option<oneshot::Receiver<()>>),
    /// It waits for an answer, or until the link may have taken the last post.
    WaitForLink,
}

impl<B, E, F, K> Posting<'_, B, E, K>
where
    B: Mailbag,
    E: Fn(Call, Packed) -> F,
    F: Future<Output = Result<Packed, CallError>> + 'static,
    K: Fn() -> bool,
{
    /// Sends letters until their actors have them, or their node refuses some or is gone. `start_permit` is given back once the first letters
    /// have an answer.
    pub(super) async fn send(&self, mut start_permit: Option<Permit>) -> FlowEnd {
        let clock = self.time.clock;
        let mut heard = Instant::now();
        let mut backoff = SILENCE_BACKOFF;
        loop {
            let on_answer = || {
                start_permit = None;
                heard = Instant::now();
                backoff = SILENCE_BACKOFF;
            };
            let flowed = self.flow(on_answer).await;
            if self.bag.with_stream(|stream| stream.window.is_closed()) == Some(true) {
                let why = has_stopped(&"the actor");
                self.end_stream(&why, FirstBatch::ReportLost);
                let had_stream = true;
                self.bag.give_up(&why, had_stream);
                return FlowEnd::Done;
            }
            let Err(Setback { why, follows_taken }) = flowed else { return FlowEnd::Done };
            start_permit = None;
            let is_refused = why.is_answer() || why.kind == ErrorKind::Unauthorized;
            let has_stream = self.bag.with_stream(|_| ()).is_some();
            match why.kind {
                ErrorKind::Stale if has_stream => return self.end_for_retry(&why, FlowEnd::Done),
                // The pauses keep growing, because thousands of streams to actors that hang would keep both nodes busy.
                ErrorKind::Busy if self.bag.is_one_of_many() => heard = Instant::now(),
                ErrorKind::Busy => {
                    heard = Instant::now();
                    backoff = SILENCE_BACKOFF;
                }
                _ if why.lacks_method() => return self.end_for_retry(&why, FlowEnd::Unsupported),
                // the letters of the next stream could overtake those that wait at the receiver
                _ if is_refused && follows_taken => {}
                _ if is_refused || why.is_refusal() || clock.since(heard) >= PATIENCE => {
                    self.end_stream(&why, FirstBatch::ReportLost);
                    self.bag.give_up(&why, has_stream);
                    return FlowEnd::Done;
                }
                _ => {}
            }
            clock.sleep(backoff.pause()).await;
        }
    }

    /// Keeps the window full until all is acknowledged, or a request has failed and the others have ended.
    async fn flow(&self, mut on_answer: impl FnMut()) -> Result<(), Setback> {
        self.open().await.map_err(|why| Setback { why, follows_taken: false })?;
        let mut under_way = FuturesOrdered::new();
        let mut setback = None;
        let mut congestion = None;
        loop {
            let next = if setback.is_none() { self.bag.next() } else { Next::Wait(None) };
            let is_congested = matches!(next, Next::WaitForLink);
            let new_letter = match next {
                Next::Send(ticket, call, post) => {
                    congestion = None;
                    under_way.push_back(self.post(call, post).map(move |answer| (ticket, answer)));
                    continue;
                }
                Next::Follow(following, call, post) => {
                    spawn(following.run((self.exchange)(call, post)));
                    continue;
                }
                Next::Wait(_) if under_way.is_empty() => return setback.map_or(Ok(()), Err),
                Next::Wait(new_letter) => OptionFuture::from(new_letter),
                Next::WaitForLink => None.into(),
            };
            tokio::select! {
                biased;
                Some((ticket, answer)) = under_way.next() => match answer {
                    Ok(answer) => {
                        on_answer();
                        self.note_answer(ticket, answer, setback.is_some());
                    }
                    Err(why) => setback = setback.or(Some(self.note_failure(ticket, why))),
                },
                Some(_) = new_letter => {}
                () = self.wait_for_link(&mut congestion), if is_congested => {}
            }
        }
    }

    /// Lets the task of the link run. If that was not enough the last time, the network is the limit, and this waits longer and longer.
    async fn wait_for_link(&self, congestion: &mut Option<Backoff>) {
        match congestion {
            Some(backoff) => self.time.clock.sleep(backoff.pause()).await,
            None => {
                *congestion = Some(CONGESTION_BACKOFF);
                yield_now().await;
            }
        }
    }

    fn post(&self, call: Call, post: Packed) -> impl Future<Output = Result<PostAnswer, CallError>> {
        (self.exchange)(call, post).map(|answer| read_answer(&read_result::<String>(answer)?))
    }

    /// Opens a stream, unless there is one.
    async fn open(&self) -> Result<(), CallError> {
        let Some((post, context)) = self.bag.opening() else { return Ok(()) };
        let PostAnswer { stream: id, update, .. } = self.post(call_for(context), post.pack(&[])).await?;
        let window = SendWindow::with_credit(self.time.now(), self.usable_update(update).credit);
        self.bag.note_opened(Stream { id, window });
        Ok(())
    }

    /// Removes the credit from an update if posts can overtake each other, so that only one is under way.
    fn usable_update(&self, update: WindowUpdate) -> WindowUpdate {
        if (self.keeps_order)() { update } else { update.without_credit() }
    }

    fn note_answer(&self, ticket: Ticket, PostAnswer { update, verdict, .. }: PostAnswer, follows_failure: bool) {
        if follows_failure && B::NEEDS_EACH_ANSWER {
            let may_have_arrived = true;
            self.bag.with_stream(|stream| stream.window.failed(ticket, may_have_arrived));
            return;
        }
        let now = self.time.now();
        let update = self.usable_update(update);
        let acknowledged = self.bag.with_stream(|stream| stream.window.answered(now, ticket, update));
        self.bag.note_acknowledged(acknowledged.unwrap_or_default(), verdict);
    }

    fn note_failure(&self, ticket: Ticket, why: CallError) -> Setback {
        let follows_taken = self.bag.with_stream(|Stream { window, .. }| {
            let may_have_arrived = why.performed() != Performed::No;
            window.failed(ticket, may_have_arrived);
            window.has_taken() && !ticket.is_empty()
        });
        Setback { why, follows_taken: follows_taken.unwrap_or(false) }
    }

    /// Ends the stream, and leaves all letters that the receiver does not have to the next one.
    fn end_for_retry(&self, why: &CallError, end: FlowEnd) -> FlowEnd {
        self.end_stream(why, FirstBatch::Retry);
        end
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
        let batches = self.bag.take_stream().into_iter().flat_map(|stream| stream.window.into_batches());
        // An actor's refusal shows that the receiver has taken none of these, whatever became of earlier copies.
        let is_refused = first == FirstBatch::ReportLost && why.is_refused_as(&ErrorKind::NoOffer);
        for (index, (mut batch, fate)) in batches.enumerate() {
            if fate == Fate::Taken || (fate == Fate::Unknown && !is_refused) {
                self.bag.report(&mut batch, &unknown);
                continue;
            }
            if first == FirstBatch::ReportLost && index == 0 {
                self.bag.report(&mut batch, why);
            }
            undelivered.push(batch);
        }
        self.bag.put_back(undelivered);
    }
}

/// Returns whether each further batch would wait as long as the one that has failed, for a node that is gone.
pub(super) fn is_node_gone(why: &CallError) -> bool {
    why.kind == ErrorKind::Unreachable || why.kind == ErrorKind::DeadlineExceeded
}

/// Returns the call that carries a post with this context.
pub(super) fn call_for(context: CallContext) -> Call {
    let mut call = Call::new(Gid::local(), "comm", "post", Vec::new()).within(context);
    call.context.time_left = DEFAULT_DEADLINE;
    call
}
