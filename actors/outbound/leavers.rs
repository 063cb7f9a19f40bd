//! Members that leave during a call on their group.
//!
//! A node that drains refuses calls for a moment before its farewell. Once that has arrived, the call counts as made after it. So a rolling
//! restart causes no errors, and the result still has an entry for each node that is a member when the call returns.

use std::{collections::BTreeMap, time::Duration};

use chinwag_protocol::{
    call::{CallError, ErrorKind, Performed},
    identity::{Gid, Sid},
    swim::Status,
};
use tokio::time::Instant;

use crate::wiring::{caller::Caller, messages::PeersWith};

/// How long a call waits for a farewell, and how often it looks. Both are guesses: most drains take a fraction of a second.
const MAX_WAIT: Duration = Duration::from_secs(2);
const POLL_INTERVAL: Duration = Duration::from_millis(20);

/// Removes the refusals of stopping members that leave the group well before `end`, the call's deadline. Use it only if some member has
/// performed the call, which would otherwise look like a success.
pub(crate) async fn omit_leavers(caller: &Caller, gid: &Gid, end: Instant, errors: &mut BTreeMap<Sid, CallError>) {
    omit_ended_leavers(caller, gid, errors).await;
    let wiring = caller.wiring();
    let is_refusal = |why: &CallError| why.is_refused_as(&ErrorKind::Stopping);
    if !errors.values().any(is_refusal) || wiring.actors.membership.is_none() || wiring.stage.is_stopping() {
        return;
    }
    let until = wiring.time.now() + MAX_WAIT.min(wiring.time.clock.until(end) / 2);
    while let Ok(members) = caller.members(gid).await {
        errors.retain(|sid, why| !is_refusal(why) || members.get(sid.as_str()).is_some());
        if !errors.values().any(is_refusal) || wiring.time.now() + POLL_INTERVAL > until {
            return;
        }
        wiring.time.clock.sleep(POLL_INTERVAL).await;
    }
}

/// Removes the errors of members that have left, and closed their ports before the call came. It may have waited behind other messages.
async fn omit_ended_leavers(caller: &Caller, gid: &Gid, errors: &mut BTreeMap<Sid, CallError>) {
    if errors.is_empty() {
        return;
    }
    let wiring = caller.wiring();
    let Ok(members) = wiring.cluster.views.borrow().get(gid) else { return };
    let is_gone = |sid: &Sid, why: &CallError| {
        why.kind == ErrorKind::Unreachable && why.performed() == Performed::No && members.get(sid.as_str()).is_none()
    };
    if errors.iter().any(|(sid, why)| is_gone(sid, why)) {
        let left = wiring.actors.ask_membership(PeersWith(Status::Left)).await.unwrap_or_default();
        errors.retain(|sid, why| !is_gone(sid, why) || left.iter().all(|nid| nid.sid_of(sid.as_str().len()) != *sid));
    }
}
