//! `comm.monitor` and `comm.down`: the requests that carry the monitors of unnamed actors. `requests.rs` makes them.

use std::{collections::BTreeMap, sync::Arc};

use bytes::Bytes;
use chinwag_protocol::{
    call::CallError,
    envelope::{open, write_answer},
    monitor::{Down, barrier::Reach, registry::Registration},
    value::Text,
};

use super::{
    arrivals::arrival,
    requests::{address_of, note_registration},
    state::Monitors,
};
use crate::{
    limits::load::Fill,
    request::Response,
    runtime::task::spawn,
    wiring::{features::Feature, node_wiring::NodeWiring, state::NodeState},
};

impl NodeWiring {
    pub(super) fn monitors(&self) -> &Monitors {
        self.features.get()
    }
}

impl Feature<NodeWiring> for Monitors {
    fn methods(&self) -> &'static [&'static str] {
        &["down", "monitor"]
    }

    fn answer(&self, _: &NodeState, wiring: &Arc<NodeWiring>, method: &str, request: Bytes) -> Response<String> {
        Response::Now(if method == "monitor" { register(wiring, &request) } else { take_notices(wiring, &request) })
    }

    fn load(&self) -> Vec<(&'static str, Fill)> {
        vec![("monitors", self.fill())]
    }

    fn note_withdrawal(&self, actor: &Text, why: Down) {
        self.note_end(actor, why);
    }
}

/// Registers the monitors of a node, and answers which of their actors run. A barrier runs while its messages are under way.
fn register(wiring: &Arc<NodeWiring>, request: &[u8]) -> Result<String, CallError> {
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
    let mut receipt = wiring.monitors().registry().register(member, registration, runs);
    if receipt.epoch.is_none() {
        // no notice would end them, and under steady traffic no further question would either
        receipt.absent.extend(std::mem::take(&mut barriers).into_keys());
    }
    for (name, arrived) in barriers {
        let wiring = wiring.clone();
        spawn(async move {
            arrived.await;
            wiring.monitors().note_end(&name, Down::Stopped);
        });
    }
    if member.is_some() {
        note_registration(wiring);
    }
    Ok(write_answer(&receipt))
}

/// Ends the monitors of the actors that a node reports.
fn take_notices(wiring: &NodeWiring, request: &[u8]) -> Result<String, CallError> {
    let (_, from, notices) = open(request)?;
    wiring.monitors().take_notices(&from, notices);
    Ok(String::new())
}
