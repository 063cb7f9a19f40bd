//! Keys and singletons as a [`Feature`] of their node.

use std::sync::Arc;

use bytes::Bytes;
use chinwag_protocol::{call::CallError, envelope, keys::KeyName};

use super::{
    asking,
    keys::{locating::follow_hosts, routing::outbox_of},
    state::Placement,
};
use crate::{
    request::Response,
    wiring::{features::Feature, node_wiring::NodeWiring, outboxes::Outbox, state::NodeState},
};

impl NodeWiring {
    pub(super) fn placement(&self) -> &Placement {
        self.features.get()
    }
}

impl Feature<NodeWiring> for Placement {
    fn methods(&self) -> &'static [&'static str] {
        &["keys"]
    }

    fn answer(&self, _: &NodeState, wiring: &Arc<NodeWiring>, _: &str, request: Bytes) -> Response<String> {
        let wiring = wiring.clone();
        Response::Later(Box::pin(async move {
            let (gid, from, batch) = envelope::open(&request)?;
            Ok(envelope::write_answer(&asking::answer(&wiring, &gid, from, batch).await?))
        }))
    }

    fn outbox_of(&self, wiring: &Arc<NodeWiring>, service: &str) -> Option<Result<Arc<Outbox>, CallError>> {
        let (name, _) = KeyName::of_service(service)?;
        Some(outbox_of(wiring, &name))
    }

    fn prolongs_drain(&self) -> bool {
        self.hosts_any()
    }

    fn note_drain_of_member(&self, wiring: &Arc<NodeWiring>) {
        follow_hosts(wiring);
    }
}
