//! The store in PostgreSQL.

mod connection;
mod passwords;
mod pool;
mod session;
mod socket;
mod statements;
mod tls;
mod url;

use std::{sync::Arc, time::Duration};

use chinwag::actors::extension::{Mutex, MutexGuard};
use tokio::time::{Instant, timeout};
use tokio_postgres::{
    error::SqlState,
    types::{ToSql, Type},
};

use self::{
    connection::{Fault, described},
    pool::{Access, Pool},
    session::Values,
    statements::{COMMIT, COMMIT_WITH_ENTRIES, DUE, ENTRIES, KEYS, LOAD, PURGE, STORE, TABLES, TOKENS, UPGRADE},
    tls::Tls,
    url::{Options, is_ambiguous},
};
use super::backend::{
    Backend, Change, DueRow, DueRows, Entry, ListedKey, Pending, Row, StoreError, Write, Written, check_version,
    commit_alone,
};

const OPEN_TIME: Duration = Duration::from_secs(15);

/// For how long a commit looks for the rows that make its batch fail. It leaves out those that it has not tried by then.
const SEARCH_TIME: Duration = Duration::from_secs(1);

pub(super) struct Postgres {
    pool: Pool,
    tables: Mutex<Tables>,
}

/// What the table `chinwag_store` has last said.
#[derive(Clone, Copy, Default)]
struct Tables {
    version: u32,
    id: u64,
    are_gone: bool,
}

type Read<T> = Result<T, tokio_postgres::Error>;

fn value(value: impl ToSql + Send + Sync + 'static, of: Type) -> (Box<dyn ToSql + Send + Sync>, Type) {
    (Box::new(value), of)
}

fn kind_and_keys(kind: &str, keys: &[Arc<str>]) -> Values {
    let keys: Vec<String> = keys.iter().map(|key| key.to_string()).collect();
    vec![value(kind.to_owned(), Type::TEXT), value(keys, Type::TEXT_ARRAY)]
}

impl Postgres {
    pub(super) async fn open(url: &str) -> Result<Postgres, StoreError> {
        let late = |_| Err(StoreError::new(format!("it has not answered within {OPEN_TIME:?}")));
        let opened = timeout(OPEN_TIME, Postgres::connect(url)).await.unwrap_or_else(late);
        let hidden = "the reason could show a part of the password, because it is unclear where that ends; in the URL, write its @ as %40, / as %2F and ? as %3F";
        let opened = opened.map_err(|why| if is_ambiguous(url) { StoreError::new(hidden) } else { why });
        opened.map_err(|why| StoreError::new(format!("the PostgreSQL store cannot be opened: {why}")))
    }

    async fn connect(url: &str) -> Result<Postgres, StoreError> {
        let mut options = Options::read(url, |name| std::env::var(name).ok())?;
        let tls = Tls::take(&mut options)?;
        let pool = Pool::start(options.into_targets()?, tls).await?;
        let store = Postgres { pool, tables: Mutex::default() };
        store.change_tables(TABLES).await.map(|()| store)
    }

    async fn change_tables(&self, script: &'static str) -> Result<(), StoreError> {
        self.pool.query(Access::Write, script, None).await?;
        match &self.pool.query(Access::Read, STORE, Some(Vec::new())).await?[..] {
            [stated] => self.note_tables(stated),
            _ => Err(StoreError::new("the table chinwag_store must have one row")),
        }
    }

    fn tables(&self) -> MutexGuard<'_, Tables> {
        self.tables.lock()
    }

    fn note_tables(&self, stated: &tokio_postgres::Row) -> Result<(), StoreError> {
        let version = check_version(stated.try_get(0).map_err(described)?)?;
        *self.tables() =
            Tables { version, id: stated.try_get::<_, i64>(1).map_err(described)? as u64, are_gone: false };
        Ok(())
    }

    /// Runs a statement that answers the first keys, each with its number.
    async fn read_within<T>(
        &self,
        statement: &'static str,
        kind: &str,
        keys: &[Arc<str>],
        bytes: usize,
        read: fn(&tokio_postgres::Row) -> Read<T>,
    ) -> Result<Vec<T>, StoreError> {
        let mut values = kind_and_keys(kind, keys);
        values.push(value(i64::try_from(bytes).unwrap_or(i64::MAX), Type::INT8));
        let mut rows = self.pool.query(Access::Read, statement, Some(values)).await?;
        rows.sort_by_cached_key(|row| row.try_get::<_, i32>(0).ok());
        rows.iter().map(read).collect::<Read<_>>().map_err(described)
    }

    /// Commits in one statement. Returns the tokens that were written, in their order.
    async fn commit_at_once(&self, kind: &str, mut writes: Vec<&Write>) -> Result<Vec<i64>, Fault> {
        // two hosts that lock the same rows in different orders would deadlock
        writes.sort_unstable_by_key(|write| &write.change.key);
        let texts = |of: fn(&Change) -> Option<&str>| {
            value(Vec::from_iter(writes.iter().map(|write| of(&write.change).map(str::to_owned))), Type::TEXT_ARRAY)
        };
        let numbers = |of: fn(&Change) -> Option<i64>| {
            value(Vec::from_iter(writes.iter().map(|write| of(&write.change))), Type::INT8_ARRAY)
        };
        let mut values = vec![
            value(kind.to_owned(), Type::TEXT),
            texts(|change| Some(&change.key)),
            numbers(|change| change.expected),
            numbers(|change| Some(change.row.token)),
            texts(|change| change.row.state.as_deref()),
            texts(|change| Some(&change.row.calls)),
            texts(|change| change.row.outbox.as_deref()),
            numbers(|change| change.row.alarm),
            numbers(|change| change.row.due),
            numbers(|change| change.row.expires),
        ];
        let mut tokens = Vec::new();
        let mut keys = Vec::new();
        let mut places = Vec::new();
        let mut calls = Vec::new();
        for Write { change, entries } in writes {
            tokens.extend(entries.iter().map(|_| change.row.token));
            keys.extend(entries.iter().map(|_| change.key.to_string()));
            places.extend(entries.iter().map(|entry| entry.place));
            calls.extend(entries.iter().map(|entry| entry.text.clone()));
        }
        let statement = if tokens.is_empty() { COMMIT } else { COMMIT_WITH_ENTRIES };
        if !tokens.is_empty() {
            values.extend([value(tokens, Type::INT8_ARRAY), value(keys, Type::TEXT_ARRAY)]);
            values.extend([value(places, Type::INT8_ARRAY), value(calls, Type::TEXT_ARRAY)]);
        }
        let rows = self.pool.query(Access::Write, statement, Some(values)).await?;
        Ok(rows.first().map(|row| row.try_get(0)).transpose()?.unwrap_or_default())
    }
}

/// Returns what a failed statement means for a row that was alone in it, or `None` if the fault is not that of a row.
fn of_row(fault: &Fault) -> Option<Written> {
    // these classes are for the connection, the session, the schema and the server
    const OF_ALL: [&str; 13] = ["08", "0A", "25", "28", "3D", "3F", "42", "53", "55", "57", "58", "F0", "XX"];
    let refusal = fault.refusal.as_ref()?;
    if fault.is(&SqlState::LOCK_NOT_AVAILABLE) || fault.code().starts_with("40") {
        return Some(Written::No);
    }
    // a policy for rows has the code of a missing privilege
    let is_policy = refusal.routine() == Some("ExecWithCheckOptions");
    let is_of_row = is_policy || !OF_ALL.iter().any(|class| fault.code().starts_with(class));
    is_of_row.then(|| Written::Refused(StoreError::new(refusal.message())))
}

fn read_row(row: &tokio_postgres::Row) -> Read<Option<Row>> {
    let Some(token) = row.try_get(1)? else { return Ok(None) };
    let state = row.try_get(2)?;
    let calls = row.try_get(3)?;
    let outbox = row.try_get(4)?;
    Ok(Some(Row {
        token,
        state,
        calls,
        outbox,
        alarm: row.try_get(5)?,
        due: row.try_get(6)?,
        expires: row.try_get(7)?,
    }))
}

fn read_entries(row: &tokio_postgres::Row) -> Read<Vec<Entry>> {
    let places: Vec<i64> = row.try_get(1)?;
    let texts: Vec<String> = row.try_get(2)?;
    Ok(places.into_iter().zip(texts).map(|(place, text)| Entry { place, text }).collect())
}

impl Backend for Postgres {
    fn id(&self) -> u64 {
        self.tables().id
    }

    fn place(&self) -> Option<[u64; 2]> {
        let are_gone = self.tables().are_gone;
        self.pool.place().map(|place| if are_gone { [0, 0] } else { place })
    }

    fn tables_version(&self) -> u32 {
        self.tables().version
    }

    fn upgrade_tables(&self) -> Pending<'_, ()> {
        Box::pin(self.change_tables(UPGRADE))
    }

    fn load<'a>(&'a self, kind: &'a str, keys: &'a [Arc<str>]) -> Pending<'a, Vec<Option<Row>>> {
        self.load_within(kind, keys, usize::MAX)
    }

    fn load_within<'a>(&'a self, kind: &'a str, keys: &'a [Arc<str>], bytes: usize) -> Pending<'a, Vec<Option<Row>>> {
        Box::pin(self.read_within(LOAD, kind, keys, bytes, read_row))
    }

    fn load_entries<'a>(&'a self, kind: &'a str, keys: &'a [Arc<str>], bytes: usize) -> Pending<'a, Vec<Vec<Entry>>> {
        Box::pin(self.read_within(ENTRIES, kind, keys, bytes, read_entries))
    }

    fn tokens<'a>(&'a self, kind: &'a str, keys: &'a [Arc<str>]) -> Pending<'a, Vec<Option<i64>>> {
        Box::pin(async move {
            let rows = self.pool.query(Access::Read, TOKENS, Some(kind_and_keys(kind, keys))).await?;
            rows.iter().map(|row| row.try_get(0)).collect::<Read<_>>().map_err(described)
        })
    }

    fn commit<'a>(&'a self, kind: &'a str, changes: &'a [Change]) -> Pending<'a, Vec<bool>> {
        commit_alone(self, kind, changes)
    }

    /// A batch that fails because of a row is tried again in parts: first its updates, which wait for no row, and then in halves.
    fn commit_with_entries<'a>(&'a self, kind: &'a str, writes: &'a [Write]) -> Pending<'a, Vec<Written>> {
        Box::pin(async move {
            let mut results = vec![Written::No; writes.len()];
            let mut parts = vec![Vec::from_iter(0..writes.len())];
            let mut failed = None::<Instant>;
            while let Some(mut part) = parts.pop()
                && failed.is_none_or(|at| at.elapsed() < SEARCH_TIME)
            {
                match self.commit_at_once(kind, part.iter().map(|index| &writes[*index]).collect()).await {
                    Ok(tokens) => {
                        let is_written = |index: usize| tokens.binary_search(&writes[index].change.row.token).is_ok();
                        for index in part {
                            results[index] = is_written(index).into();
                        }
                    }
                    Err(fault) => {
                        let outcome = of_row(&fault).ok_or(fault)?;
                        failed.get_or_insert_with(Instant::now);
                        if let [index] = part[..] {
                            results[index] = outcome;
                            continue;
                        }
                        part.sort_by_key(|index| writes[*index].change.expected.is_none());
                        let updates = part.partition_point(|index| writes[*index].change.expected.is_some());
                        let rest =
                            part.split_off(if (1..part.len()).contains(&updates) { updates } else { part.len() / 2 });
                        parts.extend([rest, part].into_iter().filter(|part| !part.is_empty()));
                    }
                }
            }
            Ok(results)
        })
    }

    fn due<'a>(&'a self, kind: &'a str, after: Option<&'a DueRow>, most: usize) -> Pending<'a, DueRows> {
        Box::pin(async move {
            let (time, key) = after.map_or((i64::MIN, String::new()), |row| (row.due, row.key.clone()));
            let kind = value(kind.to_owned(), Type::TEXT);
            let most = value(most as i64, Type::INT8);
            let values = vec![kind, value(time, Type::INT8), value(key, Type::TEXT), most];
            let rows = self.pool.query(Access::Listing, DUE, Some(values)).await;
            let rows = rows.inspect_err(|fault| self.tables().are_gone |= fault.is(&SqlState::UNDEFINED_TABLE))?;
            let first = rows.first().ok_or_else(|| StoreError::new("the table chinwag_store must have one row"))?;
            self.note_tables(first)?;
            let read = |row: &tokio_postgres::Row| Ok(Option::zip(row.try_get(3)?, row.try_get(4)?));
            let due: Vec<_> = rows.iter().map(read).collect::<Read<_>>().map_err(described)?;
            let rows = due.into_iter().flatten().map(|(due, key)| DueRow { due, key }).collect();
            Ok(DueRows { now: first.try_get(2).map_err(described)?, rows })
        })
    }

    fn list_keys<'a>(&'a self, kind: &'a str, from: &'a str, most: usize) -> Pending<'a, Option<Vec<ListedKey>>> {
        Box::pin(async move {
            let [kind, from] = [kind, from].map(|text| value(text.to_owned(), Type::TEXT));
            let rows =
                self.pool.query(Access::Read, KEYS, Some(vec![kind, from, value(most as i64, Type::INT8)])).await?;
            let read = |row: &tokio_postgres::Row| Ok(ListedKey { key: row.try_get(0)?, has_state: row.try_get(1)? });
            rows.iter().map(read).collect::<Read<_>>().map(Some).map_err(described)
        })
    }

    fn purge<'a>(&'a self, kind: &'a str, most: usize) -> Pending<'a, usize> {
        Box::pin(async move {
            let values = vec![value(kind.to_owned(), Type::TEXT), value(most as i64, Type::INT8)];
            Ok(self.pool.query(Access::Purge, PURGE, Some(values)).await?.len())
        })
    }

    fn close_connections(&self) -> Pending<'_, ()> {
        self.pool.close_idle();
        Box::pin(async { Ok(()) })
    }
}
