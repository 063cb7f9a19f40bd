//! Counts the calls that wait for the node's thread.
//!
//! Most calls are answered as soon as the thread turns to them. If there are more than it can answer, they wait in their connections,
//! where nothing counts them. A call from the server therefore keeps its permit until the thread has finished its *pass*: all tasks
//! that were ready with the call. Under overload, the permit is enlarged (see [`shedding`](chinwag_protocol::shedding)).

use std::{
    cell::{Cell, RefCell},
    future::poll_fn,
    rc::Rc,
    task::{Poll, Waker},
    time::Duration,
};

use chinwag_protocol::{
    call::{CallError, ErrorKind},
    shedding::Shedding,
};
use tokio::time::Instant;

use super::limiter::Permit;
use crate::runtime::{clock::Clock, task::spawn};

/// The places of calls that have been answered while others waited for the thread.
#[derive(Debug)]
pub(crate) struct Answered {
    shedding: RefCell<Shedding>,
    /// The times of `shedding` count from here.
    created: Instant,
    clock: Clock,
    places: RefCell<Vec<Permit>>,
    /// Whether there is a task that gives the places back.
    has_task: Cell<bool>,
    /// Wakes this task, unless it is about to run.
    waker: RefCell<Option<Waker>>,
}

impl Answered {
    pub(crate) fn new(places: usize, clock: Clock) -> Answered {
        Answered {
            shedding: RefCell::new(Shedding::new(places)),
            created: Instant::now(),
            clock,
            places: RefCell::default(),
            has_task: Cell::new(false),
            waker: RefCell::default(),
        }
    }

    fn now(&self) -> Duration {
        self.clock.since(self.created)
    }

    /// Keeps a permit until the end of the pass. Tasks run in the order in which they are woken.
    pub(crate) fn keep(&self, permit: Permit) {
        let mut places = self.places.borrow_mut();
        let mut shedding = self.shedding.borrow_mut();
        if places.is_empty() {
            shedding.begin_pass(self.now());
        }
        if shedding.weight() > 1 {
            permit.enlarge(shedding.weight() - 1);
        }
        places.push(permit);
        if let Some(waker) = self.waker.take() {
            waker.wake();
        }
    }

    /// Notes that a call was refused, and returns the error for its caller.
    pub(crate) fn refused(&self, error: CallError) -> CallError {
        let mut shedding = self.shedding.borrow_mut();
        shedding.note_refusal();
        if shedding.weight() == 1 || self.places.borrow().is_empty() {
            return error;
        }
        // the numbers of places in the error are not numbers of calls now
        CallError::new(ErrorKind::Busy, "this node gets more calls than it has time for")
    }

    /// Starts the task that gives the places back, if there is none yet.
    pub(crate) fn start(self: &Rc<Answered>) {
        if self.has_task.replace(true) {
            return;
        }
        let answered = Rc::downgrade(self);
        spawn(poll_fn(move |task| {
            let Some(answered) = answered.upgrade() else { return Poll::Ready(()) };
            let mut places = answered.places.borrow_mut();
            answered.shedding.borrow_mut().end_pass(places.len(), answered.now());
            places.clear();
            // a burst leaves no memory behind
            places.shrink_to(64);
            answered.waker.replace(Some(task.waker().clone()));
            Poll::Pending
        }));
    }
}

impl Drop for Answered {
    fn drop(&mut self) {
        // the task finds that this is gone, and ends
        if let Some(waker) = self.waker.take() {
            waker.wake();
        }
    }
}
