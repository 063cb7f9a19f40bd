//! [`Queues`]: the queues of a node, the loop that empties each, and the task that looks after those of other threads.

use std::{
    collections::HashMap,
    future::poll_fn,
    pin::Pin,
    sync::{
        Arc, OnceLock, Weak,
        atomic::{AtomicBool, Ordering},
    },
    task::{Context, Poll, Waker},
    time::Duration,
};

use chinwag_protocol::sync::{Mutex, MutexGuard};
use futures_util::future::join_all;
use tokio::{
    sync::oneshot,
    task::yield_now,
    time::{Instant, Sleep, sleep},
};

use super::{
    inlet::Inlet,
    pace::Pace,
    queue::{Duty, MIN_CROSSING, StepState, Stepped, ThreadQueue},
    step::{Batch, DeferredWork, Rest, Role, Step},
};
use crate::{
    runtime::thread::{Thread, ThreadName},
    telemetry::reports::Reports,
};

/// How long a thread has for the batches in its queue, at the least. A guess: longer than a busy machine keeps a thread waiting.
const CROSSING_TIME: Duration = Duration::from_millis(20);

/// For how many steps a loop holds back the tasks that it has to wake, while it has further messages. A guess: the calls of a link's turn.
const MAX_HELD_STEPS: usize = 4;

/// How many messages the node's thread begins for another thread before it looks at its sockets. A guess: a batch of letters.
const MAX_STAND_IN: usize = 256;

/// The node to which the addresses in messages are bound.
pub(crate) trait Reader: Send + Sync {
    /// Runs code that reads messages.
    fn read(self: Arc<Self>, read: &mut dyn FnMut());
}

/// The queues of one node.
pub(crate) struct Queues {
    of_node: Arc<ThreadQueue>,
    /// A simulated node has one at most, so their order has no effect there.
    of_others: Mutex<HashMap<ThreadName, Arc<ThreadQueue>>>,
    requests: Mutex<OverseerRequests>,
    reader: OnceLock<Weak<dyn Reader>>,
    pub(super) reports: Arc<Reports>,
    has_ended: AtomicBool,
}

/// What other tasks and threads leave to the task that [oversees](Queues::oversee).
#[derive(Default)]
struct OverseerRequests {
    queues: Vec<Arc<ThreadQueue>>,
    /// Waking these from their own thread lets a link write all their answers at once.
    woken: Vec<Waker>,
    overseer: Option<Waker>,
}

impl Queues {
    /// Creates the queues of a node that runs on this thread.
    pub(crate) fn new(reports: Arc<Reports>) -> Queues {
        let is_of_node = true;
        Queues {
            of_node: Arc::new(ThreadQueue::new(Thread::current().name, is_of_node)),
            of_others: Mutex::default(),
            requests: Mutex::default(),
            reader: OnceLock::new(),
            reports,
            has_ended: false.into(),
        }
    }

    pub(crate) fn set_reader(&self, reader: Weak<dyn Reader>) {
        self.reader.get_or_init(|| reader);
    }

    pub(super) fn has_ended(&self) -> bool {
        self.has_ended.load(Ordering::Relaxed)
    }

    fn of_others(&self) -> MutexGuard<'_, HashMap<ThreadName, Arc<ThreadQueue>>> {
        self.of_others.lock()
    }

    /// Returns the queue of another thread than the node's, and starts its loop if it is new.
    fn of_thread(self: &Arc<Queues>, thread: &Thread) -> Option<Arc<ThreadQueue>> {
        if thread.name == self.of_node.thread || !thread.takes_tasks() {
            return None;
        }
        let mut queues = self.of_others();
        if let Some(queue) = queues.get(&thread.name) {
            return Some(queue.clone());
        }
        if self.has_ended() {
            return None;
        }
        let is_of_node = false;
        let queue = Arc::new(ThreadQueue::new(thread.name, is_of_node));
        queues.insert(thread.name, queue.clone());
        drop(queues);
        thread.spawn(Box::pin(Loop { queues: self.clone(), queue: queue.clone() }.run()));
        Some(queue)
    }

    /// Returns the queue that the next messages for an actor join.
    pub(super) fn queue_for(self: &Arc<Queues>, inlet: &Inlet) -> Arc<ThreadQueue> {
        self.queue_worth_joining(inlet).unwrap_or_else(|| self.of_node.clone())
    }

    /// Returns the queue that an actor's next messages join, or `None` if the node's thread may as well deliver them at once.
    pub(super) fn queue_worth_joining(self: &Arc<Queues>, inlet: &Inlet) -> Option<Arc<ThreadQueue>> {
        if !inlet.has_waiting() {
            return self.of_thread(inlet.thread()?).filter(|queue| queue.is_served());
        }
        if inlet.waits_on_own_thread() { self.of_thread(inlet.thread()?) } else { Some(self.of_node.clone()) }
    }

    /// Returns whether an actor is known to run on another thread than the node's.
    pub(crate) fn is_elsewhere(&self, inlet: &Inlet) -> bool {
        inlet.is_away_from(self.of_node.thread)
    }

    /// Adds a batch of `count` messages to a queue.
    pub(super) fn add(&self, queue: &Arc<ThreadQueue>, batch: Box<dyn Batch>, count: usize) {
        if queue.add(batch, count) {
            self.ask_overseer(|requests| requests.queues.push(queue.clone()));
        }
    }

    /// Adds a batch that keeps its own order, from any thread. If the thread of its actor is unknown, it goes to the `presumed` one.
    pub(crate) fn add_stream(self: &Arc<Queues>, inlet: &Inlet, presumed: &Thread, batch: Box<dyn Batch>) {
        let queue = match inlet.thread() {
            Some(_) => Some(self.queue_for(inlet)),
            None => self.of_thread(presumed).filter(|queue| !queue.has_lost_thread()),
        };
        self.add(queue.as_ref().unwrap_or(&self.of_node), batch, MIN_CROSSING);
    }

    /// Puts all messages of a batch into their mailboxes. Their actors must have none in a queue.
    pub(super) fn begin_now(&self, batch: &mut dyn Batch) {
        let mut deferred = DeferredWork::default();
        self.with_reader(|| batch.begin(&mut Step::new(Role::StandIn, usize::MAX, &mut deferred)));
        wake_all(deferred.woken);
    }

    /// Does the same on the node's thread, for a caller that collects the answers of that thread's actors once these have had a turn.
    pub(super) fn begin_here(&self, batch: &mut dyn Batch, count: usize) -> DeferredWork {
        let mut deferred = DeferredWork::with_capacity(count);
        self.with_reader(|| batch.begin(&mut Step::new(Role::Loop(self.of_node.thread), usize::MAX, &mut deferred)));
        wake_all(deferred.woken.drain(..));
        deferred
    }

    /// Puts the messages that wait for an actor into its mailbox, and those before them into theirs.
    pub(crate) fn flush(self: &Arc<Queues>, inlet: &Inlet) {
        if inlet.has_waiting() {
            let queue = self.queue_for(inlet);
            self.stand_in(&queue, queue.progress(), usize::MAX, queue.added());
        }
    }

    /// Waits until all messages that are in a queue now are in their mailboxes.
    pub(crate) async fn until_passed(&self) {
        let mut queues = Vec::from_iter(self.of_others().values().cloned());
        queues.push(self.of_node.clone());
        let mut marks = Vec::new();
        for queue in queues.iter().filter(|queue| !queue.is_idle()) {
            let (_passed, mark) = oneshot::channel();
            self.add(queue, Box::new(QueueMark { _passed }), 1);
            marks.push(mark);
        }
        join_all(marks).await;
    }

    /// Takes a step in place of a queue's loop, and returns the number of its messages.
    fn stand_in(&self, queue: &ThreadQueue, mut progress: MutexGuard<'_, StepState>, most: usize, until: u64) -> usize {
        let stepped = self.with_reader(|| queue.step(&mut progress, Role::StandIn, most, until));
        let woken = std::mem::take(&mut progress.deferred.woken);
        drop(progress);
        wake_all(woken);
        stepped.map_or(0, |stepped| stepped.count)
    }

    /// Runs code that deserializes messages, so that the addresses in them are bound to this node. Returns `None` if the node is gone.
    fn with_reader<T>(&self, read: impl FnOnce() -> T) -> Option<T> {
        let mut read = Some(read);
        let mut result = None;
        self.reader.get()?.upgrade()?.read(&mut || result = read.take().map(|read| read()));
        result
    }

    fn ask_overseer(&self, add: impl FnOnce(&mut OverseerRequests)) {
        let mut requests = self.requests.lock();
        if self.has_ended() {
            return;
        }
        add(&mut requests);
        let overseer = requests.overseer.take();
        drop(requests);
        wake_all(overseer);
    }

    /// Returns the task that empties the queue of the node's thread.
    pub(crate) fn serve(self: &Arc<Queues>) -> impl Future<Output = ()> + use<> {
        Loop { queues: self.clone(), queue: self.of_node.clone() }.run()
    }

    /// Returns the task that looks after the queues of other threads. All queues end when it is dropped.
    pub(crate) fn oversee(self: &Arc<Queues>) -> impl Future<Output = ()> + use<> {
        Overseer { queues: self.clone(), watched: Vec::new(), timer: None }.run()
    }
}

/// A place in a queue. It is dropped once all earlier batches have left.
struct QueueMark {
    _passed: oneshot::Sender<()>,
}

impl Batch for QueueMark {
    fn begin(&mut self, _: &mut Step<'_>) -> Rest {
        Rest::Nothing
    }
}

fn wake_all(tasks: impl IntoIterator<Item = Waker>) {
    for task in tasks {
        task.wake();
    }
}

/// The task that empties a queue on its own thread.
struct Loop {
    queues: Arc<Queues>,
    queue: Arc<ThreadQueue>,
}

impl Loop {
    async fn run(self) {
        let mut pace = Pace::new();
        let mut worked = Duration::ZERO;
        while poll_fn(|task| self.queue.poll_batches(task)).await {
            // the next actor may be slow, and the node answers nobody while its thread is blocked
            if self.queue.is_of_node {
                pace = Pace::new();
            }
            let mut held_steps = 0;
            loop {
                let began = Instant::now();
                let Some(Stepped { count, first }) = self.step(pace.at_once, &mut held_steps) else { return };
                if count == 0 {
                    break;
                }
                let took = pace.let_actor_run(count, began, &mut worked).await;
                if let Some((actor, method)) = first
                    && self.queue.is_of_node
                    && Reports::is_blocking(took)
                {
                    self.queues.reports.ran_without_pause(&actor.name(method), took);
                }
            }
        }
    }

    /// Takes a step, and wakes the tasks whose messages have ended unless further ones will soon. Returns `None` if the node is gone.
    fn step(&self, most: usize, held_steps: &mut usize) -> Option<Stepped> {
        let Loop { queues, queue } = self;
        let mut progress = queue.progress();
        let stepped = queues.with_reader(|| queue.step(&mut progress, Role::Loop(queue.thread), most, u64::MAX))?;
        if progress.deferred.woken.is_empty() {
            return Some(stepped);
        }
        *held_steps += 1;
        if queue.is_of_node {
            let woken = std::mem::take(&mut progress.deferred.woken);
            drop(progress);
            wake_all(woken);
        } else if stepped.count == 0 || *held_steps >= MAX_HELD_STEPS {
            *held_steps = 0;
            queues.ask_overseer(|requests| requests.woken.append(&mut progress.deferred.woken));
        }
        Some(stepped)
    }
}

impl Drop for Loop {
    fn drop(&mut self) {
        self.queue.lose_thread();
        if !self.queue.is_of_node {
            self.queues.ask_overseer(|requests| requests.queues.push(self.queue.clone()));
        }
    }
}

/// The task of the node's thread that looks after the queues of other threads.
struct Overseer {
    queues: Arc<Queues>,
    /// The queues in use, each with the number of its batches that are overdue when the timer ends.
    watched: Vec<(Arc<ThreadQueue>, u64)>,
    timer: Option<Pin<Box<Sleep>>>,
}

impl Overseer {
    async fn run(mut self) {
        let mut asked = Vec::new();
        let mut woken = Vec::new();
        loop {
            let is_due = poll_fn(|task| self.poll_requests(task, &mut asked, &mut woken)).await;
            wake_all(woken.drain(..));
            for queue in asked.drain(..) {
                self.see_to(queue).await;
            }
            if is_due {
                self.help_those_behind().await;
            }
            if self.timer.is_none() && !self.watched.is_empty() {
                self.timer = Some(Box::pin(sleep(CROSSING_TIME)));
            }
        }
    }

    /// Takes the requests. It is ready if there are any, or if the timer has ended, which the result says.
    fn poll_requests(
        &mut self,
        task: &mut Context<'_>,
        asked: &mut Vec<Arc<ThreadQueue>>,
        woken: &mut Vec<Waker>,
    ) -> Poll<bool> {
        let is_due = self.timer.take_if(|timer| timer.as_mut().poll(task).is_ready()).is_some();
        let mut requests = self.queues.requests.lock();
        asked.append(&mut requests.queues);
        woken.append(&mut requests.woken);
        if is_due || !asked.is_empty() || !woken.is_empty() {
            return Poll::Ready(is_due);
        }
        requests.overseer = Some(task.waker().clone());
        Poll::Pending
    }

    async fn see_to(&mut self, queue: Arc<ThreadQueue>) {
        match queue.duty() {
            Duty::None => {}
            // what has come while the timer runs is overdue only after the next one
            Duty::Watch(added) => self.watched.push((queue, if self.timer.is_some() { 0 } else { added })),
            Duty::StandIn(until) => {
                while self.queues.stand_in(&queue, queue.progress(), MAX_STAND_IN, until) == MAX_STAND_IN {
                    yield_now().await;
                }
                if queue.has_lost_thread() {
                    self.forget(queue);
                }
            }
        }
    }

    /// Removes the queue of a thread that has ended, once no actor has messages in it.
    fn forget(&mut self, queue: Arc<ThreadQueue>) {
        if !queue.is_idle() {
            return self.queues.ask_overseer(|requests| requests.queues.push(queue));
        }
        let mut queues = self.queues.of_others();
        if queues.get(&queue.thread).is_some_and(|known| Arc::ptr_eq(known, &queue)) {
            queues.remove(&queue.thread);
        }
    }

    async fn help_those_behind(&mut self) {
        for (queue, overdue) in std::mem::take(&mut self.watched) {
            let step = || Some(self.queues.stand_in(&queue, queue.try_progress()?, MAX_STAND_IN, overdue));
            while step() == Some(MAX_STAND_IN) {
                yield_now().await;
            }
            if let Some(added) = queue.keep_watching(overdue) {
                self.watched.push((queue, added));
            }
        }
    }
}

impl Drop for Overseer {
    fn drop(&mut self) {
        let Queues { of_node, requests, has_ended, .. } = &*self.queues;
        has_ended.store(true, Ordering::Relaxed);
        let requests = std::mem::take(&mut *requests.lock());
        wake_all(requests.woken);
        let of_others = std::mem::take(&mut *self.queues.of_others());
        for queue in of_others.values().chain([of_node]) {
            queue.dismiss();
        }
    }
}
