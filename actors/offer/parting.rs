//! The wait between the end of an instance and the move of its state, by which a receiver hears the old instance before the new one.

use std::time::Duration;

use chinwag_protocol::keys::KeyName;
use futures_util::future::join_all;
use tokio::time::timeout_at;

use crate::wiring::node_wiring::NodeWiring;

/// How long a state waits for a receiver that does not acknowledge what this node has sent before. The manual states it.
const PARTING_TIME: Duration = Duration::from_secs(2);

/// How often the wait looks at messages whose keys have no instance yet.
const POLL_INTERVAL: Duration = Duration::from_millis(25);

/// Waits until the one-way messages that the node has accepted so far have arrived, apart from those for the keys that are left out.
pub(super) async fn until_heard(wiring: &NodeWiring, is_left_out: impl Fn(&KeyName) -> bool) {
    let arrived = async {
        for line in wiring.keys.lines(|line| line.is_waiting() && !is_left_out(&line.name)) {
            while line.is_waiting() {
                wiring.time.clock.sleep(POLL_INTERVAL).await;
            }
        }
        join_all(wiring.traffic.outboxes.arrivals()).await;
    };
    let _ = timeout_at(wiring.time.clock.after(PARTING_TIME), arrived).await;
}
