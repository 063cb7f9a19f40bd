//! The numbers of what the node holds for the engine, and how the node notices that it holds it no longer.

use std::sync::Arc;

use chinwag_protocol::sync::Mutex;

/// The numbers of what the node no longer holds, which the engine has not been told yet.
#[derive(Clone, Debug, Default)]
pub struct Ended(Arc<Mutex<Vec<u64>>>);

impl Ended {
    /// Takes the numbers that have been reported.
    pub fn take(&self) -> Vec<u64> {
        std::mem::take(&mut *self.0.lock())
    }
}

/// The number of something that the node holds. Reports the end of that when it is dropped.
#[derive(Debug)]
pub(super) struct Numbered {
    pub number: u64,
    pub ended: Ended,
}

impl Drop for Numbered {
    fn drop(&mut self) {
        self.ended.0.lock().push(self.number);
    }
}
