//! The store in an SQLite file, which the processes of one machine share.

mod private;
mod sharing;

use std::{
    path::{Path, PathBuf},
    sync::{
        Arc,
        atomic::{AtomicU32, Ordering::Relaxed},
    },
    time::{Duration, SystemTime},
};

use chinwag::actors::extension::{self, mix};
use rusqlite::{Connection, ErrorCode, OpenFlags, OptionalExtension, TransactionBehavior, params};
use tokio::{sync::Mutex, task::spawn_blocking};

use self::sharing::{Sharing, beside, inode_of};
use super::backend::{
    Backend, Change, DueRow, DueRows, Entry, ListedKey, Pending, Row, StoreError, Write, Written, bytes_of_entries,
    bytes_of_row, check_version, commit_alone, read_within,
};

const UPGRADE: &str = include_str!("../upgrade/sqlite.sql");

/// The tables of version 1, which are upgraded as they are created.
const TABLES: &str = "
    CREATE TABLE chinwag_store (version INTEGER NOT NULL, id INTEGER NOT NULL);
    INSERT INTO chinwag_store VALUES (1, random());
    CREATE TABLE chinwag_entities (
        kind TEXT NOT NULL, key TEXT NOT NULL, token INTEGER NOT NULL DEFAULT (random()), state TEXT,
        calls TEXT NOT NULL DEFAULT '{}', outbox TEXT, alarm INTEGER, due INTEGER, expires INTEGER, PRIMARY KEY (kind, key)
    );
    CREATE INDEX chinwag_entities_due ON chinwag_entities (kind, due, key) WHERE due IS NOT NULL;
    CREATE INDEX chinwag_entities_expires ON chinwag_entities (kind, expires) WHERE expires IS NOT NULL;";

const LOAD: &str =
    "SELECT token, state, calls, outbox, alarm, due, expires FROM chinwag_entities WHERE kind = ? AND key = ?";
const TOKEN: &str = "SELECT token FROM chinwag_entities WHERE kind = ? AND key = ?";
const INSERT: &str = "
    INSERT INTO chinwag_entities (kind, key, token, state, calls, outbox, alarm, due, expires)
    SELECT ?1, ?2, ?3, ?4, ?5, ?6, ?7, ?8, ?9 WHERE ?10 IS NULL ON CONFLICT (kind, key) DO NOTHING";
const UPDATE: &str = "
    UPDATE chinwag_entities SET (token, state, calls, outbox, alarm, due, expires) = (?3, ?4, ?5, ?6, ?7, ?8, ?9)
    WHERE kind = ?1 AND key = ?2 AND token = ?10";
const DUE: &str = "SELECT due, key FROM chinwag_entities WHERE kind = ? AND due <= ? AND (due, key) > (?, ?) ORDER BY due, key LIMIT ?";
/// A key that somebody has inserted as a blob sorts after all texts, and no call can reach it.
const KEYS: &str = "SELECT key, state IS NOT NULL FROM chinwag_entities WHERE kind = ? AND key >= ? AND key < x'' ORDER BY key LIMIT ?";
const VERSION: &str = "SELECT version FROM chinwag_store";
const ENTRIES: &str = "SELECT place, call FROM chinwag_calls WHERE kind = ? AND key = ?";
const PUT_ENTRY: &str = "INSERT OR REPLACE INTO chinwag_calls VALUES (?, ?, ?, ?)";
const REMOVE_ENTRY: &str = "DELETE FROM chinwag_calls WHERE kind = ? AND key = ? AND place = ?";

/// In tables of version 1, an edit leaves `expires` as it was.
const PURGE: &str = "
    DELETE FROM chinwag_entities WHERE rowid IN (
        SELECT rowid FROM chinwag_entities WHERE kind = ? AND expires <= ? AND state IS NULL AND outbox IS NULL AND alarm IS NULL LIMIT ?
    )";

/// The size to which the write-ahead log shrinks after a long read has made it grow. SQLite usually begins it anew at 4 MB.
const LOG_BYTES: u64 = 8 << 20;

/// The most operations that wait for a connection, each on a thread. A kind has up to five, unless the disk hangs.
const MAX_WAITING: usize = 200;

/// How long a host waits for other processes, to empty the log.
const CLOSE_TIME: Duration = Duration::from_millis(500);

/// How often a connection looks whether another process still writes, once in each millisecond. SQLite's own handler pauses for up to
/// 100 ms, and a busy process would starve the others.
const MAX_LOCK_POLLS: i32 = 2_500;

pub(super) struct Sqlite {
    id: u64,
    version: AtomicU32,
    file: Arc<File>,
    /// With a write-ahead log, reads do not wait for a commit.
    reader: SharedConnection,
    writer: SharedConnection,
}

/// A connection, which is `None` while it is closed.
type SharedConnection = Arc<Mutex<Option<Connection>>>;

struct File {
    path: PathBuf,
    inode: Option<u64>,
    /// It is `None` while the connections are closed.
    sharing: extension::Mutex<Option<Sharing>>,
    /// The place of the last one.
    place: extension::Mutex<[u64; 2]>,
}

impl File {
    fn connect(&self) -> Result<Connection, StoreError> {
        self.check()?;
        let mut connection = connect(&self.path).map_err(StoreError::new)?;
        let mut sharing = self.sharing.lock();
        if sharing.is_none() {
            let joined = Sharing::join(&mut connection, &self.path);
            let failed =
                |why| StoreError::new(format!("{} cannot be locked: {why}", beside(&self.path, "-hosts").display()));
            *self.place.lock() = sharing.insert(joined.map_err(failed)?).place;
        }
        Ok(connection)
    }

    /// SQLite goes on writing to a file that has no name any more.
    fn check(&self) -> Result<(), StoreError> {
        let replaced = || StoreError::new(format!("{} has been removed or replaced", self.path.display()));
        (inode_of(&self.path) == self.inode).ok_or_else(replaced)
    }

    fn has_long_log(&self) -> bool {
        beside(&self.path, "-wal").metadata().is_ok_and(|log| log.len() > LOG_BYTES)
    }
}

impl Sqlite {
    pub(super) async fn open(path: &str) -> Result<Sqlite, StoreError> {
        if path.is_empty() || path == ":memory:" {
            return Err(StoreError::new(
                "an SQLite store needs a file, as in sqlite:shop.db; memory: is the store without one",
            ));
        }
        if path.contains('?') {
            return Err(StoreError::new(
                "the URL of an SQLite store takes no options after a ?; a missing file is created",
            ));
        }
        let file = std::path::absolute(path).map_err(StoreError::new)?;
        let opened = spawn_blocking(move || Sqlite::open_file(&file)).await.map_err(StoreError::new)?;
        opened.map_err(|why| StoreError::new(format!("the SQLite store {path:?} cannot be opened: {why}")))
    }

    fn open_file(file: &Path) -> Result<Sqlite, StoreError> {
        private::create(file).map_err(StoreError::new)?;
        let mut writer = connect(file).map_err(StoreError::new)?;
        let (version, id) = create_tables(&mut writer).map_err(StoreError::new)?;
        let version = check_version(version)?.into();
        let id = id as u64 ^ hash_of_place(file);
        let file = Arc::new(File {
            path: file.to_owned(),
            inode: inode_of(file),
            sharing: Default::default(),
            place: Default::default(),
        });
        let reader = file.connect()?;
        Ok(Sqlite { id, version, file, reader: Arc::new(Some(reader).into()), writer: Arc::new(Some(writer).into()) })
    }
}

fn connect(file: &Path) -> rusqlite::Result<Connection> {
    let mut connection = Connection::open_with_flags(file, OpenFlags::default() - OpenFlags::SQLITE_OPEN_URI)?;
    connection.busy_handler(Some(pause))?;
    // On macOS, a plain `fsync` leaves the data in the cache of the drive. Other systems ignore this.
    connection.pragma_update(None, "fullfsync", true)?;
    // two processes that switch to the log together can fail without a call of the handler
    let mut looks = 0..;
    while let Err(why) =
        connection.execute_batch("PRAGMA journal_mode = WAL; PRAGMA synchronous = FULL; PRAGMA cache_size = -16384")
    {
        if why.sqlite_error_code() != Some(ErrorCode::DatabaseBusy) || !pause(looks.next().unwrap_or(MAX_LOCK_POLLS)) {
            return Err(why);
        }
    }
    connection.pragma_update(None, "journal_size_limit", LOG_BYTES as i64)?;
    Ok(connection)
}

/// Moves the log into the file and empties it, unless other connections are in the way for longer than `time`.
fn empty_log(connection: &mut Connection, time: Duration) -> rusqlite::Result<()> {
    connection.busy_timeout(time)?;
    let outcome = connection.query_row("PRAGMA wal_checkpoint(TRUNCATE)", [], |_| Ok(()));
    connection.busy_handler(Some(pause)).and(outcome)
}

fn pause(looks: i32) -> bool {
    std::thread::sleep(Duration::from_millis(1));
    looks < MAX_LOCK_POLLS
}

fn create_tables(connection: &mut Connection) -> rusqlite::Result<(i32, i64)> {
    let transaction = connection.transaction_with_behavior(TransactionBehavior::Immediate)?;
    // `table_exists` would ask the schema that this connection has read earlier
    let is_new = !transaction.prepare("SELECT 1 FROM sqlite_schema WHERE name = 'chinwag_store'")?.exists([])?;
    if is_new {
        transaction.execute_batch(TABLES)?;
        transaction.execute_batch(UPGRADE)?;
    }
    let stated = transaction.query_row("SELECT version, id FROM chinwag_store", [], |row| row.try_into())?;
    transaction.commit()?;
    if is_new {
        // a process that has this file and another log would otherwise create the tables again, and damage the file
        empty_log(connection, CLOSE_TIME)?;
    }
    Ok(stated)
}

/// Tells a file from most of its copies, and from itself on another machine, where the index of the log is not shared. A host of e211851d
/// compares only this.
fn hash_of_place(file: &Path) -> u64 {
    let machine = std::fs::read("/proc/sys/kernel/random/boot_id").unwrap_or_default();
    machine.into_iter().fold(mix(inode_of(file).unwrap_or(0)), |hash, byte| mix(hash ^ u64::from(byte)))
}

impl Sqlite {
    /// Runs an operation on a thread that may wait for the disk. One that is dropped before it has the connection does not run.
    ///
    /// That thread also waits for the connection. The caller's may be in a handler that computes when its turn comes, and would hold up
    /// all other kinds.
    fn on_thread<T: Send + 'static>(
        &self,
        connection: &SharedConnection,
        operation: impl FnOnce(&mut Connection) -> rusqlite::Result<T> + Send + 'static,
    ) -> Pending<'static, T> {
        let connection = connection.clone();
        let file = self.file.clone();
        Box::pin(async move {
            if Arc::strong_count(&connection) > MAX_WAITING {
                return Err(StoreError::new("too many operations wait for its file"));
            }
            let caller = Arc::new(());
            let waits = Arc::downgrade(&caller);
            let perform = move || {
                let mut connection = connection.blocking_lock();
                let open = match &mut *connection {
                    _ if waits.strong_count() == 0 => return Err(StoreError::new("nobody waits for it")),
                    Some(open) => open,
                    closed => closed.insert(file.connect()?),
                };
                operation(open).map_err(StoreError::new)
            };
            spawn_blocking(perform).await.map_err(StoreError::new)?
        })
    }

    /// Runs a query for each of the first keys, until the size of the results exceeds `bytes`.
    fn read_each<T: Send + 'static>(
        &self,
        query: &'static str,
        kind: &str,
        keys: &[Arc<str>],
        bytes: usize,
        size: fn(&T) -> usize,
        read: fn(&mut rusqlite::Statement<'_>, [&str; 2]) -> rusqlite::Result<T>,
    ) -> Pending<'static, Vec<T>> {
        let kind = kind.to_owned();
        let keys = keys.to_vec();
        self.on_thread(&self.reader, move |connection| {
            let transaction = connection.transaction()?;
            let mut statement = transaction.prepare_cached(query)?;
            read_within(&keys, bytes, size, |key| read(&mut statement, [&kind, key]))
        })
    }
}

/// Commits the writes that have not been refused. Returns `false` if another one is refused, and has then written nothing.
fn try_commit(
    connection: &mut Connection,
    kind: &str,
    writes: &[Write],
    results: &mut [Written],
) -> rusqlite::Result<bool> {
    let transaction = connection.transaction_with_behavior(TransactionBehavior::Immediate)?;
    let mut statements = [transaction.prepare_cached(INSERT)?, transaction.prepare_cached(UPDATE)?];
    for (Write { change: Change { key, expected, row }, entries }, result) in writes.iter().zip(results) {
        if let Written::Refused(_) = result {
            continue;
        }
        let Row { token, state, calls, outbox, alarm, due, expires } = &**row;
        let values = params![kind, &**key, token, state, calls, outbox, alarm, due, expires, expected];
        let is_written = match statements[usize::from(expected.is_some())].execute(values) {
            Ok(count) => count == 1,
            // the last code is that of a function which fails in a trigger or an index
            Err(why)
                if matches!(
                    why.sqlite_error_code(),
                    Some(ErrorCode::ConstraintViolation | ErrorCode::TooBig | ErrorCode::Unknown)
                ) =>
            {
                *result = Written::Refused(StoreError::new(why));
                return Ok(false);
            }
            Err(why) => return Err(why),
        };
        *result = is_written.into();
        if !is_written {
            continue;
        }
        for entry in entries {
            match &entry.text {
                Some(text) => {
                    transaction.prepare_cached(PUT_ENTRY)?.execute(params![kind, &**key, entry.place, text])?
                }
                None => transaction.prepare_cached(REMOVE_ENTRY)?.execute(params![kind, &**key, entry.place])?,
            };
        }
    }
    drop(statements);
    transaction.commit().map(|()| true)
}

/// A column of another type makes this row unreadable for its host, and leaves the rest of the batch alone.
fn read_row(row: &rusqlite::Row<'_>) -> Row {
    let read = row.try_into().map(|(token, state, calls, outbox, alarm, due, expires)| Row {
        token,
        state,
        calls,
        outbox,
        alarm,
        due,
        expires,
    });
    read.unwrap_or_default()
}

fn now() -> i64 {
    SystemTime::now().duration_since(SystemTime::UNIX_EPOCH).map_or(0, |time| time.as_millis() as i64)
}

impl Backend for Sqlite {
    fn id(&self) -> u64 {
        self.id
    }

    fn place(&self) -> Option<[u64; 2]> {
        Some(*self.file.place.lock())
    }

    fn tables_version(&self) -> u32 {
        self.version.load(Relaxed)
    }

    fn upgrade_tables(&self) -> Pending<'_, ()> {
        let upgrading = self.on_thread(&self.writer, |connection| {
            let transaction = connection.transaction_with_behavior(TransactionBehavior::Immediate)?;
            let version = || transaction.query_row(VERSION, [], |row| row.get(0));
            if version()? == 1 {
                transaction.execute_batch(UPGRADE)?;
            }
            version().and_then(|version| transaction.commit().map(|()| version))
        });
        Box::pin(async move { check_version(upgrading.await?).map(|version| self.version.store(version, Relaxed)) })
    }

    fn load<'a>(&'a self, kind: &'a str, keys: &'a [Arc<str>]) -> Pending<'a, Vec<Option<Row>>> {
        self.load_within(kind, keys, usize::MAX)
    }

    fn load_within<'a>(&'a self, kind: &'a str, keys: &'a [Arc<str>], bytes: usize) -> Pending<'a, Vec<Option<Row>>> {
        self.read_each(LOAD, kind, keys, bytes, bytes_of_row, |query, key| {
            query.query_row(key, |row| Ok(read_row(row))).optional()
        })
    }

    fn load_entries<'a>(&'a self, kind: &'a str, keys: &'a [Arc<str>], bytes: usize) -> Pending<'a, Vec<Vec<Entry>>> {
        // a column of another type makes this entry unreadable for its host
        let read = |query: &mut rusqlite::Statement<'_>, key: [&str; 2]| {
            query
                .query_map(key, |row| {
                    Ok(Entry { place: row.get(0).unwrap_or_default(), text: row.get(1).unwrap_or_default() })
                })?
                .collect()
        };
        self.read_each(ENTRIES, kind, keys, bytes, bytes_of_entries, read)
    }

    fn tokens<'a>(&'a self, kind: &'a str, keys: &'a [Arc<str>]) -> Pending<'a, Vec<Option<i64>>> {
        self.read_each(
            TOKEN,
            kind,
            keys,
            0,
            |_| 0,
            |query, key| query.query_row(key, |row| Ok(row.get(0).unwrap_or_default())).optional(),
        )
    }

    fn commit<'a>(&'a self, kind: &'a str, changes: &'a [Change]) -> Pending<'a, Vec<bool>> {
        commit_alone(self, kind, changes)
    }

    fn commit_with_entries<'a>(&'a self, kind: &'a str, writes: &'a [Write]) -> Pending<'a, Vec<Written>> {
        if let Err(why) = self.file.check() {
            return Box::pin(async { Err(why) });
        }
        let kind = kind.to_owned();
        let writes = writes.to_vec();
        self.on_thread(&self.writer, move |connection| {
            let mut results = vec![Written::No; writes.len()];
            while !try_commit(connection, &kind, &writes, &mut results)? {}
            Ok(results)
        })
    }

    fn due<'a>(&'a self, kind: &'a str, after: Option<&'a DueRow>, most: usize) -> Pending<'a, DueRows> {
        let kind = kind.to_owned();
        let after = after.cloned().unwrap_or(DueRow { due: i64::MIN, key: String::new() });
        let listing = self.on_thread(&self.reader, move |connection| {
            let version = connection.prepare_cached(VERSION)?.query_row([], |row| row.get(0))?;
            let now = now();
            let mut statement = connection.prepare_cached(DUE)?;
            // a row with a column of another type must not hide the others
            let read = |row: &rusqlite::Row<'_>| Ok(row.try_into().ok().map(|(due, key)| DueRow { due, key }));
            let rows = statement.query_map(params![kind, now, after.due, after.key, most as i64], read)?;
            Ok((version, DueRows { now, rows: rows.filter_map(Result::transpose).collect::<rusqlite::Result<_>>()? }))
        });
        Box::pin(async move {
            let (version, rows) = listing.await?;
            self.version.store(check_version(version)?, Relaxed);
            Ok(rows)
        })
    }

    fn list_keys<'a>(&'a self, kind: &'a str, from: &'a str, most: usize) -> Pending<'a, Option<Vec<ListedKey>>> {
        let kind = kind.to_owned();
        let from = from.to_owned();
        self.on_thread(&self.reader, move |connection| {
            let mut statement = connection.prepare_cached(KEYS)?;
            let read = |row: &rusqlite::Row<'_>| row.try_into().map(|(key, has_state)| ListedKey { key, has_state });
            statement.query_map(params![kind, from, most as i64], read)?.collect::<Result<_, _>>().map(Some)
        })
    }

    fn purge<'a>(&'a self, kind: &'a str, most: usize) -> Pending<'a, usize> {
        let kind = kind.to_owned();
        let file = self.file.clone();
        self.on_thread(&self.writer, move |connection| {
            let count = connection.execute(PURGE, params![kind, now(), most as i64])?;
            // SQLite itself shrinks the log only when it is written
            if file.has_long_log() {
                empty_log(connection, Duration::ZERO)?;
            }
            Ok(count)
        })
    }

    /// The last connection to a file removes its log. Two processes that end together can each take the other for the last, and an operator
    /// can have the file open, so the log is emptied first.
    fn close_connections(&self) -> Pending<'_, ()> {
        Box::pin(async move {
            let connections = [self.writer.clone(), self.reader.clone()];
            let file = self.file.clone();
            let close = move || {
                // an operation that has yet to get its connection would open it again
                let is_used = || connections.iter().any(|connection| Arc::strong_count(connection) > 2);
                for _ in (0..CLOSE_TIME.as_millis()).take_while(|_| is_used()) {
                    std::thread::sleep(Duration::from_millis(1));
                }
                let mut open = connections.each_ref().map(|connection| connection.blocking_lock());
                let [writer, reader] = open.each_mut().map(|connection| connection.take());
                let _sharing = file.sharing.lock().take();
                match writer.or(reader) {
                    Some(mut last) if file.check().is_ok() => empty_log(&mut last, CLOSE_TIME),
                    _ => Ok(()),
                }
            };
            spawn_blocking(close).await.map_err(StoreError::new)?.map_err(StoreError::new)
        })
    }
}

#[cfg(test)]
mod tests {
    use rusqlite::StatementStatus;

    use super::*;

    #[test]
    fn a_commit_asks_the_drive_to_empty_its_cache() {
        let folder = tempfile::tempdir().unwrap();
        let file = connect(&folder.path().join("shop.db")).unwrap();
        let setting = |name| file.pragma_query_value(None, name, |row| row.get::<_, u8>(0)).unwrap();
        // 2 is FULL
        assert_eq!(["synchronous", "fullfsync"].map(setting), [2, 1]);
    }

    #[test]
    fn a_page_of_keys_takes_the_same_steps_among_a_hundred_times_the_rows() {
        let steps = |rows: u32| {
            let mut file = Connection::open_in_memory().unwrap();
            create_tables(&mut file).unwrap();
            let fill = "WITH RECURSIVE n (i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n WHERE i < ?)
                INSERT INTO chinwag_entities (kind, key) SELECT 'cart', i FROM n";
            file.execute(fill, [rows]).unwrap();
            let mut page = file.prepare(KEYS).unwrap();
            assert_eq!(page.query_map(params!["cart", "5", 20], |_| Ok(())).unwrap().count(), 20);
            page.get_status(StatementStatus::VmStep)
        };
        assert_eq!(steps(100), steps(10_000));
    }
}
