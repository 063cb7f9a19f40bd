//! The question of a [roll call](chinwag_protocol::singleton::RollCall), by which singletons and keys keep to `min_members`.

use std::sync::Arc;

use chinwag_protocol::{call::CallContext, identity::NodeAddr, singleton::PRESENT};

use crate::wiring::{
    caller::{Caller, ping},
    node_wiring::NodeWiring,
};

/// Returns whether a member answers in time.
pub(super) async fn is_present(wiring: Arc<NodeWiring>, member: NodeAddr) -> bool {
    let call = ping().within(CallContext::new(PRESENT));
    Caller::new(wiring).send(&member, call).await.is_ok()
}
