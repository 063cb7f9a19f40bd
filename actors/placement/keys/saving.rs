//! [`Saver`]: brings the state of one instance to its store.
//!
//! ```text
//! the actor has had a turn   half a second later it is serialized, and that snapshot is wanted if it differs from the last one
//! it calls `save`            the same at once
//! a snapshot is wanted       the writer stores the latest one, and tries again until the store has it
//! ```

use std::{
    cell::{Cell, RefCell},
    collections::BTreeMap,
    panic::{AssertUnwindSafe, catch_unwind},
    rc::Rc,
    sync::Arc,
    time::Duration,
};

use chinwag_protocol::{
    call::{CallError, ErrorKind},
    keys::{Closing, KeyName},
    sync::Mutex,
    value::Text,
};
use tokio::{
    sync::{Notify, oneshot},
    time::{Instant, sleep},
};

use super::store::{KeyRow, SaveError, Snapshot};
use crate::runtime::{backoff::Backoff, turn::KeyTurn};

/// The pauses before a save is tried again. A guess.
const PAUSES: Backoff = Backoff::new(Duration::from_millis(20), Duration::from_millis(400));

/// What the instances of a name have saved, for the node's figures.
#[derive(Default)]
pub(super) struct SaveFigures {
    pub saves: u64,
    pub failed: u64,
    /// The instances that have ended with changes which they could no longer save.
    pub outranked: u64,
    /// The keys whose last saves have failed, and why.
    pub unsaved: BTreeMap<Text, String>,
    /// Why the store has not listed its alarms.
    pub outage: Option<String>,
}

impl SaveFigures {
    pub(super) fn trouble(&self) -> Option<String> {
        let Some((key, why)) = self.unsaved.first_key_value() else { return self.outage.clone() };
        Some(format!("keys with changes that are not saved: {}, such as {:?}: {why}", self.unsaved.len(), key.as_str()))
    }
}

/// Serializes an actor.
pub(super) type WriteJson<A> = fn(&A) -> Result<String, String>;

type Waiter = oneshot::Sender<Result<(), CallError>>;

/// The state of one instance, as far as its store is concerned.
pub(super) struct Saver<A> {
    name: KeyName,
    figures: Arc<Mutex<SaveFigures>>,
    write_json: WriteJson<A>,
    version: u32,
    pub alarm: Cell<Option<Instant>>,
    /// The latest snapshot, or why the actor cannot be serialized.
    wanted: RefCell<Result<Snapshot, String>>,
    /// Whether the store may lack that snapshot.
    is_behind: Cell<bool>,
    /// Set once the state has been deleted or has left, so that later changes do not count.
    is_sealed: Cell<bool>,
    waiters: RefCell<Vec<Waiter>>,
    is_wanted: Notify,
    failure: RefCell<Option<SaveError>>,
    has_tried: Notify,
}

impl<A> Saver<A> {
    /// Creates one for an instance whose row has `stored`.
    pub(super) fn new(
        name: KeyName,
        figures: Arc<Mutex<SaveFigures>>,
        write_json: WriteJson<A>,
        version: u32,
        stored: Snapshot,
    ) -> Saver<A> {
        Saver {
            name,
            figures,
            write_json,
            version,
            alarm: Cell::new(stored.alarm),
            wanted: RefCell::new(Ok(stored)),
            is_behind: Cell::new(false),
            is_sealed: Cell::new(false),
            waiters: RefCell::default(),
            is_wanted: Notify::new(),
            failure: RefCell::default(),
            has_tried: Notify::new(),
        }
    }

    fn to_json(&self, actor: &A) -> Result<Arc<str>, String> {
        // outside the instance's own turn, no tie counts as moving
        let json = KeyTurn::default().within(|| catch_unwind(AssertUnwindSafe(|| (self.write_json)(actor))));
        let json = json.unwrap_or_else(|_| Err("serializing it has panicked".to_owned()));
        json.map(Arc::from).map_err(|why| format!("it cannot be written: {why}"))
    }

    /// Takes a snapshot of the actor, which the writer stores if it has changed.
    pub(super) fn look(&self, actor: &A) {
        if !self.is_sealed.get() {
            let snapshot = |json| Snapshot { state: Some(json), version: self.version, alarm: self.alarm.get() };
            self.want(self.to_json(actor).map(snapshot));
        }
    }

    /// Takes the last snapshot.
    pub(super) fn seal(&self, actor: &A) {
        self.look(actor);
        self.is_sealed.set(true);
    }

    pub(super) fn delete(&self) {
        self.alarm.set(None);
        self.is_sealed.set(true);
        self.want(Ok(Snapshot::default()));
    }

    pub(super) fn is_deleted(&self) -> bool {
        self.is_sealed.get() && self.wanted.borrow().as_ref().is_ok_and(|snapshot| snapshot.state.is_none())
    }

    fn want(&self, snapshot: Result<Snapshot, String>) {
        if *self.wanted.borrow() != snapshot {
            *self.wanted.borrow_mut() = snapshot;
            self.is_behind.set(true);
            self.failure.borrow_mut().take_if(|failure| matches!(failure, SaveError::Refused(_)));
            self.is_wanted.notify_one();
        }
    }

    /// Returns the outcome of a write that begins after this call. It also writes an unchanged state, which shows that the row is still this instance's.
    pub(super) fn confirmation(&self) -> oneshot::Receiver<Result<(), CallError>> {
        let (waiter, confirmed) = oneshot::channel();
        self.waiters.borrow_mut().push(waiter);
        self.is_wanted.notify_one();
        confirmed
    }

    pub(super) fn is_behind(&self) -> bool {
        self.is_behind.get()
    }

    pub(super) fn is_outranked(&self) -> bool {
        matches!(*self.failure.borrow(), Some(SaveError::Outranked))
    }

    /// Returns whether an instance that stopped now could not come back with its state.
    pub(super) fn lacks_store(&self) -> bool {
        self.is_behind() || self.figures.lock().outage.is_some()
    }

    /// Waits until the store has the latest snapshot and nobody waits for it, or a save has failed for which `is_final` holds.
    pub(super) async fn until_saved(&self, is_final: impl Fn(&SaveError) -> bool) -> Result<(), SaveError> {
        while self.is_behind.get() || !self.waiters.borrow().is_empty() {
            if let Some(failure) = self.failure.borrow().clone().filter(&is_final) {
                self.tell_waiters(usize::MAX, &Err(failure.clone()));
                return if self.is_behind.get() { Err(failure) } else { Ok(()) };
            }
            self.has_tried.notified().await;
        }
        Ok(())
    }

    /// Stores each wanted snapshot. Asks the host to close the instance while the row is not its own.
    pub(super) async fn write(self: Rc<Saver<A>>, mut row: Box<dyn KeyRow>, ask_to_close: Rc<dyn Fn(Closing)>) -> ! {
        let mut pauses = PAUSES;
        loop {
            self.is_wanted.notified().await;
            let wanted = self.wanted.borrow().clone();
            let waiters = self.waiters.borrow().len();
            let outcome = match &wanted {
                Ok(snapshot) => row.write(snapshot).await,
                Err(why) => Err(SaveError::Refused(why.clone())),
            };
            let is_latest = *self.wanted.borrow() == wanted;
            self.is_behind.update(|is_behind| !is_latest || is_behind && outcome.is_err());
            self.tell_waiters(waiters, &outcome);
            self.count(&outcome);
            *self.failure.borrow_mut() =
                outcome.clone().err().filter(|failure| is_latest || !matches!(failure, SaveError::Refused(_)));
            self.has_tried.notify_waiters();
            match outcome {
                Ok(()) | Err(SaveError::Refused(_)) => pauses = PAUSES,
                Err(failure) => {
                    match failure {
                        SaveError::Outranked => ask_to_close(Closing::Outranked),
                        SaveError::Edited => ask_to_close(Closing::Idle),
                        SaveError::Refused(_) | SaveError::Failed(_) => {}
                    }
                    sleep(pauses.pause()).await;
                    self.is_wanted.notify_one();
                }
            }
        }
    }

    fn tell_waiters(&self, most: usize, outcome: &Result<(), SaveError>) {
        let error = |why: &SaveError| {
            let kind = match why {
                SaveError::Outranked | SaveError::Edited => ErrorKind::Stopping,
                SaveError::Refused(_) => ErrorKind::BadArgument,
                SaveError::Failed(_) => ErrorKind::Interrupted,
            };
            CallError::new(kind, format!("the save of {} is not confirmed: {why}", self.name))
        };
        let mut waiters = self.waiters.borrow_mut();
        let count = most.min(waiters.len());
        for waiter in waiters.drain(..count) {
            // an error means that the handler does not wait
            let _ = waiter.send(outcome.as_ref().copied().map_err(error));
        }
    }

    fn count(&self, outcome: &Result<(), SaveError>) {
        let mut figures = self.figures.lock();
        match outcome {
            Ok(()) => {
                figures.saves += 1;
                figures.unsaved.remove(&self.name.key);
            }
            Err(SaveError::Outranked | SaveError::Edited) => {}
            Err(why) => {
                figures.failed += 1;
                let is_news = figures.unsaved.is_empty() || matches!(why, SaveError::Refused(_));
                if figures.unsaved.insert(self.name.key.clone(), why.to_string()).is_none() && is_news {
                    log::warn!(target: "chinwag::keys", cause:% = why; "the state of {} is not saved: {why}", self.name);
                }
            }
        }
    }

    /// Counts and logs that the instance ends with changes that it may no longer save.
    pub(super) fn note_outranked(&self) {
        log::warn!(target: "chinwag::keys", "the last changes of {} are not saved: {}", self.name, SaveError::Outranked);
        self.figures.lock().outranked += 1;
    }
}

impl<A> Drop for Saver<A> {
    fn drop(&mut self) {
        self.figures.lock().unsaved.remove(&self.name.key);
    }
}
