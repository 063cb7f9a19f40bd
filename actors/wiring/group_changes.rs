//! [`GroupChanges`]: wakes those that keep a copy of a part of the map of groups.

use std::sync::OnceLock;

use crate::runtime::watch;

/// Reports that the map of groups may have changed. It takes no memory until somebody subscribes.
#[derive(Default)]
pub(crate) struct GroupChanges(OnceLock<watch::Sender<()>>);

impl GroupChanges {
    pub(crate) fn report(&self) {
        if let Some(sender) = self.0.get() {
            sender.send_replace(());
        }
    }

    pub(crate) fn subscribe(&self) -> watch::Receiver<()> {
        self.0.get_or_init(watch::Sender::default).subscribe()
    }
}
