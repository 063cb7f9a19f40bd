//! [`Backend`]: what a store has to do.

use std::{pin::Pin, sync::Arc, time::Duration};

use tokio::time::timeout;

/// How long the store may take. It leaves a call with the default deadline the time to try another host.
const STORE_TIME: Duration = Duration::from_secs(3);

/// How often a host purges the rows that have expired, and how many at a time.
pub(crate) const PURGE_PERIOD: Duration = Duration::from_mins(1);
pub(crate) const MAX_PURGED: usize = 1_024;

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

/// Checks that this release knows a version of the tables.
#[cfg(any(feature = "sqlite", feature = "postgres"))]
pub(super) fn check_version(version: i32) -> Result<u32, StoreError> {
    let later = || {
        StoreError::new(format!(
            "its tables have the version {version}, and this release knows only 1 and 2; upgrade this program"
        ))
    };
    matches!(version, 1 | 2).then_some(version as u32).ok_or_else(later)
}

pub(crate) fn one_for_each<T>(results: Vec<T>, rows: usize) -> Result<Vec<T>, StoreError> {
    (results.len() == rows)
        .then_some(results)
        .ok_or_else(|| StoreError::new("it has not returned one result for each row"))
}

/// Commits rows without entries. It provides [`Backend::commit`] for a backend that implements [`Backend::commit_with_entries`].
pub(super) fn commit_alone<'a>(
    store: &'a impl Backend,
    kind: &'a str,
    changes: &'a [Change],
) -> Pending<'a, Vec<bool>> {
    Box::pin(async move {
        let writes: Vec<Write> =
            changes.iter().map(|change| Write { change: change.clone(), entries: Vec::new() }).collect();
        let read = |written| match written {
            Written::Refused(why) => Err(why),
            other => Ok(matches!(other, Written::Yes)),
        };
        store.commit_with_entries(kind, &writes).await?.into_iter().map(read).collect()
    })
}

/// Reads one key after the other, until the size of the results exceeds `bytes`.
pub(super) fn read_within<T, E>(
    keys: &[Arc<str>],
    bytes: usize,
    size: impl Fn(&T) -> usize,
    mut read: impl FnMut(&Arc<str>) -> Result<T, E>,
) -> Result<Vec<T>, E> {
    let mut total = 0;
    keys.iter().map_while(|key| (total <= bytes).then(|| read(key).inspect(|result| total += size(result)))).collect()
}

pub(super) fn bytes_of_row(row: &Option<Row>) -> usize {
    row.as_ref().map_or(0, Row::bytes)
}

pub(super) fn bytes_of_entries(entries: &impl AsRef<[Entry]>) -> usize {
    entries.as_ref().iter().map(|entry| entry.text.len()).sum()
}

/// An operation of a store. A host drops one that takes too long.
pub type Pending<'a, T> = Pin<Box<dyn Future<Output = Result<T, StoreError>> + Send + 'a>>;

/// Waits for an operation, unless it takes too long.
pub(crate) async fn in_time<T>(operation: Pending<'_, T>) -> Result<T, StoreError> {
    let late = |_| Err(StoreError::new(format!("it has not answered within {STORE_TIME:?}")));
    timeout(STORE_TIME, operation).await.unwrap_or_else(late)
}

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

/// A text that belongs to a row, and is not written again with it. Tables of version 2 keep remembered calls in these.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Entry {
    /// What tells it from the other entries of its row.
    pub place: i64,
    /// Its text, which is JSON.
    pub text: String,
}

/// Puts an [`Entry`] in place of any that has its place, or removes that.
#[derive(Clone, Debug)]
pub struct EntryChange {
    /// The place of the entry.
    pub place: i64,
    /// The new text, or `None` to remove the entry.
    pub text: Option<String>,
}

/// A conditional write of a row and of its entries. Either all of it is written, or nothing.
#[derive(Clone, Debug)]
pub struct Write {
    /// The row.
    pub change: Change,
    /// The entries that change. No place is there twice.
    pub entries: Vec<EntryChange>,
}

/// What has become of a [`Write`].
#[derive(Clone, Debug)]
#[non_exhaustive]
pub enum Written {
    /// It is durable.
    Yes,
    /// The row has another token, or somebody has locked it.
    No,
    /// The store does not take this row, for example because of a constraint.
    Refused(StoreError),
}

impl From<bool> for Written {
    fn from(is_written: bool) -> Written {
        if is_written { Written::Yes } else { Written::No }
    }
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

/// A row in the answer of [`Backend::list_keys`].
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ListedKey {
    /// Its key.
    pub key: String,
    /// Whether it has a [state](Row::state). The row of a deleted entity has none.
    pub has_state: bool,
}

/// A table of rows, by kind and key, with a compare-and-set. [`check_backend`](super::check_backend) tests an implementation.
///
/// The operations on one row must be linearizable, so a replica that lags cannot serve reads. A batch need not be atomic, and has no key
/// twice. Results are in the order of the arguments.
///
/// A backend with only the required methods has tables of version 1. For version 2, which the manual's page on upgrades
/// compares with it, also implement [`tables_version`](Backend::tables_version),
/// [`load_entries`](Backend::load_entries) and [`commit_with_entries`](Backend::commit_with_entries). Listing keys
/// needs [`list_keys`](Backend::list_keys).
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

    /// Removes rows that have [expired](Row::expires), with their entries, and returns how many.
    fn purge<'a>(&'a self, kind: &'a str, most: usize) -> Pending<'a, usize>;

    /// Returns what tells the data from a copy that has the same [`id`](Backend::id). Only hosts that both have a place compare it. If a
    /// backend has one, hosts also notice when that or the id changes, and then begin anew.
    fn place(&self) -> Option<[u64; 2]> {
        None
    }

    /// Returns the version of the tables, as far as the backend has seen. It may be 2 only once no host of a release that knows only
    /// version 1 can commit any more.
    fn tables_version(&self) -> u32 {
        1
    }

    /// Upgrades the tables for [`Store::upgrade`](super::Store::upgrade).
    fn upgrade_tables(&self) -> Pending<'_, ()> {
        let is_done = self.tables_version() > 1;
        Box::pin(async move { is_done.ok_or_else(only_version_1) })
    }

    /// Reads the rows of the first keys, and of at least one. It stops once their size exceeds `bytes`.
    fn load_within<'a>(&'a self, kind: &'a str, keys: &'a [Arc<str>], bytes: usize) -> Pending<'a, Vec<Option<Row>>> {
        let _ = bytes;
        Box::pin(async move { one_for_each(self.load(kind, keys).await?, keys.len()) })
    }

    /// Reads the entries of the first keys in the same way. Those of one key are in any order.
    fn load_entries<'a>(&'a self, kind: &'a str, keys: &'a [Arc<str>], bytes: usize) -> Pending<'a, Vec<Vec<Entry>>> {
        let _ = (kind, keys, bytes);
        Box::pin(async { Err(only_version_1()) })
    }

    /// [Commits](Backend::commit) each row together with its entries. A row that the store refuses leaves the others alone.
    fn commit_with_entries<'a>(&'a self, kind: &'a str, writes: &'a [Write]) -> Pending<'a, Vec<Written>> {
        Box::pin(async move {
            let alone =
                |write: &Write| write.entries.is_empty().then(|| write.change.clone()).ok_or_else(only_version_1);
            let changes: Vec<Change> = writes.iter().map(alone).collect::<Result<_, _>>()?;
            Ok(self.commit(kind, &changes).await?.into_iter().map(Written::from).collect())
        })
    }

    /// Lists the first `most` rows whose keys are `from` or greater, ordered by the bytes of their keys. Rows without a state count, so that
    /// the cost of a page depends on `most` alone. Returns `None` if the backend cannot list, which is the default.
    fn list_keys<'a>(&'a self, kind: &'a str, from: &'a str, most: usize) -> Pending<'a, Option<Vec<ListedKey>>> {
        let _ = (kind, from, most);
        Box::pin(async { Ok(None) })
    }

    /// Leaves the store as a clean stop should. The last host calls this when it ends. A later operation has to open the store again.
    fn close_connections(&self) -> Pending<'_, ()> {
        Box::pin(async { Ok(()) })
    }
}

fn only_version_1() -> StoreError {
    StoreError::new("this backend has only tables of version 1")
}
