//! [`Serving`]: the end of a link on the node that is called.

use std::{
    collections::BTreeMap,
    pin::Pin,
    sync::{
        Arc, Weak,
        atomic::{AtomicU64, Ordering},
    },
    task::{Context, Poll},
    time::Duration,
};

use bytes::Bytes;
use chinwag_protocol::{
    call::{CallError, ErrorKind},
    link::{
        BATCH, Frames, Malformed, NOTICE, Parcel, RECEIPT_TIME, Request, Succession, read_request, write_answer,
        write_progress,
    },
    packed::Packed,
    sync::{Mutex, MutexGuard},
};
use futures_util::FutureExt as _;
use tokio::time::{Instant, Sleep, sleep};

use super::pending::{PackedReply, PendingAnswer, PendingCalls};
use crate::request::Response;

/// The most calls of a link that are under way. The node's limiters refuse most calls earlier. A guess.
const MAX_UNDER_WAY: usize = 8_192;

/// How long a link begins calls until it is the turn of the thread's other work, and how many calls and bytes at the most. The caller
/// reads the answers of one turn while this node computes the next. All three are guesses.
const TURN: Duration = Duration::from_millis(1);
const CALLS_IN_A_TURN: usize = 22;
const BYTES_IN_A_TURN: usize = 16 << 10;

/// How often the caller is told that a long message is arriving. A guess: well within the shortest timeout of a transfer.
const PROGRESS_INTERVAL: Duration = Duration::from_millis(100);

/// The node behind a link, and the socket in front of it.
pub trait Host {
    /// Returns the next batch that has arrived, or `None` if the link has to end. An empty batch says that a part of one has arrived.
    fn poll_batch(&mut self, task: &mut Context<'_>) -> Poll<Option<Bytes>>;

    /// Returns whether the sender of the last batch may call the node. A stranger cannot replace the link of another caller.
    fn is_admitted(&self) -> bool {
        true
    }

    /// Begins a call. A typed message is in its actor's mailbox, or on its way there, when this returns. The answer is bytes of either form.
    fn perform(&mut self, parcel: Parcel) -> Response<Packed>;
}

/// The number of the latest link of each caller that has links to a node. Clones share the numbers.
#[derive(Clone, Debug, Default)]
pub struct Callers(Arc<Mutex<BTreeMap<u64, Weak<AtomicU64>>>>);

impl Callers {
    fn lock(&self) -> MutexGuard<'_, BTreeMap<u64, Weak<AtomicU64>>> {
        self.0.lock()
    }

    /// Notes a link, and returns the number of its caller's latest one.
    fn add(&self, Succession { caller, number }: Succession) -> Arc<AtomicU64> {
        let mut callers = self.lock();
        let latest = callers.get(&caller).and_then(Weak::upgrade).unwrap_or_default();
        callers.insert(caller, Arc::downgrade(&latest));
        latest.fetch_max(number, Ordering::AcqRel);
        latest
    }
}

/// The answers that have not left.
struct UnsentAnswers {
    frames: Frames,
    /// The calls whose receipts wait, and the timer after which they leave alone.
    receipts: Option<(Vec<u32>, Pin<Box<Sleep>>)>,
}

impl UnsentAnswers {
    fn add(&mut self, id: u32, answer: PackedReply) {
        if id != NOTICE {
            write_answer(&mut self.frames, id, answer.map(Bytes::from));
        }
    }

    /// Adds an answer that was ready at once. Such a receipt is that of a leaf, and nobody waits behind it.
    fn add_at_once(&mut self, id: u32, answer: PackedReply) {
        match answer {
            Ok(answer) if id != NOTICE && answer == Packed::RECEIPT => {
                self.receipts.get_or_insert_with(|| (Vec::new(), Box::pin(sleep(RECEIPT_TIME)))).0.push(id);
            }
            answer => self.add(id, answer),
        }
    }

    /// Writes the receipts if they are due, a batch leaves anyway, or the link ends.
    fn write_receipts(&mut self, has_ended: bool, task: &mut Context<'_>) {
        let leave = has_ended || self.frames.unsent() > 0;
        let due = self
            .receipts
            .take_if(|(ids, timer)| leave || ids.len() >= MAX_UNDER_WAY || timer.poll_unpin(task).is_ready());
        for id in due.into_iter().flat_map(|(ids, _)| ids) {
            write_answer(&mut self.frames, id, Ok(Packed::RECEIPT.into()));
        }
    }
}

/// The calls that have arrived over a link.
pub struct Serving {
    answers: UnsentAnswers,
    longest_deadline: Duration,
    /// The calls that were begun in the last turn. Most have their answers now, and need no place among the pending ones.
    fresh: Vec<(u32, PendingAnswer)>,
    pending: PendingCalls,
    /// Whether the turn is over, so that the actors run before the link goes on.
    has_to_yield: bool,
    callers: Callers,
    /// What the caller has stated of this link, and the number of its latest one.
    succession: Option<(Succession, Arc<AtomicU64>)>,
    has_read: bool,
    /// Since when parts of a message have arrived without a report to the caller.
    unreported: Option<Instant>,
    /// Whether the connection has ended or was malformed. Nothing is read after that.
    has_ended: bool,
}

impl Drop for Serving {
    fn drop(&mut self) {
        let Some((Succession { caller, .. }, latest)) = self.succession.take() else { return };
        let mut callers = self.callers.lock();
        if Arc::into_inner(latest).is_some() {
            callers.remove(&caller);
        }
    }
}

impl std::fmt::Debug for Serving {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "Serving({} calls)", self.under_way())
    }
}

impl Serving {
    /// Begins a link whose messages have at most `longest` bytes.
    pub fn new(longest: usize, longest_deadline: Duration, callers: Callers) -> Serving {
        let answers = UnsentAnswers { frames: Frames::new(longest), receipts: None };
        Serving {
            answers,
            longest_deadline,
            fresh: Default::default(),
            pending: Default::default(),
            has_to_yield: Default::default(),
            callers,
            succession: Default::default(),
            has_read: Default::default(),
            unreported: None,
            has_ended: Default::default(),
        }
    }

    /// Returns the number of calls that have no answer yet.
    pub fn under_way(&self) -> usize {
        self.fresh.len() + self.pending.len()
    }

    /// Returns the bytes of unfinished messages and of answers that wait.
    pub fn held(&self) -> usize {
        self.answers.frames.unfinished() + self.answers.frames.unsent()
    }

    /// Runs what arrives, and returns the next batch of answers, or `None` when the link ends. A caller that does not read its answers
    /// keeps this from being polled, so that no further call of it is read either.
    pub fn poll(&mut self, host: &mut impl Host, task: &mut Context<'_>) -> Poll<Option<Bytes>> {
        if !self.has_to_yield {
            self.collect(task);
            self.answers.write_receipts(self.has_ended, task);
            if self.has_ended || self.answers.frames.unsent() > 0 {
                return Poll::Ready(self.answers.frames.next_batch());
            }
            if self.read(host, task).is_err() {
                // the calls that came before get a turn to be answered
                self.has_ended = true;
                self.has_to_yield = true;
            }
            self.pending.drop_cancelled();
        }
        // answers that were there at once leave with those of the actors
        if self.fresh.is_empty() {
            let is_last_write = false;
            self.answers.write_receipts(is_last_write, task);
            if let Some(batch) = self.answers.frames.next_batch() {
                return Poll::Ready(Some(batch));
            }
        }
        if std::mem::take(&mut self.has_to_yield) {
            task.waker().wake_by_ref();
        } else if self.fresh.is_empty() {
            // a link at rest is small
            self.fresh = Vec::new();
            self.answers.frames.release();
        }
        Poll::Pending
    }

    /// Writes the answers that are there.
    fn collect(&mut self, task: &mut Context<'_>) {
        for (id, mut answering) in self.fresh.drain(..) {
            match (&mut answering).now_or_never() {
                Some(answer) => self.answers.add(id, answer),
                None => self.pending.push(id, answering),
            }
        }
        while let Some((id, answer)) = self.pending.next_answer(task) {
            self.answers.add(id, answer);
        }
    }

    /// Begins the calls that have arrived, for one turn. An error ends the link.
    fn read(&mut self, host: &mut impl Host, task: &mut Context<'_>) -> Result<(), Malformed> {
        let mut began = None;
        let mut calls = 0;
        let mut bytes = 0;
        let mut has_arrived = false;
        loop {
            let Some(message) = self.answers.frames.next_message()? else {
                // What has been begun is answered first. A notice or the receipt of a leaf needs no further turn.
                if calls > 0 && (!self.fresh.is_empty() || self.answers.frames.unsent() > 0) {
                    self.has_to_yield = true;
                    return Ok(());
                }
                if std::mem::replace(&mut has_arrived, true) {
                    self.report_progress();
                }
                match host.poll_batch(task) {
                    Poll::Ready(batch) => self.answers.frames.receive(batch.ok_or(Malformed)?),
                    Poll::Pending => return Ok(()),
                }
                continue;
            };
            has_arrived = false;
            self.unreported = None;
            if !std::mem::replace(&mut self.has_read, true)
                && let Some(succession) = Succession::read(&message)
            {
                self.succession = host.is_admitted().then(|| (succession, self.callers.add(succession)));
                continue;
            }
            let began = *began.get_or_insert_with(Instant::now);
            let is_at_once = self.begin(read_request(&message, self.longest_deadline)?, host);
            calls += 1;
            bytes += message.bytes.len();
            if calls >= CALLS_IN_A_TURN
                || bytes >= BYTES_IN_A_TURN
                || self.answers.frames.unsent() >= BATCH
                || (is_at_once && began.elapsed() > TURN)
            {
                self.has_to_yield = true;
                return Ok(());
            }
        }
    }

    /// Notes that bytes have arrived that complete no message.
    fn report_progress(&mut self) {
        let now = Instant::now();
        if now >= *self.unreported.get_or_insert(now) + PROGRESS_INTERVAL {
            self.unreported = Some(now);
            write_progress(&mut self.answers.frames);
        }
    }

    fn is_replaced(&self) -> bool {
        self.succession.as_ref().is_some_and(|(own, latest)| latest.load(Ordering::Acquire) > own.number)
    }

    /// Begins a request, and returns whether it has been answered.
    fn begin(&mut self, request: Request, host: &mut impl Host) -> bool {
        let (id, response) = match request {
            Request::Cancel(id) => {
                self.fresh.retain(|(fresh, _)| *fresh != id);
                self.pending.cancel(id);
                return false;
            }
            Request::Ping(id) => {
                write_answer(&mut self.answers.frames, id, Ok(Bytes::new()));
                return true;
            }
            Request::Call(id, Ok(parcel)) if self.is_replaced() && parcel.is_packed && !parcel.call.is_protocol() => {
                let late = "the sender has given this message up, and has sent later ones over another link";
                (id, Response::Now(Err(CallError::new(ErrorKind::Stale, late))))
            }
            Request::Call(id, _) if self.under_way() >= MAX_UNDER_WAY => {
                let full = format!("this link has {MAX_UNDER_WAY} calls under way");
                (id, Response::Now(Err(CallError::new(ErrorKind::Busy, full))))
            }
            Request::Call(id, Ok(parcel)) => (id, host.perform(parcel)),
            Request::Call(id, Err(why)) => (id, Response::Now(Err(why))),
        };
        // the first poll gives a service its call, so that most answers are there in the next turn
        match response.now() {
            Ok(answer) => {
                self.answers.add_at_once(id, answer);
                true
            }
            Err(answering) => {
                self.fresh.push((id, answering));
                false
            }
        }
    }
}
