//! A group's `status`: adds up the members' figures, stops the members, and spawns new ones.
//!
//! | method | answers |
//! |---|---|
//! | `get(key)` | for `counts`, `heapTotal` and `heapUsed` the sum; otherwise the values by member |
//! | `stop()` | each member's configuration; this node stops last |
//! | `spawn(config)` | the new node's configuration, once every member has added it to the group; one that is away or silent does so later |

use chinwag_protocol::{
    call::{Call, CallError, GroupReply, Remote, Reply},
    identity::{Gid, NodeAddr},
    value::Value,
};
use futures_util::future::join_all;

use super::{
    comm::{every_member, sum},
    editing::Editing,
};
use crate::{
    request::value,
    runtime::task::outlasting,
    service::{AnyService, Scope, Service},
};

/// The keys whose values are added up.
const SUMMED_KEYS: [&str; 3] = ["counts", "heapTotal", "heapUsed"];

/// Returns the definition of the service.
pub(crate) fn service() -> AnyService {
    Service::new("status", |_| ())
        .raw("get", |(), scope, arguments, _| Box::pin(get(scope, arguments)))
        .raw("stop", |(), scope, _, _| Box::pin(stop(scope)))
        .raw("spawn", |(), scope, arguments, _| Box::pin(spawn(scope, arguments)))
        .into()
}

async fn get(scope: Scope, arguments: Vec<Value>) -> Reply {
    let summed = arguments.first().and_then(Value::as_str).is_some_and(|key| SUMMED_KEYS.contains(&key));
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

/// Adds a new node to the group. Only its own failure fails the spawn, because the members get the edit later.
async fn admit(scope: Scope, born: NodeAddr) -> Result<(), CallError> {
    let gid = scope.gid().clone();
    let editing = Editing::of_spawn(scope, gid.clone(), born.clone()).await?;
    let own = editing.sid_for(&born);
    let mut errors = editing.run().await?.errors;
    let failure = errors.remove(&own);
    for (sid, why) in errors {
        log::warn!(target: "chinwag::groups", sid:% = sid, cause:% = why; "{sid} did not add {born} to {gid}: {why}");
    }
    failure.map_or(Ok(()), Err)
}
