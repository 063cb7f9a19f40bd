//! [`TaskStarter`]: starts the tasks that outboxes need.

use std::sync::Arc;

use tokio::time::Instant;

use super::{expiry, routing, task::StreamTask};
use crate::wiring::{
    node_wiring::{NodeWiring, SendingTasks},
    outboxes::{Outbox, Peer, StreamList},
};

pub(crate) struct TaskStarter;

impl SendingTasks for TaskStarter {
    fn start_stream(&self, wiring: &Arc<NodeWiring>, list: Arc<StreamList>) {
        StreamTask::start(wiring, list);
    }

    fn start_route(&self, wiring: &Arc<NodeWiring>, outbox: &Arc<Outbox>) {
        routing::start(wiring, outbox);
    }

    fn start_expiry(&self, wiring: &Arc<NodeWiring>, outbox: &Arc<Outbox>, peer: Option<Peer<'_>>, due: Instant) {
        expiry::start(wiring, outbox, peer, due);
    }
}
