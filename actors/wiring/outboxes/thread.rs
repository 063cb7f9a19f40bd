//! [`SendingThread`]: a thread of actix that has links of its own.

use actix::ArbiterHandle;

use crate::{platform::transport::Transport, runtime::thread_bound::ThreadBound};

/// Such a thread, as any other one can hold it. Its address identifies it.
pub(crate) struct SendingThread {
    pub arbiter: ArbiterHandle,
    pub transport: ThreadBound<dyn Transport>,
}
