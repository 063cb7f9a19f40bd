//! [`RumorBacklog`]: the rumors that a node with a folder for its state has accepted and not finished.
//!
//! ```text
//! unstored --- has its turn ---> at risk --- its service has room ---> running ---> ended
//!    |                            |   ^
//!    |   its stay or node ends,   v   | has its turn again, perhaps in the next process
//!    '-- or its service is down --> in the file
//! ```
//!
//! After a crash, the next process fetches an unstored rumor from its peers, reports one at risk as a gap, and runs one in the file. A
//! message that its service has refused has not begun.

use std::{
    cell::{Cell, RefCell},
    collections::{BTreeMap, BTreeSet},
    rc::Rc,
    time::Duration,
};

use chinwag_protocol::{
    call::CallError,
    clock::HybridTime,
    durable::{LeftRumor, Purpose},
    identity::{Gid, Nid, NodeAddr},
    peer::Shared,
    release_if_empty,
    rumor::{Id, Intake, Rumor, Size, Urgency},
    value::Text,
};
use tokio::{
    sync::{Mutex, Notify},
    time::{Instant, timeout_at},
};

use super::saving::Saving;
use crate::runtime::errors::stopping;

/// What the [ledger](chinwag_protocol::rumor::Ledger) of a group has to learn before the next batch is written.
pub(crate) struct RumorStep {
    pub gid: Gid,
    pub id: Id<Nid>,
    pub kind: StepKind,
    pub messages: u64,
}

#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum StepKind {
    Begin,
    Finish,
}

/// The rumors that a node has accepted and not finished.
pub(crate) struct RumorBacklog {
    saving: Rc<Saving>,
    me: NodeAddr,
    /// By the order of their acceptance.
    waiting: RefCell<BTreeMap<u64, Rc<BacklogRumor>>>,
    last_number: Cell<u64>,
    services: RefCell<BTreeMap<Text, Rc<ServiceBacklog>>>,
    steps: RefCell<Vec<RumorStep>>,
}

struct BacklogRumor {
    number: u64,
    gid: Gid,
    id: Id<Nid>,
    message: Shared,
    count: usize,
    begun: Cell<usize>,
    storage: Cell<RumorStorage>,
    /// How often it has been put at risk, and which of these times is on the disk.
    risks: Cell<u64>,
    written_risk: Cell<u64>,
    /// How many of its messages a crash would lose.
    at_risk: Cell<usize>,
    /// The indices of the messages that were begun, and that their service has refused.
    refused: RefCell<BTreeSet<usize>>,
}

/// What the file says of the messages of a rumor that have yet to begin.
#[derive(Clone, Copy, PartialEq, Eq)]
enum RumorStorage {
    Unstored,
    AtRisk,
    /// The next process runs those from this index on.
    InFile {
        first: usize,
    },
}

impl BacklogRumor {
    fn is_stored_at_risk(&self) -> bool {
        self.storage.get() == RumorStorage::AtRisk && self.written_risk.get() == self.risks.get()
    }

    fn rest(&self) -> usize {
        self.count.saturating_sub(self.begun.get())
    }

    /// Returns the index from which none of its messages has run.
    fn first_to_leave(&self) -> usize {
        let refused = self.refused.borrow();
        (0..self.begun.get()).rev().take_while(|index| refused.contains(index)).last().unwrap_or(self.begun.get())
    }
}

/// What the rumors for one service share.
#[derive(Default)]
struct ServiceBacklog {
    intake: RefCell<Intake>,
    /// Held by the rumor that waits for room, so that origins take turns.
    turn: Mutex<()>,
    freed: Notify,
}

impl RumorBacklog {
    /// Creates the backlog of the node `me`, whose file has rumors up to this number.
    pub(crate) fn new(saving: Rc<Saving>, me: NodeAddr, last_number: u64) -> RumorBacklog {
        RumorBacklog {
            saving,
            me,
            waiting: Default::default(),
            last_number: Cell::new(last_number),
            services: Default::default(),
            steps: Default::default(),
        }
    }

    /// Returns a number that no rumor in the file has.
    pub(crate) fn next_number(&self) -> u64 {
        self.last_number.set(self.last_number.get() + 1);
        self.last_number.get()
    }

    /// Accepts a rumor. `left` is its number and how many of its messages have begun, if the former process has left it.
    pub(crate) fn accept(
        self: &Rc<RumorBacklog>,
        gid: &Gid,
        id: Id<Nid>,
        message: Shared,
        left: Option<(u64, usize)>,
    ) -> Rc<BacklogEntry> {
        let (number, begun) = left.unwrap_or_else(|| (self.next_number(), 0));
        let (name, _, count) = message.calls();
        let service = self.services.borrow_mut().entry(name.into()).or_default().clone();
        let count = count as usize;
        let waiting = Rc::new(BacklogRumor {
            number,
            gid: gid.clone(),
            id,
            message,
            count,
            begun: Cell::new(begun),
            storage: Cell::new(if left.is_some() {
                RumorStorage::InFile { first: begun }
            } else {
                RumorStorage::Unstored
            }),
            risks: Cell::new(0),
            written_risk: Cell::new(0),
            at_risk: Cell::new(0),
            refused: RefCell::default(),
        });
        self.waiting.borrow_mut().insert(number, waiting.clone());
        Rc::new(BacklogEntry { backlog: self.clone(), waiting, service })
    }

    /// Takes the steps since the last call.
    pub(crate) fn take_steps(&self) -> Vec<RumorStep> {
        self.steps.take()
    }

    fn note_step(&self, rumor: &BacklogRumor, kind: StepKind, messages: usize) {
        let messages = messages as u64;
        let mut steps = self.steps.borrow_mut();
        match steps.last_mut() {
            Some(last) if last.kind == kind && last.id == rumor.id && last.gid == rumor.gid => {
                last.messages += messages
            }
            _ => steps.push(RumorStep { gid: rumor.gid.clone(), id: rumor.id.clone(), kind, messages }),
        }
        self.saving.touch();
    }

    fn put_at_risk(&self, rumor: &BacklogRumor, messages: usize) {
        rumor.at_risk.set(rumor.at_risk.get() + messages);
        self.saving.performs(messages);
        self.note_step(rumor, StepKind::Begin, messages);
    }

    fn end_risk(&self, rumor: &BacklogRumor, messages: usize) {
        let messages = messages.min(rumor.at_risk.get());
        if messages > 0 {
            rumor.at_risk.set(rumor.at_risk.get() - messages);
            self.saving.performed(messages);
            self.note_step(rumor, StepKind::Finish, messages);
        }
    }

    /// Writes the rumors into the file that have not begun, because the node stops. Returns how many have changed there.
    pub(crate) fn leave(&self) -> usize {
        self.waiting.borrow().values().filter(|rumor| self.put_in_file(rumor)).count()
    }

    /// Writes the rumors of a group into the file that have yet to have their turn.
    pub(crate) fn save_unstored(&self, gid: &Gid) {
        for rumor in self.waiting.borrow().values() {
            if rumor.gid == *gid && rumor.storage.get() == RumorStorage::Unstored {
                self.put_in_file(rumor);
            }
        }
    }

    /// Writes the messages of a rumor into the file that have not run, if there are any. Returns whether that is new.
    fn put_in_file(&self, waiting: &BacklogRumor) -> bool {
        let first = waiting.first_to_leave();
        let end = match waiting.storage.get() {
            RumorStorage::InFile { first } => first,
            RumorStorage::Unstored | RumorStorage::AtRisk => waiting.count,
        };
        if first >= end {
            return false;
        }
        let rumor = Rumor {
            id: waiting.id.clone(),
            hop: 1,
            stamp: HybridTime::ZERO,
            previous: None,
            age: Duration::ZERO,
            urgency: Urgency::Normal,
            replay: false,
            size: Size::default(),
            message: waiting.message.clone(),
        };
        if !self.write(&LeftRumor::new(waiting.number, waiting.gid.clone(), rumor, Purpose::Perform { begun: first })) {
            return false;
        }
        match waiting.storage.replace(RumorStorage::InFile { first }) {
            RumorStorage::Unstored => self.note_step(waiting, StepKind::Begin, 0),
            RumorStorage::AtRisk | RumorStorage::InFile { .. } => self.end_risk(waiting, end - first),
        }
        true
    }

    /// Adds a rumor to the next batch. Returns whether it can be written.
    pub(crate) fn write(&self, left: &LeftRumor) -> bool {
        let written = self.saving.record(|recorder| recorder.leave_rumor(&self.me, left));
        if let Err(why) = &written {
            log::error!(target: "chinwag::data", cause:% = why; "a rumor of {} cannot be saved: {why}", left.gid);
        }
        written.is_ok()
    }
}

/// A rumor in the backlog. Dropping it gives up the messages that have not begun, unless the node stops.
pub(crate) struct BacklogEntry {
    backlog: Rc<RumorBacklog>,
    waiting: Rc<BacklogRumor>,
    service: Rc<ServiceBacklog>,
}

impl BacklogEntry {
    /// Returns how many of the rumor's messages have begun.
    pub(crate) fn begun(&self) -> usize {
        self.waiting.begun.get()
    }

    fn check_open(&self) -> Result<(), CallError> {
        if self.backlog.saving.is_closed() { Err(stopping(&"this message")) } else { Ok(()) }
    }

    /// Stores that the rumor is being run, unless the node begins no more.
    pub(crate) async fn store(&self) {
        let BacklogEntry { backlog, waiting, .. } = self;
        if backlog.saving.is_closed() || waiting.is_stored_at_risk() {
            return;
        }
        let first = match waiting.storage.replace(RumorStorage::AtRisk) {
            // another message of the rumor has begun the write
            RumorStorage::AtRisk => None,
            RumorStorage::Unstored => Some(0),
            RumorStorage::InFile { first } => {
                backlog.saving.record(|recorder| recorder.remove_rumor(waiting.number));
                Some(first)
            }
        };
        if let Some(first) = first {
            backlog.put_at_risk(waiting, waiting.count.saturating_sub(first));
            waiting.risks.set(waiting.risks.get() + 1);
        }
        let risk = waiting.risks.get();
        backlog.saving.saved().await;
        waiting.written_risk.set(waiting.written_risk.get().max(risk));
    }

    /// Returns once the file says that the rumor is being run. Another rumor that finds the service down can undo that during the write.
    async fn store_until_at_risk(&self) -> Result<(), CallError> {
        while !self.waiting.is_stored_at_risk() {
            self.check_open()?;
            self.store().await;
        }
        self.check_open()
    }

    /// Waits until the service has room, and begins at least one message and at most this many.
    ///
    /// # Errors
    /// [`Stopping`](chinwag_protocol::call::ErrorKind::Stopping) if they are left to the next process.
    pub(crate) async fn begin(self: &Rc<BacklogEntry>, most: usize) -> Result<Vec<RunningMessage>, CallError> {
        let ServiceBacklog { intake, turn, freed } = &*self.service;
        let saving = &self.backlog.saving;
        let _turn = turn.lock().await;
        while intake.borrow().room() == 0 && !saving.is_closed() {
            if timeout_at(saving.clock.after(Intake::PATIENCE), freed.notified()).await.is_err() {
                break;
            }
        }
        self.store_until_at_risk().await?;
        let count = intake.borrow().room().min(most).max(1);
        let began = Instant::now();
        self.waiting.begun.set(self.begun() + count);
        let begin = |_| {
            intake.borrow_mut().begun();
            RunningMessage { backlog_entry: self.clone(), began, is_left: Cell::new(false) }
        };
        Ok((0..count).map(begin).collect())
    }
}

impl Drop for BacklogEntry {
    fn drop(&mut self) {
        let BacklogEntry { backlog, waiting, service } = self;
        let first = waiting.first_to_leave();
        if !backlog.saving.is_closed() || first >= waiting.count {
            backlog.waiting.borrow_mut().remove(&waiting.number);
            release_if_empty(&mut backlog.waiting.borrow_mut());
            match waiting.storage.get() {
                RumorStorage::Unstored => backlog.note_step(waiting, StepKind::Begin, 0),
                RumorStorage::AtRisk => {}
                RumorStorage::InFile { .. } => backlog.saving.record(|recorder| recorder.remove_rumor(waiting.number)),
            }
            // A message that was refused in a stop while a later one has run stays at risk, so that the next process reports it.
            let overtaken = waiting.refused.borrow().len();
            backlog.end_risk(waiting, waiting.at_risk.get().saturating_sub(overtaken));
        }
        // the other reference is that of the map
        if Rc::strong_count(service) == 2 {
            backlog.services.borrow_mut().remove(waiting.message.calls().0);
        }
    }
}

/// A message that its service has and has not finished.
pub(crate) struct RunningMessage {
    backlog_entry: Rc<BacklogEntry>,
    began: Instant,
    /// Whether it is left to the next process.
    is_left: Cell<bool>,
}

impl RunningMessage {
    /// Notes that its service has refused this message, which has that index, for a reason that can pass.
    pub(crate) fn note_refusal(&self, index: usize) {
        self.backlog_entry.waiting.refused.borrow_mut().insert(index);
    }

    /// Leaves a message that was refused to the next process if the node stops.
    ///
    /// # Errors
    /// [`Stopping`](chinwag_protocol::call::ErrorKind::Stopping) if it is left.
    pub(crate) fn leave_if_stopping(&self) -> Result<(), CallError> {
        self.backlog_entry.check_open().inspect_err(|_| self.is_left.set(true))
    }

    /// Makes all messages safe from a crash that were stored as being run by this one's service, and wait because that is down.
    pub(crate) fn wait_safely(&self) {
        let BacklogEntry { backlog, waiting, .. } = &*self.backlog_entry;
        let (service, ..) = waiting.message.calls();
        let mut has_changed = false;
        for rumor in backlog.waiting.borrow().values() {
            if rumor.storage.get() == RumorStorage::AtRisk && rumor.message.calls().0 == service {
                has_changed |= backlog.put_in_file(rumor);
            }
        }
        if has_changed {
            drop(backlog.saving.saved());
        }
    }

    /// Prepares the next attempt at a message that was refused, or its end.
    ///
    /// # Errors
    /// As in [`leave_if_stopping`](Self::leave_if_stopping).
    pub(crate) async fn resume(&self, index: usize) -> Result<(), CallError> {
        self.backlog_entry.store_until_at_risk().await.inspect_err(|_| self.is_left.set(true))?;
        self.backlog_entry.waiting.refused.borrow_mut().remove(&index);
        Ok(())
    }
}

impl Drop for RunningMessage {
    fn drop(&mut self) {
        let BacklogEntry { backlog, service, waiting } = &*self.backlog_entry;
        let others_wait = waiting.rest() > 0 || service.turn.try_lock().is_err();
        service.intake.borrow_mut().ended(backlog.saving.clock.since(self.began), others_wait);
        service.freed.notify_waiters();
        if !self.is_left.get() {
            backlog.end_risk(waiting, 1);
        }
    }
}
