//! [`Ferry`]: takes the calls for a busy actor to its thread together, as one-way messages [`cross`].
//!
//! ```text
//! the node's thread                                the actor's thread
//! calls gather while the last batch crosses   ->   reads a few into the mailbox, lets the actor run, and goes on
//! looks for their answers                     <-   the batch is over, or has taken too long
//! ```
//!
//! A call enters the mailbox once, by whichever thread comes first. Both go through the calls in order, so none overtakes another.

use std::{
    future::poll_fn,
    pin::pin,
    sync::{
        Arc, Mutex, MutexGuard, PoisonError, Weak,
        atomic::{AtomicBool, Ordering},
    },
    task::{Context, Poll, Waker},
};

use actix::{ArbiterHandle, Message};
use chinwag_protocol::call::CallError;
use futures_util::{FutureExt as _, future::Either};
use tokio::task::unconstrained;

use super::{
    home::{Home, cross},
    mailbox::Sent,
    pace::MAX_AT_ONCE,
    task::spawn,
};

/// The calls for one actor that are on their way to its mailbox.
#[derive(Default)]
pub(crate) struct Ferry {
    home: Home,
    /// `None` while no task carries calls.
    batches: Mutex<Option<Batches>>,
    /// Whether the last batch had several calls.
    was_shared: AtomicBool,
}

/// A caller that gives up drops its call.
type Batch = Vec<Weak<dyn CarriedCall>>;

#[derive(Default)]
struct Batches {
    crossing: Arc<Batch>,
    next: Batch,
}

impl Ferry {
    fn lock(&self) -> MutexGuard<'_, Option<Batches>> {
        self.batches.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Returns whether calls are on their way, so that the next one has to follow them, or have lately come together.
    pub(crate) fn is_in_use(&self) -> bool {
        self.was_shared.load(Ordering::Relaxed) || self.lock().is_some()
    }

    /// Returns whether the actor is known to run where calls need no ferry, or can use none.
    pub(crate) fn is_useless(&self) -> bool {
        self.home.is_known() && self.home.elsewhere().is_none()
    }

    /// Runs `send` after that of each earlier call, and returns the future of the result. Call this on the node's thread.
    pub(crate) fn carry<M, S>(
        self: &Arc<Ferry>,
        send: S,
    ) -> impl Future<Output = Result<Option<M::Result>, CallError>> + use<M, S>
    where
        M: Message<Result: Send> + Send + 'static,
        S: FnOnce() -> Result<Sent<M>, CallError> + Send + 'static,
    {
        let Some(thread) = self.home.elsewhere() else { return Either::Left(locate(self.home.clone(), send())) };
        let call = Arc::new(SharedCall(Mutex::new(CallState {
            send: Some(send),
            sent: Ok(Sent::Ended(None)),
            waker: Some(Waker::noop().clone()),
        })));
        self.add(thread, Arc::<SharedCall<M, S>>::downgrade(&call));
        Either::Right(poll_fn(move |task| call.poll(task)))
    }

    fn add(self: &Arc<Ferry>, thread: &ArbiterHandle, call: Weak<dyn CarriedCall>) {
        let mut batches = self.lock();
        if batches.is_none() {
            // the task runs after the link that has brought this call has had its turn
            spawn(self.clone().run(thread.clone()));
        }
        batches.get_or_insert_default().next.push(call);
    }

    /// Puts all calls into the mailbox now, because something else is about to go there.
    pub(crate) fn flush(&self) {
        if let Some(Batches { crossing, next }) = &*self.lock() {
            for call in crossing.iter().chain(next).filter_map(Weak::upgrade) {
                call.send();
            }
        }
    }

    fn next_batch(&self) -> Option<Arc<Batch>> {
        let mut batches = self.lock();
        batches.take_if(|batches| batches.next.is_empty());
        let Batches { crossing, next } = batches.as_mut()?;
        *crossing = Arc::new(std::mem::take(next));
        Some(crossing.clone())
    }

    async fn run(self: Arc<Ferry>, thread: ArbiterHandle) {
        while let Some(batch) = self.next_batch() {
            let there = Arc::downgrade(&batch);
            let mut sent = 0..0;
            self.was_shared.store(batch.len() > 1, Ordering::Relaxed);
            let step = move || {
                let Some(batch) = there.upgrade() else { return false };
                for call in batch[sent.clone()].iter().filter_map(Weak::upgrade) {
                    call.collect();
                }
                sent = sent.end..batch.len().min(sent.end + MAX_AT_ONCE);
                for call in batch[sent.clone()].iter().filter_map(Weak::upgrade) {
                    call.send();
                }
                !sent.is_empty()
            };
            cross(&thread, step).await;
            for call in batch.iter().filter_map(Weak::upgrade) {
                call.send();
                call.release();
            }
        }
    }
}

/// Waits for an answer, and learns the actor's thread from it.
async fn locate<M: Message<Result: Send> + Send>(
    home: Home,
    sent: Result<Sent<M>, CallError>,
) -> Result<Option<M::Result>, CallError> {
    // a task that has used up its budget would be woken by its own thread
    let mut sent = pin!(unconstrained(sent?));
    Ok(poll_fn(|task| home.locate(task, &mut |task| sent.as_mut().poll(task))).await)
}

/// A call without the type of its message.
trait CarriedCall: Send + Sync {
    /// Puts the message into the mailbox, unless it is there.
    fn send(&self);

    /// Takes the answer if it is there. Memory is freed faster by the thread that has allocated it.
    fn collect(&self);

    /// Lets the caller wait for the answer. Until now, that has woken no thread.
    fn release(&self);
}

struct SharedCall<M: Message<Result: Send> + Send + 'static, S>(Mutex<CallState<M, S>>);

struct CallState<M: Message<Result: Send> + Send + 'static, S> {
    send: Option<S>,
    sent: Result<Sent<M>, CallError>,
    /// `None` once the call is released.
    waker: Option<Waker>,
}

impl<M: Message<Result: Send> + Send, S> SharedCall<M, S> {
    fn lock(&self) -> MutexGuard<'_, CallState<M, S>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn poll(&self, task: &mut Context<'_>) -> Poll<Result<Option<M::Result>, CallError>> {
        let mut call = self.lock();
        if let Some(waker) = &mut call.waker {
            waker.clone_from(task.waker());
            return Poll::Pending;
        }
        call.sent.as_mut().map_err(|why| why.clone())?.poll_unpin(task).map(Ok)
    }
}

impl<M: Message<Result: Send> + Send, S: FnOnce() -> Result<Sent<M>, CallError> + Send> CarriedCall
    for SharedCall<M, S>
{
    fn send(&self) {
        let mut call = self.lock();
        if let Some(send) = call.send.take() {
            call.sent = send();
        }
    }

    fn collect(&self) {
        if let CallState { sent: Ok(sent), waker: Some(_), .. } = &mut *self.lock()
            && let Poll::Ready(result) = sent.poll_unpin(&mut Context::from_waker(Waker::noop()))
        {
            *sent = Sent::Ended(result);
        }
    }

    fn release(&self) {
        let waker = self.lock().waker.take();
        if let Some(waker) = waker {
            waker.wake();
        }
    }
}
