//! The tasks of one node, controlled as an operating system controls a process.
//!
//! ```text
//! run    -> every task that the node's actors spawn belongs to the process
//! stop   -> no task runs; timers that come due meanwhile fire late, all at once   (SIGSTOP)
//! resume -> the tasks run again                                                  (SIGCONT)
//! slow   -> after the tasks have run, none runs for a time for each message that arrived
//! kill   -> all tasks are dropped at once, timers included                       (SIGKILL)
//! ```
//!
//! Each node has a task set of its own, which one task of the simulation drives. Messages under way belong to the
//! network and not to their sender, so that they arrive after the sender has ended.

use std::{
    cell::{Cell, RefCell},
    fmt,
    future::Future,
    pin::Pin,
    rc::Rc,
    task::{Context, Poll, Waker, ready},
    time::Duration,
};

use tokio::{
    task::{JoinHandle, LocalSet},
    time::{Sleep, sleep},
};

/// One life of a node.
pub(super) struct Process {
    /// `None` after the process was killed.
    tasks: RefCell<Option<LocalSet>>,
    stopped: Cell<bool>,
    is_killed: Cell<bool>,
    /// The processor time of a message, and of those that have arrived since the tasks last ran.
    cost: Cell<Duration>,
    owed: Cell<Duration>,
    driver: RefCell<Option<Waker>>,
}

impl Process {
    /// Runs `begin`, whose tasks then belong to the process. The caller must be inside the simulation's task set.
    pub(super) fn run<T>(begin: impl FnOnce() -> T) -> (Rc<Process>, T) {
        let tasks = LocalSet::new();
        let begun = {
            let _entered = tasks.enter();
            begin()
        };
        let (tasks, stopped, driver) = (RefCell::new(Some(tasks)), Cell::new(false), RefCell::default());
        let process = Rc::new(Process {
            tasks,
            stopped,
            is_killed: Cell::new(false),
            cost: Cell::default(),
            owed: Cell::default(),
            driver,
        });
        tokio::task::spawn_local(Driver(process.clone(), None));
        (process, begun)
    }

    /// Runs a task in the process. Returns `None` if the process has ended. The handle fails if the process ends first.
    pub(super) fn spawn<T: 'static>(&self, task: impl Future<Output = T> + 'static) -> Option<JoinHandle<T>> {
        (!self.is_killed.get()).then(|| self.enter(|| tokio::task::spawn_local(task)))
    }

    /// Runs `act`, whose tasks then belong to the process, unless that has ended.
    pub(super) fn enter<T>(&self, act: impl FnOnce() -> T) -> T {
        // the tasks are in use while one of them runs, which is then the caller
        let _entered = self.tasks.try_borrow().ok().and_then(|tasks| tasks.as_ref().map(LocalSet::enter));
        act()
    }

    /// Stops all tasks until they are resumed.
    pub(super) fn stop(&self) {
        self.stopped.set(true);
    }

    /// Resumes the tasks.
    pub(super) fn resume(&self) {
        self.stopped.set(false);
        self.wake();
    }

    /// Makes each message take so much time from now on.
    pub(super) fn slow_down(&self, cost: Duration) {
        self.cost.set(cost);
    }

    /// Counts the work of so many messages.
    pub(super) fn work(&self, messages: u32) {
        self.owed.set(self.owed.get() + self.cost.get() * messages);
    }

    /// Ends all tasks at once. If the caller is one of them, they end when those that are ready have had their turn.
    pub(super) fn kill(&self) {
        self.is_killed.set(true);
        let tasks = self.tasks.try_borrow_mut().ok().and_then(|mut tasks| tasks.take());
        drop(tasks);
        self.wake();
    }

    fn wake(&self) {
        if let Some(driver) = self.driver.borrow_mut().take() {
            driver.wake();
        }
    }
}

impl fmt::Debug for Process {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Process({})", if self.stopped.get() { "stopped" } else { "running" })
    }
}

/// Runs the tasks of a process. The timer runs while the process is busy.
struct Driver(Rc<Process>, Option<Pin<Box<Sleep>>>);

impl Future for Driver {
    type Output = ();

    fn poll(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<()> {
        let Driver(process, busy) = &mut *self;
        if process.is_killed.get() {
            process.kill();
        }
        let mut tasks = process.tasks.borrow_mut();
        let Some(tasks) = &mut *tasks else { return Poll::Ready(()) };
        let mut driver = process.driver.borrow_mut();
        if !driver.as_ref().is_some_and(|driver| driver.will_wake(context.waker())) {
            *driver = Some(context.waker().clone());
        }
        drop(driver);
        if process.stopped.get() {
            return Poll::Pending;
        }
        if let Some(timer) = busy {
            ready!(timer.as_mut().poll(context));
        }
        let (polled, owed) = (Pin::new(tasks).poll(context), process.owed.take());
        *busy = (!owed.is_zero()).then(|| Box::pin(sleep(owed)));
        polled
    }
}
