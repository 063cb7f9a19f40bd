//! A stand-in for the database that all processes share.

use std::{
    collections::BTreeMap,
    sync::{Arc, Mutex, MutexGuard, PoisonError},
    time::Duration,
};

use tokio::time::sleep;

/// How long a request to the database takes.
const LATENCY: Duration = Duration::from_millis(2);

/// The state of one account. An account that was never written has version 0.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Row {
    pub(crate) balance: u64,
    pub(crate) version: u64,
}

/// A table of accounts. Clones share it.
#[derive(Clone, Default)]
pub(crate) struct Store(Arc<Mutex<BTreeMap<String, Row>>>);

impl Store {
    /// `SELECT balance, version FROM accounts WHERE name = $1`
    pub(crate) async fn read(&self, account: &str) -> Row {
        sleep(LATENCY).await;
        self.rows().get(account).copied().unwrap_or_default()
    }

    /// Writes a row if the stored one still has the `expected` version, and returns whether it has.
    ///
    /// `UPDATE accounts SET balance = $2, version = $3 WHERE name = $1 AND version = $4`
    pub(crate) async fn compare_and_set(&self, account: &str, expected: u64, row: Row) -> bool {
        sleep(LATENCY).await;
        let mut rows = self.rows();
        let stored = rows.entry(account.to_owned()).or_default();
        let is_unchanged = stored.version == expected;
        if is_unchanged {
            *stored = row;
        }
        is_unchanged
    }

    fn rows(&self) -> MutexGuard<'_, BTreeMap<String, Row>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
