//! [`Expiries`]: when the callbacks expire that can be called once.

use std::collections::{BTreeMap, BTreeSet};

use tokio::time::Instant;

/// The expiry times of callbacks, indexed by name and by time.
#[derive(Debug, Default, PartialEq)]
pub(super) struct Expiries {
    by_name: BTreeMap<String, Instant>,
    by_time: BTreeSet<(Instant, String)>,
}

impl Expiries {
    pub(super) fn insert(&mut self, name: &str, until: Instant) {
        self.by_name.insert(name.to_owned(), until);
        self.by_time.insert((until, name.to_owned()));
    }

    pub(super) fn remove(&mut self, name: &str) {
        if let Some(until) = self.by_name.remove(name) {
            self.by_time.remove(&(until, name.to_owned()));
        }
    }

    /// Returns the callback that expires first.
    pub(super) fn first(&self) -> Option<&(Instant, String)> {
        self.by_time.first()
    }
}
