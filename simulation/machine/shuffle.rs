//! [`Shuffle`]: another order for each seed of what is due at the same instant.
//!
//! Tokio runs tasks in the order in which they were woken. So each node and each link lets a random number of the others go first, once in
//! an instant. The tasks of one node keep their order, as they do on the one thread of a real node.

use std::{
    cell::RefCell,
    task::{Context, Poll},
};

use rand::{RngExt as _, rngs::ChaCha8Rng, seq::SliceRandom as _};
use tokio::time::Instant;

pub(crate) struct Shuffle(RefCell<ChaCha8Rng>);

impl Shuffle {
    pub(crate) fn new(rng: ChaCha8Rng) -> Shuffle {
        Shuffle(RefCell::new(rng))
    }

    pub(crate) fn coin(&self) -> bool {
        self.0.borrow_mut().random()
    }

    pub(crate) fn apply<T>(&self, items: &mut [T]) {
        items.shuffle(&mut *self.0.borrow_mut());
    }

    /// Waits for the turn of a task in this instant. `last` is the instant of its last turn.
    pub(crate) fn poll_turn(&self, last: &mut Option<Instant>, task: &Context<'_>) -> Poll<()> {
        let now = Some(Instant::now());
        if *last != now && self.0.borrow_mut().random_ratio(2, 3) {
            task.waker().wake_by_ref();
            return Poll::Pending;
        }
        *last = now;
        Poll::Ready(())
    }
}
