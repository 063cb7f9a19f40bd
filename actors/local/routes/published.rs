//! Makes the actors that members offer visible to shipped code, as services of their groups.
//!
//! `distribution.shop.inventory.reserve({…}, callback)` calls the group's service `inventory`, which the route table passes to a
//! member that offers the actor.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
};

use chinwag_protocol::identity::Gid;

use crate::{
    cluster::{facts::KnownFacts, providers::offered_in},
    dispatch::table::Table,
    runtime::watch,
    scripts::{Change, Directory},
    wiring::{peers::ClusterView, state::NodeState},
};

/// The offered actors that shipped code sees.
#[derive(Default)]
pub(super) struct OfferedNames {
    /// How to notice a change; `None` before the first code runs.
    changes: Option<(watch::Receiver<Arc<KnownFacts>>, watch::Receiver<()>)>,
    shown: BTreeMap<(Gid, String), BTreeSet<String>>,
}

impl OfferedNames {
    /// Changes the directory to what members offer now. This is cheap unless something has changed.
    pub(super) fn refresh(&mut self, cluster: &ClusterView, state: &NodeState, table: &Table) {
        let subscribe = || (cluster.facts.changes(), cluster.group_changes.subscribe());
        let is_new = self.changes.is_none();
        let (facts, groups) = self.changes.get_or_insert_with(subscribe);
        // an error means that the node ends
        let changed = facts.has_changed().unwrap_or(false) || groups.has_changed().unwrap_or(false);
        if !is_new && !changed {
            return;
        }
        groups.mark_unchanged();
        let known = facts.borrow_and_update().clone();
        let mut offered = BTreeMap::new();
        let map = state.groups.borrow();
        for gid in map.names() {
            let members = map.get(gid).unwrap_or_default();
            for (name, methods) in offered_in(&known, &members, gid) {
                // the group has a service of that name itself
                if !table.has(gid, &name) {
                    offered.insert((gid.clone(), name), methods);
                }
            }
        }
        let directory = &state.scripts.directory;
        for (gid, service) in self.shown.keys().filter(|name| !offered.contains_key(name)) {
            hide(directory, table, gid, service);
        }
        for ((gid, service), methods) in &offered {
            if self.shown.get(&(gid.clone(), service.clone())) != Some(methods) {
                let gid = gid.to_string();
                let service = service.clone();
                let methods = methods.iter().cloned().collect();
                directory.change(Change::SetService { gid, service, methods });
            }
        }
        self.shown = offered;
    }
}

/// Removes an actor from the directory, unless a service of the group has taken its name or the group is gone.
fn hide(directory: &Directory, table: &Table, gid: &Gid, service: &str) {
    if directory.knows(gid.as_str()) && !table.has(gid, service) {
        directory.change(Change::RemoveService { gid: gid.to_string(), service: service.to_owned() });
    }
}
