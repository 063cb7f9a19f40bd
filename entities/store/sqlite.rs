//! The store in an SQLite file, which the processes of one machine share.

use std::{
    path::{Path, PathBuf},
    sync::Arc,
    time::{Duration, SystemTime},
};

use chinwag::protocol::routing::mix;
use rusqlite::{Connection, OpenFlags, OptionalExtension, TransactionBehavior, params};
use tokio::{sync::Mutex, task::spawn_blocking};

use super::backend::{Backend, Change, DueRow, DueRows, Pending, Row, StoreError, check_version};

/// The trigger gives a row that somebody edits a new token, so that hosts drop their copies.
const TABLES: &str = "
    CREATE TABLE chinwag_store (version INTEGER NOT NULL, id INTEGER NOT NULL);
    INSERT INTO chinwag_store VALUES (1, random());
    CREATE TABLE chinwag_entities (
        kind TEXT NOT NULL, key TEXT NOT NULL, token INTEGER NOT NULL DEFAULT (random()), state TEXT,
        calls TEXT NOT NULL DEFAULT '{}', outbox TEXT, alarm INTEGER, due INTEGER, expires INTEGER, PRIMARY KEY (kind, key)
    );
    CREATE INDEX chinwag_entities_due ON chinwag_entities (kind, due, key) WHERE due IS NOT NULL;
    CREATE INDEX chinwag_entities_expires ON chinwag_entities (kind, expires) WHERE expires IS NOT NULL;
    CREATE TRIGGER chinwag_entities_edited AFTER UPDATE ON chinwag_entities WHEN new.token = old.token
    BEGIN UPDATE chinwag_entities SET token = random() WHERE rowid = new.rowid; END;";

const LOAD: &str =
    "SELECT token, state, calls, outbox, alarm, due, expires FROM chinwag_entities WHERE kind = ? AND key = ?";
const TOKEN: &str = "SELECT token FROM chinwag_entities WHERE kind = ? AND key = ?";
const INSERT: &str = "
    INSERT INTO chinwag_entities (kind, key, token, state, calls, outbox, alarm, due, expires)
    SELECT ?1, ?2, ?3, ?4, ?5, ?6, ?7, ?8, ?9 WHERE ?10 IS NULL ON CONFLICT DO NOTHING";
const UPDATE: &str = "
    UPDATE chinwag_entities SET (token, state, calls, outbox, alarm, due, expires) = (?3, ?4, ?5, ?6, ?7, ?8, ?9)
    WHERE kind = ?1 AND key = ?2 AND token = ?10";
const DUE: &str = "SELECT due, key FROM chinwag_entities WHERE kind = ? AND due <= ? AND (due, key) > (?, ?) ORDER BY due, key LIMIT ?";
const PURGE: &str = "DELETE FROM chinwag_entities WHERE rowid IN (SELECT rowid FROM chinwag_entities WHERE kind = ? AND expires <= ? LIMIT ?)";

/// How often a connection looks whether another process still writes, once in each millisecond. SQLite's own handler pauses for up to
/// 100 ms, and a busy process would starve the others.
const LOOKS: i32 = 2_500;

pub(super) struct Sqlite {
    id: u64,
    file: PathBuf,
    inode: Option<u64>,
    /// With a write-ahead log, reads do not wait for a commit.
    reader: Arc<Mutex<Connection>>,
    writer: Arc<Mutex<Connection>>,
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
        let mut writer = connect(file).map_err(StoreError::new)?;
        let (version, id) = create_tables(&mut writer).map_err(StoreError::new)?;
        check_version(version)?;
        let (reader, id) = (connect(file).map_err(StoreError::new)?, id as u64 ^ place_of(file));
        Ok(Sqlite {
            id,
            file: file.to_owned(),
            inode: inode_of(file),
            reader: Arc::new(reader.into()),
            writer: Arc::new(writer.into()),
        })
    }
}

fn connect(file: &Path) -> rusqlite::Result<Connection> {
    let connection = Connection::open_with_flags(file, OpenFlags::default() - OpenFlags::SQLITE_OPEN_URI)?;
    connection.busy_handler(Some(pause))?;
    // two processes that switch to the log together can fail without a call of the handler
    let mut looks = 0..;
    while let Err(why) =
        connection.execute_batch("PRAGMA journal_mode = WAL; PRAGMA synchronous = FULL; PRAGMA cache_size = -16384")
    {
        if why.sqlite_error_code() != Some(rusqlite::ErrorCode::DatabaseBusy) || !pause(looks.next().unwrap_or(LOOKS)) {
            return Err(why);
        }
    }
    Ok(connection)
}

fn pause(looks: i32) -> bool {
    std::thread::sleep(Duration::from_millis(1));
    looks < LOOKS
}

fn create_tables(connection: &mut Connection) -> rusqlite::Result<(i32, i64)> {
    let transaction = connection.transaction_with_behavior(TransactionBehavior::Immediate)?;
    // `table_exists` would ask the schema that this connection has read earlier
    if !transaction.prepare("SELECT 1 FROM sqlite_schema WHERE name = 'chinwag_store'")?.exists([])? {
        transaction.execute_batch(TABLES)?;
    }
    let stated = transaction.query_row("SELECT version, id FROM chinwag_store", [], |row| row.try_into())?;
    transaction.commit().map(|()| stated)
}

fn inode_of(file: &Path) -> Option<u64> {
    #[cfg(unix)]
    return file.metadata().ok().map(|file| std::os::unix::fs::MetadataExt::ino(&file));
    #[cfg(not(unix))]
    return file.exists().then_some(0);
}

/// Tells a file from its copies, and from itself on another machine, where SQLite's locks do not work.
fn place_of(file: &Path) -> u64 {
    let machine = std::fs::read("/proc/sys/kernel/random/boot_id").unwrap_or_default();
    machine.into_iter().fold(mix(inode_of(file).unwrap_or(0)), |hash, byte| mix(hash ^ u64::from(byte)))
}

/// Runs an operation on a thread that may wait for the disk. One that is dropped before it has the connection does not run.
fn on_thread<T: Send + 'static>(
    connection: &Arc<Mutex<Connection>>,
    operation: impl FnOnce(&mut Connection) -> rusqlite::Result<T> + Send + 'static,
) -> Pending<'static, T> {
    let connection = connection.clone();
    Box::pin(async move {
        let mut connection = connection.lock_owned().await;
        spawn_blocking(move || operation(&mut connection)).await.map_err(StoreError::new)?.map_err(StoreError::new)
    })
}

impl Sqlite {
    fn read_each<T: Send + 'static>(
        &self,
        query: &'static str,
        (kind, keys): (&str, &[Arc<str>]),
        read: fn(&rusqlite::Row<'_>) -> T,
    ) -> Pending<'static, Vec<Option<T>>> {
        let (kind, keys) = (kind.to_owned(), keys.to_vec());
        on_thread(&self.reader, move |connection| {
            let transaction = connection.transaction()?;
            let mut statement = transaction.prepare_cached(query)?;
            keys.iter().map(|key| statement.query_row(params![kind, &**key], |row| Ok(read(row))).optional()).collect()
        })
    }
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

    fn load<'a>(&'a self, kind: &'a str, keys: &'a [Arc<str>]) -> Pending<'a, Vec<Option<Row>>> {
        self.read_each(LOAD, (kind, keys), read_row)
    }

    fn tokens<'a>(&'a self, kind: &'a str, keys: &'a [Arc<str>]) -> Pending<'a, Vec<Option<i64>>> {
        self.read_each(TOKEN, (kind, keys), |row| row.get(0).unwrap_or_default())
    }

    fn commit<'a>(&'a self, kind: &'a str, changes: &'a [Change]) -> Pending<'a, Vec<bool>> {
        // SQLite goes on writing to a file that has no name any more
        if inode_of(&self.file) != self.inode {
            return Box::pin(async {
                Err(StoreError::new(format!("{} has been removed or replaced", self.file.display())))
            });
        }
        let (kind, changes) = (kind.to_owned(), changes.to_vec());
        on_thread(&self.writer, move |connection| {
            let transaction = connection.transaction_with_behavior(TransactionBehavior::Immediate)?;
            let mut statements = [transaction.prepare_cached(INSERT)?, transaction.prepare_cached(UPDATE)?];
            let write = |Change { key, expected, row }: &Change| {
                let Row { token, state, calls, outbox, alarm, due, expires } = &**row;
                let values = params![kind, &**key, token, state, calls, outbox, alarm, due, expires, expected];
                Ok(statements[usize::from(expected.is_some())].execute(values)? == 1)
            };
            let written = changes.iter().map(write).collect::<rusqlite::Result<_>>()?;
            drop(statements);
            transaction.commit().map(|()| written)
        })
    }

    fn due<'a>(&'a self, kind: &'a str, after: Option<&'a DueRow>, most: usize) -> Pending<'a, DueRows> {
        let (kind, after) = (kind.to_owned(), after.cloned().unwrap_or(DueRow { due: i64::MIN, key: String::new() }));
        on_thread(&self.reader, move |connection| {
            let (now, mut statement) = (now(), connection.prepare_cached(DUE)?);
            let values = params![kind, now, after.due, after.key, most as i64];
            let rows = statement.query_map(values, |row| Ok(DueRow { due: row.get(0)?, key: row.get(1)? }))?;
            Ok(DueRows { now, rows: rows.collect::<rusqlite::Result<_>>()? })
        })
    }

    fn purge<'a>(&'a self, kind: &'a str, most: usize) -> Pending<'a, usize> {
        let kind = kind.to_owned();
        on_thread(&self.writer, move |connection| connection.execute(PURGE, params![kind, now(), most as i64]))
    }
}
