//! `comm.monitor` and `comm.down`: the requests that carry the monitors of unnamed actors. `outbound/monitors.rs` makes them.

use std::sync::Arc;

use chinwag_protocol::{
    call::CallError,
    envelope::{open, write_answer},
};

use crate::{outbound::monitors::note_registration, wiring::node_wiring::NodeWiring};

/// Registers the monitors of a node, and answers which of their actors run.
pub(super) fn register(wiring: &Arc<NodeWiring>, request: &[u8]) -> Result<String, CallError> {
    let (_, from, registration) = open(request)?;
    let member = wiring.has_member(&from).then_some(from);
    // An actor is removed before the registry hears of its end. One that is found under this lock thus gets its notice.
    let receipt =
        wiring.monitors.registry().register(member, registration, |actor| wiring.offers.find(actor).is_some());
    if member.is_some() {
        note_registration(wiring);
    }
    Ok(write_answer(&receipt))
}

/// Ends the monitors of the actors that a node reports.
pub(super) fn take_notices(wiring: &NodeWiring, request: &[u8]) -> Result<String, CallError> {
    let (_, from, notices) = open(request)?;
    wiring.monitors.take_notices(&from, notices);
    Ok(String::new())
}
