//! [`PermanentTimers`]: the timers that are meant to outlast the node's process. The service `gossip` of their groups runs them.

use std::sync::Arc;

use chinwag_protocol::{
    durable::{Recorder, Timer, Timers},
    identity::Gid,
    sync::Mutex,
};

use crate::runtime::extensions::Extensions;

#[derive(Default)]
pub(crate) struct PermanentTimers(Mutex<Registered>);

#[derive(Default)]
struct Registered {
    timers: Timers,
    is_unsaved: bool,
}

impl PermanentTimers {
    pub(crate) fn of(extensions: &Extensions) -> Arc<PermanentTimers> {
        extensions.find_or_add(PermanentTimers::default)
    }

    /// Begins with the timers that the former process has saved.
    pub(crate) fn restore(&self, timers: Timers) {
        self.0.lock().timers = timers;
    }

    pub(crate) fn all(&self) -> Timers {
        self.0.lock().timers.clone()
    }

    pub(crate) fn insert(&self, gid: Gid, name: String, timer: Timer) {
        let mut registered = self.0.lock();
        registered.timers.insert((gid, name), timer);
        registered.is_unsaved = true;
    }

    /// Removes one timer of a group, or all. Returns whether there was any.
    pub(crate) fn remove(&self, gid: &Gid, name: Option<&str>) -> bool {
        let mut registered = self.0.lock();
        let count = registered.timers.len();
        registered.timers.retain(|(of, named), _| of != gid || name.is_some_and(|name| name != named));
        let has_removed = registered.timers.len() < count;
        registered.is_unsaved |= has_removed;
        has_removed
    }

    pub(crate) fn record(&self, recorder: &mut Recorder) {
        let mut registered = self.0.lock();
        if std::mem::take(&mut registered.is_unsaved) {
            recorder.timers(&registered.timers);
        }
    }
}
