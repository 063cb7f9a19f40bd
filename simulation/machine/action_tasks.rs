//! [`ActionTasks`]: what one action starts. The action is a client, but its tasks and actors belong to the present life of its node.

use std::{
    any::Any,
    cell::{Cell, RefCell},
    future::poll_fn,
    rc::{Rc, Weak},
    task::{Poll, Waker},
};

use chinwag_actors::application::{self, SimulatedProcess};
use futures_util::{FutureExt as _, future::LocalBoxFuture};
use tokio::task::{JoinHandle, LocalEnterGuard, LocalSet, spawn_local};

use super::{
    process::{Ending, Process},
    remains::drop_in_isolation,
};

pub(crate) struct ActionTasks {
    pub process: Rc<Process>,
    /// The tasks that belong to no node.
    clients: Weak<LocalSet>,
    started: Rc<RefCell<Started>>,
    is_cancelled: Cell<bool>,
}

#[derive(Default)]
struct Started {
    /// `None` while there are none.
    tasks: Option<LocalSet>,
    /// Wakes the task of the process that runs them.
    runner: Option<Waker>,
}

/// Runs the tasks of an action within the process, and drops them when it is dropped.
struct TaskRunner(Rc<RefCell<Started>>);

impl ActionTasks {
    pub(crate) fn new(process: Rc<Process>, clients: Weak<LocalSet>) -> Rc<ActionTasks> {
        Rc::new(ActionTasks { process, clients, started: Rc::default(), is_cancelled: Cell::new(false) })
    }

    /// Runs the action.
    pub(crate) async fn run(self: Rc<Self>, mut action: LocalBoxFuture<'static, ()>) {
        poll_fn(|task| {
            let polled = application::within(self.clone(), || application::run(|| action.poll_unpin(task)));
            if self.process.ending() == Some(Ending::Exit) || self.is_cancelled.get() {
                self.cancel();
            }
            polled
        })
        .await;
    }

    /// Drops the tasks, and those that follow, so that a wait for them fails.
    pub(crate) fn cancel(&self) {
        self.is_cancelled.set(true);
        drop(TaskRunner(self.started.clone()));
    }
}

impl SimulatedProcess for ActionTasks {
    /// An action may use the handle of any node, so the tasks of handles are clients, too.
    fn spawn_task(&self, task: LocalBoxFuture<'static, ()>) -> JoinHandle<()> {
        match self.clients.upgrade() {
            Some(clients) => clients.spawn_local(task),
            None => spawn_local(task),
        }
    }

    fn enter_application(&self) -> Option<LocalEnterGuard> {
        let mut started = self.started.borrow_mut();
        if let Some(runner) = started.runner.take() {
            runner.wake();
        }
        if started.tasks.is_none() {
            match self.process.ending() {
                None => drop(
                    self.process.enter(|| application::run(|| spawn_local(TaskRunner(self.started.clone()).run()))),
                ),
                Some(Ending::Kill) => self.process.discard(Box::new(TaskRunner(self.started.clone()))),
                Some(Ending::Exit) => {}
            }
        }
        Some(started.tasks.get_or_insert_default().enter())
    }

    fn discard(&self, value: Box<dyn Any>) {
        drop(value);
    }
}

impl TaskRunner {
    async fn run(self) {
        poll_fn(|task| {
            let mut started = self.0.borrow_mut();
            started.runner = Some(task.waker().clone());
            started.tasks.as_mut().map_or(Poll::Ready(()), |tasks| tasks.poll_unpin(task))
        })
        .await;
    }
}

impl Drop for TaskRunner {
    fn drop(&mut self) {
        let tasks = self.0.borrow_mut().tasks.take();
        drop_in_isolation(tasks);
    }
}
