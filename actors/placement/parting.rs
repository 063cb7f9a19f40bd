//! The wait between the end of an instance and the move of its state, by which a receiver hears the old instance before the new one.

use std::time::Duration;

use futures_util::future::join_all;
use tokio::time::timeout_at;

use crate::wiring::{node_wiring::NodeWiring, outboxes::MarkKind};

/// How long a state waits for a receiver that does not acknowledge what this node has sent before. The manual states it.
const PARTING_TIME: Duration = Duration::from_secs(2);

/// Waits until the one-way messages that the node has accepted so far have arrived. Those that have yet to find an instance count only if
/// `is_awaited` says so of the name of their destination.
pub(super) async fn until_heard(wiring: &NodeWiring, is_awaited: impl Fn(&str) -> bool) {
    let mut arrivals = Vec::new();
    for outbox in wiring.traffic.outboxes.busy() {
        let kind = if is_awaited(&outbox.actor) { MarkKind::AtDestination } else { MarkKind::AtInstance };
        arrivals.extend(outbox.arrivals(kind));
    }
    let _ = timeout_at(wiring.time.clock.after(PARTING_TIME), join_all(arrivals)).await;
}
