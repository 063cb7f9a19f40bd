//! What a host does without a call: it wakes the entities that are due, and drops what is no longer needed.
//!
//! Every host reads a page of these rows in each period, and wakes those of its own keys, up to its share of the group's
//! rate. The answers also tell the time of the store, and whether it works.

use std::{cell::RefCell, collections::BTreeSet, rc::Rc, sync::atomic::Ordering::Relaxed, time::Duration};

use tokio::time::{Instant, sleep};

use super::{state::Host, status::PURGES, watchers::LEASE};
use crate::{
    store::DueRow,
    wire::{Envelope, WAKE},
};

const PERIOD: Duration = Duration::from_millis(250);

/// From how many milliseconds of delay on any host wakes a row, because its own may be cut off from the store.
const OVERDUE: i64 = 10_000;

/// The deadline of the handler of an alarm, and how many are under way at the most.
const WAKE_TIME: Duration = Duration::from_secs(30);
const MOST_WAKES: usize = 1_024;

/// The most idle entities that are dropped in a period, so that a million of them do not block the thread.
const MOST_EVICTED: usize = 16_384;

/// How often the rows of deleted entities are purged, and how many at a time.
const PURGE_PERIOD: Duration = Duration::from_secs(60);
const MOST_PURGED: usize = 1_024;

pub(super) async fn run(host: Rc<Host>) {
    let (setup, waking) = (&host.setup, Rc::<RefCell<BTreeSet<String>>>::default());
    let sender = &setup.sender;
    let page = (setup.wakes_per_second / 4).clamp(16, 16_384);
    let mut allowed = 0.0_f64;
    let (mut last, mut next_purge) = (None::<DueRow>, Instant::now() + PURGE_PERIOD);
    loop {
        sleep(PERIOD).await;
        host.keys.borrow_mut().evict(setup.idle, MOST_EVICTED);
        let Ok(due) = setup.list_due(last.as_ref(), page).await else { continue };
        let (hosts, mut is_through) = (sender.hosts(), due.rows.len() < page);
        let share = setup.wakes_per_second as f64 * PERIOD.as_secs_f64() / hosts.len().max(1) as f64;
        // only the fraction of a wake is carried over
        allowed = allowed.fract() + share;
        for DueRow { key, due: time } in due.rows {
            let is_own = sender.is_host_of(&key) || due.now.saturating_sub(time) >= OVERDUE;
            if is_own && allowed < 1.0 {
                is_through = false;
                break;
            }
            last = Some(DueRow { due: time, key: key.clone() });
            if is_own && waking.borrow().len() < MOST_WAKES && waking.borrow_mut().insert(key.clone()) {
                allowed -= 1.0;
                let (sender, waking) = (sender.clone(), waking.clone());
                host.spawn(async move {
                    let call = Envelope { key: key.clone(), method: WAKE.to_owned(), ..Envelope::default() };
                    // after a failure the row is still due, and its host reports the cause
                    let _ = sender.call(call, WAKE_TIME).await;
                    waking.borrow_mut().remove(&key);
                });
            }
        }
        // the pages go round, so that rows which stay due do not hide the later ones
        last = last.filter(|_| !is_through);
        if Instant::now() >= next_purge {
            let purged = setup.ask(PURGES, setup.store.backend().purge(&sender.kind, MOST_PURGED)).await;
            next_purge =
                Instant::now() + if purged.is_ok_and(|count| count >= MOST_PURGED) { PERIOD } else { PURGE_PERIOD };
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
