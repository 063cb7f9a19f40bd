//! The question of a [roll call](chinwag_protocol::singleton::RollCall), by which singletons and keys keep to `min_members`.

use std::sync::Arc;

use chinwag_protocol::{
    call::{Call, CallContext},
    identity::{Gid, NodeAddr},
    singleton::PRESENT,
};

use crate::wiring::{caller::Caller, node_wiring::NodeWiring};

/// Returns whether a member answers in time.
pub(super) async fn is_present(wiring: Arc<NodeWiring>, member: NodeAddr) -> bool {
    let call = Call::new(Gid::local(), "status", "get", vec!["sid".into()]).within(CallContext::new(PRESENT));
    Caller::new(wiring).send(&member, call).await.is_ok()
}
