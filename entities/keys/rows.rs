//! [`Rows`]: the rows of the keys of one name, which all instances of a host read and write in shared batches.

use std::{collections::BTreeSet, sync::Arc};

use chinwag::NodeHandle;
use futures_util::future::join;

use crate::{
    batches::{Batches, LOAD_BYTES},
    store::{Change, DueRow, Pending, Row, Store, StoreError, Write, Written, in_time},
    wire::brief,
};

/// The most due rows that are read at a time.
pub(super) const DUE_PAGE: usize = 1_000;

pub(super) struct Rows {
    pub store: Store,
    pub kind: String,
    node: NodeHandle,
    loads: Batches<Arc<str>, Option<Row>>,
    commits: Batches<Write, Written>,
}

impl Rows {
    pub(super) fn new(store: Store, kind: String, node: NodeHandle) -> Rows {
        Rows { store, kind, node, loads: Batches::new(), commits: Batches::new() }
    }

    /// Performs the batches, and does not return.
    pub(super) async fn serve(&self) {
        let backend = self.store.backend();
        let load = async |keys: &[Arc<str>]| {
            self.ask(backend.load_within(&self.kind, distinct(keys, |key| key), LOAD_BYTES)).await
        };
        let commit = async |writes: &[Write]| {
            self.ask(backend.commit_with_entries(&self.kind, distinct(writes, |write| &write.change.key))).await
        };
        join(self.loads.run(load), self.commits.run(commit)).await;
    }

    pub(super) async fn ask<T>(&self, operation: Pending<'_, T>) -> Result<T, StoreError> {
        in_time(operation).await.map_err(|why| StoreError::new(format!("the store fails: {}", brief(why))))
    }

    pub(super) async fn load(&self, key: &Arc<str>) -> Result<Option<Row>, StoreError> {
        self.loads.ask(key.clone(), 0).await.map_err(|failure| failure.why)
    }

    pub(super) async fn commit(
        &self,
        key: &Arc<str>,
        expected: Option<i64>,
        row: Arc<Row>,
    ) -> Result<Written, StoreError> {
        let bytes = row.bytes();
        let write = Write { change: Change { key: key.clone(), expected, row }, entries: Vec::new() };
        self.commits.ask(write, bytes).await.map_err(|failure| failure.why)
    }

    /// Lists rows that are due, and learns the time of the store.
    pub(super) async fn due(&self, after: Option<&DueRow>) -> Result<Vec<DueRow>, StoreError> {
        let asked = self.node.stopwatch();
        let due = self.ask(self.store.backend().due(&self.kind, after, DUE_PAGE)).await?;
        self.store.clock().note(due.now, asked);
        Ok(due.rows)
    }

    /// Waits until the time of the store is known.
    pub(super) async fn learn_time(&self) -> Result<(), StoreError> {
        if self.store.clock().now() == 0 { self.due(None).await.map(drop) } else { Ok(()) }
    }
}

/// Returns the requests before the first repeated key. A batch has no key twice, and an operator can ask for that of an instance.
fn distinct<R>(requests: &[R], key: impl Fn(&R) -> &Arc<str>) -> &[R] {
    let mut seen = BTreeSet::new();
    &requests[..requests.iter().take_while(|request| seen.insert(key(request))).count()]
}
