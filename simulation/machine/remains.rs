//! [`Remains`]: what the applications of killed processes have left, and how a wait for that ends.
//!
//! tokio and actix tell a caller that a task or an actor is gone only when they drop it, which runs its destructors and `Actor::stopped`.
//! A kill must run neither. So whoever awaits such an address or handle is not woken, and the simulator notices that it stays idle.

use std::{
    any::Any,
    cell::{Cell, RefCell},
    future::poll_fn,
    panic::{AssertUnwindSafe, catch_unwind},
    pin::Pin,
    time::Duration,
};

use futures_util::{StreamExt as _, stream::FuturesUnordered};
use tokio::{
    task::LocalSet,
    time::{Instant, timeout_at},
};

/// How long an action or a check is idle before it is taken to wait for a killed process. A guess: twice the longest
/// wait in a node, and twice of it is within the default time limit.
pub(crate) const IDLE_TIME: Duration = Duration::from_mins(2);

/// How long a test is idle before it is taken to wait for a killed process. A test often sleeps for minutes.
pub(crate) const IDLE_TIME_OF_TEST: Duration = Duration::from_mins(30);

/// The tasks, actors and values of killed processes.
#[derive(Default)]
pub(crate) struct Remains(RefCell<Vec<Box<dyn Any>>>);

impl Remains {
    pub(crate) fn keep(&self, value: Box<dyn Any>) {
        self.0.borrow_mut().push(value);
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.0.borrow().is_empty()
    }

    pub(crate) fn clear(&self) {
        for value in self.0.take() {
            drop_in_isolation(value);
        }
    }
}

/// Drops a value of a process that has ended. The tasks that its destructor spawns never run, and only the hook sees its panic.
pub(crate) fn drop_in_isolation<T>(value: T) {
    let tasks = LocalSet::new();
    let _entered = tasks.enter();
    let _ = catch_unwind(AssertUnwindSafe(|| drop(value)));
}

/// Waits for work, until nothing has woken it for some time.
pub(crate) async fn unless_idle<T>(time: Duration, mut work: Pin<&mut (dyn Future<Output = T> + '_)>) -> Option<T> {
    let deadline = Cell::new(Instant::now() + time);
    // this polls the work only when it was woken
    let mut woken = FuturesUnordered::from_iter([poll_fn(|task| {
        deadline.set(Instant::now() + time);
        work.as_mut().poll(task)
    })]);
    while Instant::now() < deadline.get() {
        if let Ok(result) = timeout_at(deadline.get(), woken.next()).await {
            return result;
        }
    }
    None
}
