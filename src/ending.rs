//! The server's share in the [end of a node](chinwag_actors::handle::ending), and the end of the runtime that started it.

use std::{
    sync::{atomic::Ordering, mpsc as mpsc_std},
    time::Duration,
};

use actix_web::dev::ServerHandle as HttpHandle;
use chinwag_actors::{
    handle::ending::{ENDING_TIME, Server},
    work::Work,
};
use tokio::sync::{mpsc, watch};

use crate::http::state::ServerState;

/// How long the end of the runtime that started a node waits for the node to end, and to close its last connection.
const RUNTIME_WAIT: Duration = ENDING_TIME.saturating_add(Duration::from_millis(500));

/// The HTTP interface of a node that ends, with the server if that is the node's own.
pub(crate) struct Closing<'a>(pub &'a ServerState, pub Option<&'a HttpHandle>);

impl Server for Closing<'_> {
    async fn close(&self) {
        if let Some(own) = self.1 {
            own.pause().await;
        }
        self.0.closed.store(true, Ordering::Release);
    }

    fn calls(&self) -> &Work {
        &self.0.under_way
    }

    fn abandon_calls(&self) {
        self.0.drained.send_replace(true);
    }
}

/// Stops the node when the runtime that started it ends. A task of that runtime holds it, and a runtime that ends drops its
/// tasks, however its program shuts down.
pub(crate) struct RuntimeGuard {
    stop: mpsc::UnboundedSender<()>,
    /// Disconnects when the node's thread ends.
    ended: mpsc_std::Receiver<()>,
    over: bool,
}

impl RuntimeGuard {
    pub(crate) fn new(stop: mpsc::UnboundedSender<()>, ended: mpsc_std::Receiver<()>) -> RuntimeGuard {
        RuntimeGuard { stop, ended, over: false }
    }

    pub(crate) async fn until_over(mut self, mut gone: watch::Receiver<bool>) {
        // an error means that the node's thread has ended
        let _ = gone.wait_for(|gone| *gone).await;
        self.over = true;
    }
}

impl Drop for RuntimeGuard {
    fn drop(&mut self) {
        if !self.over && self.stop.send(()).is_ok() {
            // nothing is ever sent, so the wait ends with the thread or after this time
            let _ = self.ended.recv_timeout(RUNTIME_WAIT);
        }
    }
}
