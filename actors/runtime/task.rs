//! Tasks of a node's actors.

use std::{
    future::poll_fn,
    task::{Context, Poll},
};

use std::pin::Pin;

use chinwag_protocol::call::{CallError, ErrorKind};
use futures_util::FutureExt as _;
use tokio::{sync::oneshot, task::JoinHandle};

/// Spawns a task on this thread. The future is boxed, so that the runtime's code for tasks is compiled once, and not again for
/// each task: that is a sixth of the code of this crate.
pub fn spawn(task: impl Future<Output = ()> + 'static) -> JoinHandle<()> {
    spawn_boxed(Box::pin(task))
}

pub(crate) fn spawn_boxed(task: Pin<Box<dyn Future<Output = ()>>>) -> JoinHandle<()> {
    match super::application::current() {
        Some(process) => process.spawn_task(task),
        None => actix::spawn(task),
    }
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

/// Runs work in a task of its own, and returns its result. A change of state thus ends although the caller that asked for it gives up.
pub(crate) fn outlasting<T: 'static, F>(work: F) -> impl Future<Output = Result<T, CallError>> + use<T, F>
where
    F: Future<Output = Result<T, CallError>> + 'static,
{
    let (tell, told) = oneshot::channel();
    spawn(async move { drop(tell.send(work.await)) });
    let ended = |_| Err(CallError::new(ErrorKind::Interrupted, "the node ended during the change"));
    told.map(move |result| result.unwrap_or_else(ended))
}
