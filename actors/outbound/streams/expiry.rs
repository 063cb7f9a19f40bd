//! Ends the calls that wait in an outbox once their time is over, or their callers are gone.

use std::{
    sync::{Arc, Weak},
    time::Duration,
};

use chinwag_protocol::{
    call::{CallError, ErrorKind},
    identity::NodeAddr,
};
use tokio::time::{Instant, sleep_until};

use crate::{
    runtime::backoff::Backoff,
    wiring::{
        node_wiring::NodeWiring,
        outboxes::{Key, Outbox, OutboxState, Peer},
    },
};

/// The pauses between two looks for callers that have given up. They grow, because thousands of outboxes can have calls that wait. A guess.
const PAUSES: Backoff = Backoff::new(Duration::from_millis(50), Duration::from_millis(400));

/// Starts a task that first looks at the time `due`.
pub(super) fn start(wiring: &Arc<NodeWiring>, outbox: &Arc<Outbox>, peer: Option<Peer<'_>>, due: Instant) {
    let peer = peer.map(|peer| (peer.node.clone(), peer.key.clone()));
    // a node that has ended drops the task, and the calls
    let _ = wiring.post(Box::pin(run(wiring.clone(), Arc::downgrade(outbox), peer, due)));
}

async fn run(wiring: Arc<NodeWiring>, outbox: Weak<Outbox>, peer: Option<(NodeAddr, Key)>, mut due: Instant) {
    let peer = peer.as_ref().map(|(node, key)| Peer { node, key });
    let mut pauses = PAUSES;
    loop {
        sleep_until(due).await;
        let Some(outbox) = outbox.upgrade() else { return };
        let Some(next) = sweep(&wiring, &outbox, peer, due, pauses.pause()) else { return };
        due = next;
    }
}

/// Ends the calls that are over. Returns when to look again, unless no call waits or another task has taken over.
fn sweep(
    wiring: &Arc<NodeWiring>,
    outbox: &Arc<Outbox>,
    peer: Option<Peer<'_>>,
    due: Instant,
    pause: Duration,
) -> Option<Instant> {
    let mut state = outbox.lock();
    if state.queues.iter().all(|queue| queue.sweep_at != Some(due)) {
        return None;
    }
    let (expired, deadline) = state.extract_expired(Instant::now());
    let next = deadline.map(|deadline| deadline.min(wiring.time.clock.after(pause)));
    for queue in &mut state.queues {
        queue.sweep_at = next;
    }
    let why = if expired.is_empty() { None } else { Some(too_late(&state, outbox, peer)) };
    let followup = state.advance_all(&wiring.time, wiring.traffic.outboxes.bounds);
    drop(state);
    if let Some(why) = why {
        wiring.fail(outbox, None, expired, &why);
    }
    wiring.follow_up(outbox, peer, followup);
    next
}

/// Returns the error of a call that has not left in time.
pub(super) fn too_late(state: &OutboxState, outbox: &Outbox, peer: Option<Peer<'_>>) -> CallError {
    let destination = match (&state.routing, peer) {
        (Some(routing), _) if !state.is_open() => return routing.locator.too_late(routing.refusal.as_deref()),
        (Some(routing), _) => {
            let (gid, name) = routing.locator.name();
            format!("{name} of {gid}")
        }
        (None, Some(peer)) => format!("{} of {}", outbox.actor, peer.node),
        (None, None) => outbox.actor.to_string(),
    };
    let why = format!("earlier messages to {destination} left no room for this one within its deadline");
    CallError::new(ErrorKind::Busy, why)
}
