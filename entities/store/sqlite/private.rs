//! Creates the file of a database, so that only its owner can read it.
//!
//! SQLite would create it with the mode 0644. It gives the log, the log's index and the journal the mode of the database.

use std::{fs::OpenOptions, io, path::Path};

use chinwag::actors::extension::Mutex;

/// Closing a file drops every lock that the whole process has on it. So no store may open a file that another is still creating.
static CREATING: Mutex<()> = Mutex::new(());

/// Creates an empty file, which SQLite takes for a new database. An existing file keeps its mode, because several users may share it.
pub(super) fn create(file: &Path) -> io::Result<()> {
    let _creating = CREATING.lock();
    if file.exists() {
        return Ok(());
    }
    let mut options = OpenOptions::new();
    #[cfg(unix)]
    std::os::unix::fs::OpenOptionsExt::mode(&mut options, 0o600);
    // `create_new` would refuse a link to a file that does not exist yet
    options.write(true).create(true).truncate(false).open(file).map(drop)
}
