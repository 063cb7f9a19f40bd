//! [`Numbers`]: the numbers of a sender's calls, and which of them are still open.

use std::{
    collections::BTreeMap,
    sync::{Mutex, MutexGuard, PoisonError},
};

use tokio::sync::Notify;

use crate::wire::CallNumber;

/// How many calls on a key may follow the oldest open one. The row remembers all of these, so further calls wait.
pub(crate) const WINDOW: u64 = 2_048;

/// Numbers the calls of one sender.
///
/// A number is the time of day in microseconds, unless that is not above the last number. A row can then forget old calls by remembering
/// the highest of their numbers. A clock that is behind costs a round trip, in which the sender learns that number.
pub(crate) struct Numbers {
    sender: u64,
    open: Mutex<Open>,
    closed: Notify,
}

#[derive(Default)]
struct Open {
    last: u64,
    keys: BTreeMap<String, OfKey>,
}

#[derive(Default)]
struct OfKey {
    begun: u64,
    /// Each open number, with the count of calls that began before it.
    open: BTreeMap<u64, u64>,
}

/// A call that is open until this is dropped.
pub(crate) struct OpenCall<'a> {
    numbers: &'a Numbers,
    key: &'a str,
    number: u64,
}

impl Numbers {
    pub(crate) fn new(sender: u64) -> Numbers {
        Numbers { sender, open: Mutex::default(), closed: Notify::new() }
    }

    fn lock(&self) -> MutexGuard<'_, Open> {
        self.open.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Opens a call whose number is `least` or higher. Returns `None` if the window of the key is full.
    pub(crate) fn try_open<'a>(&'a self, key: &'a str, least: u64) -> Option<OpenCall<'a>> {
        let Open { last, keys } = &mut *self.lock();
        let calls = keys.entry(key.to_owned()).or_default();
        if calls.open.first_key_value().is_some_and(|(_, before)| calls.begun - before >= WINDOW) {
            return None;
        }
        *last = least.max(last.saturating_add(1));
        calls.open.insert(*last, calls.begun);
        calls.begun += 1;
        Some(OpenCall { numbers: self, key, number: *last })
    }

    /// Does the same, and waits for room in the window.
    pub(crate) async fn open<'a>(&'a self, key: &'a str, least: u64) -> OpenCall<'a> {
        loop {
            let closed = self.closed.notified();
            if let Some(open) = self.try_open(key, least) {
                return open;
            }
            closed.await;
        }
    }
}

impl OpenCall<'_> {
    pub(crate) fn number(&self) -> CallNumber {
        let floor = self.numbers.lock().keys.get(self.key).and_then(|calls| calls.open.keys().next().copied());
        CallNumber { sender: self.numbers.sender, number: self.number, floor: floor.unwrap_or(self.number) }
    }
}

impl Drop for OpenCall<'_> {
    fn drop(&mut self) {
        let mut open = self.numbers.lock();
        let Some(calls) = open.keys.get_mut(self.key) else { return };
        let was_full = calls.open.remove(&self.number).is_some_and(|before| calls.begun - before >= WINDOW);
        if calls.open.is_empty() {
            open.keys.remove(self.key);
        }
        if was_full {
            self.numbers.closed.notify_waiters();
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_open_call_holds_the_floor_and_the_window_of_its_key_alone() {
        let numbers = Numbers::new(7);
        let stuck = numbers.try_open("a", 100).unwrap();
        for _ in 1..WINDOW {
            assert_eq!(numbers.try_open("a", 0).unwrap().number().floor, 100);
        }
        assert!(numbers.try_open("a", 0).is_none());
        assert_eq!(numbers.try_open("b", 0).unwrap().number().floor, 100 + WINDOW);
        drop(stuck);
        assert_eq!(numbers.try_open("a", 0).unwrap().number().floor, 101 + WINDOW);
        assert!(numbers.lock().keys.is_empty());
    }
}
