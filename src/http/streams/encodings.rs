//! [`Encodings`]: the JSON of the values that streams have just sent, so that a value is encoded once for all clients.
//!
//! The readers of a topic or a map get the same bytes, so a value is known by its address. Each entry holds its value, and no other one can
//! have that address meanwhile.

use std::{
    cell::Cell,
    sync::Arc,
    task::Poll,
    time::{Duration, Instant},
};

use actix_web::web::Bytes;
use chinwag_protocol::{
    call::{CallError, ErrorKind},
    packed::Packed,
    sync::Mutex,
    value::Value,
};
use lru::LruCache;

use super::text::Event;
use crate::watchable::to_json;

/// The most bytes of the entries beside the last one, and those of an entry beside its texts. A client that is further behind than this
/// has its values encoded again.
const MAX_BYTES: usize = 8 << 20;
const OVERHEAD: usize = 256;

/// For how long an entry is kept after its last use. A guess.
const KEPT_TIME: Duration = Duration::from_secs(1);

#[derive(Clone, Debug)]
pub(crate) struct Encodings(Arc<Mutex<Recent>>);

#[derive(Debug)]
struct Recent {
    /// By the address and the length of the value.
    entries: LruCache<(usize, usize), Encoding>,
    bytes: usize,
}

#[derive(Debug)]
struct Encoding {
    value: Packed,
    json: Option<Bytes>,
    used: Instant,
}

impl Encoding {
    fn bytes(&self) -> usize {
        OVERHEAD + self.value.bytes().len() + self.json.as_ref().map_or(0, Bytes::len)
    }
}

impl Recent {
    fn trim(&mut self, now: Instant) {
        while self.entries.peek_lru().is_some_and(|(_, oldest)| self.bytes > MAX_BYTES || now - oldest.used > KEPT_TIME)
        {
            self.bytes -= self.entries.pop_lru().map_or(0, |(_, oldest)| oldest.bytes());
        }
    }
}

impl Default for Encodings {
    fn default() -> Encodings {
        Encodings(Arc::new(Mutex::new(Recent { entries: LruCache::unbounded(), bytes: 0 })))
    }
}

/// Stands for a value in the object of an event.
pub(super) type Placeholder<'a> = &'a dyn Fn(&Packed) -> Result<Value, CallError>;

impl Encodings {
    /// Returns the JSON of a value, or `None` if that is too long.
    fn json(&self, value: &Packed) -> Result<Option<Bytes>, CallError> {
        // other threads wait for the lock, instead of encoding the value as well
        let mut recent = self.0.lock();
        let address = (value.bytes().as_ptr().addr(), value.bytes().len());
        let used = Instant::now();
        if let Some(known) = recent.entries.get_mut(&address) {
            known.used = used;
            return Ok(known.json.clone());
        }
        let unreadable = |why| CallError::new(ErrorKind::BadArgument, format!("a value cannot be read: {why}"));
        let json = to_json(&value.read().map_err(unreadable)?);
        let encoding = Encoding { value: value.clone(), json: json.clone(), used };
        recent.trim(used);
        recent.bytes += encoding.bytes();
        recent.entries.put(address, encoding);
        Ok(json)
    }

    /// Polls for the object of an event, whose last field may be a [`Placeholder`]. `id` is called once there is one.
    pub(super) fn poll_event(
        &self,
        poll: impl FnOnce(Placeholder<'_>) -> Poll<Option<Value>>,
        id: impl FnOnce() -> Option<String>,
    ) -> Poll<Option<Event>> {
        let json = Cell::new(None);
        let polled = poll(&|value| self.json(value).map(|found| json.set(Some(found))).map(|()| Value::Null));
        let write = |event: Value| match json.take() {
            Some(json) => Event::with_json(&event, json, id().as_deref()),
            None => Event::new(&event, id().as_deref()),
        };
        polled.map(|event| event.map(write))
    }

    /// Drops the entries that are no longer used.
    pub(super) fn expire(&self) {
        self.0.lock().trim(Instant::now());
    }

    pub(super) fn clear(&self) {
        self.0.lock().trim(Instant::now() + 2 * KEPT_TIME);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn all_clients_get_the_same_bytes_of_a_value_and_the_memory_is_bounded() {
        let encodings = Encodings::default();
        let value = Packed::new(&"x".repeat(100_000)).unwrap();
        let [first, second] = [value.clone(), value].map(|value| encodings.json(&value).unwrap().unwrap());
        assert_eq!(first.as_ptr(), second.as_ptr());
        for number in 0..100 {
            let text = format!("{number:60000}");
            assert_eq!(encodings.json(&Packed::new(&text).unwrap()).unwrap().unwrap(), format!("{text:?}"));
        }
        assert!(encodings.0.lock().bytes < MAX_BYTES + 130_000);
    }
}
