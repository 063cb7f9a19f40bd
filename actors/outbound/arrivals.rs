//! Waits until the one-way messages that this node has accepted for an actor have arrived. This is the sender's end of a
//! [barrier](chinwag_protocol::monitor::barrier).

use std::{pin::pin, sync::Arc, time::Duration};

use chinwag_protocol::{identity::NodeAddr, keys::KeyName, monitor::barrier::Reach};
use futures_util::{
    FutureExt as _,
    future::{BoxFuture, join_all},
};
use tokio::{sync::oneshot, time::timeout};

use crate::wiring::{
    keys::{KeyLine, LineRoute},
    node_wiring::NodeWiring,
    outboxes::{Item, Key, Outbox},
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
        Reach::Actor(service) if KeyName::may_start(service) => {
            let line = wiring.keys.find_line(service)?;
            let first = watch_line(wiring, &line)?;
            Some(until_key_has_all(wiring.clone(), line, first).boxed())
        }
        Reach::Actor(service) => {
            let arrivals = outboxes.find(&Key::of_node(node, service.clone()))?.arrivals();
            if arrivals.is_empty() { None } else { Some(join_all(arrivals).map(drop).boxed()) }
        }
        Reach::PromptActors => {
            let mut waits = Vec::new();
            for outbox in outboxes.busy_of_node(node) {
                if !outbox.actor.starts_with("comm/") {
                    waits.extend(until_arrival_or_backlog(wiring, node, outbox));
                }
            }
            if waits.is_empty() { None } else { Some(join_all(waits).map(drop).boxed()) }
        }
    }
}

/// Returns what ends once the messages of an outbox have arrived, or wait for their actor. Returns `None` if that is so now.
fn until_arrival_or_backlog(
    wiring: &Arc<NodeWiring>,
    node: &NodeAddr,
    outbox: Arc<Outbox>,
) -> Option<impl Future<Output = ()> + use<>> {
    let key = Key::of_node(node, outbox.actor.clone());
    let arrivals = if has_backlog(wiring, &key, &outbox) { Vec::new() } else { outbox.arrivals() };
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
    let is_stuck = |key: &Key| !outboxes.stuck_for(key).is_zero();
    outbox.has_calls_beyond_bound() || is_stuck(key) || (outbox.is_of_unnamed && is_stuck(&key.of_its_node()))
}

/// What a line has under way.
enum LineWatch {
    /// The messages wait for an instance.
    Waiting(oneshot::Receiver<()>),
    /// They are in the outbox of an instance, which may yet refuse them.
    Passed(Arc<Outbox>, Vec<oneshot::Receiver<()>>),
}

fn watch_line(wiring: &NodeWiring, line: &Arc<KeyLine>) -> Option<LineWatch> {
    let mut state = line.lock();
    match &state.route {
        LineRoute::Open(instance) => {
            let arrivals = instance.outbox.arrivals();
            if arrivals.is_empty() { None } else { Some(LineWatch::Passed(instance.outbox.clone(), arrivals)) }
        }
        LineRoute::Unknown if state.waiting.is_none() => None,
        LineRoute::Unknown | LineRoute::Left(_) => {
            let (watcher, passed) = oneshot::channel();
            state.queue().push(Item::Watcher(watcher));
            wiring.keys.ensure_task(line);
            Some(LineWatch::Waiting(passed))
        }
    }
}

/// Follows the messages of a line until one instance has taken them all.
async fn until_key_has_all(wiring: Arc<NodeWiring>, line: Arc<KeyLine>, mut watch: LineWatch) {
    loop {
        match watch {
            LineWatch::Waiting(passed) => drop(passed.await),
            LineWatch::Passed(outbox, arrivals) => {
                join_all(arrivals).await;
                if matches!(&line.lock().route, LineRoute::Open(instance) if Arc::ptr_eq(&instance.outbox, &outbox)) {
                    return;
                }
            }
        }
        let Some(next) = watch_line(&wiring, &line).filter(|_| !wiring.stage.has_ended()) else { return };
        watch = next;
    }
}
