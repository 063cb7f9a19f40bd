//! [`Setup`]: what a host is made from, and how it uses its store.

use std::{collections::BTreeMap, sync::Arc, time::Duration};

use tokio::time::timeout;

use super::status::{STORE, Status, count};
use crate::{
    method::Method,
    sender::Sender,
    store::{DueRow, DueRows, Pending, Store, StoreError},
};

/// How long the store may take. It leaves a call with the default deadline the time to try another host.
const STORE_TIME: Duration = Duration::from_secs(3);

pub(crate) struct Setup {
    /// The node's sender for this kind.
    pub sender: Arc<Sender>,
    pub store: Store,
    pub methods: BTreeMap<&'static str, Method>,
    pub idle: Duration,
    pub wakes_per_second: usize,
    pub status: Arc<Status>,
}

impl Setup {
    /// Waits for an operation of the store, and notes whether the store works.
    pub(super) async fn ask<T>(&self, subject: &'static str, operation: Pending<'_, T>) -> Result<T, StoreError> {
        let late = |_| Err(StoreError::new(format!("it has not answered within {STORE_TIME:?}")));
        let outcome = timeout(STORE_TIME, operation).await.unwrap_or_else(late);
        let outcome = outcome.map_err(|why| StoreError::new(format!("the store of {} fails: {why}", self.sender.kind)));
        match &outcome {
            Ok(_) => self.status.clear(subject),
            Err(why) => {
                count(&self.status.counts.store_failures);
                self.status.note(subject, why.to_string());
            }
        }
        outcome
    }

    pub(crate) async fn list_due(&self, after: Option<&DueRow>, most: usize) -> Result<DueRows, StoreError> {
        let due = self.ask(STORE, self.store.backend().due(&self.sender.kind, after, most)).await?;
        self.store.set_clock(due.now);
        Ok(due)
    }
}
