//! Waits until a time limit for something that is usually there when its task runs again: the answer of an actor on the same
//! thread, or the body of a request whose head has just been read. In these cases it needs no timer.

use std::{
    future::Future,
    pin::Pin,
    task::{Context, Poll},
    time::Duration,
};

use futures_util::FutureExt as _;
use pin_project_lite::pin_project;
use tokio::{
    task::coop::{Unconstrained, unconstrained},
    time::{Instant, Sleep, sleep_until},
};

/// How long something may take.
#[derive(Clone, Copy, Debug)]
pub enum TimeLimit {
    /// This real time from now on. The clock is read only if a timer is needed.
    After(Duration),
    /// Until this instant.
    At(Instant),
}

impl TimeLimit {
    pub(crate) fn instant(self) -> Instant {
        self.counted_from(Instant::now())
    }

    pub(crate) fn counted_from(self, now: Instant) -> Instant {
        match self {
            TimeLimit::After(time) => now + time,
            TimeLimit::At(instant) => instant,
        }
    }
}

/// Waits for the result of a future, or returns `None` when the time is over. Sets a timer only if the future is not ready when the task
/// runs for the second time.
///
/// ```
/// use chinwag_actors::time_limit::{TimeLimit, in_time};
/// use std::{future::pending, time::Duration};
/// # tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap().block_on(async {
/// let limit = TimeLimit::After(Duration::from_millis(1));
/// assert_eq!(in_time(limit, async { 7 }).await, Some(7));
/// assert_eq!(in_time(limit, pending::<u8>()).await, None);
/// # });
/// ```
pub fn in_time<F: Future>(limit: TimeLimit, result: F) -> impl Future<Output = Option<F::Output>> {
    wait(Some(limit), result).map(|waited| waited.result)
}

/// Waits for `result`, within `limit` if there is one, and reports how the wait went.
pub(crate) fn wait<F: Future>(limit: Option<TimeLimit>, result: F) -> impl Future<Output = Waited<F::Output>> {
    InTime { result, limit, timer: LazyTimer::NotNeeded }
}

/// How a wait has ended.
pub(crate) struct Waited<T> {
    /// `None` if the time was over first.
    pub result: Option<T>,
    /// Whether the result was there once every ready task had run, so that the thread was never idle.
    pub without_pause: bool,
}

pin_project! {
    /// An `async fn` would hold the inner future twice.
    struct InTime<F> {
        #[pin]
        result: F,
        limit: Option<TimeLimit>,
        timer: LazyTimer,
    }
}

/// The timer of such a wait.
#[derive(Default)]
pub(crate) enum LazyTimer {
    /// The future has not been polled yet.
    #[default]
    NotNeeded,
    /// The future was not ready at once. Its task runs again, after all that were ready before it.
    IfNotReadyNow,
    /// The future was not ready then either, and has no limit.
    Never,
    /// In a box, because most futures never need the memory. It ends also for a future that always uses up the budget of its task.
    Set(Pin<Box<Unconstrained<Sleep>>>),
}

impl<F: Future> Future for InTime<F> {
    type Output = Waited<F::Output>;

    fn poll(self: Pin<&mut Self>, task: &mut Context<'_>) -> Poll<Waited<F::Output>> {
        let this = self.project();
        if let Poll::Ready(result) = this.result.poll(task) {
            return Poll::Ready(Waited { result: Some(result), without_pause: !this.timer.has_paused() });
        }
        this.timer.poll(*this.limit, task).map(|()| Waited { result: None, without_pause: false })
    }
}

impl LazyTimer {
    /// Returns whether the thread may have been idle during the wait.
    pub(crate) fn has_paused(&self) -> bool {
        !matches!(self, LazyTimer::NotNeeded | LazyTimer::IfNotReadyNow)
    }

    /// Returns whether the next poll sets the timer.
    pub(crate) fn is_due(&self) -> bool {
        matches!(self, LazyTimer::IfNotReadyNow)
    }

    /// Notes that the future is not ready. It is ready itself once the time is over.
    pub(crate) fn poll(&mut self, limit: Option<TimeLimit>, task: &mut Context<'_>) -> Poll<()> {
        if self.is_due() {
            *self = limit.map_or(LazyTimer::Never, |limit| {
                LazyTimer::Set(Box::pin(unconstrained(sleep_until(limit.instant()))))
            });
        }
        match self {
            LazyTimer::NotNeeded => {
                *self = LazyTimer::IfNotReadyNow;
                task.waker().wake_by_ref();
                Poll::Pending
            }
            LazyTimer::Set(sleep) => sleep.as_mut().poll(task),
            LazyTimer::IfNotReadyNow | LazyTimer::Never => Poll::Pending,
        }
    }
}
