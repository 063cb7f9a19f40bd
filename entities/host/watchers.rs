//! [`Watchers`]: the nodes that [watch](crate::watch) keys of this host, and their notifications.
//!
//! A watcher that gets no notification finds the change with its next renewal. So nothing here is repeated, and nobody waits for it.

use std::{
    cell::{Cell, RefCell},
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
    time::Duration,
};

use chinwag::{Call, Gid, Nid, NodeAddr, Value};
use tokio::time::Instant;

use super::tasks::{Queue, Queues, Tasks};
use crate::{
    query::{CHANGED, MAX_RENEWED, RENEW_PERIOD, watcher_name},
    sender::Sender,
};

/// For how long a node gets notifications after it has last asked for a key.
pub(super) const LEASE: Duration = RENEW_PERIOD.saturating_mul(4);

/// The most pairs of a key and a node. Further ones get no notifications.
pub(super) const MAX_LEASES: usize = 65_536;

pub(super) struct Watchers {
    /// When the lease of each node ends, by key.
    leases: RefCell<BTreeMap<String, Vec<(NodeAddr, Instant)>>>,
    count: Cell<usize>,
    /// One notification is under way to each node, and the next one collects meanwhile.
    changed: Queues<Nid, ChangedKeys>,
}

/// The keys that a node has yet to hear of.
#[derive(Default)]
struct ChangedKeys(BTreeSet<Arc<str>>);

impl Queue for ChangedKeys {
    type Item = BTreeSet<Arc<str>>;

    fn pop(&mut self) -> Option<Self::Item> {
        Some(std::mem::take(&mut self.0)).filter(|keys| !keys.is_empty())
    }
}

impl Watchers {
    pub(super) fn new(tasks: Tasks) -> Watchers {
        Watchers { leases: RefCell::default(), count: Cell::new(0), changed: Queues::new(tasks) }
    }

    /// Begins or extends the leases of a node.
    pub(super) fn add<'a>(&self, node: &NodeAddr, keys: impl IntoIterator<Item = &'a str>) {
        let watcher = node.bare();
        let mut leases = self.leases.borrow_mut();
        let end = Instant::now() + LEASE;
        for key in keys {
            if let Some(lease) = leases.get_mut(key).into_iter().flatten().find(|(of, _)| of.is_same_node(&watcher)) {
                lease.1 = end;
            } else if self.count.get() < MAX_LEASES {
                leases.entry(key.to_owned()).or_default().push((watcher.clone(), end));
                self.count.update(|count| count + 1);
            }
        }
    }

    /// Notifies the watchers of a key that has a new state.
    pub(super) fn note_change(&self, key: &Arc<str>, own: &Arc<Sender>) {
        for (watcher, _) in self.leases.borrow().get(&**key).into_iter().flatten() {
            let to = watcher.clone();
            let own = own.clone();
            let add = |changed: &mut ChangedKeys| _ = changed.0.insert(key.clone());
            self.changed.push(watcher.key(), add, async move |keys| notify(&own, &to, keys).await);
        }
    }

    /// Drops the leases that have ended, and returns how many are left. `unwatched` gets each key that has lost its last one.
    pub(super) fn expire(&self, unwatched: impl Fn(&str)) -> usize {
        let now = Instant::now();
        let mut count = 0;
        self.leases.borrow_mut().retain(|key, leases| {
            leases.retain(|(_, end)| *end > now);
            count += leases.len();
            if leases.is_empty() {
                unwatched(key);
            }
            !leases.is_empty()
        });
        self.count.set(count);
        count
    }
}

async fn notify(own: &Sender, watcher: &NodeAddr, keys: BTreeSet<Arc<str>>) {
    let node = own.node.despite_drain().with_deadline(RENEW_PERIOD);
    let service = format!("{}@{}", watcher_name(&own.kind), own.gid);
    for keys in Vec::from_iter(keys).chunks(MAX_RENEWED) {
        let keys: Vec<Value> = keys.iter().map(|key| Value::from(&**key)).collect();
        if node.call_on(watcher, Call::new(Gid::local(), &*service, CHANGED, vec![keys.into()])).await.is_err() {
            return;
        }
    }
}
