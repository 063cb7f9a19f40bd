//! [`Home`]: the thread of an actor, so that many messages can cross to it at once.
//!
//! An address does not say where its actor runs. But an actor wakes the task that waits for its answer, and it does so on its own thread.

use std::{
    sync::{
        Arc, OnceLock,
        atomic::{AtomicBool, Ordering},
    },
    task::{Context, Poll, Wake, Waker},
    thread::{self, ThreadId},
    time::Duration,
};

use actix::{Arbiter, ArbiterHandle};
use futures_util::FutureExt as _;
use tokio::{sync::oneshot, time::timeout};

use super::task::let_woken_tasks_run;

/// The fewest messages that cross together. A guess: fewer gain less than the crossing costs.
pub(crate) const MIN_CROSSING: usize = 4;

/// How long the actor's thread has for them. A guess: longer than a busy machine keeps a thread waiting.
const CROSSING_TIME: Duration = Duration::from_millis(20);

/// Repeats a step on an actor's thread while it returns true, and lets the actor run after each. The future ends with the last step, or
/// earlier if that thread is busy or has ended. The caller then sends what is left.
pub(crate) fn cross<S: FnMut() -> bool + Send + 'static>(
    thread: &ArbiterHandle,
    mut step: S,
) -> impl Future<Output = ()> + use<S> {
    let (crossed, crossing) = oneshot::channel::<()>();
    thread.spawn(async move {
        let _crossed = crossed;
        while step() {
            let_woken_tasks_run().await;
        }
    });
    timeout(CROSSING_TIME, crossing).map(drop)
}

/// Where an actor runs, once it has answered. Clones share that.
#[derive(Clone, Debug, Default)]
pub(crate) struct Home(Arc<Findings>);

#[derive(Debug, Default)]
struct Findings {
    thread: OnceLock<Option<ArbiterHandle>>,
    /// Whether the actor has answered before its sender went on. That shows another thread, but not which.
    has_preempted: AtomicBool,
}

impl Home {
    /// Returns the actor's thread, if that is known to be another one than the sender's, and to run tasks.
    pub(crate) fn elsewhere(&self) -> Option<&ArbiterHandle> {
        self.0.thread.get()?.as_ref()
    }

    /// Returns whether the actor is known to run on another thread than the sender.
    pub(crate) fn is_remote(&self) -> bool {
        self.elsewhere().is_some() || self.0.has_preempted.load(Ordering::Relaxed)
    }

    pub(crate) fn note_preemption(&self) {
        self.0.has_preempted.store(true, Ordering::Relaxed);
    }

    pub(crate) fn is_known(&self) -> bool {
        self.0.thread.get().is_some()
    }

    /// Polls for answers of the actor, and notes where they come from. Nothing else may wake `poll`.
    pub(crate) fn locate<T>(
        &self,
        task: &mut Context<'_>,
        poll: &mut dyn FnMut(&mut Context<'_>) -> Poll<T>,
    ) -> Poll<T> {
        match poll(task) {
            Poll::Pending if self.0.thread.get().is_none() => {
                let locator =
                    Locator { home: self.clone(), sender: thread::current().id(), task: task.waker().clone() };
                poll(&mut Context::from_waker(&Arc::new(locator).into()))
            }
            polled => polled,
        }
    }
}

struct Locator {
    home: Home,
    sender: ThreadId,
    task: Waker,
}

impl Wake for Locator {
    fn wake(self: Arc<Locator>) {
        let home = self.home.0.clone();
        match Arbiter::try_current() {
            // a thread can have an arbiter that it does not run
            Some(arbiter) if thread::current().id() != self.sender => {
                _ = arbiter.clone().spawn_fn(move || _ = home.thread.set(Some(arbiter)));
            }
            _ => _ = home.thread.set(None),
        }
        self.task.wake_by_ref();
    }
}
