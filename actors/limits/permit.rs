//! Places in a pool that are given back when they are dropped, at once or at the end of the thread's pass.

use std::{
    cell::{Cell, RefCell},
    future::poll_fn,
    rc::Rc,
    task::{Poll, Waker},
    time::Duration,
};

use chinwag_protocol::{
    call::{CallError, Client, ErrorKind},
    pool::{Place, Pool, Refused},
    shedding::Shedding,
};
use tokio::time::Instant;

use crate::runtime::{clock::Clock, task::spawn};

/// The place of a client in a pool: of a call among those under way, for example. Dropping it gives the place back.
#[derive(Debug)]
pub(crate) struct Permit {
    pool: Rc<RefCell<Pool>>,
    place: Option<Place>,
    /// What keeps the place for a while once this is dropped.
    answered: Option<Rc<Answered>>,
}

impl Permit {
    fn new(pool: &Rc<RefCell<Pool>>, place: Place) -> Permit {
        Permit { pool: pool.clone(), place: Some(place), answered: None }
    }

    /// Takes a place for a client.
    pub(crate) fn take(pool: &Rc<RefCell<Pool>>, client: Client) -> Result<Permit, Refused> {
        let place = pool.borrow_mut().take(client, 1)?;
        Ok(Permit::new(pool, place))
    }

    /// Makes the place stay taken until the end of the pass in which this is dropped.
    pub(crate) fn kept_by(mut self, answered: &Rc<Answered>) -> Permit {
        self.answered = Some(answered.clone());
        self
    }
}

impl Drop for Permit {
    fn drop(&mut self) {
        let Some(place) = self.place.take() else { return };
        match self.answered.take() {
            Some(answered) => answered.keep(&self.pool, place),
            None => self.pool.borrow_mut().give_back(place),
        }
    }
}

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

    /// Keeps a place until the thread has turned to everything that is ready now: tasks run in the order in which they are woken.
    fn keep(&self, pool: &Rc<RefCell<Pool>>, place: Place) {
        let (mut places, mut shedding) = (self.places.borrow_mut(), self.shedding.borrow_mut());
        if places.is_empty() {
            shedding.begin_pass(self.now());
        }
        pool.borrow_mut().enlarge(&place, shedding.weight() - 1);
        places.push(Permit::new(pool, place));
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
