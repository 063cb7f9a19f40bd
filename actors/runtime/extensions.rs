//! [`Extensions`]: what libraries keep with a node, one value of each type.

use std::{any::Any, sync::Arc};

use chinwag_protocol::sync::Mutex;

type ExtensionList = Vec<Arc<dyn Any + Send + Sync>>;

/// `None` once the node has ended. The values hold handles, and would otherwise keep the node in memory.
pub(crate) struct Extensions(Mutex<Option<ExtensionList>>);

impl Default for Extensions {
    fn default() -> Extensions {
        Extensions(Mutex::new(Some(Vec::new())))
    }
}

impl Extensions {
    pub(crate) fn find_or_add<T: Send + Sync + 'static>(&self, make: impl FnOnce() -> T) -> Arc<T> {
        let lock = || self.0.lock();
        let find =
            |values: &Option<ExtensionList>| values.iter().flatten().find_map(|value| value.clone().downcast().ok());
        if let Some(found) = find(&lock()) {
            return found;
        }
        // without the lock, because `make` may need another extension
        let made = Arc::new(make());
        let mut values = lock();
        find(&values).unwrap_or_else(|| {
            for values in values.iter_mut() {
                values.push(made.clone());
            }
            made
        })
    }

    pub(crate) fn close(&self) {
        let values = self.0.lock().take();
        super::application::discard(values);
    }
}
