//! Saves the node's state: when, and who waits for it.
//!
//! ```text
//! something changes             wakes the task, which collects all changes of the next 50 ms into one batch
//! a message gets its turn       is marked as seen; the batch with the mark is written at once, and then the message is performed
//! the node is told to stop      the state is collected once more, and stays as it is then: what arrives later is not performed
//!                               (messages that wait can still get their turn for a second, and are then added to it)
//! the node has finished         the last batch says that nothing is being performed any more
//! ```

use std::{
    cell::{Cell, RefCell},
    future::pending,
    rc::Rc,
    sync::Arc,
    time::Duration,
};

use chinwag_protocol::{
    call::DEFAULT_DEADLINE,
    durable::{Recorder, Service},
    identity::Gid,
    wire::EncodeError,
};
use tokio::{
    sync::{Mutex, Notify, watch},
    time::Instant,
};

use crate::{limits::load::Fill, platform::durable::Storage, runtime::clock::Clock};

/// How long changes are collected before they are written, unless a message waits. So the file is at most 100 ms behind.
const CALM: Duration = Duration::from_millis(50);

/// The least time between two batches that messages wait for. A guess: a hundred messages at a time share a batch.
const PACE: Duration = Duration::from_millis(5);

/// How long the node waits before it tries again to write. A guess.
const RETRY: Duration = Duration::from_secs(1);

/// How long a node that stops still begins messages of gossip that wait. A guess: thousands of usual ones take less.
const GRACE: Duration = Duration::from_secs(1);

/// How long it waits for the messages that it has begun: until the last of their calls has to be over.
const FINISH: Duration = GRACE.saturating_add(DEFAULT_DEADLINE);

/// How often it looks whether they are finished.
const FINISH_INTERVAL: Duration = Duration::from_millis(5);

/// Collects the changes of the node's state.
type Collect = Box<dyn Fn(&mut Recorder)>;

/// Saves the state of one node.
pub(crate) struct Saving {
    storage: Arc<dyn Storage>,
    clock: Clock,
    recorder: RefCell<Recorder>,
    /// `None` before the node has started, and after it has ended.
    collect: RefCell<Option<Collect>>,
    /// How many messages of gossip are being performed.
    performing: Cell<u64>,
    /// How many messages have not had their turn, and are not stored as seen.
    postponed: Cell<u64>,
    /// How many messages the former process was performing when it ended.
    skipped: u64,
    /// The number of the last request to write, and that of the last one that was fulfilled.
    requested: Cell<u64>,
    written: watch::Sender<u64>,
    /// Held during a write: a batch belongs after the one before.
    writing: Mutex<()>,
    changed: Notify,
    hurry: Notify,
    /// Since when the state stays as it is.
    frozen: Cell<Option<Instant>>,
    is_failing: Cell<bool>,
}

/// A message of gossip that is being performed.
pub(crate) struct Performing(Rc<Saving>);

impl Drop for Performing {
    fn drop(&mut self) {
        self.0.performing.set(self.0.performing.get() - 1);
        if self.0.performing.get() == 0 {
            self.0.touch();
        }
    }
}

impl Saving {
    pub(crate) fn new(storage: Arc<dyn Storage>, clock: Clock, recorder: Recorder, skipped: u64) -> Saving {
        Saving {
            storage,
            clock,
            recorder: RefCell::new(recorder),
            collect: RefCell::default(),
            performing: Cell::new(0),
            postponed: Cell::new(0),
            skipped,
            requested: Cell::new(0),
            written: watch::Sender::new(0),
            writing: Mutex::default(),
            changed: Notify::new(),
            hurry: Notify::new(),
            frozen: Cell::new(None),
            is_failing: Cell::new(false),
        }
    }

    /// Sets what collects the changes.
    pub(crate) fn collect_with(&self, collect: impl Fn(&mut Recorder) + 'static) {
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

    /// Whether the last write has failed.
    pub(crate) fn is_failing(&self) -> bool {
        self.is_failing.get()
    }

    /// Collects a part of the state now, which the next batch would not find.
    pub(crate) fn record(&self, collect: impl FnOnce(&mut Recorder)) {
        collect(&mut self.recorder.borrow_mut());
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

    /// Counts a message of gossip as being performed.
    pub(crate) fn perform(self: &Rc<Saving>) -> Performing {
        self.performing.set(self.performing.get() + 1);
        Performing(self.clone())
    }

    /// Counts a message of gossip as waiting for its turn.
    pub(crate) fn postpone(&self) {
        self.postponed.set(self.postponed.get() + 1);
    }

    /// Counts a message that has waited as being performed. Returns `None` if the node would end before it.
    pub(crate) fn resume(self: &Rc<Saving>) -> Option<Performing> {
        self.is_within(GRACE).then(|| {
            self.postponed.set(self.postponed.get() - 1);
            self.perform()
        })
    }

    /// Whether the node runs, or was told to stop less than this time ago.
    fn is_within(&self, time: Duration) -> bool {
        self.frozen.get().is_none_or(|since| self.clock.since(since) < time)
    }

    /// Collects the state for the last time, because the node stops. The groups then stay as they are, although members leave, and
    /// messages that arrive later count as missed.
    pub(crate) fn freeze(&self) {
        if !self.is_frozen() {
            self.gather();
            self.frozen.set(Some(Instant::now()));
            self.touch();
        }
    }

    pub(crate) fn is_frozen(&self) -> bool {
        self.frozen.get().is_some()
    }

    fn gather(&self) {
        let mut recorder = self.recorder.borrow_mut();
        if let Some(collect) = self.collect.borrow().as_ref().filter(|_| !self.is_frozen()) {
            collect(&mut recorder);
        }
        recorder.performing(self.performing.get());
    }

    /// Writes what has changed. Returns whether anything was written.
    async fn write(&self) -> bool {
        // a node that stops writes its last batch while another may be under way
        let _writing = self.writing.lock().await;
        let number = self.requested.get();
        self.gather();
        let batch: Arc<[_]> = self.recorder.borrow_mut().take().into();
        let is_empty = batch.is_empty();
        let outcome = if is_empty { Ok(()) } else { self.storage.write(batch.clone()).await };
        match &outcome {
            Ok(()) if is_empty => {}
            Ok(()) => {
                if self.is_failing.replace(false) {
                    log::info!(target: "chinwag::data", "the state of this node is saved again");
                }
            }
            Err(why) => {
                self.recorder.borrow_mut().put_back(batch.to_vec());
                if !self.is_failing.replace(true) {
                    log::error!(
                        target: "chinwag::data", cause:% = why;
                        "the state of this node cannot be saved: {why}; it tries again every second, and runs on meanwhile"
                    );
                }
            }
        }
        // Without a disk, a message is performed nevertheless: the node works, but a crash may make it do so twice.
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
                    () = self.clock.sleep(CALM) => {}
                }
            }
            if self.write().await {
                self.clock.sleep(PACE).await;
            } else if self.is_failing.get() {
                self.clock.sleep(RETRY).await;
                self.touch();
            }
        }
    }

    /// Waits for the messages of gossip that are being performed, writes the last changes, and lets go of the storage.
    pub(crate) async fn finish(&self) {
        self.freeze();
        // the time that the node has spent draining counts
        while (self.performing.get() > 0 && self.is_within(FINISH))
            || (self.postponed.get() > 0 && self.is_within(GRACE))
        {
            self.clock.sleep(FINISH_INTERVAL).await;
        }
        if self.postponed.get() > 0 {
            log::warn!(
                target: "chinwag::data",
                "this node stops while {} messages of gossip wait; after a restart it performs those that its peers still hold",
                self.postponed.get()
            );
        }
        self.write().await;
        self.storage.close().await;
    }

    /// Returns the figures of `status.get("load")`.
    pub(crate) fn load(&self) -> [(&'static str, Fill); 3] {
        let (failing, skipped) =
            (usize::from(self.is_failing.get()), usize::try_from(self.skipped).unwrap_or(usize::MAX));
        let waiting = self.recorder.borrow().waiting();
        [
            ("data.failing", Fill::new(failing, 1)),
            ("data.unsaved", Fill::new(waiting, waiting.max(1))),
            ("data.skipped", Fill::new(skipped, skipped.max(1))),
        ]
    }
}
