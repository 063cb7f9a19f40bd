//! Takes the requests of topics and values through a third node, while their member can be reached only in that way.
//!
//! A member takes each batch of a feed once, however often it arrives, and a question changes nothing. So several ways can be tried at once.

use std::{pin::pin, sync::Arc, time::Duration};

use chinwag_protocol::{
    call::{Call, CallContext, CallError, ErrorKind, Remote},
    identity::{Gid, NodeAddr},
    packed::{Packed, read_result},
    value::Value,
};
use futures_util::FutureExt as _;
use tokio::time::{Instant, timeout_at};

use crate::{
    outbound::typed,
    runtime::hedge::first_success,
    wiring::{caller::Caller, doors::Doors, outboxes::Target},
};

/// How long a way may make no progress until the next one is tried. A guess.
const PAUSE: Duration = Duration::from_millis(400);

/// The bytes for which a way through a third node gets a second more, because nothing shows its progress. A guess.
const BYTES_IN_A_SECOND: f64 = 64_000.0;

/// How long another node may take to show that this one is not cut off. A guess: more than a round trip to the other side of the earth.
const WITNESS_TIME: Duration = Duration::from_secs(1);

/// How many third nodes are tried for one request. A guess.
const RELAYS: usize = 4;

/// How long a detour is taken until the direct way is tried again. A guess.
const LASTING: Duration = Duration::from_secs(10);

/// A request to a member.
pub(super) struct Request {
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
pub(super) fn is_direct(doors: &Doors, to: &NodeAddr) -> bool {
    doors.hubs.detour(to).is_none() && doors.transport.get().is_some_and(|transport| transport.is_linked(to))
}

/// Sends a request now, and returns the future of its answer. `on_progress` is called from time to time while a slow link carries it.
pub(super) fn send<P: Fn() + Send + Sync>(
    doors: &Arc<Doors>,
    request: Request,
    on_progress: P,
) -> impl Future<Output = Result<String, CallError>> + Send + use<P> {
    let known = doors.hubs.detour(&request.target.node).filter(|_| !request.follows);
    let sent = known.is_none().then(|| request.send_directly(doors));
    let (doors, began) = (doors.clone(), Instant::now());
    async move {
        let Some(sent) = sent else {
            return match request.go_around(&doors, known, began).await {
                Some(answer) => Ok(answer),
                None => request.send_directly(&doors).await,
            };
        };
        let stalled = async {
            let mut began = began;
            loop {
                doors.clock.sleep(PAUSE / 2).await;
                match doors.transport.get().and_then(|transport| transport.stalled_for(&request.target.node)) {
                    Some(time) if time < PAUSE / 2 => began = Instant::now(),
                    _ if doors.clock.since(began) >= PAUSE => break began,
                    _ => continue,
                }
                on_progress();
            }
        };
        if request.follows {
            return tokio::select! {
                biased;
                reply = sent => reply,
                _ = stalled => Err(CallError::new(ErrorKind::DeadlineExceeded, "the link makes no progress")),
            };
        }
        // this is boxed and begun late, because most requests need none of it
        let around = |began| Box::pin(request.go_around(&doors, None, began));
        let mut sent = pin!(sent);
        tokio::select! {
            biased;
            reply = &mut sent => match reply {
                Err(why) if !why.is_answer() && why.kind != ErrorKind::Stopping => around(began).await.ok_or(why),
                reply => reply,
            },
            answer = stalled.then(around) => match answer {
                Some(answer) => Ok(answer),
                None => sent.await,
            },
        }
    }
}

/// Returns whether any other node of the cluster answers, which shows that this node is not the one that is cut off.
pub(super) async fn has_witness(doors: &Arc<Doors>, but: &NodeAddr) -> bool {
    let caller = &Caller::new(doors.clone());
    let call = &Call::new(Gid::local(), "status", "get", vec!["sid".into()]).within(CallContext::new(WITNESS_TIME));
    let ask = |node: NodeAddr| async move { caller.send(&node, call.clone()).await }.boxed();
    let asking: Vec<_> = third_nodes(doors, but).await.into_iter().map(ask).collect();
    first_success(doors.clock, (Duration::ZERO, RELAYS), asking).await.is_ok()
}

/// Draws a few members of the cluster other than this node and that one.
async fn third_nodes(doors: &Arc<Doors>, but: &NodeAddr) -> Vec<NodeAddr> {
    let all = Caller::new(doors.clone()).members(&Gid::all()).await.unwrap_or_default();
    let first = doors.random.draw() as usize % all.len().max(1);
    let nodes =
        (0..all.len()).filter_map(|step| all.member((first + step) % all.len())).map(|(_, member)| &member.node);
    nodes
        .filter(|node| !node.is_same_node(but) && !node.is_same_node(&doors.me))
        .take(RELAYS)
        .map(NodeAddr::bare)
        .collect()
}

impl Request {
    fn pause(&self) -> Duration {
        PAUSE + Duration::from_secs_f64((self.sealed.bytes().len() + self.answer_bytes) as f64 / BYTES_IN_A_SECOND)
    }

    pub(super) fn send_directly(
        &self,
        doors: &Arc<Doors>,
    ) -> impl Future<Output = Result<String, CallError>> + Send + use<> {
        let call = Call::new(Gid::local(), "comm", self.method, Vec::new()).within(CallContext::new(self.time_left));
        typed::send(doors, &self.target, call, self.sealed.clone()).map(read_result::<String>)
    }

    /// Tries third nodes for the time of a request that `began` then, the known one first. Remembers the one that has brought an answer.
    async fn go_around(&self, doors: &Arc<Doors>, known: Option<NodeAddr>, began: Instant) -> Option<String> {
        let end = began + doors.clock.to_real(self.time_left);
        let (caller, node) = (&Caller::new(doors.clone()), &self.target.node);
        let arguments = vec![
            Value::from(vec![Packed::from(self.sealed.as_blob()?).to_text()]),
            Remote::new("comm", self.method).on(node.clone()).to_value(),
        ];
        let call = &Call::new(Gid::local(), "comm", "send", arguments);
        let through = |relay: NodeAddr| {
            async move {
                match caller
                    .send(&relay, call.clone().within(CallContext::new(doors.clock.until(end))))
                    .await?
                    .into_value()
                {
                    Value::String(answer) => Ok((relay, answer.to_string())),
                    _ => Err(CallError::new(ErrorKind::BadAnswer, "the answer of a member is no text")),
                }
            }
            .boxed()
        };
        let relays = known.into_iter().chain(third_nodes(doors, node).await).filter(|_| Instant::now() < end);
        let attempts: Vec<_> = relays.map(through).collect();
        let trying = timeout_at(end, first_success(doors.clock, (self.pause(), RELAYS), attempts));
        let (relay, answer) = trying.await.ok().and_then(Result::ok).unzip();
        doors.hubs.set_detour(node, relay.map(|relay| (relay, doors.clock.after(LASTING))));
        answer
    }
}
