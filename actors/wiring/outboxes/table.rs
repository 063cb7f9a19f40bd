//! [`Outboxes`]: the outboxes of a node.

use std::{collections::BTreeMap, sync::Arc, time::Duration};

use chinwag_protocol::{
    identity::NodeAddr,
    sync::{Mutex, MutexGuard},
    value::Text,
};

use super::{key::Key, outbox::Outbox, queue::CallBounds, route::Locator, streams::Streams, stuck::StuckTable};

/// How many outboxes of actors a node keeps although nothing uses them. A guess; a new one begins with little credit.
const MAX_UNUSED_OUTBOXES: usize = 1_024;

/// The same for destinations that move. A guess: as many as a node may have unnamed actors. A new one has to ask for its instance.
const MAX_UNUSED_ROUTES: usize = 131_072;

/// The outboxes of a node.
pub(crate) struct Outboxes {
    pub bounds: CallBounds,
    pub streams: Streams,
    pub stuck: Arc<StuckTable>,
    of_actors: Mutex<OutboxTable<Key>>,
    /// Those of the destinations that move, by their names.
    routed: Mutex<OutboxTable<Text>>,
}

struct OutboxTable<K> {
    entries: BTreeMap<K, Entry>,
    /// The unused outboxes are dropped when the table has this many.
    max_len: usize,
    max_unused: usize,
}

struct Entry {
    outbox: Arc<Outbox>,
    /// Whether it was asked for since the last [`Outboxes::forget_unused_routes`].
    is_recent: bool,
}

impl Entry {
    fn is_in_use(&self) -> bool {
        Arc::strong_count(&self.outbox) > 1 || !self.outbox.is_idle()
    }
}

impl<K: Ord + Clone> OutboxTable<K> {
    fn new(max_unused: usize) -> Mutex<OutboxTable<K>> {
        Mutex::new(OutboxTable { entries: BTreeMap::new(), max_len: max_unused, max_unused })
    }

    fn find_or_add(&mut self, name: &K, make: impl FnOnce() -> Outbox) -> Arc<Outbox> {
        if let Some(entry) = self.entries.get_mut(name) {
            entry.is_recent = true;
            return entry.outbox.clone();
        }
        if self.entries.len() >= self.max_len {
            self.entries.retain(|_, entry| entry.is_in_use());
            self.max_len = 2 * self.entries.len() + self.max_unused;
        }
        let outbox = Arc::new(make());
        self.entries.insert(name.clone(), Entry { outbox: outbox.clone(), is_recent: true });
        outbox
    }

    fn outboxes(&self) -> impl Iterator<Item = &Arc<Outbox>> {
        self.entries.values().map(|entry| &entry.outbox)
    }
}

impl Outboxes {
    pub(crate) fn new(bounds: CallBounds) -> Outboxes {
        Outboxes {
            bounds,
            streams: Streams::default(),
            stuck: Arc::default(),
            of_actors: OutboxTable::new(MAX_UNUSED_OUTBOXES),
            routed: OutboxTable::new(MAX_UNUSED_ROUTES),
        }
    }

    fn of_actors(&self) -> MutexGuard<'_, OutboxTable<Key>> {
        self.of_actors.lock()
    }

    pub(crate) fn of(&self, key: &Key) -> Arc<Outbox> {
        self.of_actors().find_or_add(key, || Outbox::new(key.actor.clone(), None))
    }

    /// Returns the outbox of an actor, if it has one.
    pub(crate) fn find(&self, key: &Key) -> Option<Arc<Outbox>> {
        self.of_actors().entries.get(key).map(|entry| entry.outbox.clone())
    }

    /// Returns the outbox of a destination that moves. `locator` is called if it has none yet.
    pub(crate) fn routed(&self, name: &Text, locator: impl FnOnce() -> Arc<dyn Locator>) -> Arc<Outbox> {
        self.routed.lock().find_or_add(name, || Outbox::new(name.clone(), Some(locator())))
    }

    pub(crate) fn find_routed(&self, name: &str) -> Option<Arc<Outbox>> {
        self.routed.lock().entries.get(name).map(|entry| entry.outbox.clone())
    }

    /// Returns the outboxes of the destinations that move, whose names begin with a prefix and which satisfy `predicate`.
    pub(crate) fn routed_with(&self, prefix: &str, predicate: impl Fn(&Outbox) -> bool) -> Vec<Arc<Outbox>> {
        let routed = self.routed.lock();
        let entries = routed.entries.range(Text::from(prefix)..).take_while(|(name, _)| name.starts_with(prefix));
        entries.map(|(_, entry)| &entry.outbox).filter(|outbox| predicate(outbox)).cloned().collect()
    }

    /// Drops the outboxes of the destinations that move, unless they were used since the last call.
    pub(crate) fn forget_unused_routes(&self) {
        self.routed.lock().entries.retain(|_, entry| std::mem::take(&mut entry.is_recent) || entry.is_in_use());
    }

    /// Closes the addresses of an actor, if there are any.
    pub(crate) fn close(&self, key: &Key) {
        if let Some(outbox) = self.find(key) {
            outbox.closing.close();
        }
    }

    /// Returns how many one-way messages and rumors have yet to leave or to be passed on.
    pub(crate) fn letters(&self) -> usize {
        let letters =
            |outbox: &Arc<Outbox>| -> usize { outbox.lock().queues.iter().map(|queue| queue.frames.letters()).sum() };
        let of_actors: usize = self.of_actors().outboxes().map(letters).sum();
        of_actors + self.routed.lock().outboxes().map(letters).sum::<usize>()
    }

    /// Returns whether a message to an actor waits or has no answer yet.
    pub(crate) fn is_busy(&self, key: &Key) -> bool {
        self.find(key).is_some_and(|outbox| !outbox.is_idle())
    }

    /// Returns for how long the oldest one-way message that has left for an actor has waited for it.
    pub(crate) fn lag(&self, key: &Key, now: Duration) -> Duration {
        let Some(outbox) = self.find(key) else { return Duration::ZERO };
        outbox.lock().queues.iter().map(|queue| queue.frames.lag(now)).max().unwrap_or_default()
    }

    /// Returns the outboxes for the actors of a node.
    pub(crate) fn of_node(&self, node: &NodeAddr) -> Vec<Arc<Outbox>> {
        self.of_node_with(node, |_| true)
    }

    fn of_node_with(&self, node: &NodeAddr, predicate: impl Fn(&Outbox) -> bool) -> Vec<Arc<Outbox>> {
        let table = self.of_actors();
        if table.entries.is_empty() {
            return Vec::new();
        }
        let first = Key::of_node(node, Text::default());
        let of_node = table.entries.range(&first..).take_while(|(key, _)| key.has_node_of(&first));
        of_node.map(|(_, entry)| &entry.outbox).filter(|outbox| predicate(outbox)).cloned().collect()
    }

    /// Returns the outboxes in which a message for the application of a node waits or has no answer yet.
    pub(crate) fn busy_of_node(&self, node: &NodeAddr) -> Vec<Arc<Outbox>> {
        let mut busy = self.of_node_with(node, |outbox| !outbox.is_idle() && is_of_application(outbox));
        let of_node = Key::of_node(node, Text::default());
        let is_there = |outbox: &Outbox| outbox.instance().is_some_and(|instance| instance.key.has_node_of(&of_node));
        busy.extend(self.routed_with("", |outbox| !outbox.is_idle() && is_there(outbox)));
        busy
    }

    /// Returns the same for all nodes, with the destinations that have no instance.
    pub(crate) fn busy(&self) -> Vec<Arc<Outbox>> {
        let mut busy = self.routed_with("", |outbox| !outbox.is_idle());
        for (key, Entry { outbox, .. }) in &self.of_actors().entries {
            if key.is_of_node() && is_of_application(outbox) && !outbox.is_idle() {
                busy.push(outbox.clone());
            }
        }
        busy
    }

    /// Returns the most calls of the node's thread that are under way to one destination, and the most that wait for one.
    pub(crate) fn fullest(&self) -> (usize, usize) {
        let mut most_under_way = 0;
        let mut most_waiting = 0;
        let mut look_at = |outbox: &Outbox| {
            for queue in outbox.lock().queues.iter().filter(|queue| queue.thread.is_none()) {
                most_under_way = most_under_way.max(queue.frames.calls_under_way());
                most_waiting = most_waiting.max(queue.calls_waiting());
            }
        };
        for outbox in self.of_actors().outboxes() {
            look_at(outbox);
        }
        for outbox in self.routed.lock().outboxes() {
            look_at(outbox);
        }
        (most_under_way, most_waiting)
    }
}

/// Returns false for the outboxes that carry the requests of topics, values, monitors and keys.
fn is_of_application(outbox: &Outbox) -> bool {
    !outbox.actor.starts_with("comm/")
}
