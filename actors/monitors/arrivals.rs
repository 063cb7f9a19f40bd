//! Waits until the one-way messages that this node has accepted for an actor have arrived. This is the sender's end of a
//! [barrier](chinwag_protocol::monitor::barrier).

use std::{pin::pin, sync::Arc, time::Duration};

use chinwag_protocol::{identity::NodeAddr, keys::KeyName, monitor::barrier::Reach};
use futures_util::{
    FutureExt as _,
    future::{BoxFuture, join_all},
};
use tokio::time::timeout;

use crate::wiring::{
    node_wiring::NodeWiring,
    outboxes::{Key, MarkKind, Outbox},
};

/// How often a wait for all actors of a node looks whether one of them has a backlog.
const BACKLOG_INTERVAL: Duration = Duration::from_millis(50);

/// Returns what ends once the messages that are under way to `node` now have arrived or are lost. Returns `None` if there are none.
pub(crate) fn arrival(wiring: &Arc<NodeWiring>, node: &NodeAddr, reach: &Reach) -> Option<BoxFuture<'static, ()>> {
    // each one-way message holds a part of this until it has arrived
    if wiring.budgets.posted.held() == 0 {
        return None;
    }
    let outboxes = &wiring.traffic.outboxes;
    match reach {
        Reach::Actor(service) => {
            // a key listens wherever it runs, and the instance of a singleton only on its own node
            let kind = if KeyName::may_start(service) { MarkKind::AtDestination } else { MarkKind::AtInstance };
            let both = [outboxes.find(&Key::of_node(node, service.clone())), outboxes.find_routed(service)];
            all_of(both.iter().flatten().flat_map(|outbox| outbox.arrivals(kind)).collect())
        }
        Reach::PromptActors => {
            let busy = outboxes.busy_of_node(node).into_iter();
            all_of(busy.filter_map(|outbox| until_arrival_or_backlog(wiring, node, outbox)).collect())
        }
    }
}

fn all_of<F: Future<Output: Send> + Send + 'static>(waits: Vec<F>) -> Option<BoxFuture<'static, ()>> {
    if waits.is_empty() { None } else { Some(join_all(waits).map(drop).boxed()) }
}

/// Returns what ends once the messages of an outbox have arrived, or wait for their actor. Returns `None` if that is so now.
fn until_arrival_or_backlog(
    wiring: &Arc<NodeWiring>,
    node: &NodeAddr,
    outbox: Arc<Outbox>,
) -> Option<impl Future<Output = ()> + use<>> {
    let key =
        outbox.instance().map_or_else(|| Key::of_node(node, outbox.actor.clone()), |instance| instance.key.clone());
    let arrivals = if has_backlog(wiring, &key, &outbox) { Vec::new() } else { outbox.arrivals(MarkKind::AtInstance) };
    if arrivals.is_empty() {
        return None;
    }
    let wiring = wiring.clone();
    Some(async move {
        let mut arrived = pin!(join_all(arrivals));
        let interval = wiring.time.clock.to_real(BACKLOG_INTERVAL);
        while timeout(interval, &mut arrived).await.is_err() && !has_backlog(&wiring, &key, &outbox) {}
    })
}

fn has_backlog(wiring: &NodeWiring, key: &Key, outbox: &Outbox) -> bool {
    let outboxes = &wiring.traffic.outboxes;
    outbox.has_calls_beyond(outboxes.bounds) || !outboxes.stuck.time_of(key, wiring.time.now()).is_zero()
}
