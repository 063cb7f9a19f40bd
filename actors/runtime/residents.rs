//! [`Residents`]: the actors of the program that a node runs, and whose mailboxes it therefore sees.
//!
//! A resident that is *dismissed* handles the messages that it has, and then stops.

use std::{
    collections::BTreeMap,
    sync::{
        Arc,
        atomic::{AtomicBool, AtomicU64, Ordering},
    },
    task::Waker,
};

use chinwag_protocol::sync::{Mutex, MutexGuard};
use futures_util::task::AtomicWaker;
use tokio::sync::Notify;

use super::work::{SplitWork, Work, WorkToken};

/// How an actor has come to run.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Residence {
    /// The program has started it.
    Started,
    /// The node has created it for an offer.
    Offered,
    /// The same, but a part of the lifecycle ends it.
    Managed,
}

/// The residents of a node.
#[derive(Default)]
pub(crate) struct Residents {
    /// The messages that are with the program's handlers, beside those of the inbox.
    pub work: SplitWork,
    /// In the order of their starts.
    dismissals: Mutex<BTreeMap<u64, Arc<Dismissal>>>,
    started: AtomicU64,
    are_ending: AtomicBool,
}

impl Residents {
    fn lock(&self) -> MutexGuard<'_, BTreeMap<u64, Arc<Dismissal>>> {
        self.dismissals.lock()
    }

    pub(crate) fn has_had_any(&self) -> bool {
        self.started.load(Ordering::Relaxed) > 0
    }

    /// Waits until each started actor has had a turn. Until then, its thread may not have noticed the messages in its mailbox.
    pub(crate) async fn call_roll(&self) {
        let unanswered = Work::default();
        for dismissal in self.lock().values().filter(|dismissal| dismissal.residence == Residence::Started) {
            dismissal.replace_roll_call(Some(unanswered.begin()));
            dismissal.actor.wake();
        }
        unanswered.until_idle().await;
    }

    /// Begins the end of the residents, and returns them in its order. An actor usually says goodbye to one that was there before it.
    pub(crate) fn begin_to_end(&self) -> Vec<Arc<Dismissal>> {
        self.are_ending.store(true, Ordering::Release);
        let mut dismissals = Vec::from_iter(self.lock().values().rev().cloned());
        dismissals.retain(|dismissal| dismissal.residence != Residence::Managed);
        dismissals.sort_by_key(|dismissal| dismissal.residence == Residence::Offered);
        dismissals
    }

    /// Returns whether the first residents have been dismissed. The others may still pass their goodbyes on.
    pub(crate) fn are_ending(&self) -> bool {
        self.are_ending.load(Ordering::Acquire)
    }
}

/// An actor's entry among the residents, until this is dropped.
pub(crate) struct Resident {
    pub(super) residents: Arc<Residents>,
    pub(super) dismissal: Arc<Dismissal>,
    number: u64,
}

impl Resident {
    pub(crate) fn new(residents: Arc<Residents>, dismissal: Arc<Dismissal>) -> Resident {
        let number = residents.started.fetch_add(1, Ordering::Relaxed);
        residents.lock().insert(number, dismissal.clone());
        Resident { residents, dismissal, number }
    }
}

impl Drop for Resident {
    fn drop(&mut self) {
        self.residents.lock().remove(&self.number);
        self.dismissal.replace_roll_call(None);
        self.dismissal.has_ended.store(true, Ordering::SeqCst);
        self.dismissal.ended.notify_waiters();
    }
}

/// Dismisses one resident, from any thread.
pub(crate) struct Dismissal {
    residence: Residence,
    is_requested: AtomicBool,
    is_noticed: AtomicBool,
    has_ended: AtomicBool,
    /// What ends after the actor and belongs to it, such as its thread.
    pub remains: Work,
    actor: AtomicWaker,
    ended: Notify,
    roll_call: Mutex<Option<WorkToken>>,
}

impl Dismissal {
    pub(crate) fn new(residence: Residence) -> Arc<Dismissal> {
        Arc::new(Dismissal {
            residence,
            is_requested: false.into(),
            is_noticed: false.into(),
            has_ended: false.into(),
            remains: Work::default(),
            actor: AtomicWaker::new(),
            ended: Notify::new(),
            roll_call: Mutex::default(),
        })
    }

    pub(super) fn replace_roll_call(&self, call: Option<WorkToken>) -> Option<WorkToken> {
        std::mem::replace(&mut self.roll_call.lock(), call)
    }

    pub(crate) fn request(&self) {
        self.is_requested.store(true, Ordering::Release);
        self.actor.wake();
    }

    /// Returns true once, when the actor learns of the request.
    pub(super) fn notice(&self, actor: &Waker) -> bool {
        self.actor.register(actor);
        self.is_requested.load(Ordering::Acquire) && !self.is_noticed.swap(true, Ordering::AcqRel)
    }

    /// Returns whether the actor takes no further messages.
    pub(super) fn is_noticed(&self) -> bool {
        self.is_noticed.load(Ordering::Acquire)
    }

    /// Waits until the actor has ended, for whichever reason.
    pub(crate) async fn until_ended(&self) {
        let ended = self.ended.notified();
        if !self.has_ended.load(Ordering::SeqCst) {
            ended.await;
        }
        self.remains.until_idle().await;
    }
}
