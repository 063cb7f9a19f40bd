//! The tasks of one node, controlled as an operating system controls a process.
//!
//! ```text
//! run    -> every task that the node or its application spawns belongs to the process
//! stop   -> no task runs; timers that come due meanwhile fire late, all at once                   (SIGSTOP)
//! resume -> the tasks run again                                                                  (SIGCONT)
//! slow   -> after the tasks have run, none runs for a time for each message that arrived
//! exit   -> all tasks are dropped, so actors stop and destructors run
//! kill   -> the node's tasks are dropped; those of the application never run again, and are kept (SIGKILL)
//! ```
//!
//! One task of the simulation drives the task sets of a process. Messages under way belong to the network and not to their sender, so
//! that they arrive after the sender has ended.

use std::{
    any::Any,
    cell::{Cell, RefCell},
    fmt,
    future::{Future, pending, poll_fn},
    pin::{Pin, pin},
    rc::{Rc, Weak},
    task::{Context, Poll, Waker, ready},
    time::Duration,
};

use chinwag_actors::application::{self, SimulatedProcess};
use futures_util::{FutureExt as _, future::LocalBoxFuture};
use tokio::{
    task::{JoinHandle, LocalEnterGuard, LocalSet, spawn_local},
    time::{Instant, Sleep, sleep},
};

use super::{
    moment::on_node,
    remains::{Remains, drop_in_isolation},
    shuffle::Shuffle,
    thread::PretendedThread,
};

/// How a process ends.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Ending {
    Exit,
    Kill,
}

/// A set of tasks, until its process has ended.
type Tasks = RefCell<Option<Rc<LocalSet>>>;

/// One life of a node.
pub(crate) struct Process {
    this: Weak<Process>,
    node: usize,
    /// The tasks of the node itself.
    tasks: Tasks,
    /// In a shuffled run, the tasks that read links, which run before or after the others.
    readers: Tasks,
    /// The tasks of the application, while it has any. They are borrowed while one of them runs.
    application: RefCell<Option<LocalSet>>,
    /// Further tasks of the application, which it has put on a thread of their own.
    thread: PretendedThread,
    remains: Rc<Remains>,
    shuffle: Option<Rc<Shuffle>>,
    stopped: Cell<bool>,
    /// Whether the driver is running its tasks at this moment.
    is_driven: Cell<bool>,
    ending: Cell<Option<Ending>>,
    /// The processor time that one message takes.
    cost: Cell<Duration>,
    /// The processor time of the messages that have arrived since the tasks last ran.
    owed: Cell<Duration>,
    driver: RefCell<Option<Waker>>,
}

impl Process {
    pub(crate) fn new(node: usize, shuffle: Option<Rc<Shuffle>>, remains: Rc<Remains>) -> Rc<Process> {
        Rc::new_cyclic(|this| Process {
            this: this.clone(),
            node,
            tasks: RefCell::new(Some(Rc::default())),
            readers: RefCell::new(shuffle.is_some().then(Rc::default)),
            application: RefCell::default(),
            thread: PretendedThread::default(),
            remains,
            shuffle,
            stopped: Cell::new(false),
            is_driven: Cell::new(false),
            ending: Cell::new(None),
            cost: Cell::default(),
            owed: Cell::default(),
            driver: RefCell::default(),
        })
    }

    /// Runs the tasks of the process until it ends.
    pub(crate) fn drive(self: Rc<Self>) -> impl Future<Output = ()> {
        Driver { process: self, busy: None, turn: None }
    }

    /// Runs a task of the node. Returns `None` if the process has ended. The handle fails if the process ends first.
    pub(crate) fn spawn<T: 'static>(&self, task: impl Future<Output = T> + 'static) -> Option<JoinHandle<T>> {
        if self.ending.get().is_some() {
            return None;
        }
        let tasks = self.tasks.borrow().clone()?;
        Some(tasks.spawn_local(task))
    }

    /// Runs the task that reads a link. Its messages can then come before the timers of the same instant, too.
    pub(crate) fn spawn_reader(self: &Rc<Self>, reader: impl Future<Output = ()> + 'static) {
        let Some(readers) = &*self.readers.borrow() else {
            self.spawn(reader);
            return;
        };
        let process = Rc::downgrade(self);
        readers.spawn_local(async move {
            let mut reader = pin!(reader);
            poll_fn(|task| {
                process.upgrade().map_or(Poll::Ready(()), |process| process.enter(|| reader.as_mut().poll(task)))
            })
            .await;
        });
    }

    /// Runs `act` as code of the node. Its tasks then belong to the process, unless that has ended.
    pub(crate) fn enter<T>(self: &Rc<Self>, act: impl FnOnce() -> T) -> T {
        let _entered = self.tasks.borrow().as_deref().map(LocalSet::enter);
        application::within(self.clone(), || on_node(Some(self.node), act))
    }

    /// Runs `act` as code of the pretended thread, to which its tasks then belong. Returns `None` if the process has ended.
    pub(crate) fn enter_thread<T>(self: &Rc<Self>, act: impl FnOnce() -> T) -> Option<T> {
        let tasks = self.thread_tasks()?;
        Some(self.enter(|| {
            let _entered = tasks.enter();
            self.thread.run(act)
        }))
    }

    /// Returns the tasks of that thread. A task of the node runs them from the first call on.
    fn thread_tasks(&self) -> Option<Rc<LocalSet>> {
        if self.thread.tasks.borrow().is_none() {
            let process = self.this.clone();
            let mut waking = None;
            self.spawn(poll_fn(move |context| {
                let process = process.upgrade().filter(|process| process.ending.get().is_none());
                process.map_or(Poll::Ready(()), |process| process.thread.poll(&mut waking, context))
            }))?;
            self.thread.tasks.replace(Some(Rc::default()));
        }
        self.thread.tasks.borrow().clone()
    }

    /// Makes that thread take `lag` to wake up from now on.
    pub(crate) fn lag_thread(&self, lag: Duration) {
        self.thread.lag.set(lag);
    }

    /// Keeps the tasks of that thread from running for some time.
    pub(crate) fn stall_thread(&self, time: Duration) {
        self.thread.stall(time);
    }

    /// Stops all tasks until they are resumed.
    pub(crate) fn stop(&self) {
        self.stopped.set(true);
    }

    /// Resumes the tasks.
    pub(crate) fn resume(&self) {
        self.stopped.set(false);
        self.wake();
    }

    /// Makes each message take `cost` of processor time from now on.
    pub(crate) fn slow_down(&self, cost: Duration) {
        self.cost.set(cost);
    }

    /// Charges the process for the processor time of `messages` messages.
    pub(crate) fn work(&self, messages: u32) {
        self.owed.set(self.owed.get() + self.cost.get() * messages);
    }

    pub(crate) fn ending(&self) -> Option<Ending> {
        self.ending.get()
    }

    /// Ends all tasks at once. If the caller is one of them, they end when those that are ready have had their turn.
    pub(crate) fn end(self: &Rc<Self>, ending: Ending) {
        if self.ending.get().is_none() {
            self.ending.set(Some(ending));
        }
        if !self.is_driven.get() {
            let own = [self.tasks.take(), self.readers.take()];
            self.enter(|| {
                drop_in_isolation(own);
                if let Some(application) = self.application.take() {
                    self.discard(Box::new(application));
                }
                if let Some(thread) = self.thread.tasks.take() {
                    self.discard(Box::new(thread));
                }
            });
        }
        self.wake();
    }

    /// Runs the tasks that are ready.
    fn poll(&self, reads_first: bool, context: &mut Context<'_>) {
        if reads_first {
            self.poll_own(&self.readers, context);
            self.poll_own(&self.tasks, context);
        } else {
            self.poll_own(&self.tasks, context);
            self.poll_own(&self.readers, context);
        }
    }

    fn poll_own(&self, tasks: &Tasks, context: &mut Context<'_>) {
        if self.ending.get().is_some() {
            return;
        }
        let Some(tasks) = tasks.borrow().clone() else { return };
        let _ = pin!(tasks.run_until(pending::<()>())).poll(context);
    }

    /// Returns a set for the tasks of the application. A task of the node runs it until it is empty, so that the two take turns as they
    /// do on a real thread.
    fn start_application(&self) -> LocalSet {
        let process = self.this.clone();
        self.spawn(poll_fn(move |context| {
            let Some(process) = process.upgrade().filter(|process| process.ending.get().is_none()) else {
                return Poll::Ready(());
            };
            let emptied = process.application.borrow_mut().take_if(|tasks| tasks.poll_unpin(context).is_ready());
            if emptied.is_some() { Poll::Ready(()) } else { Poll::Pending }
        }));
        LocalSet::new()
    }

    fn wake(&self) {
        if let Some(driver) = self.driver.borrow_mut().take() {
            driver.wake();
        }
    }
}

impl SimulatedProcess for Process {
    fn spawn_task(&self, task: LocalBoxFuture<'static, ()>) -> JoinHandle<()> {
        match &*self.tasks.borrow() {
            Some(tasks) => tasks.spawn_local(task),
            None => spawn_local(task),
        }
    }

    fn enter_application(&self) -> Option<LocalEnterGuard> {
        if self.thread.is_running() {
            return None;
        }
        let mut tasks = self.application.try_borrow_mut().ok()?;
        if !self.is_driven.get() {
            self.wake();
        }
        Some(tasks.get_or_insert_with(|| self.start_application()).enter())
    }

    fn discard(&self, value: Box<dyn Any>) {
        match self.ending.get() {
            Some(Ending::Kill) => self.remains.keep(value),
            Some(Ending::Exit) => drop_in_isolation(value),
            None => drop(value),
        }
    }

    fn is_on_thread(&self) -> bool {
        self.thread.is_running()
    }

    fn spawn_on_thread(&self, task: LocalBoxFuture<'static, ()>) {
        if let Some(tasks) = self.thread_tasks() {
            tasks.spawn_local(task);
        }
    }
}

impl fmt::Debug for Process {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Process({})", if self.stopped.get() { "stopped" } else { "running" })
    }
}

/// Runs the tasks of a process.
struct Driver {
    process: Rc<Process>,
    /// Runs while the process is busy.
    busy: Option<Pin<Box<Sleep>>>,
    /// The last instant in which the process has had its turn.
    turn: Option<Instant>,
}

impl Future for Driver {
    type Output = ();

    fn poll(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<()> {
        let Driver { process, busy, turn } = &mut *self;
        if let Some(ending) = process.ending.get() {
            process.end(ending);
            return Poll::Ready(());
        }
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
        let mut reads_first = false;
        if let Some(shuffle) = &process.shuffle {
            ready!(shuffle.poll_turn(turn, context));
            reads_first = shuffle.coin();
        }
        process.is_driven.set(true);
        process.enter(|| process.poll(reads_first, context));
        process.is_driven.set(false);
        let owed = process.owed.take();
        *busy = (!owed.is_zero()).then(|| Box::pin(sleep(owed)));
        Poll::Pending
    }
}
