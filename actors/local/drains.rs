//! `comm.drain`: acknowledges that a member drains. `node/draining.rs` describes the exchange.

use std::sync::Arc;

use bytes::Bytes;
use chinwag_protocol::{call::Reply, envelope, lifecycle::Acknowledgement, routing::DRAINING, value::Value};
use futures_util::future::join_all;

use crate::{
    request::value,
    wiring::{node_wiring::NodeWiring, outboxes::MarkKind},
};

/// Answers once what the member asks for holds. The deadline of the call bounds the wait.
pub(super) async fn acknowledge(wiring: Arc<NodeWiring>, request: Bytes) -> Reply {
    let (_, member, asked) = envelope::open::<Acknowledgement>(&request)?;
    if asked == Acknowledgement::Answered {
        let despite_drain = false;
        wiring.traffic.calls.on(wiring.time.now(), member, despite_drain).until_answered().await;
        return value(Value::Null);
    }
    let mut facts = wiring.cluster.facts.changes();
    // a node that knows no offers of the member routes nothing to it
    let told =
        facts.wait_for(|known| known.members.get(&member).is_none_or(|facts| facts.entries.contains_key(DRAINING)));
    let node = told.await.ok().and_then(|known| Some(known.members.get(&member)?.node.clone()));
    for feature in wiring.features.iter() {
        feature.note_drain_of_member(&wiring);
    }
    let busy = node.iter().flat_map(|node| wiring.traffic.outboxes.busy_of_node(node));
    join_all(busy.flat_map(|outbox| outbox.arrivals(MarkKind::AtInstance))).await;
    value(Value::Null)
}
