//! Makes a read wait until this node knows the answer, so that it never says "absent" for "unknown".

use std::{fmt, time::Duration};

use chinwag_protocol::{call::CallError, topics::Topics};

use super::view::require_member;
use crate::{
    cluster::hub::{Hub, Machine, Values},
    wiring::caller::Caller,
};

/// Waits until this node has the values that the members of a group have.
///
/// # Errors
/// [`ErrorKind::Busy`] at the caller's deadline, and those of [`require_member`].
pub(crate) async fn values(caller: &Caller, hub: &Hub<Values>) -> Result<(), CallError> {
    let end = deadline(caller, hub);
    require_member(caller, hub).await?;
    hub.until(|values, now| match values.schedule.has_caught_up() {
        false if now >= end || caller.wiring().stage.is_stopping() => {
            let awaited: Vec<_> = values.schedule.awaited().take(3).map(|nid| nid.sid().to_string()).collect();
            let source = if awaited.is_empty() { "a member or a seed".to_owned() } else { awaited.join(", ") };
            Err(caller.not_known(&format_args!("the values of {}", hub.gid), &source))
        }
        has_caught_up => Ok(has_caught_up.then_some(())),
    })
    .await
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
