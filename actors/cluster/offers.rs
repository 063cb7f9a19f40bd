//! [`Offers`]: the actors that this node offers, by name.
//!
//! Every thread of the program reads the registry, so that a message to an actor of the same node needs no message to the node.

use std::{
    any::TypeId,
    collections::{BTreeMap, BTreeSet},
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering},
    },
};

use chinwag_protocol::{
    sync::{Mutex, RwLock, RwLockReadGuard, RwLockWriteGuard},
    value::Text,
};
use indexmap::IndexMap;

use super::{
    offered::{Method, Offered},
    providers::is_unnamed,
};
use crate::runtime::owner::Owner;

/// The most actors that one step of a sweep looks at. A guess: they take about a tenth of a millisecond.
const MAX_SWEPT: usize = 1_024;

/// The most names that are remembered after their offers have ended. A guess: as many as a node has services.
const MAX_REMEMBERED_NAMES: usize = 4_096;

/// The order of these does not depend on their hashes. A tree would cost a message to one of 100,000 actors twenty misses of the cache.
type ByName = IndexMap<Text, Arc<Offered>>;

/// What one step of a sweep has found.
pub(crate) struct Swept {
    /// The names of the actors that have stopped.
    pub stopped: Vec<Text>,
    /// How many actors it has left to further steps.
    pub left: usize,
}

/// The actors that a node offers. `local/routes/` owns them.
#[derive(Default)]
pub(crate) struct Offers {
    offered: RwLock<ByName>,
    /// The identities of the actors, each with one of their services.
    identities: Mutex<BTreeSet<(u64, Text)>>,
    /// The methods of the actors without names, by the type of the code that lists them. Only looked up, so their order has no effect.
    tables: Mutex<BTreeMap<TypeId, Arc<[Method]>>>,
    has_programs: AtomicBool,
    /// The names that this process has offered, and those that its former process had. Rumors wait long for these.
    pub names_of_process: Mutex<BTreeSet<Text>>,
    pub former_names: BTreeSet<Text>,
}

impl Owner<Offers> {
    fn write(&self) -> RwLockWriteGuard<'_, ByName> {
        self.offered.write()
    }

    /// Adds an actor, in place of one that had its name.
    pub(crate) fn add(&self, offered: Arc<Offered>) {
        if !is_unnamed(&offered.name) {
            let mut names = self.names_of_process.lock();
            if names.len() >= 2 * MAX_REMEMBERED_NAMES {
                names.retain(|name| self.find(name).is_some());
            }
            names.insert(offered.name.clone());
        }
        self.has_programs.fetch_or(offered.is_program, Ordering::Relaxed);
        let replaced = self.write().insert(offered.name.clone(), offered.clone());
        if let Some(replaced) = replaced.filter(|replaced| !Arc::ptr_eq(replaced, &offered)) {
            self.retire(&replaced);
        }
        if let Some(identity) = offered.identity {
            self.identities.lock().insert((identity, offered.name.clone()));
        }
    }

    /// Removes an actor.
    pub(crate) fn remove(&self, name: &str) {
        let mut offered = self.write();
        let Some(removed) = offered.swap_remove(name) else { return };
        if offered.capacity() > 8 * offered.len() + 64 {
            offered.shrink_to_fit();
        }
        drop(offered);
        self.retire(&removed);
    }

    fn retire(&self, removed: &Offered) {
        if let Some(identity) = removed.identity {
            self.identities.lock().remove(&(identity, removed.name.clone()));
        }
        removed.withdraw();
    }

    /// Removes all actors, because the node ends.
    pub(crate) fn withdraw_all(&self) {
        let removed = std::mem::take(&mut *self.write());
        for removed in removed.into_values() {
            removed.withdraw();
        }
    }
}

impl Offers {
    /// Creates the registry of a node whose former process has offered these names.
    pub(crate) fn after(former_names: BTreeSet<Text>) -> Offers {
        Offers { former_names, ..Offers::default() }
    }

    fn read(&self) -> RwLockReadGuard<'_, ByName> {
        self.offered.read()
    }

    /// Returns whether a program beside the node has been offered.
    pub(crate) fn has_programs(&self) -> bool {
        self.has_programs.load(Ordering::Relaxed)
    }

    /// Returns whether this process or its former one has offered an actor under a name.
    pub(crate) fn has_had(&self, name: &str) -> bool {
        self.former_names.contains(name) || self.names_of_process.lock().contains(name)
    }

    /// Returns the actor that is offered under a name.
    pub(crate) fn find(&self, name: &str) -> Option<Arc<Offered>> {
        self.read().get(name).cloned()
    }

    /// Returns the actor without a name that has an identity.
    pub(crate) fn find_unnamed(&self, identity: u64) -> Option<Arc<Offered>> {
        self.find(self.services_of(identity).iter().find(|service| is_unnamed(service))?)
    }

    /// Returns the services that lead to the actor with an identity.
    pub(crate) fn services_of(&self, identity: u64) -> Vec<Text> {
        let identities = self.identities.lock();
        let of_actor = identities.range((identity, Text::default())..).take_while(|(other, _)| *other == identity);
        of_actor.map(|(_, service)| service.clone()).collect()
    }

    /// Returns the methods that some code lists for unnamed actors. Only the first of these has to `make` them.
    pub(crate) fn table(&self, of: TypeId, make: impl FnOnce() -> Vec<Method>) -> Arc<[Method]> {
        self.tables.lock().entry(of).or_insert_with(|| make().into()).clone()
    }

    /// Returns the names of all actors.
    pub(crate) fn names(&self) -> Vec<Text> {
        self.read().keys().cloned().collect()
    }

    /// Looks at the last few of the actors that are `left`. A removal moves only the very last actor, so a sweep misses none.
    pub(crate) fn sweep(&self, left: usize) -> Swept {
        let offered = self.read();
        let end = left.min(offered.len());
        let start = end.saturating_sub(MAX_SWEPT);
        let stopped = offered[start..end].iter().filter(|(_, actor)| !actor.is_connected());
        Swept { stopped: stopped.map(|(name, _)| name.clone()).collect(), left: start }
    }

    /// Whether the node offers nothing.
    pub(crate) fn is_empty(&self) -> bool {
        self.read().is_empty()
    }
}

#[cfg(test)]
mod tests {
    use std::sync::atomic::{AtomicUsize, Ordering};

    use futures_util::future::BoxFuture;

    use super::*;
    use crate::cluster::offered::AnyAddress;

    /// Counts how often it is asked whether its actor runs.
    struct Watched {
        runs: bool,
        looks: Arc<AtomicUsize>,
    }

    impl AnyAddress for Watched {
        fn is_connected(&self) -> bool {
            self.looks.fetch_add(1, Ordering::Relaxed);
            self.runs
        }

        fn is_weak(&self) -> bool {
            false
        }

        fn finish(&self) -> BoxFuture<'static, ()> {
            Box::pin(async {})
        }
    }

    #[test]
    fn a_sweep_finds_each_stopped_actor_in_steps_whose_size_does_not_grow() {
        for count in [2 * MAX_SWEPT, 10 * MAX_SWEPT + 1] {
            let offers = Owner::new(Offers::default());
            let looks = Arc::new(AtomicUsize::new(0));
            for number in 0..count {
                let address = Box::new(Watched { runs: number % 3 != 0, looks: looks.clone() });
                offers.add(Arc::new(Offered::new(format!("@{number}").into(), address, Arc::new([]))));
            }
            let mut left = usize::MAX;
            while left > 0 {
                let swept = offers.sweep(left);
                assert!(looks.swap(0, Ordering::Relaxed) <= MAX_SWEPT);
                for stopped in swept.stopped {
                    offers.remove(&stopped);
                }
                left = swept.left;
            }
            assert_eq!(offers.names().len(), count - count.div_ceil(3));
        }
    }
}
