//! Tasks of a node's actors.

use std::pin::Pin;

use tokio::task::JoinHandle;

/// Spawns a task on this thread. The future is boxed, so that the runtime's code for tasks is compiled once, and not again for
/// each task: that is a sixth of the code of this crate.
pub fn spawn(task: impl Future<Output = ()> + 'static) -> JoinHandle<()> {
    let task: Pin<Box<dyn Future<Output = ()>>> = Box::pin(task);
    actix::spawn(task)
}
