//! Takes requests that may be repeated through a third member, while the [path](chinwag_protocol::path) to their own has stalled.
//!
//! Such a request is a *detour*. Only an answer of the far member counts. An error may be that of the third one, so it counts as silence.

use std::{pin::pin, sync::Arc, time::Duration};

use chinwag_protocol::{
    call::{Answer, Call, CallContext, CallError, Remote},
    group::Member,
    identity::{Gid, Nid, NodeAddr},
    path::Outcome,
    value::Value,
    zone::Distance,
};
use futures_util::FutureExt as _;
use tokio::time::timeout_at;

use crate::{
    runtime::hedge::{HedgePolicy, first_success},
    wiring::{
        caller::{Caller, ping},
        node_wiring::NodeWiring,
    },
};

/// The bytes for which a way through a third member gets a second more, because nothing shows its progress. A guess.
const BYTES_IN_A_SECOND: f64 = 64_000.0;

/// How many third members are tried for one request, and from how many they are chosen. Both are guesses.
const MAX_DETOURS: usize = 4;
const MAX_CANDIDATES: usize = 32;

/// The ways around the path to a member, for one request.
pub(crate) struct Detour<'a> {
    pub wiring: &'a Arc<NodeWiring>,
    pub to: (Nid, &'a NodeAddr),
    pub time_left: Duration,
    /// The bytes of the request and of its answer, if these matter.
    pub bytes: usize,
}

impl Detour<'_> {
    /// Waits for a direct request. If its path has stalled, this tries third members meanwhile.
    pub(crate) async fn beside<T>(
        &self,
        direct: impl Future<Output = Result<T, CallError>>,
        relayed: impl Fn(&Member) -> Call,
        read: impl Fn(Answer) -> Option<T>,
    ) -> Result<T, CallError> {
        let wiring = self.wiring;
        let sent = self.wiring.time.now();
        let direct =
            direct.inspect(|reply| wiring.traffic.paths.note(wiring.time.now(), self.to.0, sent, Outcome::of(reply)));
        let has_stalled = wiring.traffic.paths.has_stalled(self.to.0);
        let stalls =
            if has_stalled { std::future::ready(()).left_future() } else { std::future::pending().right_future() };
        race(direct, stalls, || self.take(&relayed, &read), has_stalled).await
    }

    /// Makes the call that `relayed` returns through third members, the known one first. Returns the first answer that can be read.
    pub(crate) async fn take<T>(
        &self,
        relayed: impl Fn(&Member) -> Call,
        read: impl Fn(Answer) -> Option<T>,
    ) -> Option<T> {
        let wiring = self.wiring;
        let (member, node) = self.to;
        let caller = &Caller::new(wiring.clone());
        let end = wiring.time.clock.after(self.time_left);
        let relayed = &relayed;
        let read = &read;
        let through = |via: Member| async move {
            let Call { service, method, arguments, .. } = relayed(&via);
            let arguments = vec![Value::from(arguments), Remote::new(service, method).on(node.clone()).to_value()];
            let call = Call::new(Gid::local(), "comm", "send", arguments)
                .within(CallContext::new(wiring.time.clock.until(end)));
            caller.send(&via.node, call).await.ok().and_then(read).map(|answer| (via.nid, answer)).ok_or(())
        };
        let attempts = Vec::from_iter(third_members(wiring, member).await.into_iter().map(through));
        // a way through a third member has two paths
        let pause = 2 * wiring.traffic.paths.patience(Some(member)).stall();
        let pause = pause + Duration::from_secs_f64(self.bytes as f64 / BYTES_IN_A_SECOND);
        let trying =
            timeout_at(end, first_success(wiring.time.clock, HedgePolicy { pause, at_once: MAX_DETOURS }, attempts));
        let (via, answer) = trying.await.ok().and_then(Result::ok).unzip();
        match via {
            Some(via) => wiring.traffic.paths.note_detour(wiring.time.now(), member, via),
            None => wiring.traffic.paths.note_no_detour(member),
        }
        answer
    }
}

/// Waits for a direct request, and goes `around` once it `stalls`, or if it fails without an answer and `goes_on`.
pub(super) async fn race<T, F: Future<Output = Option<T>>>(
    direct: impl Future<Output = Result<T, CallError>>,
    stalls: impl Future<Output = ()>,
    around: impl Fn() -> F,
    goes_on: bool,
) -> Result<T, CallError> {
    let mut direct = pin!(direct);
    // this is boxed and begun late, because most requests need none of it
    let around = || Box::pin(around());
    tokio::select! {
        biased;
        reply = &mut direct => match (Outcome::of(&reply), reply) {
            (Outcome::Refused | Outcome::Silent, Err(why)) if goes_on => around().await.ok_or(why),
            (_, reply) => reply,
        },
        answer = stalls.then(|()| around()) => match answer {
            Some(answer) => Ok(answer),
            None => direct.await,
        },
    }
}

/// Returns whether any other member of the cluster answers, which shows that this node is not the one that is cut off.
pub(crate) async fn has_witness(wiring: &Arc<NodeWiring>, but: Nid) -> bool {
    let caller = &Caller::new(wiring.clone());
    let context = CallContext::new(wiring.traffic.paths.patience(None).timeout());
    let call = &ping().within(context);
    let ask = |member: Member| async move { caller.send(&member.node, call.clone()).await }.boxed();
    let asking: Vec<_> = third_members(wiring, but).await.into_iter().map(ask).collect();
    first_success(wiring.time.clock, HedgePolicy { pause: Duration::ZERO, at_once: MAX_DETOURS }, asking).await.is_ok()
}

/// Draws a few members of the cluster that may reach a peer: the one that has, and then those of a third zone whose paths move.
async fn third_members(wiring: &Arc<NodeWiring>, peer: Nid) -> Vec<Member> {
    let all = Caller::new(wiring.clone()).members(&Gid::all()).await.unwrap_or_default();
    let first = wiring.random.draw() as usize % all.len().max(1);
    let me = wiring.me.key();
    let via = wiring.traffic.paths.via(peer);
    let drawn = (0..all.len().min(MAX_CANDIDATES)).filter_map(|step| all.member((first + step) % all.len()));
    let mut members = Vec::from_iter(via.and_then(|via| all.by_nid(&via)));
    members.extend(
        drawn.map(|(_, member)| member).filter(|member| ![Some(me), Some(peer), via].contains(&Some(member.nid))),
    );
    let zones = wiring.cluster.facts.zones();
    let stalled = wiring.traffic.paths.stalled();
    let rank = |Member { nid, .. }: &Member| {
        let is_beside = |end: &Nid| zones.as_ref().is_some_and(|zones| zones.distance(end, nid) == Distance::Near);
        (
            stalled.as_ref().is_some_and(|stalled| stalled.contains(nid)),
            via != Some(*nid),
            is_beside(&me) != is_beside(&peer),
        )
    };
    members.sort_by_key(|member| rank(member));
    members.into_iter().take(MAX_DETOURS).map(|member| Member { nid: member.nid, node: member.node.bare() }).collect()
}
