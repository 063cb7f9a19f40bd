//! How a node ends: with the runtime that started it, and once its calls are answered.

use std::{
    sync::{atomic::Ordering, mpsc as mpsc_std},
    time::Duration,
};

use chinwag_actors::{handle::NodeHandle, local::membership};
use chinwag_protocol::lifecycle::STOP_TIME;
use tokio::{
    sync::{mpsc, watch},
    time::{Instant, sleep, timeout_at},
};

use crate::http::state::ServerState;

/// How long a node that stops takes at most to hand over and to say farewell.
pub(crate) const FAREWELL: Duration = STOP_TIME.saturating_add(membership::FAREWELL);

/// How long a node that stops takes at most to say farewell and to let the calls under way finish.
pub(crate) const DRAIN: Duration = Duration::from_millis(1_500);

/// How long a node that stops takes at most to save its state. It waits up to six seconds for the gossip that it performs.
pub(crate) const SAVING: Duration = Duration::from_millis(6_500);

/// How long the end of the runtime that started a node waits for the node to say farewell, to let calls finish, to save its
/// state, and to close its last connection.
const RUNTIME_WAIT: Duration = Duration::from_millis(8_500);

/// How long the server stays open for the last answers after the last call has finished.
const FLUSH: Duration = Duration::from_millis(20);

/// Returns when a node that stops now abandons its calls: after [`DRAIN`], or after its farewell if a drain has used all its time.
pub(crate) fn end_of_calls(node: Option<&NodeHandle>) -> Instant {
    Instant::now() + node.map_or(DRAIN, |node| DRAIN.min(node.time_to_drain() + membership::FAREWELL + FLUSH))
}

/// Waits until the calls under way have finished, or until their `end`.
pub(crate) async fn drain(state: &ServerState, end: Instant) {
    let drained = async {
        while state.under_way.load(Ordering::Acquire) > 0 {
            sleep(Duration::from_millis(5)).await;
        }
        sleep(FLUSH).await;
    };
    let _ = timeout_at(end, drained).await;
    state.drained.send_replace(true);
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
