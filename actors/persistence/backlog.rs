//! [`RumorBacklog`]: the rumors that a node with a folder for its state has accepted and not begun.
//!
//! ```text
//! accepted -> has its turn: stored as seen -> its service has room: begun -> ended
//!     '------------------------'-> the node stops: written into the file, and accepted by the next process
//! ```
//!
//! A message that its service has refused has not begun, and is left to the next process, too.

use std::{
    cell::{Cell, RefCell},
    collections::{BTreeMap, BTreeSet},
    rc::Rc,
    time::Duration,
};

use chinwag_protocol::{
    call::CallError,
    durable::{LeftRumor, Purpose},
    identity::{Gid, Nid},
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

/// Makes a rumor of a group part of what is stored as seen.
pub(crate) type Reserve = Box<dyn Fn(&Gid, &Id<Nid>)>;

/// The rumors that a node has accepted and not begun.
pub(crate) struct RumorBacklog {
    pub saving: Rc<Saving>,
    reserve: Reserve,
    /// By the order of their acceptance.
    waiting: RefCell<BTreeMap<u64, Rc<BacklogRumor>>>,
    last_number: Cell<u64>,
    services: RefCell<BTreeMap<Text, Rc<ServiceBacklog>>>,
}

struct BacklogRumor {
    number: u64,
    gid: Gid,
    id: Id<Nid>,
    message: Shared,
    count: usize,
    begun: Cell<usize>,
    /// Whether a crash would lose its messages, so that they count as being run.
    is_at_risk: Cell<bool>,
    /// Whether the file has the whole rumor.
    is_in_file: Cell<bool>,
    /// The indices of the messages that were begun, and were refused while the node stops.
    refused: RefCell<BTreeSet<usize>>,
    /// The index from which its messages have been left to the next process.
    left_from: Cell<Option<usize>>,
}

impl BacklogRumor {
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
    /// Creates the backlog of a node whose file has rumors up to this number.
    pub(crate) fn new(saving: Rc<Saving>, last_number: u64, reserve: Reserve) -> RumorBacklog {
        RumorBacklog {
            saving,
            reserve,
            waiting: Default::default(),
            last_number: Cell::new(last_number),
            services: Default::default(),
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
    ) -> Rc<Receipt> {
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
            is_at_risk: Cell::new(false),
            is_in_file: Cell::new(left.is_some()),
            refused: RefCell::default(),
            left_from: Cell::new(None),
        });
        self.waiting.borrow_mut().insert(number, waiting.clone());
        Rc::new(Receipt { backlog: self.clone(), waiting, service })
    }

    /// Returns the rumors that have not begun, because the node stops. They count as seen from now on. A further call returns those of
    /// which more messages have been refused since.
    pub(crate) fn leave(&self) -> Vec<LeftRumor> {
        let all = Vec::from_iter(self.waiting.borrow().values().cloned());
        let waiting = all.into_iter().filter(|waiting| {
            let first = waiting.first_to_leave();
            first < waiting.count && waiting.left_from.replace(Some(first)) != Some(first)
        });
        let leave = |waiting: Rc<BacklogRumor>| {
            if waiting.is_at_risk.take() {
                self.saving.performed(waiting.rest());
            }
            (self.reserve)(&waiting.gid, &waiting.id);
            let rumor = Rumor {
                id: waiting.id.clone(),
                hop: 1,
                age: Duration::ZERO,
                urgency: Urgency::Normal,
                replay: false,
                former: None,
                size: Size::default(),
                message: waiting.message.clone(),
            };
            let purpose = Purpose::Perform { begun: waiting.first_to_leave() };
            LeftRumor::new(waiting.number, waiting.gid.clone(), rumor, purpose)
        };
        waiting.map(leave).collect()
    }
}

/// A rumor in the backlog. Dropping it gives up the messages that have not begun, unless the node stops.
pub(crate) struct Receipt {
    backlog: Rc<RumorBacklog>,
    waiting: Rc<BacklogRumor>,
    service: Rc<ServiceBacklog>,
}

impl Receipt {
    /// Returns how many of the rumor's messages have begun.
    pub(crate) fn begun(&self) -> usize {
        self.waiting.begun.get()
    }

    fn check_open(&self) -> Result<(), CallError> {
        if self.backlog.saving.is_closed() { Err(stopping(&"this message")) } else { Ok(()) }
    }

    /// Makes the next batch say that the rumor is being run, unless the node begins no more. Returns whether that is new.
    pub(crate) fn mark(&self) -> bool {
        !self.backlog.saving.is_closed() && self.mark_by(|gid, id| (self.backlog.reserve)(gid, id))
    }

    /// Marks the rumor as being run, for a caller that has its group at hand and reserves it there with `reserve`. Returns whether
    /// the mark is new.
    ///
    /// This also marks a rumor that the node will not begin any more, so that a crash counts it until the file has it.
    pub(crate) fn mark_by(&self, reserve: impl FnOnce(&Gid, &Id<Nid>)) -> bool {
        let saving = &self.backlog.saving;
        let waiting = &self.waiting;
        if waiting.is_at_risk.replace(true) {
            return false;
        }
        saving.performs(waiting.rest());
        if waiting.is_in_file.take() {
            saving.record(|recorder| recorder.remove_rumor(waiting.number));
        } else {
            reserve(&waiting.gid, &waiting.id);
        }
        true
    }

    /// Stores the rumor as seen.
    pub(crate) async fn store(&self) {
        if self.mark() {
            self.backlog.saving.saved().await;
        }
    }

    /// Waits until the service has room, and begins at least one message and at most this many.
    ///
    /// # Errors
    /// [`Stopping`](chinwag_protocol::call::ErrorKind::Stopping) if they are left to the next process.
    pub(crate) async fn begin(self: &Rc<Receipt>, most: usize) -> Result<Vec<RunningMessage>, CallError> {
        let ServiceBacklog { intake, turn, freed } = &*self.service;
        let saving = &self.backlog.saving;
        let _turn = turn.lock().await;
        while intake.borrow().room() == 0 && !saving.is_closed() {
            if timeout_at(saving.clock.after(Intake::PATIENCE), freed.notified()).await.is_err() {
                break;
            }
        }
        self.check_open()?;
        let count = intake.borrow().room().min(most).max(1);
        let began = Instant::now();
        self.waiting.begun.set(self.begun() + count);
        let begin = |_| {
            intake.borrow_mut().begun();
            RunningMessage { receipt: self.clone(), began }
        };
        Ok((0..count).map(begin).collect())
    }
}

impl Drop for Receipt {
    fn drop(&mut self) {
        let backlog = &self.backlog;
        let waiting = &self.waiting;
        let first = waiting.first_to_leave();
        let overtaken = waiting.refused.borrow().range(..first).count();
        if overtaken > 0 {
            log::warn!(
                target: "chinwag::data",
                "this node stops, and gives up {overtaken} messages of gossip that their service has refused while it took later ones"
            );
        }
        if !backlog.saving.is_closed() || first >= waiting.count {
            backlog.waiting.borrow_mut().remove(&waiting.number);
            release_if_empty(&mut backlog.waiting.borrow_mut());
            if waiting.is_at_risk.take() {
                backlog.saving.performed(waiting.rest());
            }
        }
        // the other reference is that of the map
        if Rc::strong_count(&self.service) == 2 {
            backlog.services.borrow_mut().remove(waiting.message.calls().0);
        }
    }
}

/// A message that its service has and has not finished.
pub(crate) struct RunningMessage {
    receipt: Rc<Receipt>,
    began: Instant,
}

impl RunningMessage {
    /// Leaves the message with this index to the next process if the node stops. Its service has refused it.
    ///
    /// # Errors
    /// [`Stopping`](chinwag_protocol::call::ErrorKind::Stopping) if it is left.
    pub(crate) fn leave_if_stopping(&self, index: usize) -> Result<(), CallError> {
        self.receipt.check_open().inspect_err(|_| {
            self.receipt.waiting.refused.borrow_mut().insert(index);
        })
    }
}

impl Drop for RunningMessage {
    fn drop(&mut self) {
        let Receipt { backlog, service, waiting } = &*self.receipt;
        let others_wait = waiting.rest() > 0 || service.turn.try_lock().is_err();
        service.intake.borrow_mut().ended(backlog.saving.clock.since(self.began), others_wait);
        service.freed.notify_waiters();
        backlog.saving.performed(1);
    }
}
