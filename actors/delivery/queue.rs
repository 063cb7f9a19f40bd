//! [`ThreadQueue`]: the messages that wait for the actors of one thread.
//!
//! It has two locks, so that a thread that reads a long message does not keep the node from adding the next one.

use std::{
    collections::VecDeque,
    sync::Arc,
    task::{Context, Poll, Waker},
};

use chinwag_protocol::sync::{Mutex, MutexGuard};

use super::{
    inlet::Addressee,
    step::{Batch, DeferredWork, Rest, Role, Step},
};
use crate::runtime::thread::ThreadName;

/// The fewest messages that wake the loop of another thread. A guess: fewer gain less than that costs.
pub(super) const MIN_CROSSING: usize = 4;

/// The most batches for which a queue keeps memory while it is empty.
const MAX_KEPT_BATCHES: usize = 256;

pub(super) struct ThreadQueue {
    pub thread: ThreadName,
    /// Whether the thread is the node's.
    pub is_of_node: bool,
    arrivals: Mutex<Arrivals>,
    progress: Mutex<StepState>,
}

#[derive(Default)]
struct Arrivals {
    batches: VecDeque<Box<dyn Batch>>,
    /// How many batches have ever been added.
    added: u64,
    /// The messages that have come since the loop fell asleep.
    gathered: usize,
    runner: Runner,
    oversight: Oversight,
}

/// The state of the task that runs the loop.
#[derive(Default)]
enum Runner {
    #[default]
    Unstarted,
    Awake,
    Asleep(Waker),
    /// Its thread has ended.
    Gone,
    /// The node has ended.
    Dismissed,
}

/// How far the node's thread looks after the queue of another one.
#[derive(Clone, Copy, Default)]
struct Oversight {
    /// It has been asked to decide who takes the next step.
    is_asked: bool,
    /// It looks from time to time whether the thread keeps up.
    is_watching: bool,
}

/// The part of a queue that a thread locks while it takes a step.
#[derive(Default)]
pub(super) struct StepState {
    batches: VecDeque<Box<dyn Batch>>,
    /// How many batches have ever left.
    finished: u64,
    pub deferred: DeferredWork,
}

/// What a step has done.
pub(super) struct Stepped {
    pub count: usize,
    /// The actor and the method of its first message, if the loop has taken it.
    pub first: Option<(Arc<dyn Addressee>, usize)>,
}

/// What the node's thread has to do about a queue.
pub(super) enum Duty {
    None,
    /// It takes the steps for the batches before this number.
    StandIn(u64),
    /// It begins to watch the queue, which has had this number of batches.
    Watch(u64),
}

impl Arrivals {
    fn wake_runner(&mut self) -> Option<Waker> {
        let Runner::Asleep(runner) = &mut self.runner else { return None };
        let runner = std::mem::replace(runner, Waker::noop().clone());
        self.runner = Runner::Awake;
        Some(runner)
    }
}

impl ThreadQueue {
    pub(super) fn new(thread: ThreadName, is_of_node: bool) -> ThreadQueue {
        ThreadQueue { thread, is_of_node, arrivals: Mutex::default(), progress: Mutex::default() }
    }

    fn arrivals(&self) -> MutexGuard<'_, Arrivals> {
        self.arrivals.lock()
    }

    pub(super) fn progress(&self) -> MutexGuard<'_, StepState> {
        self.progress.lock()
    }

    /// Returns `None` if another thread is taking a step.
    pub(super) fn try_progress(&self) -> Option<MutexGuard<'_, StepState>> {
        self.progress.try_lock()
    }

    /// Returns whether the thread has shown that it runs the loop.
    pub(super) fn is_served(&self) -> bool {
        matches!(self.arrivals().runner, Runner::Awake | Runner::Asleep(_))
    }

    pub(super) fn has_lost_thread(&self) -> bool {
        matches!(self.arrivals().runner, Runner::Gone)
    }

    pub(super) fn added(&self) -> u64 {
        self.arrivals().added
    }

    /// Adds a batch of `count` messages. Returns whether the node's thread has to be asked for its [`duty`](Self::duty).
    pub(super) fn add(&self, batch: Box<dyn Batch>, count: usize) -> bool {
        let mut arrivals = self.arrivals();
        if matches!(arrivals.runner, Runner::Dismissed) {
            drop(arrivals);
            drop(batch);
            return false;
        }
        arrivals.batches.push_back(batch);
        arrivals.added += 1;
        arrivals.gathered = arrivals.gathered.saturating_add(count);
        // Single calls wait for the end of their link's turn, because others probably follow.
        let runner = if self.is_of_node || count >= MIN_CROSSING { arrivals.wake_runner() } else { None };
        let is_looked_after = matches!(arrivals.runner, Runner::Awake) && arrivals.oversight.is_watching;
        let has_to_ask = !self.is_of_node && !is_looked_after && !arrivals.oversight.is_asked;
        if has_to_ask {
            arrivals.oversight.is_asked = true;
        }
        drop(arrivals);
        if let Some(runner) = runner {
            runner.wake();
        }
        has_to_ask
    }

    /// Decides who takes the next step, and wakes the loop if that does.
    pub(super) fn duty(&self) -> Duty {
        let mut arrivals = self.arrivals();
        arrivals.oversight.is_asked = false;
        let gathered = std::mem::take(&mut arrivals.gathered);
        let runner = match arrivals.runner {
            Runner::Dismissed => return Duty::None,
            Runner::Gone => return Duty::StandIn(arrivals.added),
            Runner::Asleep(_) if gathered < MIN_CROSSING => return Duty::StandIn(arrivals.added),
            Runner::Asleep(_) | Runner::Awake | Runner::Unstarted => arrivals.wake_runner(),
        };
        let was_watching = std::mem::replace(&mut arrivals.oversight.is_watching, true);
        let duty = if was_watching { Duty::None } else { Duty::Watch(arrivals.added) };
        drop(arrivals);
        if let Some(runner) = runner {
            runner.wake();
        }
        duty
    }

    /// Returns how many batches have been added so far. If the queue is idle and that number is still `known`, this stops watching the
    /// queue and returns `None`.
    pub(super) fn keep_watching(&self, known: u64) -> Option<u64> {
        let is_idle = self.is_idle();
        let mut arrivals = self.arrivals();
        arrivals.oversight.is_watching = !is_idle || arrivals.added != known;
        if arrivals.oversight.is_watching { Some(arrivals.added) } else { None }
    }

    /// Returns whether no message is in the queue, and none waits for the loop to look again.
    pub(super) fn is_idle(&self) -> bool {
        self.try_progress().is_some_and(|progress| progress.finished == self.added() && progress.deferred.is_empty())
    }

    /// Ends the messages of the last step, and begins up to `most` further ones, of the batches before the number `until`.
    pub(super) fn step(&self, progress: &mut StepState, role: Role, most: usize, until: u64) -> Stepped {
        let StepState { batches, finished, deferred } = progress;
        deferred.collect();
        let mut step = Step::new(role, most, deferred).noting_first(self.is_of_node && role != Role::StandIn);
        while step.has_room() && *finished < until {
            if batches.is_empty() {
                batches.shrink_to(MAX_KEPT_BATCHES);
                std::mem::swap(batches, &mut self.arrivals().batches);
            }
            let Some(mut batch) = batches.pop_front() else { break };
            let rest = batch.begin(&mut step);
            if rest == Rest::AtFront {
                batches.push_front(batch);
                continue;
            }
            *finished += 1;
            if rest == Rest::AtBack {
                let mut arrivals = self.arrivals();
                arrivals.batches.push_back(batch);
                arrivals.added += 1;
                let runner = arrivals.wake_runner();
                drop(arrivals);
                step.wake(runner);
            }
        }
        Stepped { count: step.count, first: step.first }
    }

    /// Lets the loop sleep while the queue is empty. Returns false once the node has ended.
    pub(super) fn poll_batches(&self, task: &mut Context<'_>) -> Poll<bool> {
        let finished = self.progress().finished;
        let mut arrivals = self.arrivals();
        if matches!(arrivals.runner, Runner::Dismissed) {
            return Poll::Ready(false);
        }
        if finished < arrivals.added {
            arrivals.runner = Runner::Awake;
            return Poll::Ready(true);
        }
        arrivals.runner = Runner::Asleep(task.waker().clone());
        arrivals.gathered = 0;
        Poll::Pending
    }

    /// Notes that the thread has ended, or has dropped the loop.
    pub(super) fn lose_thread(&self) {
        let mut arrivals = self.arrivals();
        if !matches!(arrivals.runner, Runner::Dismissed) {
            arrivals.runner = Runner::Gone;
        }
    }

    /// Ends the loop and the messages that wait, because the node has ended.
    pub(super) fn dismiss(&self) {
        let mut arrivals = self.arrivals();
        let runner = arrivals.wake_runner();
        arrivals.runner = Runner::Dismissed;
        let arrived = std::mem::take(&mut arrivals.batches);
        drop(arrivals);
        // a thread that is taking a step drops the rest with the queue
        let taken = self.try_progress().map(|mut progress| std::mem::take(&mut *progress));
        drop((taken, arrived));
        if let Some(runner) = runner {
            runner.wake();
        }
    }
}
