//! [`Pace`]: how many messages of a stream an actor gets at once.
//!
//! actix yields only after 256 messages, so an actor that got all messages at once would starve everything else on its thread.

use std::time::Duration;

use tokio::{task::yield_now, time::Instant};

use crate::runtime::task::let_woken_tasks_run;

/// The most messages that an actor gets at once. glibc keeps seven free blocks of each size at hand, and further ones cost more.
const MAX_AT_ONCE: usize = 6;

/// How long actors may work on messages before the thread looks at its sockets and timers. A guess.
const TIME_SLICE: Duration = Duration::from_millis(1);

/// How many messages an actor gets at once. The number starts at one. It doubles while the messages fit into a
/// [`TIME_SLICE`] together, and otherwise shrinks to the number that fits.
pub(crate) struct Pace {
    pub at_once: usize,
}

impl Pace {
    pub(crate) const fn new() -> Pace {
        Pace { at_once: 1 }
    }

    /// Lets an actor on this thread handle the messages that it has just got, and returns how long that took. `worked` is the time since
    /// the thread last looked at its sockets and timers.
    pub(crate) async fn let_actor_run(&mut self, count: usize, began: Instant, worked: &mut Duration) -> Duration {
        let_woken_tasks_run().await;
        let took = began.elapsed();
        let fitting = count * TIME_SLICE.as_micros() as usize / (took.as_micros() as usize).max(1);
        self.at_once = fitting.clamp(1, MAX_AT_ONCE.min(2 * self.at_once));
        *worked += took;
        if *worked >= TIME_SLICE {
            *worked = Duration::ZERO;
            yield_now().await;
        }
        took
    }
}
