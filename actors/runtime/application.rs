//! Tells the simulator which code and which values within a node are the application's.
//!
//! The simulator kills a node by dropping the node's tasks, which closes its links and ends the calls that wait for it. A real process
//! that is killed runs no destructor, so whatever is marked here is kept until the run is over. Outside of a simulation, the marks do nothing.

use std::{
    any::Any,
    cell::RefCell,
    future::pending,
    pin::Pin,
    rc::Rc,
    task::{Context, Poll},
};

use futures_util::future::LocalBoxFuture;
use tokio::task::{JoinHandle, LocalEnterGuard};

thread_local! {
    /// The process whose code runs at the moment, as tokio has its current set of tasks.
    static CURRENT: RefCell<Option<Rc<dyn SimulatedProcess>>> = const { RefCell::new(None) };
}

/// What runs a node in a simulation.
pub trait SimulatedProcess {
    /// Spawns a task of the node itself.
    fn spawn_task(&self, task: Pin<Box<dyn Future<Output = ()>>>) -> JoinHandle<()>;

    /// Makes `actix::spawn` start tasks of the application, until the guard is dropped.
    fn enter_application(&self) -> Option<LocalEnterGuard>;

    /// Drops a value of the application, unless the process was killed.
    fn discard(&self, value: Box<dyn Any>);

    /// Returns whether the code that runs at the moment is on the process's pretended thread, rather than on the node's.
    fn is_on_thread(&self) -> bool {
        false
    }

    /// Spawns a task on that thread.
    fn spawn_on_thread(&self, _task: Pin<Box<dyn Future<Output = ()>>>) {}
}

pub(super) fn current() -> Option<Rc<dyn SimulatedProcess>> {
    CURRENT.try_with(|current| current.borrow().clone()).ok()?
}

/// Runs code within a simulated process.
pub fn within<T>(process: Rc<dyn SimulatedProcess>, run: impl FnOnce() -> T) -> T {
    struct RestoreProcess(Option<Rc<dyn SimulatedProcess>>);
    impl Drop for RestoreProcess {
        fn drop(&mut self) {
            drop(CURRENT.replace(self.0.take()));
        }
    }
    let _restore = RestoreProcess(CURRENT.replace(Some(process)));
    run()
}

/// Runs code of the application.
pub fn run<T>(code: impl FnOnce() -> T) -> T {
    let _entered = current().and_then(|process| process.enter_application());
    code()
}

/// Drops a value of the application.
pub(crate) fn discard<T: 'static>(value: T) {
    if let Some(process) = current() {
        process.discard(Box::new(value));
    }
}

/// Marks a future of the application.
pub(crate) fn future<T: 'static>(future: LocalBoxFuture<'static, T>) -> LocalBoxFuture<'static, T> {
    if current().is_none() {
        return future;
    }
    Box::pin(ApplicationFuture(future))
}

struct ApplicationFuture<T: 'static>(LocalBoxFuture<'static, T>);

impl<T> Future for ApplicationFuture<T> {
    type Output = T;

    fn poll(mut self: Pin<&mut Self>, task: &mut Context<'_>) -> Poll<T> {
        run(|| self.0.as_mut().poll(task))
    }
}

impl<T> Drop for ApplicationFuture<T> {
    fn drop(&mut self) {
        discard(std::mem::replace(&mut self.0, Box::pin(pending())));
    }
}
