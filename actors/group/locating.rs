//! Finds the nodes of a cluster that hold a group. The node that an operator happens to use may know none of them, or only some.

use std::sync::Arc;

use chinwag_protocol::{
    call::{CallError, Remote},
    group::Group,
    identity::Gid,
};
use futures_util::StreamExt as _;

use crate::{
    local::groups::{FOLLOWER, MEMBER},
    outbound::fan_out::call_all_members,
    wiring::caller::Caller,
};

/// Where a group is, besides on this node.
#[derive(Default)]
pub(super) struct Location {
    /// The nodes that are in their own views of it.
    pub members: Group,
    /// The nodes outside whose views follow its edits.
    pub followers: Group,
    /// Whether a node has not answered.
    pub is_incomplete: bool,
}

/// Asks every other node of the cluster. Without membership, edits are private, and nobody is asked.
pub(super) async fn locate(caller: &Caller, gid: &Gid) -> Result<Location, CallError> {
    let wiring = caller.wiring();
    let mut location = Location::default();
    if wiring.actors.membership.is_none() || gid.is_all() {
        return Ok(location);
    }
    let unheard = caller.unreachable().await;
    let all = caller.members(&Gid::all()).await?;
    let others = Arc::new(all.only(|member| member.nid != wiring.me.key() && !unheard.contains(&member.nid)));
    // the edit itself needs most of the time
    let time = wiring
        .traffic
        .paths
        .patience(None)
        .long_timeout()
        .min(wiring.time.clock.until(caller.time_limit().instant()) / 4);
    let caller = caller.with_deadline(time);
    let question = Remote::new("groups", "locate");
    let mut answers = call_all_members(&caller, &Gid::all(), &others, &question, vec![gid.as_str().into()]).await?;
    while let Some((sid, answer)) = answers.next().await {
        let Some(asked) = others.get(sid.as_str()) else { continue };
        match answer.map(|answer| answer.into_value()) {
            Ok(place) if place.as_str() == Some(MEMBER) => drop(location.members.add(asked.node.bare())),
            Ok(place) if place.as_str() == Some(FOLLOWER) => drop(location.followers.add(asked.node.bare())),
            Ok(_) => {}
            Err(why) => location.is_incomplete |= !why.lacks_method(),
        }
    }
    Ok(location)
}
