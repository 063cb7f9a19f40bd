//! Tasks of a node's actors.

use std::{
    future::poll_fn,
    task::{Context, Poll},
};

use std::pin::Pin;

use tokio::task::JoinHandle;

/// Spawns a task on this thread. The future is boxed, so that the runtime's code for tasks is compiled once, and not again for
/// each task: that is a sixth of the code of this crate.
pub fn spawn(task: impl Future<Output = ()> + 'static) -> JoinHandle<()> {
    let task: Pin<Box<dyn Future<Output = ()>>> = Box::pin(task);
    actix::spawn(task)
}

/// Lets the tasks run that have been woken so far. Unlike tokio's `yield_now`, this does not ask the system for events.
pub(crate) async fn let_woken_tasks_run() {
    let mut has_yielded = false;
    let turn = |task: &mut Context<'_>| {
        if std::mem::replace(&mut has_yielded, true) {
            return Poll::Ready(());
        }
        task.waker().wake_by_ref();
        Poll::Pending
    };
    poll_fn(turn).await;
}
