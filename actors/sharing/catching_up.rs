//! Makes a read wait until this node knows the answer, so that it never says "absent" for "unknown".

use std::{fmt, time::Duration};

use chinwag_protocol::{call::CallError, identity::Gid, lifecycle::Phase, topics::Topics};

use super::{
    hub::{Hub, Machine, Values},
    view::{no_member, refuse_after_leaving, require_member},
};
use crate::wiring::caller::Caller;

/// Waits until this node has the values that the members of a group have.
///
/// # Errors
/// [`ErrorKind::Busy`] at the caller's deadline, and those of [`require_member`].
pub(crate) async fn values(caller: &Caller, hub: &Hub<Values>) -> Result<(), CallError> {
    let end = deadline(caller, hub);
    require_member(caller, hub).await?;
    let wiring = caller.wiring();
    hub.until(|values, now| {
        if values.schedule.has_caught_up() && now >= wiring.hubs().unsure_until {
            Ok(Some(()))
        } else if now >= end || wiring.stage.is_stopping() {
            Err(values_not_known(caller, &hub.gid, values))
        } else {
            Ok(None)
        }
    })
    .await
}

/// Checks, without waiting, that this node has the values that the members of a group have.
///
/// # Errors
/// [`ErrorKind::Busy`] if it has not caught up, and [`ErrorKind::UnknownGroup`] if it is no member.
pub(crate) fn check_values(caller: &Caller, hub: &Hub<Values>) -> Result<(), CallError> {
    let wiring = caller.wiring();
    let gid = &hub.gid;
    let is_sure = hub.now() >= wiring.hubs().unsure_until;
    if is_sure && hub.with(|values| values.is_member() && values.schedule.has_caught_up()) {
        return Ok(());
    }
    refuse_after_leaving(&wiring.me, &wiring.stage, gid)?;
    if is_sure && !caller.is_joining() {
        let members = wiring.cluster.views.borrow().get(gid)?;
        if !members.contains(&wiring.nid) {
            return Err(no_member(&wiring.me, gid));
        }
        // A hub without values ends when nobody uses it. The task of the next one has yet to find what the node already knows.
        let is_alone = members.len() == 1 && !hub.with(|values| values.schedule.has_had_company());
        let has_been_ready = !matches!(wiring.stage.phase(), Phase::Starting | Phase::CatchingUp);
        if has_been_ready && is_alone
            || wiring.hubs().was_whole(gid) == Some(true)
            || wiring.hubs().founded.contains(gid)
        {
            return Ok(());
        }
    }
    Err(hub.with(|values| values_not_known(caller, gid, values)))
}

fn values_not_known(caller: &Caller, gid: &Gid, values: &Values) -> CallError {
    let awaited: Vec<_> = values.schedule.awaited().take(3).map(|nid| nid.sid().to_string()).collect();
    let source = if awaited.is_empty() { "a member or a seed".to_owned() } else { awaited.join(", ") };
    caller.not_known(&format_args!("the values of {gid}"), &source)
}

/// Waits until this node knows the members of a group, and has the subscriptions and entries of each that answers. `what` is read.
///
/// # Errors
/// [`ErrorKind::Busy`] at the caller's deadline, and those of [`require_member`].
pub(crate) async fn topics(
    caller: &Caller,
    hub: &Hub<Topics>,
    what: &(dyn fmt::Display + Sync),
) -> Result<(), CallError> {
    let end = deadline(caller, hub);
    hub.until(|_, now| match caller.wiring().stage.borrow().knows_members() {
        false if now >= end => Err(caller.not_known(&format_args!("who is in {what}"), "the members")),
        knows_members => Ok(knows_members.then_some(())),
    })
    .await?;
    require_member(caller, hub).await?;
    hub.until(|topics, now| Ok(topics.knows_members(now).then_some(()))).await
}

fn deadline<M: Machine>(caller: &Caller, hub: &Hub<M>) -> Duration {
    hub.now() + caller.wiring().time.clock.until(caller.time_limit().instant())
}
