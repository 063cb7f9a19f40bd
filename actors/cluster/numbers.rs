//! [`Numbers`]: the numbers of a sender's calls, and which of them are still open.

use std::collections::BTreeMap;

use chinwag_protocol::{
    call::{CallError, ErrorKind},
    identity::NodeAddr,
    routing::mix,
    sync::{Mutex, MutexGuard},
    value::Value,
};
use tokio::sync::Notify;

/// One attempt of a call on a [keyed](crate::offer::AnyOffer::keyed) offer, which another node has numbered.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Attempt {
    /// The sender, the number of the call, and the lowest number on this key for which the sender still waits. All attempts of a call have
    /// the same first two.
    pub number: [u64; 3],
    /// Whether an earlier attempt may have run, or may still run.
    pub is_repeat: bool,
}

impl Attempt {
    /// Returns the error for a call that has not run, because its number is below `least`. Its sender then gives it a new one.
    pub fn too_low(least: u64) -> CallError {
        CallError::new(ErrorKind::Stale, "the number of the call is too low").caused_by(least.to_string().into())
    }

    pub(crate) fn least_of(why: &CallError) -> Option<u64> {
        let least = why.cause.as_str()?;
        if why.is_refused_as(&ErrorKind::Stale) { least.parse().ok() } else { None }
    }

    /// It is text, because the numbers of a value have only 53 bits.
    pub(crate) fn to_value(self) -> Value {
        let [sender, number, floor] = self.number;
        format!("{sender} {number} {floor} {}", u8::from(self.is_repeat)).into()
    }

    pub(crate) fn from_value(value: &Value) -> Option<Attempt> {
        let mut numbers = value.as_str()?.split(' ').map(str::parse::<u64>);
        let mut next = || numbers.next()?.ok();
        Some(Attempt { number: [next()?, next()?, next()?], is_repeat: next()? != 0 })
    }
}

/// Numbers the calls of one sender.
///
/// A number is the time of day in microseconds, unless that is not above the last number. A receiver can then forget old calls by remembering
/// the highest of their numbers. A clock that is behind costs a round trip, in which the sender learns that number.
#[derive(Debug)]
pub struct Numbers {
    sender: u64,
    open: Mutex<Open>,
    closed: Notify,
}

#[derive(Debug, Default)]
struct Open {
    last: u64,
    keys: BTreeMap<String, OfKey>,
}

#[derive(Debug, Default)]
struct OfKey {
    begun: u64,
    /// Each open number, with the count of calls that began before it.
    open: BTreeMap<u64, u64>,
}

/// A call that is open until this is dropped.
#[derive(Debug)]
pub struct OpenCall<'a> {
    numbers: &'a Numbers,
    key: &'a str,
    number: u64,
}

impl Numbers {
    /// How many calls on a key may follow the oldest open one. The receiver remembers all of these, so further calls wait.
    pub const WINDOW: u64 = 2_048;

    /// Creates a sender that differs from every other node and every other life of this node, even if `drawn` is equal.
    pub fn new(drawn: u64, node: &NodeAddr, micros: u64) -> Numbers {
        let address = node.to_string().bytes().fold(0, |hash, byte| mix(hash ^ u64::from(byte)));
        Numbers { sender: drawn ^ mix(micros ^ address), open: Mutex::default(), closed: Notify::new() }
    }

    /// Returns what identifies the sender.
    pub fn sender(&self) -> u64 {
        self.sender
    }

    fn lock(&self) -> MutexGuard<'_, Open> {
        self.open.lock()
    }

    /// Opens a call whose number is `least` or higher. Returns `None` if the window of the key is full.
    pub fn try_open<'a>(&'a self, key: &'a str, least: u64) -> Option<OpenCall<'a>> {
        let Open { last, keys } = &mut *self.lock();
        let calls = keys.entry(key.to_owned()).or_default();
        if calls.open.first_key_value().is_some_and(|(_, before)| calls.begun - before >= Numbers::WINDOW) {
            return None;
        }
        *last = least.max(last.saturating_add(1));
        calls.open.insert(*last, calls.begun);
        calls.begun += 1;
        Some(OpenCall { numbers: self, key, number: *last })
    }

    /// Waits for room in the window of `key`, and opens a call whose number is `least` or higher.
    pub async fn open<'a>(&'a self, key: &'a str, least: u64) -> OpenCall<'a> {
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
    /// Returns the [numbers](Attempt::number) of an attempt that is made now.
    pub fn number(&self) -> [u64; 3] {
        let floor = self.numbers.lock().keys.get(self.key).and_then(|calls| calls.open.keys().next().copied());
        [self.numbers.sender, self.number, floor.unwrap_or(self.number)]
    }
}

impl Drop for OpenCall<'_> {
    fn drop(&mut self) {
        let mut open = self.numbers.lock();
        let Some(calls) = open.keys.get_mut(self.key) else { return };
        let was_full = calls.open.remove(&self.number).is_some_and(|before| calls.begun - before >= Numbers::WINDOW);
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
        const WINDOW: u64 = Numbers::WINDOW;
        let numbers = Numbers::new(7, &NodeAddr::new("127.0.0.1", 1), 0);
        let unfinished = numbers.try_open("a", 100).unwrap();
        for _ in 1..WINDOW {
            assert_eq!(numbers.try_open("a", 0).unwrap().number()[2], 100);
        }
        assert!(numbers.try_open("a", 0).is_none());
        assert_eq!(numbers.try_open("b", 0).unwrap().number()[2], 100 + WINDOW);
        drop(unfinished);
        assert_eq!(numbers.try_open("a", 0).unwrap().number()[2], 101 + WINDOW);
        assert!(numbers.lock().keys.is_empty());
    }
}
