//! Closes the addresses of unnamed actors whose process has ended.
//!
//! A farewell or a later life only suggests that: a node can leave and return with all of its actors, and an address of its next process
//! can arrive before the news of that process. So the node is asked, unless it has announced a drain.

use std::sync::Arc;

use chinwag_protocol::{
    call::{Call, ErrorKind},
    identity::{Gid, NodeAddr},
    routing::DRAINING,
};
use futures_util::{StreamExt as _, stream};

use crate::{
    cluster::providers::is_unnamed,
    runtime::task::spawn,
    wiring::{caller::Caller, node_wiring::NodeWiring, outboxes::Outbox},
};

/// How many addresses are asked for at a time. A guess: it leaves most places to other calls on the node.
const MAX_CONCURRENT_CALLS: usize = 32;

/// What the membership has heard of a node.
#[derive(Clone, Copy, PartialEq)]
pub(crate) enum Hint {
    Farewell,
    Arrival,
}

/// Closes the addresses of the unnamed actors that a node no longer has.
pub(crate) fn review(wiring: &Arc<NodeWiring>, node: &NodeAddr, hint: Hint) {
    let mut open = wiring.traffic.outboxes.of_node(node);
    // beside an address, only the table and this list hold an outbox
    open.retain(|outbox| is_unnamed(&outbox.actor) && !outbox.closing.is_closed() && Arc::strong_count(outbox) > 2);
    if open.is_empty() {
        return;
    }
    if hint == Hint::Farewell && wiring.cluster.facts.is_stated(&node.key(), DRAINING) {
        return close_all(&open);
    }
    spawn(ask(Caller::new(wiring.clone()), node.bare(), open, hint));
}

async fn ask(caller: Caller, node: NodeAddr, open: Vec<Arc<Outbox>>, hint: Hint) {
    let questions = stream::iter(&open).map(async |outbox| {
        let call = Call::new(Gid::local(), "routes", "get", vec![outbox.actor.as_str().into()]);
        let mut answer = caller.call_on(&node, call.clone()).await;
        // the connection has ended with the process
        if answer.as_ref().is_err_and(|why| why.kind == ErrorKind::Interrupted) {
            answer = caller.call_on(&node, call).await;
        }
        (answer, outbox)
    });
    let mut answers = questions.buffer_unordered(MAX_CONCURRENT_CALLS);
    while let Some((answer, outbox)) = answers.next().await {
        let Err(why) = answer else { continue };
        let has_stopped = why.is_refusal() || why.kind == ErrorKind::Stopping && !caller.wiring().stage.is_stopping();
        match why.kind {
            ErrorKind::UnknownService => outbox.closing.close(),
            _ if has_stopped && hint == Hint::Farewell => return close_all(&open),
            // silence closes nothing
            _ => return,
        }
    }
}

fn close_all(open: &[Arc<Outbox>]) {
    for outbox in open {
        outbox.closing.close();
    }
}
