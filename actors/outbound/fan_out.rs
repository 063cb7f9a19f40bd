//! Calls every member of a group at once.

use std::time::Duration;

use chinwag_protocol::{
    call::{Call, Remote, Reply},
    group::Group,
    identity::{Gid, Sid},
    value::{Value, memory_bytes},
    wire::{self, Limits},
};
use futures_util::{Stream, StreamExt as _, stream};

use crate::{cluster::providers::OwnNames, limits::limiter::Permit, wiring::caller::Caller};

/// The most calls at once. A guess: enough to call a hundred nodes concurrently, and few enough that a large group does not
/// fill every queue of this node.
pub(crate) const MAX_CONCURRENT_CALLS: usize = 512;

/// The memory that the arguments of these calls may take together, in bytes, and how much they may take even if the node's budget is
/// spent. Both are guesses.
const MOST_BYTES: usize = 32 << 20;
const FREE_BYTES: usize = 256 << 10;

/// The deadline of a call on an unreachable member. A guess: well above a probe's timeout, and well below a call's deadline,
/// for which a member that does not exist would otherwise delay every call on its group.
const UNREACHABLE_TIMEOUT: Duration = Duration::from_millis(500);

/// Calls `remote` on each of the members of a group. Returns their replies as they arrive, and how many nodes are called. A node that is in
/// the group under several SIDs is called once, under its first. Dropping the stream drops the calls.
pub(crate) async fn call_members(
    caller: &Caller,
    (gid, members): (&Gid, &Group),
    remote: &Remote,
    arguments: Vec<Value>,
) -> (impl Stream<Item = (Sid, Reply)> + Send + Unpin + use<>, usize) {
    let once = members.iter().filter(|(sid, member)| members.sid_of(&member.nid) == Some(sid));
    let unreachable = caller.unreachable().await;
    let known = caller.doors().facts.known();
    let names = OwnNames::new(&known, gid, &remote.service);
    let targets: Vec<_> = once
        .map(|(sid, member)| {
            let service = if remote.gid.is_local() { names.on(&member.nid) } else { &remote.service };
            (sid.clone(), member.node.clone(), service.clone(), unreachable.contains(&member.nid))
        })
        .collect();
    let called = targets.len();
    let (at_once, spent) = calls_at_once(caller, &arguments, called);
    let (caller, gid, method) = (caller.clone(), remote.gid.clone(), remote.method.clone());
    let calls = targets.into_iter().map(move |(sid, node, service, is_unreachable)| {
        let _held = &spent;
        let call = Call::new(gid.clone(), service, &*method, arguments.clone());
        let caller = match is_unreachable {
            true => caller.with_deadline(UNREACHABLE_TIMEOUT.min(caller.deadline())),
            false => caller.clone(),
        };
        Box::pin(async move { (sid, caller.call_on(&node, call).await) })
    });
    (stream::iter(calls).buffer_unordered(at_once), called)
}

/// Returns how many members are called at once, and the memory for it. Each call has its own copy of the arguments, and their text.
fn calls_at_once(caller: &Caller, arguments: &[Value], members: usize) -> (usize, Option<Permit>) {
    let longest = Limits::default().written;
    let mut text = 0;
    for argument in arguments {
        text = wire::encoded_len_within(argument, longest - text).map_or(longest, |length| text + length);
    }
    let bytes = text.max(memory_bytes(arguments)).max(1);
    let mut calls = members.min(MOST_BYTES / bytes).clamp(1, MAX_CONCURRENT_CALLS);
    while calls > 1 && calls * bytes > FREE_BYTES {
        match caller.doors().budgets.arguments.take(caller.client(), calls * bytes) {
            Ok(spent) => return (calls, Some(spent)),
            Err(_) => calls /= 2,
        }
    }
    (calls, None)
}
