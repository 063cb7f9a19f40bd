//! [`Watchers`]: the nodes that [watch](crate::watch) keys of this host, and their notifications.
//!
//! A watcher that gets no notification finds the change with its next renewal. So nothing here is repeated, and nobody waits for it.

use std::{
    cell::{Cell, RefCell},
    collections::{BTreeMap, BTreeSet},
    rc::Rc,
    sync::Arc,
    time::Duration,
};

use chinwag::{Call, Gid, Nid, NodeAddr, Value};
use tokio::time::Instant;

use crate::{
    query::{CHANGED, MOST_RENEWED, RENEW_PERIOD, watcher_name},
    sender::Sender,
};

/// For how long a node gets notifications after it has last asked for a key.
pub(super) const LEASE: Duration = RENEW_PERIOD.saturating_mul(4);

/// The most pairs of a key and a node. Further ones get no notifications.
pub(super) const MOST_LEASES: usize = 65_536;

#[derive(Default)]
pub(super) struct Watchers {
    /// When the lease of each node ends, by key.
    leases: RefCell<BTreeMap<String, Vec<Lease>>>,
    count: Cell<usize>,
    nodes: RefCell<BTreeMap<Nid, Rc<Watcher>>>,
}

type Lease = (Rc<Watcher>, Instant);

pub(super) struct Watcher {
    node: NodeAddr,
    /// The keys that the node has yet to hear of.
    changed: RefCell<BTreeSet<Arc<str>>>,
    has_task: Cell<bool>,
}

impl Watchers {
    /// Begins or extends the leases of a node.
    pub(super) fn add<'a>(&self, node: &NodeAddr, keys: impl IntoIterator<Item = &'a str>) {
        let new = || Rc::new(Watcher { node: node.bare(), changed: RefCell::default(), has_task: Cell::new(false) });
        let watcher = self.nodes.borrow_mut().entry(node.key()).or_insert_with(new).clone();
        let (mut leases, end) = (self.leases.borrow_mut(), Instant::now() + LEASE);
        for key in keys {
            if let Some(lease) = leases.get_mut(key).into_iter().flatten().find(|(of, _)| Rc::ptr_eq(of, &watcher)) {
                lease.1 = end;
            } else if self.count.get() < MOST_LEASES {
                leases.entry(key.to_owned()).or_default().push((watcher.clone(), end));
                self.count.update(|count| count + 1);
            }
        }
    }

    /// Notes that a key has been written. Returns the watchers that now need a task to [notify](Watcher::notify) them.
    pub(super) fn note_write(&self, key: &Arc<str>) -> Vec<Rc<Watcher>> {
        let note = |(watcher, _): &Lease| {
            watcher.changed.borrow_mut().insert(key.clone());
            (!watcher.has_task.replace(true)).then(|| watcher.clone())
        };
        self.leases.borrow().get(&**key).into_iter().flatten().filter_map(note).collect()
    }

    /// Drops the leases that have ended, and returns how many are left. `unwatched` gets each key that has lost its last one.
    pub(super) fn expire(&self, unwatched: impl Fn(&str)) -> usize {
        let (now, mut count) = (Instant::now(), 0);
        self.leases.borrow_mut().retain(|key, leases| {
            leases.retain(|(_, end)| *end > now);
            count += leases.len();
            if leases.is_empty() {
                unwatched(key);
            }
            !leases.is_empty()
        });
        self.nodes.borrow_mut().retain(|_, watcher| Rc::strong_count(watcher) > 1);
        self.count.set(count);
        count
    }
}

impl Watcher {
    /// Sends the changed keys until none is left. One notification is under way, and the next one collects meanwhile.
    pub(super) async fn notify(self: Rc<Watcher>, own: Arc<Sender>) {
        let node = own.node.despite_drain().with_deadline(RENEW_PERIOD);
        let service = format!("{}@{}", watcher_name(&own.kind), own.gid);
        while !self.changed.borrow().is_empty() {
            for keys in Vec::from_iter(self.changed.take()).chunks(MOST_RENEWED) {
                let keys: Vec<Value> = keys.iter().map(|key| Value::from(&**key)).collect();
                if node
                    .call_on(&self.node, Call::new(Gid::local(), &*service, CHANGED, vec![keys.into()]))
                    .await
                    .is_err()
                {
                    break;
                }
            }
        }
        self.has_task.set(false);
    }
}
