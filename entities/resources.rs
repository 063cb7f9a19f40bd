//! [`Resources`]: what the application gives the handlers of a kind, one value of each type.

use std::{any::Any, sync::Arc};

#[derive(Default)]
pub(crate) struct Resources(Vec<Arc<dyn Any + Send + Sync>>);

impl Resources {
    pub(crate) fn insert<R: Send + Sync + 'static>(&mut self, resource: R) {
        self.0.retain(|earlier| !earlier.is::<R>());
        self.0.push(Arc::new(resource));
    }

    pub(crate) fn find<R: Send + Sync + 'static>(&self) -> Option<Arc<R>> {
        self.0.iter().find(|resource| resource.is::<R>())?.clone().downcast().ok()
    }
}
