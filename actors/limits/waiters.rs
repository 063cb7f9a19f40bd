//! [`Waiters`]: the clients that wait for room in a limiter.
//!
//! Waking all of them for each freed permit would take a time that grows with the square of their number. A permit wakes those of its own
//! client, and the one that needs least. If that one has no room, no other has. Otherwise it wakes the next one when it leaves.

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
}

impl Waiters {
    pub(super) fn add(&mut self, client: Client, need: usize, waker: &Waker) -> Wait {
        self.count += 1;
        self.by_need.insert((need, self.count), waker.clone());
        self.by_client.insert((client, self.count), waker.clone());
        Wait { client, need, number: self.count }
    }

    pub(super) fn remove(&mut self, wait: Wait) {
        self.by_need.remove(&(wait.need, wait.number));
        self.by_client.remove(&(wait.client, wait.number));
    }

    pub(super) fn is_empty(&self) -> bool {
        self.by_need.is_empty()
    }

    /// Returns the waker of the wait that needs least.
    pub(super) fn first(&self) -> Option<Waker> {
        self.by_need.values().next().cloned()
    }

    /// Returns whom a permit of this client wakes. The client's own waits are not woken again until they have looked.
    pub(super) fn freed_by(&mut self, client: Client) -> Vec<Waker> {
        let own = Vec::from_iter(self.by_client.range((client, 0)..=(client, u64::MAX)).map(|(key, _)| *key));
        self.first().into_iter().chain(own.iter().filter_map(|key| self.by_client.remove(key))).collect()
    }
}
