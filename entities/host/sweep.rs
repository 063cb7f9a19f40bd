//! What a host does without a call: it wakes the entities that are due, and drops what is no longer needed.
//!
//! Every host reads a page of these rows in each period, and wakes those of its own keys, up to its share of the group's
//! rate. The answers also tell the time of the store, and whether it works.
//!
//! The rate is for alarms and delayed messages. A row can also be due because its messages wait or have failed. A wake-up pays its share in
//! advance, and gets it back if it finds no timer. That of a row with open channels rarely finds one, so it pays afterwards. The host goes
//! on to further rows in the same period for as long as wake-ups turn out to be free.
//!
//! Some rows stay due because no host can serve them, such as states of a later version after a rollback. There can be any number of them.
//! While there are any, the host makes two [passes](Pass) over the rows, so that the others do not wait behind them.

use std::{
    cell::{Cell, RefCell},
    collections::BTreeSet,
    rc::Rc,
    sync::atomic::Ordering::Relaxed,
    time::Duration,
};

use chinwag::ErrorKind;
use tokio::{
    sync::Notify,
    time::{Instant, sleep, sleep_until, timeout_at},
};

use super::{state::Host, status::PURGES, watchers::LEASE};
use crate::{
    store::{DueRow, DueRows, MAX_PURGED, PURGE_PERIOD},
    wire::{Envelope, NO_TIMER, WAKE},
};

const PERIOD: Duration = Duration::from_millis(250);

/// From how many milliseconds of delay on any host wakes a row, because its own may be cut off from the store.
const OVERDUE: i64 = 10_000;

/// The deadline of the handler of an alarm, and how many are under way at the most.
const WAKE_TIME: Duration = Duration::from_secs(30);
const MAX_WAKES: usize = 1_024;

/// The most idle entities that are dropped in a period, so that a million of them do not block the thread.
const MAX_EVICTED: usize = 16_384;

/// For how long after the last row that could not be served there are two passes. A guess.
const UNSERVED_TIME: Duration = Duration::from_secs(10);

/// How many milliseconds before the present the first pass then begins again. A row can be committed after its time, or move to this host.
/// A guess.
const RECENT: i64 = 2_000;

#[derive(Clone, Copy, PartialEq, Eq)]
enum Pass {
    /// Comes first in each period. It does not pay for rows that cannot be served, and does not return to them.
    First,
    /// Goes round all rows, with what is left of the rate.
    Rest,
}

/// The wake-ups of a host.
#[derive(Default)]
struct Waking {
    under_way: RefCell<BTreeSet<String>>,
    /// How many more may begin in this period.
    allowed: Cell<f64>,
    /// Tells of one that has found no timer.
    refunded: Notify,
    /// When one has last found a row that cannot be served.
    unserved: Cell<Option<Instant>>,
}

impl Waking {
    fn has_room(&self, advance: f64) -> bool {
        self.allowed.get() >= advance && self.under_way.borrow().len() < MAX_WAKES
    }

    fn has_unserved(&self) -> bool {
        self.unserved.get().is_some_and(|at| at.elapsed() < UNSERVED_TIME)
    }

    fn begin(self: &Rc<Waking>, host: &Host, key: &str, advance: f64, pass: Pass) {
        if !self.under_way.borrow_mut().insert(key.to_owned()) {
            return;
        }
        self.allowed.update(|allowed| allowed - advance);
        let sender = host.setup.sender.clone();
        let waking = self.clone();
        let key = key.to_owned();
        host.tasks.spawn(async move {
            let call = Envelope { key: key.clone(), method: WAKE.to_owned(), ..Envelope::default() };
            // after a failure the row is still due, and its host reports the cause
            let answer = sender.call(call, WAKE_TIME).await;
            waking.under_way.borrow_mut().remove(&key);
            let is_unserved = answer.as_ref().is_err_and(|why| why.kind == ErrorKind::Unsupported);
            if is_unserved {
                waking.unserved.set(Some(Instant::now()));
            }
            let is_free = is_unserved && pass == Pass::First || answer.is_ok_and(|answer| answer == NO_TIMER);
            waking.allowed.update(|allowed| allowed + advance - f64::from(!is_free));
            if is_free {
                waking.refunded.notify_one();
            }
        });
    }

    /// Wakes the rows that are due and follow `last`, until `end` at the latest. Returns the row after which the next period goes on.
    async fn sweep(
        self: &Rc<Waking>,
        host: &Host,
        pass: Pass,
        mut last: Option<DueRow>,
        end: Instant,
    ) -> Option<DueRow> {
        let setup = &host.setup;
        let page = (host.setup.wakes_per_second / 4).clamp(250, 16_384);
        let is_refunded = async || Instant::now() < end && timeout_at(end, self.refunded.notified()).await.is_ok();
        loop {
            let Ok(DueRows { now, rows }) = setup.list_due(last.as_ref(), page).await else { return last };
            let is_last_page = rows.len() < page;
            for row in rows {
                if setup.sender.is_host_of(&row.key) || now.saturating_sub(row.due) >= OVERDUE {
                    let advance = f64::from(host.channels.of_sender(&row.key.as_str().into()).is_empty());
                    while !self.has_room(advance) {
                        if !is_refunded().await {
                            return last;
                        }
                    }
                    self.begin(host, &row.key, advance, pass);
                }
                last = Some(row);
            }
            // the pages go round, so that rows which stay due do not hide the later ones
            if is_last_page {
                let recent = DueRow { due: now.saturating_sub(RECENT), key: String::new() };
                return (pass == Pass::First && self.has_unserved()).then_some(recent);
            }
            if !is_refunded().await {
                return last;
            }
        }
    }
}

pub(super) async fn run(host: Rc<Host>) {
    let setup = &host.setup;
    let sender = &host.setup.sender;
    let waking = Rc::<Waking>::default();
    let mut first = None;
    let mut rest = None;
    let mut end = Instant::now() + PERIOD;
    let mut next_purge = Instant::now() + PURGE_PERIOD;
    loop {
        sleep_until(end).await;
        end = Instant::now() + PERIOD;
        host.keys.borrow_mut().evict(setup.idle, MAX_EVICTED);
        let share = setup.wakes_per_second as f64 * PERIOD.as_secs_f64() / sender.hosts().len().max(1) as f64;
        // only a debt or a fraction of a wake-up is carried over
        waking.allowed.update(|allowed| allowed.min(0.999) + share);
        first = waking.sweep(&host, Pass::First, first, end).await;
        if waking.has_unserved() && Instant::now() < end {
            rest = waking.sweep(&host, Pass::Rest, rest, end).await;
        }
        if Instant::now() >= next_purge {
            let purged = setup.ask(PURGES, setup.store.backend().purge(&sender.kind, MAX_PURGED)).await;
            next_purge =
                Instant::now() + if purged.is_ok_and(|count| count >= MAX_PURGED) { PERIOD } else { PURGE_PERIOD };
        }
    }
}

/// Forgets the watchers and the stuck messages that have gone elsewhere. This goes on while the store is slow.
pub(super) async fn expire(host: Rc<Host>) {
    loop {
        sleep(LEASE).await;
        host.setup.status.watches.store(host.watchers.expire(|key| host.answers.forget(key)), Relaxed);
        host.setup.status.stuck().expire();
    }
}
