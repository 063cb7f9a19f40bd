//! A group's `groups`: calls the same method of `local.groups` on every member. Members that are away or silent get a change later.

use chinwag_protocol::{
    call::{Answer, Call, CallError, ErrorKind, GroupReply, Remote, Reply},
    group::{Group, GroupConfig},
    identity::{Gid, Nid, NodeAddr},
    value::{Text, Value},
};
use futures_util::future::join_all;

use super::comm::{every_member, members, patient, record_all};
use crate::{
    local::groups::{BRIEF, METHODS},
    outbound::fan_out::{call_all_members, or_else_directly},
    runtime::task::outlasting,
    service::{AnyService, Scope, Service},
};

/// Returns the definition of the service.
pub(crate) fn service() -> AnyService {
    let mut service = Service::new("groups", |_| ());
    for method in METHODS.into_iter().filter(|method| !BRIEF.contains(method)) {
        service = service.raw(method, move |(), scope, arguments, _| match method {
            "get" => Box::pin(async move {
                every_member(&scope, &Remote::new("groups", method), arguments).await.map(Answer::from)
            }),
            _ => Box::pin(outlasting(change(scope, method, arguments))),
        });
    }
    service.into()
}

async fn change(scope: Scope, method: &'static str, arguments: Vec<Value>) -> Reply {
    // the set of a put is that of the node that passes it on
    let change = Vec::from_iter(arguments.iter().take(if method == "put" { 1 } else { 2 }).cloned());
    defer(&scope, method, &change, None).await;
    let members = members(&scope).await?;
    let replies = match large_set(method, &arguments) {
        Some(set) => put_large(&scope, arguments, set).await,
        None => every_member(&scope, &Remote::new("groups", method), arguments).await,
    }?;
    if members.sid_of(&scope.node().addr().key()).is_some_and(|own| replies.values.contains_key(own)) {
        let silent =
            replies.errors.iter().filter(|(_, why)| is_missed(why)).filter_map(|(sid, _)| members.get(sid.as_str()));
        defer(&scope, method, &change, Some(silent.map(|member| member.nid).collect())).await;
    }
    if matches!(method, "add" | "rem") {
        // a node that was spawned meanwhile may have been given the group as it was before
        let (caller, now) = (scope.caller().on_its_own(), super::comm::members(&scope).await.unwrap_or_default());
        let added = change.get(1).and_then(|node| NodeAddr::from_value(node).ok()).map(|node| node.key());
        let later = now.iter().filter(|(_, member)| !members.contains(&member.nid) && Some(member.nid) != added);
        let call = Call::new(Gid::local(), "groups", method, change);
        join_all(later.map(|(_, member)| caller.call_on(&member.node, call.clone()))).await;
    }
    Ok(replies.into())
}

/// Returns whether a member that gave this error may lack a change that it would take.
pub(super) fn is_missed(why: &CallError) -> bool {
    !why.is_answer() || matches!(why.kind, ErrorKind::Busy | ErrorKind::DeadlineExceeded)
}

/// Has a change brought to the members that are away before it is made, or afterwards to those that were `silent`.
pub(super) async fn defer(scope: &Scope, method: &str, change: &[Value], silent: Option<Vec<Nid>>) {
    if scope.caller().doors().membership.is_none() || silent.as_ref().is_some_and(Vec::is_empty) {
        return;
    }
    let mut arguments = [&[scope.gid().as_str().into(), method.into()], change].concat();
    if let Some(silent) = silent {
        arguments.resize(4, Value::Null);
        arguments.push(Vec::from_iter(silent.iter().map(|nid| Value::from(nid.to_string()))).into());
    }
    // The members say what is wrong with the arguments.
    let _ = scope.caller().on_its_own().call_local("membership", "defer", arguments).await;
}

/// The most members of a set that travels as a value. Each member of a larger group would spend milliseconds on reading it and on writing
/// it back.
const MOST_AS_VALUE: usize = 128;

/// Returns the set of a `put` as the members will have it, and its text, if it is large and has one.
fn large_set(method: &str, arguments: &[Value]) -> Option<(Value, Text)> {
    let ("put", [config, set, ..]) = (method, arguments) else { return None };
    // each member adds itself to `all`, so that the answers may differ
    if GroupConfig::from_value(config).ok()?.gid.is_all() {
        return None;
    }

    let set = Group::from_value(set).ok().filter(|set| set.len() > MOST_AS_VALUE)?.in_written_order();
    Some((set.to_value(), set.to_text()?))
}

async fn put_large(scope: &Scope, arguments: Vec<Value>, (set, text): (Value, Text)) -> Result<GroupReply, CallError> {
    let (members, caller) = (members(scope).await?, patient(scope));
    let brief = arguments.iter().take(1).cloned().chain([text.into()]).collect();
    let replies = call_all_members(&caller, (scope.gid(), &members), &Remote::new("groups", "take"), brief).await?;
    let replies = or_else_directly(
        replies,
        &members,
        CallError::lacks_method,
        |answer| answer,
        move |member| {
            let (caller, put) = (caller.clone(), Call::new(Gid::local(), "groups", "put", arguments.clone()));
            async move { caller.call_on(&member.node, put).await.map(|_| Value::Null.into()) }
        },
    );
    let mut replies = record_all(scope, &members, replies).await;
    // clones of an object share its memory
    replies.values.values_mut().for_each(|answer| answer.clone_from(&set));
    Ok(replies)
}
