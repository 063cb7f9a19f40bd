//! Waits until a time limit for something that is usually there when its task runs again: the answer of an actor on the same
//! thread, or the body of a request whose head has just been read. In these cases it needs no timer.

use std::{
    future::Future,
    pin::Pin,
    task::{Context, Poll},
    time::Duration,
};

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
        match self {
            TimeLimit::After(time) => Instant::now() + time,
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
    InTime { result, limit, timer: Timer::NotNeeded }
}

pin_project! {
    /// An `async fn` would hold the inner future twice.
    struct InTime<F> {
        #[pin]
        result: F,
        limit: TimeLimit,
        timer: Timer,
    }
}

enum Timer {
    /// The future has not been polled yet.
    NotNeeded,
    /// The future was not ready at once. Its task runs again, after all that were ready before it.
    IfNotReadyNow,
    /// In a box, because most futures never need the memory. It ends also for a future that always uses up the budget of its task.
    Set(Pin<Box<Unconstrained<Sleep>>>),
}

impl<F: Future> Future for InTime<F> {
    type Output = Option<F::Output>;

    fn poll(self: Pin<&mut Self>, task: &mut Context<'_>) -> Poll<Option<F::Output>> {
        let this = self.project();
        if let Poll::Ready(result) = this.result.poll(task) {
            return Poll::Ready(Some(result));
        }
        match this.timer {
            Timer::NotNeeded => {
                *this.timer = Timer::IfNotReadyNow;
                task.waker().wake_by_ref();
                Poll::Pending
            }
            Timer::IfNotReadyNow => {
                let mut sleep = Box::pin(unconstrained(sleep_until(this.limit.instant())));
                let over = sleep.as_mut().poll(task);
                *this.timer = Timer::Set(sleep);
                over.map(|()| None)
            }
            Timer::Set(sleep) => sleep.as_mut().poll(task).map(|()| None),
        }
    }
}
