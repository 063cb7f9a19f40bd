//! The thread that writes a node's state.

use std::{
    collections::BTreeMap,
    fs::{File, OpenOptions, TryLockError},
    io,
    path::Path,
    sync::{Arc, mpsc},
    time::{Duration, SystemTime, UNIX_EPOCH},
};

use chinwag_actors::durable::{Durable, Storage, StorageFuture, StoredHistory};
use chinwag_protocol::{
    durable::{Change, Entries, LeftRumor, Memory, read_rosters, read_rumors, read_values},
    identity::{Gid, NodeAddr},
    roster::StoredRoster,
    sync::Mutex,
    values::Saved,
};
use tokio::sync::oneshot;

use super::folder::{DataError, DataFolder};
use crate::{
    private,
    replace::{check_folder, create_folder},
};

/// The stack of the thread, in bytes. Reading a state nests as deeply as a message may.
const STACK: usize = 2 << 20;

/// How often a thread without work checks that the state file is still there. A guess.
const CHECK_INTERVAL: Duration = Duration::from_secs(2);

/// What the thread is told to do.
enum Job {
    Write(Arc<[Change]>, oneshot::Sender<io::Result<()>>),
    Close(oneshot::Sender<()>),
}

/// Passes changes to the thread.
struct Writer {
    jobs: mpsc::Sender<Job>,
    rumors: Mutex<Vec<LeftRumor>>,
    history: Mutex<StoredHistory>,
}

impl Storage for Writer {
    fn write(&self, changes: Arc<[Change]>) -> StorageFuture<io::Result<()>> {
        let (say, written) = oneshot::channel();
        let ended = || io::Error::other("the thread that writes has ended");
        let sent = self.jobs.send(Job::Write(changes, say));
        Box::pin(async move {
            sent.map_err(|_| ended())?;
            written.await.unwrap_or_else(|_| Err(ended()))
        })
    }

    fn take_rumors(&self) -> Vec<LeftRumor> {
        std::mem::take(&mut self.rumors.lock())
    }

    fn take_history(&self) -> StoredHistory {
        std::mem::take(&mut self.history.lock())
    }

    fn close(&self) -> StorageFuture<()> {
        let (say, closed) = oneshot::channel();
        // an error means that the thread has ended
        let _ = self.jobs.send(Job::Close(say));
        Box::pin(async move {
            let _ = closed.await;
        })
    }
}

/// Opens the folder for the state of a node, and starts the thread that writes there. Returns what the former process has left, and
/// the life of this one.
///
/// # Errors
/// [`DataError`] if another node uses the folder, or if the state cannot be read.
pub(crate) fn open(folder: &Path, me: &NodeAddr) -> Result<(Durable, u64), DataError> {
    let now = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default();
    let now_in_millis = u64::try_from(now.as_millis()).unwrap_or(u64::MAX);
    let folder = folder.to_owned();
    let me = me.clone();
    let path = folder.clone();
    let failed = |why| DataError::Folder { folder: path.clone(), why };
    let (say, opened) = mpsc::channel();
    let (send, jobs) = mpsc::channel();
    let run = move || {
        let lock = match lock_file(&folder) {
            Ok(lock) => lock,
            Err(why) => {
                let _ = say.send(Err(why));
                return;
            }
        };
        let (folder, found) = match begin(&folder, &me, now_in_millis) {
            Ok(begun) => begun,
            Err(why) => {
                let _ = say.send(Err(why));
                return;
            }
        };
        // an error means that the node is not started after all
        let _ = say.send(Ok(found));
        let closed = write(folder, &jobs);
        drop(lock);
        // the task that waits for this can open the folder again
        drop(closed);
    };
    let thread = std::thread::Builder::new().name("chinwag-data".to_owned()).stack_size(STACK);
    thread.spawn(run).map_err(failed)?;
    let FormerState { memory, values, rumors, history, life } =
        opened.recv().map_err(|_| failed(io::Error::other("the thread that reads it has ended")))??;
    let epoch = i64::try_from(now.as_micros()).unwrap_or(i64::MAX);
    let storage = Arc::new(Writer { jobs: send, rumors: Mutex::new(rumors), history: Mutex::new(history) });
    Ok((Durable { memory, values, epoch, storage }, life))
}

/// The file in the folder that a node locks.
const LOCK: &str = "lock";

/// Keeps other nodes away from a folder until it is dropped.
struct FolderLock(File);

impl Drop for FolderLock {
    fn drop(&mut self) {
        // Closing is not enough, because a child process shares the file until it has started its program.
        let _ = self.0.unlock();
    }
}

/// Opens and locks the file that keeps other nodes away.
fn lock_file(folder: &Path) -> Result<FolderLock, DataError> {
    let opened = create_folder(folder).and_then(|()| {
        let path = folder.join(LOCK);
        // a user who can read it can take the lock
        private::tighten(&path);
        let created = private::file_options().write(true).create(true).truncate(false).open(&path);
        // on a disk that takes no changes, the lock of an earlier start will do
        created.or_else(|why| OpenOptions::new().read(true).open(&path).map_err(|_| why))
    });
    let failed = |why| DataError::Folder { folder: folder.to_owned(), why };
    let file = opened.map_err(failed)?;
    match file.try_lock() {
        Ok(()) => Ok(FolderLock(file)),
        Err(TryLockError::WouldBlock) => Err(DataError::InUse(folder.to_owned())),
        Err(TryLockError::Error(why)) => Err(failed(why)),
    }
}

/// What the former process has left, and the life of this one.
struct FormerState {
    memory: Memory,
    values: BTreeMap<Gid, Saved>,
    rumors: Vec<LeftRumor>,
    history: StoredHistory,
    life: u64,
}

/// The parts of a state file.
struct StoredState {
    memory: Memory,
    values: BTreeMap<Gid, Saved>,
    rosters: BTreeMap<Gid, StoredRoster>,
    rumors: Vec<LeftRumor>,
}

fn read_state(folder: &DataFolder, entries: &Entries, me: &NodeAddr) -> Result<StoredState, DataError> {
    let unreadable = |why| DataError::Unreadable { file: folder.state(), why };
    let memory = Memory::read(entries).map_err(unreadable)?;
    let values = read_values(entries).map_err(unreadable)?;
    let rosters = read_rosters(entries).map_err(unreadable)?;
    let rumors = read_rumors(entries).map_err(unreadable)?;
    if let Some(owner) = memory.node.as_ref().filter(|owner| !owner.is_same_node(me)) {
        let owner = Box::new(owner.clone());
        let me = Box::new(me.bare());
        return Err(DataError::OfAnother { file: folder.state(), owner, me });
    }
    Ok(StoredState { memory, values, rosters, rumors })
}

/// Makes the checks of [`open`] without the lock, and checks that the node can save. It writes nothing.
pub(crate) fn check(path: &Path, me: &NodeAddr) -> Result<(), DataError> {
    let (folder, entries) = DataFolder::open(path)?;
    read_state(&folder, &entries, me)?;
    let failed = |why| DataError::Folder { folder: path.to_owned(), why };
    match File::open(path.join(LOCK)) {
        Err(why) if why.kind() != io::ErrorKind::NotFound => return Err(failed(why)),
        _ => {}
    }
    // a node that has a state would start without this, but save nothing
    check_folder(path).map_err(failed)
}

/// Reads the state, and reserves the life of the process that begins.
fn begin(path: &Path, me: &NodeAddr, now: u64) -> Result<(DataFolder, FormerState), DataError> {
    DataFolder::tighten(path);
    let (mut folder, mut entries) = DataFolder::open(path)?;
    let StoredState { mut memory, values, rosters, rumors } = read_state(&folder, &entries, me)?;
    let written_at = modification_time(&folder.state());
    let is_new = memory.node.is_none();
    let reserved = memory.life;
    let life = memory.begin(&mut entries, me, now);
    let history = StoredHistory { written_at, ..StoredHistory::new(rosters, &entries) };
    if let Err(why) = folder.replace(&entries) {
        if is_new {
            return Err(DataError::Folder { folder: path.to_owned(), why });
        }
        log::error!(
            target: "chinwag::data", cause:% = why;
            "the state of this node in {} was read and cannot be saved: {why}; the node runs on and tries again",
            path.display()
        );
        // the first batch reserves the life
        memory.life = reserved;
    }
    Ok((folder, FormerState { memory, values, rumors, history, life }))
}

/// Returns when a file was last written, in microseconds since 1970.
fn modification_time(file: &Path) -> Option<u64> {
    let modified = file.metadata().ok()?.modified().ok()?;
    modified.duration_since(UNIX_EPOCH).ok()?.as_micros().try_into().ok()
}

/// Writes until the node has ended. Returns the sender that is dropped once the folder is free.
fn write(mut folder: DataFolder, jobs: &mpsc::Receiver<Job>) -> Option<oneshot::Sender<()>> {
    loop {
        let job = match jobs.recv_timeout(CHECK_INTERVAL) {
            Ok(job) => job,
            Err(mpsc::RecvTimeoutError::Timeout) => {
                folder.check_at_rest();
                continue;
            }
            Err(mpsc::RecvTimeoutError::Disconnected) => return None,
        };
        match job {
            // an error means that nobody waits
            Job::Write(changes, say) => drop(say.send(folder.write(&changes))),
            Job::Close(say) => {
                if let Err(why) = folder.restore_if_removed() {
                    log::error!(target: "chinwag::data", cause:% = why; "the state of this node was removed, and is lost: {why}");
                }
                return Some(say);
            }
        }
    }
}
