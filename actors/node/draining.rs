//! The two tasks of a drain that belong to no part: its announcement, and the calls under way.

use std::{sync::Arc, time::Duration};

use chinwag_protocol::{identity::Gid, routing::DRAINING};

use crate::{
    lifecycle::Progress,
    wiring::{doors::Doors, state::NodeState},
};

/// Takes the node out of the members that get messages for any member or by key.
pub(super) async fn announce(state: &NodeState, doors: &Arc<Doors>, _: &Progress) {
    let facts = doors.facts.known();
    let offers =
        facts.members.get(&state.nid).is_some_and(|own| own.entries.keys().any(|key| key.starts_with("offer/")));
    let has_company = state.groups.borrow().get(&Gid::all()).is_ok_and(|all| all.len() > 1);
    if offers && has_company {
        if let Err(why) = doors.set_fact(DRAINING, Some(true.into())).await {
            log::warn!(
                target: "chinwag::node", cause:% = why;
                "the other members do not hear that this node drains: {why}"
            );
        }
        state.clock.sleep(Duration::from_millis(500)).await;
    }
}

/// Refuses further calls, and waits for those under way.
pub(super) async fn finish_calls(state: &NodeState, doors: &Doors, _: &Progress) {
    doors.refuse_calls();
    while state.admission.under_way() != (0, 0) || state.budgets.has_messages() || doors.hubs.has_messages() {
        if let Some(saving) = state.saving.as_ref().filter(|_| state.admission.under_way() == (0, 0)) {
            saving.freeze();
        }
        state.clock.sleep(Duration::from_millis(5)).await;
    }
}
