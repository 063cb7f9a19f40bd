//! Saves the node's state: when, and who waits for it.
//!
//! ```text
//! something changes             wakes the task, which collects all changes of the next 50 ms into one batch
//! a message gets its turn       is marked as begun; the batch with the mark is written at once, and then the message is run
//! the node is told to stop      the state is collected once more, and the groups stay as they are then
//! the node has ended its calls  begins no more messages; those that wait go into the file (`backlog.rs`)
//! the node has finished         the last batch says that nothing is being run any more
//! ```

use std::{
    cell::{Cell, RefCell},
    future::pending,
    io,
    sync::Arc,
    time::Duration,
};

use chinwag_protocol::{
    call::DEFAULT_DEADLINE,
    durable::{Change, LeftRumor, Recorder, Service},
    identity::Gid,
    wire::EncodeError,
};
use tokio::{
    sync::{Mutex, Notify},
    time::{Instant, timeout_at},
};

use crate::{
    limits::load::Fill,
    platform::durable::Storage,
    runtime::{clock::Clock, watch},
};

/// How long a node with a folder still begins the rumors that wait, because it may never be started again. The others are safe in its file.
pub(crate) const WORKING_OFF: Duration =
    Duration::from_millis(chinwag_protocol::lifecycle::STOP_TIME.as_millis() as u64 / 2);

/// How long changes are collected before they are written, unless a message waits. So the file is at most 100 ms behind.
const WRITE_DELAY: Duration = Duration::from_millis(50);

/// The least time between two batches that messages wait for. A guess: a hundred messages at a time share a batch.
const MIN_BATCH_INTERVAL: Duration = Duration::from_millis(5);

/// After how long a write counts as hanging: by then, the calls that wait for it have failed.
const HANG_THRESHOLD: Duration = DEFAULT_DEADLINE;

/// How long the node waits before it tries again to write. A guess.
const RETRY: Duration = Duration::from_secs(1);

/// How long a node waits for the messages that it has begun, counted from when it began no more, unless the time of its drain ends first.
/// It is longer than a shipped function may take.
const FINISH_TIMEOUT: Duration = DEFAULT_DEADLINE.saturating_add(Duration::from_secs(1));

/// How often it looks whether they are finished.
const FINISH_INTERVAL: Duration = Duration::from_millis(5);

/// Collects the changes of the node's state. The flag says that the state is frozen, so that only shared values and gossip count.
type Collect = Box<dyn Fn(&mut Recorder, bool)>;

/// Saves the state of one node.
pub(crate) struct Saving {
    storage: Arc<dyn Storage>,
    pub(super) clock: Clock,
    recorder: RefCell<Recorder>,
    /// `None` before the node has started, and after it has ended.
    collect: RefCell<Option<Collect>>,
    /// How many messages of gossip are being run.
    performing: Cell<u64>,
    /// Records the rumors that are left to the next process.
    leave: RefCell<Option<Box<dyn Fn()>>>,
    /// Since when the node begins no more messages.
    closed: Cell<Option<Instant>>,
    /// How many messages the former process was running when it ended.
    skipped: u64,
    /// The number of the last request to write, and that of the last one that was fulfilled.
    requested: Cell<u64>,
    written: watch::Sender<u64>,
    /// Held during a write: a batch belongs after the one before.
    writing: Mutex<()>,
    changed: Notify,
    hurry: Notify,
    /// Whether the state stays as it is.
    frozen: Cell<bool>,
    is_failing: Cell<bool>,
    /// Whether the write under way has taken too long. Messages still wait for it, because it may succeed.
    is_hanging: Cell<bool>,
    /// Whether the last batch has been written, and the storage is closed.
    has_finished: Cell<bool>,
}

impl Saving {
    pub(crate) fn new(storage: Arc<dyn Storage>, clock: Clock, recorder: Recorder, skipped: u64) -> Saving {
        Saving {
            storage,
            clock,
            recorder: RefCell::new(recorder),
            collect: RefCell::default(),
            performing: Cell::new(0),
            leave: RefCell::default(),
            closed: Cell::new(None),
            skipped,
            requested: Cell::new(0),
            written: watch::Sender::new(0),
            writing: Mutex::default(),
            changed: Notify::new(),
            hurry: Notify::new(),
            frozen: Cell::new(false),
            is_failing: Cell::new(false),
            is_hanging: Cell::new(false),
            has_finished: Cell::new(false),
        }
    }

    /// Sets what collects the changes.
    pub(crate) fn collect_with(&self, collect: impl Fn(&mut Recorder, bool) + 'static) {
        *self.collect.borrow_mut() = Some(Box::new(collect));
    }

    /// Ends with the node: nothing is collected any more.
    pub(crate) fn close(&self) {
        self.collect.borrow_mut().take();
    }

    /// Notes that the state may have changed.
    pub(crate) fn touch(&self) {
        self.changed.notify_one();
    }

    /// Returns a future that resolves when everything is written that has changed until now, or cannot be written.
    pub(crate) fn saved(&self) -> impl Future<Output = ()> + use<> {
        // nobody waits for a disk that takes no changes
        let number = self.requested.get() + u64::from(!self.is_failing.get());
        if number > self.requested.replace(number) {
            self.changed.notify_one();
            self.hurry.notify_one();
        }
        let mut written = self.written.subscribe();
        async move {
            // an error means that the node has ended, and with it the task that waits
            if written.wait_for(|written| *written >= number).await.is_err() {
                pending::<()>().await;
            }
        }
    }

    /// Waits like [`saved`](Saving::saved), but not for a disk that hangs.
    pub(crate) async fn saved_unless_hanging(&self) {
        let saved = self.saved();
        if !self.is_hanging.get() {
            // `store` reports the disk
            let _ = timeout_at(self.clock.after(HANG_THRESHOLD), saved).await;
        }
    }

    /// Whether the last write has failed.
    pub(crate) fn is_failing(&self) -> bool {
        self.is_failing.get()
    }

    /// Collects a part of the state now, which the next batch would not find.
    pub(crate) fn record<T>(&self, collect: impl FnOnce(&mut Recorder) -> T) -> T {
        collect(&mut self.recorder.borrow_mut())
    }

    /// Stores a service that is put permanently.
    pub(crate) fn keep_service(&self, service: &Service) -> Result<(), EncodeError> {
        self.recorder.borrow_mut().put_service(service)
    }

    /// Removes a service that was put permanently, if there is one of this name.
    pub(crate) fn forget_service(&self, gid: &Gid, name: &str) {
        self.recorder.borrow_mut().remove_service(gid, name);
        self.touch();
    }

    /// Counts messages of gossip as being run.
    pub(super) fn performs(&self, count: usize) {
        self.performing.set(self.performing.get() + count as u64);
    }

    /// Counts them no more.
    pub(super) fn performed(&self, count: usize) {
        self.performing.set(self.performing.get() - count as u64);
    }

    /// Returns the rumors that the former process has left.
    pub(crate) fn take_rumors(&self) -> Vec<LeftRumor> {
        self.storage.take_rumors()
    }

    /// Sets what records the rumors that are left to the next process.
    pub(crate) fn leave_with(&self, leave: impl Fn() + 'static) {
        *self.leave.borrow_mut() = Some(Box::new(leave));
    }

    fn leave_rumors(&self) {
        if let Some(leave) = self.leave.borrow().as_ref() {
            leave();
        }
    }

    /// Leaves all messages of gossip that have not begun to the next process, because the node stops.
    pub(crate) fn begin_no_more(&self) {
        self.closed.set(self.closed.get().or_else(|| Some(Instant::now())));
    }

    /// Whether the node begins no more messages of gossip.
    pub(super) fn is_closed(&self) -> bool {
        self.closed.get().is_some()
    }

    /// Collects the state for the last time, because the node stops. The groups then stay as they are, although members leave.
    /// Shared values and the cursors of gossip are saved to the end, because work under way still changes them.
    pub(crate) fn freeze(&self) {
        if !self.is_frozen() {
            self.gather();
            self.frozen.set(true);
            self.touch();
        }
    }

    pub(crate) fn is_frozen(&self) -> bool {
        self.frozen.get()
    }

    fn gather(&self) {
        let mut recorder = self.recorder.borrow_mut();
        if let Some(collect) = self.collect.borrow().as_ref() {
            collect(&mut recorder, self.is_frozen());
        }
        recorder.performing(self.performing.get());
    }

    /// Writes a batch, and says so if the disk hangs.
    async fn store(&self, batch: Arc<[Change]>) -> io::Result<()> {
        let mut writing = self.storage.write(batch);
        if let Ok(outcome) = timeout_at(self.clock.after(HANG_THRESHOLD), &mut writing).await {
            return outcome;
        }
        log::error!(target: "chinwag::data", "the disk has not taken the state of this node for {HANG_THRESHOLD:?}; rumors and writes wait for it");
        self.is_hanging.set(true);
        let outcome = writing.await;
        self.is_hanging.set(false);
        log::info!(target: "chinwag::data", "the disk answers again");
        outcome
    }

    /// Writes what has changed. Returns whether anything was written.
    async fn write(&self) -> bool {
        // a node that stops writes its last batch while another may be under way
        let _writing = self.writing.lock().await;
        let number = self.requested.get();
        self.gather();
        let batch: Arc<[_]> = self.recorder.borrow_mut().take().into();
        let is_empty = batch.is_empty();
        let outcome = if is_empty { Ok(()) } else { self.store(batch.clone()).await };
        match &outcome {
            Ok(()) if is_empty => {}
            Ok(()) => {
                if self.is_failing.replace(false) {
                    log::info!(target: "chinwag::data", "the state of this node is saved again");
                }
            }
            Err(why) => {
                self.recorder.borrow_mut().put_back(batch.to_vec());
                // the actors outlive the storage by a moment
                if !self.is_failing.replace(true) && !self.has_finished.get() {
                    log::error!(
                        target: "chinwag::data", cause:% = why;
                        "the state of this node cannot be saved: {why}; it tries again every second, and runs on meanwhile"
                    );
                }
            }
        }
        // Without a disk, a message is run nevertheless: the node works, but a crash may make it do so twice.
        self.written.send_if_modified(|written| std::mem::replace(written, number.max(*written)) < number);
        outcome.is_ok() && !is_empty
    }

    /// Writes changes for as long as the node lives. `noticed` resolves when something may have changed that does not
    /// [`touch`](Saving::touch).
    pub(crate) async fn run(&self, mut noticed: impl AsyncFnMut()) {
        loop {
            tokio::select! {
                biased;
                () = self.changed.notified() => {}
                () = noticed() => {}
            }
            if self.requested.get() == *self.written.borrow() {
                tokio::select! {
                    biased;
                    () = self.hurry.notified() => {}
                    () = self.clock.sleep(WRITE_DELAY) => {}
                }
            }
            if self.write().await {
                self.clock.sleep(MIN_BATCH_INTERVAL).await;
            } else if self.is_failing.get() {
                self.clock.sleep(RETRY).await;
                self.touch();
            }
        }
    }

    /// Writes the last changes with the rumors that are left, waits for those that are being run, and lets go of the storage.
    pub(crate) async fn finish(&self, time_left: Duration) {
        let end = self.clock.after(time_left);
        self.freeze();
        self.begin_no_more();
        let write = async || {
            self.leave_rumors();
            self.write().await;
        };
        // the process may be killed while it waits
        write().await;
        let has_time = || self.closed.get().is_some_and(|since| self.clock.since(since) < FINISH_TIMEOUT);
        while self.performing.get() > 0 && has_time() && Instant::now() < end {
            self.clock.sleep(FINISH_INTERVAL).await;
            // the node must not wait for a message that its service has refused meanwhile
            self.leave_rumors();
        }
        write().await;
        if self.performing.get() > 0 {
            log::warn!(
                target: "chinwag::data",
                "this node stops while its services have not finished {} messages of gossip; its next process reports them as a gap",
                self.performing.get()
            );
        }
        self.has_finished.set(true);
        self.storage.close().await;
    }

    /// Returns the figures of `status.get("load")`.
    pub(crate) fn load(&self) -> [(&'static str, Fill); 3] {
        let failing = usize::from(self.is_failing.get() || self.is_hanging.get());
        let skipped = usize::try_from(self.skipped).unwrap_or(usize::MAX);
        let waiting = self.recorder.borrow().waiting();
        [
            ("data.failing", Fill::new(failing, 1)),
            ("data.unsaved", Fill::new(waiting, waiting.max(1))),
            ("data.skipped", Fill::new(skipped, skipped.max(1))),
        ]
    }
}
