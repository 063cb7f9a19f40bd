//! `comm.drain`: acknowledges that a member drains. `node/draining.rs` describes the exchange.

use std::{sync::Arc, time::Duration};

use bytes::Bytes;
use chinwag_protocol::{call::Reply, envelope, lifecycle::Acknowledgement, routing::DRAINING, value::Value};
use futures_util::future::join_all;

use crate::{
    outbound::keys::follow_hosts,
    request::value,
    wiring::{node_wiring::NodeWiring, outboxes::MarkKind},
};

/// How often the node looks whether its calls on the member have ended. Any thread can have made them, so none is asked to say it.
const POLL_INTERVAL: Duration = Duration::from_millis(5);

/// Answers once what the member asks for holds. The deadline of the call bounds the wait.
pub(super) async fn acknowledge(wiring: Arc<NodeWiring>, request: Bytes) -> Reply {
    let (_, member, asked) = envelope::open::<Acknowledgement>(&request)?;
    if asked == Acknowledgement::Answered {
        let despite_drain = false;
        let calls = wiring.traffic.calls.on(wiring.time.now(), member, despite_drain);
        while calls.under_way() > 0 {
            wiring.time.clock.sleep(POLL_INTERVAL).await;
        }
        return value(Value::Null);
    }
    let mut facts = wiring.cluster.facts.changes();
    // a node that knows no offers of the member routes nothing to it
    let told =
        facts.wait_for(|known| known.members.get(&member).is_none_or(|facts| facts.entries.contains_key(DRAINING)));
    let node = told.await.ok().and_then(|known| Some(known.members.get(&member)?.node.clone()));
    follow_hosts(&wiring);
    let busy = node.iter().flat_map(|node| wiring.traffic.outboxes.busy_of_node(node));
    join_all(busy.flat_map(|outbox| outbox.arrivals(MarkKind::AtInstance))).await;
    value(Value::Null)
}
