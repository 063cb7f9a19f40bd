//! Sends the requests of topics, values and monitors: on the link to their member, or by a [`Detour`] while that makes no progress.
//!
//! A member takes each batch of a feed once, however often it arrives, and the other requests can be repeated. So several ways can be tried
//! at once.

use std::{sync::Arc, time::Duration};

use chinwag_protocol::{
    call::{Answer, Call, CallContext, CallError, ErrorKind},
    identity::{Gid, Nid, NodeAddr},
    packed::{Packed, read_result},
    path::Outcome,
};
use futures_util::FutureExt as _;
use tokio::time::Instant;

use crate::{
    outbound::{
        detours::{Detour, race},
        streams,
    },
    wiring::{node_wiring::NodeWiring, outboxes::Target},
};

/// A request to a member.
pub(crate) struct MemberRequest {
    pub member: Nid,
    pub target: Arc<Target>,
    /// The method of `local.comm`.
    pub method: &'static str,
    pub sealed: Packed,
    /// How many bytes the answer may have, if that matters.
    pub answer_bytes: usize,
    pub time_left: Duration,
    /// Whether it must not overtake earlier requests. It then takes no detour, and fails when its link stalls.
    pub follows: bool,
}

/// Returns whether the requests to a member take its link.
pub(crate) fn is_direct(wiring: &NodeWiring, member: Nid, node: &NodeAddr) -> bool {
    !is_indirect(wiring, member) && wiring.shortcuts.transport.get().is_some_and(|transport| transport.is_linked(node))
}

fn is_indirect(wiring: &NodeWiring, member: Nid) -> bool {
    wiring.traffic.paths.via(member).is_some() && wiring.traffic.paths.is_avoided(wiring.time.now(), member)
}

/// Sends a request now, and returns the future of its answer. `on_progress` is called from time to time while a slow link carries it.
pub(crate) fn send<P: Fn() + Send + Sync>(
    wiring: &Arc<NodeWiring>,
    request: MemberRequest,
    on_progress: P,
) -> impl Future<Output = Result<String, CallError>> + Send + use<P> {
    let sent = (request.follows || !is_indirect(wiring, request.member)).then(|| request.send_directly(wiring));
    let wiring = wiring.clone();
    let began = Instant::now();
    async move {
        let Some(sent) = sent else {
            return match Box::pin(request.go_around(&wiring, began)).await {
                Some(answer) => Ok(answer),
                None => request.send_directly(&wiring).await,
            };
        };
        let stalls = request.until_stalled(&wiring, &on_progress);
        if request.follows {
            return tokio::select! {
                biased;
                reply = sent => reply,
                () = stalls => Err(CallError::new(ErrorKind::DeadlineExceeded, "the link makes no progress")),
            };
        }
        let moved =
            || wiring.shortcuts.transport.get().and_then(|transport| transport.stalled_for(&request.target.node));
        // the time of a transfer counts from its last progress
        let around =
            || request.go_around(&wiring, moved().map_or(began, |stalled| began.max(Instant::now() - stalled)));
        let goes_around_on_failure = true;
        race(sent, stalls, around, goes_around_on_failure).await
    }
}

impl MemberRequest {
    pub(crate) fn send_directly(
        &self,
        wiring: &Arc<NodeWiring>,
    ) -> impl Future<Output = Result<String, CallError>> + Send + use<> {
        let call = Call::new(Gid::local(), "comm", self.method, Vec::new()).within(CallContext::new(self.time_left));
        let node = wiring.clone();
        let member = self.member;
        let sent = wiring.time.now();
        streams::send(wiring, &self.target, call, self.sealed.clone(), None).map(move |reply| {
            node.traffic.paths.note(node.time.now(), member, sent, Outcome::of(&reply));
            read_result::<String>(reply)
        })
    }

    /// Ends once the link has made no progress for twice the stall time, which outlasts one retransmission of TCP.
    async fn until_stalled(&self, wiring: &NodeWiring, on_progress: &(impl Fn() + Sync)) {
        let mut was_stalled = false;
        loop {
            let stall = wiring.traffic.paths.patience(Some(self.member)).stall();
            wiring.time.clock.sleep(stall).await;
            let stalled_for =
                wiring.shortcuts.transport.get().and_then(|transport| transport.stalled_for(&self.target.node));
            let is_stalled = stalled_for.is_none_or(|time| time >= stall);
            if !is_stalled {
                on_progress();
            } else if was_stalled {
                return;
            }
            was_stalled = is_stalled;
        }
    }

    /// Tries third members for the time of a request that `began` then.
    async fn go_around(&self, wiring: &Arc<NodeWiring>, began: Instant) -> Option<String> {
        let time_left = self.time_left.checked_sub(wiring.time.clock.since(began))?;
        let bytes = self.sealed.bytes().len() + self.answer_bytes;
        let call = Call::new(Gid::local(), "comm", self.method, vec![Packed::from(self.sealed.as_blob()?).to_text()]);
        let read = |answer: Answer| answer.into_value().as_str().map(str::to_owned);
        Detour { wiring, to: (self.member, &self.target.node), time_left, bytes }.take(|_| call.clone(), read).await
    }
}
