//! [`Sharing`]: how processes prove that they have one database, with one log and the same locks.
//!
//! Two containers can see the same inode and boot id, and still have a copy each. They can also have the same file, and a log each. So a
//! process locks a second file, which lies beside the log:
//!
//! ```text
//! nobody else has a lock -> write a random number into the file
//! in any case            -> take a shared lock, read the number, and keep the lock
//! ```
//!
//! Two processes thus have the same number only if one has seen the lock of the other, and has read what was written under it. A process
//! with a copy sees no lock, and draws a number of its own. The proof writes nothing to the database, which a second log would damage.
//! The file is never removed, because two processes could then lock different ones.

use std::{
    path::{Path, PathBuf},
    time::Duration,
};

use chinwag::actors::extension::mix;
use rusqlite::{Connection, ErrorCode, OpenFlags, TransactionBehavior};

const DRAW: &str = "
    BEGIN EXCLUSIVE;
    CREATE TABLE IF NOT EXISTS sharing (number INTEGER NOT NULL);
    DELETE FROM sharing;
    INSERT INTO sharing VALUES (random());
    COMMIT";

/// The proof of one process, which lasts until this is dropped.
pub(super) struct Sharing {
    /// The number, and a hash of the inodes of the log and its index. These differ if somebody has removed a file that is in use.
    pub place: [u64; 2],
    _lock: Connection,
}

impl Sharing {
    /// Joins the processes that use a database.
    pub(super) fn join(database: &mut Connection, file: &Path) -> rusqlite::Result<Sharing> {
        // Processes take turns. Otherwise two could keep each other from drawing, and both read the number of a copy.
        let _turn = database.transaction_with_behavior(TransactionBehavior::Immediate)?;
        let path = beside(file, "-hosts");
        let is_new = !path.exists();
        let lock = Connection::open_with_flags(&path, OpenFlags::default() - OpenFlags::SQLITE_OPEN_URI)?;
        if is_new {
            copy_rights(file, &path);
        }
        lock.busy_timeout(Duration::ZERO)?;
        match lock.execute_batch(DRAW) {
            // `BEGIN` has failed, so others hold the lock
            Err(why) if why.sqlite_error_code() == Some(ErrorCode::DatabaseBusy) && lock.is_autocommit() => {}
            drawn => drawn?,
        }
        lock.execute_batch("BEGIN")?;
        let number: i64 = lock.query_row("SELECT number FROM sharing", [], |row| row.get(0))?;
        let add = |hash, end| mix(hash ^ inode_of(&beside(file, end)).unwrap_or(0));
        Ok(Sharing { place: [number as u64, ["-wal", "-shm"].into_iter().fold(0, add)], _lock: lock })
    }
}

/// Returns the path of a file that belongs to a database. SQLite follows links for these.
pub(super) fn beside(file: &Path, end: &str) -> PathBuf {
    let mut path = file.canonicalize().unwrap_or_else(|_| file.to_owned()).into_os_string();
    path.push(end);
    path.into()
}

pub(super) fn inode_of(file: &Path) -> Option<u64> {
    #[cfg(unix)]
    return file.metadata().ok().map(|file| std::os::unix::fs::MetadataExt::ino(&file));
    #[cfg(not(unix))]
    return file.exists().then_some(0);
}

/// Lets those write a file who may write the database, as SQLite does for its log.
fn copy_rights(database: &Path, file: &Path) {
    let Ok(rights) = database.metadata() else { return };
    // errors mean that the file system has no rights, or that this user may not give a file away
    let _ = std::fs::set_permissions(file, rights.permissions());
    #[cfg(unix)]
    {
        use std::os::unix::fs::{MetadataExt, chown};
        let _ = chown(file, Some(rights.uid()), Some(rights.gid())).or_else(|_| chown(file, None, Some(rights.gid())));
    }
}
