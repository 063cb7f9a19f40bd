//! [`Budgets`]: the memory that the services of all groups share, and of which each client has a share.

use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use chinwag_protocol::{
    call::Client,
    pool::{Place, Pool, Refused},
};

use crate::limits::load::Fill;

/// The memory of all timers, in bytes. A guess: as much as services may take.
const TIMER_BYTES: usize = 64 << 20;

/// The memory that calls on groups take for copies of their arguments, and again for the answers that they collect, in bytes. A guess:
/// 32 of the longest messages.
const GROUP_CALL_BYTES: usize = 256 << 20;

/// The budgets of one node.
pub(crate) struct Budgets {
    pub timers: Budget,
    /// The arguments of the calls that calls on groups make on members.
    pub arguments: Budget,
    /// The large answers of members, while a call on their group waits for other members.
    pub answers: Budget,
}

impl Budgets {
    pub(crate) fn new() -> Budgets {
        let budget = |most| Budget(Arc::new(Mutex::new(Pool::new(most))));
        Budgets { timers: budget(TIMER_BYTES), arguments: budget(GROUP_CALL_BYTES), answers: budget(GROUP_CALL_BYTES) }
    }

    /// Returns how full they are.
    pub(crate) fn load(&self) -> [(&'static str, Fill); 3] {
        let named = [
            ("timerBytes", &self.timers),
            ("groupArgumentBytes", &self.arguments),
            ("groupAnswerBytes", &self.answers),
        ];
        named.map(|(name, budget)| {
            let pool = budget.pool();
            (name, Fill::new(pool.held(), pool.most()))
        })
    }
}

/// A number of bytes, which any thread can take from.
#[derive(Clone)]
pub(crate) struct Budget(Arc<Mutex<Pool>>);

/// Bytes of a budget. Dropping this gives them back.
pub(crate) struct Spent(Budget, Option<Place>);

impl Budget {
    fn pool(&self) -> MutexGuard<'_, Pool> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Takes bytes for a client.
    pub(crate) fn take(&self, client: Client, bytes: usize) -> Result<Spent, Refused> {
        let place = self.pool().take(client, bytes)?;
        Ok(Spent(self.clone(), Some(place)))
    }
}

impl Drop for Spent {
    fn drop(&mut self) {
        if let Some(place) = self.1.take() {
            self.0.pool().give_back(place);
        }
    }
}
