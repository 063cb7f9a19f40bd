//! [`PretendedThread`]: the second thread of a simulated process. Its tasks run apart from the node's, and can be late.

use std::{
    cell::{Cell, RefCell},
    future::pending,
    pin::{Pin, pin},
    rc::Rc,
    task::{Context, Poll, ready},
    time::Duration,
};

use tokio::{
    task::LocalSet,
    time::{Instant, Sleep, sleep_until},
};

#[derive(Default)]
pub(super) struct PretendedThread {
    /// `None` until the thread is first used, and after the end of its process.
    pub tasks: RefCell<Option<Rc<LocalSet>>>,
    /// Whether its code runs at this moment.
    is_running: Cell<bool>,
    /// How long it takes to wake up.
    pub lag: Cell<Duration>,
    stalled_until: Cell<Option<Instant>>,
}

impl PretendedThread {
    pub(super) fn is_running(&self) -> bool {
        self.is_running.get()
    }

    /// Keeps its tasks from running for some time.
    pub(super) fn stall(&self, time: Duration) {
        self.stalled_until.set(self.stalled_until.get().max(Some(Instant::now() + time)));
    }

    /// Runs code as that of the thread.
    pub(super) fn run<T>(&self, code: impl FnOnce() -> T) -> T {
        struct RestoreFlag<'a>(&'a Cell<bool>, bool);
        impl Drop for RestoreFlag<'_> {
            fn drop(&mut self) {
                self.0.set(self.1);
            }
        }
        let _restore = RestoreFlag(&self.is_running, self.is_running.replace(true));
        code()
    }

    /// Runs the tasks that are ready, once the thread has woken up. `waking` is the timer for that. It is ready when the thread has ended.
    pub(super) fn poll(&self, waking: &mut Option<Pin<Box<Sleep>>>, context: &mut Context<'_>) -> Poll<()> {
        let Some(tasks) = self.tasks.borrow().clone() else { return Poll::Ready(()) };
        let mut due = Instant::now();
        if waking.is_none() {
            due += self.lag.get();
        }
        loop {
            if let Some(timer) = waking {
                ready!(timer.as_mut().poll(context));
            }
            // a stall can begin while the thread wakes up
            due = due.max(self.stalled_until.get().unwrap_or(due));
            *waking = (due > Instant::now()).then(|| Box::pin(sleep_until(due)));
            if waking.is_none() {
                return self.run(|| pin!(tasks.run_until(pending())).poll(context));
            }
        }
    }
}
