//! Calls every member of a group: directly, or down a tree if there are many and the caller waits for all.

use std::{collections::BTreeMap, sync::Arc, time::Duration};

use chinwag_protocol::{
    call::{Aggregate, Call, CallError, Remote, Reply},
    group::{Group, Member},
    identity::{Gid, Sid},
    tree::{MOST_DIRECT, Reduce, Task, call_id},
    value::Value,
};
use futures_util::{
    FutureExt as _, Stream, StreamExt as _,
    future::Either,
    stream::{self, BoxStream},
};

use super::{arguments::calls_at_once, leavers::Leavers, tree::Branches};
use crate::{
    cluster::providers::{OwnNames, check_for_many},
    wiring::{
        caller::Caller,
        messages::{LatestLife, NameAndChance},
    },
};

/// The memory from which an answer is charged to its member, in bytes. A guess: usual answers take much less.
pub(crate) const LARGE_ANSWER: usize = 64 << 10;

/// The deadline of a call on an unreachable member. A guess: well above a probe's timeout, and well below a call's deadline,
/// for which a member that does not exist would otherwise delay every call on its group.
const UNREACHABLE_TIMEOUT: Duration = Duration::from_millis(500);

/// Calls `remote` on each of the members of a group. Returns their replies as they arrive, and how many nodes are called. A node that is in
/// the group under several SIDs is called once, under its first. Dropping the stream drops the calls.
pub(crate) async fn call_members(
    caller: &Caller,
    gid: &Gid,
    members: &Group,
    remote: &Remote,
    arguments: Vec<Value>,
) -> (impl Stream<Item = (Sid, Reply)> + Send + Unpin + use<>, usize) {
    let once = members.iter().filter(|(sid, member)| members.sid_of(&member.nid) == Some(sid));
    let unreachable = caller.unreachable().await;
    let known = caller.wiring().cluster.facts.known();
    let names = OwnNames::new(&known, gid, &remote.service);
    let targets: Vec<_> = once
        .map(|(sid, member)| {
            let service = if remote.gid.is_local() { names.on(&member.nid) } else { &remote.service };
            (sid.clone(), member.node.clone(), service.clone(), unreachable.contains(&member.nid))
        })
        .collect();
    let called = targets.len();
    let (at_once, spent) = calls_at_once(caller, &arguments, called);
    let caller = caller.clone();
    let gid = remote.gid.clone();
    let method = remote.method.clone();
    let calls = targets.into_iter().map(move |(sid, node, service, is_unreachable)| {
        let _held = &spent;
        let call = Call::new(gid.clone(), service, &*method, arguments.clone());
        let caller = if is_unreachable {
            caller.with_deadline(UNREACHABLE_TIMEOUT.min(caller.deadline()))
        } else {
            caller.clone()
        };
        let refusal = is_unreachable.then(|| caller.wiring().cluster.standing.refusal_of_foreigner(&node.key()));
        Box::pin(async move {
            match refusal.flatten() {
                Some(refusal) => (sid, Err(refusal)),
                None => (sid, caller.call_on(&node, call).await),
            }
        })
    });
    (stream::iter(calls).buffer_unordered(at_once), called)
}

/// What a call on members brings next.
enum Brought {
    Reply(Sid, Reply),
    Reduced(Value),
}

/// Calls every member, for a caller that waits for all of them. In a tree, a slow member delays the answers of its part.
pub(crate) async fn call_all_members(
    caller: &Caller,
    gid: &Gid,
    group: &Arc<Group>,
    remote: &Remote,
    arguments: Vec<Value>,
) -> Result<impl Stream<Item = (Sid, Reply)> + Send + Unpin + use<>, CallError> {
    Ok(bring(caller, gid, group, remote, arguments, None).await?.filter_map(|brought| {
        std::future::ready(if let Brought::Reply(sid, reply) = brought { Some((sid, reply)) } else { None })
    }))
}

/// Reads the replies to a method that reference nodes do not have. A member that `lacks` it is called `directly` in another way.
pub(crate) fn or_else_directly<T, F: Future<Output = T> + Send>(
    replies: impl Stream<Item = (Sid, Reply)> + Send + Unpin,
    members: &Group,
    lacks: fn(&CallError) -> bool,
    read: impl Fn(Reply) -> T + Send,
    directly: impl Fn(Member) -> F + Send,
) -> impl Stream<Item = (Sid, T)> + Send + Unpin
where
    T: Send,
{
    /// A guess: few enough that their arguments take little memory.
    const MAX_CONCURRENT_CALLS: usize = 64;
    let settle = move |(sid, reply): (Sid, Reply)| {
        let settled = match members.get(sid.as_str()) {
            Some(member) if reply.as_ref().is_err_and(lacks) => Either::Left(directly(member.clone())),
            _ => Either::Right(std::future::ready(read(reply))),
        };
        settled.map(move |result| (sid, result))
    };
    replies.map(settle).buffer_unordered(MAX_CONCURRENT_CALLS)
}

/// Calls every member, and reduces the answers. A node that is in the group under several SIDs counts once.
pub(crate) async fn reduce_members(
    caller: &Caller,
    gid: &Gid,
    group: &Arc<Group>,
    remote: &Remote,
    arguments: Vec<Value>,
    reduce: Reduce,
) -> Result<Aggregate<Value>, CallError> {
    let leavers = Leavers::from_now(caller);
    let mut brought = bring(caller, gid, group, remote, arguments, Some(reduce)).await?;
    let mut errors = BTreeMap::new();
    let mut values = Vec::new();
    let mut held = Vec::new();
    while let Some(next) = brought.next().await {
        let reduced = match next {
            Brought::Reduced(value) => Some(value),
            Brought::Reply(sid, reply) => reduce.lift_reply(reply).map_err(|why| errors.insert(sid, why)).ok(),
        };
        if let Some(value) = reduced {
            let bytes = value.memory_bytes();
            if bytes > LARGE_ANSWER {
                let room = caller.wiring().budgets.answers.take(caller.client(), bytes);
                held.push(room.map_err(|_| CallError::no_room_for_answer(gid))?);
            }
            values.push(value);
        }
    }
    if !values.is_empty() {
        leavers.omit(gid, &mut errors).await;
    }
    Ok(Aggregate { errors, value: reduce.fold(values) })
}

async fn bring(
    caller: &Caller,
    gid: &Gid,
    group: &Arc<Group>,
    remote: &Remote,
    arguments: Vec<Value>,
    reduce: Option<Reduce>,
) -> Result<BoxStream<'static, Brought>, CallError> {
    check_for_many(&caller.wiring().cluster.facts.known(), gid, remote, arguments.first())?;
    let as_brought = |(sid, reply)| Brought::Reply(sid, reply);
    if group.len() <= caller.wiring().settings.most_direct {
        return Ok(call_members(caller, gid, group, remote, arguments).await.0.map(as_brought).boxed());
    }
    caller.refuse_new_work()?;
    let wiring = caller.wiring();
    let end = caller.time_limit().instant();
    let unreachable = caller.unreachable().await;
    let (name, _) = wiring.actors.routes.deliver(NameAndChance).await?;
    let task =
        Task { gid: gid.clone(), remote: remote.clone(), arguments, reduce, lasts: wiring.time.clock.until(end) };
    let directly = {
        let caller = caller.clone();
        let task = task.clone();
        move |members: Group| {
            let caller = caller.with_deadline(caller.wiring().time.clock.until(end));
            let task = task.clone();
            let calling =
                async move { call_members(&caller, &task.gid, &members, &task.remote, task.arguments).await.0 };
            calling.flatten_stream().map(as_brought).boxed()
        }
    };
    let unheard = (!unreachable.is_empty()).then(|| directly(group.only(|member| unreachable.contains(&member.nid))));
    let in_tree = group.in_key_order(..).filter(|(_, member)| !unreachable.contains(&member.nid));
    let (sids, members): (Vec<Sid>, Vec<_>) = in_tree.map(|(sid, member)| (sid.clone(), member.node.clone())).unzip();
    let latest_life = wiring.actors.ask_membership(LatestLife).await.unwrap_or_default();
    let id = call_id(&wiring.me.sid(), &name, wiring.time.time_of_day(), latest_life);
    let group = group.clone();
    let is_repeated = false;
    let parts =
        Branches { caller: caller.clone(), id, task, members, end }.gather(0, is_repeated).map(move |gathered| {
            let replies = gathered.replies.into_iter();
            let replies = replies.filter_map(|(place, reply)| Some(Brought::Reply(sids.get(place)?.clone(), reply)));
            let brought: Vec<Brought> = replies.chain(gathered.reduced.into_iter().map(Brought::Reduced)).collect();
            let unable = group.among(gathered.unable.iter().filter_map(|place| sids.get(*place)));
            stream::iter(brought).chain(stream::iter((!unable.is_empty()).then(|| directly(unable))).flatten()).boxed()
        });
    Ok(stream::iter(unheard).chain(parts).flatten_unordered(MOST_DIRECT).boxed())
}
