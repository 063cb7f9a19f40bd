//! `comm.monitor` and `comm.down`: the requests that carry the monitors of unnamed actors. `outbound/monitors.rs` makes them.

use std::{collections::BTreeMap, sync::Arc};

use chinwag_protocol::{
    call::CallError,
    envelope::{open, write_answer},
    monitor::{Down, barrier::Reach, registry::Registration},
};

use crate::{
    outbound::{
        arrivals::arrival,
        monitors::{address_of, note_registration},
    },
    runtime::task::spawn,
    wiring::node_wiring::NodeWiring,
};

/// Registers the monitors of a node, and answers which of their actors run. A barrier runs while its messages are under way.
pub(super) fn register(wiring: &Arc<NodeWiring>, request: &[u8]) -> Result<String, CallError> {
    let (_, from, registration) = open::<Registration>(request)?;
    let member = wiring.has_member(&from).then_some(from);
    let mut barriers = BTreeMap::new();
    if let Some(node) = address_of(wiring, &from) {
        for name in &registration.add {
            if let Some(arrived) = Reach::of_barrier(name).and_then(|reach| arrival(wiring, &node, &reach)) {
                barriers.insert(name.clone(), arrived);
            }
        }
    }
    let runs = |actor: &str| barriers.contains_key(actor) || wiring.offers.find(actor).is_some();
    // An actor is removed before the registry hears of its end. One that is found under this lock thus gets its notice.
    let mut receipt = wiring.monitors.registry().register(member, registration, runs);
    if receipt.epoch.is_none() {
        // no notice would end them, and under steady traffic no further question would either
        receipt.absent.extend(std::mem::take(&mut barriers).into_keys());
    }
    for (name, arrived) in barriers {
        let wiring = wiring.clone();
        spawn(async move {
            arrived.await;
            wiring.monitors.note_end(&name, Down::Stopped);
        });
    }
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
