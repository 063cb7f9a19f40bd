//! [`Backend`]: what a store has to do.

use std::{pin::Pin, sync::Arc};

/// Why a store has failed.
#[derive(Clone, Debug, thiserror::Error)]
#[error("{0}")]
pub struct StoreError(Arc<str>);

impl StoreError {
    /// Creates an error from its description, which must not contain a password.
    pub fn new(why: impl std::fmt::Display) -> StoreError {
        StoreError(why.to_string().into())
    }
}

/// The version of the tables that this release writes.
#[cfg(any(feature = "sqlite", feature = "postgres"))]
pub(super) fn check_version(version: i32) -> Result<(), StoreError> {
    let later = || {
        StoreError::new(format!(
            "its tables have the version {version}, and this release knows only 1; upgrade this program"
        ))
    };
    (version == 1).then_some(()).ok_or_else(later)
}

/// An operation of a store. A host drops one that takes too long.
pub type Pending<'a, T> = Pin<Box<dyn Future<Output = Result<T, StoreError>> + Send + 'a>>;

/// What a store keeps of one entity. It returns each field as it got it. Times are milliseconds since 1970, by the clock of the store.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Row {
    /// Each write has another one.
    pub token: i64,
    /// The state, as JSON.
    pub state: Option<String>,
    /// The calls that the entity remembers, as JSON.
    pub calls: String,
    /// The one-way messages that have yet to arrive, as JSON.
    pub outbox: Option<String>,
    /// When the alarm fires.
    pub alarm: Option<i64>,
    /// From when on the row is [due](Backend::due).
    pub due: Option<i64>,
    /// From when on the row may be [purged](Backend::purge).
    pub expires: Option<i64>,
}

impl Row {
    /// Returns the memory of the texts.
    pub(crate) fn bytes(&self) -> usize {
        self.state.iter().chain(&self.outbox).chain([&self.calls]).map(String::capacity).sum()
    }
}

/// A conditional write.
#[derive(Clone, Debug)]
pub struct Change {
    /// The key of the row.
    pub key: Arc<str>,
    /// The token that the row must have, or `None` if there must be no row.
    pub expected: Option<i64>,
    /// The new row.
    pub row: Arc<Row>,
}

/// A row that is due. Such rows are ordered by their time, and then by the bytes of their keys.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct DueRow {
    /// The [time](Row::due) of the row.
    pub due: i64,
    /// Its key.
    pub key: String,
}

/// The answer of [`Backend::due`].
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct DueRows {
    /// The time of the store.
    pub now: i64,
    /// The rows, in their order.
    pub rows: Vec<DueRow>,
}

/// A table of rows, by kind and key, with a compare-and-set. [`check_backend`](super::check_backend) tests an implementation.
///
/// The operations on one row must be linearizable, so a replica that lags cannot serve reads. A batch need not be atomic, and has no key
/// twice. Results are in the order of the arguments.
pub trait Backend: Send + Sync + 'static {
    /// Returns a number that all processes agree on that use the same data, and no others.
    fn id(&self) -> u64;

    /// Reads rows.
    fn load<'a>(&'a self, kind: &'a str, keys: &'a [Arc<str>]) -> Pending<'a, Vec<Option<Row>>>;

    /// Reads the tokens of rows.
    fn tokens<'a>(&'a self, kind: &'a str, keys: &'a [Arc<str>]) -> Pending<'a, Vec<Option<i64>>> {
        Box::pin(async move { Ok(self.load(kind, keys).await?.iter().map(|row| Some(row.as_ref()?.token)).collect()) })
    }

    /// Writes each row that has the expected token, and returns which it has written, once these are durable. It may leave out a row that
    /// somebody has locked. After an error, any of the rows may have been written, or may still be.
    fn commit<'a>(&'a self, kind: &'a str, changes: &'a [Change]) -> Pending<'a, Vec<bool>>;

    /// Lists the first rows whose time has come, and that follow `after`.
    fn due<'a>(&'a self, kind: &'a str, after: Option<&'a DueRow>, most: usize) -> Pending<'a, DueRows>;

    /// Removes rows that have [expired](Row::expires), and returns how many.
    fn purge<'a>(&'a self, kind: &'a str, most: usize) -> Pending<'a, usize>;
}
