//! The names of groups, services and methods that shipped code sees, and the configurations of groups.

use std::{collections::BTreeMap, sync::Arc};

use chinwag_protocol::{
    group::GroupConfig,
    sync::{RwLock, RwLockReadGuard},
};
use serde::{Deserialize, Serialize};

/// The names of groups, services and methods that shipped code sees. The route table writes it and the engine reads it.
/// An engine in another process has a copy, to which it applies each [`Change`]. A node that runs no shipped code keeps
/// the directory empty.
#[derive(Clone, Debug)]
pub struct Directory {
    enabled: bool,
    state: Arc<RwLock<DirectoryState>>,
}

#[derive(Debug, Default)]
struct DirectoryState {
    names: Names,
    /// The changes since they were last taken, if an engine in another process needs them.
    log: Option<Vec<Change>>,
    configs: BTreeMap<String, Configured>,
    /// The version of the configuration that was set last.
    version: u64,
    /// The groups whose configurations an engine in another process lacks. `log` would hold each configuration that a group
    /// ever had, and they can be large.
    unsent: std::collections::BTreeSet<String>,
}

/// The configuration that a group was last put with.
#[derive(Clone, Debug)]
pub struct Configured {
    /// Each put has another one.
    pub version: u64,
    /// The configuration.
    pub config: Arc<GroupConfig>,
}

/// Maps each group to its services, and each service to its methods.
pub type Names = BTreeMap<String, BTreeMap<String, Vec<String>>>;

/// The number of changes that wait for an engine, beyond those that state all names. A guess.
const MAX_CHANGES: usize = 1_024;

impl DirectoryState {
    /// Replaces the recorded changes by the present names once they are longer. No code may run for a long time, while services
    /// are put and removed.
    fn shorten_log(&mut self) {
        let Some(log) = self.log.as_mut().filter(|log| log.len() > MAX_CHANGES) else { return };
        let all = self.names.values().map(|services| 1 + services.len()).sum::<usize>();
        if log.len() > all + MAX_CHANGES {
            *log = [Change::Clear].into_iter().chain(additions(&self.names)).collect();
            self.unsent = self.configs.keys().cloned().collect();
        }
    }
}

/// Returns the changes that add these names to an empty directory.
fn additions(names: &Names) -> impl Iterator<Item = Change> {
    names.iter().flat_map(|(gid, services)| {
        let set = |(service, methods): (&String, &Vec<String>)| Change::SetService {
            gid: gid.clone(),
            service: service.clone(),
            methods: methods.clone(),
        };
        [Change::AddGroup(gid.clone())].into_iter().chain(services.iter().map(set))
    })
}

/// A change to the names.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub enum Change {
    /// Adds a group without services, unless it is there.
    AddGroup(String),
    /// Sets the methods of a service, and adds the group and the service if they are not there.
    SetService {
        /// The group.
        gid: String,
        /// The name of the service.
        service: String,
        /// The names of its methods.
        methods: Vec<String>,
    },
    /// Removes a service.
    RemoveService {
        /// The group.
        gid: String,
        /// The name of the service.
        service: String,
    },
    /// Removes a group with its services.
    RemoveGroup(String),
    /// Removes all groups.
    Clear,
}

impl Change {
    fn apply(self, names: &mut Names) {
        match self {
            Change::AddGroup(gid) => drop(names.entry(gid).or_default()),
            Change::SetService { gid, service, methods } => {
                names.entry(gid).or_default().insert(service, methods);
            }
            Change::RemoveService { gid, service } => {
                names.get_mut(&gid).map(|services| services.remove(&service));
            }
            Change::RemoveGroup(gid) => drop(names.remove(&gid)),
            Change::Clear => names.clear(),
        }
    }
}

impl Directory {
    /// Creates an empty directory. One that is not `enabled` stays empty.
    pub fn new(enabled: bool) -> Directory {
        Directory { enabled, state: Arc::default() }
    }

    /// Returns the names.
    pub fn names(&self) -> Ref<'_> {
        Ref(self.state.read())
    }

    /// Returns whether the group need not be added: it is present, or the directory is disabled.
    pub fn knows(&self, gid: &str) -> bool {
        !self.enabled || self.names().contains_key(gid)
    }

    /// Changes the names, unless the directory is disabled.
    pub fn change(&self, change: Change) {
        if !self.enabled {
            return;
        }
        let mut state = self.state.write();
        if let Some(log) = &mut state.log {
            log.push(change.clone());
        }
        match &change {
            Change::RemoveGroup(gid) => drop(state.configs.remove(gid)),
            Change::Clear => state.configs.clear(),
            _ => {}
        }
        change.apply(&mut state.names);
        state.shorten_log();
    }

    /// Sets the configuration of a group, unless it is the one that the group has or the directory is disabled.
    pub fn configure(&self, config: &Arc<GroupConfig>) {
        if !self.enabled {
            return;
        }
        let gid = config.gid.as_str();
        let mut state = self.state.write();
        if state.configs.get(gid).is_some_and(|known| Arc::ptr_eq(&known.config, config)) {
            return;
        }
        state.version += 1;
        let configured = Configured { version: state.version, config: config.clone() };
        state.configs.insert(gid.to_owned(), configured);
        if state.log.is_some() {
            state.unsent.insert(gid.to_owned());
        }
    }

    /// Returns the configuration of a group.
    pub fn configured(&self, gid: &str) -> Option<Configured> {
        self.state.read().configs.get(gid).cloned()
    }

    /// Starts recording changes. Returns the changes that turn an empty directory into the present one, except for the
    /// configurations, which [`take_configs`](Directory::take_configs) returns next.
    pub fn record(&self) -> Vec<Change> {
        let mut state = self.state.write();
        state.log = Some(Vec::new());
        state.unsent = state.configs.keys().cloned().collect();
        additions(&state.names).collect()
    }

    /// Stops recording changes.
    pub fn forget(&self) {
        let mut state = self.state.write();
        state.log = None;
        state.unsent.clear();
    }

    /// Returns the configurations of the groups that were configured since this was last called.
    pub fn take_configs(&self) -> Vec<Arc<GroupConfig>> {
        if self.state.read().unsent.is_empty() {
            return Vec::new();
        }
        let mut state = self.state.write();
        let unsent = std::mem::take(&mut state.unsent);
        // a group may have been removed since
        unsent.iter().filter_map(|gid| state.configs.get(gid)).map(|known| known.config.clone()).collect()
    }

    /// Returns the changes since this was last called.
    pub fn take_changes(&self) -> Vec<Change> {
        if self.state.read().log.as_ref().is_none_or(Vec::is_empty) {
            return Vec::new();
        }
        let mut state = self.state.write();
        state.log.as_mut().map(std::mem::take).unwrap_or_default()
    }
}

/// The names, which cannot change while this is held.
#[derive(Debug)]
pub struct Ref<'a>(RwLockReadGuard<'a, DirectoryState>);

impl std::ops::Deref for Ref<'_> {
    type Target = Names;

    fn deref(&self) -> &Names {
        &self.0.names
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use chinwag_protocol::{group::GroupConfig, identity::Gid};

    use super::{Change, Directory, MAX_CHANGES};

    fn set(gid: &str, service: &str) -> Change {
        Change::SetService { gid: gid.to_owned(), service: service.to_owned(), methods: vec!["m".to_owned()] }
    }

    #[test]
    fn a_copy_that_applies_the_recorded_changes_has_the_same_names() {
        let original = Directory::new(true);
        let copy = Directory::new(true);
        original.change(set("local", "before"));
        original.change(Change::AddGroup("empty".to_owned()));
        for change in original.record() {
            copy.change(change);
        }
        assert_eq!(*original.names(), *copy.names());
        original.change(set("local", "after"));
        original.change(set("g", "s"));
        original.change(Change::RemoveService { gid: "local".to_owned(), service: "before".to_owned() });
        original.change(Change::RemoveGroup("empty".to_owned()));
        for change in original.take_changes() {
            copy.change(change);
        }
        assert_eq!(*original.names(), *copy.names());
        assert!(original.take_changes().is_empty());
        original.change(Change::Clear);
        for change in original.take_changes() {
            copy.change(change);
        }
        assert!(copy.names().is_empty());
    }

    #[test]
    fn changes_that_nobody_takes_are_replaced_by_the_names() {
        let original = Directory::new(true);
        let copy = Directory::new(true);
        original.record();
        copy.change(set("g", "gone"));
        for number in 0..10 * MAX_CHANGES {
            original.change(set("g", &format!("s{}", number % 7)));
        }
        let changes = original.take_changes();
        assert!(changes.len() <= MAX_CHANGES + 8, "{}", changes.len());
        for change in changes {
            copy.change(change);
        }
        assert_eq!(*original.names(), *copy.names());
    }

    #[test]
    fn a_copy_gets_the_last_configuration_of_each_group_that_is_there() {
        let directory = Directory::new(true);
        let config = |gid: &str, hash: &str| Arc::new(GroupConfig::new(Gid::new(gid).unwrap()).with("hash", hash));
        let before = config("before", "a");
        directory.configure(&before);
        assert!(directory.take_configs().is_empty(), "nobody needs them yet");
        directory.record();
        let last = config("g", "c");
        for config in [&config("gone", "a"), &config("g", "b"), &last, &last, &before] {
            directory.configure(config);
        }
        directory.change(Change::RemoveGroup("gone".to_owned()));
        assert_eq!(directory.take_configs(), [before, last.clone()]);
        assert!(directory.take_configs().is_empty());
        // the same put counts once
        let version = directory.configured("g").unwrap().version;
        directory.configure(&last);
        assert_eq!(directory.configured("g").unwrap().version, version);
        directory.configure(&config("g", "c"));
        assert!(directory.configured("g").unwrap().version > version);
    }
}
