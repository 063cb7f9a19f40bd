//! A group's `comm`: calls all members at once.
//!
//! `send(args, {service, method[, gid]}[, {with, reduce}])` answers with two maps by SID: the errors and the values. `with` names the tags
//! that a member must have, with their values; without it, all members are called. They are called
//! concurrently, up to a bound, and each call ends by the deadline, so a dead member costs one error and delays no other member.
//! With `reduce` (`sum`, `min`, `max` or `count`), one value stands in place of the second map.
//!
//! Arguments with which no member can be called result in an error for every member, as on a reference node. A node that is in the
//! group under several SIDs is called once, and its answer is recorded under each of them.

use std::sync::Arc;

use chinwag_protocol::{
    PeerId as _,
    call::{Answer, CallError, Client, GroupReply, MAX_DEADLINE, Remote, Reply, reply_bytes},
    group::Group,
    identity::{Nid, Sid},
    tree::Reduce,
    value::{Text, Value},
};
use futures_util::{Stream, StreamExt as _};

use crate::{
    cluster::providers::has_tags,
    outbound::{
        fan_out::{LARGE_ANSWER, call_all_members, reduce_members},
        leavers::Leavers,
    },
    request::{arguments::message_and_remote, options},
    service::{AnyService, Scope, Service},
    wiring::caller::Caller,
};

/// Returns the definition of the service.
pub(crate) fn service() -> AnyService {
    let comm = Service::new("comm", |_| ()).raw("send", |(), scope, arguments, _| {
        Box::pin(async move {
            let CommOptions { with, reduce } = CommOptions::read(arguments.get(2))?;
            match message_and_remote("comm.send", &arguments) {
                Ok((message, remote)) => {
                    let members = tagged(&scope, members(&scope).await?, &with);
                    match reduce {
                        Some(reduce) => {
                            reduce_members(&patient(&scope), scope.gid(), &members, &remote, message, reduce)
                                .await
                                .map(Answer::from)
                        }
                        None => call_all(&scope, &members, &remote, message).await.map(Answer::from),
                    }
                }
                Err(error) => reply_with_error(&scope, &error).await.map(Answer::from),
            }
        })
    });
    comm.into()
}

#[derive(Default)]
struct CommOptions {
    /// The tags of the members to call.
    with: Vec<(Text, Value)>,
    reduce: Option<Reduce>,
}

impl CommOptions {
    fn read(given: Option<&Value>) -> Result<CommOptions, CallError> {
        let mut read = CommOptions::default();
        options::read("comm.send", 3, given, &["with", "reduce"], |key, value| {
            match key {
                "with" => read.with = options::tags(value)?,
                _ => read.reduce = Some(value.as_str().unwrap_or_default().parse()?),
            }
            Ok(())
        })?;
        Ok(read)
    }
}

/// Returns a caller that gives members the time that the call on the group has left, even if that is more than the default.
pub(super) fn patient(scope: &Scope) -> Caller {
    scope.caller().with_deadline(MAX_DEADLINE)
}

/// Returns the members that have these tags.
fn tagged(scope: &Scope, members: Arc<Group>, with: &[(Text, Value)]) -> Arc<Group> {
    if with.is_empty() {
        return members;
    }
    let known = scope.caller().wiring().cluster.facts.known();
    let is_tagged = |key: &Nid| known.members.get(key).is_some_and(|member| has_tags(member, with));
    Arc::new(members.only(|member| is_tagged(&member.nid)))
}

/// Returns the members of the scope's group, or an error if there are none.
pub(super) async fn members(scope: &Scope) -> Result<Arc<Group>, CallError> {
    let members = scope.caller().members(scope.gid()).await?;
    if members.is_empty() {
        Err(CallError::other(format!("the group {} has no members", scope.gid())))
    } else {
        Ok(members)
    }
}

/// Returns a reply with the same error for every member.
async fn reply_with_error(scope: &Scope, error: &CallError) -> Result<GroupReply, CallError> {
    let mut replies = GroupReply::default();
    for (sid, _) in members(scope).await?.iter() {
        replies.record(sid.clone(), Err(error.clone()));
    }
    Ok(replies)
}

/// Calls `remote` on each member of the scope's group. Records each answer under every SID of the member.
pub(crate) async fn every_member(
    scope: &Scope,
    remote: &Remote,
    arguments: Vec<Value>,
) -> Result<GroupReply, CallError> {
    call_all(scope, &members(scope).await?, remote, arguments).await
}

async fn call_all(
    scope: &Scope,
    members: &Arc<Group>,
    remote: &Remote,
    arguments: Vec<Value>,
) -> Result<GroupReply, CallError> {
    let caller = patient(scope);
    let leavers = Leavers::from_now(&caller);
    let answers = call_all_members(&caller, scope.gid(), members, remote, arguments).await?;
    let mut replies = record_all(scope, members, answers).await;
    if !replies.values.is_empty() {
        leavers.omit(scope.gid(), &mut replies.errors).await;
    }
    Ok(replies)
}

/// Records each answer under every SID of its member.
pub(super) async fn record_all(
    scope: &Scope,
    members: &Group,
    answers: impl Stream<Item = (Sid, Reply)> + Unpin,
) -> GroupReply {
    let mut replies = each_node(scope, members, answers).await;
    for (sid, member) in members.iter() {
        let Some(first) = members.sid_of(&member.nid).filter(|first| *first != sid) else { continue };
        if let Some(error) = replies.errors.get(first).cloned() {
            replies.errors.insert(sid.clone(), error);
        }
        if let Some(value) = replies.values.get(first).cloned() {
            replies.values.insert(sid.clone(), value);
        }
    }
    replies
}

/// Calls `remote` on each member of the scope's group, and adds up the answers.
pub(crate) async fn sum(scope: &Scope, remote: &Remote, arguments: Vec<Value>) -> Reply {
    let members = members(scope).await?;
    Ok(reduce_members(&patient(scope), scope.gid(), &members, remote, arguments, Reduce::Sum).await?.into())
}

async fn each_node(
    scope: &Scope,
    members: &Group,
    mut answers: impl Stream<Item = (Sid, Reply)> + Unpin,
) -> GroupReply {
    let mut replies = GroupReply::default();
    let mut held = Vec::new();
    let mut last_large = None;
    while let Some((sid, mut reply)) = answers.next().await {
        // Members often give the same large answer, such as the set of their group. Clones of an object share its memory.
        if let (Ok(Answer::Value(value)), Some(last)) = (&mut reply, &last_large)
            && is_identical(value, last)
        {
            value.clone_from(last);
            replies.record(sid, reply);
            continue;
        }
        let bytes = reply_bytes(&reply);
        if bytes > LARGE_ANSWER
            && let Some(member) = members.get(sid.as_str())
        {
            match scope.caller().wiring().budgets.answers.take(Client::origin(member.nid.bits()), bytes) {
                Ok(spent) => held.push(spent),
                Err(_) => reply = Err(CallError::no_room_for_answer(&member.node)),
            }
            if let Ok(Answer::Value(object @ Value::Object(_))) = &reply {
                last_large = Some(object.clone());
            }
        }
        replies.record(sid, reply);
    }
    replies
}

/// Returns whether two values are equal, with the keys of their objects in the same order.
fn is_identical(one: &Value, other: &Value) -> bool {
    match (one, other) {
        (Value::Object(one), Value::Object(other)) => {
            one.len() == other.len() && one.iter().zip(other.iter()).all(|(a, b)| a.0 == b.0 && is_identical(a.1, b.1))
        }
        (Value::Array(one), Value::Array(other)) => {
            let same = |(a, b): (Option<&Value>, Option<&Value>)| a.zip(b).map_or(a == b, |(a, b)| is_identical(a, b));
            one.len() == other.len() && one.iter().zip(other.iter()).all(same)
        }
        _ => one == other,
    }
}

/// Creates a service whose methods each call the local method of the same name on every member.
pub(crate) fn call_every_member(name: &'static str, methods: &[&'static str]) -> AnyService {
    let mut service = Service::new(name, |_| ());
    for &method in methods {
        service = service.raw(method, move |(), scope, arguments, _| {
            Box::pin(async move { every_member(&scope, &Remote::new(name, method), arguments).await.map(Answer::from) })
        });
    }
    service.into()
}
