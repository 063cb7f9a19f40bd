//! [`Stage`]: what the lifecycle publishes of where the node is in its life.

use std::{
    sync::{
        Arc,
        atomic::{AtomicBool, AtomicU64, Ordering},
    },
    time::Duration,
};

use chinwag_protocol::{
    call::{Call, CallError},
    lifecycle::{Input, Lifecycle, Phase},
};

use tokio::sync::Notify;

use super::node_time::NodeTime;
use crate::{
    request::Source,
    runtime::{
        errors::stopping,
        last_words::are_last_words,
        owner::Owner,
        residents::Residents,
        watch,
        work::{Work, WorkToken},
    },
};

/// Where the node is in its life. `node/phases.rs` owns it.
pub(crate) struct Stage {
    machine: watch::Sender<Lifecycle>,
    /// Every call reads these, so they have no lock. The last follows from the phase.
    is_being_built: AtomicBool,
    knows_members: AtomicBool,
    has_left: AtomicBool,
    refuses_calls: AtomicBool,
    refuses_sends: AtomicBool,
    ended: AtomicBool,
    /// Whether a node that refuses calls also refuses what is addressed to its actors.
    refuses_conversations: AtomicBool,
    pub residents: Arc<Residents>,
    /// What the inbox has accepted before the node began to refuse calls.
    pub earlier_in_inbox: Work,
    /// The hostings whose keys save their states when they stop, possibly into another part of the node.
    pub savers: Work,
    /// Whether handlers still had work when a drain began to refuse the program's sends, and how many it has refused.
    is_cut_short: AtomicBool,
    refused_sends: AtomicU64,
    has_had_last_words: AtomicBool,
    progress: Notify,
    backlog: Notify,
    /// Whether a member has been found to deliver messages since the last report of a backlog.
    has_busy_sender: AtomicBool,
    /// Notified when the node begins to refuse something.
    refusals: Notify,
}

impl Stage {
    pub(crate) fn new() -> Stage {
        let machine = watch::Sender::new(Lifecycle::new(Vec::new()));
        Stage {
            machine,
            is_being_built: false.into(),
            knows_members: false.into(),
            has_left: false.into(),
            refuses_calls: false.into(),
            refuses_sends: false.into(),
            ended: false.into(),
            refuses_conversations: false.into(),
            residents: Arc::default(),
            earlier_in_inbox: Work::default(),
            savers: Work::default(),
            is_cut_short: false.into(),
            refused_sends: 0.into(),
            has_had_last_words: false.into(),
            progress: Notify::new(),
            backlog: Notify::new(),
            has_busy_sender: false.into(),
            refusals: Notify::new(),
        }
    }

    pub(crate) fn borrow(&self) -> watch::Ref<'_, Lifecycle> {
        self.machine.borrow()
    }

    pub(crate) fn subscribe(&self) -> watch::Receiver<Lifecycle> {
        self.machine.subscribe()
    }

    /// Takes the request to refuse every further call. It holds when this returns, on whichever thread.
    pub(crate) fn refuse_calls(&self) {
        self.refuses_sends.store(true, Ordering::Release);
        self.refuse_conversations();
        self.refuse_calls_from_outside();
    }

    /// Refuses all further calls and messages, except those of the node's own program, and those for its actors.
    pub(crate) fn refuse_calls_from_outside(&self) {
        self.refuses_calls.store(true, Ordering::Release);
        self.refusals.notify_waiters();
    }

    pub(crate) fn refuse_conversations(&self) {
        self.refuses_conversations.store(true, Ordering::Release);
        self.refusals.notify_waiters();
    }

    /// Waits until the node refuses what `refuses` asks about, such as [`is_stopping`](Self::is_stopping).
    pub(crate) async fn until_refusing(&self, refuses: fn(&Stage) -> bool) {
        loop {
            // first, so that no change from another thread is missed
            let change = self.refusals.notified();
            if refuses(self) {
                return;
            }
            change.await;
        }
    }

    pub(crate) fn refuses_conversations(&self) -> bool {
        self.refuses_conversations.load(Ordering::Acquire)
    }

    /// Counts what the inbox accepts now, if it is work from before a drain.
    pub(crate) fn begin_in_inbox(&self) -> Option<WorkToken> {
        (!self.is_stopping()).then(|| self.earlier_in_inbox.begin())
    }

    pub(crate) fn refuses_sends(&self) -> bool {
        self.refuses_sends.load(Ordering::Acquire)
    }

    /// Returns whether the node takes a send although it refuses others, because it comes from an actor that is ending or from a part.
    pub(crate) fn takes_last_words(&self) -> bool {
        let takes = are_last_words() && !self.has_ended();
        self.has_had_last_words.fetch_or(takes, Ordering::Relaxed);
        takes
    }

    pub(crate) fn has_had_last_words(&self) -> bool {
        self.has_had_last_words.load(Ordering::Relaxed)
    }

    /// Takes the report that a drain has come closer to handing over a state, from any thread.
    pub(crate) fn note_progress(&self) {
        self.progress.notify_one();
    }

    /// Takes such a report of an actor whose senders keep a part of its backlog. A drain waits for that from members that still answer.
    pub(crate) fn note_backlog(&self) {
        if self.has_busy_sender.swap(false, Ordering::Relaxed) {
            self.backlog.notify_one();
        } else {
            self.note_progress();
        }
    }

    /// Takes the report that a member answers, and has yet to deliver the messages that it had when it heard of the drain.
    pub(crate) fn note_busy_sender(&self) {
        self.has_busy_sender.store(true, Ordering::Relaxed);
    }

    /// Waits for one of these reports.
    pub(crate) async fn progress(&self) -> Input {
        tokio::select! {
            biased;
            () = self.backlog.notified() => Input::Backlog,
            () = self.progress.notified() => Input::Progress,
        }
    }

    /// Waits for something until only `reserve` is left of the drain. Returns whether it has ended.
    pub(crate) async fn wait_leaving(&self, reserve: Duration, time: &NodeTime, awaited: impl Future) -> bool {
        let is_over = async {
            // progress moves the end of the drain
            loop {
                let left = self.borrow().time_left(time.now()).saturating_sub(reserve);
                time.clock.sleep(left).await;
                if self.borrow().time_left(time.now()) <= reserve {
                    return;
                }
            }
        };
        tokio::select! {
            biased;
            _ = awaited => true,
            () = is_over => false,
        }
    }

    pub(crate) fn note_cut_short(&self) {
        self.is_cut_short.store(true, Ordering::Relaxed);
    }

    pub(crate) fn note_refused_send(&self) {
        self.refused_sends.fetch_add(1, Ordering::Relaxed);
    }

    /// Returns how many sends the node has refused, if handlers may have needed them for work from before a drain.
    pub(crate) fn sends_cut_off(&self) -> u64 {
        if self.is_cut_short.load(Ordering::Relaxed) { self.refused_sends.load(Ordering::Relaxed) } else { 0 }
    }

    /// Takes the report that the program has yet to enter the node's groups and to offer its actors, or has done so.
    pub(crate) fn set_being_built(&self, is_being_built: bool) {
        self.is_being_built.store(is_being_built, Ordering::Release);
    }

    pub(crate) fn is_being_built(&self) -> bool {
        self.is_being_built.load(Ordering::Acquire)
    }

    pub(crate) fn knows_members(&self) -> bool {
        self.knows_members.load(Ordering::Acquire)
    }

    pub(crate) fn phase(&self) -> Phase {
        self.borrow().phase()
    }

    /// Returns whether the phase is [`Phase::Left`].
    pub(crate) fn has_left(&self) -> bool {
        self.has_left.load(Ordering::Acquire)
    }

    /// Waits until something holds of the node's lifecycle.
    pub(crate) async fn until(&self, holds: impl FnMut(&Lifecycle) -> bool) {
        // this cannot fail, because `self` has the sender
        drop(self.subscribe().wait_for(holds).await);
    }

    /// Checks that the node takes a call. One that is stopping takes those of work that it has begun, and of gossip, membership and
    /// hand-overs.
    pub(crate) fn check_admits(&self, source: Source, call: &Call) -> Result<(), CallError> {
        let is_new = || match source {
            Source::Server => !call.outlasts_calls(),
            Source::Handle => !call.outlasts_calls() && self.refuses_sends() && !self.takes_last_words(),
            Source::Nested | Source::Inbox => false,
        };
        if self.refuses(is_new) { Err(stopping(call)) } else { Ok(()) }
    }

    /// Returns whether the node refuses some work: new work once it has been told to stop, and all work once it has ended.
    pub(crate) fn refuses(&self, is_new: impl FnOnce() -> bool) -> bool {
        self.is_stopping() && (self.has_ended() || is_new())
    }

    /// Whether the node has been told to stop, and so refuses calls from outside.
    pub(crate) fn is_stopping(&self) -> bool {
        self.refuses_calls.load(Ordering::Acquire)
    }

    pub(crate) fn has_ended(&self) -> bool {
        self.ended.load(Ordering::Relaxed)
    }
}

impl Owner<Stage> {
    /// Changes the machine, and wakes those that wait for a phase.
    pub(crate) fn change(&self, change: impl FnOnce(&mut Lifecycle)) {
        self.machine.send_modify(|machine| {
            change(machine);
            self.knows_members.store(machine.knows_members(), Ordering::Release);
            self.has_left.store(machine.phase() == Phase::Left, Ordering::Release);
            if machine.phase() == Phase::Ended {
                self.ended.store(true, Ordering::Relaxed);
                self.refuse_calls();
            }
        });
    }
}
