//! [`Host`]: what the tasks of a host share.

use std::{
    cell::{Cell, RefCell},
    collections::BTreeSet,
    panic::AssertUnwindSafe,
    rc::Rc,
    sync::Arc,
};

use chinwag::{
    CallError, ErrorKind,
    actors::extension::{STEP, mix},
};
use futures_util::FutureExt;
use tokio::{
    sync::Semaphore,
    time::{Instant, timeout_at},
};

use super::{
    answers::Answers, channels::Channels, keys::Keys, publishing::Publishing, setup::Setup, snapshot::Snapshot,
    status::count, tasks::Tasks, watchers::Watchers,
};
use crate::{
    answer::is_refusal,
    batches::Batches,
    effects::{Effects, Wanted},
    method::{Handled, words_of},
    outbox::Delayed,
    record::State,
    sender::unique,
    store::{Entry, Row, Write, Written},
    wire::{Envelope, Number, bad_argument, brief},
};

/// The most keys that are known to be hindered. One that is forgotten costs one more slow batch.
const MAX_HINDERED: usize = 16_384;

/// How many listings and renewals use the store at a time, so that they leave its connections to calls.
const MAX_CONCURRENT_SCANS: usize = 2;

pub(super) struct Host {
    pub setup: Arc<Setup>,
    pub keys: RefCell<Keys>,
    pub loads: Batches<Arc<str>, Option<Row>>,
    pub checks: Batches<Arc<str>, Option<i64>>,
    pub entries: Batches<Arc<str>, Vec<Entry>>,
    pub snapshots: Batches<Arc<str>, Rc<Snapshot>>,
    /// The turns of the listings and renewals, each of which reads many rows.
    pub scans: Semaphore,
    pub watchers: Watchers,
    pub answers: Answers,
    pub publishing: Publishing,
    pub commits: Batches<Write, Written>,
    /// The keys whose rows the store has found locked or has refused. That takes it time, so their commits have batches of their own.
    pub hindered: RefCell<BTreeSet<Arc<str>>>,
    pub hindered_commits: Batches<Write, Written>,
    pub channels: Rc<Channels>,
    /// The keys whose senders are being asked to confirm their watermarks.
    pub confirming: RefCell<BTreeSet<Arc<str>>>,
    last_number: Cell<Number>,
    last_token: Cell<u64>,
    pub tasks: Tasks,
}

/// What a handler runs on.
#[derive(Default)]
pub(super) struct Input {
    pub state: Option<State>,
    /// As in [`Effects`].
    pub delayed: Option<Delayed>,
    pub alarm: Option<i64>,
    pub wanted: Rc<RefCell<Wanted>>,
}

/// One run of a handler.
pub(super) struct Run {
    pub handled: Result<Handled, CallError>,
    pub wanted: Wanted,
}

impl Host {
    pub(super) fn new(setup: Arc<Setup>, tasks: Tasks) -> Host {
        Host {
            keys: RefCell::new(Keys::new(setup.status.clone(), setup.sender.node.random())),
            loads: Batches::new(),
            checks: Batches::new(),
            commits: Batches::new(),
            entries: Batches::new(),
            snapshots: Batches::new(),
            scans: Semaphore::new(MAX_CONCURRENT_SCANS),
            watchers: Watchers::new(tasks.clone()),
            answers: Answers::default(),
            publishing: Publishing::new(tasks.clone(), setup.status.clone()),
            hindered: RefCell::default(),
            hindered_commits: Batches::new(),
            channels: Channels::new(),
            confirming: RefCell::default(),
            last_number: Cell::new([unique(&setup.sender.node), 0]),
            last_token: Cell::new(unique(&setup.sender.node)),
            setup,
            tasks,
        }
    }

    /// Returns a token. It is drawn and not counted, so that a row which was restored from a backup does not get a former one again.
    pub(super) fn token(&self) -> i64 {
        self.last_token.set(self.last_token.get().wrapping_add(STEP));
        mix(self.last_token.get()) as i64
    }

    /// Returns the number of a one-way message.
    pub(super) fn number(&self, now: i64) -> Number {
        let [epoch, last] = self.last_number.get();
        self.last_number.set([epoch, (now.max(0) as u64).saturating_mul(1_000).max(last + 1)]);
        self.last_number.get()
    }

    pub(super) fn hinder(&self, key: &Arc<str>) {
        let mut hindered = self.hindered.borrow_mut();
        if hindered.len() >= MAX_HINDERED {
            hindered.clear();
        }
        hindered.insert(key.clone());
    }

    /// Runs the handler of a call on a state, until the `end` at the latest.
    pub(super) fn run(
        &self,
        call: Rc<Envelope>,
        Input { state, delayed, alarm, wanted }: Input,
        end: Instant,
    ) -> impl Future<Output = Run> + use<> {
        let setup = self.setup.clone();
        async move {
            let sender = setup.sender.clone();
            let method = setup.methods.get(call.method.as_str());
            let effects = Rc::new(Effects {
                sender,
                store: setup.store.clone(),
                resources: setup.resources.clone(),
                quota: setup.quota,
                call,
                delayed,
                alarm,
                end,
                wanted,
            });
            let name = || {
                let method = brief(effects.call.method.trim_start_matches('@'));
                format!("{method} of the {} {:?}", setup.sender.kind, effects.call.key)
            };
            let handling = async {
                let unknown =
                    || CallError::new(ErrorKind::UnknownMethod, format!("this host does not take {}", name()));
                method.ok_or_else(unknown)?(state, effects.clone()).await
            };
            let handled = match timeout_at(end, AssertUnwindSafe(handling).catch_unwind()).await {
                Ok(Ok(handled)) => handled,
                Ok(Err(panic)) => {
                    count(&setup.status.counts.panics);
                    let why =
                        format!("the handler {} has panicked, and has changed nothing{}", name(), words_of(&*panic));
                    // a missing resource unwinds with its own error
                    Err(panic.downcast().map_or(CallError::new(ErrorKind::Crashed, why), |why| *why))
                }
                Err(_) => Err(CallError::new(
                    ErrorKind::DeadlineExceeded,
                    format!("the handler {} has not ended in time", name()),
                )),
            };
            let mut wanted = effects.wanted.take();
            let handled = handled.and_then(|handled| match wanted.failure.take() {
                Some(why) => Err(why),
                None if effects.call.is_cached && changes(&handled, &wanted) => Err(bad_argument(format!(
                    "{} changes the entity, so it cannot be a cached read or be watched",
                    name()
                ))),
                None => Ok(handled),
            });
            if let Err(why @ CallError { kind: ErrorKind::Crashed | ErrorKind::Unsupported, .. }) = &handled {
                setup.status.note("entities", why.to_string());
            }
            Run { handled, wanted }
        }
    }
}

/// Whether a handler that has not refused has changed anything.
pub(super) fn changes(handled: &Handled, wanted: &Wanted) -> bool {
    !is_refusal(&handled.answer) && (handled.state.is_some() || wanted.is_change())
}
