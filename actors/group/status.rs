//! A group's `status`: adds up the members' figures, stops the members, and spawns new ones.
//!
//! | method | answers |
//! |---|---|
//! | `get(key)` | for `counts`, `heapTotal` and `heapUsed` the sum; otherwise the values by member |
//! | `stop()` | each member's configuration; this node stops last |
//! | `spawn(config)` | the new node's configuration, once every member has added it to the group; one that is away or silent does so later |

use std::{collections::BTreeSet, sync::Arc};

use chinwag_protocol::{
    call::{Call, CallError, GroupReply, Remote, Reply},
    group::Group,
    identity::{Gid, NodeAddr},
    value::Value,
};
use futures_util::{
    StreamExt as _,
    future::{join_all, try_join_all},
};

use super::{
    comm::{every_member, patient, sum},
    groups::{defer, is_missed},
};
use crate::{
    outbound::fan_out::call_all_members,
    request::value,
    runtime::task::outlasting,
    service::{AnyService, Scope, Service},
    wiring::messages::Configuration,
};

/// The keys whose values are added up.
const SUMMED: [&str; 3] = ["counts", "heapTotal", "heapUsed"];

/// Returns the definition of the service.
pub(crate) fn service() -> AnyService {
    Service::new("status", |_| ())
        .raw("get", |(), scope, arguments, _| Box::pin(get(scope, arguments)))
        .raw("stop", |(), scope, _, _| Box::pin(stop(scope)))
        .raw("spawn", |(), scope, arguments, _| Box::pin(spawn(scope, arguments)))
        .into()
}

async fn get(scope: Scope, arguments: Vec<Value>) -> Reply {
    let summed = arguments.first().and_then(Value::as_str).is_some_and(|key| SUMMED.contains(&key));
    let remote = Remote::new("status", "get");
    if !summed {
        return Ok(every_member(&scope, &remote, arguments).await?.into());
    }
    sum(&scope, &remote, arguments).await
}

/// Stops every other member first, and this node last, so that it can still answer.
async fn stop(scope: Scope) -> Reply {
    let members = scope.group().members().await?;
    let node = scope.node();
    let me = node.addr().key();
    let once = members.iter().filter(|(sid, member)| members.sid_of(&member.nid) == Some(sid));
    let others = once.filter(|(_, member)| member.nid != me).map(|(sid, member)| async move {
        let call = Call::new(Gid::local(), "status", "stop", Vec::new());
        (sid.clone(), node.call_on(&member.node, call).await)
    });
    let mut replies = GroupReply::default();
    for (sid, reply) in join_all(others).await {
        replies.record(sid, reply);
    }
    let own = members.sid_of(&me).cloned().unwrap_or_else(|| node.sid());
    replies.record(own, node.call(Gid::local(), "status", "stop", ()).await);
    Ok(replies.into())
}

async fn spawn(scope: Scope, arguments: Vec<Value>) -> Reply {
    let config = scope.node().call(Gid::local(), "status", "spawn", arguments).await?.into_value();
    outlasting(admit(scope, NodeAddr::from_value(&config)?)).await?;
    value(config)
}

/// Gives a new node the group, and makes it and each member list each other.
///
/// That includes the members that come meanwhile. Of two nodes that are spawned at once, one is therefore seen by the parent of the other.
async fn admit(scope: Scope, born: NodeAddr) -> Result<(), CallError> {
    let (caller, gid) = (scope.caller().on_its_own(), scope.gid());
    let change = |method, node: Value| Call::new(Gid::local(), "groups", method, vec![gid.as_str().into(), node]);
    // The node hears later who was started in the group, and must not add those whom an operator has removed. Without membership, or in an
    // earlier release, these methods are missing.
    if let Ok(lives) = caller.call_local("membership", "declared", vec![gid.as_str().into()]).await {
        let inherit = Call::new(Gid::local(), "membership", "inherit", vec![gid.as_str().into(), lives]);
        caller
            .call_on(&born, inherit)
            .await
            .map(drop)
            .or_else(|why| if why.is_answer() { Ok(()) } else { Err(why) })?;
    }
    let entry = caller.doors().groups.deliver(Configuration(gid.clone())).await??;
    let mut given = Group::clone(&entry.members);
    given.add_under_sid(born.clone());
    // no member lists the node before it can take the next newcomer
    caller
        .call_on(&born, Call::new(Gid::local(), "groups", "put", vec![entry.config.to_value(), given.to_value()]))
        .await?;
    // this node may be no member itself
    let add = change("add", born.to_value()).arguments;
    caller.call_local("groups", "enroll", add.clone()).await?;
    let (mut members, mut told) = (caller.members(gid).await?, BTreeSet::from([born.key()]));
    defer(&scope, "admit", &add, None).await;
    while members.iter().any(|(_, member)| !told.contains(&member.nid)) {
        let others = Arc::new(members.only(|member| !told.contains(&member.nid)));
        told.extend(others.iter().map(|(_, member)| member.nid));
        let later = others.iter().filter(|(_, member)| !given.contains(&member.nid));
        try_join_all(later.map(|(_, member)| caller.call_on(&born, change("enroll", member.node.to_value())))).await?;
        let mut silent = BTreeSet::from_iter(others.iter().map(|(_, member)| member.nid));
        if let Ok(mut replies) =
            call_all_members(&patient(&scope), (gid, &others), &Remote::new("groups", "add"), add.clone()).await
        {
            while let Some((sid, reply)) = replies.next().await {
                if let Err(why) = &reply {
                    log::warn!(target: "chinwag::groups", sid:% = sid, cause:% = why; "{sid} did not add {born} to {gid}: {why}");
                }
                if let Some(member) = others.get(sid.as_str()).filter(|_| !reply.is_err_and(|why| is_missed(&why))) {
                    silent.remove(&member.nid);
                }
            }
        }
        defer(&scope, "admit", &add, Some(silent.into_iter().collect())).await;
        members = caller.members(gid).await?;
    }
    // a verdict would have taken a member out of `all`, too
    let all = caller.members(&Gid::all()).await?;
    let is_removed = |nid| !members.contains(nid) && all.contains(nid) && *nid != born.key();
    let listed = given.iter().filter(|(_, member)| is_removed(&member.nid));
    try_join_all(listed.map(|(sid, _)| caller.call_on(&born, change("rem", sid.as_str().into())))).await?;
    Ok(())
}
