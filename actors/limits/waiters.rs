//! [`Waiters`]: the clients that wait for room in a limiter.
//!
//! Waking all of them for each freed permit would take a time that grows with the square of their number. A permit wakes those of its own
//! client, and the one that needs least. If that one has no room, no other has. Otherwise it wakes the next one when it leaves.
//!
//! A wait may not look for long, as in an actor that waits in its context. So it is woken only once, and the last permit wakes all.

use std::{collections::BTreeMap, task::Waker};

use chinwag_protocol::call::Client;

/// One wait.
#[derive(Clone, Copy)]
pub(super) struct Wait {
    client: Client,
    /// What has to be free for it: what its client holds, and what it wants.
    pub need: usize,
    number: u64,
}

#[derive(Default)]
pub(super) struct Waiters {
    by_need: BTreeMap<(usize, u64), Waker>,
    by_client: BTreeMap<(Client, u64), Waker>,
    count: u64,
    /// How many waits there are, also those that have been woken.
    open: usize,
}

impl Waiters {
    pub(super) fn add(&mut self, client: Client, need: usize, waker: &Waker) -> Wait {
        self.count += 1;
        self.open += 1;
        self.by_need.insert((need, self.count), waker.clone());
        self.by_client.insert((client, self.count), waker.clone());
        Wait { client, need, number: self.count }
    }

    pub(super) fn remove(&mut self, wait: Wait) {
        self.open -= 1;
        self.by_need.remove(&(wait.need, wait.number));
        self.by_client.remove(&(wait.client, wait.number));
    }

    pub(super) fn is_empty(&self) -> bool {
        self.open == 0
    }

    /// Takes the waker of the wait that needs least.
    pub(super) fn take_first(&mut self) -> Option<Waker> {
        self.by_need.pop_first().map(|(_, waker)| waker)
    }

    pub(super) fn take_all(&mut self) -> Vec<Waker> {
        self.by_client.clear();
        std::mem::take(&mut self.by_need).into_values().collect()
    }

    /// Returns whom a permit of this client wakes.
    pub(super) fn freed_by(&mut self, client: Client) -> Vec<Waker> {
        let own = Vec::from_iter(self.by_client.range((client, 0)..=(client, u64::MAX)).map(|(key, _)| *key));
        self.take_first().into_iter().chain(own.iter().filter_map(|key| self.by_client.remove(key))).collect()
    }
}
