//! [`Way`]: how the calls and the posts of a thread reach a node.

use std::{rc::Rc, sync::Arc, time::Duration};

use bytes::Bytes;
use chinwag_protocol::{
    call::{Call, CallError},
    identity::NodeAddr,
    link::Lane,
    packed::Packed,
};
use futures_util::FutureExt as _;

use crate::{
    outbound::peer_calls::note_answer,
    platform::transport::{Replier, Transport, Typed},
    request::{Request, Source},
    runtime::supervise::Delivery,
    wiring::{messages::DispatchPacked, node_wiring::NodeWiring, outboxes::StreamList},
};

/// How long a node can be silent until the messages for it count as lost, and the deadline of a message that is sent as a call.
pub(crate) const PATIENCE: Duration = Duration::from_mins(1);

/// The pause before a message is sent again.
pub(crate) const RETRY_PAUSE: Duration = Duration::from_millis(10);

/// Puts a call on an actor of this node into the pipeline.
pub(super) fn to_itself(wiring: &NodeWiring, call: Call, message: Packed) -> Delivery<Result<Packed, CallError>> {
    wiring.actors.routes.deliver(DispatchPacked(Source::Nested, Request::new(call, wiring.time.clock), message))
}

/// How a thread reaches a node.
#[derive(Clone)]
pub(super) enum Way {
    /// The node is this one.
    Here,
    Over(Rc<dyn Transport>),
    /// This node has ended.
    None,
}

impl Way {
    /// Returns how the task of a stream reaches another node. That task runs on the node's thread once its own one has ended.
    pub(super) fn to_peer(wiring: &NodeWiring, list: &StreamList) -> Way {
        let own = list.thread.as_ref().and_then(|thread| thread.transport.get());
        own.or_else(|| wiring.shortcuts.transport.get()).map_or(Way::None, Way::Over)
    }

    /// Makes a call past the queues.
    pub(super) fn send(&self, wiring: &NodeWiring, node: &NodeAddr, typed: Typed, replier: Replier) {
        // a replier that is dropped says that the node has ended
        match self {
            Way::Here => {
                let reply = to_itself(wiring, typed.call, typed.message);
                let _ = wiring.post(Box::pin(reply.map(|reply| replier.reply(reply.flatten().map(Bytes::from)))));
            }
            Way::Over(transport) => transport.send(node, typed, replier),
            Way::None => {}
        }
    }

    /// Makes a call of a stream, and returns the future of its answer.
    pub(super) fn exchange(
        &self,
        wiring: &Arc<NodeWiring>,
        list: &Arc<StreamList>,
        typed: Typed,
    ) -> impl Future<Output = Result<Packed, CallError>> + Send + use<> {
        let (replier, answer) = Replier::new();
        self.send(wiring, &list.node, typed, replier);
        let wiring = wiring.clone();
        let list = list.clone();
        async move {
            let reply = answer.await;
            note_answer(&wiring.cluster, &wiring.actors, &list.node, &reply).await;
            reply.map(Packed::from)
        }
    }

    /// Returns whether calls arrive in the order in which they are made. Plain requests do not.
    pub(super) fn keeps_order(&self, node: &NodeAddr) -> bool {
        match self {
            Way::Here => true,
            Way::Over(transport) => transport.is_linked(node),
            Way::None => false,
        }
    }

    /// Returns whether a call in a lane has yet to leave, so that one in another lane could overtake it.
    pub(super) fn is_congested(&self, node: &NodeAddr, lane: Lane) -> bool {
        matches!(self, Way::Over(transport) if transport.is_congested(node, lane))
    }
}
