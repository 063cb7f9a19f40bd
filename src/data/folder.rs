//! The files of a node's state: reading, adding, and replacing.

use std::{
    fs::{File, Metadata},
    io::{self, Read as _, Seek as _, SeekFrom, Write as _},
    path::{Path, PathBuf},
};

use chinwag_protocol::{
    durable::{self, Change, Contents, Entries, FileError},
    identity::NodeAddr,
};

use crate::{
    private,
    replace::{create_folder, replace_file},
};

/// The file with the state, and the one that replaces it.
const STATE: &str = "state";
const NEW_STATE: &str = "state.new";

/// The file is compacted when it reaches this multiple of its length after the last compaction.
const MAX_GROWTH: u64 = 3;

/// A file below this size is not worth compacting. A guess: it is read in a millisecond.
const MIN_COMPACTION_BYTES: u64 = 256 << 10;

/// Why a node cannot use a folder for its state.
///
/// ```
/// use chinwag::{DataError, Node, StartError};
/// # tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap().block_on(async {
/// # let folder = std::env::temp_dir().join(format!("chinwag-doc-in-use-{}", std::process::id()));
/// let node = Node::builder().port(0).data_dir(&folder).start().await?;
/// let other = Node::builder().port(0).data_dir(&folder).start().await;
/// assert!(matches!(other, Err(StartError::Data(DataError::InUse(_)))));
/// # node.stop().await;
/// # std::fs::remove_dir_all(folder)?;
/// # Ok::<(), Box<dyn std::error::Error>>(()) }).unwrap();
/// ```
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum DataError {
    /// The folder cannot be created, read or written.
    #[error("the folder {} for the state of the node cannot be used: {why}", folder.display())]
    Folder {
        /// The folder.
        folder: PathBuf,
        /// The reason.
        #[source]
        why: io::Error,
    },
    /// Another node uses the folder.
    #[error("another node uses the folder {}; give each node its own --data-dir", .0.display())]
    InUse(PathBuf),
    /// The file cannot be read as the state of a node.
    #[error(
        "the state of the node in {} cannot be read: {why}; move it away, and the node begins as a new one; an \
         older copy could make it perform rumors twice",
        file.display()
    )]
    Unreadable {
        /// The file.
        file: PathBuf,
        /// The reason.
        #[source]
        why: FileError,
    },
    /// The file is that of another node.
    #[error("{} holds the state of the node {owner}, not of {me}; start the node at that address, or with another --data-dir", file.display())]
    OfAnother {
        /// The file.
        file: PathBuf,
        /// The node that it belongs to.
        owner: Box<NodeAddr>,
        /// The node that was started.
        me: Box<NodeAddr>,
    },
}

/// The files of a node's state.
pub(super) struct DataFolder {
    path: PathBuf,
    /// The open file, or `None` until the first change. If somebody deletes the file, this handle can still read the state.
    file: Option<File>,
    /// Whether the last write has failed. Nobody knows what the file holds then, so it is replaced.
    has_failed: bool,
    /// The length of the file up to the end of the last whole batch.
    length: u64,
    /// The length of the file after the last compaction.
    compacted_length: u64,
}

impl DataFolder {
    /// Opens the folder, and reads the state if there is one. The caller holds the lock of the folder.
    pub(super) fn open(path: &Path) -> Result<(DataFolder, Entries), DataError> {
        let folder =
            DataFolder { path: path.to_owned(), file: None, has_failed: false, length: 0, compacted_length: 0 };
        let entries = match folder.read() {
            Ok(contents) => contents?.entries,
            Err(why) if why.kind() == io::ErrorKind::NotFound => Entries::new(),
            Err(why) => return Err(DataError::Folder { folder: path.to_owned(), why }),
        };
        Ok((folder, entries))
    }

    /// Closes the files of the state to other users. A start also replaces them, but not on a full disk.
    pub(super) fn tighten(path: &Path) {
        for name in [STATE, NEW_STATE] {
            private::tighten(&path.join(name));
        }
    }

    /// Returns the path of the state file.
    pub(super) fn state(&self) -> PathBuf {
        self.path.join(STATE)
    }

    /// Reads the file. The outer error is a failure of I/O, and the inner one means that the contents are invalid.
    fn read(&self) -> io::Result<Result<Contents, DataError>> {
        Ok(self.parse(&std::fs::read(self.state())?))
    }

    fn parse(&self, bytes: &[u8]) -> Result<Contents, DataError> {
        durable::read(bytes).map_err(|why| DataError::Unreadable { file: self.state(), why })
    }

    /// Replaces the file by one with these entries.
    pub(super) fn replace(&mut self, entries: &Entries) -> io::Result<()> {
        let bytes = durable::create(entries);
        let file = replace_file(&self.state(), &self.path.join(NEW_STATE), &bytes)?;
        self.file = Some(file);
        self.length = bytes.len() as u64;
        self.compacted_length = bytes.len() as u64;
        Ok(())
    }

    /// Makes changes as a whole or not at all.
    pub(super) fn write(&mut self, changes: &[Change]) -> io::Result<()> {
        let written = match &mut self.file {
            Some(file)
                if !self.has_failed && self.length < MIN_COMPACTION_BYTES.max(MAX_GROWTH * self.compacted_length) =>
            {
                let batch = durable::append(self.length, changes);
                // after a failure, a part of a batch may follow the last whole one
                let wrote = file.seek(SeekFrom::Start(self.length)).and_then(|_| file.write_all(&batch));
                wrote.and_then(|()| file.sync_data()).map(|()| self.length += batch.len() as u64)
            }
            _ => self.rewrite(changes),
        };
        let written = written.and_then(|()| self.restore_if_removed());
        self.has_failed = written.is_err();
        written
    }

    /// Returns the open file if it is no longer the one in the folder.
    fn displaced(&self) -> io::Result<Option<&File>> {
        let Some(file) = &self.file else { return Ok(None) };
        match self.state().metadata() {
            Ok(found) => Ok((!is_same_file(&found, &file.metadata()?)).then_some(file)),
            Err(why) if why.kind() == io::ErrorKind::NotFound => Ok(Some(file)),
            Err(why) => Err(why),
        }
    }

    /// Writes the file again if it was removed or replaced, as by a cleaner of old files or a tool that synchronizes folders.
    pub(super) fn restore_if_removed(&mut self) -> io::Result<()> {
        if self.displaced()?.is_none() { Ok(()) } else { self.rewrite(&[]) }
    }

    /// Restores a removed file while nothing is written. After a failure, the next write tries again, and reports its result.
    pub(super) fn check_at_rest(&mut self) {
        if self.has_failed || self.file.is_none() {
            return;
        }
        if let Err(why) = self.restore_if_removed() {
            log::error!(target: "chinwag::data", cause:% = why; "{} cannot be written again: {why}", self.state().display());
            self.has_failed = true;
        }
    }

    /// Compacts the file: applies the changes, and writes only the latest value of each entry.
    fn rewrite(&mut self, changes: &[Change]) -> io::Result<()> {
        let contents = match self.displaced()? {
            Some(mut file) => {
                log::warn!(target: "chinwag::data", "{} was removed or replaced, and is written again", self.state().display());
                create_folder(&self.path)?;
                let mut bytes = Vec::new();
                file.rewind()?;
                file.read_to_end(&mut bytes)?;
                self.parse(&bytes)
            }
            None => self.read()?,
        };
        let mut entries = contents.map_err(|why| io::Error::new(io::ErrorKind::InvalidData, why.to_string()))?.entries;
        durable::apply(changes, &mut entries);
        self.replace(&entries)
    }
}

#[cfg(unix)]
fn is_same_file(one: &Metadata, other: &Metadata) -> bool {
    use std::os::unix::fs::MetadataExt as _;
    one.dev() == other.dev() && one.ino() == other.ino()
}

/// Stable Rust has no ids of files here. A copy shows once the node has appended to its own file.
#[cfg(not(unix))]
fn is_same_file(one: &Metadata, other: &Metadata) -> bool {
    one.len() == other.len()
}
